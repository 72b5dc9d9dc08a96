//! A subscription that the node keeps up for a client that cannot: it joins again after a move, and follows its room through a restore.
//!
//! Does no I/O. The transport carries out each [`Step`], with one command in flight at most.

use std::time::Duration;

use roomkeeper_protocol::{Command, Error, ErrorCode, From, Join, JoinOk, Push, Reply, RoomRef};
use roomkeeper_types::{Life, LifeId};

/// The pause after a failed join. It doubles with each further one.
const PAUSE: Duration = Duration::from_millis(100);
/// After this many failures in a row the client is told, as another node may do better.
const FAILURES_MAX: u8 = 7;

pub(crate) struct Follower {
    /// Has the position once a join has succeeded, so that no later one creates the room.
    join: Join,
    state: State,
    continuity: Continuity,
    /// `None` until a join has succeeded: the client repeats the first one itself.
    failures: Option<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Waiting,
    Joining,
    /// The room has moved since the join was sent.
    Overtaken,
    Live,
}

/// How a join relates to the position before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Continuity {
    /// The same life.
    Same,
    /// A new life, which has all items before the position.
    Restored,
    /// A new life, which lacks some of them.
    Rewound,
}

/// The transport's next action.
pub(crate) enum Step {
    /// Send this, and pass its reply to [`Follower::on_reply`].
    Send(Command),
    /// Call [`Follower::join`] after this time.
    Wait(Duration),
    /// Pushes follow.
    Joined(JoinOk, Continuity),
    /// The subscription is over.
    Failed(Error),
}

/// What to do with a push of the room.
pub(crate) enum Verdict {
    Deliver,
    Skip,
    /// Call [`Follower::join`] after this time.
    Rejoin(Duration),
}

impl Follower {
    pub(crate) fn new(join: Join) -> Self {
        Self { join, state: State::Waiting, continuity: Continuity::Same, failures: None }
    }

    /// The life of the position.
    pub(crate) fn life(&self) -> Option<LifeId> {
        self.join.room.life
    }

    /// The command that joins at the position.
    pub(crate) fn join(&mut self) -> Command {
        self.state = State::Joining;
        Command::Join(self.join.clone())
    }

    /// Gives the position up, and joins at the end of the room's present life.
    pub(crate) fn join_latest(&mut self) -> Command {
        self.join.from = From::Latest;
        self.join.room.life = None;
        self.continuity = Continuity::Same;
        self.join()
    }

    pub(crate) fn on_reply(&mut self, reply: Result<Reply, Error>) -> Step {
        match (reply, self.failures) {
            (Ok(Reply::Join(joined)), _) => self.joined(joined),
            (Ok(Reply::Life(life)), _) => self.continue_in(&life),
            (Ok(other), _) => unreachable!("a follower is answered by {:?}", other.kind()),
            (Err(error), _) if error.code == ErrorCode::Recreated => {
                Step::Send(Command::Life(RoomRef { life: None, ..self.join.room.clone() }))
            }
            (Err(error), Some(failures)) if error.code.is_retryable() && failures < FAILURES_MAX => {
                self.failures = Some(failures + 1);
                self.state = State::Waiting;
                let asked = Duration::from_millis(error.retry_after_ms.unwrap_or_default().into());
                Step::Wait(asked + (PAUSE * (1 << failures)).mul_f64(rand::random_range(0.5..1.5)))
            }
            (Err(error), _) => Step::Failed(error),
        }
    }

    fn joined(&mut self, joined: JoinOk) -> Step {
        self.join.room.life = Some(joined.life);
        self.join.from = From::Offset(joined.from);
        if self.state == State::Overtaken {
            return Step::Send(self.join());
        }
        self.state = State::Live;
        self.failures = Some(0);
        Step::Joined(joined, std::mem::replace(&mut self.continuity, Continuity::Same))
    }

    fn continue_in(&mut self, life: &Life) -> Step {
        let Some(parting) = self.life().and_then(|former| life.shares_with(former)) else {
            return Step::Failed(Error::new(
                ErrorCode::Recreated,
                "the room was deleted, and another one has its name",
            ));
        };
        self.join.room.life = Some(life.life);
        self.continuity = self.continuity.max(Continuity::Restored);
        if matches!(self.join.from, From::Offset(from) if from > parting) {
            self.join.from = From::Offset(parting);
            self.continuity = Continuity::Rewound;
        }
        Step::Send(self.join())
    }

    pub(crate) fn on_push(&mut self, push: &Push) -> Verdict {
        // A revocation, trimming and an election look alike, and so do a deletion and a restore. The next join tells them apart.
        let ended = match push {
            Push::Moved(hint) => Some(Duration::from_millis(hint.retry_after_ms.into())),
            Push::Deleted { .. } => Some(Duration::ZERO),
            _ => None,
        };
        match (self.state, ended) {
            (State::Live, None) => {
                if let Push::Messages { items, .. } = push
                    && let Some(last) = items.last()
                {
                    self.join.from = From::Offset(last.offset.next());
                }
                Verdict::Deliver
            }
            (State::Live, Some(pause)) => {
                self.state = State::Waiting;
                Verdict::Rejoin(pause)
            }
            (State::Joining, Some(_)) => {
                self.state = State::Overtaken;
                Verdict::Skip
            }
            (State::Joining, None) | (State::Waiting | State::Overtaken, _) => Verdict::Skip,
        }
    }
}
