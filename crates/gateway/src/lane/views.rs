//! Watching views of a room's app. Each client has its own way to the room's owner, as for presence: a view may depend on who
//! watches. When the room moves the client is told so, and watches again.

use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_protocol::{Error, ErrorCode, Reply, RoomRef, Watch, WatchOk};
use roomkeeper_types::LifeId;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::conn::Conn;
use super::seat::{LocalSeat, Seat};
use super::watches::NewValue;
use super::{Lane, Ticket};
use crate::app::{ViewId, Viewer};
use crate::failure;
use crate::hub::Event;
use crate::metrics::Limit;

impl Lane {
    /// Answers with a view's value. Each new one follows, until the client ends the view or is told that the room has moved.
    pub(super) async fn begin_view(&mut self, watch: Watch, mut ticket: Ticket) {
        let deadline = self.hold(ticket.taken());
        let watch = Watch { room: RoomRef { life: watch.room.life.or(self.life), ..watch.room }, ..watch };
        let view = ViewId::new(&self.room, &watch);
        let most = match self.conn.is_measured_here() {
            true => self.conn.edge.config.max_watches_per_socket,
            // The relaying node limits its clients itself.
            false => usize::MAX,
        };
        let mut stale = None;
        loop {
            if self.leaving.is_some() {
                // The client was told where to go.
                return ticket.answer(Err(failure::no_owner()));
            }
            if let Err(error) = self.take_seat(stale, deadline).await {
                return ticket.answer(Err(error));
            }
            let Some(attempt) = self.conn.watches.begin(&view, most) else {
                self.conn.edge.metrics.limited(Limit::SocketWatches);
                let text = format!("too many views on one socket, which has at most {most}: end some first");
                return ticket.answer(Err(Error::new(ErrorCode::RateLimited, text)));
            };
            let unanswered = match &mut self.seat {
                Some(Seat::Local(seat)) => seat.begin_view(&self.conn, &view, watch.room.life, ticket).await,
                Some(Seat::Remote(seat)) => return seat.begin_view(view, attempt, watch, ticket).await,
                None => Some(ticket),
            };
            let Some(unanswered) = unanswered else { return };
            self.conn.watches.end(&view);
            if Instant::now() >= deadline {
                return unanswered.answer(Err(failure::no_owner()));
            }
            // Wait for the next owner.
            ticket = unanswered;
            stale = self.seat.as_ref().map(Seat::tenure);
            Box::pin(self.lose()).await;
        }
    }

    /// Ends a view, and answers. Nothing of it follows.
    pub(super) fn end_view(&mut self, watch: &Watch, ticket: Ticket) {
        let view = ViewId::new(&self.room, watch);
        self.conn.watches.end(&view);
        if let Some(seat) = &self.seat {
            seat.end_views(vec![view]);
        }
        ticket.answer(Ok(Reply::Unwatch));
    }

    /// Ends all views of the room, which came by `seat`. Returns whether there were any.
    pub(super) fn end_views(&self, seat: &Seat) -> bool {
        let views = self.conn.watches.end_all(&self.room);
        let has_any = !views.is_empty();
        seat.end_views(views);
        has_any
    }
}

impl LocalSeat {
    /// Shows a view of this room to a client from now on. Creates the room as a join does. Returns the ticket unanswered if the
    /// ownership is over, so that the next owner can be asked.
    async fn begin_view(
        &mut self,
        conn: &Arc<Conn>,
        view: &Arc<ViewId>,
        life: Option<LifeId>,
        ticket: Ticket,
    ) -> Option<Ticket> {
        let room = self.room.clone();
        if let Err(error) = room.open(&conn.identity(), life).await {
            if self.has_moved(&error, true).await {
                return Some(ticket);
            }
            conn.watches.end(view);
            ticket.answer(Err(error));
            return None;
        }
        let (answered, outcome) = oneshot::channel();
        let (to, its_view) = (conn.clone(), view.clone());
        // Answered where the value comes from, before the next one can.
        let first = move |value: Result<Bytes, Error>| {
            let unanswered = match value {
                Err(error) if error.code == ErrorCode::Unavailable => Some((error, ticket)),
                value => {
                    if value.is_err() {
                        to.watches.end(&its_view);
                    }
                    ticket.answer(value.map(|value| Reply::Watch(WatchOk { value })));
                    None
                }
            };
            // If nobody waits for it, the ticket answers itself.
            drop(answered.send(unanswered));
        };
        let (to, its_view, owned) = (Arc::downgrade(conn), view.clone(), room.owned.clone());
        let show = move |event: Arc<Event>| {
            if let Some(conn) = to.upgrade() {
                conn.show(&its_view, NewValue { event, owned: Some(owned.clone()) });
            }
        };
        let viewer = Viewer { user: conn.user(), first: Box::new(first), show: Arc::new(show) };
        let most = room.edge.config.max_watches_per_room;
        match room.edge.apps.watch(&room.owned, view.clone(), viewer, most) {
            Some(watching) => conn.watches.hold(view, watching),
            None => room.edge.metrics.limited(Limit::RoomWatches),
        }
        // Dropped: the ticket has answered.
        let (error, ticket) = outcome.await.ok().flatten()?;
        if self.has_moved(&error, true).await {
            return Some(ticket);
        }
        conn.watches.end(view);
        ticket.answer(Err(error));
        None
    }
}
