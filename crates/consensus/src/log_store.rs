//! openraft's log storage on the node's shared log engine.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::pin::pin;

use futures::{Stream, StreamExt, stream};
use openraft::storage::{IOFlushed, RaftLogStorage, RaftLogStorageExt};
use openraft::{EntryPayload, LogState, OptionalSend, RaftLogReader};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_storage::GroupLog;
use roomkeeper_types::LogIndex;

use crate::Member;
use crate::disk_threads;
use crate::durable::Synced;
use crate::format;
use crate::raft_types::{Entry, Home, LogId, Membership, Payload, Types, Vote, log_id};

/// Most bytes of entries read at once: for replication (a peer's message stays well below its limit) and
/// for applying (a replica that is far behind does not load its whole log).
const READ_BYTES: usize = 1 << 20;

/// A replica's log as openraft sees it.
#[derive(Clone)]
pub(crate) struct LogStore {
    log: GroupLog,
    synced: Synced,
}

impl LogStore {
    pub(crate) fn new(log: GroupLog) -> Self {
        Self { log, synced: Synced::default() }
    }

    /// Tracks how much of the log is on disk, beginning with what is there now.
    pub(crate) async fn synced(&mut self) -> io::Result<Synced> {
        if let Some(vote) = self.read_vote().await? {
            self.synced.voted(&vote);
        }
        let last = self.get_log_state().await?.last_log_id;
        self.synced.ends(last);
        Ok(self.synced.clone())
    }

    /// Whether nothing was ever written: no entry, no purge, no vote.
    pub(crate) fn is_pristine(&self) -> bool {
        let state = self.log.state();
        state.last.is_none() && state.purged.is_none() && state.vote.is_none()
    }

    /// Writes a group's first entry, which names its voters, unless there is a log already.
    pub(crate) async fn begin(&mut self, voters: &[Member]) -> io::Result<()> {
        if voters.is_empty() || !self.is_pristine() {
            return Ok(());
        }
        let homes = voters.iter().map(|voter| (voter.replica.0, Home(voter.node)));
        let membership = Membership::from(homes.collect::<BTreeMap<_, _>>());
        let first = Entry { log_id: log_id(0, 0), payload: EntryPayload::Membership(membership) };
        self.blocking_append([first]).await.map_err(io::Error::other)
    }

    /// The newest membership among the entries behind `applied`.
    pub(crate) async fn last_membership_after(
        &mut self,
        applied: Option<LogId>,
    ) -> io::Result<Option<Membership>> {
        let (first, _) = self.bounds(&..);
        let from = applied.map_or(first, |applied| first.max(applied.index + 1));
        let (mut entries, mut last) = (pin!(self.entries_stream(from..).await), None);
        while let Some(entry) = entries.next().await {
            if let EntryPayload::Membership(membership) = entry?.payload {
                last = Some(membership);
            }
        }
        Ok(last)
    }

    /// What it is kept in.
    pub(crate) fn entries(&self) -> GroupLog {
        self.log.clone()
    }

    /// Index of the last entry that was purged.
    pub(crate) fn purged(&self) -> io::Result<Option<u64>> {
        let purged = self.log.state().purged.map(format::decode_log_id).transpose()?;
        Ok(purged.map(|id| id.index))
    }

    /// Loads about [`READ_BYTES`] of the commands that consecutive entries lack. Returns how many entries at the front are then
    /// complete, which is at least one if there are any.
    pub(crate) async fn load_commands<R>(&self, entries: &mut [(Entry, R)]) -> io::Result<usize> {
        let lacks_command = |(entry, _): &(Entry, R)| entry.payload == EntryPayload::Normal(Payload::InLog);
        let Some(complete) = entries.iter().position(lacks_command) else { return Ok(entries.len()) };
        let rest = &mut entries[complete..];
        let from = rest[0].0.log_id.index;
        let loaded = self.read(from, from + rest.len() as u64, READ_BYTES).await?;
        let count = loaded.len();
        if count == 0 {
            return Err(missing_entry(from));
        }
        for ((entry, _), loaded) in rest.iter_mut().zip(loaded) {
            assert_eq!(entry.log_id, loaded.log_id, "a committed entry never changes");
            *entry = loaded;
        }
        Ok(complete + count)
    }

