//! Users have read a thread up to their own reply. The session commits that once, and a lost connection may lose the mark.

use std::collections::BTreeMap;

use roomkeeper_protocol::{Command, Commit, Publish, PublishOk};
use roomkeeper_types::{MessageId, Offset, thread_consumer};

use super::Session;
use crate::calls::Outgoing;

impl<W> Session<W> {
    /// Moves the cursor of each thread past the publish's last reply that stays in it.
    pub(super) fn mark_own_replies(&mut self, publish: &Publish, ok: &PublishOk) {
        let replies = publish.messages.iter().zip(&ok.offsets).filter(|(message, _)| message.in_thread());
        let newest: BTreeMap<MessageId, Offset> = replies
            .filter_map(|(message, offset)| Some((message.attributes.as_ref()?.reference?, *offset)))
            .collect();
        for (root, offset) in newest {
            let room = publish.room.clone();
            let consumer = thread_consumer(root);
            let mark = Commit { room, consumer, offset, reset: false, user: None, lazy: true };
            self.calls.push(Outgoing::own(Command::Commit(mark)));
        }
    }
}
