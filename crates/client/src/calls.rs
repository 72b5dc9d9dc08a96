//! The commands of one room that have no answer yet, in the order in which they were made.

use std::collections::VecDeque;
use std::time::Duration;

use roomkeeper_net::{Backoff, Jitter};
use roomkeeper_protocol::{Command, CommandId, CommandKind, Request};
use tokio::time::Instant;

use crate::retry::Access;

/// First pause after `rate_limited`; while it is answered again, each is twice as long.
pub(crate) const RATE_PAUSE: Duration = Duration::from_millis(100);
const RATE_BACKOFF: Backoff = Backoff::new(RATE_PAUSE, Duration::from_millis(1_600), Jitter::None);

/// A command without an answer.
#[derive(Debug)]
pub(crate) struct Outgoing<W> {
    pub(crate) request: Request,
    pub(crate) origin: Origin<W>,
    /// Its place among the commands that were pushed.
    place: u64,
}

/// Who made a command.
#[derive(Debug)]
pub(crate) enum Origin<W> {
    /// The session itself; it makes it anew on every connection.
    Session,
    /// A caller: it is sent again on every connection until it is answered or late. `once`: it fails with the connection that it
    /// was sent on.
    Call { waiter: W, deadline: Instant, sent_before: bool, once: bool },
}

impl<W> Outgoing<W> {
    /// The session's own command.
    pub(crate) fn own(command: Command) -> Self {
        Self { request: Request { id: 0, command }, origin: Origin::Session, place: 0 }
    }

    /// A caller's command.
    pub(crate) fn call(command: Command, waiter: W, deadline: Instant, once: bool) -> Self {
        let origin = Origin::Call { waiter, deadline, sent_before: false, once };
        Self { request: Request { id: 0, command }, origin, place: 0 }
    }

    /// Whether it is sent on one connection only.
    pub(crate) fn is_once(&self) -> bool {
        matches!(self.origin, Origin::Call { once: true, .. })
    }

    /// Whether the session may ignore its failure, because the next one replaces it.
    pub(crate) fn is_of_the_moment(&self) -> bool {
        let passes = matches!(self.request.command, Command::Heartbeat(_) | Command::Presence(_));
        passes && !self.is_call()
    }

    fn into_waiter(self) -> Option<W> {
        match self.origin {
            Origin::Call { waiter, .. } => Some(waiter),
            Origin::Session => None,
        }
    }

    fn is_call(&self) -> bool {
        matches!(self.origin, Origin::Call { .. })
    }

    /// Whether it is a caller's publish.
    pub(crate) fn is_publish(&self) -> bool {
        self.is_call() && matches!(self.request.command, Command::Publish(_))
    }

    /// Whether it was sent, and must not be sent on another connection.
    fn is_used_up(&self) -> bool {
        matches!(self.origin, Origin::Call { once: true, sent_before: true, .. })
    }

    fn is_sent_publish(&self) -> bool {
        self.is_publish() && matches!(self.origin, Origin::Call { sent_before: true, .. })
    }

    /// Whether its deadline has passed. `moving_until`: no publish is late before.
    fn is_late(&self, now: Instant, moving_until: Option<Instant>, is_on_its_way: bool) -> bool {
        match self.origin {
            // Its sender would only send the same again, behind what a slow link still carries.
            Origin::Call { once: true, .. } if is_on_its_way && self.is_publish() => false,
            Origin::Call { deadline, .. } => {
                deadline <= now && !(self.is_publish() && moving_until.is_some_and(|until| until > now))
            }
            Origin::Session => false,
        }
    }
}

/// What is to be sent and what was sent. Numbers are given when a command is sent, ascending from 1 on each
/// connection, so that what was sent is sorted by them.
#[derive(Debug)]
pub(crate) struct Calls<W> {
    /// Not sent on this connection yet. A number other than 0 marks what came back to be sent again.
    outbox: VecDeque<Outgoing<W>>,
    /// Sent on this connection and unanswered.
    sent: VecDeque<Outgoing<W>>,
    next_id: CommandId,
    pushed: u64,
    paused_until: Option<Instant>,
    /// Pauses since a command last succeeded.
    pauses: u32,
    /// The kinds of commands that wait for [`Calls::resume`], also on the next connection.
    suspended: Vec<CommandKind>,
    /// Publishes are answered in order, and until then those that wait have time, as one was answered lately.
    moving_until: Option<Instant>,
}

