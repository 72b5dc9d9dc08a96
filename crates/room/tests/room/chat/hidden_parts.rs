//! From format 6 on, a long stream loses its content in steps. Readers see the final state from the first step on.

use roomkeeper_room::message_log::keys::id as id_key;
use roomkeeper_room::restore::RestoreTag;
use roomkeeper_room::row::RoomRow;
use roomkeeper_room::transfer::{Record, Records};
use roomkeeper_room::trimmed_parts::GRACE_MS;
use roomkeeper_room::{RoomApp, Rows, Trim, hidden_parts, keys};
use roomkeeper_types::ClusterId;

use super::*;

const PARTS: u32 = 500;

/// Ann's stream 1 is secret. Its parts alternate with those of Bob's stream 2.
fn with_streams(rules: Rules) -> Shard {
    let mut shard = Shard { rules, ..Shard::with(RoomOptions::default()) };
    shard.run(&[open("ann", 1), open("bob", 2)]);
    let pair = |n| {
        [
            part("ann", 1_000 + n, 1, StreamStep::Part, "secret"),
            part("bob", 2_000 + n, 2, StreamStep::Part, "public"),
        ]
    };
    shard.run(&Vec::from_iter((0..PARTS).flat_map(pair)));
    shard
}

/// Applies the commands in format 6, and in format 5, which needs no further steps.
fn stepped_and_whole(commands: impl Fn(LifeId) -> Vec<Command>) -> [Shard; 2] {
    [Rules::Format6, Rules::Format5].map(|rules| {
        let mut shard = with_streams(rules);
        for command in commands(shard.info().life) {
            shard.ok(command);
        }
        shard
    })
}

fn trim(life: LifeId, before: u64) -> Command {
    Command::Trim(Trim { room: room(), life, before: Offset(before) })
}

impl Shard {
    fn secrets(&self) -> usize {
        self.rows.iter().filter(|(_, value)| value.ends_with(b"\"secret\"")).count()
    }

    /// Takes one step as an owner does. Returns false if none is left.
    fn step(&mut self) -> bool {
        let dues = hidden_parts::page(&self.rows, &[]).unwrap().orphans;
        !dues.is_empty() && self.ok(Command::Sweep(dues)) == Outcome::Swept
    }

    /// Exports the room as if it had an app, which adds the ids with their digests.
    fn records_with_ids(&self) -> Vec<Record> {
        let mut rows = self.rows.clone();
        let key = keys::room(self.info().life);
        let mut row = RoomRow::decode(&key, &rows.get(&key).unwrap().unwrap()).unwrap();
        row.app = Some(RoomApp { name: "bot".parse().unwrap(), version: Default::default(), bytes: 0 });
        rows.apply_writes(&[Write::Put(key.to_vec().into(), row.encode())]);
        let mut records = Records::open(&rows, &room()).unwrap().unwrap();
        std::iter::from_fn(|| records.page(&rows, 10_000).unwrap()).flatten().collect()
    }

    fn assert_secrets_are_scrubbed(&self) {
        let oldest_id = id_key(self.info().life, id(1_000));
        assert!(!self.unscrubbed().any(|(key, value)| key == oldest_id || value.ends_with(b"\"secret\"")));
    }
}

#[test]
fn redaction_takes_short_steps_that_no_read_or_export_shows() {
    let [mut shard, whole] = stepped_and_whole(|_| vec![redact("ann", 3, 1)]);
    // Its sender pays two units for each part of all steps, less the free units of a command.
    assert_eq!(shard.effects.last(), Some(&Effect::Worked { user: user("ann"), units: 983 }));
    let mut left = Vec::new();
    loop {
        left.push(shard.secrets());
        assert_eq!(shard.items(), whole.items());
        assert_eq!(shard.records_with_ids(), whole.records_with_ids());
        assert!(shard.page(ALL).messages[0].parts.is_empty());
        if !shard.step() {
            break;
        }
    }
    assert_eq!(left, [373, 245, 117, 0], "entries of format 6 depend on these counts");
    assert_eq!(shard.rows, whole.rows);
    shard.assert_secrets_are_scrubbed();
}

#[test]
fn retry_second_redaction_and_repeated_sweep_change_no_result() {
    let [mut shard, whole] = stepped_and_whole(|_| {
        vec![redact("ann", 3, 1), redact("ann", 3, 1), redact("ann", 4, 1), redact("ann", 5, 1_000)]
    });
    assert_eq!(shard.items(), whole.items());
    let sweep = Command::Sweep(hidden_parts::page(&shard.rows, &[]).unwrap().orphans);
    // A new owner may not have heard of format 6 yet.
    shard.rules = Rules::Format5;
    shard.run(&vec![sweep; 5]);
    assert_eq!(shard.rows, whole.rows);
}

#[test]
fn restored_backup_hides_the_parts_and_completes_the_redaction() {
    let [mut shard, whole] = stepped_and_whole(|_| vec![redact("ann", 3, 1)]);
    let tag = RestoreTag::of(ClusterId(1_u128.to_be_bytes()));
    let backup = std::mem::take(&mut shard.rows);
    for (key, value) in backup.iter() {
        let (key, value) = tag.row(key.to_vec().into(), value.to_vec().into()).unwrap();
        shard.rows.apply_writes(&[Write::Put(key, value)]);
    }
    assert_eq!(shard.items(), whole.items());
    while shard.step() {}
    assert_eq!(shard.secrets(), 0);
}

#[test]
fn hidden_part_that_is_trimmed_leaves_no_digest() {
    let [mut shard, whole] = stepped_and_whole(|life| vec![redact("ann", 3, 1), trim(life, 3)]);
    while shard.step() {}
    assert_eq!(shard.rows, whole.rows);
    shard.assert_secrets_are_scrubbed();
}

#[test]
fn deleted_room_leaves_no_step() {
    let [mut shard, whole] = stepped_and_whole(|_| vec![redact("ann", 3, 1), delete()]);
    assert!(shard.step());
    assert_eq!(shard.rows, whole.rows);
}

#[test]
fn erasure_counts_each_hidden_part_once() {
    let mut shard = with_streams(Rules::Format6);
    let first = shard.ok(Command::Erase(erase(shard.info().life, "ann", 3)));
    let Outcome::PartlyErased { messages, rest } = first else { panic!("{first:?}") };
    assert_eq!(messages, u64::from(PARTS) + 1);
    assert_eq!(shard.ok(Command::Erase(*rest)), Outcome::Erased { messages: 0 });
    assert!(shard.secrets() > 0);
    assert!(!shard.items().iter().any(|item| item.from == user("ann") && item.has_content()));
    while shard.step() {}
    assert_eq!(shard.secrets(), 0);
}

#[test]
fn parts_of_a_trimmed_stream_take_steps_too_and_keep_their_ids() {
    let [mut shard, mut whole] = stepped_and_whole(|life| vec![trim(life, 2)]);
    shard.index += GRACE_MS;
    whole.index += GRACE_MS;
    assert_eq!((shard.sweep(), whole.sweep()), (4, 1));
    assert_eq!(shard.rows, whole.rows);
}
