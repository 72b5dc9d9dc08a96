//! Decides which lines of one room get a new value, when, and whether the owner must be asked. Does no I/O, and reads no clock.
//!
//! A change of one user's cursor, grant or settings goes to that user at once. A change of the room goes to its lines in paced rounds, so that
//! the node's work has a bound however many watch.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use roomkeeper_delivery::summaries::schedule::Due;
use roomkeeper_delivery::summaries::value::{LineArgs, Shared};
use roomkeeper_delivery::summaries::wire::{
    Answer, Ask, Conversation, Counts, FirstAsk, Interest, Mark, Position, Update,
};
use roomkeeper_delivery::views::{CurrentReader, FirstValue, NextValue, ViewId, Viewer};
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_host::errors;
use roomkeeper_limits::Payer;
use roomkeeper_protocol::{Error, SummaryArgs};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{LifeId, Offset, UserId};
use tokio::time::Instant;

/// Most lines of one round, besides as many whose own state has changed.
const ROUND_MAX: usize = 250;
/// Pause after a full round, which makes 5,000 summaries a second.
const ROUND_PAUSE: Duration = Duration::from_millis(50);
/// Pause after all lines have had their turn.
const PAUSE: Duration = Duration::from_millis(200);

/// A summary that a client begins to watch.
pub(crate) struct NewLine {
    pub(crate) view: Arc<ViewId>,
    pub(crate) args: SummaryArgs,
    /// The first value must be of this life.
    pub(crate) life: Option<LifeId>,
    /// Who pays for the first value.
    pub(crate) payer: Payer,
    /// Whether the first value may wait for the shard's next heartbeat.
    pub(crate) is_lazy: bool,
    pub(crate) viewer: Viewer,
    /// Called whenever the shard has had no owner for too long.
    pub(crate) orphaned: Arc<dyn Fn() + Send + Sync>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LineId {
    user: UserId,
    /// Unique on its stream.
    number: u64,
}

pub(super) struct Line {
    view: Arc<ViewId>,
    args: LineArgs,
    reader: CurrentReader,
    /// Until it has its first value.
    first: Option<Box<First>>,
    show: NextValue,
    orphaned: Arc<dyn Fn() + Send + Sync>,
    basis: Basis,
    /// The hash of its last value.
    shown: Option<u64>,
    /// While it is joined, it needs no push for trims up to this offset.
    committed: Offset,
}

struct First {
    life: Option<LifeId>,
    ask: FirstAsk,
    answer: FirstValue,
}

/// What a line knows of its user's position.
enum Basis {
    Unknown,
    /// The owner has yet to answer for this reader.
    Asked(Reader),
    Known(Known),
}

/// An answer, and the room's counters when it came.
struct Known {
    reader: Reader,
    generation: u64,
    /// Raised by the user's own messages since.
    counted: u64,
    /// Whether a message since has changed the position in a way that only the owner counts.
    is_mentioned: bool,
    position: Result<Position, Box<Error>>,
}

/// Calls to clients. They lock those clients and may end lines, so they are made after the lock over the lines is released.
pub(super) type Calls = Vec<Box<dyn FnOnce() + Send>>;

/// The lines of one room on this node.
#[derive(Default)]
pub(super) struct Lines {
    /// Boxed, because most rooms have few lines and a node of the tree has space for eleven.
    all: BTreeMap<LineId, Box<Line>>,
    /// How many are not joined.
    inboxes: u32,
    /// How many have the argument `seen`.
    seen_lines: u32,
    /// How many are joined, and watch the read position.
    readers: u64,
    /// `None`: unknown, or the room is missing.
    room: Option<Shared>,
    /// The sum of the reported messages.
    counted: u64,
    /// Answers of an earlier generation cannot be continued.
    generation: u64,
    /// They go into the next round.
    urgent: BTreeSet<LineId>,
    /// They wait for their turn.
    queued: Vec<LineId>,
    /// Set if the room has changed since `queued` was filled. That concerns the inboxes, and joined lines whose users had not read
    /// everything below this offset.
    stale_below: Option<Offset>,
    /// Set if the members' cursors have changed since `queued` was filled. That concerns the lines with the argument `seen`.
    is_seen_stale: bool,
    paused_until: Option<Instant>,
    hasher: RandomState,
}

impl Lines {
    pub(super) fn add(&mut self, number: u64, new: NewLine) -> LineId {
        let NewLine { view, args, life, payer: Payer { user, visit }, is_lazy, viewer, orphaned } = new;
        let args = LineArgs::from(args);
        let Viewer { reader, first, show } = viewer;
        let id = LineId { user: reader().user, number };
        self.inboxes += u32::from(!args.joined);
        self.seen_lines += u32::from(args.seen);
        self.readers += u64::from(is_reader(&args));
        let line = Line {
            view,
            args,
            reader,
            first: Some(Box::new(First { life, ask: FirstAsk { user, visit, is_lazy }, answer: first })),
            show,
            orphaned,
            basis: Basis::Unknown,
            shown: None,
            committed: Offset(0),
        };
        self.all.insert(id.clone(), Box::new(line));
        self.hurry(&id);
        id
    }

