//! A connection that is a channel of a shared socket. The socket's task looks after the token and the node.

use std::sync::Arc;

use roomkeeper_protocol::{Command, HelloOk, Reply, Request, ServerFrame};
use roomkeeper_types::RoomName;
use tokio::time::Instant;

use super::shared::{Channel, Delivery};
use super::{BATCH, Driver, Outcome};
use crate::{ConnectionState, Error};

impl Driver {
    /// Opens a channel, and serves it until it ends. An error is why it could not be opened, or was lost.
    pub(super) async fn run_channel(&mut self, room: RoomName) -> Result<Outcome, Error> {
        let slot = self.slot.get_or_insert_with(|| Arc::new(self.client.take_slot(room))).clone();
        let source = self.client.config().token.clone();
        let opening = async move {
            // Else an outbox would open a new user's room on the former user's socket.
            if let Some(source) = source {
                source.check().await?;
            }
            Channel::open(slot).await
        };
        let Some((mut channel, hello)) = self.connect(opening).await? else {
            return Ok(Outcome::Unneeded);
        };
        self.connected(None);
        self.show(ConnectionState::Online);
        loop {
            channel.send(|| self.next_request(&hello));
            if let Some(outcome) = self.perform() {
                return Ok(outcome);
            }
            if self.closing && !self.session.has_work() {
                return Ok(Outcome::Finished);
            }
            if self.outlet.is_full() {
                // Credit holds back only messages. To hold back the rest, the room needs a socket that it can stop reading.
                self.shares_socket = false;
                return Err(Error::disconnected("the shared socket", "the subscriber does not read"));
            }
            self.looks.set_busy(self.session.is_busy());
            tokio::select! {
                biased;
                now = self.looks.next(self.session.next_beat()) => self.session.tick(now),
                reader = self.outlet.changed() => self.read_by(reader),
                () = self.resend.ready(), if self.resend.is_waiting() => self.session.resume(),
                first = channel.next() => {
                    let arrived = first.into_iter().chain(std::iter::from_fn(|| channel.next_ready()));
                    if let Err(error) = self.delivered(arrived.take(BATCH)) {
                        return self.perform().ok_or(error);
                    }
                    self.take_ready();
                }
                taken = self.ops.recv_many(&mut self.taken, BATCH), if !self.closing => self.take(taken),
            }
        }
    }

    /// The session's next request. The reply to the socket's `hello` answers the session's.
    fn next_request(&mut self, hello: &HelloOk) -> Option<Request> {
        let now = Instant::now();
        let request = self.session.transmit(now)?.clone();
        if !matches!(request.command, Command::Hello(_)) {
            return Some(request);
        }
        self.session.received(ServerFrame::Reply(request.id, Ok(Reply::Hello(hello.clone()))), now);
        self.next_request(hello)
    }

    /// Passes deliveries to the session. An error ends the channel.
    fn delivered(&mut self, deliveries: impl Iterator<Item = Delivery>) -> Result<(), Error> {
        let now = Instant::now();
        for delivery in deliveries {
            match delivery {
                Delivery::Frame(frame) => self.session.received(frame, now),
                Delivery::Refused(id, error) => self.session.refuse(id, error),
                Delivery::NotRun => self.session.note_not_run(),
                Delivery::Lost(error) => return Err(error),
            }
        }
        Ok(())
    }
}
