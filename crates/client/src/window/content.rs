//! The messages of a window, and what the room's items do to them.
//!
//! Pages may be ahead of the copy, so each message remembers which items it reflects. An item whose effect only the server
//! knows, such as the redaction of a reply, marks the content as outdated. If only the counts of one message are in doubt, that
//! message is read again.

use std::collections::{BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;

use roomkeeper_protocol::Data;
use roomkeeper_types::{
    Direction, ItemKind, ItemRole, LifeId, MessageId, Offset, Only, Progress, Start, StreamStep, UserId, Via,
};

use super::WindowSnapshot;
use super::totals::{lists_all_reactions, totals_of};
use crate::outbox::copy::Retention;
use crate::{CurrentMessage, LogItem, MessagePage, PageQuery};

pub(super) const MESSAGES_MAX: usize = 1_000;
/// As many as a page has.
const REACTIONS_MAX: usize = 100;
const UNREAD_REPLIES_MAX: u64 = 100;

#[derive(Debug, Clone)]
struct Entry {
    message: Arc<CurrentMessage>,
    /// The message was loaded with the effects of all items below this offset.
    head: Offset,
}

#[derive(Debug, Clone)]
pub(super) struct Content {
    query: PageQuery,
    pub(super) life: LifeId,
    /// All selected messages after `previous` and below `next`.
    entries: VecDeque<Entry>,
    root: Option<Entry>,
    previous: Option<Offset>,
    next: Offset,
    /// The end of the log, as far as known.
    head: Offset,
    /// All messages reflect the items below this offset.
    pub(super) applied: Offset,
    /// Whether it must be loaded again.
    pub(super) is_outdated: bool,
    /// Whether it is outdated because it may lack whole items.
    pub(super) is_behind: bool,
    /// The messages that must be read again.
    pub(super) doubted: BTreeSet<MessageId>,
}

fn entries_of(page: MessagePage) -> impl DoubleEndedIterator<Item = Entry> {
    page.messages.into_iter().map(move |message| Entry { message: Arc::new(message), head: page.head })
}

impl Content {
    pub(super) fn new(query: PageQuery, page: MessagePage) -> Self {
        let MessagePage { previous, next, head, life, .. } = page;
        let entries = entries_of(page).collect();
        Self {
            query,
            life,
            entries,
            root: None,
            previous,
            next,
            head,
            applied: head,
            is_outdated: false,
            is_behind: false,
            doubted: BTreeSet::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// The offsets that a log needs to tell the same messages, up to the newest one; `None` without messages.
    pub(super) fn span(&self) -> Option<RangeInclusive<Offset>> {
        let offset = |entry: &Entry| entry.message.item.offset;
        let root = self.root.as_ref().map(offset);
        let newest = self.entries.back().map(offset).or(root)?;
        Some(root.or(self.previous).unwrap_or(Offset::FIRST)..=newest)
    }

    pub(super) fn is_streaming(&self) -> bool {
        self.entries.iter().chain(&self.root).any(|entry| entry.message.progress == Some(Progress::Streaming))
    }

    /// The number of reactions to its most popular message.
    pub(super) fn most_reactions(&self) -> u64 {
        self.entries.iter().chain(&self.root).map(|entry| entry.message.reactions).max().unwrap_or(0)
    }

    pub(super) fn write_to(&self, snapshot: &mut WindowSnapshot) {
        snapshot.messages = self.entries.iter().map(|entry| entry.message.clone()).collect();
        snapshot.root = self.root.as_ref().map(|entry| entry.message.clone());
        snapshot.has_older = self.previous.is_some();
        snapshot.has_newer = self.next < self.head;
        snapshot.end = Some((self.life, Offset(self.next.get().saturating_sub(1))));
    }

    pub(super) fn fall_behind(&mut self) {
        (self.is_behind, self.is_outdated) = (true, true);
    }

    /// Keeps `older` messages below `start`, and `newer` ones from there on. `None`: the content begins after `start`.
    pub(super) fn around(mut self, start: Offset, older: usize, newer: usize) -> Option<Self> {
        if self.previous >= Some(start) {
            return None;
        }
        let middle = self.entries.partition_point(|entry| entry.message.item.offset < start);
        self.truncate(middle + newer);
        if let Some(dropped) = self.entries.drain(..middle.saturating_sub(older)).next_back() {
            self.previous = Some(dropped.message.item.offset);
        }
        Some(self)
    }

    /// The adjoining page; `None` at that end of the room.
    pub(super) fn query_beyond(&self, direction: Direction) -> Option<PageQuery> {
        let from = match direction {
            Direction::Backward => self.previous,
            Direction::Forward | Direction::Around => (self.next < self.head).then_some(self.next),
        };
        Some(self.query.continuing(from?, direction))
    }

    /// The messages that it has now, from the newest one back.
    pub(super) fn query_again(&self) -> PageQuery {
        let last = Offset(self.next.get().saturating_sub(1)).max(Offset::FIRST);
        let from = if self.next < self.head { Start::Offset(last) } else { Start::Latest };
        let limit = self.query.limit.max(self.len() as u32);
        PageQuery { from, direction: Direction::Backward, limit, ..self.query }
    }

    /// Takes the thread's message from a page that starts at it.
    pub(super) fn set_root(&mut self, page: MessagePage) {
        self.root = entries_of(page).find(|entry| Some(entry.message.item.id) == self.query.thread);
    }

    /// Has this message read again, if the window shows it.
    pub(super) fn doubt(&mut self, id: MessageId) {
        if self.find(id).is_some() {
            self.doubted.insert(id);
        }
    }

    /// Replaces a message by its state in this page.
    pub(super) fn refresh(&mut self, id: MessageId, page: MessagePage) {
        let fresh = entries_of(page).find(|entry| entry.message.item.id == id);
        if let (Some(entry), Some(fresh)) = (self.find(id), fresh) {
            *entry = fresh;
        }
    }

    fn find(&mut self, id: MessageId) -> Option<&mut Entry> {
        self.root.iter_mut().chain(self.entries.iter_mut().rev()).find(|entry| entry.message.item.id == id)
    }

    /// Adds the answer to [`Content::query_beyond`].
    pub(super) fn extend(&mut self, direction: Direction, page: MessagePage) {
        if direction != Direction::Backward {
            (self.next, self.head) = (page.next, self.head.max(page.head));
            return entries_of(page).for_each(|entry| self.push(entry));
        }
        self.previous = page.previous;
        entries_of(page).rev().for_each(|entry| self.entries.push_front(entry));
        self.truncate(MESSAGES_MAX);
    }

    fn truncate(&mut self, count: usize) {
        if let Some(dropped) = self.entries.get(count) {
            self.next = dropped.message.item.offset;
            self.entries.truncate(count);
        }
    }

    fn push(&mut self, entry: Entry) {
        self.entries.push_back(entry);
        if self.len() > MESSAGES_MAX {
            self.previous = self.entries.pop_front().map(|dropped| dropped.message.item.offset);
        }
    }

    /// Drops the messages below this offset. Returns whether another reply may have to stand in for the start of a thread.
    pub(super) fn trim(&mut self, first: Offset) -> bool {
        let leads_to_thread = |Entry { message, .. }: &Entry| {
            message.replies > 0 || message.item.attributes.reference.is_some()
        };
        let mut dropped = self.entries.iter().take_while(|entry| entry.message.item.offset < first);
        let has_cut_thread = self.hides_replies() && dropped.any(leads_to_thread);
        self.entries.retain(|entry| entry.message.item.offset >= first);
        self.root.take_if(|entry| entry.message.item.offset < first);
        self.previous.take_if(|previous| *previous < first);
        has_cut_thread
    }

    /// Drops the messages that have expired. They may be older than all that the copy has.
    pub(super) fn expire(&mut self, retention: Retention) {
        let items = self.root.iter().chain(&self.entries).map(|entry| &entry.message.item);
        if let Some(last) = items.take_while(|item| retention.has_expired(item)).last() {
            self.trim(last.offset.next());
        }
    }

    /// Applies the next item of the room's log.
    pub(super) fn apply(&mut self, item: LogItem, reader: &UserId) {
        if item.offset < self.applied {
            return;
        }
        self.applied = item.offset.next();
        self.head = self.head.max(self.applied);
        match item.attributes.kind {
            ItemKind::Message | ItemKind::Edit => self.add_to_target(&item, reader),
            ItemKind::Redaction => self.redact(&item, reader),
            ItemKind::Erasure => {
                let user = item.attributes.user.as_ref();
                let is_erased =
                    |it: &LogItem| it.via == Via::Client && Some(&it.from) == user && it.offset < item.offset;
                self.remove(is_erased, reader);
                self.is_outdated = true;
            }
            _ => {}
        }
        if self.is_missing_root(&item) {
            self.root = Some(Entry { message: Arc::new(new_message(item.clone())), head: self.applied });
            // No reply is older than its root.
            self.previous = None;
        }
        if item.offset == self.next {
            self.next = self.applied;
            if self.selects(&item) {
                self.push(Entry { message: Arc::new(new_message(item)), head: self.applied });
            } else {
                self.is_outdated |= self.may_stand_in_for_start(&item);
            }
        }
    }

    /// Shows an item of the user that the room has not delivered. An unsent one has the offset 0.
    pub(super) fn add_own(&mut self, item: &LogItem, reader: &UserId) {
        let target = item.attributes.reference;
        let is_in = |entry: &Entry| (Offset::FIRST..entry.head).contains(&item.offset);
        if item.attributes.kind == ItemKind::Redaction {
            self.remove(|it| Some(it.id) == target, reader);
        } else if let Some(entry) = target.and_then(|id| self.find(id)).filter(|entry| !is_in(entry)) {
            add_relation(Arc::make_mut(&mut entry.message), item, reader);
        }
        self.list_own(item);
    }

    /// Like [`Content::add_own`], but without the item's effect on other messages.
    pub(super) fn list_own(&mut self, item: &LogItem) {
        let entry = || Entry { message: Arc::new(new_message(item.clone())), head: item.offset };
        // A page may have the message before the outbox learns that it is stored.
        let is_new = !(Offset::FIRST..self.next).contains(&item.offset) && self.find(item.id).is_none();
        if self.is_missing_root(item) {
            self.root = Some(entry());
        } else if is_new && self.next >= self.head && self.selects(item) {
            self.entries.push_back(entry());
        }
    }

    fn is_missing_root(&self, item: &LogItem) -> bool {
        self.root.is_none() && Some(item.id) == self.query.thread && item.role() == ItemRole::Message
    }

    fn hides_replies(&self) -> bool {
        self.query.thread.is_none() && self.query.only == Some(Only::Roots)
    }

    /// Whether this is a reply to which nothing leads, although the window reaches back to the room's first message.
    fn may_stand_in_for_start(&self, item: &LogItem) -> bool {
        let start = item.attributes.reference;
        let leads_to_it = |Entry { message, .. }: &Entry| {
            Some(message.item.id) == start || message.item.attributes.reference == start
        };
        self.hides_replies()
            && item.role() == ItemRole::Message
            && self.previous.is_none()
            && !self.entries.iter().any(leads_to_it)
    }

    fn selects(&self, item: &LogItem) -> bool {
        let PageQuery { thread, only, .. } = self.query;
        let role = if only == Some(Only::Reactions) { ItemRole::Reaction } else { ItemRole::Message };
        let is_in_scope = match thread {
            Some(_) => item.attributes.reference == thread && !item.attributes.is_redacted,
            None => only != Some(Only::Roots) || item.attributes.reference.is_none(),
        };
        item.role() == role && is_in_scope
    }

    fn add_to_target(&mut self, item: &LogItem, reader: &UserId) {
        let Some(target) = item.attributes.reference else { return };
        let counts_unread = self.query.threads;
        let Some(entry) = self.find(target) else {
            if item.attributes.kind == ItemKind::Edit {
                self.edit_reaction(target);
            }
            return;
        };
        if item.offset < entry.head {
            return;
        }
        let message = Arc::make_mut(&mut entry.message);
        // Its sender may have an equal reaction that is not listed.
        let mut is_doubted = item.role() == ItemRole::Reaction && !lists_all_reactions(message);
        add_relation(message, item, reader);
        if counts_unread && item.role() == ItemRole::Message && item.data != Data::Withheld {
            if !item.is_sent_by(reader) {
                message.unread_replies = UNREAD_REPLIES_MAX.min(message.unread_replies + 1);
            } else if message.unread_replies > 0 {
                // Only the server knows which replies the answer marks.
                is_doubted = true;
            }
        }
        if is_doubted {
            self.doubted.insert(target);
        }
        if item.attributes.kind == ItemKind::Edit && self.query.only == Some(Only::Reactions) {
            self.edit_reaction(target);
        }
    }

    /// Doubts the messages that may have the edited item among their reactions.
    fn edit_reaction(&mut self, edited: MessageId) {
        for Entry { message, .. } in self.entries.iter().chain(&self.root) {
            if !lists_all_reactions(message) || message.latest_reactions.iter().any(|it| it.id == edited) {
                self.doubted.insert(message.item.id);
            }
        }
    }

    fn redact(&mut self, redaction: &LogItem, reader: &UserId) {
        let is_target = |item: &LogItem| Some(item.id) == redaction.attributes.reference;
        let shows_whole_effect = |Entry { message, .. }: &Entry| {
            (is_target(&message.item) && message.item.attributes.reference.is_none())
                || (lists_all_reactions(message) && message.latest_reactions.iter().any(is_target))
        };
        self.is_outdated |= !self.entries.iter().chain(&self.root).any(shows_whole_effect);
        self.remove(is_target, reader);
    }

    /// Removes the content of these messages and reactions.
    fn remove(&mut self, is_removed: impl Fn(&LogItem) -> bool, reader: &UserId) {
        if self.query.thread.is_some() {
            self.entries.retain(|entry| !is_removed(&entry.message.item));
        }
        for Entry { message, .. } in self.entries.iter_mut().chain(&mut self.root) {
            if is_removed(&message.item) {
                let message = Arc::make_mut(message);
                message.item.redact();
                (message.edited, message.progress) = (None, None);
                message.parts.clear();
            }
            if message.latest_reactions.iter().any(&is_removed) {
                let message = Arc::make_mut(message);
                let removed =
                    message.latest_reactions.extract_if(.., |reaction| is_removed(reaction)).count();
                message.reactions = message.reactions.saturating_sub(removed as u64);
                recount(message, reader);
            }
        }
    }
}

pub(super) fn new_message(item: LogItem) -> CurrentMessage {
    let is_streaming = item.attributes.stream.is_some() && !item.attributes.is_redacted;
    CurrentMessage {
        item,
        edited: None,
        replies: 0,
        unread_replies: 0,
        reactions: 0,
        latest_reactions: Vec::new(),
        reaction_totals: Vec::new(),
        parts: Vec::new(),
        progress: is_streaming.then_some(Progress::Streaming),
    }
}

/// Applies an edit, part, reply or reaction to its message.
fn add_relation(message: &mut CurrentMessage, item: &LogItem, reader: &UserId) {
    if item.attributes.stream == Some(StreamStep::End) && message.progress.is_some() {
        message.progress = Some(Progress::Ended);
    }
    let is_content = item.attributes.content_of().is_some();
    if item.data == Data::Withheld || (is_content && message.item.attributes.is_redacted) {
        return;
    }
    if item.attributes.kind == ItemKind::Edit {
        (message.item.data, message.edited) = (item.data.clone(), Some(item.time));
    }
    match item.role() {
        ItemRole::Part => message.parts.push(item.data.bytes().clone()),
        ItemRole::Message => message.replies += 1,
        ItemRole::Reaction => {
            message.reactions += 1;
            message.latest_reactions.push(item.clone());
            recount(message, reader);
            if message.latest_reactions.len() > REACTIONS_MAX {
                message.latest_reactions.remove(0);
            }
        }
        ItemRole::Hidden => {}
    }
}

/// Updates the totals, unless only the server can.
fn recount(message: &mut CurrentMessage, reader: &UserId) {
    if lists_all_reactions(message) {
        message.reaction_totals = totals_of(&message.latest_reactions, reader);
    }
}
