//! A command that arrives alone, without a lasting connection.

use std::net::IpAddr;
use std::sync::OnceLock;

use futures::future::BoxFuture;
use roomkeeper_auth::Identity;
use roomkeeper_host::errors;
use roomkeeper_limits::Charge;
use roomkeeper_protocol::{Command, Error, Reply, ReplySize, validate};
use roomkeeper_relay::Failure;
use roomkeeper_types::{RoomName, UserId};
use tokio::time::Instant;

use crate::local::LocalRoom;
use crate::rooms::Rooms;

/// A command that its sender may send. The transport brings it to the owner with [`Rooms::call`].
pub struct SingleCommand {
    identity: Identity,
    command: Command,
    charge: OnceLock<Charge>,
}

impl SingleCommand {
    /// Authorises and validates a command. `room` is `None` for a command across rooms.
    ///
    /// # Errors
    /// `forbidden`, `bad_request`, `too_large`, `rate_limited`.
    pub fn accept(
        rooms: &Rooms,
        identity: Identity,
        command: Command,
        room: Option<&RoomName>,
    ) -> Result<Self, Error> {
        roomkeeper_identity::check(&identity, &command, room)?;
        validate(&command, &rooms.config().limits)?;
        let accepted = Self { identity, command, charge: OnceLock::new() };
        // A room's command reserves when it runs. Before that, many may queue for a frozen owner.
        if room.is_none() {
            accepted.reserve_reply(rooms)?;
        }
        Ok(accepted)
    }

    /// Reserves memory for the reply, unless an earlier attempt has.
    fn reserve_reply(&self, rooms: &Rooms) -> Result<(), Error> {
        let user = self.identity.user();
        let charge = match self.command.properties().reply {
            ReplySize::Short => return Ok(()),
            _ if self.charge.get().is_some() => return Ok(()),
            ReplySize::Varying => rooms.limiter.unread(user, 0),
            ReplySize::Page => rooms.limiter.reply(user),
        };
        let charge =
            charge.map_err(Error::from).inspect_err(|error| rooms.customers.note_error(user, error))?;
        self.charge.get_or_init(|| charge);
        Ok(())
    }

    /// The command.
    #[must_use]
    pub fn command(&self) -> &Command {
        &self.command
    }

    /// Runs the command at its room's owner. `address` is the client's, unless another node relays for it.
    ///
    /// # Errors
    /// As the command.
    pub fn run(
        &self,
        room: LocalRoom,
        address: Option<IpAddr>,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Reply, Failure>> {
        // Boxed, so that transports do not compile every command again.
        Box::pin(self.execute(room, address, deadline))
    }

    async fn execute(
        &self,
        room: LocalRoom,
        address: Option<IpAddr>,
        deadline: Instant,
    ) -> Result<Reply, Failure> {
        // The command may have waited long, also at a former owner.
        if room.rooms.access.is_revoked(&self.identity) {
            return Err(errors::revoked_meanwhile().into());
        }
        self.reserve_reply(&room.rooms)?;
        let room = room.single();
        let reply = room.execute((&self.identity, address), self.command.clone(), deadline).await;
        reply.inspect_err(|failure| room.rooms.customers.note_error(self.identity.user(), &failure.error))
    }

    /// The encoded reply. A long one counts against the node's budget until the last copy of its bytes is dropped.
    #[must_use]
    pub fn hold_reply(self, reply: bytes::Bytes) -> bytes::Bytes {
        match self.charge.into_inner() {
            Some(charge) => charge.hold(reply),
            None => reply,
        }
    }
}

impl Rooms {
    /// Counts the messages of a request against its user's rate. Only the node that the client has asked does so.
    ///
    /// # Errors
    /// `rate_limited`.
    pub fn charge_request(&self, user: &UserId, messages: usize) -> Result<(), Error> {
        if messages == 0 {
            return Ok(());
        }
        let charged = self.limiter.charge_sender(None, user, messages, Instant::now()).map_err(Error::from);
        charged.inspect_err(|error| self.customers.note_error(user, error))
    }
}
