//! What a restore repeats of whole rooms, from a newer backup and from a journal.

use roomkeeper_room::later_tombstones::LaterTombstones;
use roomkeeper_room::offline::OfflineShard;
use roomkeeper_room::restore::copy_block_lists;
use roomkeeper_room::{Authority, Describe, Restrict, SetOptions, tombstones, trash};
use roomkeeper_types::OptionsChange;

use super::blocks::in_room;
use super::membership::disband;
use super::trash::to_trash;
use super::undelete::finish;
use super::*;

const LATER: Timestamp = Timestamp(1_000_000);

fn offline(rows: &SharedRows, index: u64) -> OfflineShard<'_, SharedRows> {
    OfflineShard {
        rows,
        write: |rows, writes| {
            rows.0.borrow_mut().apply_writes(writes);
            Ok(())
        },
        shard: ShardId(0),
        shards: ShardCount::new(1).unwrap(),
        at: LogPosition { epoch: Epoch(1), index: LogIndex(index) },
        now: Timestamp(index),
    }
}

impl Shard {
    /// Repeats what newer rows record, as a restore does.
    pub(super) fn catch_up_with(&mut self, newer: &MemRows) {
        let mut later = LaterTombstones::default();
        later.add(newer, &self.rows).unwrap();
        let rows = SharedRows(std::cell::RefCell::new(self.rows.clone()));
        self.index += 99;
        let offline = offline(&rows, self.index);
        later.apply_settings(&offline, false).unwrap();
        later.apply(&offline, |_, _| bytes::Bytes::new()).unwrap();
        self.rows = rows.0.into_inner();
    }

    /// This shard as it is restored after these commands: once with a newer backup, and once with a journal.
    fn restored_after(&self, commands: &[Command]) -> [Self; 2] {
        let mut newer = self.clone();
        for command in commands {
            newer.ok(command.clone());
        }
        let written = tombstones::written(&newer.rows, Timestamp(0)..=Timestamp(newer.index), 999).unwrap();
        let mut journal = MemRows::default();
        journal.apply_writes(&Vec::from_iter(
            written.rows.into_iter().map(|(_, key, value)| Write::Put(key, value)),
        ));
        [newer.rows, journal].map(|source| {
            let mut restored = self.clone();
            restored.catch_up_with(&source);
            restored
        })
    }
}

fn saved(options: RoomOptions) -> Shard {
    let mut shard = Shard { rules: Rules::Format8, ..Shard::default() };
    shard.run(&[create(options), say("ann", 1, "old"), say("ann", 2, "new")]);
    shard
}

fn restrict(name: &str, until: Timestamp) -> Command {
    let (from, authority) = (user("backend"), Authority::Exempt);
    Command::Restrict(Restrict { room: room(), life: None, from, authority, user: user(name), until })
}

fn describe(meta: &'static str) -> Command {
    let (from, authority, meta) = (user("backend"), Authority::Exempt, Some(meta.into()));
    Command::Describe(Describe { room: room(), life: None, from, authority, meta, receipts: None })
}

fn retain(messages: Option<u64>, ms: Option<u64>) -> Command {
    let mut change = OptionsChange::default();
    (change.retain_messages, change.retain_ms) = (Some(messages), Some(ms));
    Command::SetOptions(SetOptions { room: room(), life: None, change })
}

