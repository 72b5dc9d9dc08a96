//! Finds the notifications that no longer apply, and replaces them while another message that notifies is unread.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use roomkeeper_auth::Revocations;
use roomkeeper_room::lineage::{appended, copied_end};
use roomkeeper_room::read::{self, Audience, Tail};
use roomkeeper_room::{CursorId, Rows, RowsError};
use roomkeeper_types::{LifeId, MessageId, Offset, ReadMark, RoomName, ShardId, Timestamp, UserId};

use super::audience::Listener;
use super::decision::{Decision, Draft, Recipient};
use super::events::Cleared;
use super::query::{Next, Query};
use super::round::LOOK_BACK;
use crate::rows::first_since;
use crate::webhook::Webhook;

/// Most items that a check examines.
const ITEMS_MAX: u64 = 10_000;

/// The message that a user was last notified about.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shown {
    pub(super) shard: ShardId,
    pub(super) life: LifeId,
    pub(super) offset: Offset,
    pub(super) id: MessageId,
    pub(super) in_thread: bool,
    /// The notification covers the items below this offset.
    pub(super) covered: Offset,
}

/// Some notifications of one room that may have been cleared.
#[derive(Debug)]
pub(crate) struct Check {
    pub(crate) shard: ShardId,
    pub(crate) room: RoomName,
    pub(crate) life: LifeId,
    pub(super) users: Vec<(UserId, Shown)>,
}

#[derive(Debug, Default)]
pub(crate) struct Checked {
    pub(crate) cleared: Vec<Cleared>,
    /// The requests that follow for some of those users.
    pub(crate) replacements: Vec<Decision>,
}

impl Check {
    pub(crate) fn run<R: Rows>(
        self,
        rows: &R,
        webhook: &Webhook,
        revocations: &Revocations,
        now: Timestamp,
    ) -> Result<Checked, RowsError> {
        let Self { life, users, .. } = self;
        let Some(room) = read::life(rows, life)? else {
            let all = users.into_iter().map(|(user, shown)| Cleared { user, offset: shown.offset });
            return Ok(Checked { cleared: all.collect(), replacements: Vec::new() });
        };
        let mut messages = BTreeMap::new();
        let mut lowest = room.next.get();
        for (_, Shown { offset, .. }) in &users {
            if let Entry::Vacant(unknown) = messages.entry(*offset) {
                let message = read::history(rows, life, *offset, *offset, 1, 0)?.pop();
                unknown.insert(message.map(|message| (message.has_content(), message.from)));
                lowest = lowest.min(offset.get().saturating_sub(LOOK_BACK));
            }
        }
        let mut tail = Tail::down_to(Offset(lowest.max(room.next.get().saturating_sub(ITEMS_MAX))));
        tail.advance(rows, &room)?;

        let copied_end = copied_end(rows, life)?;
        let appended = appended(rows, life)?;
        let delay_ms = webhook.notify.unwrap_or_default().delay_ms;
        let first_young = first_since(rows, &room, Timestamp((now.millis() + 1).saturating_sub(delay_ms)))?;
        let audience = Audience::of(&room);
        let query =
            Query { webhook, revocations, life, start: room.next, rest: None, users_max: usize::MAX, now };
        let next = Next::Round { start: room.next, wait_from: now };
        let mut draft = Draft::new(rows, &room, query);
        let mut checked = Checked::default();
        for (user, Shown { offset, in_thread, covered, .. }) in users {
            let Some(since) = audience.since(rows, life, &user)? else {
                checked.cleared.push(Cleared { user, offset });
                continue;
            };
            let news = tail.news(rows, &room.since(since), &CursorId::of_mark(&user, ReadMark::Room))?;
            let is_unread = if in_thread {
                news.addressed.iter().any(|it| it.offset == offset)
            } else {
                offset > news.read
            };
            let is_hidden = match &messages[&offset] {
                Some((has_content, sender)) => !has_content || read::blocked(rows, &user)?.contains(sender),
                None => false,
            };
            if is_unread && since <= offset && !is_hidden {
                continue;
            }
            // In a larger room, a later message has notified nobody while this one was unread. Younger ones still have their round.
            let may_replace = |other: Offset| {
                tail.completion(other).is_some_and(|at| (copied_end..covered.max(first_young)).contains(&at))
                    && webhook.next_skip(life, other) != Some(other)
                    && !appended.iter().any(|range| range.contains(&other))
            };
            if let Some(listener) = Listener::read(rows, &room, &user, query)?
                && let Some(other) = listener.choose(&tail, &room, &news, may_replace)
            {
                let recipient =
                    Recipient { replaces: Some(offset), ..Recipient::new(listener, other, &news, covered) };
                let completion = tail.completion(other.offset).unwrap_or(other.offset);
                while !draft.add(recipient.clone(), completion)? {
                    let full = std::mem::replace(&mut draft, Draft::new(rows, &room, query));
                    checked.replacements.push(full.finish(next.clone())?);
                }
            }
            checked.cleared.push(Cleared { user, offset });
        }
        checked.replacements.push(draft.finish(next)?);
        Ok(checked)
    }
}
