//! A shard's state machine: the room core over the replica's rows.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use parking_lot::Mutex;
use roomkeeper_consensus::{Committed, Machine, Reply, Run, forget_trims, mark_for_scrub, mark_trim};
use roomkeeper_room::garbage::{removed_ranges, trimmed_ranges};
use roomkeeper_room::{
    Applier, Batch, CommandError, Effect, IdFilter, Outcome, Rows, RowsError, StoredBatch, Table, Write,
};
use roomkeeper_storage::{Extent, ReplicaStore, is_memory_only};
use roomkeeper_telemetry::Histogram;
use roomkeeper_types::{ClusterId, LogIndex, LogPosition, ShardCount, ShardId, Timestamp};
use tokio::time::Instant;

use crate::observer::Observer;
use crate::shard::contention::Contention;
use crate::shard::traffic::Traffic;
use crate::shard::write_path::WritePath;
use roomkeeper_detector::Stamps;

/// Key of the shard's last stamp: a table byte that the room core does not use. Value: version u8 = 1, then
/// milliseconds u64, big-endian.
const STAMP_KEY: &[u8] = &[Table::Stamp.byte()];
const STAMP_VERSION: u8 = 1;

/// Most [work](roomkeeper_room::work) of a run on Raft's runtime. A run with more begins again on a disk thread.
const INLINE_UNITS_MAX: u64 = 1_024;

/// An entry that this node cannot carry out. The replica stops: going on would lose what the entry says.
#[derive(Debug, thiserror::Error)]
#[error("entry {at} of {shard} is unreadable: {source}")]
struct UnreadableEntry {
    shard: ShardId,
    at: LogPosition,
    source: CommandError,
}

/// A shard's state machine.
pub(crate) struct ShardMachine {
    cluster: ClusterId,
    shard: ShardId,
    shards: ShardCount,
    id_filter: IdFilter,
    stamps: Arc<Stamps>,
    traffic: Arc<Traffic>,
    observer: Arc<dyn Observer>,
    apply_times: Histogram,
    contention: Arc<Mutex<Contention>>,
}

impl ShardMachine {
    pub(crate) fn new(
        cluster: ClusterId,
        shard: ShardId,
        shards: ShardCount,
        stamps: Arc<Stamps>,
        traffic: Arc<Traffic>,
        observer: Arc<dyn Observer>,
        path: &WritePath,
    ) -> Self {
        let (id_filter, apply_times) = (IdFilter::new(path.id_filters.clone()), path.apply.clone());
        let contention = path.contention.clone();
        Self { cluster, shard, shards, id_filter, stamps, traffic, observer, apply_times, contention }
    }

    /// Applies a run over any rows.
    fn run<R: Rows>(&self, rows: &R, entries: &[Committed]) -> Result<Applied, RowsError> {
        let mut applier = Applier::new(rows, self.shard, self.shards)
            .in_cluster(self.cluster)
            .giving_up_after(is_memory_only().then_some(INLINE_UNITS_MAX));
        let mut replies = Vec::with_capacity(entries.len());
        let mut effects = Vec::new();
        let (mut time, mut last_removal) = (None, None);
        let mut has_erasure = false;
        let mut ranges = Vec::new();
        for Committed { at, payload } in entries {
            let Some(payload) = payload else {
                replies.push(Reply::None);
                continue;
            };
            let batch = StoredBatch::decode(payload.clone()).map_err(|source| {
                RowsError::Io(Box::new(UnreadableEntry { shard: self.shard, at: *at, source }))
            })?;
            self.contention.lock().note_entry(batch.commands(), Instant::now());
            time = time.max(Some(batch.time()));
            let earlier = effects.len();
            let outcomes = applier.apply_stored(*at, batch, &mut effects)?;
            let is_erasure = outcomes.iter().any(|outcome| matches!(outcome, Outcome::Erased { .. }));
            has_erasure |= is_erasure;
            let discarded = applier.take_discarded();
            if is_erasure || !discarded.is_empty() || effects[earlier..].iter().any(removes_content) {
                last_removal = Some(at.index);
            }
            ranges.extend(discarded);
            replies.push(Reply::value(outcomes));
        }
        let has_hidden_parts = applier.has_hidden_parts();
        let mut writes = applier.into_writes();
        if let Some(time) = time {
            writes.push(put_stamp(time));
        }
        if let Some(last) = entries.last() {
            writes.extend(trim_marks(&writes, &effects, last.at.index));
        }
        if let Some(at) = last_removal {
            // Even if an erasure found nothing, any file may still hold overwritten rows that name the user.
            let extent = if has_erasure {
                Extent::All
            } else {
                Extent::Ranges([ranges, removed_ranges(&effects, &writes)?].concat())
            };
            writes.extend(mark_for_scrub(rows, at, extent)?);
        }
        Ok(Applied { writes, replies, effects, time, has_hidden_parts })
    }
}

