//! Starts a new group from one replica of a group that has lost its majority.
//!
//! The new replica, the heir, gets the rows and the whole log of the old one. Entries that were never committed are
//! included, because they may have been acked. The heir is the only member of the new group. It has a new replica id,
//! so that no message of the old group reaches it, and begins in a term that the old group never reached. It elects
//! itself, and commits what is in its log.

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::storage::RaftLogStorage;
use roomkeeper_rows::Write;
use roomkeeper_storage::{DataStore, GroupLog, LogEngine};
use roomkeeper_types::{Epoch, LogIndex, LogPosition, ReplicaId};
use tokio::sync::oneshot;

use crate::log_store::LogStore;
use crate::machine::{APPLIED_KEY, applied_in};
use crate::raft_types::{Home, Membership, StoredMembership, Vote, position};
use crate::snapshot::export;
use crate::{Consensus, Member, OpenError, format};

/// The new group begins at the next term that is a multiple of this. The old group cannot have had so many elections
/// unnoticed.
const TERMS: u64 = 1_000_000;
/// Most bytes of entries that are copied at once.
const CHUNK_BYTES: usize = 4 << 20;

/// Grows whenever a new group replaces a lost one. Committed entries are certain to survive only within one generation.
#[must_use]
pub fn generation(epoch: Epoch) -> u64 {
    epoch.get() / TERMS
}

impl Consensus {
    /// The last entry of a replica on this node, whether it runs or not. If its log is damaged: the last entry applied
    /// to its rows.
    ///
    /// # Errors
    /// Its rows cannot be read.
    pub async fn last_entry(&self, replica: ReplicaId) -> Result<Option<LogPosition>, OpenError> {
        let rows = self.data.replica(replica).map_err(|error| OpenError::of(replica, error))?;
        let applied = applied_in(&rows).map_err(OpenError::failed)?.0;
        let last = match self.log.group(replica) {
            Ok(log) => LogStore::new(log).get_log_state().await.map_err(OpenError::failed)?.last_log_id,
            Err(_) => None,
        };
        Ok(last.max(applied).as_ref().map(position))
    }

    /// Creates `heir` as the only member of a new group, with a copy of everything in `from`, a replica of this node
    /// that does not run. `from` does not change. Safe to interrupt and to repeat.
    ///
    /// If the log of `from` is damaged, only its rows are copied.
    ///
    /// # Errors
    /// The rows of `from` cannot be read, or the disk failed.
    pub async fn inherit(&self, from: ReplicaId, heir: Member) -> Result<(), OpenError> {
        let log = self.log.group(heir.replica).map_err(OpenError::failed)?;
        // Written last.
        if log.state().vote.is_some() {
            return Ok(());
        }
        let (source, target) = (self.data.replica(from), self.data.replica(heir.replica));
        let source = source.map_err(|error| OpenError::of(from, error))?;
        let target = target.map_err(|error| OpenError::of(heir.replica, error))?;
        let scratch = self.scratch.clone();
        let members = members_of(heir).map_err(OpenError::failed)?;
        let homes = members.clone();
        let copy = move || -> io::Result<_> {
            let (_, files) = export(&source, &scratch)?;
            target.install(files.files())?;
            let (applied, former) = applied_in(&target)?;
            let row =
                format::encode_applied(applied.as_ref(), &StoredMembership::new(*former.log_id(), homes))?;
            target.write(&[Write::Put(Bytes::from_static(APPLIED_KEY), row)])?;
            target.flush()?;
            Ok(applied)
        };
        let applied = tokio::task::spawn_blocking(copy).await.map_err(OpenError::failed)?;
        let applied = applied.map_err(OpenError::failed)?;

        // Left by an attempt that was interrupted.
        log.truncate_after(None).await.map_err(OpenError::failed)?;
        if let Some(applied) = &applied {
            let upto = LogIndex(applied.index);
            log.purge(upto, format::encode_log_id(applied)).await.map_err(OpenError::failed)?;
        }
        let next = applied.as_ref().map_or(0, |applied| applied.index + 1);
        let mut term = applied.as_ref().map_or(0, |applied| applied.leader_id.term);
        match self.log.group(from) {
            Ok(former) => {
                let voted = copy_tail(&former, &log, next, &members).await.map_err(OpenError::failed)?;
                term = term.max(voted);
            }
            Err(error) => tracing::error!(%from, %error, "only its rows are taken, its log is damaged"),
        }
        let vote = Vote::new((term / TERMS + 1) * TERMS, heir.replica.0);
        log.save_vote(format::encode_vote(&vote)).await.map_err(OpenError::failed)?;
        tracing::warn!(%from, heir = %heir.replica, "a new group begins with the copy of one replica");
        Ok(())
    }
}

/// The commands in a replica's log that are not applied to its rows yet, in order, committed or not. Only for a node
/// that does not run.
///
/// # Errors
/// What is on disk cannot be read.
pub fn commands_behind_rows(log: &LogEngine, data: &DataStore, replica: ReplicaId) -> io::Result<Vec<Bytes>> {
    let applied = applied_in(&data.replica(replica)?)?.0;
    let next = applied.map_or(0, |applied| applied.index + 1);
    let mut commands = Vec::new();
    for entry in log.group(replica)?.entries(next.., usize::MAX)? {
        if let EntryPayload::Normal(command) = format::decode_entry(entry)?.payload {
            commands.push(command.into_bytes()?);
        }
    }
    Ok(commands)
}

/// A membership with the heir alone.
pub(crate) fn members_of(heir: Member) -> io::Result<Membership> {
    let homes = BTreeMap::from([(heir.replica.0, Home(heir.node))]);
    Membership::new(vec![[heir.replica.0].into()], homes).map_err(io::Error::other)
}

