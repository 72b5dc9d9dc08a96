//! Reads one room's reports from one snapshot, which also decides what each reader may see.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_identity::forbidden;
use roomkeeper_protocol::{Error, SummaryArgs, encode_message_json};
use roomkeeper_room::read::{self, Growth, RoomInfo, Tail};
use roomkeeper_room::{CursorId, RowsError};
use roomkeeper_types::{Access, Action, ConsumerId, RoomName, ShardId, Timestamp, UserId};
use serde_json::value::RawValue;
use tokio::time::Instant;

use super::conversation::SentConversation;
use super::value::{LineArgs, Shared};
use super::wire::{
    Answer, Ask, Conversation, Counts, Granted, Interest, Position, Preview, Replies, Report, RoomState,
    Settings, Update,
};
use crate::errors;
use crate::fanout::current_to_protocol;
use crate::host::View;
use crate::limits::{Payer, WorkAccounts};
use crate::visibility::Reader;

/// Names the stream of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FollowerId(pub(super) u64);

/// What the owner remembers of a room from one job to the next.
#[derive(Default)]
pub(super) struct Memory {
    tail: Tail,
    /// Whether a job has read the room.
    is_known: bool,
    /// Whether the tail has begun again because the room was rewritten, and the lines have yet to ask.
    awaits_asks: bool,
    state: Option<RoomState>,
    preview: Option<Preview>,
    /// The followers that have this preview.
    previewed: BTreeSet<FollowerId>,
    sent: Option<Box<SentConversation>>,
}

impl Memory {
    /// The follower has no lines in the room any more.
    pub(super) fn forget(&mut self, follower: FollowerId) {
        self.previewed.remove(&follower);
        if let Some(sent) = &mut self.sent {
            sent.forget(follower);
        }
    }

    fn conversation(&self) -> Option<&Conversation> {
        self.sent.as_ref().map(|sent| &sent.conversation)
    }
}

/// The work that is due for one room.
pub(super) struct Job {
    pub(super) room: RoomName,
    pub(super) interests: BTreeMap<FollowerId, Interest>,
    pub(super) asks: Vec<(FollowerId, Ask)>,
    /// See [`Update::users`].
    pub(super) users: BTreeSet<UserId>,
    pub(super) is_rewritten: bool,
    /// Whether its `meta` may have changed.
    pub(super) is_described: bool,
    pub(super) memory: Box<Memory>,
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
}

type Answers = BTreeMap<FollowerId, Vec<Answer>>;

