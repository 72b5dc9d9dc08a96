//! Where a pipeline's commands go: to a room of this node, or to the room's owner through a channel.

use std::sync::Arc;

use futures::future::{BoxFuture, OptionFuture};
use roomkeeper_protocol::{Command, Error, From, Isolation, Join, JoinOk, OwnerHint, Publish, Reply, Seen};
use roomkeeper_room::CursorId;
use roomkeeper_room::read::RoomInfo;
use roomkeeper_types::{Access, Action, Offset, RoomName};

use super::client::{Client, Outgoing};
use super::remote::{RemoteUpstream, is_served_by_owner};
use super::window::{InFlight, Responder};
use crate::app_runtime::ViewId;
use crate::call::Deadline;
use crate::errors;
use crate::fanout::{Full, MemberId, Membership, Subscriber, Waiter};
use crate::host::{Completion, Tenure};
use crate::limits::QueueShare;
use crate::local::{LocalRoom, Span, open_holds};
use crate::metrics::ServedBy;
use crate::subscription::{Attendance, Credit, DeliveredFrom, Events, PAGE_BYTES, Source, Subscription};
use crate::visibility::Reader;

/// Where a pipeline's commands go.
pub(crate) enum Upstream {
    /// This node owns the room.
    Local(LocalUpstream),
    /// Another one does.
    Remote(RemoteUpstream),
}

/// What a join is for.
pub(crate) enum Start {
    /// The client has asked for a subscription.
    New {
        /// Where an earlier subscription on this connection began.
        past: Option<DeliveredFrom>,
        /// Kept until the subscription ends.
        alive: Arc<()>,
    },
    /// The node continues the client's subscription under a new owner.
    Resumed,
}

impl Start {
    /// Hands the result of the join to the client's deliveries.
    pub(super) fn serve(self, subscription: Subscription) -> Outgoing {
        match self {
            Self::New { past, alive } => {
                Outgoing::Subscribe(Box::new(subscription.with_past(past).keeping(alive)))
            }
            Self::Resumed => Outgoing::Resume(Box::new(subscription)),
        }
    }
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

