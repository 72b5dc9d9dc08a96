//! A node's share of consensus: the transport, and the groups it has replicas of.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{Stream, StreamExt};
use openraft::{Config, Raft, SnapshotPolicy};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_storage::{DataStore, Error as StorageError, LogEngine, ReplicaStore};
use roomkeeper_types::{Epoch, NodeId, ReplicaId, Transfer};
use tokio::sync::watch;
use tonic::transport::Server;

use crate::Members;
use crate::checkpoint;
use crate::disk_threads;
use crate::flush::{self, LogRoom};
use crate::followers::SharedFollowers;
use crate::heartbeats::Heartbeats;
use crate::idle::Idle;
use crate::log_store::LogStore;
use crate::machine::{Machine, MachineAdapter, applied_in};
use crate::network::Network;
use crate::peer::{
    Incarnations, Incoming, Lane, Links, MAX_MESSAGE, PeerConnection, PeerError, PeerHandler, PeerIdentity,
    PeerServer,
};
use crate::registry::{Local, Registry};
use crate::removal;
use crate::snapshot_receiver::SnapshotReceiver;
use crate::wire::{Body, pb};
use crate::write_retry::WriteRetry;
use crate::{DurablePosition, Group, GroupError, GroupId, Inspection, Member, Running};

/// Timers of a group. A follower campaigns `election_max` plus a random time between the two after it last
/// heard the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// How often an idle leader sends a heartbeat.
    pub heartbeat: Duration,
    /// Shortest random wait of an election.
    pub election_min: Duration,
    /// Longest random wait, and how long a follower refuses other candidates after it heard the leader.
    pub election_max: Duration,
}

/// Where and as whom a node takes part.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Who this node is to its peers.
    pub identity: PeerIdentity,
    /// A folder for snapshots on their way; emptied at start.
    pub scratch: PathBuf,
}

/// A replica could not be started.
#[derive(Debug, Clone, thiserror::Error)]
pub enum OpenError {
    /// Its log or rows are damaged, or have lost what was on disk. It must neither vote nor catch up under its old id:
    /// the group needs a new replica in its place, and this one must be removed.
    #[error("{replica} is in quarantine: {reason}")]
    Quarantined {
        /// The replica.
        replica: ReplicaId,
        /// What is wrong with it.
        reason: String,
    },
    /// It was removed from this node and never comes back.
    #[error("{0} was removed from this node")]
    Removed(ReplicaId),
    /// The disk or Raft failed otherwise: this node cannot go on.
    #[error("{0}")]
    Failed(String),
}

impl OpenError {
    pub(crate) fn of(replica: ReplicaId, error: StorageError) -> Self {
        match error {
            StorageError::Tombstoned(_) => Self::Removed(replica),
            StorageError::Corrupt { .. } | StorageError::Forgotten { .. } => {
                Self::quarantined(replica, error)
            }
            other => Self::failed(other),
        }
    }

    /// A replica could not be read, so it goes into quarantine. Not if the log writer has stopped: then the disk
    /// failed.
    fn unreadable(replica: ReplicaId, error: std::io::Error) -> Self {
        let storage = error.get_ref().and_then(|error| error.downcast_ref());
        match storage {
            Some(StorageError::Stopped(_)) => Self::failed(error),
            _ => Self::quarantined(replica, error),
        }
    }

    fn quarantined(replica: ReplicaId, reason: impl std::fmt::Display) -> Self {
        Self::Quarantined { replica, reason: reason.to_string() }
    }

    pub(crate) fn failed(error: impl std::fmt::Display) -> Self {
        Self::Failed(error.to_string())
    }
}

/// A node's share of consensus. Cheap to clone.
#[derive(Clone)]
pub struct Consensus {
    node: NodeId,
    links: Arc<Links>,
    incarnations: Arc<Incarnations>,
    pub(crate) registry: Registry,
    server: PeerServer,
    heartbeats: Arc<Heartbeats>,
    pub(crate) log: LogEngine,
    pub(crate) data: DataStore,
    pub(crate) scratch: Arc<std::path::Path>,
    write_retry: WriteRetry,
    pub(crate) log_room: watch::Sender<LogRoom>,
    stop: watch::Sender<bool>,
}