impl Job {
    /// Returns a report for each follower that has news.
    pub(super) fn run(
        &mut self,
        rows: &View,
        work: &Arc<WorkAccounts>,
        now: Timestamp,
    ) -> Vec<(FollowerId, Report)> {
        let mut answers = self.refuse_debtors(work);
        if self.asks.is_empty() && !self.memory.is_known {
            let report = |answers| Report { room: self.room.clone(), update: None, answers };
            return answers.into_iter().map(|(follower, answers)| (follower, report(answers))).collect();
        }
        let payers = self.payers();
        let mut found = self.read(&work.bill(payers).meter(rows.clone()), now).unwrap_or_else(|error| {
            let positions = vec![Err(errors::unreadable(&error)); self.asks.len()];
            Found { positions, ..Found::default() }
        });
        for ((follower, ask), position) in self.asks.drain(..).zip(found.positions.drain(..)) {
            answers.entry(follower).or_default().push(ask.answer(position));
        }
        self.report(found, answers)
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

    fn refuse_debtors(&mut self, work: &WorkAccounts) -> Answers {
        let now = Instant::now();
        let mut answers = Answers::new();
        for (follower, ask) in std::mem::take(&mut self.asks) {
            match ask.payer().map_or(Ok(()), |payer| work.check_read(&payer, now)) {
                Ok(()) => self.asks.push((follower, ask)),
                Err(exceeded) => answers.entry(follower).or_default().push(ask.answer(Err(exceeded.into()))),
            }
        }
        answers
    }

    fn read(&mut self, rows: &View, now: Timestamp) -> Result<Found, RowsError> {
        // It is put back only if it is of use to the next job.
        let former = std::mem::take(&mut self.memory.tail);
        let mut tail = if self.is_rewritten { Tail::default() } else { former };
        let Some(room) = read::room(rows, &self.room)? else {
            let forward = read::forward(rows, &self.room)?;
            let error = |ask: &Ask| match forward.and(ask.first.as_ref()) {
                Some(_) => errors::no_owner(),
                None => errors::not_found(&self.room),
            };
            let positions = self.asks.iter().map(|(_, ask)| Err(error(ask))).collect();
            return Ok(Found { forward, positions, ..Found::default() });
        };
        let growth = tail.grow(rows, &room)?;
        let has_inboxes = self.interests.values().any(|interest| interest.has_inboxes);
        let is_unchanged = growth.is_some() && self.memory.state == Some(state_of(&room));
        let is_asked_first = self.asks.iter().any(|(_, ask)| ask.first.is_some());
        let preview = match &self.memory.preview {
            _ if !has_inboxes => None,
            // A first value shows a stream that was abandoned meanwhile.
            Some(preview) if is_unchanged && !is_asked_first => Some(preview.clone()),
            Some(_) | None => read_preview(rows, &room, &mut tail, now)?,
        };
        let wants_seen = self.interests.values().any(|interest| interest.wants_seen);
        let unchanged = self.unchanged_conversation(&room, growth.as_ref());
        let conversation = unchanged.complete(rows, &room, wants_seen, &self.users)?;
        let position = |ask: &Ask| read_position(rows, &room, &mut tail, &ask.reader, ask.consumer.clone());
        let positions = self.asks.iter().map(|(_, ask)| ask).map(position).collect::<Result<_, _>>()?;
        self.memory.tail = tail;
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
        })
    }

    /// The remembered conversation, without the parts that have to be read again.
    fn unchanged_conversation(&self, room: &RoomInfo, growth: Option<&Growth>) -> Conversation {
        let is_same_life = self.memory.state.is_some_and(|state| state.life == room.life);
        let mut kept = self.memory.conversation().filter(|_| is_same_life).cloned().unwrap_or_default();
        if self.is_described {
            kept.meta = None;
        }
        if growth.is_none_or(|growth| !growth.grantees.is_empty()) {
            kept.members.clear();
            kept.seen = None;
        }
        kept
    }

    fn report(&mut self, found: Found, mut answers: Answers) -> Vec<(FollowerId, Report)> {
        let Found { state, forward, growth, has_replies_for_all, preview, conversation, .. } = found;
        let memory = &mut *self.memory;
        let former = std::mem::replace(&mut memory.state, state);
        let was_known = std::mem::replace(&mut memory.is_known, true);
        let lasting = |state: Option<RoomState>| state.map(|state| (state.life, state.retain_ms));
        let is_rewritten =
            was_known && (self.is_rewritten || has_replies_for_all || lasting(former) != lasting(state));
        if preview != memory.preview {
            memory.preview = preview;
            memory.previewed.clear();
        }
        let has_new_conversation = conversation.as_ref() != memory.conversation();
        match conversation {
            Some(conversation) => memory.sent.get_or_insert_default().replace(conversation),
            None => memory.sent = None,
        }
        let mut users = std::mem::take(&mut self.users);
        // The snapshot may be ahead of the effects, and no line may pass a revocation.
        let counts = growth.and_then(|Growth { messages, authors, grantees, in_room, by_replies }| {
            users.extend(grantees);
            users.extend(by_replies.users);
            // After a mention of everyone, each line asks in its turn.
            (!in_room.is_everyone).then_some(Counts { messages, authors, mentioned: in_room.users })
        });
        let has_changed = is_rewritten || former != state || has_new_conversation || !users.is_empty();
        let readers = self.interests.values().map(|interest| interest.readers).sum();
        let update = Update { state, forward, counts, is_rewritten, users, readers, ..Update::default() };

        let mut reports = Vec::new();
        for (follower, interest) in &self.interests {
            let answers = answers.remove(follower).unwrap_or_default();
            if !has_changed && answers.is_empty() {
                continue;
            }
            let mut update = update.clone();
            if !interest.has_inboxes {
                memory.previewed.remove(follower);
            } else if memory.previewed.insert(*follower) {
                update.preview.clone_from(&memory.preview);
            } else {
                update.keeps_preview = true;
            }
            update.conversation =
                memory.sent.as_mut().map(|sent| Box::new(sent.update_for(*follower, *interest)));
            reports.push((*follower, Report { room: self.room.clone(), update: Some(update), answers }));
        }
        reports
    }
}

