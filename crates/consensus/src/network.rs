//! openraft's network on the peer links.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, alias::SnapshotOf};
use roomkeeper_types::ReplicaId;
use tokio::sync::watch;

use crate::followers::SharedFollowers;
use crate::peer::{CatchUpBudget, Lane, Link, Links, PeerError};
use crate::raft_types::{Home, Types, Vote};
use crate::snapshot::SnapshotData;
use crate::snapshot_sender::SnapshotSender;
use crate::wire::{self, Body};
use crate::{GroupId, LogRoom, Member, append};

/// Timeout of a single append, which includes the follower's fsync. The link notices a dead peer earlier.
const APPEND_TIMEOUT: Duration = Duration::from_secs(2);

/// Creates a group's clients for its other replicas.
pub(crate) struct Network {
    pub(crate) group: GroupId,
    pub(crate) links: Arc<Links>,
    pub(crate) scratch: Arc<std::path::Path>,
    pub(crate) followers: SharedFollowers,
    pub(crate) log_room: watch::Receiver<LogRoom>,
}

impl Network {
    fn client(&self, replica: u64, home: &Home, lane: Lane) -> Client {
        let target = Target {
            group: self.group,
            member: Member { replica: ReplicaId(replica), node: home.0 },
            link: self.links.to(home.0, lane),
            budget: self.links.budget(home.0),
            followers: self.followers.clone(),
        };
        let snapshots = SnapshotSender::new(target.clone(), self.scratch.clone(), self.log_room.clone());
        Client { target, single: lane == Lane::Ping, snapshots }
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Client;

    async fn new_client(&mut self, target: u64, node: &Home) -> Client {
        self.client(target, node, Lane::Raft)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Home) -> Client {
        self.client(target, node, Lane::Ping)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &Home) -> Client {
        self.client(target, node, Lane::Bulk)
    }
}

/// Another replica of a group, and the way to it.
#[derive(Clone)]
pub(crate) struct Target {
    pub(crate) group: GroupId,
    pub(crate) member: Member,
    pub(crate) link: Arc<Link>,
    pub(crate) budget: CatchUpBudget,
    /// Those of the local replica.
    pub(crate) followers: SharedFollowers,
}

impl Target {
    pub(crate) async fn ask(&self, body: Body, timeout: Duration) -> Result<Body, PeerError> {
        self.link.ask(self.group, self.member.replica.0, body, timeout).await
    }
}

/// A group's client for one other replica.
pub(crate) struct Client {
    target: Target,
    /// Heartbeats come as streams of one request: asking once is cheaper than a stream.
    single: bool,
    snapshots: SnapshotSender,
}

/// Every failure is `Unreachable`: openraft then waits before it tries again, and a vote is not granted.
pub(crate) fn unreachable(error: &(impl std::error::Error + 'static)) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::new(error))
}

pub(crate) fn unexpected() -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::from_string("the peer's answer does not fit the request"))
}

impl Client {
    async fn ask(&self, body: Body, timeout: Duration) -> Result<Body, RPCError<Types>> {
        self.target.ask(body, timeout).await.map_err(|error| unreachable(&error))
    }

    async fn append_once(
        &self,
        request: AppendEntriesRequest<Types>,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let body = Body::Append(wire::append_out(&request, 0).map_err(|error| unreachable(&error))?);
        match self.ask(body, APPEND_TIMEOUT).await? {
            Body::Appended(answer) => wire::appended_in(answer).map_err(|error| unreachable(&error)),
            _ => Err(unexpected()),
        }
    }

    async fn ask_vote(
        &self,
        request: VoteRequest<Types>,
        pre_vote: bool,
        option: &RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let body = Body::Vote(wire::request_vote_out(&request, pre_vote));
        match self.ask(body, option.hard_ttl()).await? {
            Body::Voted(answer) => wire::voted_in(answer).map_err(|error| unreachable(&error)),
            _ => Err(unexpected()),
        }
    }
}

impl RaftNetworkV2<Types> for Client {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        self.append_once(request).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<Types>, RPCError<Types>>>, RPCError<Types>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        if self.single {
            let once = async move {
                let request = input.next().await?;
                Some(self.append_once(request).await)
            };
            return async move { Ok(once.into_stream().filter_map(std::future::ready).boxed()) }.boxed();
        }
        let results = append::stream(self.target.clone(), input);
        async move { Ok(results.boxed()) }.boxed()
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask_vote(request, false, &option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask_vote(request, true, &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<Types, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let failed = |why: String| StreamingError::Unreachable(Unreachable::from_string(why));
        let SnapshotData::Local(store) = snapshot.snapshot else {
            return Err(failed("only a replica's own rows can be sent".to_owned()));
        };
        let base = snapshot.meta.last_log_id.map_or(0, |last| last.index);
        tokio::select! {
            sent = self.snapshots.send(store, base, vote) => match sent {
                Ok(vote) => Ok(SnapshotResponse::new(vote)),
                Err(error) => Err(failed(error.to_string())),
            },
            closed = cancel => Err(StreamingError::Closed(closed)),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        match self.ask(Body::Transfer(wire::transfer_out(&request)), option.hard_ttl()).await? {
            Body::Transferred(answer) if answer.refused.is_empty() => Ok(Ok(())),
            Body::Transferred(answer) => Err(RPCError::Unreachable(Unreachable::from_string(answer.refused))),
            _ => Err(unexpected()),
        }
    }
}
