//! One replica of one group.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::Instant as _;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, ForwardToLeader, LinearizableReadError, RaftError};
use openraft::impls::ProgressResponder;
use openraft::metrics::{RaftMetrics, RaftServerMetrics};
use openraft::raft::linearizable_read::LinearizerOption;
use openraft::raft::{ReadPolicy, TransferLeaderError, TransferLeaderRequest};
use openraft::{Raft, RaftState, ServerState};
use roomkeeper_storage::ReplicaStore;
use roomkeeper_types::{Epoch, LogIndex, LogPosition, NodeId, ReplicaId, ShardId};
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use crate::barrier::LastBarrier;
use crate::idle::Idle;
use crate::machine::{MachineAdapter, Reply};
use crate::raft_types::{LogId, Payload, StoredMembership, Types, Vote, committed_leader, position};

/// Retries of a proposal that finds the lease expired, and the pause between them. Right after an election a leader has
/// not heard its quorum yet.
const LEASE_RETRIES: u32 = 40;
const LEASE_PAUSE: Duration = Duration::from_millis(5);

/// Which group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub enum GroupId {
    /// The group that stores the cluster's nodes and where each shard belongs.
    Meta,
    /// The rooms of one shard.
    Shard(ShardId),
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Meta => f.write_str("meta"),
            Self::Shard(shard) => shard.fmt(f),
        }
    }
}

/// A replica and the node it lives on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct Member {
    /// The replica: a Raft node id.
    pub replica: ReplicaId,
    /// Where it lives.
    pub node: NodeId,
}

/// What a replica does in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Orders the log.
    Leader,
    /// Votes and follows.
    Follower,
    /// Asks for votes.
    Candidate,
    /// Follows without a vote.
    Learner,
    /// Stopped: it was shut down, or its storage failed.
    Stopped,
}

/// What a replica knows of its group.
#[derive(Debug, Clone, PartialEq)]
pub struct Status {
    /// This replica's part.
    pub role: Role,
    /// The current term.
    pub epoch: Epoch,
    /// The leader of that term, if known.
    pub leader: Option<Member>,
    /// Whether an entry of the current term is applied here. A leader must not serve before that.
    pub term_applied: bool,
    /// When a quorum last acknowledged this leader, in Raft or in a node heartbeat; now, if it is the only voter. `None` on other replicas.
    pub quorum_acked: Option<Instant>,
    /// Index of the last entry of the log.
    pub last: Option<LogIndex>,
    /// Position of the last entry applied.
    pub applied: Option<LogPosition>,
    /// Replicas with a vote.
    pub voters: Vec<Member>,
    /// Replicas without.
    pub learners: Vec<Member>,
    /// Position of the entry that set these members. Above `applied` it may not be committed yet.
    pub members_at: Option<LogPosition>,
    /// Whether the membership is joint: decisions need a majority of the old voters and one of the new voters. `voters`
    /// lists both.
    pub joint: bool,
    /// On a leader: the last index known to be on each other replica.
    pub matched: BTreeMap<ReplicaId, Option<LogIndex>>,
    /// Why the replica stopped, if it did.
    pub stopped: Option<String>,
}

/// A proposal got no reply.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Definitely not in the log: this replica does not lead, or not in the epoch named.
    #[error("not the leader of the epoch")]
    NotLeader,
    /// It may be in the log or not.
    #[error("outcome unknown: {0}")]
    Unknown(String),
}

/// A group operation other than a proposal failed. Most pass: not the leader, no quorum, not caught up.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{0}")]
pub struct GroupError(pub String);

impl GroupError {
    pub(crate) fn of(error: impl fmt::Display) -> Self {
        Self(error.to_string())
    }
}

/// One replica of one group. Cheap to clone.
#[derive(Clone)]
pub struct Group {
    id: GroupId,
    replica: ReplicaId,
    pub(crate) raft: Raft<Types, MachineAdapter>,
    store: ReplicaStore,
    applied_epoch: watch::Receiver<Epoch>,
    watched: watch::Receiver<Arc<Status>>,
    pub(crate) last_barrier: Arc<LastBarrier>,
    idle: Arc<Idle>,
}