    async fn read(&self, from: u64, to: u64, max_bytes: usize) -> io::Result<Vec<Entry>> {
        let entries = match self.log.cached_entries(from..to, max_bytes)? {
            Some(entries) => entries,
            None => {
                let log = self.log.clone();
                disk_threads::run(move || log.entries(from..to, max_bytes)).await??
            }
        };
        entries.into_iter().map(format::decode_entry).collect()
    }

    fn bounds(&self, range: &impl RangeBounds<u64>) -> (u64, u64) {
        use std::ops::Bound::{Excluded, Included, Unbounded};
        let from = match range.start_bound() {
            Included(from) => *from,
            Excluded(before) => before + 1,
            Unbounded => self.log.state().first.map_or(0, |first| first.0),
        };
        let to = match range.end_bound() {
            Included(last) => last + 1,
            Excluded(to) => *to,
            Unbounded => self.log.state().last.map_or(0, |last| last.0 + 1),
        };
        (from, to)
    }
}

fn missing_entry(index: u64) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("log has no entry {index}"))
}

fn omit_command(mut entry: Entry) -> Entry {
    if let EntryPayload::Normal(command) = &mut entry.payload {
        *command = Payload::InLog;
    }
    entry
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        let (from, to) = self.bounds(&range);
        self.read(from, to, usize::MAX).await
    }

    async fn limited_get_log_entries(&mut self, from: u64, to: u64) -> io::Result<Vec<Entry>> {
        self.read(from, to, READ_BYTES).await
    }

    /// Omits the commands. openraft collects a thousand or more of these entries ahead of the state machine, whatever their size,
    /// which could take a gigabyte for each replica that catches up. [`LogStore::load_commands`] completes them.
    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (from, to) = self.bounds(&range);
        let chunks = stream::unfold(Some((self.clone(), from)), move |state| async move {
            let (store, from) = state.filter(|(_, from)| *from < to)?;
            match store.read(from, to, READ_BYTES).await {
                Ok(entries) if entries.is_empty() => {
                    // At the end of the log the stream is over. Before it, an entry is missing.
                    store.log.state().last.filter(|last| from <= last.0)?;
                    Some((vec![Err(missing_entry(from))], None))
                }
                Ok(entries) => {
                    let next = from + entries.len() as u64;
                    Some((entries.into_iter().map(omit_command).map(Ok).collect(), Some((store, next))))
                }
                Err(error) => Some((vec![Err(error)], None)),
            }
        });
        Box::pin(chunks.flat_map(stream::iter))
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        self.log.state().vote.map(format::decode_vote).transpose()
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let state = self.log.state();
        let purged = state.purged.map(format::decode_log_id).transpose()?;
        let last = match state.last {
            Some(last) => {
                let mut entries = self.read(last.0, last.0 + 1, 0).await?;
                let entry =
                    entries.pop().ok_or_else(|| io::Error::other(format!("log has no entry {last}")))?;
                Some(entry.log_id)
            }
            None => purged,
        };
        Ok(LogState { last_purged_log_id: purged, last_log_id: last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        if sabotage::is(Bug::VoteNotKept) {
            return Ok(());
        }
        self.log.save_vote(format::encode_vote(vote)).await?;
        self.synced.voted(vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        Ok(self.log.save_committed(committed.as_ref().map(format::encode_log_id))?)
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        if sabotage::is(Bug::ShortLogVotes) {
            return Ok(None);
        }
        self.log.state().committed.map(format::decode_log_id).transpose()
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let (mut first, mut last) = (None, None);
        let mut encoded = Vec::new();
        for entry in entries {
            first.get_or_insert(entry.log_id.index);
            last = Some(entry.log_id);
            encoded.push(format::encode_entry(&entry)?);
        }
        let Some(first) = first else {
            callback.io_completed(Ok(()));
            return Ok(());
        };
        if sabotage::is(Bug::AckBeforeWrite) {
            self.log.append(LogIndex(first), encoded, Box::new(drop)).await?;
            callback.io_completed(Ok(()));
            return Ok(());
        }
        let synced = self.synced.clone();
        let done = Box::new(move |result: Result<(), roomkeeper_storage::Error>| {
            if result.is_ok() {
                synced.ends(last);
            }
            callback.io_completed(result.map_err(io::Error::from));
        });
        Ok(self.log.append(LogIndex(first), encoded, done).await?)
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.log.truncate_after(last.map(|id| LogIndex(id.index))).await?;
        self.synced.ends(last);
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        self.log.purge(LogIndex(upto.index), format::encode_log_id(&upto)).await?;
        // The rows that reach so far are on disk.
        self.synced.reaches(&upto);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::mpsc;
    use std::time::Duration;

    use bytes::Bytes;
    use roomkeeper_storage::LogEngine;
    use roomkeeper_types::ReplicaId;

    use super::*;

    /// Blocks the engine's writer thread in a callback of another replica, until the sender is dropped.
    async fn block_writer(engine: &LogEngine) -> mpsc::Sender<()> {
        let ((tell, blocked), (release, released)) = (mpsc::channel(), mpsc::channel());
        let block = Box::new(move |_| {
            tell.send(()).unwrap();
            released.recv().unwrap_err();
        });
        let other = engine.group(ReplicaId(2)).unwrap();
        other.append(LogIndex(1), vec![Bytes::from_static(b"entry")], block).await.unwrap();
        blocked.recv().unwrap();
        release
    }

    /// On a paused clock the timeout elapses as soon as the work can make no progress.
    async fn is_pending(work: impl Future) -> bool {
        tokio::time::timeout(Duration::from_secs(60), work).await.is_err()
    }

    #[tokio::test(start_paused = true)]
    async fn append_is_confirmed_only_after_the_writer_has_synced_it() {
        let dir = tempfile::tempdir().unwrap();
        let engine = LogEngine::open(dir.path()).unwrap();
        let mut store = LogStore::new(engine.group(ReplicaId(1)).unwrap());
        let synced = store.synced().await.unwrap();
        let release = block_writer(&engine).await;

        let entry = Entry { log_id: log_id(1, 0), payload: EntryPayload::Blank };
        let mut append = pin!(store.blocking_append([entry]));
        assert!(is_pending(&mut append).await, "confirmed before the sync");
        assert_eq!(synced.get().last, None);
        drop(release);
        append.await.unwrap();
        assert!(synced.get().last.is_some());
    }

    #[tokio::test]
    async fn backlog_waits_without_its_commands_and_is_loaded_in_bounded_runs() {
        let dir = tempfile::tempdir().unwrap();
        let engine = LogEngine::open(dir.path()).unwrap();
        let mut store = LogStore::new(engine.group(ReplicaId(1)).unwrap());
        let entry = |index: u8| Entry {
            log_id: log_id(1, index.into()),
            payload: EntryPayload::Normal(Payload::Loaded(vec![index; READ_BYTES / 2].into())),
        };
        let written: Vec<Entry> = (0..8).map(entry).collect();
        store.blocking_append(written.clone()).await.unwrap();

        let mut waiting: Vec<_> =
            store.entries_stream(..).await.map(|entry| (entry.unwrap(), ())).collect().await;
        let mut applied = Vec::new();
        while !waiting.is_empty() {
            assert!(waiting.iter().all(|(entry, ())| entry.payload == EntryPayload::Normal(Payload::InLog)));
            let complete = store.load_commands(&mut waiting).await.unwrap();
            assert!((1..=2).contains(&complete), "loaded {complete} entries at once");
            applied.extend(waiting.drain(..complete).map(|(entry, ())| entry));
        }
        assert_eq!(applied, written);
    }

    #[tokio::test(start_paused = true)]
    async fn vote_is_confirmed_only_after_the_writer_has_synced_it() {
        let dir = tempfile::tempdir().unwrap();
        let engine = LogEngine::open(dir.path()).unwrap();
        let mut store = LogStore::new(engine.group(ReplicaId(1)).unwrap());
        let release = block_writer(&engine).await;

        let vote = Vote::new(1, 1);
        let mut save = pin!(store.save_vote(&vote));
        assert!(is_pending(&mut save).await, "confirmed before the sync");
        drop(release);
        save.await.unwrap();
    }
}
