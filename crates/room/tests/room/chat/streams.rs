//! A stream is one message, which only its sender continues.

use roomkeeper_room::{PARTS_MAX, STREAM_BYTES_MAX, TargetError};
use roomkeeper_types::Progress;
use roomkeeper_types::StreamStep::{End, Part};

use super::lives::restored;
use super::*;

/// Ann's stream 1 has one part.
fn streaming(retain_messages: Option<u64>) -> Shard {
    let options = RoomOptions { retain_messages, ..RoomOptions::default() };
    let mut shard = Shard { rules: Rules::Format5, ..Shard::with(options) };
    shard.ok(together([open("ann", 1), part("ann", 2, 1, Part, "secret")]));
    shard
}

#[track_caller]
fn error(shard: &mut Shard, command: Command) -> TargetError {
    let Refusal::Target { error, .. } = shard.refusal(command) else { panic!("another refusal") };
    error
}

#[test]
fn only_its_sender_continues_a_stream_and_only_until_its_end() {
    let mut shard = streaming(None);
    shard.ok(say("ann", 3, "plain"));
    for (from, target) in [("bob", 1), ("backend", 1), ("ann", 2), ("ann", 3), ("ann", 99)] {
        assert_eq!(error(&mut shard, part(from, 4, target, Part, "x")), TargetError::NoStream);
    }
    assert_eq!(error(&mut shard, edit("ann", 4, 2, "x")), TargetError::NotMessage);
    let (end, late) = (part("ann", 4, 1, End, "end"), part("ann", 5, 1, Part, "late"));
    assert_eq!(error(&mut shard, together([end.clone(), late.clone()])), TargetError::StreamOver);
    assert_eq!(shard.page(ALL).messages[0].progress, Some(Progress::Streaming));
    shard.ok(end.clone());
    assert!(matches!(shard.ok(end), Outcome::Published { duplicates, .. } if duplicates == [true]));
    assert_eq!(error(&mut shard, late), TargetError::StreamOver);
    assert_eq!(shard.page(ALL).messages[0].progress, Some(Progress::Ended));
}

/// A step of Ann's stream 1 that follows this many parts.
fn indexed(number: u32, step: StreamStep, index: u32) -> Command {
    let attributes = Attributes::of_message(Some(id(1)), true).in_stream(Some(step));
    publish("ann", number, Payload::with(&attributes.at_part_index(Some(index)), json("x")))
}

#[test]
fn part_is_refused_after_a_gap_and_its_index_is_not_stored() {
    let mut shard = streaming(None);
    let mut plain = shard.clone();
    shard.ok(indexed(3, Part, 1));
    plain.ok(part("ann", 3, 1, Part, "x"));
    assert_eq!(shard.rows, plain.rows);
    assert!(
        matches!(plain.ok(indexed(3, Part, 1)), Outcome::Published { duplicates, .. } if duplicates == [true])
    );
    assert_eq!(error(&mut shard, indexed(4, End, 3)), TargetError::StreamGap);
    assert_eq!(
        error(&mut shard, together([indexed(4, Part, 2), indexed(5, End, 4)])),
        TargetError::StreamGap
    );
    shard.ok(together([indexed(4, Part, 0), indexed(5, End, 3)]));
}

#[test]
fn stream_in_a_restored_cluster_continues_only_where_its_index_shows_no_gap() {
    let mut shard = restored(&restored(&streaming(None), 1), 2);
    assert_eq!(error(&mut shard, indexed(4, End, 2)), TargetError::StreamGap);
    assert_eq!(error(&mut shard, part("ann", 4, 1, End, "x")), TargetError::StreamRestored);
    shard.ok(indexed(3, Part, 1));
    shard.ok(part("ann", 4, 1, End, "x"));
    shard.ok(open("ann", 5));
    shard.ok(part("ann", 6, 5, End, "x"));
}

#[test]
fn silent_stream_is_abandoned() {
    let mut shard = streaming(None);
    shard.index += 15 * 60 * 1000;
    assert_eq!(shard.page(ALL).messages[0].progress, Some(Progress::Abandoned));
    assert_eq!(error(&mut shard, part("ann", 3, 1, End, "x")), TargetError::StreamOver);
}

#[test]
fn full_stream_takes_only_its_end_and_is_read_whole() {
    let mut shard = streaming(None);
    let large = "x".repeat(STREAM_BYTES_MAX);
    assert_eq!(error(&mut shard, part("ann", 3, 1, Part, &large)), TargetError::StreamFull);
    shard.ok(together((3..).take(PARTS_MAX - 1).map(|number| part("ann", number, 1, Part, "x"))));
    assert_eq!(error(&mut shard, part("ann", 9_000, 1, Part, "x")), TargetError::StreamFull);
    shard.ok(part("ann", 9_000, 1, End, "x"));
    assert_eq!(shard.page(PageQuery { max_bytes: 1, ..ALL }).messages[0].parts.len(), PARTS_MAX + 1);
}

#[test]
fn retention_counts_a_stream_once_and_trims_its_parts_with_it() {
    let mut shard = streaming(Some(2));
    shard.ok(part("ann", 3, 1, End, "x"));
    shard.ok(say("bob", 4, "second"));
    assert_eq!(shard.info().first, Offset(1));
    shard.ok(say("bob", 5, "third"));
    assert_eq!((shard.info().first, shard.info().relations.items), (Offset(4), 0));
}

#[test]
fn redaction_removes_all_parts_even_of_a_trimmed_stream() {
    for retain_messages in [None, Some(4)] {
        let mut shard = streaming(retain_messages);
        shard.ok(together((3..6).map(|number| say("bob", number, "between"))));
        shard.ok(part("ann", 6, 1, Part, "secret"));
        shard.ok(say("bob", 7, "trims the beginning"));
        assert!(shard.stores("secret"));
        shard.ok(redact("ann", 8, 1));
        assert!(shard.info().first < Offset(6) && !shard.stores("secret"));
        assert!(!shard.unscrubbed().any(|(_, value)| value.ends_with(b"secret\"")));
        error(&mut shard, part("ann", 9, 1, Part, "more"));
    }
}

#[test]
fn sweeps_finish_trimming_a_long_stream_from_format_5_on() {
    for (rules, left) in [(Rules::Format4, 2_002), (Rules::Format5, 1)] {
        let mut shard = Shard { rules, ..streaming(Some(1)) };
        shard.ok(together((3..3_003).map(|number| part("ann", number, 1, Part, "x"))));
        shard.ok(say("bob", 9_000, "next"));
        shard.sweep();
        assert_eq!(shard.info().next.get() - shard.info().first.get(), left, "{rules:?}");
    }
}

#[test]
fn repeated_redaction_reads_no_parts() {
    let mut shard = streaming(None);
    shard.ok(redact("ann", 3, 1));
    assert!(!shard.stores("secret"));
    // Applying fails if it reads a missing item.
    let key = roomkeeper_room::message_log::keys::message(shard.info().life, Offset(2));
    shard.rows.apply_writes(&[Write::Delete(key.to_vec().into())]);
    shard.ok(redact("ann", 4, 1));
}
