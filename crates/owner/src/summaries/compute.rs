//! Reads one room's reports from one snapshot, which also decides what each reader may see.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use roomkeeper_delivery::summaries::wire::{
    Answer, Ask, Conversation, Counts, Interest, Mark, Position, Preview, Report, RoomState, Update,
};
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_host::{View, errors};
use roomkeeper_limits::{Bill, Payer, WorkAccounts};
use roomkeeper_protocol::{Error, SummaryArgs};
use roomkeeper_room::read::{self, Growth, RoomInfo, Tail};
use roomkeeper_room::{BlockList, RowsError};
use roomkeeper_types::{RoomName, ShardId, Timestamp, UserId};
use tokio::time::Instant;

use super::blockers::Blockers;
use super::conversation::complete_conversation;
use super::follower::Follower;
use super::parts::{read_position, read_preview, state_of};

/// Most marks of one job. The lines of further users ask.
const MARKS_MAX: usize = 250;
/// A position may visit the whole tail without reading a row. A light job visits at most this many of its bytes.
const LIGHT_TAIL_BYTES: usize = 4 << 20;

/// Names the stream of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FollowerId(pub(super) u64);

/// What the owner remembers of a room from one job to the next.
#[derive(Default)]
pub(super) struct Memory {
    tail: Tail,
    /// Whether a job has read the room.
    is_known: bool,
    is_pair: bool,
    /// Whether the tail has begun again because the room was rewritten, and the lines have yet to ask.
    awaits_asks: bool,
    state: Option<RoomState>,
    preview: Option<Preview>,
    conversation: Option<Box<Conversation>>,
    followers: BTreeMap<FollowerId, Follower>,
    blockers: Blockers,
}

impl Memory {
    /// The follower has no lines in the room any more.
    pub(super) fn forget(&mut self, follower: FollowerId) {
        self.followers.remove(&follower);
    }

    /// Whether a change of this user's blocks may concern a line: their own, or that of their partner in a pair.
    pub(super) fn may_depend_on_blocks_of(&self, user: &UserId) -> bool {
        self.may_have_lines(user)
            || self.conversation.as_ref().is_some_and(|it| it.member_count == 2 && it.members.contains(user))
    }

    fn may_have_lines(&self, user: &UserId) -> bool {
        self.followers.values().any(|follower| follower.may_have_lines(user))
    }

    /// Replaces the long parts, and notes which of them the followers lack.
    fn replace(&mut self, preview: Option<Preview>, conversation: Option<Conversation>) {
        let plain = Conversation::default();
        let former = self.conversation.as_deref().unwrap_or(&plain);
        let present = conversation.as_ref().unwrap_or(&plain);
        for follower in self.followers.values_mut() {
            follower.has_preview &= preview == self.preview;
            follower.has_meta &= present.meta == former.meta;
            follower.has_seen &= present.seen == former.seen;
        }
        self.preview = preview;
        self.conversation = conversation.map(Box::new);
    }
}

/// The work that is due for one room.
pub(super) struct Job {
    pub(super) room: RoomName,
    pub(super) interests: BTreeMap<FollowerId, Interest>,
    pub(super) asks: Vec<(FollowerId, Ask)>,
    /// See [`Update::users`].
    pub(super) users: BTreeSet<UserId>,
    /// The users whose cursors have moved.
    pub(super) moved: BTreeSet<UserId>,
    pub(super) is_rewritten: bool,
    /// Whether its `meta` may have changed.
    pub(super) is_described: bool,
    pub(super) memory: Box<Memory>,
    pub(super) progress: Progress,
}

/// What a job has done that it cannot repeat.
#[derive(Default)]
pub(super) struct Progress {
    answers: BTreeMap<FollowerId, Vec<Answer>>,
    /// Set while the job is interrupted. Its askers are admitted once, and pay for both parts together.
    bill: Option<Arc<Bill>>,
    /// Whether the tail has reached the snapshot's end, and has returned `growth`.
    has_grown: bool,
    growth: Option<Growth>,
}

/// What a job has read.
#[derive(Default)]
struct Found {
    state: Option<RoomState>,
    forward: Option<ShardId>,
    growth: Option<Growth>,
    /// Whether any user may have new replies.
    has_replies_for_all: bool,
    preview: Option<Preview>,
    conversation: Option<Conversation>,
    /// One for each ask.
    positions: Vec<Result<Position, Error>>,
    /// For some of the users whose cursors have moved.
    marks: BTreeMap<UserId, Position>,
    /// The users whose lines have to ask because of blocks.
    blocks_concern: Vec<UserId>,
}

impl Job {
    /// Whether it may be tried on a thread of the runtime. After a rewrite, the room has to be scanned again.
    pub(super) fn is_light(&self) -> bool {
        let positions = self.asks.len() + self.moved.len();
        !self.is_rewritten
            && !self.memory.awaits_asks
            && positions * self.memory.tail.size() <= LIGHT_TAIL_BYTES
    }

