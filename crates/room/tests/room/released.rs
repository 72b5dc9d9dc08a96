//! Entries and rows of format 1.

use bytes::Bytes;
use roomkeeper_room::{
    Applier, Batch, CURSOR_IDLE_MS, Command, Commit, CursorId, DEDUPE_MIN_MS, Delete, Hold, HoldRef, MemRows,
    NewMessage, Outcome, Payload, PayloadKind, QuotaError, Quotas, Refusal, Rules, StoredBatch, Table, read,
};
use roomkeeper_types::{
    Epoch, LifeId, LogIndex, LogPosition, MessageId, Offset, RoomName, ShardCount, ShardId, Timestamp,
};

/// Random logs of release 0.1's model test, as that release encoded and applied them for shard 1 of 2. An empty line ends a log.
/// Each other line is an entry: its epoch, its index, the [`digest`] of the rows after it, and its payload.
const LOGS: &str = include_str!("released/format-1.txt");

const ONE: Quotas = Quotas { rooms_per_user: 1, holds_per_user: 1, ..Quotas::NONE };

fn digest(rows: &MemRows) -> String {
    let mut hasher = blake3::Hasher::new();
    for part in rows.iter().flat_map(|(key, value)| [key, value]) {
        hasher.update(&(part.len() as u64).to_be_bytes()).update(part);
    }
    hasher.finalize().to_hex()[..16].to_owned()
}

fn read_entry(line: &str) -> ((LogPosition, Bytes), &str) {
    let words: Vec<_> = line.split(' ').collect();
    let at =
        LogPosition { epoch: Epoch(words[0].parse().unwrap()), index: LogIndex(words[1].parse().unwrap()) };
    let byte = |at: usize| u8::from_str_radix(&words[3][at..at + 2], 16).unwrap();
    ((at, (0..words[3].len()).step_by(2).map(byte).collect()), words[2])
}

fn apply_run(rows: &mut MemRows, (shard, shards): (u32, u32), run: &[(LogPosition, Bytes)]) -> Vec<Outcome> {
    let mut applier = Applier::new(rows, ShardId(shard), ShardCount::new(shards).unwrap());
    let mut outcomes = Vec::new();
    for (at, payload) in run {
        let batch = StoredBatch::decode(payload.clone()).unwrap();
        outcomes.extend(applier.apply_stored(*at, batch, &mut Vec::new()).unwrap());
    }
    let writes = applier.into_writes();
    rows.apply_writes(&writes);
    outcomes
}

/// So it makes no difference how much of its log a replica had applied before the upgrade.
#[test]
fn entries_write_the_rows_that_the_release_wrote() {
    let logs: Vec<_> = LOGS.split("\n\n").collect();
    assert!(logs.len() >= 10);
    for log in logs {
        let (entries, digests): (Vec<_>, Vec<_>) =
            log.lines().filter(|line| !line.is_empty()).map(read_entry).unzip();
        let mut rows = MemRows::default();
        for (done, expected) in digests.into_iter().enumerate() {
            apply_run(&mut rows, (1, 2), &entries[done..=done]);
            assert_eq!(digest(&rows), expected, "entry {done} of\n{log}");
        }
        let mut at_once = MemRows::default();
        apply_run(&mut at_once, (1, 2), &entries);
        assert_eq!(at_once, rows, "{log}");
    }
}

/// A shard with the room `a`, whose log begins in format 1.
struct Upgraded {
    rows: MemRows,
    log: Vec<(LogPosition, Bytes)>,
    time: u64,
}

const LIFE: LifeId = LifeId { shard: ShardId(0), index: 1, ordinal: 0 };

fn format_1(time: u64, command: &[u8]) -> Bytes {
    [&[1][..], &time.to_be_bytes(), &1_u32.to_be_bytes(), command].concat().into()
}

fn format_1_message(id: u8) -> Vec<u8> {
    [&1_u32.to_be_bytes()[..], &[id; 16], b"\0\0", &1_u64.to_be_bytes(), b"1"].concat()
}

