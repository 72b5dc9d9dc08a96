//! Replies, edits and redactions in the outbox, and the removal of redacted content from its folder.

use std::collections::HashSet;
use std::sync::Arc;

use roomkeeper_protocol::{Data, ErrorCode, NewMessage};
use roomkeeper_types::{Attributes, ItemKind, MessageId, RoomName};

use super::queue::Group;
use super::{Kind, Outbox, Receipt, Shared, State};
use crate::{Draft, Error};

impl Outbox {
    /// Sends drafts as a group, as [`Outbox::send_all`] does. An edit or redaction must be alone in its group.
    ///
    /// The outbox orders messages by id, so it gives the drafts new ones, which [`Receipt::ids`] returns.
    ///
    /// # Errors
    /// As [`Outbox::send_all`]; `bad_request`: a draft has files.
    pub fn submit(&self, room: &RoomName, drafts: Vec<Draft>) -> Result<Receipt, Error> {
        // The folder has no bytes to upload again, and a room drops an unattached upload after a day.
        if drafts.iter().any(|draft| !draft.attributes.files().is_empty()) {
            let text = "files: an outbox cannot keep files; send the message with Room::publish_with_files";
            return Err(roomkeeper_protocol::Error::bad_request(text).into());
        }
        if drafts.len() > 1 && drafts.iter().any(|draft| draft.attributes.kind != ItemKind::Message) {
            let text = "drafts: an edit or redaction must be alone in its group; submit each by itself";
            return Err(roomkeeper_protocol::Error::bad_request(text).into());
        }
        self.shared().send(room, drafts, Kind::New)
    }

    /// Gives one of the user's messages new content. Timelines and windows show it at once.
    ///
    /// An untried message is changed in the outbox. If it is alone in its group, no edit is sent, and the receipt gets the message's
    /// result. A refused message is changed for [`Outbox::retry`], and the receipt has no offset.
    ///
    /// If the message is redacted or discarded first, the edit is deleted, and its receipt fails with `gone` or [`Error::Discarded`].
    ///
    /// # Errors
    /// As [`Outbox::send_all`].
    pub fn edit(&self, room: &RoomName, target: MessageId, data: Data) -> Result<Receipt, Error> {
        self.submit(room, vec![Draft::edit(target, data)])
    }

    /// Removes the content of a message and of its edits and parts. Timelines and windows hide it at once.
    ///
    /// Its untried edits and parts are discarded, even if the server then refuses the redaction. Their receipts fail with
    /// [`Error::Discarded`].
    ///
    /// An untried or refused message is discarded instead, and the receipt has no offset. In an untried group of several messages,
    /// it is sent as `null`, and then redacted.
    ///
    /// # Errors
    /// As [`Outbox::send_all`].
    pub fn redact(&self, room: &RoomName, target: MessageId) -> Result<Receipt, Error> {
        self.submit(room, vec![Draft::redaction(target)])
    }

    /// The kind, `ref` and mentions of an entry of [`Outbox::view`]; `None` if there is no such entry.
    #[must_use]
    pub fn attributes(&self, id: MessageId) -> Option<Attributes> {
        let state = self.shared().state.lock();
        let message = state.queue.find(id)?.messages.iter().find(|message| message.id == id)?;
        Some(Draft::of(message).attributes)
    }
}

impl State {
    /// Takes groups out of the queue, and fails their receipts.
    pub(super) fn delete(&mut self, groups: &[Arc<Group>], error: &Error) {
        for group in groups {
            self.queue.remove(group.id());
            self.resolve(group, Err(error.clone()));
        }
        self.forget_answers(groups);
    }

    /// Deletes groups of one room with their edits and parts.
    pub(super) fn discard(&mut self, groups: &[Arc<Group>]) {
        self.delete(groups, &Error::Discarded);
        self.queue.close_gaps(groups);
        let ids = groups.iter().flat_map(|group| &group.messages).map(|message| message.id).collect();
        self.delete_content_of(&groups[0].room, &ids, &Error::Discarded);
    }

    /// Deletes the edits and parts of these messages, except those in flight.
    pub(super) fn delete_content_of(&mut self, room: &RoomName, targets: &HashSet<MessageId>, error: &Error) {
        let is_obsolete = |group: &&Arc<Group>| {
            group.content_of().is_some_and(|target| targets.contains(&target))
                && !self.queue.is_sending(group.id())
        };
        let edits: Vec<_> = self.queue.of(room).filter(is_obsolete).cloned().collect();
        self.delete(&edits, error);
    }

    /// The unsent parts of a stream by group, for the message that replaces it.
    pub(super) fn redraft_parts(
        &self,
        room: &RoomName,
        stream: MessageId,
        new: MessageId,
    ) -> Vec<Vec<Draft>> {
        let groups =
            self.queue.of(room).filter(|group| group.has_parts() && group.content_of() == Some(stream));
        groups
            .map(|group| group.messages.iter().map(|part| Draft::of(part).referring_to(new)).collect())
            .collect()
    }

    /// A message to send again under a new id, with the content of its last edit.
    pub(super) fn redraft(&self, room: &RoomName, message: &NewMessage) -> Draft {
        let edits = self.queue.of(room).filter(|group| group.target_of(ItemKind::Edit) == Some(message.id));
        let data = edits.last().map_or(&message.data, |edit| &edit.messages[0].data).clone();
        Draft { data, ..Draft::of(message) }
    }
}

impl Shared {
    /// Deletes the journal's old lines, which have the content of sent messages. A long queue is not rewritten for that.
    pub(crate) fn purge_sent(&self) {
        const QUEUE_BYTES_MAX: usize = 1 << 20;
        let mut state = self.state.lock();
        state.must_purge |= state.queue.bytes() <= QUEUE_BYTES_MAX;
        self.to_write.notify_one();
    }

    /// These messages were redacted. Deletes their unsent edits and parts, and the journal's old lines, which may have their content.
    pub(crate) fn redacted(&self, room: &RoomName, targets: &HashSet<MessageId>) {
        let gone = roomkeeper_protocol::Error::new(ErrorCode::Gone, "the message was redacted");
        let mut state = self.state.lock();
        state.delete_content_of(room, targets, &gone.into());
        state.must_purge = true;
        self.changed(&mut state, room);
    }
}
