//! Where a pipeline's commands go: to a room of this node, or to the room's owner through a channel.

use std::sync::Arc;

use futures::future::{BoxFuture, OptionFuture};
use roomkeeper_auth::Identity;
use roomkeeper_protocol::{Command, Error, Join, JoinOk, OwnerHint, Publish, Reply};
use roomkeeper_room::Outcome;
use roomkeeper_rooms::host::{Completion, Tenure};
use roomkeeper_rooms::limits::QueueShare;
use roomkeeper_rooms::local::{LocalRoom, Waiter};
use roomkeeper_rooms::metrics::ServedBy;
use roomkeeper_rooms::subscription::{DeliveredFrom, Opened, Subscription};
use roomkeeper_rooms::{Deadline, ViewId, errors};

use super::joins::{Begun, Joining, Served, is_served_by_owner};
use super::remote::RemoteUpstream;
use super::window::InFlight;
use crate::client::{Client, Responder};

/// Where a pipeline's commands go.
pub(crate) enum Upstream {
    /// This node owns the room.
    Local(LocalUpstream),
    /// Another one does.
    Remote(RemoteUpstream),
}

impl Upstream {
    /// The ownership that the upstream depends on.
    pub(crate) fn tenure(&self) -> Tenure {
        match self {
            Self::Local(upstream) => upstream.tenure(),
            Self::Remote(upstream) => upstream.tenure(),
        }
    }

    /// The node that owns the room.
    pub(crate) fn owner(&self) -> ServedBy {
        match self {
            Self::Local(_) => ServedBy::Here,
            Self::Remote(upstream) => ServedBy::Other(upstream.owner()),
        }
    }

    /// Marks the upstream as lost, because the room is in another shard.
    pub(crate) fn give_up(&mut self) {
        match self {
            Self::Local(upstream) => upstream.give_up(),
            Self::Remote(upstream) => upstream.give_up(),
        }
    }

    /// Whether the upstream is usable, as far as this node knows.
    pub(crate) fn is_current(&self) -> bool {
        match self {
            Self::Local(upstream) => upstream.is_current(),
            Self::Remote(upstream) => upstream.is_current(),
        }
    }

    /// Resolves when it is lost.
    pub(crate) async fn lost(&mut self) {
        match self {
            Self::Local(upstream) => upstream.lost().await,
            Self::Remote(upstream) => upstream.lost().await,
        }
    }

    /// What the former owner said about the new one.
    pub(crate) fn hint(&self) -> Option<OwnerHint> {
        match self {
            Self::Local(_) => None,
            Self::Remote(upstream) => upstream.hint(),
        }
    }

    /// Whether the owner has yet to answer a `watch` of the client.
    pub(crate) fn awaits_view(&self) -> bool {
        match self {
            Self::Local(_) => false,
            Self::Remote(upstream) => upstream.awaits_view(),
        }
    }

    /// Ends these views at the owner.
    pub(crate) fn end_views(&self, views: Vec<Arc<ViewId>>) {
        match self {
            // They ended when their guards were dropped.
            Self::Local(_) => {}
            Self::Remote(upstream) => views.iter().for_each(|view| upstream.end_view(view)),
        }
    }

    /// Ends the subscription at the owner.
    pub(crate) fn abandon(&mut self) {
        match self {
            // The deliveries have ended the subscription.
            Self::Local(_) => {}
            Self::Remote(upstream) => upstream.abandon(),
        }
    }
}

/// The upstream of a room that this node owns.
pub(crate) struct LocalUpstream {
    /// Shared with publishes in flight.
    pub(super) room: Arc<LocalRoom>,
    lost: BoxFuture<'static, ()>,
    /// Kept from the first publish on, so that later ones take no lock that the node shares.
    share: Option<QueueShare>,
    /// Known to be lost.
    is_over: bool,
}

impl LocalUpstream {
    pub(crate) fn new(room: LocalRoom) -> Self {
        Self { lost: room.owned.lost(), room: Arc::new(room), share: None, is_over: false }
    }

    /// The ownership.
    pub(crate) fn tenure(&self) -> Tenure {
        self.room.owned.tenure()
    }

    /// Whether this node still owns the room.
    pub(crate) fn is_current(&self) -> bool {
        !self.is_over && !self.room.is_elsewhere() && self.room.owned.is_current()
    }

    /// Marks the upstream as lost, because the room is in another shard.
    pub(crate) fn give_up(&mut self) {
        self.is_over = true;
    }

    /// Resolves when the ownership is over.
    pub(crate) async fn lost(&mut self) {
        if !self.is_over {
            (&mut self.lost).await;
            self.is_over = true;
        }
    }

