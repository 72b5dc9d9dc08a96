//! Fills one request with the next users of a round, and reads the messages that they are shown.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;

use bytes::Bytes;
use roomkeeper_room::read::{self, CurrentMessage, PageQuery, RoomInfo, Tail};
use roomkeeper_room::{Rows, RowsError};
use roomkeeper_types::{Direction, MessageId, Offset, SMALL_ROOM_GRANTS, Start, UserId};
use serde::Serialize;

use super::audience::{Audience, read_position};
use super::query::{Next, Query, Rest};
use super::round::{Reason, Round};
use crate::rows::{BATCH_BYTES, counted_bytes};

/// Most users that one decision considers.
const CANDIDATES_MAX: usize = 500;
/// The bytes of a recipient in a request, without the user's name.
const RECIPIENT_BYTES: usize = 100;
/// In a small room, the counts examine this many items before the round. A large room reads none.
const COUNTED_BEFORE: u64 = 200;
/// A stream is shown with its first parts, up to this size.
const PARTS_BYTES_MAX: usize = 4 << 10;

/// The content of one request. It is not sent if it has no recipients.
#[derive(Debug)]
pub struct Decision {
    /// By user.
    pub recipients: Vec<Recipient>,
    /// The messages at their offsets, in their latest state.
    pub messages: BTreeMap<Offset, CurrentMessage>,
    /// The room's description, unless content is left out.
    pub meta: Option<Bytes>,
    /// What follows.
    pub next: Next,
    /// The room's next offset.
    pub room_end: Offset,
}

/// A user to notify.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Recipient {
    /// The user.
    pub user: UserId,
    /// Why.
    pub reason: Reason,
    /// The only message of the request that this user may be shown.
    pub offset: Offset,
    /// The user's unread messages in the room, and the message at `offset` if that stays in its thread.
    pub unread: u64,
    /// The user's unread mentions among the recent items.
    pub mentions: u64,
    /// The thread whose cursor marks the message as read.
    #[serde(skip)]
    pub(super) thread: Option<MessageId>,
}

/// Reads a round, and returns its next users. The rows that it reads do not depend on the room's size. `None`: the room was deleted.
///
/// # Errors
/// The rows could not be read.
pub fn decide<R: Rows>(rows: &R, query: Query<'_>) -> Result<Option<Decision>, RowsError> {
    let Some(room) = read::life(rows, query.life)? else { return Ok(None) };
    let audience = Audience::of(&room);
    let round = Round::read(rows, &room, query, audience.pace(rows, &room)?)?;
    let after = query.rest.map(|rest| &rest.after);
    let named = round.named().filter(|user| Some(*user) > after).take(CANDIDATES_MAX);
    let mut candidates: BTreeSet<UserId> = named.cloned().collect();
    candidates.extend(audience.candidates(rows, &room, round.reach(), after, CANDIDATES_MAX)?);

    let mut draft = Draft::new(rows, &room, query, &audience, &round)?;
    let mut has_more = candidates.len() >= CANDIDATES_MAX;
    let mut considered = None;
    for user in candidates.into_iter().take(CANDIDATES_MAX) {
        if !draft.consider(&user)? {
            has_more = true;
            break;
        }
        considered = Some(user);
    }
    let wait_from = round.wait_from;
    let next = match considered.filter(|_| has_more) {
        Some(after) => Next::Users(Rest { end: round.end, wait_from, after }),
        None => Next::Round { start: round.end, wait_from },
    };
    let Draft { recipients, messages, has_content, .. } = draft;
    let meta = if has_content && !recipients.is_empty() { read::meta(rows, &room)? } else { None };
    Ok(Some(Decision { recipients, messages, meta, next, room_end: room.next }))
}

/// A decision that is being filled.
struct Draft<'a, R> {
    rows: &'a R,
    room: &'a RoomInfo,
    query: Query<'a>,
    audience: &'a Audience,
    round: &'a Round,
    has_content: bool,
    tail: Tail,
    recipients: Vec<Recipient>,
    messages: BTreeMap<Offset, CurrentMessage>,
    bytes: usize,
}

