//! The claim: **an entry with compressed blocks is applied exactly as its commands are without them**, whatever is refused in a block.

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use roomkeeper_room::{
    Applier, Batch, Command, MemRows, NewMessage, Outcome, Payload, PayloadKind, Publish, Quotas, Rules,
    StoredBatch, Write,
};
use roomkeeper_types::{Epoch, LogPosition, MessageId, Timestamp, Via};

use super::plain::{SHARD, shards};
use super::random::{any_log, cut};
use super::{Applied, apply_run};

type Log = Vec<(LogPosition, Batch)>;

/// Random logs of format 8, whose entries join four others and retry some publishes. A block holds about three of their messages, and none of the largest.
fn any_busy_log() -> impl Strategy<Value = Log> {
    any_log().prop_map(|log| {
        let join = |entries: &[(LogPosition, Batch)]| {
            let mut commands = Vec::from_iter(entries.iter().flat_map(|(_, batch)| batch.commands.clone()));
            commands.iter_mut().for_each(pad);
            let retries = commands.iter().filter(|command| matches!(command, Command::Publish(_))).step_by(2);
            commands.extend(Vec::from_iter(retries.cloned()));
            let (at, last) = &entries[entries.len() - 1];
            (*at, Batch { rules: Rules::Format8, commands, ..*last })
        };
        log.chunks(4).map(join).collect()
    })
}

fn pad(command: &mut Command) {
    let Command::Publish(publish) = command else { return };
    for new in &mut publish.messages {
        let spaces = if new.id.0[0] == 13 { 17_000 } else { 4_000 + 300 * usize::from(new.id.0[0]) };
        new.payload.bytes = [&new.payload.bytes[..], &vec![b' '; spaces]].concat().into();
    }
}

/// Applies the runs as replicas do, and returns all their writes too. `epoch` is what the owner takes its own for.
fn apply_entries(runs: &[&[(LogPosition, Batch)]], epoch: fn(Epoch) -> Epoch) -> (Applied, Vec<Write>) {
    let mut applied = Applied { rows: MemRows::default(), outcomes: Vec::new(), effects: Vec::new() };
    let mut all_writes = Vec::new();
    for run in runs {
        let mut applier = Applier::new(&applied.rows, SHARD, shards());
        for (at, batch) in *run {
            let entry = StoredBatch::decode(batch.encode_entry(epoch(at.epoch))).unwrap();
            applied.outcomes.push(applier.apply_stored(*at, entry, &mut applied.effects).unwrap());
        }
        let writes = applier.into_writes();
        applied.rows.apply_writes(&writes);
        all_writes.extend(writes);
    }
    (applied, all_writes)
}

fn logs(count: usize) -> impl Iterator<Item = (Log, u64)> {
    let mut runner = TestRunner::deterministic();
    (0..count).map(move |_| (any_busy_log(), any::<u64>()).new_tree(&mut runner).unwrap().current())
}

fn is_compressed(batch: &Batch) -> bool {
    batch.encode_entry(Epoch(1)) != batch.encode()
}

#[test]
fn compressed_entries_give_the_rows_outcomes_and_effects_of_plain_ones() {
    let (mut offers, mut duplicates, mut refusals) = (0, 0, 0);
    for (log, cuts) in logs(120) {
        let mut plain = Applied { rows: MemRows::default(), outcomes: Vec::new(), effects: Vec::new() };
        let (outcomes, writes) = apply_run(&plain.rows, &log, &mut plain.effects).unwrap();
        plain.rows.apply_writes(&writes);
        plain.outcomes = outcomes;

        let (applied, writes) = apply_entries(&cut(&log, cuts), |epoch| epoch);
        assert!(applied == plain, "{log:?}");
        offers += writes.iter().filter(|write| matches!(write, Write::OfferBlock(..))).count();
        // Carried rows that are wrong are not used.
        let (applied, writes) = apply_entries(&cut(&log, cuts), Epoch::next);
        assert!(applied == plain, "{log:?}");
        assert!(!writes.iter().any(|write| matches!(write, Write::OfferBlock(..))));

        for ((_, batch), outcomes) in log.iter().zip(&plain.outcomes).filter(|((_, it), _)| is_compressed(it))
        {
            for (command, outcome) in batch.commands.iter().zip(outcomes) {
                match (command, outcome) {
                    (_, Outcome::Published { duplicates: are, .. }) => duplicates += usize::from(are[0]),
                    (Command::Publish(_), Outcome::Refused(_)) => refusals += 1,
                    _ => {}
                }
            }
        }
    }
    assert!(offers.min(duplicates).min(refusals) >= 10, "{offers}, {duplicates} and {refusals} show little");
}

