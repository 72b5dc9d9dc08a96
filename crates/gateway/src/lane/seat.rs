//! Where a lane's commands go: to a room of this node, or to the room's owner through another socket.

use std::sync::Arc;

use futures::future::BoxFuture;
use roomkeeper_protocol::{Command, Error, Isolation, Join, JoinOk, OwnerHint, Publish, Reply, Seen};
use roomkeeper_room::CursorId;
use roomkeeper_room::read::RoomInfo;
use roomkeeper_types::{LifeId, RoomName};

use super::conn::{Conn, Outgoing};
use super::remote_seat::RemoteSeat;
use super::window::{Answer, Ticket};
use crate::app::ViewId;
use crate::failure;
use crate::host::{Completion, Tenure};
use crate::hub::{Full, MemberId, Membership, Subscriber, Waiter};
use crate::metrics::ServedBy;
use crate::room::{LocalRoom, Span, open_holds};
use crate::subscription::{Credit, Events, Handed, PAGE_BYTES, Source, Subscription};

/// Where a lane's commands go.
pub(crate) enum Seat {
    /// This node owns the room.
    Local(LocalSeat),
    /// Another one does.
    Remote(RemoteSeat),
}

impl Seat {
    /// The ownership that the seat depends on.
    pub(crate) fn tenure(&self) -> Tenure {
        match self {
            Self::Local(seat) => seat.tenure(),
            Self::Remote(seat) => seat.tenure(),
        }
    }

    /// The node that owns the room.
    pub(crate) fn owner(&self) -> ServedBy {
        match self {
            Self::Local(_) => ServedBy::Here,
            Self::Remote(seat) => ServedBy::Other(seat.owner()),
        }
    }

    /// Loses the seat, as the room is in another shard.
    pub(crate) fn give_up(&mut self) {
        match self {
            Self::Local(seat) => seat.give_up(),
            Self::Remote(seat) => seat.give_up(),
        }
    }

    /// Whether the seat is usable, as far as this node knows.
    pub(crate) fn is_current(&self) -> bool {
        match self {
            Self::Local(seat) => seat.is_current(),
            Self::Remote(seat) => seat.is_current(),
        }
    }

    /// Resolves when it is lost.
    pub(crate) async fn lost(&mut self) {
        match self {
            Self::Local(seat) => seat.lost().await,
            Self::Remote(seat) => seat.lost().await,
        }
    }

    /// Passes on what the client has received, and whether it is present.
    pub(crate) async fn beat(&mut self, conn: &Conn, room: &RoomName, seen: Seen) {
        match self {
            Self::Local(_) => conn.send(Outgoing::Beat(room.clone(), Box::new(seen))),
            Self::Remote(seat) => seat.beat(seen).await,
        }
    }

    /// What the former owner said about the new one.
    pub(crate) fn hint(&self) -> Option<OwnerHint> {
        match self {
            Self::Local(_) => None,
            Self::Remote(seat) => seat.hint(),
        }
    }

    /// Ends these views at the owner.
    pub(crate) fn end_views(&self, views: Vec<Arc<ViewId>>) {
        match self {
            // They have ended with what lets the client watch.
            Self::Local(_) => {}
            Self::Remote(seat) => views.iter().for_each(|view| seat.end_view(view)),
        }
    }

    /// Ends the subscription at the owner.
    pub(crate) fn abandon(&mut self) {
        match self {
            // The writer has ended the subscription.
            Self::Local(_) => {}
            Self::Remote(seat) => seat.abandon(),
        }
    }
}

/// The seat in a room that this node owns.
pub(crate) struct LocalSeat {
    /// Shared with publishes under way.
    pub(super) room: Arc<LocalRoom>,
    lost: BoxFuture<'static, ()>,
    /// Known to be lost.
    is_over: bool,
}

impl LocalSeat {
    pub(crate) fn new(room: LocalRoom) -> Self {
        Self { lost: room.owned.lost(), room: Arc::new(room), is_over: false }
    }

    /// The ownership.
    pub(crate) fn tenure(&self) -> Tenure {
        self.room.owned.tenure()
    }

    /// Whether this node still owns the room.
    pub(crate) fn is_current(&self) -> bool {
        !self.is_over && !self.room.is_elsewhere() && self.room.owned.is_current()
    }

    /// Loses the seat, as the room is in another shard.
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

    /// Joins and answers; the socket's writer then serves the subscription. `past` is where an earlier owner began to
    /// deliver. Returns from where this subscription delivers, or `None` if the join was refused. Returns the ticket
    /// unanswered if the ownership is over, so that the next owner can be asked.
    pub(crate) async fn join(
        &mut self,
        conn: &Arc<Conn>,
        join: Join,
        past: Option<Handed>,
        ticket: Ticket,
    ) -> Result<Option<Handed>, Ticket> {
        match subscribe(&self.room, conn, &join).await {
            Ok(_) if !self.is_current() => Err(ticket),
            Ok((ok, subscription)) => {
                let handed = Handed { life: ok.life, from: ok.from };
                // In this order, so that only messages of the new subscription follow the reply.
                conn.send(Outgoing::Unsubscribe(self.room.name.clone()));
                ticket.answer(Ok(Reply::Join(ok)));
                conn.send(Outgoing::Subscribe(Box::new(subscription.with_past(past))));
                Ok(Some(handed))
            }
            Err(error) if self.has_moved(&error, true).await => Err(ticket),
            Err(error) => {
                ticket.answer(Err(error));
                Ok(None)
            }
        }
    }

