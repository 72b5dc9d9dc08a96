//! Applies edits and redactions to messages that are still in the outbox, so that their former content never leaves the device.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use roomkeeper_protocol::{Data, NewMessage};
use roomkeeper_types::{ItemKind, MessageId, RoomName};

use super::State;
use super::queue::{Ended, Group};
use crate::Error;

impl State {
    /// Applies the changes that have waited for an attempt to send their message.
    pub(super) fn amend_all(&mut self, room: &RoomName) {
        let is_change = |group: &&Arc<Group>| group.kind() != ItemKind::Message && group.ended.is_none();
        for change in self.queue.of(room).filter(is_change).cloned().collect::<Vec<_>>() {
            self.amend(&change);
        }
        self.discard_replaced_edits(room);
    }

    /// Discards the refused and uncertain edits of messages that have a newer edit, which their retry would overwrite.
    pub(super) fn discard_replaced_edits(&mut self, room: &RoomName) {
        let mut last_edits = HashMap::new();
        let mut replaced = Vec::new();
        for group in self.queue.of(room) {
            let earlier = group.target_of(ItemKind::Edit).and_then(|target| last_edits.insert(target, group));
            replaced.extend(earlier.filter(|edit| edit.ended.is_some()).cloned());
        }
        self.must_purge |= !replaced.is_empty();
        self.delete(&replaced, &Error::Discarded);
    }

    /// Applies an untried edit or redaction to its message, if that is untried or refused.
    pub(super) fn amend(&mut self, change: &Arc<Group>) {
        let edited = change.target_of(ItemKind::Edit);
        let Some(id) = edited.or(change.target_of(ItemKind::Redaction)) else { return };
        let Some(target) = self.queue.find(id).cloned() else { return };
        let is_local = match &target.ended {
            Some(Ended::Refused(_)) => true,
            Some(Ended::Uncertain) => false,
            None => target.tried.is_none() && !target.may_be_stored,
        };
        let is_message = target.kind() == ItemKind::Message && target.room == change.room;
        if !is_local || !is_message || change.tried.is_some() || !self.queue.has(change.id()) {
            return;
        }
        if edited.is_some() {
            self.rewrite(change, &target, id);
        } else {
            self.withdraw(change, &target, id);
        }
    }

    /// Discards the untried edits and parts of messages whose redaction waits. Tried ones may be stored, and keep their place.
    pub(super) fn discard_redacted_content(&mut self, room: &RoomName) {
        let waiting = || self.queue.of(room).filter(|group| group.ended.is_none());
        let redacted: HashSet<MessageId> =
            waiting().filter_map(|group| group.target_of(ItemKind::Redaction)).collect();
        if redacted.is_empty() {
            return;
        }
        let is_obsolete = |group: &&Arc<Group>| {
            group.tried.is_none() && group.content_of().is_some_and(|target| redacted.contains(&target))
        };
        let obsolete: Vec<Arc<Group>> = waiting().filter(is_obsolete).cloned().collect();
        self.must_purge |= !obsolete.is_empty();
        self.delete(&obsolete, &Error::Discarded);
    }

    fn rewrite(&mut self, edit: &Arc<Group>, target: &Group, id: MessageId) {
        let mut messages = target.messages.iter().filter(|message| message.id == id);
        // The server says why a stream cannot be edited.
        let is_streamed = messages.any(|it| it.attributes.as_ref().is_some_and(|it| it.stream.is_some()));
        let earlier = || self.queue.of(&edit.room).take_while(|group| group.id() < edit.id());
        if is_streamed || earlier().any(|group| group.target_of(ItemKind::Redaction) == Some(id)) {
            return;
        }
        let is_replaced = |group: &&Arc<Group>| {
            group.target_of(ItemKind::Edit) == Some(id) && (group.tried.is_none() || group.ended.is_some())
        };
        let replaced: Vec<_> = earlier().filter(is_replaced).cloned().collect();
        self.change_message(target, id, |message| message.data = edit.messages[0].data.clone());
        let is_kept = keeps_changes(target);
        let carrier = if is_kept { Some(edit.id()) } else { target.ended.is_none().then(|| target.id()) };
        for change in replaced.iter().chain((!is_kept).then_some(edit)) {
            self.complete(change, carrier);
        }
    }

    fn withdraw(&mut self, redaction: &Group, target: &Arc<Group>, id: MessageId) {
        self.delete_content_of(&target.room, &HashSet::from([id]), &Error::Discarded);
        // A part keeps its place, or the server would refuse the rest of its stream.
        if keeps_changes(target) || (target.has_parts() && target.ended.is_none()) {
            return self.change_message(target, id, |message| {
                message.data = Data::default();
                message.attributes = message.attributes.take().and_then(|it| it.mentioning(None).boxed());
            });
        }
        self.delete(std::slice::from_ref(target), &Error::Discarded);
        let messages: Vec<_> = target.messages.iter().filter(|message| message.id != id).cloned().collect();
        if !messages.is_empty() {
            self.queue.put(Arc::new(Group { messages, ..target.as_ref().clone() }));
        }
        self.complete(redaction, None);
        self.must_purge = true;
    }

    fn change_message(&mut self, group: &Group, id: MessageId, change: impl Fn(&mut NewMessage)) {
        let mut group = group.clone();
        for message in group.messages.iter_mut().filter(|message| message.id == id) {
            change(message);
        }
        let group = Arc::new(group);
        for waiter in self.receipts.get(&group.id()).into_iter().flatten() {
            *waiter.group.lock() = group.clone();
        }
        self.queue.put(group);
        self.must_purge = true;
    }

    /// Takes out a change that needs no sending. Its receipt gets the result of the group that carries its content, or else no offset.
    fn complete(&mut self, change: &Group, carrier: Option<MessageId>) {
        self.queue.remove(change.id());
        if let Some(asked) = self.answers.remove(&change.id()) {
            // The application may have dropped the receipt.
            let _ = asked.send(Vec::new());
        }
        let Some(carrier) = carrier else { return self.resolve(change, Ok(Vec::new())) };
        let moved = self.receipts.remove(&change.id()).unwrap_or_default();
        let waiters = self.receipts.entry(carrier).or_default();
        waiters.extend(moved);
        waiters.retain(|waiter| !waiter.outcome.is_closed());
    }
}

/// Whether changes are still sent after they were applied to this group. Its receipt owes an offset for each message, and programs
/// of earlier releases expect to see those messages as edited or redacted.
fn keeps_changes(group: &Group) -> bool {
    group.messages.len() > 1 && group.ended.is_none()
}