#[test]
fn compressed_entry_is_smaller_reads_back_and_waits_for_format_8() {
    let batches = logs(30).flat_map(|(log, _)| log).map(|(_, batch)| batch);
    let batches = Vec::from_iter(batches.filter(is_compressed));
    assert!(batches.len() >= 10);
    for batch in batches {
        let (entry, plain) = (batch.encode_entry(Epoch(1)), batch.encode());
        assert!(entry.len() + 10_000 < plain.len());
        assert_eq!([Batch::plain_len(&entry), Batch::plain_len(&plain)], [plain.len(); 2]);
        assert!(Batch::decode(entry.slice(..entry.len() - 1)).is_err());
        assert_eq!(Batch::decode(entry).as_ref(), Ok(&batch));
        assert!(!is_compressed(&Batch { rules: Rules::Format7, ..batch }));
    }
}

#[test]
fn compressed_entry_with_any_byte_changed_is_read_or_refused() {
    let batch = logs(30).flat_map(|(log, _)| log).map(|(_, batch)| batch).find(is_compressed).unwrap();
    let entry = batch.encode_entry(Epoch(1));
    let is_refused = |at: &usize| {
        let mut changed = entry.to_vec();
        changed[*at] ^= 0x81;
        StoredBatch::decode(changed.into()).is_err()
    };
    assert!((0..entry.len().min(1_000)).filter(is_refused).count() > 50);
}

#[test]
fn stored_entry_with_a_block_stays_readable() {
    const JSON: u8 = 0;
    let publish = |texts: &[&'static str]| {
        let message = |text: &&'static str| NewMessage {
            id: MessageId([text.as_bytes()[0]; 16]),
            sent: None,
            payload: Payload { kind: PayloadKind::Json, bytes: (*text).into() },
        };
        Command::Publish(Publish {
            room: "a".parse().unwrap(),
            life: None,
            from: "ann".parse().unwrap(),
            messages: texts.iter().map(message).collect(),
            expect: None,
            create: None,
            placed: false,
            via: Via::Client,
            is_exempt: false,
            ran: None,
        })
    };
    let commands = vec![publish(&["1"]), publish(&["2"])];
    let batch = Batch { time: Timestamp(5), quotas: Quotas::NONE, rules: Rules::Format8, commands };
    let plain = batch.encode();
    let row = |text: u8| {
        let rest = [0, JSON, text];
        [&b"\0\0\0\x28\x01\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0\x05"[..], &[text; 16], b"\x03ann", &rest].concat()
    };
    let entry: [&[u8]; 9] = [
        b"\x07\0\0\0\x9d\0\0\0\x01",
        // Room 0 has a block of 88 bytes, all of them literals.
        b"\0\0\0\0\0\0\0\x5f\x02\0\0\0\x58\xf0\x49",
        &row(b'1'),
        &row(b'2'),
        &plain[..Batch::HEADER_LEN],
        b"\0\0\0\0\0\0\0\0\x01\x01",
        b"\x03\x01a\0\x03ann\0\0\0\0\0\0",
        b"\0\0\0\0\0\0\0\0\x01\0",
        &plain[plain.len() - 32..],
    ];
    assert_eq!(Batch::decode(entry.concat().into()), Ok(batch));
}