/// Copies the entries from `next` on, and makes the heir the only member in each membership. Returns the highest term
/// in the log.
async fn copy_tail(from: &GroupLog, to: &GroupLog, mut next: u64, members: &Membership) -> io::Result<u64> {
    let vote = from.state().vote.map(format::decode_vote).transpose()?;
    let mut term = vote.map_or(0, |vote| vote.leader_id.term);
    loop {
        let entries = from.entries(next.., CHUNK_BYTES)?;
        if entries.is_empty() {
            return Ok(term);
        }
        let first = LogIndex(next);
        let mut copied = Vec::with_capacity(entries.len());
        for bytes in entries {
            let mut entry = format::decode_entry(bytes)?;
            if entry.log_id.index != next {
                return Err(io::Error::other(format!("entry {next} is missing")));
            }
            if matches!(entry.payload, EntryPayload::Membership(_)) {
                entry.payload = EntryPayload::Membership(members.clone());
            }
            term = term.max(entry.log_id.leader_id.term);
            next += 1;
            copied.push(format::encode_entry(&entry)?);
        }
        let (done, written) = oneshot::channel();
        to.append(first, copied, Box::new(move |result| drop(done.send(result)))).await?;
        written.await.map_err(io::Error::other)??;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use futures::future::BoxFuture;
    use roomkeeper_rows::RowsError;
    use roomkeeper_storage::ReplicaStore;
    use roomkeeper_types::{ClusterId, Epoch, NodeId};

    use super::*;
    use crate::raft_types::{Entry, Payload, log_id};
    use crate::{Committed, GroupId, Machine, PeerHandler, PeerIdentity, Reply, Role, Run, Settings, Timing};

    struct Alone;

    impl PeerHandler for Alone {
        fn handle(&self, _: Option<NodeId>, body: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
            Box::pin(async { Ok(body) })
        }

        fn address(&self, _: NodeId) -> Option<String> {
            None
        }
    }

    /// Tells what is applied.
    struct Tell(tokio::sync::mpsc::UnboundedSender<Bytes>);

    impl Machine for Tell {
        fn restore(&mut self, _: &ReplicaStore) -> Result<(), RowsError> {
            Ok(())
        }

        fn apply(&mut self, _: &ReplicaStore, entries: &[Committed]) -> Result<Run, RowsError> {
            for payload in entries.iter().filter_map(|entry| entry.payload.clone()) {
                self.0.send(payload).unwrap();
            }
            let replies = entries.iter().map(|_| Reply::None).collect();
            Ok(Run { writes: Vec::new(), replies, after: None })
        }
    }

    fn entry(index: u64, payload: EntryPayload<Payload, Membership>) -> Bytes {
        format::encode_entry(&Entry { log_id: log_id(3, index), payload }).unwrap()
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn entries_that_were_never_applied_are_committed_by_the_heir() {
        let dir = tempfile::tempdir().unwrap();
        let identity =
            PeerIdentity { cluster: ClusterId([1; 16]), node: NodeId(1), credentials: Default::default() };
        let log = LogEngine::open(&dir.path().join("log")).unwrap();
        let data = DataStore::open(&dir.path().join("data")).unwrap();
        let settings = Settings { identity, scratch: dir.path().join("scratch") };
        let consensus = Consensus::new(settings, log, data, Arc::new(Alone)).await.unwrap();

        // A replica of a group of three that has applied two of its five entries.
        let homes: BTreeMap<u64, Home> = (1..=3).map(|id| (id, Home(NodeId(id as u32)))).collect();
        let three = Membership::new(vec![[1, 2, 3].into()], homes).unwrap();
        let normal =
            |text: &'static str| EntryPayload::Normal(Payload::Loaded(Bytes::from_static(text.as_bytes())));
        let entries = vec![
            entry(0, EntryPayload::Membership(three.clone())),
            entry(1, normal("applied")),
            entry(2, normal("acked")),
            entry(3, EntryPayload::Membership(three.clone())),
            entry(4, normal("perhaps")),
        ];
        let former = consensus.log.group(ReplicaId(1)).unwrap();
        let (done, written) = oneshot::channel();
        former
            .append(LogIndex(0), entries, Box::new(move |result| done.send(result).unwrap()))
            .await
            .unwrap();
        written.await.unwrap().unwrap();
        former.save_vote(format::encode_vote(&Vote::new_committed(1_000_007, 2))).await.unwrap();
        let members = StoredMembership::new(Some(log_id(3, 0)), three);
        let row = format::encode_applied(Some(&log_id(3, 1)), &members).unwrap();
        let rows = consensus.data.replica(ReplicaId(1)).unwrap();
        rows.write(&[Write::Put(Bytes::from_static(APPLIED_KEY), row)]).unwrap();

        let heir = Member { replica: ReplicaId(8), node: NodeId(1) };
        consensus.inherit(ReplicaId(1), heir).await.unwrap();
        let (tell, mut told) = tokio::sync::mpsc::unbounded_channel();
        let ms = Duration::from_millis;
        let timing = Timing { heartbeat: ms(50), election_min: ms(150), election_max: ms(300) };
        let group = consensus.open(GroupId::Meta, heir.replica, timing, Tell(tell), &[]).await.unwrap();
        let mut next =
            async || tokio::time::timeout(Duration::from_secs(20), told.recv()).await.unwrap().unwrap();
        assert_eq!((next().await, next().await), (Bytes::from("acked"), Bytes::from("perhaps")));
        let status = group.status();
        assert_eq!((status.role, status.voters), (Role::Leader, vec![heir]));
        assert!(status.epoch > Epoch(2_000_000), "{}", status.epoch);
        consensus.shutdown().await;
    }
}
