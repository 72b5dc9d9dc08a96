//! The reply to one command, with all that the command holds until then.

use std::sync::Arc;

use roomkeeper_delivery::subscription::Grant;
use roomkeeper_delivery::views::ViewId;
use roomkeeper_host::errors;
use roomkeeper_host::metrics::{Asked, ServedBy};
use roomkeeper_limits::{REPLY_BYTES, Slot, reply_size};
use roomkeeper_owner::Respond;
use roomkeeper_protocol::{CommandId, CommandKind, Commit, Error, ErrorCode, Reply};
use roomkeeper_telemetry::Trace;
use roomkeeper_types::RoomName;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::outstanding::Retry;
use super::{Claim, Client, Echo, Outgoing};
use crate::limits::CheckedUnits;

/// Answers one command exactly once. If it is dropped, the answer is `unavailable`.
pub(crate) struct Responder {
    id: CommandId,
    /// `None`: the input was not a command.
    kind: Option<CommandKind>,
    taken: Instant,
    pub(crate) trace: Trace,
    /// Which node it went to.
    served_by: ServedBy,
    client: Arc<Client>,
    claim: Claim,
    /// Held until the reply, also while another node makes it.
    pub(crate) slot: Option<Arc<Slot>>,
    /// What a publish to a checked room holds until its reply.
    pub(crate) checked: Option<Box<CheckedUnits>>,
    /// Set while the command would go to the next owner if the present one did not run it.
    pub(crate) retry: Option<Box<Retry>>,
    answered: bool,
    /// Credit that a commit grants if it succeeds, and the room.
    credit: Option<(RoomName, Grant)>,
    /// Gets the reply in place of the client, if the node has made the command.
    internal: Option<InternalReply>,
}

type InternalReply = Box<dyn FnOnce(Result<Reply, Error>) + Send + Sync>;

impl Responder {
    /// For the command `id`, of this kind, that arrived at this time.
    pub(crate) fn new(
        id: CommandId,
        (kind, taken): (Option<CommandKind>, Instant),
        client: Arc<Client>,
        claim: Claim,
    ) -> Self {
        let is_publish = kind == Some(CommandKind::Publish);
        let trace = if is_publish { client.rooms.tracer().begin(taken, None) } else { Trace::default() };
        Self {
            id,
            kind,
            taken,
            trace,
            served_by: ServedBy::Nobody,
            client,
            claim,
            slot: None,
            checked: None,
            retry: None,
            answered: false,
            credit: None,
            internal: None,
        }
    }

    /// For a command that the node makes in the client's name. `done` gets the reply, and the client does not.
    pub(crate) fn internal(
        client: Arc<Client>,
        done: impl FnOnce(Result<Reply, Error>) + Send + Sync + 'static,
    ) -> Self {
        let mut responder = Self::new(0, (None, Instant::now()), client, Claim::default());
        responder.internal = Some(Box::new(done));
        responder
    }

    /// For one of the commands that this one stands for. It takes one of its units. `done` gets the reply, and the client does not.
    pub(crate) fn part(
        &mut self,
        kind: CommandKind,
        done: impl FnOnce(Result<Reply, Error>) + Send + Sync + 'static,
    ) -> Self {
        let mut part = Self::internal(self.client.clone(), done);
        part.kind = Some(kind);
        part.claim = self.claim.split_unit();
        part
    }

    /// Whether the node has made the command without a request of the client.
    pub(crate) fn is_internal(&self) -> bool {
        self.internal.is_some() && self.kind.is_none()
    }

    /// The units that the command takes of its connection.
    pub(crate) fn units(&self) -> u32 {
        let units = self.claim.units.as_ref().map_or(1, OwnedSemaphorePermit::num_permits);
        u32::try_from(units).unwrap_or(u32::MAX)
    }

    /// Frees a publish's place in the node's backlog, which other sockets need while this one waits for a check.
    pub(crate) fn leave_backlog(&mut self) {
        self.claim.backlog = None;
    }

    /// When the command arrived. Its timeouts count from then.
    pub(crate) fn taken(&self) -> Instant {
        self.taken
    }