impl Group {
    pub(crate) fn new(
        id: GroupId,
        replica: ReplicaId,
        raft: Raft<Types, MachineAdapter>,
        store: ReplicaStore,
        applied_epoch: watch::Receiver<Epoch>,
        last_barrier: Arc<LastBarrier>,
        idle: Arc<Idle>,
    ) -> Self {
        let first = Arc::new(status(&raft, replica, *applied_epoch.borrow()));
        let (tell, watched) = watch::channel(first);
        tokio::spawn(follow_status(raft.clone(), replica, applied_epoch.clone(), tell));
        Self { id, replica, raft, store, applied_epoch, watched, last_barrier, idle }
    }

    /// Which group.
    #[must_use]
    pub fn id(&self) -> GroupId {
        self.id
    }

    /// Which replica.
    #[must_use]
    pub fn replica(&self) -> ReplicaId {
        self.replica
    }

    /// The replica's rows, as far as applied.
    #[must_use]
    pub fn store(&self) -> &ReplicaStore {
        &self.store
    }

    /// Asks for votes at once, instead of when the election timeout has passed. Does nothing on a leader.
    ///
    /// # Errors
    /// The replica stopped.
    pub async fn campaign(&self) -> Result<(), GroupError> {
        self.raft.trigger().elect(false).await.map_err(GroupError::of)
    }

    /// Appends one entry and waits until it is applied here. With an epoch: only if this replica still leads
    /// in it.
    ///
    /// # Errors
    /// [`ProposeError`] says whether the entry may be in the log.
    pub async fn propose(&self, epoch: Option<Epoch>, payload: Bytes) -> Result<Reply, ProposeError> {
        for _ in 0..LEASE_RETRIES {
            let (responder, answer) = ProgressResponder::complete_only();
            let mut request = self.raft.write(Payload::Loaded(payload.clone())).responder(responder);
            if let Some(epoch) = epoch {
                request = request.with_leader(committed_leader(epoch.0));
            }
            // The core is gone: it did not take the request.
            request.await.map_err(|_| ProposeError::NotLeader)?;
            match answer.await {
                Ok(Ok(written)) => return Ok(written.data),
                Ok(Err(ClientWriteError::ForwardToLeader(forward))) => {
                    if !self.leads(&forward) {
                        return Err(ProposeError::NotLeader);
                    }
                    tokio::time::sleep(LEASE_PAUSE).await;
                }
                Ok(Err(other)) => return Err(ProposeError::Unknown(other.to_string())),
                Err(_) => return Err(ProposeError::Unknown("the replica stopped".to_owned())),
            }
        }
        Err(ProposeError::NotLeader)
    }

    /// Whether a refusal only means that the leader here has not heard its quorum yet.
    fn leads(&self, forward: &ForwardToLeader<Types>) -> bool {
        forward.leader_id.is_none_or(|leader| leader == self.replica.0) && self.raft.is_leader()
    }

    /// ReadIndex: when this returns ok, what is applied here holds everything committed before the call.
    ///
    /// # Errors
    /// This replica does not lead, or cannot reach a quorum.
    pub fn read_index(&self) -> impl Future<Output = Result<(), GroupError>> {
        self.confirm(ReadPolicy::ReadIndex.into())
    }

    /// Like `read_index`, but it sends nothing. It waits until a quorum has answered a heartbeat or an entry that is sent after the call.
    ///
    /// # Errors
    /// As [`Group::read_index`].
    pub async fn lazy_read_index(&self) -> Result<(), GroupError> {
        let _waiting = self.idle.begin_read();
        // Any age above zero would be a lease.
        self.confirm(LinearizerOption::new(Some(Duration::ZERO), false)).await
    }

