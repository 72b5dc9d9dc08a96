//! Submits commands to the shard's log, and turns a publish into such a command.

use bytes::Bytes;
use futures::FutureExt;
use roomkeeper_auth::Identity;
use roomkeeper_host::window::Proposal;
use roomkeeper_host::{Completion, Sequence, SubmitError, errors};
use roomkeeper_limits::Admitted;
use roomkeeper_limits::customers::Reservation;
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
use super::checked::Waiter;
use super::limits::Charging;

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

    /// Like `publish`, but a missing room is created if and only if there are options in `create`.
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
        let proposal = Proposal {
            arrived: self.arrival(),
            deadline,
            sequence: Sequence::default(),
            trace: self.trace.clone(),
            is_resent: false,
        };
        let (sender, outcome) = oneshot::channel();
        let done = move |outcome| drop(sender.send(outcome));
        let submitting = self.submit_publish(identity, publish, create, proposal, done);
        let outcome = await_outcome(submitting, outcome, deadline).await?;
        let cause = match &outcome {
            Outcome::Refused(Refusal::Invalid { cause, .. }) => Some(*cause),
            _ => None,
        };
        self.published(outcome, count).map_err(|error| Failure { error, cause })
    }

    /// Proposes a log command, and waits for its outcome. A refusal becomes an error.
    pub async fn submit(&self, command: Command) -> Result<Outcome, Error> {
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
        match room.submit_until(command, deadline, reservation, ()).await {
            Ok(Outcome::Refused(refusal)) => Err(self.refused(&refusal)),
            other => other,
        }
    }

    /// Keeps `held` until the log has decided, and then settles the reservation.
    pub(super) async fn submit_until(
        &self,
        command: Command,
        deadline: Instant,
        reservation: Reservation,
        held: impl Send + 'static,
    ) -> Result<Outcome, Error> {
        let (sender, outcome) = oneshot::channel();
        let done = settling(reservation.into(), move |outcome| {
            drop(held);
            drop(sender.send(outcome));
        });
        self.trace.end_stage("route");
        let done = done.traced(self.trace.clone()).arrived_at(self.arrival());
        await_outcome(self.owned.submit(command, done), outcome, deadline).await
    }

    /// The way of every publish: admission, the room's checks, its app, and the log. Returns when the sender's next publish may follow.
    pub(crate) async fn submit_publish(
        &self,
        identity: &Identity,
        mut publish: Publish,
        create: Option<RoomOptions>,
        proposal: Proposal,
        done: impl FnOnce(Result<Outcome, Error>) + Send + 'static,
    ) {
        publish.room.life = match self.confine(identity, publish.room.life, create.is_some()).await {
            Ok(life) => life,
            Err(error) => {
                if error.code.is_unknown() {
                    proposal.sequence.fail();
                }
                return done(Err(error));
            }
        };
        let create = create.filter(|_| publish.room.life.is_none());
        let of_backend =
            (publish.room.life.is_none() && self.is_backend(identity)).then(|| self.name.clone());
        let done = move |outcome: Result<Outcome, Error>| match (outcome, of_backend) {
            (Ok(Outcome::Refused(Refusal::NotFound)), Some(room)) => {
                done(Err(errors::not_created_by_backend(&room)));
            }
            (outcome, _) => done(outcome),
        };
        let mut admitted = Admitted::default();
        let mut space = None;
        if !proposal.is_resent {
            if self.is_checked(identity) {
                space = self.reserve_publish(identity, &publish, proposal.arrived, Charging::Bytes);
            }
            let charging = if space.is_some() { Charging::Rates } else { Charging::All };
            admitted = match self.admit_publish(identity, &publish, proposal.arrived, charging).await {
                Ok(admitted) => admitted,
                Err(error) => return done(Err(error)),
            };
        }
        proposal.trace.end_stage("route");
        let command = self.publish_command(identity, publish, create);
        // The checks may have changed during the admission.
        if space.is_some() || self.is_checked(identity) {
            let waiter = Waiter { proposal, admitted, space, reply: Box::new(done) };
            // Boxed, because it is rare and large.
            return Box::pin(self.enter_checks(identity, command, waiter)).await;
        }
        let Proposal { arrived, deadline, sequence, trace, .. } = proposal;
        let done = settling(admitted, done).in_sequence(sequence).traced(trace).arrived_at(arrived);
        self.propose(command, deadline, done).await;
    }

    /// Hands a publish or a hold to the room's app if there is one, and to the log otherwise. Waits while the queue is full.
    pub(super) async fn propose(&self, command: Command, deadline: Instant, done: Completion) {
        let (apps, has_no_app) = (&self.rooms.apps, &self.learned.has_no_app);
        if apps.may_have_app(&self.name, has_no_app) {
            apps.clone().propose((&self.owned, &self.name, has_no_app), command, deadline, done).await;
        } else {
            self.owned.submit(command, done).await;
        }
    }

    /// The log's form of a publish.
    fn publish_command(&self, identity: &Identity, publish: Publish, create: Option<RoomOptions>) -> Command {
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

/// Settles a write's charges before its sender gets the outcome.
fn settling(admitted: Admitted, done: impl FnOnce(Result<Outcome, Error>) + Send + 'static) -> Completion {
    Completion::new(move |outcome| {
        admitted.settle(&outcome);
        done(outcome.map_err(|error| errors::unsubmitted(&error)));
    })
}

/// After `deadline` the outcome is unknown to the sender.
async fn await_outcome(
    submitting: impl Future<Output = ()>,
    outcome: oneshot::Receiver<Result<Outcome, Error>>,
    deadline: Instant,
) -> Result<Outcome, Error> {
    match tokio::time::timeout_at(deadline, submitting.then(|()| outcome)).await {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(_)) => Err(errors::unsubmitted(&SubmitError::Unknown("it was dropped".to_owned()))),
        Err(_) => Err(errors::timed_out()),
    }
}

/// The error for an outcome that belongs to another command.
pub fn unexpected(outcome: &Outcome) -> Error {
    tracing::error!(?outcome, "a command had the outcome of another one");
    Error::new(ErrorCode::Internal, "the server mixed up the outcomes of two commands")
}
