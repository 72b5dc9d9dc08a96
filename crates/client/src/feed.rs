//! One subscription over all of its connections: where it stands, how much it may be sent, who is there.

use std::time::Duration;

use roomkeeper_protocol::{Commit, From, Item, Join, JoinOk, Member, PresencePush, RoomRef, Seen};
use roomkeeper_types::{LifeId, Offset};
use tokio::time::Instant;

use crate::resume::Resume;
use crate::roster::Roster;
use crate::{Error, Presence, SubscribeOptions};

/// See the module.
#[derive(Debug)]
pub(crate) struct Feed {
    options: SubscribeOptions,
    resume: Resume,
    flow: Flow,
    /// Where presence was asked for and the room has it.
    roster: Option<Roster>,
}

impl Feed {
    /// `patient`: holes are waited for.
    pub(crate) fn new(options: SubscribeOptions, patient: bool) -> Self {
        let resume = Resume::new(options.from, patient);
        Self { resume, flow: Flow::new(&options), options, roster: None }
    }

    /// What joins the room where the subscription stands.
    pub(crate) fn join(&mut self, life: Option<LifeId>) -> Join {
        let (from, credit) = self.flow.join(&self.resume);
        Join {
            room: RoomRef { room: None, life },
            from,
            consumer: self.options.consumer.clone(),
            credit,
            isolation: self.options.isolation,
            presence: self.options.presence,
            skip_items: false,
        }
    }

    /// The join was answered.
    ///
    /// # Errors
    /// [`Error::Gap`]: what was asked for is not what comes.
    pub(crate) fn joined(&mut self, ok: &JoinOk, now: Instant) -> Result<(), Error> {
        let first = self.resume.next().is_none();
        self.resume.joined(ok)?;
        self.flow.joined(ok, first);
        if self.options.presence == Some(true) && ok.members.is_some() {
            self.roster.get_or_insert_default().joined(ok.epoch, now);
        }
        Ok(())
    }

    /// Starts again in a life whose log differs from `fork` on.
    pub(crate) fn rewind(&mut self, fork: Offset) {
        let from = match self.resume.from() {
            // Nothing is known to be shared, but the cursor belongs to the new history.
            From::Offset(_) if fork == Offset::FIRST && self.options.consumer.is_some() => From::Committed,
            From::Offset(_) if fork == Offset::FIRST => From::Beginning,
            From::Offset(next) | From::Range(next, _) => self.resume.since(next.min(fork)),
            from @ (From::Latest | From::Beginning | From::Committed | From::Last(_)) => from,
        };
        self.resume.restart(from);
        self.flow = Flow::new(&self.options);
    }

    /// A join from `asked` was refused, because the room keeps messages from `first` on. Returns whether another join helps: a
    /// consumer with credit asks again for what it has received and not committed, but does not need it.
    pub(crate) fn trimmed(&mut self, asked: From, first: Offset) -> bool {
        let Flow::Commits { processed, .. } = &mut self.flow else { return false };
        let is_behind = matches!(asked, From::Offset(from) | From::Range(from, _) if from < first);
        let has_missed_nothing = is_behind && Some(first) <= self.resume.next();
        if has_missed_nothing {
            *processed = (first.get() - 1).max(*processed);
        }
        has_missed_nothing
    }

    /// Messages, pushed as they were stored or because a heartbeat showed that they are missing.
    ///
    /// # Errors
    /// [`Error::Gap`]: something is missing for good.
    pub(crate) fn take(&mut self, items: Vec<Item>, now: Instant) -> Result<Vec<Item>, Error> {
        self.resume.take(items, now)
    }

    /// The offset that is missing, where something behind it is there.
    pub(crate) fn hole(&self) -> Option<Offset> {
        self.resume.hole()
    }

    /// Something missing that was waited for long enough.
    pub(crate) fn give_up_hole(&mut self, now: Instant, patience: Duration) -> Option<Error> {
        self.resume.give_up_hole(now, patience)
    }

    /// Whether all of its range was taken.
    pub(crate) fn is_done(&self) -> bool {
        self.resume.is_done()
    }

    /// What a heartbeat says of it.
    pub(crate) fn seen(&self) -> Seen {
        let upto = self.resume.next().map(|next| Offset(next.get().saturating_sub(1)));
        Seen { here: true, seen: self.resume.early().collect(), upto }
    }

    /// The subscriber has read everything up to there.
    pub(crate) fn read(&mut self, offset: Offset) {
        self.flow.read(offset);
    }

    /// A commit goes out, maybe under another name.
    pub(crate) fn commits(&mut self, commit: &Commit) {
        if self.options.consumer.as_ref() == Some(&commit.consumer) && commit.user.is_none() {
            self.flow.committed(commit.offset, self.resume.next());
        }
    }