    /// Joins and answers. The client's deliveries then serve the subscription.
    pub(super) async fn join(
        &mut self,
        client: &Client,
        join: &Join,
        past: Option<DeliveredFrom>,
        responder: Responder,
    ) -> Joining<Begun> {
        match subscribe(&self.room, client, join).await {
            Ok(_) if !self.is_current() => Err(responder),
            Ok((ok, subscription)) => {
                let begun = Begun::new(&ok, Served::Upstream);
                client.subscribe(responder, ok, subscription.with_past(past));
                Ok(Some(begun))
            }
            Err(error) if self.has_moved(&error, true).await => Err(responder),
            Err(error) => {
                responder.answer(Err(error));
                Ok(None)
            }
        }
    }

    /// As [`LocalRoom::has_moved`].
    pub(crate) async fn has_moved(&mut self, error: &Error, is_repeatable: bool) -> bool {
        self.room.has_moved(error, is_repeatable).await
    }

    /// Hands a publish to the shard. Waits while the shard's queue or the user's share of it is full, which holds up the client.
    pub(crate) async fn publish(&mut self, client: &Client, publish: Publish, answer: InFlight) {
        let identity = client.identity();
        if self.room.is_checked(&identity) {
            // Boxed, because an idle client's task is as large as its largest future.
            return Box::pin(publish_checked(&self.room, &identity, publish, answer)).await;
        }
        let (count, deadline, sequence) = (publish.messages.len(), answer.deadline, answer.sequence.clone());
        if self.share.is_none() {
            self.share = self.room.rooms.limiter.queue_share(self.room.owned.shard(), identity.user());
        }
        let place = OptionFuture::from(self.share.as_ref().map(|share| share.enter(&publish))).await;
        let create = self.room.options_if_missing(&identity, &publish);
        let command = self.room.publish_command(&identity, publish, create);
        let (room, trace) = (self.room.clone(), answer.trace.clone());
        let arrived = answer.arrived;
        let done = Completion::new(move |outcome| {
            drop(place);
            let outcome = outcome.map_err(|error| errors::unsubmitted(&error));
            answer.give(outcome.and_then(|outcome| room.published(outcome, count)).map(Reply::Publish));
        });
        self.room
            .propose(command, deadline, done.in_sequence(sequence).traced(trace).arrived_at(arrived))
            .await;
    }

    /// As [`LocalRoom::execute`].
    pub(crate) async fn execute(
        &mut self,
        client: &Client,
        command: Command,
        deadline: Deadline,
    ) -> Result<Reply, Error> {
        let executed =
            self.room.execute((&client.identity(), client.address()), command, deadline.reply).await;
        executed.map_err(|failure| failure.error)
    }

    /// The same for a read that may outlast this upstream.
    pub(super) fn read_detached(
        &self,
        client: &Client,
        command: Command,
        deadline: Deadline,
    ) -> BoxFuture<'static, Result<Reply, Error>> {
        let room = self.room.clone();
        let identity = client.identity();
        let address = client.address();
        Box::pin(async move {
            let executed = room.execute((&identity, address), command, deadline.reply).await;
            let reply = executed.map_err(|failure| failure.error)?;
            // This node may have been paused since it read.
            if room.owned.is_current() { Ok(reply) } else { Err(errors::no_owner()) }
        })
    }
}

/// Hands a publish to its room's checks.
async fn publish_checked(room: &Arc<LocalRoom>, identity: &Identity, publish: Publish, answer: InFlight) {
    let count = publish.messages.len();
    let create = room.options_if_missing(identity, &publish);
    let command = room.publish_command(identity, publish, create);
    let owner = room.clone();
    let waiter = Waiter {
        arrived: answer.arrived,
        deadline: answer.deadline,
        sequence: answer.sequence.clone(),
        trace: answer.trace.clone(),
        reply: Box::new(move |outcome: Result<Outcome, Error>| {
            answer.give(outcome.and_then(|outcome| owner.published(outcome, count)).map(Reply::Publish));
        }),
    };
    room.enter_checks(identity, command, waiter).await;
}

async fn subscribe(room: &LocalRoom, client: &Client, join: &Join) -> Result<(JoinOk, Subscription), Error> {
    // A node of ef52f7c sends such a join while it still replays the cluster's older formats.
    if client.is_relay && !is_served_by_owner(join) {
        return Err(errors::no_owner());
    }
    let identity = client.identity();
    let opened = Opened::of_join(room, &identity, join, &client.new_recipient()).await?;
    opened.serve_client(&identity, client.member(), join).await
}
