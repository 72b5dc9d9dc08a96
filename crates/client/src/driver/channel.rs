//! A connection that is a channel of a shared socket. The socket's task looks after the token and the node.

use std::sync::Arc;

use roomkeeper_protocol::{Command, HelloOk, Reply, Request, ServerFrame};
use roomkeeper_types::RoomName;
use tokio::time::Instant;

use super::shared::{Channel, Delivery, Slot, Verdict};
use super::{BATCH, Driver, Outcome};
use crate::{ConnectionState, Error};

impl Driver {
    /// Opens a channel, and serves it until it ends. An error is why it could not be opened, or was lost.
    pub(super) async fn run_channel(&mut self, room: RoomName) -> Result<Outcome, Error> {
        let slot = self.slot.get_or_insert_with(|| Arc::new(self.client.take_slot(room))).clone();
        let source = self.client.config().token.clone();
        let opening = async {
            // Else an outbox would open a new user's room on the former user's socket.
            if let Some(source) = source {
                source.check().await?;
            }
            Channel::open(slot.clone()).await
        };
        let Some((mut channel, hello)) = self.connect(opening).await? else {
            return Ok(Outcome::Unneeded);
        };
        self.connected(None);
        self.show(ConnectionState::Online);
        loop {
            if !self.recheck.is_pending() {
                channel.send(|| self.next_request(&hello));
            }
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
                verdict = self.recheck.verdict(), if channel.is_drained() => self.settle_refusals(verdict)?,
                first = channel.next() => {
                    let arrived = first.into_iter().chain(std::iter::from_fn(|| channel.next_ready()));
                    if let Err(error) = self.delivered(arrived.take(BATCH), &slot) {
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
    fn delivered(&mut self, deliveries: impl Iterator<Item = Delivery>, slot: &Slot) -> Result<(), Error> {
        let now = Instant::now();
        for delivery in deliveries {
            match delivery {
                Delivery::Frame(frame) => {
                    if let Some(frame) = self.unless_withheld(frame, slot) {
                        self.session.received(frame, now);
                    }
                }
                Delivery::Refused(id, error) => self.session.refuse(id, error),
                Delivery::NotRun => self.session.note_not_run(),
                Delivery::Lost(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn unless_withheld(&mut self, frame: ServerFrame, slot: &Slot) -> Option<ServerFrame> {
        let ServerFrame::Reply(id, _) = &frame else { return Some(frame) };
        let Some(kind) = self.session.kind_of(*id) else { return Some(frame) };
        self.recheck.filter(kind, frame, &self.client, slot)
    }

    /// Passes the withheld refusals to the session, or ends the channel with an error, so that the next one repeats their commands.
    fn settle_refusals(&mut self, verdict: Verdict) -> Result<(), Error> {
        let cause = match verdict {
            Verdict::Outdated => {
                self.slot = None;
                Error::disconnected("the shared socket", "its token is outdated")
            }
            // A room that does not work yet waits for the source. One that works keeps its channel.
            Verdict::Unknown(error) if !self.session.is_healthy() => error,
            Verdict::Unknown(_) | Verdict::Final => {
                let now = Instant::now();
                self.recheck.release().for_each(|refusal| self.session.received(refusal, now));
                return Ok(());
            }
        };
        self.session.note_not_run();
        Err(cause)
    }
}