impl Upgraded {
    /// Messages 1 to 5, the cursor `phone` at 3, Ann's open hold 8, and her hold 9 that was rolled back.
    fn new() -> Self {
        let mut shard = Self { rows: MemRows::default(), log: Vec::new(), time: 1 };
        let publish = |id| [&b"\x03\x01a\0\x03ann\0\x01"[..], &format_1_message(id)].concat();
        let hold = |id| {
            [&b"\x06\x01a\0\x03ann"[..], &1000_u64.to_be_bytes(), b"\0\0", &format_1_message(id)].concat()
        };
        let rollback = [&b"\x08\x01a\0\x03ann\0\0\0\x01"[..], &[9; 16]].concat();
        let commit = [&b"\x09\x01a\0\x05phone"[..], &3_u64.to_be_bytes()].concat();
        for command in (1..=5).map(publish).chain([commit, hold(8), hold(9), rollback]) {
            let outcome = shard.append(format_1(1, &command));
            assert!(!matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
        }
        shard
    }

    /// Applies one entry, and checks that a replica which applies the whole log in one run has the same rows.
    fn append(&mut self, payload: Bytes) -> Outcome {
        let entry = (LogPosition { epoch: Epoch(1), index: LogIndex(self.log.len() as u64 + 1) }, payload);
        let outcome = apply_run(&mut self.rows, (0, 1), std::slice::from_ref(&entry)).remove(0);
        self.log.push(entry);
        let mut at_once = MemRows::default();
        apply_run(&mut at_once, (0, 1), &self.log);
        assert_eq!(at_once, self.rows);
        outcome
    }

    fn apply(&mut self, command: Command) -> Outcome {
        self.append(
            Batch { time: Timestamp(self.time), quotas: ONE, rules: Rules::Format3, commands: vec![command] }
                .encode(),
        )
    }

    fn sweep_at(&mut self, time: u64) {
        self.time = time;
        let dues = read::due(&self.rows, Timestamp(0)..=Timestamp(time), usize::MAX).unwrap();
        assert!(!dues.is_empty());
        assert_eq!(self.apply(Command::Sweep(dues)), Outcome::Swept);
    }

    /// Returns the cursor after the commit, which a read must show too.
    fn commit(&mut self, user: &str, offset: u64, reset: bool) -> u64 {
        let (room, cursor) = ("a".parse().unwrap(), phone(user));
        let commit = Commit { room, life: None, cursor, offset: Offset(offset), reset };
        let Outcome::Committed { offset, .. } = self.apply(Command::Commit(commit)) else {
            panic!("refused")
        };
        assert_eq!(self.cursor(user), Some(offset.get()));
        offset.get()
    }

    fn cursor(&self, user: &str) -> Option<u64> {
        read::cursor(&self.rows, LIFE, &phone(user)).unwrap().map(Offset::get)
    }

    fn hold(&mut self, id: u8) -> Outcome {
        let payload = Payload { kind: PayloadKind::Json, bytes: Bytes::from_static(b"22") };
        let messages = vec![NewMessage { id: MessageId([id; 16]), sent: None, payload }];
        let (room, from) = ("a".parse().unwrap(), "ann".parse().unwrap());
        self.apply(Command::Hold(Hold {
            room,
            life: None,
            from,
            messages,
            hold_ms: 1000,
            create: None,
            placed: false,
        }))
    }

    fn has_rows_in(&self, table: u8) -> bool {
        self.rows.iter().any(|(key, _)| key[0] == table)
    }
}

fn phone(user: &str) -> CursorId {
    CursorId { user: user.parse().unwrap(), consumer: "phone".parse().unwrap() }
}

fn hold_ref(id: u8) -> HoldRef {
    HoldRef {
        room: "a".parse().unwrap(),
        life: None,
        from: "ann".parse().unwrap(),
        ids: vec![MessageId([id; 16])],
    }
}

#[test]
fn each_user_continues_from_the_old_cursor() {
    let mut shard = Upgraded::new();
    assert_eq!([0, 2, 3, 4, 3].map(|offset| shard.commit("ann", offset, false)), [3, 3, 3, 4, 4]);
    assert_eq!(shard.cursor("bob"), Some(3));
}

#[test]
fn cursor_that_was_reset_does_not_return_to_the_old_one() {
    let mut shard = Upgraded::new();
    assert_eq!(shard.commit("ann", 0, true), 0);
    assert_eq!([1, 0].map(|offset| shard.commit("bob", offset, true)), [1, 0]);
    assert_eq!(shard.commit("bob", 2, false), 2);
    shard.sweep_at(1 + CURSOR_IDLE_MS);
    assert_eq!(["ann", "bob", "cat"].map(|user| shard.cursor(user)), [Some(0), Some(2), Some(3)]);
}

#[test]
fn old_holds_and_ids_end_uncounted_and_new_ones_count() {
    let mut shard = Upgraded::new();
    assert!(matches!(shard.hold(10), Outcome::Held { .. }));
    assert!(matches!(shard.hold(11), Outcome::Refused(Refusal::Quota(QuotaError::Holds(..)))));
    assert!(matches!(shard.apply(Command::Confirm(hold_ref(8))), Outcome::Confirmed { .. }));
    assert!(matches!(shard.apply(Command::Rollback(hold_ref(10))), Outcome::RolledBack { .. }));
    assert!(!shard.has_rows_in(Table::Share.byte()));
    shard.sweep_at(1 + DEDUPE_MIN_MS);
    let is_known = |id| read::knows(&shard.rows, LIFE, MessageId([id; 16])).unwrap();
    assert_eq!([8, 9, 10].map(is_known), [true, false, false]);
}

#[test]
fn old_room_is_deleted_with_its_cursors() {
    let mut shard = Upgraded::new();
    let delete = Delete { room: "a".parse().unwrap(), life: None };
    assert_eq!(shard.apply(Command::Delete(delete)), Outcome::Deleted { life: LIFE });
    assert!(shard.rows.iter().all(|(key, _)| key[0] == Table::Due.byte()), "{:?}", shard.rows);
}

/// A forward of a name with 22 characters to shard 0 has the bytes of a present batch without commands.
#[test]
fn entry_that_passes_for_a_present_one_is_applied_as_format_1() {
    let is_here = |name: &String| {
        name.parse::<RoomName>().unwrap().hash_shard(ShardCount::new(2).unwrap()) == ShardId(1)
    };
    let name = (0..).map(|number| format!("{number:022}")).find(is_here).unwrap();
    let payload = format_1(1, &[&[10, 22][..], name.as_bytes(), &[0; 4]].concat());
    assert_eq!(Batch::decode(payload.clone()).unwrap().commands, []);
    let at = LogPosition { epoch: Epoch(1), index: LogIndex(1) };
    let outcomes = apply_run(&mut MemRows::default(), (1, 2), &[(at, payload)]);
    assert_eq!(outcomes, [Outcome::Forwarded { to: ShardId(0) }]);
}