impl Consensus {
    /// Opens the node's databases, and finishes removals that a crash interrupted. Nothing runs until
    /// [`Consensus::serve`] and [`Consensus::open`].
    ///
    /// # Errors
    /// The scratch folder cannot be emptied, or a removal cannot be finished.
    pub async fn new(
        settings: Settings,
        log: LogEngine,
        data: DataStore,
        handler: Arc<dyn PeerHandler>,
    ) -> std::io::Result<Self> {
        removal::finish(&log, &data).await?;
        let scratch: Arc<std::path::Path> = settings.scratch.into();
        let folder = scratch.clone();
        disk_threads::run(move || empty(&folder)).await??;
        let identity = Arc::new(settings.identity);
        let registry = Registry::default();
        let (stop, stopped) = watch::channel(false);
        let incarnations = Incarnations::draw(identity.node);
        let links =
            Arc::new(Links::new(identity.clone(), incarnations.clone(), handler.clone(), stopped.clone()));
        let heartbeats = Arc::new(Heartbeats::new(registry.clone(), links.clone(), handler.clone()));
        let node = identity.node;
        let server = PeerServer::new(identity, incarnations.clone(), handler, registry.clone(), stopped);
        let (write_retry, log_room) = (WriteRetry::default(), watch::Sender::default());
        Ok(Self {
            node,
            links,
            incarnations,
            registry,
            server,
            heartbeats,
            log,
            data,
            scratch,
            write_retry,
            log_room,
            stop,
        })
    }

    /// Serves peers on these connections, and keeps what is not on disk within bounds, until
    /// [`Consensus::shutdown`].
    ///
    /// # Errors
    /// The connections' source failed.
    pub async fn serve(
        &self,
        incoming: impl Stream<Item = std::io::Result<impl PeerConnection>> + Send,
    ) -> Result<(), PeerError> {
        let service = pb::peer_server::PeerServer::new(self.server.clone())
            .max_decoding_message_size(MAX_MESSAGE)
            .max_encoding_message_size(MAX_MESSAGE);
        let keeper = flush::run(
            self.registry.clone(),
            self.log.clone(),
            self.log_room.subscribe(),
            self.stop.subscribe(),
        );
        tokio::spawn(keeper);
        tokio::spawn(checkpoint::run(
            self.registry.clone(),
            self.log.clone(),
            self.log_room.subscribe(),
            self.stop.subscribe(),
        ));
        let mut stop = self.stop.subscribe();
        Server::builder()
            .tcp_nodelay(true)
            .http2_keepalive_interval(Some(Duration::from_secs(1)))
            .http2_keepalive_timeout(Some(Duration::from_secs(2)))
            .initial_stream_window_size(Some(4 << 20))
            .initial_connection_window_size(Some(8 << 20))
            .add_service(service)
            .serve_with_incoming_shutdown(incoming.map(|accepted| accepted.map(Incoming)), async move {
                // A closed channel means that the node is gone: stop too.
                drop(stop.wait_for(|stop| *stop).await);
            })
            .await
            .map_err(|error| PeerError::Unreachable("the peer listener".to_owned(), error.to_string()))
    }

    /// Starts this node's replica of a group, from what is on disk (nothing, for a new one).
    ///
    /// `first_voters` begin a new group: each of them is opened with the same list and writes the same first entry, so
    /// that any majority can elect the first leader. Everywhere else the list must be empty: a replica without a log is
    /// then filled by its leader and does not vote before. Two different lists for one group split it.
    ///
    /// # Errors
    /// [`OpenError::Quarantined`] when what is on disk is not all that the replica once had, or cannot be read.
    pub async fn open(
        &self,
        group: GroupId,
        replica: ReplicaId,
        timing: Timing,
        machine: impl Machine,
        first_voters: &[Member],
    ) -> Result<Group, OpenError> {
        self.open_boxed(group, replica, timing, Box::new(machine), first_voters).await
    }