    /// The command moves a cursor, by which the client's credit goes. What counts is how far this client asked to move it:
    /// the cursor may be further on, by a commit that this client does not know of.
    pub(crate) fn note_commit(&mut self, room: RoomName, commit: &Commit) {
        self.credit = Some((room, Grant::Committed(commit.consumer.clone(), commit.offset)));
    }

    /// The client will also get this publish's messages, from its subscription to the room.
    pub(crate) fn note_echo(&mut self, room: RoomName) {
        self.claim.echo = Some(Echo { room, _unacked: self.client.echoes.clone() });
    }

    /// Notes which owner the command goes to.
    pub(crate) fn note_owner(&mut self, owner: ServedBy) {
        self.served_by = owner;
    }

    /// Holds the units for the first value of a view until the reply is written.
    pub(crate) fn reserve_value(&mut self, units: Option<OwnedSemaphorePermit>) {
        self.claim.value_units = units;
    }

    /// Ends a page's wait, and charges the client for the longest page until the reply is made.
    ///
    /// # Errors
    /// The token was revoked during the wait, or too much is unread.
    pub(crate) fn begin_page(&mut self) -> Result<(), Error> {
        if self.client.is_revoked() {
            return Err(errors::revoked_meanwhile());
        }
        self.claim.add_charge(self.client.charge(REPLY_BYTES)?);
        Ok(())
    }

    /// Charges the client for the first value of a view.
    ///
    /// # Errors
    /// `rate_limited`: too much is unread. The view must end.
    pub(crate) fn charge_value(&mut self, reply: Reply) -> Result<Reply, Error> {
        self.claim.add_charge(self.client.charge(reply_size(&reply))?);
        Ok(reply)
    }

    /// Keeps later values of a view behind this reply to its `watch`. An internal reply becomes a push, which keeps the order by itself.
    pub(crate) fn supersede(&self, view: &ViewId) {
        if self.internal.is_none() {
            self.client.watches.supersede(view);
        }
    }

    /// Queues the reply, or returns the command to its pipeline if a former owner has not run it.
    pub(crate) fn answer(mut self, result: Result<Reply, Error>) {
        match self.retry.take_if(|_| result.as_ref().is_err_and(errors::was_not_run)) {
            Some(retry) => retry.give_back(self),
            None => self.send(result),
        }
    }

    fn send(&mut self, result: Result<Reply, Error>) {
        self.answered = true;
        self.checked = None;
        if let Some(done) = self.internal.take() {
            return done(result);
        }
        let metrics = self.client.rooms.metrics();
        let asked = self.kind.map_or(Asked::Unreadable, Asked::Command);
        metrics.answered(asked, result.as_ref().err());
        if let Err(error) = &result {
            self.client.note_error(error);
            if !self.client.is_gone() {
                metrics.failures.note(asked, error, self.taken.elapsed());
            }
        }
        if self.kind == Some(CommandKind::Publish) {
            metrics.publish_took(self.served_by, self.taken.elapsed());
            self.served_by.note_in(&self.trace);
            self.trace.finish(result.as_ref().err().map(|error| error.code.name()));
        }
        if let Some(socket) = &self.client.room_socket {
            socket.note_reply(self.kind, &result);
        }
        // A signal without an id gets no reply, even if it fails.
        if self.id == 0 && self.kind == Some(CommandKind::Signal) {
            return;
        }
        let granted = self.credit.take().filter(|_| result.is_ok());
        let mut claim = std::mem::take(&mut self.claim);
        claim.settle(&result);
        self.client.send(Outgoing::Reply(self.id, Box::new(result), claim));
        // After the reply, and before the messages that it lets through.
        if let Some((room, grant)) = granted {
            self.client.send(Outgoing::Grant(room, grant));
        }
    }
}

impl Respond for Responder {
    const FOLLOWS_ROOM: bool = true;

    fn respond(self, reply: Result<Reply, Error>) {
        self.answer(reply);
    }

    /// A search must not keep other reads out while it waits.
    fn detach(&mut self) {
        self.slot = None;
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        if !self.answered {
            self.send(Err(Error::new(ErrorCode::Unavailable, "the command was given up; send it again")));
        }
    }
}