#[test]
fn restrictions_and_the_description_are_the_newest() {
    let mut shard = saved(RoomOptions::default());
    shard.run(&[restrict("bob", LATER), describe(r#"{"title":"insult"}"#)]);
    let later = [restrict("stranger", LATER), restrict("bob", Timestamp(0)), describe("{}")];
    for mut restored in shard.restored_after(&later) {
        assert_eq!(restored.refusal(say("stranger", 3, "spam")), Refusal::Restricted { until: LATER });
        restored.ok(say("bob", 4, "sorry"));
        assert!(!restored.stores("insult"));
    }
}

#[test]
fn replaced_description_is_scrubbed() {
    let mut shard = saved(RoomOptions::default());
    shard.run(&[describe(r#"{"title":"insult"}"#), describe(r#"{"title":"team"}"#)]);
    assert!(!shard.unscrubbed().any(|(_, value)| value.ends_with(br#""insult"}"#)));
}

#[test]
fn retention_is_the_newest() {
    let shard = saved(RoomOptions::default());
    for (later, kept) in [
        (vec![retain(Some(1), None)], 1),
        (vec![retain(None, Some(10))], 0),
        (vec![retain(Some(1), None), retain(None, None)], 2),
    ] {
        for mut restored in shard.restored_after(&later) {
            restored.sweep();
            assert_eq!(restored.items().len(), kept, "{later:?}");
        }
    }
}

#[test]
fn block_lists_are_the_newest_even_if_the_backup_lacks_their_rooms() {
    let one = RoomOptions { retain_messages: Some(1), ..RoomOptions::default() };
    let list = |of: &str, number, text| in_room(&format!("~{of}:blocks"), say(of, number, text));
    let create = |of: &str| in_room(&format!("~{of}:blocks"), create(one));
    let mut shard = saved(RoomOptions::default());
    shard.run(&[create("ann"), list("ann", 1, "before")]);
    let copied = read::newest_block_change(&shard.rows).unwrap();
    let later =
        [list("ann", 2, "eve"), create("bob"), list("bob", 1, "kim"), create("cy"), list("cy", 1, "lee")];
    for restored in shard.restored_after(&later) {
        let changes = read::block_changes(&restored.rows, copied, 9).unwrap();
        let lists = changes.iter().map(|change| {
            let life = read::room(&restored.rows, &change.room).unwrap().unwrap().life;
            let items = read::history(&restored.rows, life, Offset::FIRST, Offset::MAX, 9, 999).unwrap();
            (change.room.as_str(), Vec::from_iter(items.iter().map(|item| item.payload.split().1)))
        });
        let expected = [("~ann:blocks", "eve"), ("~bob:blocks", "kim"), ("~cy:blocks", "lee")];
        assert_eq!(Vec::from_iter(lists), expected.map(|(room, text)| (room, vec![json(text)])));
    }
}

#[test]
fn every_shard_has_the_block_lists_before_it_starts() {
    for rules in [Rules::Format7, Rules::Format8] {
        let mut source = Shard { rules, ..Shard::default() };
        let mut list = say("ann", 1, "");
        let Command::Publish(Publish { messages, .. }) = &mut list else { unreachable!() };
        messages[0].payload = Payload { kind: PayloadKind::Json, bytes: r#"{"users":["eve"]}"#.into() };
        source.run(&[in_room("~ann:blocks", create(RoomOptions::default())), in_room("~ann:blocks", list)]);

        let shards = [MemRows::default(), source.rows].map(|rows| SharedRows(rows.into()));
        copy_block_lists(&shards.each_ref().map(|rows| offline(rows, source.index))).unwrap();
        for rows in &shards {
            assert!(read::blocked(rows, &user("ann")).unwrap().contains(&user("eve")), "{rules:?}");
            assert_eq!(read::block_changes(rows, 0, 9).unwrap(), []);
        }
    }
}

#[test]
fn room_returns_unless_it_was_purged_on_request_or_left_by_its_last_member() {
    let shard = saved(granted());
    let life = shard.info().life;
    for (later, returns) in [
        (vec![delete()], true),
        (vec![to_trash(), trash::purge([life])], true),
        (vec![trash::purge_for_good(life)], true),
        (vec![to_trash(), trash::purge_for_good(life)], false),
        (vec![disband("ann", None)], false),
        (vec![disband("ann", Some(1_000))], false),
        (vec![disband("ann", Some(1_000)), finish(life)], true),
    ] {
        for restored in shard.restored_after(&later) {
            assert_eq!(restored.stores("old"), returns, "{later:?}");
        }
    }
    let mut trashed = shard;
    trashed.ok(to_trash());
    assert!(trashed.restored_after(&[trash::purge_for_good(life)]).iter().all(|it| !it.stores("old")));
}

#[test]
fn large_settings_end_a_page_of_the_journal() {
    let mut shard = saved(granted());
    shard.run(&Vec::from_iter((0..50).map(|number| restrict(&format!("user-{number}"), LATER))));
    shard.ok(redact("ann", 3, 1));
    let written = tombstones::written(&shard.rows, Timestamp(shard.index - 2)..=LATER, 9).unwrap();
    assert_eq!((written.rows.len(), written.rest), (1, Some(Timestamp(shard.index))));
}

/// Rows that a restore can write while it reads them.
struct SharedRows(std::cell::RefCell<MemRows>);

impl roomkeeper_room::Rows for SharedRows {
    fn get(&self, key: &[u8]) -> Result<Option<bytes::Bytes>, roomkeeper_room::RowsError> {
        self.0.borrow().get(key)
    }

    fn scan(
        &self,
        from: &[u8],
        to: &[u8],
        visit: roomkeeper_room::Visitor<'_>,
    ) -> Result<(), roomkeeper_room::RowsError> {
        self.0.borrow().scan(from, to, visit)
    }

    fn scan_back(
        &self,
        from: &[u8],
        to: &[u8],
        visit: roomkeeper_room::Visitor<'_>,
    ) -> Result<(), roomkeeper_room::RowsError> {
        self.0.borrow().scan_back(from, to, visit)
    }
}