    pub(super) fn remove(&mut self, id: &LineId) -> Option<Box<Line>> {
        let line = self.all.remove(id)?;
        self.inboxes -= u32::from(!line.args.joined);
        self.seen_lines -= u32::from(line.args.seen);
        self.readers -= u64::from(is_reader(&line.args));
        self.urgent.remove(id);
        Some(line)
    }

    /// Puts a line into the next round.
    pub(super) fn hurry(&mut self, id: &LineId) {
        self.urgent.insert(id.clone());
    }

    /// `None` without lines.
    pub(super) fn interest(&self) -> Option<Interest> {
        let interest = Interest {
            has_inboxes: self.inboxes > 0,
            wants_seen: self.seen_lines > 0,
            takes_marks: true,
            readers: self.readers,
        };
        (!self.all.is_empty()).then_some(interest)
    }

    /// When the next round is due.
    pub(super) fn due(&self) -> Due {
        if !self.urgent.is_empty() {
            Due::Now
        } else if self.has_backlog() {
            Due::after(self.paused_until)
        } else {
            Due::Never
        }
    }

    fn has_backlog(&self) -> bool {
        self.stale_below.is_some() || self.is_seen_stale || !self.queued.is_empty()
    }

    /// A new stream begins. Changes since the end of the former one are unknown, so every line asks again.
    pub(super) fn restart(&mut self) {
        self.room = None;
        self.queued.clear();
        self.stale_below = None;
        self.is_seen_stale = false;
        self.all.values_mut().for_each(|line| line.basis = Basis::Unknown);
        self.urgent = self.all.keys().cloned().collect();
    }

    /// The shard has had no owner for too long.
    pub(super) fn orphan(&mut self, calls: &mut Calls) {
        self.room = None;
        let ids: Vec<_> = self.all.keys().cloned().collect();
        for id in ids {
            let line = &self.all[&id];
            if line.first.is_some() {
                self.show(&id, Err(errors::no_owner()), calls);
            } else {
                let orphaned = line.orphaned.clone();
                calls.push(Box::new(move || orphaned()));
            }
        }
    }

    /// Applies the first part of a report.
    pub(super) fn update(&mut self, update: Update) {
        let Update {
            state,
            counts,
            is_rewritten,
            users,
            keeps_preview,
            preview,
            readers,
            conversation,
            forward: _,
        } = update;
        let former = self.room.take();
        let former_conversation = former.as_ref().and_then(|former| former.conversation.as_deref());
        let conversation = conversation.map(|update| Box::new(update.apply(former_conversation)));
        if former.is_some() {
            self.note_conversation(former_conversation, conversation.as_deref());
        }
        if let Some((former, state)) = former.as_ref().map(|former| former.state).zip(state) {
            let has_grown = state.head > former.head && self.inboxes > 0;
            self.stale_below = self.stale_below.max(has_grown.then_some(Offset::FIRST));
            self.stale_below = self.stale_below.max((state.first > former.first).then_some(state.first));
        }
        self.stale_below = self.stale_below.max(is_rewritten.then_some(Offset::MAX));
        let preview = if keeps_preview { former.and_then(|former| former.preview) } else { preview };
        self.room = state.map(|state| Shared { state, preview, readers, conversation });

        match counts.filter(|_| !is_rewritten) {
            Some(counts) => self.count(counts),
            None => self.generation += 1,
        }
        for user in users {
            for (id, line) in self.all.range_mut(lines_of(user)) {
                // An answer that is still to come reflects the change.
                if matches!(line.basis, Basis::Known(_)) {
                    line.basis = Basis::Unknown;
                    self.urgent.insert(id.clone());
                }
            }
        }
    }