/// The value of a summary that nobody watches.
pub(crate) fn read_once(
    rows: &View,
    room: &RoomInfo,
    reader: &Reader,
    args: SummaryArgs,
    now: Timestamp,
) -> Result<Result<Bytes, Error>, RowsError> {
    let args = LineArgs::from(args);
    let mut tail = Tail::default();
    tail.advance(rows, room)?;
    let preview = if args.joined { None } else { read_preview(rows, room, &mut tail, now)? };
    let position = match read_position(rows, room, &mut tail, reader, args.consumer.clone())? {
        Ok(position) => position,
        Err(error) => return Ok(Err(error)),
    };
    let conversation =
        Conversation::default().complete(rows, room, args.seen, &BTreeSet::new())?.map(Box::new);
    Ok(Ok(Shared { state: state_of(room), preview, readers: 0, conversation }.encode(&position, &args)))
}

fn state_of(room: &RoomInfo) -> RoomState {
    RoomState { life: room.life, first: room.first, head: room.next, retain_ms: room.options.retain_ms }
}

fn read_preview(
    rows: &View,
    room: &RoomInfo,
    tail: &mut Tail,
    now: Timestamp,
) -> Result<Option<Preview>, RowsError> {
    let Some(last) = tail.last(rows, room, now)? else { return Ok(None) };
    let offset = last.item.offset;
    let json = serde_json::from_slice::<Box<RawValue>>(&encode_message_json(&current_to_protocol(last)));
    let json = json.map_err(|error| RowsError::Io(error.into()))?;
    Ok(Some(Preview { offset, json: json.into() }))
}

/// An inbox's position needs a tail that has read the preview.
fn read_position(
    rows: &View,
    whole: &RoomInfo,
    tail: &mut Tail,
    reader: &Reader,
    consumer: ConsumerId,
) -> Result<Result<Position, Error>, RowsError> {
    if reader.is_shut_out() {
        return Ok(Err(forbidden(&whole.room)));
    }
    let access = whole.options.access;
    let visibility = reader.visibility(rows, whole.life, access)?;
    if reader.needs_grant(access) && !visibility.allows_any(&[Action::Subscribe, Action::History]) {
        return Ok(Err(errors::no_grant(Action::Subscribe)));
    }
    let room = visibility.narrow(whole.clone());
    let cursor = CursorId { user: reader.user.clone(), consumer };
    let actions = match access {
        Access::Granted if reader.needs_grant(access) => Some(visibility.grant),
        Access::Granted => read::grant(rows, room.life, &reader.user)?.map(|grant| grant.actions),
        Access::Token => None,
    };
    let news = tail.news(rows, &room, &cursor)?;
    let counts = news.counts;
    let mentions = u32::try_from(counts.mentions).unwrap_or(u32::MAX);
    let replies = Replies {
        in_room: counts.replies,
        in_threads: counts.thread_unread,
        thread_mentions: counts.thread_mentions,
        threads: news.threads(),
    };
    let replies = (replies != Replies::default()).then(|| Box::new(replies));
    let settings = Settings {
        notify: read::notify_setting(rows, &room, &reader.user)?,
        restricted_until: read::restriction(rows, &room, &reader.user)?,
    };
    let settings = (settings != Settings::default()).then(|| Box::new(settings));
    let granted = actions.and_then(|_| tail.grant_after_last(&room, &reader.user));
    let granted = granted.map(|grant| Box::new(Granted { offset: grant.offset, time: grant.time }));
    Ok(Ok(Position {
        first: room.first,
        committed: news.committed,
        read: news.read,
        unread: counts.unread,
        actions,
        mentions,
        replies,
        settings,
        granted,
    }))
}
