//! A restore that adds shards. The claim: **each shard gets the rows that it would have if the cluster had always had that many**.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use roomkeeper_room::lineage::original_life;
use roomkeeper_room::restore::RestoreTag;
use roomkeeper_room::restore::split::{Distributed, Split};
use roomkeeper_room::transfer::{Header, Step};
use roomkeeper_room::{
    AppFence, Commit, CursorId, DueKind, Forward, Hold, PublishId, Refuse, Table, Trash, keys,
};
use roomkeeper_types::ClusterId;

use super::files::{append, attachment, begin, import, send};
use super::*;

const BEFORE: ShardCount = ShardCount::new(2).unwrap();
const AFTER: ShardCount = ShardCount::new(6).unwrap();
const ROOMS: usize = 60;

/// All shards share one sequence of entries, so a room's life differs between two clusters only in its shard.
struct Cluster {
    count: ShardCount,
    shards: Vec<MemRows>,
    index: u64,
}

impl Cluster {
    /// Rooms in every state that leaves rows. Every fifth one is placed.
    fn with_rooms(count: ShardCount) -> Self {
        let mut cluster = Self { count, shards: vec![MemRows::default(); count.get() as usize], index: 0 };
        for (number, name) in names().enumerate() {
            let home = name.hash_shard(count);
            let is_placed = number % 5 == 0;
            // The neighbour, whose number has the other remainder.
            let shard = if is_placed { ShardId(home.0 ^ 1) } else { home };
            if is_placed {
                cluster.apply(home, Command::Forward(Forward { room: name.clone(), to: shard }));
            }
            for command in story(number) {
                cluster.apply(shard, in_room(command, &name, is_placed));
            }
        }
        for shard in count.iter() {
            let fence = AppFence { app: "quiz".parse().unwrap(), at: LogPosition::default() };
            cluster.apply(shard, Command::FenceApp(fence));
            cluster.apply(shard, super::blocks::copy("ann", 1, &["bob"]));
        }
        cluster
    }

    #[track_caller]
    fn apply(&mut self, shard: ShardId, command: Command) {
        self.index += 1;
        let at = LogPosition { epoch: Epoch(1), index: LogIndex(self.index) };
        let commands = vec![command.clone()];
        let batch =
            Batch { time: Timestamp(self.index), quotas: Quotas::NONE, rules: Rules::Format7, commands };
        let rows = &mut self.shards[shard.0 as usize];
        let mut applier = Applier::new(&*rows, shard, self.count);
        let outcomes = applier.apply(at, batch, &mut Vec::new()).unwrap();
        assert!(!matches!(outcomes[0], Outcome::Refused(_)), "{command:?}: {outcomes:?}");
        let writes = applier.into_writes();
        rows.apply_writes(&writes);
    }

    fn split(&self, count: ShardCount) -> Self {
        let mut shards = vec![MemRows::default(); count.get() as usize];
        for (parent, rows) in self.count.iter().zip(&self.shards) {
            let split = Split::plan(rows, parent, self.count, count).unwrap();
            let all = rows.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
            for Distributed { mut own, shared } in [split.distribute(all).unwrap(), split.counters()] {
                for child in self.count.related_shards(parent, count) {
                    let rows = own.remove(&child).unwrap_or_default().into_iter().chain(shared.clone());
                    let writes: Vec<_> = rows.map(|(key, value)| Write::Put(key, value)).collect();
                    shards[child.0 as usize].apply_writes(&writes);
                }
                assert!(own.is_empty(), "rows have left the children of {parent}");
            }
        }
        Self { count, shards, index: self.index }
    }

    fn find(&self, name: &RoomName) -> Option<RoomInfo> {
        let home = name.hash_shard(self.count);
        let shard = read::forward(&self.shards[home.0 as usize], name).unwrap().unwrap_or(home);
        read::room(&self.shards[shard.0 as usize], name).unwrap()
    }
}

fn names() -> impl Iterator<Item = RoomName> {
    let name =
        |number| if number % 7 == 0 { format!("~ann:notes-{number}") } else { format!("team-{number}") };
    (0..ROOMS).map(move |number| name(number).parse().unwrap())
}

fn story(number: usize) -> Vec<Command> {
    let cursor = CursorId { user: user("bob"), consumer: "read".parse().unwrap() };
    let held = vec![NewMessage { id: id(20), sent: None, payload: json("held") }];
    let refused = PublishId((number as u128).to_be_bytes());
    // Only a room without grants holds messages.
    if number % 8 == 7 {
        let hold = Command::Hold(Hold {
            room: room(),
            life: None,
            from: user("ann"),
            messages: held,
            hold_ms: 1 << 30,
            create: None,
            placed: false,
        });
        return vec![create(RoomOptions::default()), hold];
    }
    let mut commands = vec![
        create(granted()),
        grant("ann", 1, "bob", Actions::ALL, None),
        grant("ann", 2, "eve", Actions::ALL, None),
        say("bob", 3, "secret"),
        say("bob", 4, "kept"),
        reply("ann", 5, 4),
        edit("bob", 6, 4, "edited"),
        redact("bob", 7, 3),
        revoke("ann", 8, "eve"),
        begin("ann", 1, 4),
        append("ann", 1, 0, b"file"),
        send("ann", 9, vec![attachment(1, 4)]),
        begin("bob", 2, 100),
        append("bob", 2, 0, &[7; 100]),
        Command::Commit(Commit { room: room(), life: None, cursor, offset: Offset(4), reset: false }),
        Command::Refuse(Refuse { room: room(), publishes: vec![(refused, 0)] }),
    ];
    let header = Header {
        created: Timestamp(1),
        creator: Some(user("ann")),
        first: Offset::FIRST,
        options: granted(),
        app: None,
    };
    let deletion =
        Command::DeleteAndReport(Delete { room: room(), life: None }, vec!["hook".parse().unwrap()]);
    let trash = Command::Trash(Trash {
        delete: Delete { room: room(), life: None },
        webhooks: Vec::new(),
        keep_ms: 1 << 30,
    });
    match number % 6 {
        0 => commands.push(deletion),
        1 => commands.extend([deletion, create(granted())]),
        2 => commands.push(import(Step::Begin { header, replace: true })),
        3 => commands.push(trash),
        4 => commands.extend([trash, create(granted())]),
        _ => {}
    }
    commands
}