    /// As [`LocalRoom::has_moved`].
    pub(crate) async fn has_moved(&mut self, error: &Error, is_repeatable: bool) -> bool {
        self.room.has_moved(error, is_repeatable).await
    }

    /// Hands a publish to the shard. Waits while the shard's queue is full; the socket is not read meanwhile.
    pub(crate) async fn publish(
        &mut self,
        conn: &Conn,
        publish: Publish,
        life: Option<LifeId>,
        answer: Answer,
    ) {
        let (count, deadline, sequence) = (publish.messages.len(), answer.deadline, answer.sequence.clone());
        let command = self.room.publish_command(life, &conn.identity(), publish);
        let room = self.room.clone();
        let done = Completion::new(move |outcome| {
            let outcome = outcome.map_err(|error| failure::unsubmitted(&error));
            answer.give(room.published(outcome, count).map(Reply::Publish));
        });
        self.room.propose(command, deadline, done.in_sequence(sequence)).await;
    }

    /// Carries out a command that needs no socket.
    ///
    /// # Errors
    /// As the command.
    pub(crate) async fn ask(&mut self, conn: &Conn, command: Command) -> Result<Reply, Error> {
        self.room.carry_out(&conn.identity(), conn.address(), command).await
    }
}

async fn subscribe(room: &LocalRoom, conn: &Arc<Conn>, join: &Join) -> Result<(JoinOk, Subscription), Error> {
    let life = room.open(&conn.identity(), join.room.life).await?.life;
    let id = conn.next_subscription();
    let waiter = Waiter::new(id, conn.ready.clone());
    let subscriber = room.edge.hub.subscribe(&room.name, life, waiter.clone());
    // A node that follows the room for its clients gets messages only. Each client gets the rest through its own
    // socket to this node, whose join asks for no messages, or for held ones too.
    let follows = conn.relayed && join.credit.is_none() && join.isolation == Isolation::Committed;
    let mut events = (!follows).then(|| {
        let ear = Waiter::new(id, conn.ready.clone());
        Events::new(&subscriber, ear, join.isolation)
    });
    // `open` saw everything acked before the join. These rows have what was applied before the registration, and the
    // feed has what is applied after it.
    let view = room.owned.view();
    let info = room.find_in(&view, Some(life)).await?.ok_or_else(|| failure::not_found(&room.name))?;
    subscriber.reached(info.next);
    let cursor = match &join.consumer {
        Some(consumer) => {
            let id = CursorId { user: conn.user(), consumer: consumer.clone() };
            Some(room.cursor_in(&view, &info, &id).await?)
        }
        None => None,
    };
    let committed = cursor.map(|cursor| cursor.committed);
    let span = Span::of_consumer(join.from, info.first, info.next, committed)?;
    // Clients are members unless they say otherwise, but hear of others only if they ask.
    let counts = info.options.presence && join.presence != Some(false);
    if counts && let Some(listening) = events.take() {
        let enter = entrance(room, &info, conn);
        events = Some(
            listening
                .with_presence(&subscriber, join.presence == Some(true), enter)
                .map_err(|full| failure::room_full(&full))?,
        );
    }
    let members = room.member_count(&info);
    let ok = JoinOk {
        room: room.name.clone(),
        owner: room.edge.host.identity().node,
        epoch: room.owned.epoch(),
        life,
        first: info.first,
        next: info.next,
        from: span.from,
        members,
        committed,
        unread: cursor.map(|cursor| cursor.unread),
    };
    let source = Source::Local(room.owned.clone());
    let credit = join.credit.map(|ahead| Credit::new(ahead, span.from, join.consumer.clone()));
    let mut subscription = Subscription::new(id, subscriber, waiter, source, span).with_credit(credit);
    if let Some(mut events) = events {
        if join.isolation == Isolation::Uncommitted {
            let name = room.name.clone();
            let read = move || open_holds(&view, (&name, life), None, PAGE_BYTES);
            events.read_open(room.wait_for_rows(read).await?);
        }
        subscription = subscription.with_events(events);
    }
    Ok((ok, subscription))
}

/// How the client becomes a member of the room.
fn entrance(
    room: &LocalRoom,
    info: &RoomInfo,
    conn: &Conn,
) -> impl Fn(&Subscriber) -> Result<Membership, Full> + Send + use<> {
    let id = MemberId { user: conn.user(), device: conn.device() };
    let max = info.options.max_members;
    let (counting, now) = (room.counting(info), conn.edge.access.now());
    move |subscriber| subscriber.enter(id.clone(), counting, now, max)
}