    fn note_conversation(&mut self, former: Option<&Conversation>, present: Option<&Conversation>) {
        let plain = Conversation::default();
        let former = former.unwrap_or(&plain);
        let present = present.unwrap_or(&plain);
        if !present.is_described_as(former) {
            self.stale_below = Some(Offset::MAX);
        }
        self.is_seen_stale |= present.seen != former.seen;
    }

    fn count(&mut self, Counts { messages, authors, mentioned }: Counts) {
        self.counted += messages;
        for (author, own) in authors {
            for known in self.known_of(author) {
                known.counted += if sabotage::is(Bug::WrongUnread) { 0 } else { own };
            }
        }
        // An inbox asks in its next turn, and a joined line only when something else gives it one.
        for user in mentioned {
            self.known_of(user).for_each(|known| known.is_mentioned = true);
        }
    }

    /// The answers that a user's lines have.
    fn known_of(&mut self, user: UserId) -> impl Iterator<Item = &mut Known> {
        self.all.range_mut(lines_of(user)).filter_map(|(_, line)| match &mut line.basis {
            Basis::Known(known) => Some(known),
            Basis::Unknown | Basis::Asked(_) => None,
        })
    }

    /// Applies a mark of a report, after its update. The user's lines for which it does not hold have to ask.
    pub(super) fn mark(&mut self, Mark { user, position }: Mark) {
        let room_first = self.room.as_ref().map(|room| room.state.first);
        // A token that needs no grant may read from an earlier offset.
        let reads_the_same =
            |former: &Position| room_first.map(|it| it.max(former.first)) == Some(position.first);
        for (id, line) in self.all.range_mut(lines_of(user)) {
            // An answer that is still to come reflects the move.
            let Basis::Known(known) = &mut line.basis else { continue };
            let is_allowed =
                known.generation == self.generation && known.position.as_ref().is_ok_and(reads_the_same);
            if is_allowed && follows_read_mark(&line.args) {
                known.position = Ok(position.clone());
                known.counted = self.counted;
                known.is_mentioned = false;
            } else {
                line.basis = Basis::Unknown;
            }
            self.urgent.insert(id.clone());
        }
    }

    /// Applies an answer of a report, after its update.
    pub(super) fn answer(&mut self, answer: Answer, calls: &mut Calls) {
        let Some(id) = self.note_answer(answer) else { return };
        match self.value(&self.all[&id]) {
            Some(value) => self.show(&id, value, calls),
            None => self.hurry(&id),
        }
    }

    /// Applies an answer of a report that may be outdated. The line shows nothing before its next round.
    pub(super) fn answer_late(&mut self, answer: Answer) {
        if let Some(id) = self.note_answer(answer) {
            self.hurry(&id);
        }
    }

    /// Returns the answer's line, unless that has ended.
    fn note_answer(&mut self, Answer { user, number, position }: Answer) -> Option<LineId> {
        let id = LineId { user, number };
        let line = self.all.get_mut(&id)?;
        if let Basis::Asked(reader) = std::mem::replace(&mut line.basis, Basis::Unknown) {
            let position = position.map_err(Box::new);
            let Self { generation, counted, .. } = *self;
            line.basis = Basis::Known(Known { reader, generation, counted, is_mentioned: false, position });
        }
        Some(id)
    }

