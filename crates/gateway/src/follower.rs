//! A subscription that the node keeps up for a client that cannot: it joins again after a move, and follows its room through a restore.
//!
//! Does no I/O. The transport carries out each [`Step`], with one command in flight at most.

use std::time::Duration;

use roomkeeper_net::{Backoff, Jitter};
use roomkeeper_protocol::{Command, Error, ErrorCode, From, Join, JoinOk, Push, Reply, RoomRef};
use roomkeeper_types::{Life, LifeId, Lineage, Offset};

/// The pauses after failed joins.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(140), Duration::from_secs(10), Jitter::Half);
/// After this many failures in a row the client is told, as another node may do better.
const FAILURES_MAX: u8 = 7;

pub(crate) struct Follower {
    /// Has the position once a join has succeeded, so that no later one creates the room.
    join: Join,
    /// The history of the position.
    lineage: Option<Lineage>,
    /// The position that a restored room has refused as `trimmed`, while a join finds out whether only the grant hides it.
    refused: Option<(From, Error)>,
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
    /// The join continues the position's life.
    Same,
    /// A new life, which has all items before the position.
    Restored,
    /// A new life, which lacks those from this offset on.
    Rewound(Offset),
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
    /// `lineage` is the history of the position in `join`, if the client has named one.
    pub(crate) fn new(mut join: Join, lineage: Option<Lineage>) -> Self {
        join.room.life = lineage.as_ref().map(Lineage::life);
        Self {
            join,
            lineage,
            refused: None,
            state: State::Waiting,
            continuity: Continuity::Same,
            failures: None,
        }
    }

    /// The history of the position.
    ///
    /// # Panics
    /// Before the first [`Step::Joined`].
    pub(crate) fn lineage(&self) -> &Lineage {
        self.lineage.as_ref().expect("a follower that has joined knows its life")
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
        self.lineage = None;
        self.refused = None;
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
            (Err(error), _) if error.code == ErrorCode::Trimmed && self.may_be_hidden() => {
                self.refused = Some((std::mem::replace(&mut self.join.from, From::Beginning), error));
                Step::Send(self.join())
            }
            (Err(error), Some(failures)) if error.code.is_retryable() && failures < FAILURES_MAX => {
                self.failures = Some(failures + 1);
                self.state = State::Waiting;
                let asked = Duration::from_millis(error.retry_after_ms.unwrap_or_default().into());
                Step::Wait(asked + BACKOFF.pause_after(failures.into()))
            }
            (Err(error), _) => Step::Failed(error),
        }
    }

    /// Whether a restore may have brought back items from before the reader's grant, which leave no gap.
    fn may_be_hidden(&self) -> bool {
        self.continuity != Continuity::Same && self.refused.is_none()
    }

    fn joined(&mut self, joined: JoinOk) -> Step {
        if let Some((_, trimmed)) = self.refused.take()
            && joined.since != Some(joined.from)
        {
            return Step::Failed(trimmed);
        }
        self.lineage = Some(joined.current.as_deref().map_or(joined.life.into(), Lineage::from));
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
        let Some(parting) = self.lineage.as_ref().and_then(|former| former.fork(life)) else {
            return Step::Failed(Error::new(
                ErrorCode::Recreated,
                "the room was deleted, and another one has its name",
            ));
        };
        if let Some((from, _)) = self.refused.take() {
            self.join.from = from;
        }
        self.join.room.life = Some(life.life);
        self.lineage = Some(life.into());
        self.continuity = self.continuity.max(Continuity::Restored);
        if matches!(self.join.from, From::Offset(from) if from > parting) {
            self.join.from = From::Offset(parting);
            self.continuity = Continuity::Rewound(parting);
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
