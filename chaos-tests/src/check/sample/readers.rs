//! Histories of readers, all of one small log.

use roomkeeper_types::{Offset, Since};

use super::chat::{Chat, id, item, user};
use crate::history::Id;
use crate::history::chat::{ChatEvent, Item, Kind, Path};
use crate::history::readers::{ReaderEvent, Summary, Transport};

/// The item at an offset from 1 to 10, as it was published. Ann's grant hides the items before it.
pub(crate) fn logged(offset: u8) -> Item {
    let kind = match offset {
        1 => Kind::Grant(user("eve")),
        3 => Kind::Grant(user("ann")),
        6 => Kind::Edit(id(4)),
        7 => Kind::Redaction(id(5)),
        9 => Kind::Revocation(user("ann")),
        10 => Kind::Other,
        _ => Kind::Message,
    };
    item(offset, if offset == 8 { "ann" } else { "bob" }, kind)
}

/// A message with the text of this edit.
pub(crate) fn with_text(offset: u8, edit: u8) -> Item {
    Item { text: Some(id(edit)), ..logged(offset) }
}

pub(crate) fn redacted(offset: u8) -> Item {
    Item { has_content: false, text: None, ..logged(offset) }
}

/// The summary of a user who sees everything and has no read mark.
pub(crate) fn summary(head: u64, unread: usize, last: Item) -> Summary {
    Summary { first: Offset::FIRST, head: Offset(head), committed: Offset(0), unread, last: Some(last) }
}

impl Chat {
    /// A room that ends with the [`logged`] items.
    pub(crate) fn with_log() -> Self {
        let mut chat = Self::default();
        chat.record(ChatEvent::Member { user: user("eve"), since: Since::Beginning });
        chat.record(ChatEvent::Member { user: user("ann"), since: Since::Now });
        let kept = |offset| if offset == 5 { redacted(offset) } else { logged(offset) };
        chat.record(ChatEvent::Final((1..=10).map(kept).collect()));
        chat
    }

    pub(crate) fn read(&mut self, event: ReaderEvent) {
        self.record(ChatEvent::Reader(event));
    }

    /// Eve subscribes from an offset, and receives these.
    pub(crate) fn follow(&mut self, transport: Transport, from: u64, offsets: &[u8]) {
        let began = self.tick();
        let subscription = Id(began.0);
        let from = Offset(from);
        self.read(ReaderEvent::Subscribed {
            subscription,
            user: user("eve"),
            transport,
            from,
            is_permanent: true,
        });
        for offset in offsets {
            let path = Path::Over { transport, subscription };
            self.record(ChatEvent::Received { user: user("eve"), began, path, items: vec![logged(*offset)] });
        }
    }

    /// A user watches the summary, and receives these.
    pub(crate) fn watch(&mut self, name: &str, summaries: &[Summary]) {
        let began = self.tick();
        let watcher = Id(began.0);
        self.read(ReaderEvent::Watching { watcher, transport: Transport::Stream });
        for summary in summaries {
            self.read(ReaderEvent::Summary { watcher, user: user(name), began, summary: summary.clone() });
        }
    }

    pub(crate) fn mark_read(&mut self, name: &str, offset: u64) {
        self.read(ReaderEvent::Marking { user: user(name), offset: Offset(offset) });
        self.read(ReaderEvent::Marked { user: user(name), offset: Offset(offset) });
    }
}
