//! How a lane finds its room's owner, and goes on when the room moves.
//!
//! The client is told where to go on. Publishes under way go to the next owner from here, in their order: a planned move
//! costs no publish its outcome. A room socket stays open for that, and a little longer for what its client sent before it
//! heard of the move.

use std::time::Duration;

use roomkeeper_protocol::{Command, Error, OwnerHint, Placement, Push};
use roomkeeper_types::RoomName;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::conn::{Conn, Outgoing};
use super::remote_seat::Upstreams;
use super::seat::{LocalSeat, Seat};
use super::window::Ticket;
use super::{Flow, Lane};
use crate::failure;
use crate::host::{Owner, Route, Tenure};
use crate::room::{LocalRoom, check_proofs_enabled};
use crate::route::{OWNERSHIP_ENDS, route_after};

impl Lane {
    /// Finds a seat, if the lane has none.
    ///
    /// # Errors
    /// `unavailable`: the room has no owner that can be reached before `deadline`.
    pub(crate) async fn take_seat(&mut self, stale: Option<Tenure>, deadline: Instant) -> Result<(), Error> {
        match self.seat {
            Some(_) => Ok(()),
            None => Box::pin(self.find_seat(stale, deadline)).await,
        }
    }

    async fn find_seat(&mut self, mut stale: Option<Tenure>, deadline: Instant) -> Result<(), Error> {
        let edge = self.conn.edge.clone();
        loop {
            let relayed = self.conn.relayed;
            let route = edge.whereabouts.route(&self.room, relayed, stale, deadline).await;
            let asked = route.tenure();
            let owner = match route {
                Route::Owned(owned) => {
                    let room = LocalRoom::new(edge, owned, self.room.clone());
                    self.seat = Some(Seat::Local(LocalSeat::new(room)));
                    return Ok(());
                }
                elsewhere if relayed => {
                    // Nothing is relayed twice: the relaying node learns whom to ask.
                    let hint = edge.owner_hint(&self.room, &elsewhere);
                    self.conn.push(Push::Moved(hint));
                    return Err(failure::not_owner(edge.host.identity().node));
                }
                Route::Elsewhere(owner) => owner,
                Route::Electing(_) => return Err(failure::no_owner()),
            };
            match self.reach(owner).await {
                Ok(()) => return Ok(()),
                // It may be stopped or gone: wait for the next owner.
                Err(_) if Instant::now() < deadline => stale = Some(asked),
                Err(error) => return Err(error),
            }
        }
    }

    /// Connects to another owner. Stops if the room gets a newer one, as a node that is stopped does not answer.
    async fn reach(&mut self, owner: Owner) -> Result<(), Error> {
        let host = self.conn.edge.host.clone();
        let (shard, epoch) = (owner.shard, owner.epoch);
        let upstreams = self.upstreams.get_or_insert_with(|| Upstreams::new(self.conn.clone()));
        let seat = tokio::select! {
            seat = upstreams.seat(&self.room, owner) => seat?,
            () = route_after(host.as_ref(), shard, epoch) => return Err(failure::no_owner()),
        };
        self.seat = Some(Seat::Remote(seat));
        Ok(())
    }
}

impl Lane {
    /// Before a `create` with a placement: puts the room on the shard it asks for, unless the room has one already,
    /// and gives up a seat in another shard. `None`: the command is answered.
    pub(crate) async fn place(
        &mut self,
        command: Command,
        ticket: Ticket,
        deadline: Instant,
    ) -> Option<(Command, Ticket)> {
        let (placement, proofs) = match &command {
            Command::Create(create) => (create.placement, create.options.proofs),
            _ => return Some((command, ticket)),
        };
        // The relaying node has done so.
        if self.conn.relayed {
            return Some((command, ticket));
        }
        // An owner of an older version would not see the option, and create a room without proofs.
        if proofs == Some(true)
            && let Err(error) = check_proofs_enabled(&self.conn.edge).await
        {
            ticket.answer(Err(error));
            return None;
        }
        if placement != Some(Placement::LeastLoaded) {
            return Some((command, ticket));
        }
        let shard = match self.conn.edge.whereabouts.place(&self.room, deadline).await {
            Ok(shard) => shard,
            Err(error) => {
                ticket.answer(Err(error));
                return None;
            }
        };
        if let Some(seat) = self.seat.as_mut().filter(|seat| seat.tenure().shard != shard) {
            if self.conn.single {
                self.create_elsewhere(command, ticket, deadline).await;
                return None;
            }
            seat.give_up();
            Box::pin(self.lose()).await;
        }
        Some((command, ticket))
    }

    /// Creates the room in its new shard. The client of a room socket gets the reply before it hears that its room
    /// has moved.
    async fn create_elsewhere(&mut self, command: Command, ticket: Ticket, deadline: Instant) {
        let here = self.seat.take();
        let mut answer = self.take_seat(None, deadline).await.map(drop);
        let there = std::mem::replace(&mut self.seat, here);
        let created = match (&mut answer, there) {
            (Ok(()), Some(Seat::Local(mut seat))) => seat.ask(&self.conn, command).await,
            (Ok(()), Some(Seat::Remote(mut seat))) => {
                let created = seat.call(command).await;
                seat.abandon();
                created
            }
            (Ok(()), None) => Err(failure::no_owner()),
            (Err(error), _) => Err(error.clone()),
        };
        ticket.answer(created);
        if let Some(seat) = &mut self.seat {
            seat.give_up();
        }
    }
}