    /// Passes on what the client has received, and whether it is present.
    pub(crate) async fn beat(&mut self, client: &Client, room: &RoomName, seen: Seen) {
        match self {
            Self::Local(_) => client.send(Outgoing::Beat(room.clone(), Box::new(seen))),
            Self::Remote(upstream) => upstream.beat(seen).await,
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

    /// Joins and answers; the client's deliveries then serve the subscription. Returns from where it delivers, or `None` if the join was
    /// refused. Returns the responder unanswered if the ownership is over, so that the next owner can be asked.
    pub(crate) async fn join(
        &mut self,
        client: &Arc<Client>,
        join: Join,
        start: Start,
        responder: Responder,
    ) -> Result<Option<DeliveredFrom>, Responder> {
        match subscribe(&self.room, client, &join).await {
            Ok(_) if !self.is_current() => Err(responder),
            Ok((ok, subscription)) => {
                let handed = DeliveredFrom { life: ok.life, from: ok.from };
                if matches!(start, Start::New { .. }) {
                    // First, so that only messages of the new subscription follow the reply.
                    client.send(Outgoing::Unsubscribe(self.room.name.clone()));
                }
                responder.answer(Ok(Reply::Join(ok)));
                client.send(start.serve(subscription));
                Ok(Some(handed))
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
        let (count, deadline, sequence) = (publish.messages.len(), answer.deadline, answer.sequence.clone());
        let identity = client.identity();
        if self.share.is_none() {
            self.share = self.room.rooms.limiter.queue_share(self.room.owned.shard(), identity.user());
        }
        let place = OptionFuture::from(self.share.as_ref().map(|share| share.enter(&publish))).await;
        let create = self.room.options_if_missing(&identity, &publish);
        let command = self.room.publish_command(&identity, publish, create);
        let (room, trace) = (self.room.clone(), answer.trace.clone());
        let done = Completion::new(move |outcome| {
            drop(place);
            let outcome = outcome.map_err(|error| errors::unsubmitted(&error));
            answer.give(outcome.and_then(|outcome| room.published(outcome, count)).map(Reply::Publish));
        });
        self.room.propose(command, deadline, done.in_sequence(sequence).traced(trace)).await;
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
}

/// What a subscriber gets from the room's owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    /// Events, and messages as far as its credit goes.
    Reader,
    /// Nothing: it is another node's client, and that node's mirror serves it. The owner only counts it as a member.
    Member,
    /// Messages, signals and presence, for all clients of another node.
    Mirror,
    /// Messages for all clients of a node in a mixed cluster. Each of them is a `Reader` without credit.
    ReleasedMirror,
}

impl Role {
    fn of(client: &Client, join: &Join) -> Self {
        if !client.is_relay || is_served_by_owner(join, client.is_linked) {
            return Self::Reader;
        }
        // A node joins for a client without credit, and for its mirror without a limit.
        match join.credit {
            Some(_) if client.is_linked => Self::Member,
            Some(_) => Self::Reader,
            None if client.is_linked => Self::Mirror,
            None => Self::ReleasedMirror,
        }
    }
}

async fn subscribe(
    room: &LocalRoom,
    client: &Arc<Client>,
    join: &Join,
) -> Result<(JoinOk, Subscription), Error> {
    let identity = client.identity();
    let life = match join.from {
        // The client resumes, so it does not mean a new room.
        From::Offset(from) | From::Range(from, _) if from > Offset::FIRST => {
            room.info(join.room.life).await?.life
        }
        _ => room.open(&identity, join.room.life).await?.life,
    };
    let id = client.next_subscription();
    let waiter = Waiter::new(id, client.ready.clone());
    let subscriber = room.rooms.hub.subscribe(&room.name, life, waiter.clone());
    let role = Role::of(client, join);
    let event_waiter = || Waiter::new(id, client.ready.clone());
    let mut events = match role {
        Role::Reader | Role::Mirror => Some(Events::new(&subscriber, event_waiter(), join.isolation)),
        Role::Member => {
            subscriber.make_absent();
            Some(Events::silent(event_waiter()))
        }
        Role::ReleasedMirror => None,
    };
    // `open` saw everything acked before the join. These rows have what was applied before the registration, and the
    // feed has what is applied after it.
    let view = room.owned.view();
    let visible = room.visible_in(&view, &identity, &[Action::Subscribe], Some(life)).await?;
    let info = &visible.info;
    subscriber.reached(info.next);
    let cursor = match &join.consumer {
        Some(consumer) => {
            let id = CursorId { user: client.user(), consumer: consumer.clone() };
            Some(room.cursor_in(&view, info, &id).await?)
        }
        None => None,
    };
    let current = room.describe(&view, info.clone()).await?;
    let committed = cursor.map(|cursor| cursor.committed);
    let span = Span::of_consumer(join.from, info.first, info.next, committed)?;
    // Clients are members unless they say otherwise, but hear of others only if they ask.
    let attendance = match role {
        _ if !info.options.presence => None,
        Role::Reader | Role::Member if join.presence != Some(false) => {
            let counted = Attendance::counted(&subscriber, enter_presence(room, info, client));
            Some(counted.map_err(|full| errors::room_full(&full))?)
        }
        Role::Mirror => {
            subscriber.count_members(room.counting(info));
            Some(Attendance::Mirror)
        }
        Role::Reader | Role::Member | Role::ReleasedMirror => None,
    };
    if let Some(attendance) = attendance {
        let is_wanted = role == Role::Mirror || join.presence == Some(true);
        events = events.map(|events| events.with_presence(attendance, is_wanted));
    }
    let members = room.member_count(&visible);
    let ok = JoinOk {
        room: room.name.clone(),
        owner: room.rooms.host.identity().node,
        epoch: room.owned.epoch(),
        life,
        first: info.first,
        next: info.next,
        from: span.from,
        since: (info.options.access == Access::Granted).then_some(visible.visibility.since.0),
        actions: Reader::new(&identity, &room.name)
            .needs_grant(info.options.access)
            .then_some(visible.visibility.grant),
        current: Some(Box::new(current)),
        retain_ms: info.options.retain_ms,
        members,
        committed,
        unread: cursor.map(|cursor| cursor.unread),
    };
    let source = Source::Local(room.owned.clone());
    let credit = join.credit.map(|ahead| Credit::new(ahead, span.from, join.consumer.clone()));
    let mut subscription = Subscription::new(id, subscriber, waiter, source, (&ok, span.to), &identity)
        .with_credit(credit)
        .skipping_items(join.skip_items);
    if let Some(mut events) = events {
        if join.isolation == Isolation::Uncommitted {
            let name = room.name.clone();
            let read = move || open_holds(&view, (&name, life), None, PAGE_BYTES);
            events.read_open(room.wait_for_rows(read).await?);
        }
        subscription = subscription.with_events(events, &ok);
    }
    Ok((ok, subscription))
}

/// Returns a function that makes the client a member of the room.
fn enter_presence(
    room: &LocalRoom,
    info: &RoomInfo,
    client: &Client,
) -> impl Fn(&Subscriber) -> Result<Membership, Full> + Send + use<> {
    let id = MemberId { user: client.user(), device: client.device() };
    let max = info.options.max_members;
    let (counting, now) = (room.counting(info), client.rooms.access.now());
    move |subscriber| subscriber.enter(id.clone(), counting, now, max)
}