/// One mark for each room that a run has trimmed. A deletion marks all of its room's keys, and so ends that mark.
fn trim_marks(writes: &[Write], effects: &[Effect], at: LogIndex) -> Vec<Write> {
    let marks = trimmed_ranges(writes).map(|(life, ranges)| mark_trim(&life.to_bytes(), at, ranges));
    let ended = effects.iter().filter_map(|effect| match effect {
        Effect::Deleted { life, .. } => Some(forget_trims(&life.to_bytes())),
        _ => None,
    });
    marks.chain(ended).collect()
}

fn removes_content(effect: &Effect) -> bool {
    matches!(effect, Effect::Redacted { .. } | Effect::Deleted { .. })
}

/// What a run came to.
struct Applied {
    writes: Vec<Write>,
    replies: Vec<Reply>,
    effects: Vec<Effect>,
    time: Option<Timestamp>,
    has_hidden_parts: bool,
}

impl Machine for ShardMachine {
    fn restore(&mut self, store: &ReplicaStore) -> Result<(), RowsError> {
        self.id_filter.clear();
        if let Some(time) = read_stamp(store)? {
            self.stamps.applied(time);
        }
        Ok(())
    }

    fn apply(&mut self, store: &ReplicaStore, entries: &[Committed]) -> Result<Run, RowsError> {
        let begun = Instant::now();
        let Applied { writes, replies, effects, time, has_hidden_parts } =
            self.run(&self.id_filter.over(store), entries)?;
        let ended = Instant::now();
        self.apply_times.observe(ended - begun);
        self.contention.lock().note_run(ended - begun, ended);
        self.id_filter.wrote(&writes);
        if let Some(time) = time {
            self.id_filter.advance(time);
            self.traffic.applied(&effects, self.stamps.age(time));
        }
        let (shard, stamps, observer) = (self.shard, self.stamps.clone(), self.observer.clone());
        let traffic = self.traffic.clone();
        let after = move || {
            if has_hidden_parts {
                traffic.hidden_parts.notify_waiters();
            }
            if effects.iter().any(|effect| matches!(effect, Effect::Deleted { .. } | Effect::Imported { .. }))
            {
                traffic.deletions.fetch_add(1, Ordering::Release);
            }
            if let Some(time) = time {
                stamps.applied(time);
            }
            if !effects.is_empty() {
                observer.applied(shard, effects);
            }
        };
        Ok(Run { writes, replies, after: Some(Box::new(after)) })
    }

    fn plain_len(&self, payload: &[u8]) -> usize {
        Batch::plain_len(payload)
    }
}

pub(crate) fn put_stamp(time: Timestamp) -> Write {
    let mut value = Vec::with_capacity(9);
    value.push(STAMP_VERSION);
    value.extend_from_slice(&time.millis().to_be_bytes());
    Write::Put(Bytes::from_static(STAMP_KEY), value.into())
}