/// How long to wait for the last outcomes of a lost ownership, and for the name of the new owner.
const LAST_WORD: Duration = Duration::from_millis(50);
/// How long a room socket stays open after `moved`.
const LINGER: Duration = Duration::from_millis(250);
/// How long to wait for the next owner once the node stops.
const STOPPING: Duration = Duration::from_secs(1);
/// Pause between two attempts to reach the next owner.
const RETRY: Duration = Duration::from_millis(50);

impl Lane {
    /// Gives the seat up: it is lost, or a publish was refused or has an unknown outcome. Tells the client where to
    /// go on, and hands publishes under way to the next owner, or answers them. [`Flow::End`]: the socket must be
    /// closed.
    pub(crate) async fn lose(&mut self) -> Flow {
        let Some(mut seat) = self.seat.take() else { return Flow::On };
        if matches!(seat, Seat::Remote(_)) && self.leaving.is_none() && self.is_unused() {
            // The next command finds the next owner.
            seat.abandon();
            return Flow::On;
        }
        let deadline = Instant::now() + LAST_WORD;
        if self.window.is_broken() && seat.is_current() {
            drop(timeout(OWNERSHIP_ENDS, seat.lost()).await);
        } else if !self.window.is_fenced() {
            // What was proposed in time may still be committed.
            drop(timeout_at(deadline, self.window.settled()).await);
        }
        let moved = !seat.is_current();
        let resend = moved && !self.conn.relayed;
        let under_way = self.window.first_deadline().is_some();
        let fenced = (self.window.is_fenced() || (under_way && !resend)) && !self.fence_told;
        self.fence_told |= fenced;
        self.arm(None);
        self.conn.send(Outgoing::Unsubscribe(self.room.clone()));
        let has_views = self.end_views(&seat);
        if self.leaving.is_none() && (self.joined || has_views || fenced || self.conn.single) {
            let hint = match seat.hint() {
                Some(hint) => hint,
                None => {
                    let stale = moved.then(|| seat.tenure());
                    find_owner(&self.conn, &self.room, stale, deadline).await
                }
            };
            self.conn.push(Push::Moved(hint));
        }
        self.joined = false;
        if !resend {
            // After `moved`, so that a relaying node brings them to the next owner.
            self.window.give_up();
        }
        seat.abandon();
        if let Seat::Remote(seat) = &seat
            && self.window.is_fenced()
        {
            // The client may start afresh with a leave, which does not reach the owner.
            seat.begin_anew();
        }
        if self.conn.single {
            if !resend {
                return Flow::End;
            }
            self.leaving.get_or_insert(Instant::now() + LINGER);
        }
        if resend && under_way {
            self.resend(seat.tenure()).await;
        }
        Flow::On
    }

    /// Hands publishes under way to the next owner. They end unknown if there is none before the first deadline.
    async fn resend(&mut self, former: Tenure) {
        let first = self.window.first_deadline().unwrap_or_else(Instant::now);
        let deadline = first.min(self.hold(Instant::now()));
        let stop = self.stop().clone();
        loop {
            let found = tokio::select! {
                found = self.take_seat(Some(former), deadline) => found,
                () = stopped_for(&stop, STOPPING) => Ok(()),
            };
            match found {
                Ok(()) => break,
                Err(error) if Instant::now() + RETRY < deadline => {
                    tracing::debug!(room = %self.room, %error, "the next owner is not reached yet");
                    sleep(RETRY).await;
                }
                Err(_) => break,
            }
        }
        match &mut self.seat {
            Some(Seat::Remote(seat)) => seat.begin_anew(),
            Some(Seat::Local(_)) => {}
            None => {
                self.window.give_up();
                if !std::mem::replace(&mut self.fence_told, true) && !self.conn.single {
                    let hint = find_owner(&self.conn, &self.room, Some(former), Instant::now()).await;
                    self.conn.push(Push::Moved(hint));
                }
                return;
            }
        }
        let next = self.window.first_deadline();
        self.arm(next);
        for (publish, answer) in self.window.again() {
            self.submit(publish, answer).await;
        }
    }
}

async fn stopped_for(stop: &CancellationToken, time: Duration) {
    stop.cancelled().await;
    sleep(time).await;
}

/// The room's owner as clients are told, waited for until `deadline`.
async fn find_owner(conn: &Conn, room: &RoomName, stale: Option<Tenure>, deadline: Instant) -> OwnerHint {
    let shard = conn.edge.whereabouts.find(room).await.shard;
    let stale = stale.filter(|stale| stale.shard == shard).map(|stale| stale.epoch);
    let route = conn.edge.host.wait_route(shard, stale, deadline).await;
    conn.edge.owner_hint(room, &route)
}