impl<W> Calls<W> {
    pub(crate) fn new() -> Self {
        Self {
            outbox: VecDeque::new(),
            sent: VecDeque::new(),
            next_id: 1,
            pushed: 0,
            paused_until: None,
            pauses: 0,
            suspended: Vec::new(),
            moving_until: None,
        }
    }

    /// Adds a command behind all others.
    pub(crate) fn push(&mut self, entry: Outgoing<W>) {
        self.pushed += 1;
        self.outbox.push_back(Outgoing { place: self.pushed, ..entry });
    }

    /// A connection begins, with the session's own commands in front. Returns how many publishes will be
    /// sent not for the first time.
    pub(crate) fn begin(&mut self, own: impl DoubleEndedIterator<Item = Outgoing<W>>) -> u64 {
        self.next_id = 1;
        let again = self.outbox.iter().filter(|entry| entry.is_sent_publish()).count() as u64;
        for entry in own.rev() {
            self.outbox.push_front(entry);
        }
        again
    }

    /// The connection is over: callers' commands are unsent again, in their order; the session's own are
    /// dropped. Returns the callers whose commands were sent and must not be sent again.
    pub(crate) fn end(&mut self) -> Vec<W> {
        let mut all: Vec<_> = self.sent.drain(..).chain(self.outbox.drain(..)).collect();
        // A command that came back precedes the later ones that are still unanswered.
        all.sort_by_key(|entry| entry.place);
        let (lost, unsent): (VecDeque<_>, VecDeque<_>) = all.into_iter().partition(Outgoing::is_used_up);
        self.outbox = unsent.into_iter().filter(Outgoing::is_call).collect();
        for entry in &mut self.outbox {
            entry.request.id = 0;
        }
        lost.into_iter().filter_map(Outgoing::into_waiter).collect()
    }

    /// The node has run none of the unanswered commands, so a signal may go to the next one. The outbox repeats its own publishes.
    pub(crate) fn note_not_run(&mut self) {
        for entry in self.sent.iter_mut().chain(&mut self.outbox).filter(|entry| !entry.is_publish()) {
            if let Origin::Call { sent_before, .. } = &mut entry.origin {
                *sent_before = false;
            }
        }
    }