    /// How much more to grant now; counts as granted.
    pub(crate) fn grant(&mut self) -> Option<u64> {
        self.flow.grant()
    }

    /// Whether it has to be asked who is there.
    pub(crate) fn has_roster(&self) -> bool {
        self.roster.is_some()
    }

    /// Whether it is time to ask again.
    pub(crate) fn asks_presence(&mut self, now: Instant) -> bool {
        self.roster.as_mut().is_some_and(|roster| roster.asks(now))
    }

    /// Who came and went.
    pub(crate) fn presence_pushed(&mut self, push: PresencePush, now: Instant) -> Option<Presence> {
        self.roster.as_mut()?.pushed(push, now)
    }

    /// Who is there.
    pub(crate) fn presence_answered(&mut self, members: Vec<Member>) -> Option<Presence> {
        Some(self.roster.as_mut()?.answered(members))
    }

    /// The question who is there was not answered; `for_good`: it never will be.
    pub(crate) fn presence_unanswered(&mut self, for_good: bool, now: Instant) {
        match &mut self.roster {
            Some(_) if for_good => self.roster = None,
            Some(roster) => roster.ask_again(now),
            None => {}
        }
    }
}

/// What a consumer without a credit of its own is sent ahead of what it has read.
const WINDOW: u64 = 1_024;

/// What lets the server send more messages. Offsets here are of the last message, 0 for none.
#[derive(Debug)]
pub(crate) enum Flow {
    /// Nothing: the server sends as fast as the socket accepts.
    Free,
    /// Reading: the client grants as many messages as were read, half a window at a time.
    Reads {
        window: u64,
        /// What the last join asked for.
        asked: u64,
        /// The last message read.
        read: u64,
        /// The last one that the server may send.
        limit: u64,
    },
    /// Committing: the server counts.
    Commits {
        window: u64,
        /// The last message that counts as processed, whether the server knows it or not.
        processed: u64,
    },
}

impl Flow {
    pub(crate) fn new(options: &SubscribeOptions) -> Self {
        let window = options.credit.map(|credit| credit.max(1));
        match (window, &options.consumer) {
            (None, None) => Self::Free,
            (Some(window), Some(_)) => Self::Commits { window, processed: 0 },
            (window, _) => Self::Reads { window: window.unwrap_or(WINDOW), asked: 0, read: 0, limit: 0 },
        }
    }

    /// Messages that may be on their way to the subscriber, unread; `None`: any number.
    pub(crate) fn window(&self) -> Option<u64> {
        match self {
            Self::Free => None,
            Self::Reads { window, .. } | Self::Commits { window, .. } => Some(*window),
        }
    }

    /// Whether it has to be told what was read.
    pub(crate) fn needs_reads(&self) -> bool {
        matches!(self, Self::Reads { .. })
    }

    /// Where to join, and with what credit, so that the limit is what it would be without a reconnect. A
    /// window of commits begins behind what was processed: what follows is sent again, and dropped here.
    pub(crate) fn join(&mut self, resume: &Resume) -> (From, Option<u64>) {
        let next = resume.next().map(Offset::get);
        match self {
            Self::Free => (resume.from(), None),
            Self::Reads { window, asked, read, .. } => {
                *asked = next.map_or(*window, |next| (*read + *window + 1).saturating_sub(next));
                (resume.from(), Some(*asked))
            }
            Self::Commits { window, processed } => {
                let from = next.map_or(resume.from(), |_| resume.since(Offset(*processed + 1)));
                (from, Some(*window))
            }
        }
    }

    /// The join was answered; `first`: it is the subscription's first one.
    pub(crate) fn joined(&mut self, ok: &JoinOk, first: bool) {
        let before = ok.from.get().saturating_sub(1);
        match self {
            Self::Free => {}
            Self::Reads { asked, read, limit, .. } => {
                if first {
                    *read = before;
                }
                *limit = before + *asked;
            }
            Self::Commits { processed, .. } => {
                if first {
                    *processed = before;
                }
            }
        }
    }

    /// The subscriber has read everything up to there.
    pub(crate) fn read(&mut self, offset: Offset) {
        if let Self::Reads { read, .. } = self {
            *read = offset.get().max(*read);
        }
    }

    /// The subscriber has committed everything up to there; `next` is what it would be sent next.
    pub(crate) fn committed(&mut self, offset: Offset, next: Option<Offset>) {
        if let (Self::Commits { processed, .. }, Some(next)) = (self, next) {
            *processed = offset.get().min(next.get() - 1).max(*processed);
        }
    }

    /// How much more to grant now, which counts as granted from then on.
    pub(crate) fn grant(&mut self) -> Option<u64> {
        let Self::Reads { window, read, limit, .. } = self else { return None };
        let more = (*read + *window).saturating_sub(*limit);
        if more == 0 || more < *window / 2 {
            return None;
        }
        *limit += more;
        Some(more)
    }
}
