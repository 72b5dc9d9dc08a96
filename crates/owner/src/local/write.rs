//! Submits commands to the shard's log, and turns a publish into such a command.

use bytes::Bytes;
use roomkeeper_auth::Identity;
use roomkeeper_protocol::{self as protocol, Data, Error, ErrorCode, Publish, PublishOk};
use roomkeeper_relay::Failure;
use roomkeeper_room::{
    Command, Hold as HoldEntry, NewMessage as NewEntry, Outcome, Payload, PayloadKind,
    Publish as PublishEntry, Refusal, RoomOptions,
};
use roomkeeper_types::{LifeId, MessageId, Via};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::LocalRoom;
use crate::customers::Reservation;
use crate::errors;
use crate::host::{Completion, SubmitError};

/// A publish of these JSON events.
pub fn publish_of(events: impl IntoIterator<Item = (MessageId, Bytes)>, life: Option<LifeId>) -> Publish {
    let message =
        |(id, event)| protocol::NewMessage { id, data: Data::Json(event), sent: None, attributes: None };
    let messages = events.into_iter().map(message).collect();
    Publish {
        room: protocol::RoomRef { room: None, life },
        messages,
        expect: None,
        hold_ms: None,
        timeout_ms: None,
    }
}

impl LocalRoom {
    /// Publishes, and waits for the outcome until `deadline`.
    ///
    /// # Errors
    /// As the command `publish`.
    pub async fn publish(
        &self,
        identity: &Identity,
        publish: Publish,
        deadline: Instant,
    ) -> Result<PublishOk, Failure> {
        let create = self.options_if_missing(identity, &publish);
        self.publish_creating(identity, publish, create, deadline).await
    }

    /// The same, but a missing room is created if and only if there are options in `create`.
    ///
    /// # Errors
    /// As the command `publish`.
    pub async fn publish_creating(
        &self,
        identity: &Identity,
        publish: Publish,
        create: Option<RoomOptions>,
        deadline: Instant,
    ) -> Result<PublishOk, Failure> {
        let count = publish.messages.len();
        let room = self.clone().single();
        let admitted = self.admit_publish(identity, &publish, Instant::now(), None).await;
        let reservation = admitted.map_err(|denied| denied.error)?;
        let outcome = if self.is_checked(identity) {
            let command = self.publish_command(identity, publish, create);
            Box::pin(room.submit_to_checks(identity, command, deadline, reservation)).await?
        } else {
            let command = self.publish_command(identity, publish, create);
            room.submit_until(command, deadline, reservation).await?
        };
        let cause = match &outcome {
            Outcome::Refused(Refusal::Invalid { cause, .. }) => Some(*cause),
            _ => None,
        };
        self.published(outcome, count).map_err(|error| Failure { error, cause })
    }

    pub(super) async fn submit(&self, command: Command) -> Result<Outcome, Error> {
        self.submit_reserved(command, Reservation::default()).await
    }

    pub(super) async fn submit_reserved(
        &self,
        command: Command,
        reservation: Reservation,
    ) -> Result<Outcome, Error> {
        let deadline = Instant::now() + self.rooms.config().command_timeout;
        let room = self.clone().single();
        room.await_checks(deadline).await?;
        match room.submit_until(command, deadline, reservation).await {
            Ok(Outcome::Refused(refusal)) => Err(self.refused(&refusal)),
            other => other,
        }
    }

    /// Keeps `held` until the log has decided.
    pub(super) async fn submit_until(
        &self,
        command: Command,
        deadline: Instant,
        held: impl Send + 'static,
    ) -> Result<Outcome, Error> {
        let (done, outcome) = oneshot::channel();
        let turn = self.turn.clone();
        let ended = async {
            // After a timeout the receiver is gone, and the client was told that the outcome is unknown.
            let done = Completion::new(move |outcome| {
                drop(held);
                drop(turn);
                drop(done.send(outcome));
            });
            self.propose(command, deadline, done.traced(self.trace.clone()).arrived_at(self.arrival())).await;
            outcome.await
        };
        match tokio::time::timeout_at(deadline, ended).await {
            Ok(Ok(outcome)) => outcome.map_err(|error| errors::unsubmitted(&error)),
            Ok(Err(_)) => Err(errors::unsubmitted(&SubmitError::Unknown("it was dropped".to_owned()))),
            Err(_) => Err(errors::timed_out()),
        }
    }