    /// An async function's body is compiled in every crate that awaits it. Boxing compiles this one, and with it all of
    /// openraft, only here.
    fn open_boxed<'a>(
        &'a self,
        group: GroupId,
        replica: ReplicaId,
        timing: Timing,
        machine: Box<dyn Machine>,
        first_voters: &'a [Member],
    ) -> BoxFuture<'a, Result<Group, OpenError>> {
        Box::pin(async move {
            let config = raft_config(group, timing).validate().map_err(OpenError::failed)?;
            let (store, mut log) = self.open_stores(replica).await?;
            let unreadable = |error: std::io::Error| OpenError::unreadable(replica, error);
            let synced = log.synced().await.map_err(unreadable)?;
            let (epoch, applied_epoch) = watch::channel(Epoch(0));
            let (scratch, write_retry) = (self.scratch.clone(), self.write_retry.clone());
            let rows = store.clone();
            let commands = log.clone();
            let opening = move || MachineAdapter::open(machine, rows, commands, scratch, write_retry, epoch);
            let machine = disk_threads::run(opening).await.map_err(OpenError::failed)?.map_err(unreadable)?;
            if let Some(applied) = machine.applied() {
                synced.reaches(&applied);
            }
            // Before anybody can reach the replica: a vote without a log could never become one with a log.
            log.begin(first_voters).await.map_err(OpenError::failed)?;
            let followers = SharedFollowers::default();
            let network = Network {
                group,
                links: self.links.clone(),
                scratch: self.scratch.clone(),
                followers: followers.clone(),
                log_room: self.log_room.subscribe(),
            };
            let entries = log.entries();
            let last_barrier = machine.last_barrier.clone();
            let raft = Raft::new(replica.0, Arc::new(config), network, log, machine).await;
            // Raft has replayed the committed entries, which may have read damaged rows.
            let damage = store.damage().borrow().clone();
            let raft = raft.map_err(|error| match damage {
                Some(reason) => {
                    OpenError::quarantined(replica, format!("a part of its rows is unreadable: {reason}"))
                }
                None => OpenError::failed(error),
            })?;
            let idle = Arc::<Idle>::default();
            let local = Local {
                replica,
                raft: raft.clone(),
                store: store.clone(),
                log: entries,
                synced,
                timing,
                idle: idle.clone(),
                followers,
                snapshots: SnapshotReceiver::new(self.scratch.clone(), self.log_room.subscribe()),
                is_stopping: false.into(),
            };
            self.registry.insert(group, local);
            self.heartbeats.start(timing);
            Ok(Group::new(group, replica, raft, store, applied_epoch, last_barrier, idle))
        })
    }

    /// Reads how much a replica that does not run has on disk. Creates an empty store if there is none.
    ///
    /// # Errors
    /// As of [`Consensus::open`].
    pub async fn inspect(&self, replica: ReplicaId) -> Result<Inspection, OpenError> {
        let (store, mut log) = self.open_stores(replica).await?;
        let unreadable = |error: std::io::Error| OpenError::unreadable(replica, error);
        let synced = log.synced().await.map_err(unreadable)?;
        let applied = disk_threads::run(move || applied_in(&store)).await.map_err(OpenError::failed)?;
        let (applied, _) = applied.map_err(unreadable)?;
        if let Some(applied) = applied {
            synced.reaches(&applied);
        }
        let candidate = synced.candidate().filter(|(candidate, _)| *candidate != replica);
        Ok(Inspection { standing: synced.get(), candidate })
    }

    /// The members that a replica which does not run would start with: the newest in its log, or else those in its rows. Reads
    /// all entries that are not applied, because rows reach the disk up to a minute after the log.
    ///
    /// # Errors
    /// As of [`Consensus::open`].
    pub async fn members_on_disk(&self, replica: ReplicaId) -> Result<Members, OpenError> {
        let (store, mut log) = self.open_stores(replica).await?;
        let unreadable = |error: std::io::Error| OpenError::unreadable(replica, error);
        let applied = disk_threads::run(move || applied_in(&store)).await.map_err(OpenError::failed)?;
        let (applied, in_rows) = applied.map_err(unreadable)?;
        let in_log = log.last_membership_after(applied).await.map_err(unreadable)?;
        Ok(Members::of(in_log.as_ref().unwrap_or(in_rows.membership())))
    }

    /// The replica's rows and log, if they are all that it once had as far as its disk knows.
    async fn open_stores(&self, replica: ReplicaId) -> Result<(ReplicaStore, LogStore), OpenError> {
        // First: it refuses a replica that was removed.
        let data = self.data.clone();
        let store = self.write_retry.retry_blocking("opening rows", move || data.replica(replica)).await;
        let store = store.map_err(|error| OpenError::of(replica, error))?;
        let (logs, rows) = (self.log.clone(), store.clone());
        let log = disk_threads::run(move || open_log(&logs, &rows, replica)).await;
        Ok((store, log.map_err(OpenError::failed)??))
    }

    /// The replicas that run here.
    #[must_use]
    pub fn running(&self) -> Vec<Running> {
        let running = |local: Arc<Local>| Running {
            replica: local.replica,
            standing: local.synced.get(),
            members: local.members(),
        };
        self.registry.all().into_iter().map(running).collect()
    }

    /// The replicas that catch up with the leaders on this node.
    #[must_use]
    pub fn transfers(&self) -> Vec<Transfer> {
        self.registry.transfers(self.node)
    }

    /// How much other replicas have on disk, at least. A leader knows this of its followers, and every replica of the
    /// one that it voted for.
    #[must_use]
    pub fn known_of_others(&self) -> Vec<(ReplicaId, DurablePosition)> {
        self.registry.all().iter().flat_map(|local| local.others()).collect()
    }

    /// Removes this node's replica of a group for good: stops it if it runs, then its store goes behind a synced
    /// tombstone, then its log. A crash in between is finished by the next [`Consensus::new`]; a replica that was
    /// removed is never opened again. May be called again, and for a replica that cannot be opened.
    ///
    /// Not while the replica is being opened.
    ///
    /// # Errors
    /// The disk failed.
    pub async fn remove(&self, group: GroupId, replica: ReplicaId) -> Result<(), GroupError> {
        self.close(group, replica).await;
        removal::remove(&self.log, &self.data, &self.write_retry, replica).await.map_err(GroupError::of)
    }

    /// Stops this node's replica of a group, whose data stay. May be called again.
    pub async fn close(&self, group: GroupId, replica: ReplicaId) {
        if let Some(local) = self.registry.take_replica(group, replica) {
            local.stop().await;
        }
    }

    /// Asks a node; the answer is what its handler returned.
    ///
    /// # Errors
    /// The node cannot be reached, does not answer in time, or refuses.
    pub async fn ask(&self, node: NodeId, body: Bytes, timeout: Duration) -> Result<Bytes, PeerError> {
        self.ask_on(Lane::Ping, node, body, timeout).await
    }

    /// As [`Consensus::ask`], for a large answer that must not delay heartbeats.
    ///
    /// # Errors
    /// As of [`Consensus::ask`].
    pub async fn ask_bulk(&self, node: NodeId, body: Bytes, timeout: Duration) -> Result<Bytes, PeerError> {
        self.ask_on(Lane::Bulk, node, body, timeout).await
    }

    /// As [`Consensus::ask`], on behalf of a client. No number of these delays heartbeats.
    ///
    /// # Errors
    /// As of [`Consensus::ask`].
    pub async fn look_up(&self, node: NodeId, body: Bytes, timeout: Duration) -> Result<Bytes, PeerError> {
        self.ask_on(Lane::Lookup, node, body, timeout).await
    }

    async fn ask_on(
        &self,
        lane: Lane,
        node: NodeId,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, PeerError> {
        let link = self.links.to(node, lane);
        match link.ask(GroupId::Meta, 0, Body::Ask(body), timeout).await? {
            Body::Answered(answer) => Ok(answer),
            _ => Err(PeerError::Refused(node.to_string(), "its answer does not fit the request".to_owned())),
        }
    }

    /// Which process of each node this one speaks with.
    #[must_use]
    pub fn incarnations(&self) -> &Arc<Incarnations> {
        &self.incarnations
    }

    /// What another process of this node says that answers at a peer address; `None` if none does within `timeout`.
    pub async fn second_process_at(&self, address: &str, timeout: Duration) -> Option<String> {
        tokio::time::timeout(timeout, self.links.second_process_at(address)).await.ok().flatten()
    }

    /// Finds a node at a peer address: the process that this one speaks with, or its successor.
    ///
    /// # Errors
    /// Why it is not there, in words: nobody answers within `timeout`, or somebody else does.
    pub async fn find(&self, node: NodeId, address: &str, timeout: Duration) -> Result<(), String> {
        let late = |_| Err(format!("no answer within {timeout:?}"));
        tokio::time::timeout(timeout, self.links.find(node, address)).await.unwrap_or_else(late)
    }

    /// For how long this node's disk has not answered: a write or sync of the log or any read that hangs, or a caller
    /// that waits for space in the queue. Zero while all is well.
    #[must_use]
    pub fn disk_stalled_for(&self) -> Duration {
        let reads = self.log.read_stalled_for().max(self.data.read_stalled_for());
        self.log.sync_stalled_for().max(self.write_retry.strained_for()).max(reads)
    }

    /// Says how much room the disk has for the logs. Until then they may take 4 GiB.
    pub fn set_log_room(&self, room: LogRoom) {
        self.log_room.send_if_modified(|known| std::mem::replace(known, room) != room);
    }

    /// Stops all replicas, then the peer service, then the log writer.
    pub async fn shutdown(&self) {
        self.write_retry.end();
        for local in self.registry.take() {
            local.stop().await;
        }
        self.stop.send_replace(true);
        let (log, data) = (self.log.clone(), self.data.clone());
        let close = move || {
            log.close();
            log.cancel_scrubs();
            data.cancel_scrubs();
        };
        if let Err(error) = tokio::task::spawn_blocking(close).await {
            tracing::warn!(%error, "log writer did not stop cleanly");
        }
    }
}

