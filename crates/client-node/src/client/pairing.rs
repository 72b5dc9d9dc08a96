//! Lets a transport write an ack and the sender's copy of the message together.
//!
//! The two take different ways from the owner, and arrive in either order. Each write costs the node a system call and a packet, and
//! wakes the client. So a write that has only one of them waits for the other, if that is known to be on its way.

use std::time::Duration;

use roomkeeper_protocol::{Push, Reply};
use roomkeeper_types::{Offset, RoomName, UserId};

use super::{Client, Delivery};

/// The longest wait for the other half, which a failover or a saturated link can hold up.
pub(super) const WAIT_MAX: Duration = Duration::from_millis(25);

/// Follows the deliveries of one client.
#[derive(Default)]
pub(super) struct Pairing {
    /// The client's user, from its first publish to a joined room on.
    sender: Option<UserId>,
    write: Write,
}

/// The deliveries that the transport has taken since its last write.
#[derive(Default)]
enum Write {
    /// No reply, and none of the client's own messages.
    #[default]
    Plain,
    /// One of the client's own messages, and no reply.
    Copy,
    /// One reply: the ack of a message at this offset.
    Ack(RoomName, Offset),
    /// A reply that waits for nothing.
    Urgent,
}

impl Pairing {
    pub(super) fn add(&mut self, delivery: &mut Delivery, client: &Client) {
        match delivery {
            Delivery::Reply(_, reply, claim) => {
                let acked = match (&**reply, claim.echo.take()) {
                    (Ok(Reply::Publish(ok)), Some(echo)) => ok.offsets.last().map(|last| (echo, *last)),
                    _ => None,
                };
                self.write = match (&self.write, acked) {
                    (Write::Plain, Some((echo, offset))) => Write::Ack(echo.room, offset),
                    _ => Write::Urgent,
                };
            }
            Delivery::Push(push) if matches!(self.write, Write::Plain) && client.awaits_acks() => {
                let sender = self.sender.get_or_insert_with(|| client.user());
                if matches!(push.push(), Push::Messages { items, .. } if items.iter().any(|it| it.from == *sender))
                {
                    self.write = Write::Copy;
                }
            }
            Delivery::Push(_) | Delivery::Close(..) => {}
        }
    }

    /// Whether the write should wait. `is_next` tells whether a room's subscription is about to deliver an offset.
    pub(super) fn lacks_half(
        &self,
        client: &Client,
        is_next: impl FnOnce(&RoomName, Offset) -> bool,
    ) -> bool {
        match &self.write {
            Write::Copy => client.awaits_acks(),
            // A sender with more in flight needs its acks to keep the owner busy.
            Write::Ack(room, offset) => !client.awaits_acks() && is_next(room, *offset),
            Write::Plain | Write::Urgent => false,
        }
    }

    pub(super) fn end_write(&mut self) {
        self.write = Write::Plain;
    }
}