    /// Hands a command to the shard's log; a publish goes through the room's app first, if there is one. Waits while the queue is full.
    /// After `deadline` the outcome is ignored.
    pub(crate) async fn propose(&self, command: Command, deadline: Instant, done: Completion) {
        done.trace().end_stage("route");
        self.propose_checked(command, deadline, done).await;
    }

    /// The part of [`LocalRoom::propose`] that follows the room's checks.
    pub(super) async fn propose_checked(&self, command: Command, deadline: Instant, done: Completion) {
        let (apps, has_no_app) = (&self.rooms.apps, &self.learned.has_no_app);
        if matches!(command, Command::Publish(_) | Command::Hold(_))
            && apps.may_have_app(&self.name, has_no_app)
        {
            apps.clone().propose((&self.owned, &self.name, has_no_app), command, deadline, done).await;
        } else {
            self.owned.submit(command, done).await;
        }
    }

    /// The log's form of a publish.
    pub(crate) fn publish_command(
        &self,
        identity: &Identity,
        publish: Publish,
        create: Option<RoomOptions>,
    ) -> Command {
        let messages = publish.messages.into_iter().map(|message| {
            let content = match message.data {
                Data::Json(bytes) => Payload { kind: PayloadKind::Json, bytes },
                Data::Binary(bytes) => Payload { kind: PayloadKind::Binary, bytes },
                // `validate` allows it only in a redaction.
                Data::Withheld => Payload::withheld(),
            };
            let payload = match message.attributes {
                Some(mut attributes) => {
                    // So `join` and older clients count a worker's stream once.
                    attributes.is_quiet |= attributes.is_part() && identity.via() == Via::Client;
                    Payload::with(&attributes, content)
                }
                None => content,
            };
            NewEntry { id: message.id, sent: message.sent, payload }
        });
        let (room, from, messages) = (self.name.clone(), identity.user().clone(), messages.collect());
        let (life, placed) = (publish.room.life, self.is_placed());
        match publish.hold_ms {
            Some(hold_ms) => Command::Hold(HoldEntry { room, life, from, messages, hold_ms, create, placed }),
            None => {
                let (expect, via, ran) = (publish.expect, identity.via(), None);
                Command::Publish(PublishEntry {
                    room,
                    life,
                    from,
                    messages,
                    expect,
                    create,
                    placed,
                    via,
                    is_exempt: self.is_exempt(identity),
                    ran,
                })
            }
        }
    }

    /// Turns the outcome of a publish of `messages` messages into its reply, and counts it.
    pub(crate) fn published(&self, outcome: Outcome, messages: usize) -> Result<PublishOk, Error> {
        let ok = match outcome {
            Outcome::Published { epoch, offsets, duplicates, answers, .. } => {
                let answer = |answer: Option<_>| answer.unwrap_or(Bytes::from_static(b"null"));
                let answers = answers.into_iter().map(answer).collect();
                let offsets = offsets.into_vec();
                let duplicates = duplicates.into_vec();
                PublishOk { epoch, offsets, duplicates, held: false, expires: None, answers }
            }
            Outcome::Held { epoch, expires, duplicate, .. } => PublishOk {
                epoch,
                offsets: Vec::new(),
                duplicates: vec![duplicate; messages],
                held: true,
                expires: Some(expires),
                answers: Vec::new(),
            },
            Outcome::Refused(refusal) => return Err(self.refused(&refusal)),
            other => return Err(unexpected(&other)),
        };
        self.rooms.metrics.published(&ok);
        Ok(ok)
    }
}

/// The error for an outcome that belongs to another command.
pub(crate) fn unexpected(outcome: &Outcome) -> Error {
    tracing::error!(?outcome, "a command had the outcome of another one");
    Error::new(ErrorCode::Internal, "the server mixed up the outcomes of two commands")
}