/// Creates or empties a folder. An entry that cannot be deleted, such as another user's, stays.
fn empty(folder: &std::path::Path) -> std::io::Result<()> {
    std::fs::create_dir_all(folder)?;
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        let removed =
            if path.is_dir() { std::fs::remove_dir_all(&path) } else { std::fs::remove_file(&path) };
        if let Err(error) = removed {
            tracing::warn!(?path, %error, "cannot delete an entry of the scratch folder");
        }
    }
    Ok(())
}

/// A replica's log, if it goes with the rows. Reads all of it.
fn open_log(logs: &LogEngine, rows: &ReplicaStore, replica: ReplicaId) -> Result<LogStore, OpenError> {
    let log = LogStore::new(logs.group(replica).map_err(|error| OpenError::of(replica, error))?);
    let unreadable = |error: std::io::Error| OpenError::unreadable(replica, error);
    let applied = applied_in(rows).map_err(unreadable)?.0.map(|applied| applied.index);
    let purged = log.purged().map_err(unreadable)?;
    if applied < purged && !sabotage::is(Bug::ReplicaIdReused) {
        let reason = format!("its log begins behind {purged:?}, its rows end at {applied:?}");
        return Err(OpenError::quarantined(replica, reason));
    }
    if applied.is_some() && log.is_pristine() && !sabotage::is(Bug::ReplicaIdReused) {
        return Err(OpenError::quarantined(replica, "it has rows but no log: it lost its log"));
    }
    Ok(log)
}