    /// Gives their turn to the lines that are due. Returns the asks of those that cannot be computed here.
    pub(super) fn round(&mut self, now: Instant, calls: &mut Calls) -> Vec<Ask> {
        let mut ids: Vec<_> = std::iter::from_fn(|| self.urgent.pop_first()).take(ROUND_MAX).collect();
        if self.urgent.is_empty() {
            // An emptied tree keeps its root.
            self.urgent = BTreeSet::new();
        }
        if self.has_backlog() && self.paused_until.is_none_or(|until| until <= now) {
            if self.queued.is_empty() {
                self.queue_stale_lines();
            }
            ids.extend(self.queued.drain(self.queued.len().saturating_sub(ROUND_MAX)..));
            self.paused_until = Some(now + if self.queued.is_empty() { PAUSE } else { ROUND_PAUSE });
        }
        ids.iter().filter_map(|id| self.turn(id, calls)).collect()
    }

    fn queue_stale_lines(&mut self) {
        let below = self.stale_below.take();
        let is_seen_stale = std::mem::take(&mut self.is_seen_stale);
        let is_stale = |line: &Line| {
            let is_behind = below.is_some_and(|end| !line.args.joined || line.committed.next() < end);
            is_behind || (is_seen_stale && line.args.seen)
        };
        self.queued = self.all.iter().filter(|(_, line)| is_stale(line)).map(|(id, _)| id.clone()).collect();
    }

    fn turn(&mut self, id: &LineId, calls: &mut Calls) -> Option<Ask> {
        let line = self.all.get(id).filter(|line| !matches!(line.basis, Basis::Asked(_)))?;
        if let Some(value) = self.value(line) {
            self.show(id, value, calls);
            return None;
        }
        let line = self.all.get_mut(id)?;
        let reader = (line.reader)();
        line.basis = Basis::Asked(reader.clone());
        let first = line.first.as_ref().map(|first| first.ask.clone());
        Some(Ask { number: id.number, reader, consumer: line.args.consumer.clone(), first })
    }

    /// The line's present value. `None`: only the owner can tell it.
    fn value(&self, line: &Line) -> Option<Result<Position, Error>> {
        let Basis::Known(known) = &line.basis else { return None };
        if known.generation != self.generation || known.is_mentioned || known.reader != (line.reader)() {
            return None;
        }
        let position = match &known.position {
            Ok(position) => position,
            Err(error) => return Some(Err(Error::clone(error))),
        };
        let first = self.room.as_ref()?.state.first.max(position.first);
        // Which of the trimmed items were unread, or were replied to, is not known here.
        let read = if position.replies.is_some() { Offset(0) } else { position.committed.max(position.read) };
        if first > position.first.max(read.next()) {
            return None;
        }
        Some(Ok(Position {
            first,
            unread: position.unread + (self.counted - known.counted),
            ..position.clone()
        }))
    }

    /// Sends a line's value, if it is news. A line whose first value is an error ends.
    fn show(&mut self, id: &LineId, position: Result<Position, Error>, calls: &mut Calls) {
        let line = self.all.get_mut(id).expect("only a line has a value");
        line.committed = match &position {
            Ok(position) if !line.args.trims && position.replies.is_none() => position.committed,
            Ok(_) | Err(_) => Offset(0),
        };
        let first = line.first.take();
        let wanted = first.as_ref().and_then(|first| first.life);
        let value: Result<Bytes, Error> = match &self.room {
            Some(room) if wanted.is_some_and(|life| life != room.state.life) => {
                Err(errors::recreated(room.state.life))
            }
            room => position.map(|it| room.as_ref().expect("a position has a room").encode(&it, &line.args)),
        };
        let hash = self.hasher.hash_one(value.as_ref().map_err(|error| &error.message));
        if line.shown.replace(hash) == Some(hash) {
            return;
        }
        let Some(first) = first else {
            let view = line.view.clone();
            let show = line.show.clone();
            return calls.push(Box::new(move || show(view.event(&value))));
        };
        let ended = if value.is_err() { self.remove(id) } else { None };
        calls.push(Box::new(move || {
            drop(ended);
            (first.answer)(value);
        }));
    }
}

fn lines_of(user: UserId) -> RangeInclusive<LineId> {
    LineId { user: user.clone(), number: 0 }..=LineId { user, number: u64::MAX }
}

fn is_reader(args: &LineArgs) -> bool {
    args.joined && follows_read_mark(args)
}

fn follows_read_mark(args: &LineArgs) -> bool {
    args.consumer == SummaryArgs::default().consumer()
}