fn in_room(mut command: Command, name: &RoomName, is_placed: bool) -> Command {
    let room = match &mut command {
        Command::Create(create) => {
            create.placed = is_placed;
            &mut create.room
        }
        Command::Publish(publish) => &mut publish.room,
        Command::Grant(grant) => &mut grant.room,
        Command::Upload(upload) => &mut upload.room,
        Command::Commit(commit) => &mut commit.room,
        Command::Hold(hold) => &mut hold.room,
        Command::Refuse(refuse) => &mut refuse.room,
        Command::Import(import) => &mut import.room,
        Command::DeleteAndReport(delete, _) => &mut delete.room,
        Command::Trash(trash) => &mut trash.delete.room,
        other => panic!("{other:?}"),
    };
    *room = name.clone();
    command
}

/// The rows of rooms, and what is known of the rows that a hash keys.
#[derive(Default)]
struct Contents {
    rows: BTreeMap<Bytes, Bytes>,
    hashed: BTreeSet<(Bytes, Bytes)>,
    expiries: BTreeSet<(Timestamp, DueKind)>,
}

impl Contents {
    fn of(rows: &MemRows) -> Self {
        let mut contents = Self::default();
        for (key, value) in rows.iter().map(|(key, value)| (key.clone(), value.clone())) {
            let table = Table::of(&key).unwrap();
            let due = (table == Table::Due).then(|| keys::read_due_key(&key).unwrap());
            if let Some(due) =
                due.filter(|due| matches!(due.what, DueKind::Tombstone(_) | DueKind::Refusal(_)))
            {
                contents.expiries.insert((due.time, due.what));
            } else if matches!(table, Table::Tombstone | Table::Refusal | Table::PrivateName) {
                contents.hashed.insert((key, value));
            } else {
                contents.rows.insert(key, without_former_lives(table, value));
            }
        }
        contents
    }
}

/// A restore keeps the values that have a former life, or an id that was derived from one.
fn without_former_lives(table: Table, value: Bytes) -> Bytes {
    const FORWARD: u8 = 1;
    match table {
        Table::Tell => value.slice(17..),
        Table::Deleted => value.slice(..2 + usize::from(value[1])),
        Table::Name if value[1] == FORWARD => value.slice(..6),
        _ => value,
    }
}

#[test]
fn each_child_has_the_rows_and_counters_of_a_cluster_that_began_with_more_shards() {
    let split = Cluster::with_rooms(BEFORE).split(AFTER);
    let direct = Cluster::with_rooms(AFTER);
    for (shard, (rows, expected)) in split.shards.iter().zip(&direct.shards).enumerate() {
        let found = Contents::of(rows);
        let expected = Contents::of(expected);
        let lacking = expected.rows.iter().find(|(key, value)| found.rows.get(*key) != Some(value));
        let extra = found.rows.keys().find(|key| !expected.rows.contains_key(*key));
        assert_eq!((lacking, extra), (None, None), "shard {shard}");
        assert!(!expected.hashed.is_empty() && found.hashed.is_superset(&expected.hashed), "shard {shard}");
        let is_expiry_kept = found.expiries.is_superset(&expected.expiries);
        assert!(is_expiry_kept && !expected.expiries.is_empty(), "shard {shard}");
    }
}

#[test]
fn two_splits_put_each_room_where_one_would() {
    let original = Cluster::with_rooms(BEFORE);
    let count = ShardCount::new(12).unwrap();
    let once = original.split(count);
    let twice = original.split(AFTER).split(count);
    assert!(once.shards == twice.shards);
}

#[test]
fn moved_room_continues_its_life_in_the_former_shard() {
    let original = Cluster::with_rooms(BEFORE);
    let mut restored = original.split(AFTER);
    let tag = RestoreTag::of(ClusterId(1_u128.to_be_bytes())).after_split(BEFORE);
    for shard in &mut restored.shards {
        let renamed = shard.iter().map(|(key, value)| tag.row(key.clone(), value.clone()).unwrap());
        let writes: Vec<_> = renamed.map(|(key, value)| Write::Put(key, value)).collect();
        *shard = MemRows::default();
        shard.apply_writes(&writes);
        let record = tag.record_lineages(&shard.clone(), |writes| {
            shard.apply_writes(writes);
            Ok(())
        });
        record.unwrap();
    }
    let mut moved = 0;
    for (name, former) in names().filter_map(|name| Some((name.clone(), original.find(&name)?))) {
        let room = restored.find(&name).unwrap();
        let rows = &restored.shards[room.life.shard.0 as usize];
        assert_eq!(
            read::describe(rows, &room).unwrap().shares_with(former.life),
            Some(former.next),
            "{name}"
        );
        assert_eq!(original_life(rows, room.life).unwrap(), former.life, "{name}");
        moved += usize::from(room.life.shard != former.life.shard);
    }
    assert!(moved > ROOMS / 4, "{moved}");
}
