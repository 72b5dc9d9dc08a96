//! The state of one subscription across reconnects: its position, its credit and the room's presence.

use std::time::Duration;

use roomkeeper_protocol::{Commit, From, Item, Join, JoinOk, Member, PresencePush, RoomRef, Seen};
use roomkeeper_types::{Epoch, LifeId, Offset};
use tokio::time::Instant;

use crate::resume::Resume;
use crate::roster::Roster;
use crate::{Error, Presence, SubscribeOptions};

/// Decides where a subscription joins, which items it delivers and how much credit it grants, without I/O.
#[derive(Debug)]
pub(crate) struct Feed {
    options: SubscribeOptions,
    resume: Resume,
    flow: Flow,
    /// Set if the subscriber asked for presence, and the room provides it.
    roster: Option<Roster>,
}

impl Feed {
    /// With `patient`, items that arrive after a hole wait for the missing ones.
    pub(crate) fn new(options: SubscribeOptions, patient: bool) -> Self {
        let resume = Resume::new(options.from, patient);
        Self { resume, flow: Flow::new(&options), options, roster: None }
    }

    /// Builds the `join` that continues at the subscription's position.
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

    /// Applies the reply to a join.
    ///
    /// # Errors
    /// [`Error::Gap`]: the server continues after the next expected offset, so items are missing.
    pub(crate) fn joined(&mut self, ok: &JoinOk, now: Instant) -> Result<(), Error> {
        let first = self.resume.next().is_none();
        self.resume.joined(ok)?;
        self.flow.joined(ok, first);
        if self.options.presence == Some(true) && ok.members.is_some() {
            self.roster.get_or_insert_default().joined(ok.epoch, now);
        }
        Ok(())
    }

    /// The node has continued the subscription at the owner of this epoch.
    pub(crate) fn resumed(&mut self, epoch: Epoch, now: Instant) {
        if let Some(roster) = &mut self.roster {
            roster.joined(epoch, now);
        }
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

    /// Handles a join from `asked` that was refused because the log now begins at `first`. Returns whether another join can succeed.
    /// It can for a consumer with credit that has received all trimmed items, and only asked for them again as they are uncommitted.
    pub(crate) fn trimmed(&mut self, asked: From, first: Offset) -> bool {
        let Flow::Commits { processed, .. } = &mut self.flow else { return false };
        let is_behind = matches!(asked, From::Offset(from) | From::Range(from, _) if from < first);
        let has_missed_nothing = is_behind && Some(first) <= self.resume.next();
        if has_missed_nothing {
            *processed = (first.get() - 1).max(*processed);
        }
        has_missed_nothing
    }

    /// Accepts pushed items, new or resent after a heartbeat, and returns those that can be delivered in order.
    ///
    /// # Errors
    /// [`Error::Gap`]: items are missing, and another join would not bring them.
    pub(crate) fn take(&mut self, items: Vec<Item>, now: Instant) -> Result<Vec<Item>, Error> {
        self.resume.take(items, now)
    }

    /// The first missing offset, if a later item has arrived.
    pub(crate) fn hole(&self) -> Option<Offset> {
        self.resume.hole()
    }

    /// Gives up a hole that has lasted for `patience`, and returns it as an error.
    pub(crate) fn give_up_hole(&mut self, now: Instant, patience: Duration) -> Option<Error> {
        self.resume.give_up_hole(now, patience)
    }

    /// Whether the subscription has received its whole range.
    pub(crate) fn is_done(&self) -> bool {
        self.resume.is_done()
    }

    /// The received offsets, as a heartbeat reports them.
    pub(crate) fn seen(&self) -> Seen {
        let upto = self.resume.next().map(|next| Offset(next.get().saturating_sub(1)));
        Seen { here: true, seen: self.resume.early().collect(), upto }
    }

    /// Records that the subscriber has read up to `offset`, inclusive.
    pub(crate) fn read(&mut self, offset: Offset) {
        self.flow.read(offset);
    }

    /// Records an outgoing commit. Commits of other consumers or users do not affect the credit.
    pub(crate) fn commits(&mut self, commit: &Commit) {
        if self.options.consumer.as_ref() == Some(&commit.consumer) && commit.user.is_none() {
            self.flow.committed(commit.offset, self.resume.next());
        }
    }

    /// Returns the credit to send now, if any, and records it as granted.
    pub(crate) fn grant(&mut self) -> Option<u64> {
        self.flow.grant()
    }

    /// Whether the subscription tracks the room's presence.
    pub(crate) fn has_roster(&self) -> bool {
        self.roster.is_some()
    }

    /// Whether a request for the members is due.
    pub(crate) fn asks_presence(&mut self, now: Instant) -> bool {
        self.roster.as_mut().is_some_and(|roster| roster.asks(now))
    }

    /// Applies a push of joins and leaves, and returns the event for the subscriber, if any.
    pub(crate) fn presence_pushed(&mut self, push: PresencePush, now: Instant) -> Option<Presence> {
        self.roster.as_mut()?.pushed(push, now)
    }

    /// Applies the reply to a request for the members, and returns the event for the subscriber.
    pub(crate) fn presence_answered(&mut self, members: Vec<Member>) -> Option<Presence> {
        Some(self.roster.as_mut()?.answered(members))
    }

    /// Handles a failed request for the members: schedules a retry, or stops tracking presence if the failure is `for_good`.
    pub(crate) fn presence_unanswered(&mut self, for_good: bool, now: Instant) {
        match &mut self.roster {
            Some(_) if for_good => self.roster = None,
            Some(roster) => roster.ask_again(now),
            None => {}
        }
    }
}

/// How many unread messages the server may send to a consumer, or on a shared socket, if the subscriber has set no credit.
pub(crate) const WINDOW: u64 = 1_024;

/// Flow control: what allows the server to send more messages. Each offset here is inclusive, and 0 means no message.
#[derive(Debug)]
pub(crate) enum Flow {
    /// No credit: the server sends as fast as the socket accepts.
    Free,
    /// Reads earn credit: the client grants as many messages as were read, at least half a window at a time.
    Reads {
        window: u64,
        /// The credit of the last join.
        asked: u64,
        /// The last message read.
        read: u64,
        /// The last message that the server may send.
        limit: u64,
    },
    /// Commits earn credit, which the server computes itself.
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

    /// The most unread messages that may be in flight; `None` if there is no limit.
    pub(crate) fn window(&self) -> Option<u64> {
        match self {
            Self::Free => None,
            Self::Reads { window, .. } | Self::Commits { window, .. } => Some(*window),
        }
    }

    /// Whether the caller must report the subscriber's reads.
    pub(crate) fn needs_reads(&self) -> bool {
        matches!(self, Self::Reads { .. })
    }

    /// Returns the start and the credit of a join, chosen so that a reconnect does not change the limit. With commits, the join
    /// starts after the last processed message. The server then resends the uncommitted ones, and the client drops them.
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

    /// Applies the reply to a join. `first` is set for the subscription's first join.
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

    /// Records that the subscriber has read up to `offset`, inclusive.
    pub(crate) fn read(&mut self, offset: Offset) {
        if let Self::Reads { read, .. } = self {
            *read = offset.get().max(*read);
        }
    }

    /// Records a commit of `offset`, but never beyond the received messages, which end before `next`.
    pub(crate) fn committed(&mut self, offset: Offset, next: Option<Offset>) {
        if let (Self::Commits { processed, .. }, Some(next)) = (self, next) {
            *processed = offset.get().min(next.get() - 1).max(*processed);
        }
    }

    /// Returns the credit to send now, if any, and records it as granted.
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