fn raft_config(group: GroupId, timing: Timing) -> Config {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    Config {
        cluster_name: group.to_string(),
        heartbeat_interval: millis(timing.heartbeat),
        election_timeout_min: millis(timing.election_min),
        election_timeout_max: millis(timing.election_max),
        enable_pre_vote: Some(true),
        // `heartbeats.rs` sends the heartbeats. Elections have a timer of their own.
        enable_tick: false,
        // A restarted leader waits for a pre-vote like any other replica, because its successor is usually elected by then.
        enable_leader_restore: Some(false),
        // A log that is shorter after a restart has lost entries. openraft only checks that in a `debug_assert!`: the marks and
        // the memory of other nodes are the guards.
        allow_log_reversion: Some(false),
        // A new owner's first append may find the link still connecting. openraft's pause of 200 ms would take longer
        // than the rest of the failover.
        backoff: Some("5ms 10ms ...200ms".to_owned()),
        max_payload_entries: 1024,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(2 * flush::entries_to_keep()),
        // openraft would purge entries that a snapshot's receiver needs next, so only `flush` and `checkpoint` purge.
        max_in_snapshot_log_to_keep: u64::MAX,
        ..Config::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_that_fails_while_a_replica_is_opened_is_not_the_replicas_fault() {
        let replica = ReplicaId(7);
        let stopped = StorageError::Stopped("fdatasync: EIO".to_owned());
        assert!(matches!(OpenError::unreadable(replica, stopped.into()), OpenError::Failed(_)));
        let damaged = std::io::Error::new(std::io::ErrorKind::InvalidData, "unreadable vote: 3 bytes");
        assert!(matches!(OpenError::unreadable(replica, damaged), OpenError::Quarantined { .. }));
    }
}
