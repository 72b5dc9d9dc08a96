//! Takes a client's requests as fast as its limits allow.

use std::sync::Arc;

use futures::StreamExt;
use futures::stream::BoxStream;
use roomkeeper_limits::units::units;
use roomkeeper_protocol::{Command, ReplySize, Request};
use roomkeeper_types::RoomName;
use tokio::time::Instant;

use super::{Ended, Received, Refusal, summaries};
use crate::client::{Claim, Client, PublishLoad, Responder};
use crate::limits::Step;

/// The requests that a transport has decoded.
pub(super) type Requests<'r> = BoxStream<'r, Result<Received, Refusal>>;

/// The requests of one client.
pub(super) struct Inbox<'c> {
    requests: Requests<'c>,
    client: &'c Arc<Client>,
    /// Read, but not admitted yet.
    parked: Option<Received>,
    step: Step,
}

impl<'c> Inbox<'c> {
    pub(super) fn new(requests: Requests<'c>, client: &'c Arc<Client>) -> Self {
        Self { requests, client, parked: None, step: Step::default() }
    }

    /// The next command, once its units are free. Until then nothing more is read, which holds up a client that does not read its
    /// replies. Answers frames that are not commands, and commands that exceed a rate. Cancel-safe.
    pub(super) async fn next(&mut self) -> Result<(Command, Responder), Ended> {
        loop {
            // Before the step's last command runs. Otherwise each of a user's idle connections could run a large one at once.
            if self.step.is_over() {
                // Boxed, because an idle client's task is as large as its largest future.
                Box::pin(self.client.node.turns.take(self.client.user(), &mut self.step)).await;
            }
            if let Some(Received { request, bytes, .. }) = &self.parked {
                let command = request.as_ref().ok().map(|request| &request.command);
                let reply = command.map_or(ReplySize::Short, |command| command.properties().reply);
                let parts = command.map_or(0, summaries::units);
                let publish =
                    command.and_then(|command| publish_load(command, *bytes, self.client.only_room()));
                let claim = self.client.admit(units(*bytes, reply, parts), publish).await;
                if let Some(admitted) = self.parked.take().and_then(|it| self.limit(it, reply, claim)) {
                    return Ok(admitted);
                }
            }
            match self.requests.next().await.ok_or(Ended::Gone)? {
                Ok(received) => self.park(received),
                Err(refusal) => {
                    self.client.refuse(refusal);
                    return Err(Ended::Closing);
                }
            }
        }
    }

    fn park(&mut self, received: Received) {
        let messages = received.request.as_ref().map_or(0, |request| request.command.properties().messages);
        self.step.count(messages, received.bytes, Instant::now());
        self.parked = Some(received);
    }

    /// The command of a frame that has its units. `None`: it is not a command, or exceeds a limit, and is answered.
    fn limit(&self, received: Received, reply: ReplySize, claim: Claim) -> Option<(Command, Responder)> {
        let now = Instant::now();
        let client = self.client;
        let responder = |id, kind| Responder::new(id, (kind, now), client.clone(), claim.with_reply(reply));
        let within_rates = if received.is_metered { client.check_rates(received.bytes, now) } else { Ok(()) };
        match (received.request, within_rates) {
            (Ok(Request { id, command }), Ok(())) => {
                let responder = responder(id, Some(command.kind()));
                Some((command, responder))
            }
            (Ok(Request { id, command }), Err(exceeded)) => {
                responder(id, Some(command.kind())).answer(Err(exceeded.into()));
                None
            }
            (Err(unreadable), _) => {
                responder(unreadable.id, None).answer(Err(unreadable.error));
                None
            }
        }
    }
}

/// `None` for other commands, and for a publish without a room, which is refused.
fn publish_load<'c>(
    command: &'c Command,
    bytes: usize,
    bound: Option<&'c RoomName>,
) -> Option<PublishLoad<'c>> {
    let Command::Publish(publish) = command else { return None };
    let room = bound.or(publish.room.room.as_ref())?;
    Some(PublishLoad { room, cost: roomkeeper_fair::cost(publish.messages.len(), bytes) })
}
