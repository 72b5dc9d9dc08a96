//! A publish that waits for its checks, and the ways in which it ends.

use futures::future::{BoxFuture, OptionFuture};
use roomkeeper_host::{Completion, Owned, Sequence, SubmitError, Tenure, errors};
use roomkeeper_limits::Admitted;
use roomkeeper_limits::customers::Reservation;
use roomkeeper_protocol::Error;
use roomkeeper_room::{Command, Hold, NewMessage, Outcome, Publish};
use roomkeeper_telemetry::Trace;
use roomkeeper_types::{LifeId, Offset, RoomName, UserId, Via};
use tokio::time::Instant;
use tokio_util::task::task_tracker::TaskTrackerToken;

/// No room has this next offset, so a publish that expects it is never stored.
const NO_OFFSET: Offset = Offset(0);

/// Receives the log's outcome, or the error of a publish that did not reach the log. Must not block.
pub(crate) type Reply = Box<dyn FnOnce(Result<Outcome, Error>) + Send>;
/// Hands an accepted publish to the room's app, or to the log.
type Propose = Box<dyn FnOnce(Command, Completion) -> BoxFuture<'static, ()> + Send>;

/// Names the queue of one sender in one room, during one ownership.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct QueueKey {
    tenure: Tenure,
    pub(super) room: RoomName,
    pub(super) from: UserId,
}

/// A publish that waits for its checks.
pub(crate) struct Job {
    pub(crate) owned: Owned,
    pub(crate) room: RoomName,
    pub(crate) from: UserId,
    /// A publish or a hold.
    pub(crate) command: Command,
    pub(crate) arrived: Instant,
    /// When the sender stops waiting.
    pub(crate) deadline: Instant,
    pub(crate) sequence: Sequence,
    pub(crate) trace: Trace,
    pub(crate) admitted: Admitted,
    /// Reserves its bytes at its customers, once the checks have accepted it.
    pub(crate) space: Option<BoxFuture<'static, Result<Reservation, Error>>>,
    pub(crate) propose: Propose,
    pub(crate) reply: Reply,
    /// Keeps the pipeline's later commands behind this one.
    pub(crate) _place_in_order: TaskTrackerToken,
}

impl Job {
    pub(super) fn key(&self) -> QueueKey {
        QueueKey { tenure: self.owned.tenure(), room: self.room.clone(), from: self.from.clone() }
    }

    pub(super) fn messages(&self) -> &[NewMessage] {
        match &self.command {
            Command::Publish(publish) => &publish.messages,
            Command::Hold(hold) => &hold.messages,
            _ => &[],
        }
    }

    /// The life that it names.
    pub(super) fn life(&self) -> Option<LifeId> {
        match &self.command {
            Command::Publish(publish) => publish.life,
            Command::Hold(hold) => hold.life,
            _ => None,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.messages().iter().map(|new| new.payload.bytes.len()).sum()
    }

    /// Whether an earlier publish of its pipeline has an unknown result, so that this one must not be stored.
    pub(super) fn is_behind_failure(&self) -> bool {
        self.in_sequence().is_behind_failure()
    }

    /// Ends it with an unknown result, which also stops the later publishes of its pipeline.
    pub(super) fn fail(self, error: Error) {
        self.in_sequence().complete(Err(SubmitError::NotProposed));
        drop(self.admitted);
        (self.reply)(Err(error));
    }

    /// Ends it with a definite refusal.
    pub(super) fn refuse(self, error: Error) {
        drop(self.admitted);
        (self.reply)(Err(error));
    }

    /// Hands it on to be stored, if its customers have space. `undecided` is held until the log has answered.
    pub(super) async fn store(mut self, undecided: Option<TaskTrackerToken>) {
        let space = match OptionFuture::from(self.space.take()).await.transpose() {
            Ok(space) => Admitted::from(space.unwrap_or_default()),
            Err(error) => return self.refuse(error),
        };
        let Self { command, arrived, sequence, trace, admitted, propose, reply, .. } = self;
        let done = Completion::new(move |outcome| {
            admitted.settle(&outcome);
            space.settle(&outcome);
            reply(outcome.map_err(|error| errors::unsubmitted(&error)));
            drop(undecided);
        });
        propose(command, done.in_sequence(sequence).traced(trace).arrived_at(arrived)).await;
    }

    /// Turns a hold into a publish of its messages. Only a publish has a condition that keeps it from being stored.
    pub(super) fn into_publish(self) -> Self {
        let command = match self.command {
            Command::Hold(Hold { room, life, from, messages, placed, .. }) => Command::Publish(Publish {
                room,
                life,
                from,
                messages,
                expect: None,
                create: None,
                placed,
                via: Via::Client,
                is_exempt: false,
                ran: None,
            }),
            other => other,
        };
        Self { command, ..self }
    }

    /// Lets the log answer an unchecked publish. It bypasses the app, and stores nothing even if the room with this `life` has changed
    /// since it was read.
    pub(super) async fn probe(mut self, life: Option<LifeId>, undecided: TaskTrackerToken) {
        match &mut self.command {
            Command::Publish(publish) => {
                publish.life = publish.life.or(life);
                publish.expect = Some(NO_OFFSET);
            }
            Command::Hold(hold) => {
                hold.life = hold.life.or(life);
                hold.create = None;
            }
            _ => {}
        }
        self.space = None;
        let owned = self.owned.clone();
        self.propose = Box::new(move |command: Command, done: Completion| -> BoxFuture<'static, ()> {
            Box::pin(async move { owned.submit(command, done).await })
        });
        self.store(Some(undecided)).await;
    }

    /// A completion without a receiver, which reads or sets the state of the sequence.
    fn in_sequence(&self) -> Completion {
        Completion::new(|_| {}).in_sequence(self.sequence.clone())
    }
}