    /// Returns a report for each follower that has news.
    ///
    /// # Errors
    /// Only [`RowsError::NotInMemory`]. A light job then continues in another call, with the same snapshot.
    pub(super) fn run(
        &mut self,
        rows: &View,
        work: &Arc<WorkAccounts>,
        now: Timestamp,
    ) -> Result<Vec<(FollowerId, Report)>, RowsError> {
        if self.progress.bill.is_none() {
            for (follower, ask) in &self.asks {
                self.memory.followers.entry(*follower).or_default().add_asker(&ask.reader.user);
            }
            self.refuse_debtors(work);
        }
        if self.asks.is_empty() && !self.memory.is_known {
            let refusals = std::mem::take(&mut self.progress.answers);
            let report =
                |answers| Report { room: self.room.clone(), update: None, marks: Vec::new(), answers };
            return Ok(refusals.into_iter().map(|(follower, answers)| (follower, report(answers))).collect());
        }
        let bill = self.progress.bill.take().unwrap_or_else(|| work.bill(self.payers()));
        let mut found = match self.read(&bill.meter(rows.clone()), now) {
            Ok(found) => found,
            Err(RowsError::NotInMemory) => {
                self.progress.bill = Some(bill);
                return Err(RowsError::NotInMemory);
            }
            Err(error) => {
                let positions = vec![Err(errors::unreadable(&error)); self.asks.len()];
                Found { positions, ..Found::default() }
            }
        };
        if found.state.is_none() {
            self.memory.tail = Tail::default();
        }
        for ((follower, ask), position) in self.asks.drain(..).zip(found.positions.drain(..)) {
            if let Ok(position) = &position {
                self.memory.blockers.note(&ask.reader.user, position);
            }
            self.progress.answers.entry(follower).or_default().push(ask.answer(position));
        }
        Ok(self.report(found))
    }

    /// The users who get their first value pay, as the others have not asked. After a redaction all pay, or its sender could have
    /// the room scanned again and again for free.
    fn payers(&mut self) -> Vec<Payer> {
        let all_pay = self.is_rewritten || self.memory.awaits_asks;
        self.memory.awaits_asks = all_pay && self.asks.is_empty();
        let payer = |ask: &Ask| {
            ask.payer().or_else(|| all_pay.then(|| Payer { user: ask.reader.user.clone(), visit: None }))
        };
        self.asks.iter().filter_map(|(_, ask)| payer(ask)).collect()
    }

    fn refuse_debtors(&mut self, work: &WorkAccounts) {
        let now = Instant::now();
        let answers = &mut self.progress.answers;
        for (follower, ask) in std::mem::take(&mut self.asks) {
            match ask.payer().map_or(Ok(()), |payer| work.check_read(&payer, now)) {
                Ok(()) => self.asks.push((follower, ask)),
                Err(exceeded) => answers.entry(follower).or_default().push(ask.answer(Err(exceeded.into()))),
            }
        }
    }

    fn read(&mut self, rows: &View, now: Timestamp) -> Result<Found, RowsError> {
        if self.is_rewritten {
            self.memory.tail = Tail::default();
        }
        let Some(room) = read::room(rows, &self.room)? else {
            let forward = read::forward(rows, &self.room)?;
            let error = |ask: &Ask| match forward.and(ask.first.as_ref()) {
                Some(_) => errors::no_owner(),
                None => errors::not_found(&self.room),
            };
            let positions = self.asks.iter().map(|(_, ask)| Err(error(ask))).collect();
            return Ok(Found { forward, positions, ..Found::default() });
        };
        if !self.progress.has_grown {
            self.progress.growth = self.memory.tail.grow(rows, &room)?;
            self.progress.has_grown = true;
        }
        let growth = &self.progress.growth;
        let has_inboxes = self.interests.values().any(|interest| interest.has_inboxes);
        let is_unchanged = growth.is_some() && self.memory.state == Some(state_of(&room));
        let is_asked_first = self.asks.iter().any(|(_, ask)| ask.first.is_some());
        // Only a stream without an end changes by itself. A first value shows that it was abandoned meanwhile.
        let may_be_outdated =
            |it: &Preview| is_asked_first && self.memory.tail.completion(it.offset).is_none();
        let preview = match &self.memory.preview {
            _ if !has_inboxes => None,
            Some(preview) if is_unchanged && !may_be_outdated(preview) => Some(preview.clone()),
            Some(_) | None => read_preview(rows, &room, &mut self.memory.tail, &BlockList::default(), now)?,
        };
        let wants_seen = self.interests.values().any(|interest| interest.wants_seen);
        let unchanged = self.unchanged_conversation(&room, growth.as_ref());
        let conversation =
            complete_conversation(unchanged, rows, &room, wants_seen, self.users.union(&self.moved))?;
        let mut blocks_concern = match is_unchanged {
            true => Vec::new(),
            false => self.memory.blockers.concerned(rows, growth.as_ref())?,
        };
        // A member's actions depend on the partner's blocks, and on whether the room is still a pair.
        if (room.is_pair || self.memory.is_pair) && !self.users.is_empty() {
            blocks_concern.extend(conversation.iter().flat_map(|it| it.members.iter().cloned()));
        }
        let tail = &mut self.memory.tail;
        let position = |ask: &Ask| read_position(rows, &room, tail, &ask.reader, ask.consumer.clone(), now);
        let positions = self.asks.iter().map(|(_, ask)| ask).map(position).collect::<Result<_, _>>()?;
        let marks = self.read_marks(rows, &room, now)?;
        self.memory.is_pair = room.is_pair;
        let growth = self.progress.growth.take();
        let has_replies = room.relations.items > room.relations.parts;
        let has_replies_for_all = growth.as_ref().map_or(has_replies, |growth| growth.by_replies.is_everyone);
        Ok(Found {
            state: Some(state_of(&room)),
            forward: None,
            growth,
            has_replies_for_all,
            preview,
            conversation,
            positions,
            marks,
            blocks_concern,
        })
    }

