//! Moves the read positions of a window's room and thread.

use roomkeeper_protocol::From;
use roomkeeper_types::{MessageId, Offset, UserId};

use crate::outbox::copy::{RoomCopy, read_position};
use crate::{Error, LogItem, Room};

/// One mark moves the room's position past at most this many items.
const ITEMS_MAX: u32 = 200;

/// Marks the room, or the thread of `root`, as read up to `end`.
pub(super) async fn mark_read(copy: &RoomCopy, root: Option<MessageId>, end: Offset) -> Result<(), Error> {
    if root.is_none() && copy.has_cache() {
        copy.mark_read(end);
        return Ok(());
    }
    let room = copy.connection().await?;
    let Some(root) = root else { return room.mark_read(end).await.map(drop) };
    room.mark_thread_read(root, end).await?;
    // It fails only if no window is left to tell.
    let _ = copy.client().thread_marks.send((copy.room().clone(), root));
    pass_thread(&room, root, end).await
}

/// Moves the room's position towards `end`, and stops before the first unread message or mention outside the thread of `root`.
async fn pass_thread(room: &Room, root: MessageId, end: Offset) -> Result<(), Error> {
    let read = room.cursor(read_position()).await?;
    if read >= end {
        return Ok(());
    }
    let page = match room.history(From::Offset(read.next()), ITEMS_MAX).await {
        Err(Error::Trimmed { .. }) => room.history(From::Beginning, ITEMS_MAX).await?,
        page => page?,
    };
    let reader = room.connect().await?.user;
    let is_passed = |item: &&LogItem| item.offset <= end && !is_news(item, root, &reader);
    if let Some(last) = page.items.iter().take_while(is_passed).last() {
        room.mark_read(last.offset).await?;
    }
    Ok(())
}

/// Whether the item is still unread for a user who has read the thread of `root`.
fn is_news(item: &LogItem, root: MessageId, reader: &UserId) -> bool {
    let is_shown = item.id == root || item.attributes.reference == Some(root);
    !is_shown && (item.is_unread_for(Some(reader)) || item.mentions(reader))
}

#[cfg(test)]
mod tests {
    use roomkeeper_protocol::Data;
    use roomkeeper_types::{Attributes, Epoch, Mentions, Timestamp, Via};

    use super::*;

    #[test]
    fn reading_a_thread_leaves_other_messages_and_mentions_unread() {
        let root = MessageId([1; 16]);
        let other = MessageId([2; 16]);
        let reader: UserId = "ann".parse().unwrap();
        let stays_unread = |id: MessageId, from: &str, attributes: Attributes| {
            let item = LogItem {
                offset: Offset(1),
                epoch: Epoch(1),
                id,
                from: from.parse().unwrap(),
                time: Timestamp(1),
                sent: None,
                via: Via::Client,
                data: Data::json_string("text"),
                attributes,
            };
            is_news(&item, root, &reader)
        };
        let reply = |to: MessageId| Attributes::of_message(Some(to), false).staying_in_thread(true);
        let mention = |to: MessageId| reply(to).mentioning(Some(Mentions { users: Vec::new(), all: true }));
        let id = MessageId([3; 16]);
        assert!(!stays_unread(root, "bob", Attributes::default()));
        assert!(!stays_unread(id, "bob", mention(root)));
        assert!(!stays_unread(id, "bob", reply(other)));
        assert!(!stays_unread(id, "ann", Attributes::default()));
        assert!(stays_unread(id, "bob", mention(other)));
        assert!(stays_unread(id, "bob", Attributes::default()));
    }
}
