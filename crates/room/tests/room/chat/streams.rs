//! A stream is one message, which only its sender continues.

use roomkeeper_room::{PARTS_MAX, STREAM_BYTES_MAX, TargetError, trimmed_parts};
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
    assert!(matches!(shard.ok(end), Outcome::Published { duplicates, .. } if duplicates[..] == [true]));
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
        matches!(plain.ok(indexed(3, Part, 1)), Outcome::Published { duplicates, .. } if duplicates[..] == [true])
    );
    assert_eq!(error(&mut shard, indexed(4, End, 3)), TargetError::StreamGap);
    assert_eq!(
        error(&mut shard, together([indexed(4, Part, 2), indexed(5, End, 4)])),
        TargetError::StreamGap
    );
    shard.ok(together([indexed(4, Part, 0), indexed(5, End, 3)]));
}

#[test]
fn stream_in_a_restored_cluster_continues_unless_an_index_shows_a_gap() {
    let mut shard = restored(&restored(&streaming(None), 1), 2);
    assert_eq!(error(&mut shard, indexed(4, End, 2)), TargetError::StreamGap);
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

/// Retention has trimmed Ann's stream 1, and kept the messages 3 and 5 before and after its end.
fn trimmed_around_a_message(rules: Rules) -> Shard {
    let mut shard = Shard { rules, ..streaming(Some(2)) };
    shard.ok(say("bob", 3, "kept"));
    shard.ok(part("ann", 4, 1, End, "secret"));
    shard.ok(say("bob", 5, "kept"));
    assert_eq!(shard.info().first, Offset(3));
    shard
}

#[test]
fn parts_behind_a_retained_message_lose_their_content_after_a_minute() {
    let mut shard = trimmed_around_a_message(Rules::Format5);
    let digest = |shard: &Shard| read::digest(&shard.rows, shard.info().life, id(4)).unwrap();
    let before = digest(&shard);
    shard.sweep();
    assert!(shard.stores("secret"));
    shard.index += trimmed_parts::GRACE_MS;
    shard.sweep();
    assert!(!shard.stores("secret"));
    let items = shard.items();
    assert_eq!(items.iter().map(Item::has_content).collect::<Vec<_>>(), [true, false, true]);
    assert_eq!(shard.info().bytes, items.iter().map(|item| item.payload.bytes.len() as u64).sum::<u64>());
    assert_eq!(digest(&shard), before, "a restore must not take it for a redaction");
}

#[test]
fn parts_that_a_call_adds_to_a_trimmed_stream_lose_their_content_too() {
    let mut shard = streaming(Some(2));
    shard.ok(together((3..5).map(|number| say("bob", number, "kept"))));
    let Command::Publish(late) = part("chat", 5, 1, Part, "secret") else { panic!() };
    shard.ok(Command::Publish(Publish { via: Via::Room, ..late }));
    shard.index += trimmed_parts::GRACE_MS;
    shard.sweep();
    assert!(shard.stores("kept") && !shard.stores("secret"));
}

#[test]
fn owner_finds_the_parts_that_format_4_has_left() {
    let mut leading = Shard { rules: Rules::Format4, ..streaming(Some(1)) };
    leading.ok(together((3..1_103).map(|number| part("ann", number, 1, Part, "secret"))));
    leading.ok(say("bob", 9_000, "kept"));
    let search = |shard: &Shard| {
        let mut page = trimmed_parts::page(&shard.rows, &[]).unwrap();
        let mut found = page.orphans;
        while let Some(from) = page.next {
            page = trimmed_parts::page(&shard.rows, &from).unwrap();
            found.extend(page.orphans);
        }
        found
    };
    for (mut shard, left) in [(leading, 1), (trimmed_around_a_message(Rules::Format4), 3)] {
        shard.rules = Rules::Format5;
        shard.index += trimmed_parts::GRACE_MS;
        shard.sweep();
        assert!(shard.stores("secret"));
        shard.ok(Command::Sweep(search(&shard)));
        shard.sweep();
        assert_eq!(shard.stores("secret"), left > 1, "parts behind a retained message get their minute");
        shard.index += trimmed_parts::GRACE_MS;
        shard.sweep();
        assert!(shard.stores("kept") && !shard.stores("secret"));
        assert_eq!((shard.items().len(), search(&shard)), (left, Vec::new()));
    }
    assert_eq!(search(&streaming(Some(2))), []);
}

#[test]
fn redaction_removes_exactly_the_items_that_it_covers() {
    let mut whole = streaming(None);
    whole.ok(together([part("ann", 3, 1, End, "x"), reply("ann", 4, 1), react("ann", 5, 1)]));
    whole.ok(edit("ann", 6, 1, "x"));
    whole.ok(edit("ann", 7, 4, "x"));
    for target in 1..=5 {
        let mut shard = whole.clone();
        shard.ok(redact("ann", 8, target));
        for item in &shard.items()[..7] {
            let is_covered = item.attributes().covering_ids(item.id).any(|covering| covering == id(target));
            assert_eq!(item.has_content(), !is_covered, "{target}: {item:?}");
        }
    }
}
