//! All that the client's node may do with a room of the same node. It takes identities and callbacks, and knows no connection.

use std::net::IpAddr;
use std::sync::Arc;

use futures::future::BoxFuture;
use roomkeeper_auth::Identity;
use roomkeeper_protocol::{Command, Commit, CommitOk, Error, Join, JoinOk, Publish, Reply};
use roomkeeper_room::Outcome;
use roomkeeper_telemetry::Trace;
use roomkeeper_types::LifeId;
use tokio::time::Instant;

use crate::app_runtime::{ViewId, Viewer, WatchGuard};
use crate::customers::{Denial, Reservation};
use crate::errors;
use crate::fanout::MemberId;
use crate::host::{Completion, Owned, Sequence};
use crate::limits::{Exceeded, Payer, Turn, needs_turn};
use crate::local::{LocalRoom, Waiter};
use crate::metrics::Limit;
use crate::subscription::{Opened, Recipient, Subscription};

/// One sender's ordered access to a room that this node owns.
pub struct RoomHandle {
    /// Shared with publishes in flight.
    room: Arc<LocalRoom>,
}

/// What a publish holds of the owner's limits. Keep it until the log has decided, even if the sender was told `timeout` before.
#[derive(Default)]
pub struct Admitted {
    _reservation: Reservation,
    _turn: Option<Turn>,
}

/// Why the owner does not admit a publish.
pub enum Unadmitted {
    /// The user has used up its work.
    Work(Exceeded),
    /// The limit of a customer is reached. With the error for the sender.
    Customer(Box<Denial>, Box<Error>),
}

/// How a publish is proposed.
#[derive(Clone)]
pub struct Proposal {
    /// When it reached this node.
    pub arrived: Instant,
    /// After this time the sender is told `timeout`.
    pub deadline: Instant,
    /// No publish is stored unless the earlier ones of its sequence are.
    pub sequence: Sequence,
    /// Records its stages.
    pub trace: Trace,
}

impl From<LocalRoom> for RoomHandle {
    fn from(room: LocalRoom) -> Self {
        Self { room: Arc::new(room) }
    }
}

impl RoomHandle {
    /// The ownership of the room's shard.
    pub fn owned(&self) -> &Owned {
        &self.room.owned
    }

    /// Whether this node still owns the room.
    pub fn is_current(&self) -> bool {
        !self.room.is_elsewhere() && self.room.owned.is_current()
    }

    /// Whether a command that failed with `error` must go to the room's next owner.
    pub async fn has_moved(&self, error: &Error, is_repeatable: bool) -> bool {
        self.room.has_moved(error, is_repeatable).await
    }

    /// Waits for the user's turn if the publish may be expensive, and charges it to its customers. `earlier` refused the publish before it.
    ///
    /// # Errors
    /// A limit refuses it.
    pub async fn admit(
        &self,
        identity: &Identity,
        publish: &Publish,
        arrived: Instant,
        earlier: Option<&Denial>,
    ) -> Result<Admitted, Unadmitted> {
        let work = &self.room.rooms.limiter.work;
        let turn = match needs_turn(publish) {
            true => Box::pin(work.admit_write(identity.user().clone())).await.map_err(Unadmitted::Work)?,
            false => None,
        };
        match self.room.admit_publish(identity, publish, arrived, earlier).await {
            Ok(reservation) => Ok(Admitted { _reservation: reservation, _turn: turn }),
            Err(denied) => Err(Unadmitted::Customer(Box::new(denied.denial), Box::new(denied.error))),
        }
    }

    /// Hands a publish to the room's checks, or to the shard. Waits while their queue is full.
    pub async fn publish(
        &mut self,
        identity: &Identity,
        publish: Publish,
        proposal: Proposal,
        done: impl FnOnce(Result<Reply, Error>) + Send + 'static,
    ) {
        let Proposal { arrived, deadline, sequence, trace } = proposal;
        let count = publish.messages.len();
        let room = self.room.clone();
        let reply = move |outcome: Result<Outcome, Error>| {
            done(outcome.and_then(|outcome| room.published(outcome, count)).map(Reply::Publish));
        };
        let command = |publish: Publish| {
            let create = self.room.options_if_missing(identity, &publish);
            self.room.publish_command(identity, publish, create)
        };
        if self.room.is_checked(identity) {
            let waiter = Waiter { arrived, deadline, sequence, trace, reply: Box::new(reply) };
            // Boxed, because it is rare and large.
            return Box::pin(self.room.enter_checks(identity, command(publish), waiter)).await;
        }
        let done = Completion::new(move |outcome| {
            reply(outcome.map_err(|error| errors::unsubmitted(&error)));
        });
        self.room
            .propose(command(publish), deadline, done.in_sequence(sequence).traced(trace).arrived_at(arrived))
            .await;
    }

    /// Runs a command that needs no subscription. It may outlast the handle. `address` is the sender's, unless another node relays for it.
    pub fn execute(
        &self,
        identity: Identity,
        address: Option<IpAddr>,
        command: Command,
        deadline: Instant,
    ) -> BoxFuture<'static, Result<Reply, Error>> {
        let room = self.room.clone();
        Box::pin(async move {
            room.execute((&identity, address), command, deadline).await.map_err(|failure| failure.error)
        })
    }

    /// Queues a commit that may wait for other commands of the shard.
    pub async fn commit_lazily(
        &self,
        identity: &Identity,
        commit: Commit,
        done: impl FnOnce(Result<CommitOk, Error>) + Send + 'static,
    ) {
        self.room.clone().commit_lazily(identity, commit, done).await;
    }

    /// Subscribes straight to the room's feed, until this node loses the room.
    ///
    /// # Errors
    /// As the command `join`.
    pub async fn subscribe(
        &self,
        identity: &Identity,
        member: MemberId,
        join: &Join,
        recipient: &Recipient,
    ) -> Result<(JoinOk, Subscription), Error> {
        Opened::of_join(&self.room, identity, join, recipient)
            .await?
            .serve_client(identity, member, join)
            .await
    }

    /// Finds the room before a view of it is watched. An app's view creates it as a join does.
    ///
    /// # Errors
    /// As the command `watch`.
    pub async fn prepare_view(
        &self,
        identity: &Identity,
        view: &ViewId,
        life: Option<LifeId>,
    ) -> Result<(), Error> {
        self.room.rooms.limiter.work.check_read(&Payer::of(identity), Instant::now())?;
        match view.is_summary() {
            true => self.room.info(life).await.map(drop),
            false => self.room.open(identity, life).await.map(drop),
        }
    }

    /// Shows an app's view until the guard is dropped. `None`: the room has too many watches, and the viewer has got that error.
    pub fn watch(&self, view: Arc<ViewId>, viewer: Viewer) -> Option<WatchGuard> {
        let rooms = &self.room.rooms;
        let most = rooms.config().max_watches_per_room;
        let guard = rooms.apps.clone().watch(&self.room.owned, view, viewer, most);
        if guard.is_none() {
            rooms.metrics.limited(Limit::RoomWatches);
        }
        guard
    }
}