    async fn confirm(&self, option: LinearizerOption) -> Result<(), GroupError> {
        for _ in 0..LEASE_RETRIES {
            match self.raft.ensure_linearizable(option.clone()).await {
                Ok(_) => return Ok(()),
                Err(RaftError::APIError(error)) => {
                    let unheard = matches!(
                        &error,
                        LinearizableReadError::ForwardToLeader(forward) if self.leads(forward)
                    );
                    if !unheard {
                        return Err(GroupError::of(error));
                    }
                    tokio::time::sleep(LEASE_PAUSE).await;
                }
                Err(error) => return Err(GroupError::of(error)),
            }
        }
        Err(GroupError("no quorum confirmed that this replica leads".to_owned()))
    }

    /// The present status.
    #[must_use]
    pub fn status(&self) -> Status {
        let mut status = status(&self.raft, self.replica, *self.applied_epoch.borrow());
        if let Some(acked) = &mut status.quorum_acked
            && !status.joint
            && let Some(confirmed) = self.idle.confirmed_at(status.epoch, self.replica, &status.voters)
        {
            *acked = confirmed.max(*acked);
        }
        status
    }

    /// Index up to which the log was purged, if it was. A replica that needs older entries gets a snapshot.
    #[must_use]
    pub fn log_begins_after(&self) -> Option<LogIndex> {
        self.raft.metrics().borrow_watched().purged.map(|id| LogIndex(id.index))
    }

    /// Follows role, epoch, leader, membership and `term_applied`; not every entry.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<Arc<Status>> {
        self.watched.clone()
    }

    /// Position of the last entry of the log here, committed or not.
    ///
    /// # Errors
    /// The replica stopped.
    pub async fn last_position(&self) -> Result<Option<LogPosition>, GroupError> {
        read_state(&self.raft, |state| state.log_ids.last().map(position)).await
    }

    /// Campaigns at once if the term is still `epoch`, without waiting for the lease of a leader that is known to be
    /// dead. Always safe: voters check log and term as usual, so at worst it deposes a live leader.
    ///
    /// # Errors
    /// The replica stopped, or a higher term has begun.
    pub async fn take_over(&self, epoch: Epoch) -> Result<(), GroupError> {
        let vote = read_state(&self.raft, |state| *state.vote_ref()).await?;
        if vote.leader_id.term != epoch.0 {
            return Err(GroupError(format!("term {} has begun", vote.leader_id.term)));
        }
        let request = TransferLeaderRequest::new(vote, self.replica.0, None);
        match self.raft.handle_transfer_leader(request).await {
            // A restarted leader has resigned only in memory, which openraft takes for a changed vote. Its own lease does not hold it back.
            Ok(Err(TransferLeaderError::VoteChanged { actual, .. }))
                if actual == Vote::new_committed(epoch.0, self.replica.0) =>
            {
                self.campaign().await
            }
            Ok(accepted) => accepted.map_err(GroupError::of),
            Err(fatal) => Err(GroupError::of(fatal)),
        }
    }
}

/// Replaces openraft's `with_raft_state`, which logs an error whenever its caller has stopped waiting, as after a timeout.
pub(crate) async fn read_state<T: Send + 'static>(
    raft: &Raft<Types, MachineAdapter>,
    read: impl FnOnce(&RaftState<Types>) -> T + Send + 'static,
) -> Result<T, GroupError> {
    let (send, answer) = oneshot::channel();
    raft.external_request(move |state| drop(send.send(read(state)))).await.map_err(GroupError::of)?;
    answer.await.map_err(|_| GroupError("the replica stopped".to_owned()))
}

fn members(stored: &StoredMembership) -> (Vec<Member>, Vec<Member>) {
    let voters: BTreeSet<u64> = stored.voter_ids().collect();
    let all = stored.nodes().map(|(id, home)| Member { replica: ReplicaId(*id), node: home.0 });
    all.partition(|member| voters.contains(&member.replica.0))
}