impl<'a, R: Rows> Draft<'a, R> {
    fn new(
        rows: &'a R,
        room: &'a RoomInfo,
        query: Query<'a>,
        audience: &'a Audience,
        round: &'a Round,
    ) -> Result<Self, RowsError> {
        let before = if room.grants <= SMALL_ROOM_GRANTS { COUNTED_BEFORE } else { 0 };
        let first = Offset(query.start.get().saturating_sub(before)).clamp(room.first, room.next);
        let mut tail = Tail::default();
        tail.advance(rows, &RoomInfo { first, ..room.clone() })?;
        let has_content =
            query.webhook.notify.unwrap_or_default().content && *audience != Audience::Volunteers;
        Ok(Self {
            rows,
            room,
            query,
            audience,
            round,
            has_content,
            tail,
            recipients: Vec::new(),
            messages: BTreeMap::new(),
            bytes: 0,
        })
    }

    /// Adds the user, if the round notifies them. Returns `false` if that does not fit. The first recipient always fits.
    fn consider(&mut self, user: &UserId) -> Result<bool, RowsError> {
        let Self { rows, room, query, .. } = *self;
        let Some(listener) = self.audience.listener(rows, room, user, query.now)? else { return Ok(true) };
        let committed = read_position(rows, room.life, user, None)?;
        let Some(lead) = self.round.choose(rows, room, user, listener, committed)? else { return Ok(true) };
        let message =
            if self.messages.contains_key(&lead.offset) { None } else { Some(self.preview(lead.offset)?) };
        if !self.reserve(user, message.as_ref()) {
            return Ok(false);
        }
        self.messages.extend(message.map(|message| (lead.offset, message)));
        let visible = RoomInfo { first: listener.since.clamp(room.first, room.next), ..room.clone() };
        self.recipients.push(Recipient {
            user: user.clone(),
            reason: lead.reason,
            offset: lead.offset,
            unread: self.tail.unread(rows, &visible, user, committed)? + u64::from(lead.thread.is_some()),
            mentions: self.tail.mentions(rows, &visible, user, committed)?,
            thread: lead.thread,
        });
        Ok(true)
    }

    /// Counts a recipient, and a message that no earlier one has, against the request's limits.
    fn reserve(&mut self, user: &UserId, message: Option<&CurrentMessage>) -> bool {
        let limits = self.query.webhook.batch;
        let users_max = self.query.users_max.min(limits.items.map_or(usize::MAX, NonZeroUsize::get));
        let bytes_max = limits.bytes.map_or(BATCH_BYTES, NonZeroUsize::get);
        let user_bytes = RECIPIENT_BYTES + user.as_str().len();
        let message_bytes = message.map_or(0, |message| {
            counted_bytes(&message.item) + message.parts.iter().map(Bytes::len).sum::<usize>()
        });
        if self.recipients.is_empty() {
            // Otherwise a large message would need one request for each of its users.
            self.bytes = user_bytes + message_bytes.min(bytes_max / 2);
            return true;
        }
        self.bytes += user_bytes + message_bytes;
        self.recipients.len() < users_max && self.bytes <= bytes_max
    }

    /// A message of the round, with its latest edit.
    fn preview(&self, offset: Offset) -> Result<CurrentMessage, RowsError> {
        // In a room that has only this message, a page reads neither its neighbours nor its reactions.
        let last = self.round.completed.get(&offset).copied().unwrap_or(offset);
        let alone = RoomInfo { first: offset, next: last.next(), ..self.room.clone() };
        let query = PageQuery {
            from: Start::Beginning,
            direction: Direction::Forward,
            thread: None,
            only: None,
            limit: 1,
            max_bytes: 0,
            now: self.query.now,
        };
        let page = read::page(self.rows, &alone, &query, None)?;
        let message = page.ok().and_then(|mut page| page.messages.pop());
        let mut message =
            message.ok_or_else(|| RowsError::Io(format!("no page has the message {offset}").into()))?;
        let mut bytes = 0;
        message.parts.retain(|part| {
            bytes += part.len();
            self.has_content && bytes <= PARTS_BYTES_MAX
        });
        if !self.has_content {
            message.item.payload = message.item.payload.without_content(false);
        }
        Ok(message)
    }
}