    /// Whether all numbers of this connection are used up: after a day at 40,000 commands per second.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.next_id == CommandId::MAX
    }

    /// Any command may overtake a suspended read. Only those that keep the session and its subscription going overtake a write.
    ///
    /// A `join` or `leave` waits for the publishes in flight: after an unknown result, it would let later ones overtake them. Only `life`
    /// overtakes it, because refused publishes wait for that reply.
    fn next_position(&self) -> Option<usize> {
        use CommandKind::{Commit, Credit, Heartbeat, Hello, Join, Leave, Life, Unwatch, Watch};
        let mut is_behind_write = false;
        for (position, entry) in self.outbox.iter().enumerate() {
            let kind = entry.request.command.kind();
            // An `unwatch` must stay behind its `watch`.
            if self.suspended.contains(if kind == Unwatch { &Watch } else { &kind }) {
                if kind == Hello {
                    return None;
                }
                is_behind_write |= Access::of(kind) == Access::Write;
            } else if matches!(kind, Join | Leave) && self.sent.iter().any(Outgoing::is_publish) {
                return self.outbox.iter().position(|entry| {
                    entry.request.command.kind() == Life && !self.suspended.contains(&Life)
                });
            } else if !is_behind_write || matches!(kind, Hello | Heartbeat | Credit | Commit) {
                return Some(position);
            }
        }
        None
    }

    pub(crate) fn suspend(&mut self, kind: CommandKind) {
        if !self.suspended.contains(&kind) {
            self.suspended.push(kind);
        }
    }

    pub(crate) fn resume(&mut self) {
        self.suspended.clear();
    }

    /// The connection's next number, unless all are used up.
    pub(crate) fn take_id(&mut self) -> Option<CommandId> {
        let id = self.next_id;
        self.next_id = id.checked_add(1)?;
        Some(id)
    }

    /// Takes the next command to send; give it back with [`Calls::sent`].
    pub(crate) fn next(&mut self, now: Instant) -> Option<Outgoing<W>> {
        if self.paused_until.is_some_and(|until| now < until) || self.is_exhausted() {
            return None;
        }
        let mut entry = self.outbox.remove(self.next_position()?)?;
        entry.request.id = self.take_id()?;
        if let Origin::Call { sent_before, .. } = &mut entry.origin {
            *sent_before = true;
        }
        Some(entry)
    }

    /// The command is on its way.
    pub(crate) fn sent(&mut self, entry: Outgoing<W>) -> Option<&Request> {
        self.sent.push_back(entry);
        self.sent.back().map(|entry| &entry.request)
    }

    /// Which command was sent under that number.
    pub(crate) fn kind_of(&self, id: CommandId) -> Option<CommandKind> {
        Some(self.sent[self.position(id)?].request.command.kind())
    }

    /// Takes out the command that was sent under that number: it has its answer.
    pub(crate) fn take(&mut self, id: CommandId) -> Option<Outgoing<W>> {
        let position = self.position(id)?;
        self.sent.remove(position)
    }

    /// The command was not carried out: it keeps its place, to be sent again on the next connection.
    pub(crate) fn put_back(&mut self, entry: Outgoing<W>) {
        let position = self.sent.partition_point(|sent| sent.request.id < entry.request.id);
        self.sent.insert(position, entry);
    }

    /// The command must be sent again on this connection, and nothing is sent before a pause is over. Returns the rest of it.
    pub(crate) fn pause(&mut self, entry: Outgoing<W>, now: Instant) -> Duration {
        // Those that were refused together share their pause.
        if self.paused_until.is_none_or(|until| until <= now) {
            self.paused_until = Some(now + RATE_BACKOFF.pause_after(self.pauses));
            self.pauses += 1;
        }
        let before = |other: &&Outgoing<W>| (1..entry.request.id).contains(&other.request.id);
        let position = self.outbox.iter().take_while(before).count();
        self.outbox.insert(position, entry);
        self.paused_until.map_or(Duration::ZERO, |until| until - now)
    }

    /// A command succeeded: the next pause is short again.
    pub(crate) fn ease(&mut self) {
        self.pauses = 0;
    }

    /// A publish was answered: those behind it have time until then, however many they are.
    pub(crate) fn moves_on(&mut self, until: Instant) {
        self.moving_until = Some(until);
    }

    /// Takes out a call whose deadline has passed.
    pub(crate) fn late(&mut self, now: Instant) -> Option<W> {
        for (is_on_its_way, queue) in [(true, &mut self.sent), (false, &mut self.outbox)] {
            let is_late = |entry: &Outgoing<W>| entry.is_late(now, self.moving_until, is_on_its_way);
            if let Some(position) = queue.iter().position(is_late) {
                return queue.remove(position)?.into_waiter();
            }
        }
        None
    }

    /// Takes out everyone who waits.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = W> {
        self.sent.drain(..).chain(self.outbox.drain(..)).filter_map(Outgoing::into_waiter)
    }

    /// All commands without an answer.
    pub(crate) fn commands_mut(&mut self) -> impl Iterator<Item = &mut Command> {
        self.sent.iter_mut().chain(&mut self.outbox).map(|entry| &mut entry.request.command)
    }

    /// Whether anyone waits.
    pub(crate) fn any(&self) -> bool {
        self.sent.iter().chain(&self.outbox).any(Outgoing::is_call)
    }

    /// Whether something was sent on this connection that is not answered yet.
    pub(crate) fn any_sent(&self) -> bool {
        !self.sent.is_empty()
    }

    fn position(&self, id: CommandId) -> Option<usize> {
        // Answers come in order but for the odd slow one: nearly always the first.
        match self.sent.front() {
            Some(entry) if entry.request.id == id => Some(0),
            _ => self.sent.binary_search_by_key(&id, |entry| entry.request.id).ok(),
        }
    }
}