/// Stamp of the last entry that the rows have.
///
/// # Errors
/// The rows could not be read.
pub fn read_stamp<R: Rows>(rows: &R) -> Result<Option<Timestamp>, RowsError> {
    let Some(row) = rows.get(STAMP_KEY)? else { return Ok(None) };
    match row.as_ref() {
        [STAMP_VERSION, millis @ ..] => millis
            .try_into()
            .map(|millis| Some(Timestamp(u64::from_be_bytes(millis))))
            .map_err(|_| RowsError::corrupt(STAMP_KEY, "a stamp has 8 bytes")),
        _ => Err(RowsError::corrupt(STAMP_KEY, "it is of an unknown version")),
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_room::message_log::keys::message;
    use roomkeeper_room::{Command, Create, Delete, Due, DueKind, MemRows, Quotas, RoomOptions, Rules};
    use roomkeeper_storage::from_memory;
    use roomkeeper_types::{Epoch, LifeId, Offset, RoomName};

    use super::*;

    #[derive(Default)]
    struct Seen(Mutex<Vec<ShardId>>);

    impl Observer for Seen {
        fn applied(&self, shard: ShardId, _effects: Vec<Effect>) {
            self.0.lock().push(shard);
        }
    }

    fn machine() -> ShardMachine {
        let shards = ShardCount::new(1).unwrap();
        ShardMachine::new(
            ClusterId([0; 16]),
            ShardId(0),
            shards,
            Arc::default(),
            Arc::default(),
            Arc::new(Seen::default()),
            &WritePath::new(Arc::default(), Quotas::NONE),
        )
    }

    fn entry(index: u64, payload: Option<Bytes>) -> Committed {
        Committed { at: LogPosition { epoch: Epoch(1), index: LogIndex(index) }, payload }
    }

    fn create(time: u64, room: &str) -> Option<Bytes> {
        let room: RoomName = room.parse().unwrap();
        let commands = vec![Command::Create(Create {
            room,
            from: "ann".parse().unwrap(),
            exclusive: true,
            options: RoomOptions::default(),
            placed: false,
            app: None,
        })];
        Some(Batch { time: Timestamp(time), quotas: Quotas::NONE, rules: Rules::Format3, commands }.encode())
    }

    #[test]
    fn run_of_entries_replies_to_each_and_keeps_the_last_stamp() {
        let mut rows = MemRows::default();
        let entries = [entry(1, None), entry(2, create(70, "a")), entry(3, create(70, "a"))];
        let applied = machine().run(&rows, &entries).unwrap();
        let replies: Vec<Option<Vec<Outcome>>> = applied.replies.into_iter().map(Reply::into_value).collect();
        assert!(replies[0].is_none());
        assert!(matches!(replies[1].as_deref(), Some([Outcome::Created { .. }])));
        assert!(matches!(replies[2].as_deref(), Some([Outcome::Refused(_)])));
        rows.apply_writes(&applied.writes);
        assert_eq!(read_stamp(&rows).unwrap(), Some(Timestamp(70)));
    }

    #[test]
    fn run_cut_in_two_leaves_the_same_rows() {
        let entries = [entry(1, create(5, "a")), entry(2, create(9, "b")), entry(3, create(9, "c"))];
        let mut whole = MemRows::default();
        whole.apply_writes(&machine().run(&whole, &entries).unwrap().writes);
        let mut parts = MemRows::default();
        for part in entries.chunks(2) {
            let writes = machine().run(&parts, part).unwrap().writes;
            parts.apply_writes(&writes);
        }
        assert_eq!(whole, parts);
    }

    #[test]
    fn only_an_entry_that_removes_content_marks_the_shard_for_scrubbing() {
        let commands = vec![Command::Delete(Delete { room: "a".parse().unwrap(), life: None })];
        let delete = Some(
            Batch { time: Timestamp(6), quotas: Quotas::NONE, rules: Rules::Format3, commands }.encode(),
        );
        let entries = [entry(1, create(5, "a")), entry(2, delete), entry(3, create(7, "b"))];
        let writes = |count: usize| machine().run(&MemRows::default(), &entries[..count]).unwrap().writes;
        let mark =
            |index| mark_for_scrub(&MemRows::default(), LogIndex(index), Extent::All).unwrap().remove(0);
        assert!(!writes(1).contains(&mark(1)));
        assert!(writes(3).contains(&mark(2)));
    }

    #[test]
    fn trimmed_room_has_one_mark_until_it_is_deleted() {
        let life = LifeId { shard: ShardId(0), index: 1, ordinal: 0 };
        let trim = |offset| Write::Delete(message(life, Offset(offset)).to_vec().into());
        let mut rows = MemRows::default();
        rows.apply_writes(&trim_marks(&[trim(1), trim(2)], &[], LogIndex(5)));
        let first = rows.clone();
        assert_ne!(first, MemRows::default());
        rows.apply_writes(&trim_marks(&[trim(3)], &[], LogIndex(6)));
        assert_ne!(rows, first);
        let deleted = Effect::Deleted { room: "a".parse().unwrap(), life };
        rows.apply_writes(&trim_marks(&[trim(4)], &[deleted], LogIndex(7)));
        assert_eq!(rows, MemRows::default());
    }

    #[test]
    fn small_entry_with_much_work_is_not_applied_on_the_runtime() {
        let life = LifeId { shard: ShardId(0), index: 1, ordinal: 0 };
        let sweep = |dues| {
            let commands =
                vec![Command::Sweep(vec![Due { time: Timestamp(1), life, what: DueKind::Age }; dues])];
            let batch = Batch { time: Timestamp(6), quotas: Quotas::NONE, rules: Rules::Format3, commands };
            machine().run(&MemRows::default(), &[entry(1, Some(batch.encode()))]).map(drop)
        };
        from_memory(|| sweep(1_000)).unwrap();
        assert!(matches!(from_memory(|| sweep(1_100)), Err(RowsError::NotInMemory)));
        sweep(1_100).unwrap();
    }

    #[test]
    fn entry_that_is_unreadable_stops_the_replica() {
        let broken = [entry(1, Some(Bytes::from_static(b"\x09nonsense")))];
        let error = machine().run(&MemRows::default(), &broken).err().unwrap();
        assert!(error.to_string().contains("entry e1/i1 of s0 is unreadable"), "{error}");
    }

    #[test]
    fn stamp_row_that_is_unreadable_is_an_error() {
        for value in [&b""[..], b"\x01\x00", b"\x02\0\0\0\0\0\0\0\0"] {
            let mut rows = MemRows::default();
            let write = Write::Put(Bytes::from_static(STAMP_KEY), Bytes::copy_from_slice(value));
            rows.apply_writes(&[write]);
            assert!(read_stamp(&rows).is_err(), "{value:?}");
        }
    }
}