fn status(raft: &Raft<Types, MachineAdapter>, replica: ReplicaId, applied_epoch: Epoch) -> Status {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let (voters, learners) = members(&metrics.membership_config);
    let stopped = metrics.running_state.as_ref().err().map(ToString::to_string);
    let role = match metrics.state {
        _ if stopped.is_some() => Role::Stopped,
        ServerState::Leader => Role::Leader,
        ServerState::Follower => Role::Follower,
        ServerState::Candidate => Role::Candidate,
        ServerState::Learner => Role::Learner,
        ServerState::Shutdown => Role::Stopped,
    };
    let alone = voters.len() == 1 && voters.iter().any(|member| member.replica == replica);
    let quorum_acked = match role {
        Role::Leader if alone => Some(Instant::now()),
        Role::Leader => {
            metrics.last_quorum_acked.and_then(|acked| Instant::now().checked_sub(acked.elapsed()))
        }
        _ => None,
    };
    let leader = metrics
        .current_leader
        .and_then(|id| voters.iter().chain(&learners).find(|member| member.replica.0 == id).copied());
    let matched = metrics.replication.iter().flatten();
    Status {
        role,
        epoch: Epoch(metrics.current_term),
        leader,
        term_applied: applied_epoch == Epoch(metrics.current_term),
        quorum_acked,
        last: metrics.last_log_index.map(LogIndex),
        applied: metrics.last_applied.as_ref().map(position),
        matched: matched
            .filter(|(id, _)| **id != replica.0)
            .map(|(id, log_id)| (ReplicaId(*id), log_id.as_ref().map(|log_id| LogIndex(log_id.index))))
            .collect(),
        voters,
        learners,
        members_at: metrics.membership_config.log_id().as_ref().map(position),
        joint: metrics.membership_config.membership().get_joint_config().len() > 1,
        stopped,
    }
}

/// The values whose changes [`Group::watch`] reports.
#[derive(PartialEq, Eq)]
struct Watched {
    state: ServerState,
    vote: Vote,
    leader: Option<u64>,
    members_at: Option<LogId>,
    committed_members_at: Option<LogId>,
    applied_epoch: Epoch,
}

impl Watched {
    fn of(metrics: &RaftMetrics<Types>, applied_epoch: Epoch) -> Self {
        Self {
            state: metrics.state,
            vote: metrics.vote,
            leader: metrics.current_leader,
            members_at: *metrics.membership_config.log_id(),
            committed_members_at: *metrics.committed_membership_config.log_id(),
            applied_epoch,
        }
    }

    fn agrees_with(&self, server: &RaftServerMetrics<Types>) -> bool {
        self.state == server.state
            && self.vote == server.vote
            && self.leader == server.current_leader
            && self.members_at == *server.membership_config.log_id()
            && self.committed_members_at == *server.committed_membership_config.log_id()
    }
}

/// Publishes changes of role, epoch, leader, membership and `term_applied` until the core stops.
async fn follow_status(
    raft: Raft<Types, MachineAdapter>,
    replica: ReplicaId,
    mut applied_epoch: watch::Receiver<Epoch>,
    tell: watch::Sender<Arc<Status>>,
) {
    let mut server = raft.server_metrics();
    // A status comes from the full metrics, which openraft sends a moment after the server's, and far more often.
    let mut full = raft.metrics();
    let mut is_full_behind = false;
    let mut published = None;
    loop {
        let ended = tokio::select! {
            changed = server.changed() => changed.is_err(),
            changed = full.changed(), if is_full_behind => changed.is_err(),
            changed = applied_epoch.changed() => changed.is_err(),
            () = tell.closed() => return,
        };
        let epoch = *applied_epoch.borrow_and_update();
        let watched = Watched::of(&full.borrow_and_update(), epoch);
        is_full_behind = !watched.agrees_with(&server.borrow_watched());
        // A follower's server metrics also change with every append and heartbeat.
        if published.as_ref() == Some(&watched) && !ended {
            continue;
        }
        published = Some(watched);
        let mut now = status(&raft, replica, epoch);
        if ended {
            now.role = Role::Stopped;
            now.stopped.get_or_insert_with(|| "the replica was shut down".to_owned());
        }
        let stopped = now.role == Role::Stopped;
        tell.send_replace(Arc::new(now));
        if stopped {
            return;
        }
    }
}