    fn read_marks(
        &mut self,
        rows: &View,
        room: &RoomInfo,
        now: Timestamp,
    ) -> Result<BTreeMap<UserId, Position>, RowsError> {
        let mut marks = BTreeMap::new();
        if self.progress.growth.is_none() || self.memory.awaits_asks {
            // The lines have to ask anyway, and their users pay for the scan.
            return Ok(marks);
        }
        for user in self.moved.iter().take(MARKS_MAX) {
            if !self.memory.may_have_lines(user) {
                continue;
            }
            let reader = Reader::member(user.clone());
            let consumer = SummaryArgs::default().consumer();
            // The lines of a user without a grant ask, because their token may need none.
            if let Ok(position) = read_position(rows, room, &mut self.memory.tail, &reader, consumer, now)? {
                marks.insert(reader.user, position);
            }
        }
        Ok(marks)
    }

    /// The remembered conversation, without the parts that have to be read again.
    fn unchanged_conversation(&self, room: &RoomInfo, growth: Option<&Growth>) -> Conversation {
        let is_same_life = self.memory.state.is_some_and(|state| state.life == room.life);
        let mut kept =
            self.memory.conversation.as_deref().filter(|_| is_same_life).cloned().unwrap_or_default();
        if self.is_described {
            kept.meta = None;
        }
        if growth.is_none_or(|growth| !growth.grantees.is_empty()) {
            kept.members.clear();
            kept.seen = None;
        }
        kept
    }

    fn report(&mut self, found: Found) -> Vec<(FollowerId, Report)> {
        let Found { state, forward, growth, has_replies_for_all, preview, conversation, marks, .. } = found;
        let memory = &mut *self.memory;
        let former = std::mem::replace(&mut memory.state, state);
        let was_known = std::mem::replace(&mut memory.is_known, true);
        let lasting = |state: Option<RoomState>| state.map(|state| (state.life, state.retain_ms));
        let is_rewritten =
            was_known && (self.is_rewritten || has_replies_for_all || lasting(former) != lasting(state));
        let (has_new_description, has_new_seen) = match (&memory.conversation, &conversation) {
            (Some(former), Some(present)) => (!present.is_described_as(former), present.seen != former.seen),
            (former, present) => (former.is_some() != present.is_some(), false),
        };
        memory.replace(preview, conversation);
        let mut users = std::mem::take(&mut self.users);
        users.extend(found.blocks_concern);
        marks.iter().for_each(|(user, position)| memory.blockers.note(user, position));
        // The snapshot may be ahead of the effects, and no line may pass a revocation.
        let counts = growth.and_then(|Growth { messages, authors, grantees, in_room, by_replies }| {
            users.extend(grantees);
            users.extend(by_replies.users);
            // After a mention of everyone, each line asks in its turn.
            (!in_room.is_everyone).then_some(Counts { messages, authors, mentioned: in_room.users })
        });
        let has_changed = is_rewritten || former != state || has_new_description || !users.is_empty();
        let readers = self.interests.values().map(|interest| interest.readers).sum();
        let update = Update { state, forward, counts, is_rewritten, users, readers, ..Update::default() };

        let mut reports = Vec::new();
        for (&id, &interest) in &self.interests {
            let follower = memory.followers.entry(id).or_default();
            let answers = self.progress.answers.remove(&id).unwrap_or_default();
            let mut report = Report { room: self.room.clone(), update: None, marks: Vec::new(), answers };
            let mut unmarked = Vec::new();
            for user in self.moved.iter().filter(|user| follower.may_have_lines(user)).cloned() {
                match marks.get(&user) {
                    Some(position) => report.marks.push(Mark { user, position: position.clone() }),
                    None => unmarked.push(user),
                }
            }
            let is_outdated = has_changed || (has_new_seen && interest.wants_seen);
            let lacks_basis = !report.answers.is_empty() && follower.needs(&update, interest);
            if is_outdated || !unmarked.is_empty() || lacks_basis {
                let mut update = update.clone();
                update.users.extend(unmarked);
                let conversation = memory.conversation.as_deref();
                report.update =
                    Some(follower.complete(update, interest, memory.preview.as_ref(), conversation));
            }
            if report.update.is_some() || !report.marks.is_empty() || !report.answers.is_empty() {
                reports.push((id, report));
            }
        }
        reports
    }
}
