//! Lets a transport write an ack and the sender's copy of the message together.
//!
//! The two take different ways from the owner, and arrive moments apart, in either order. Each write costs the node a system call and
//! a packet, and wakes the client. So a write that would hold only one of them first lets the node's other tasks run.
//!
//! It sets no timer to wait for the other half: that doubled a busy node's context switches.

use roomkeeper_protocol::{Push, Reply};
use roomkeeper_types::UserId;

use super::{Client, Delivery};

/// Follows the deliveries of one client.
#[derive(Default)]
pub(super) struct Pairing {
    /// The client's user, from its first ack on.
    sender: Option<UserId>,
    next_write: NextWrite,
}

/// The deliveries that the transport has taken since its last write.
#[derive(Clone, Copy, Default)]
enum NextWrite {
    #[default]
    Nothing,
    /// Only an ack, or only a copy.
    Half,
    Complete,
}

impl Pairing {
    pub(super) fn add(&mut self, delivery: &Delivery, client: &Client) {
        let is_first = matches!(self.next_write, NextWrite::Nothing);
        let is_half = is_first && self.is_half(delivery, client);
        self.next_write = if is_half { NextWrite::Half } else { NextWrite::Complete };
    }

    /// Returns `false` if the transport should first look for more deliveries, which happens once for each write.
    pub(super) fn try_end_write(&mut self) -> bool {
        let is_half = matches!(self.next_write, NextWrite::Half);
        self.next_write = if is_half { NextWrite::Complete } else { NextWrite::Nothing };
        !is_half
    }

    fn is_half(&mut self, delivery: &Delivery, client: &Client) -> bool {
        match delivery {
            Delivery::Reply(_, result, _) if matches!(**result, Ok(Reply::Publish(_))) => {
                self.sender.get_or_insert_with(|| client.user());
                true
            }
            Delivery::Push(push) => match (push.push(), &self.sender) {
                (Push::Messages { items, .. }, Some(sender)) => items.iter().any(|item| item.from == *sender),
                _ => false,
            },
            Delivery::Reply(..) | Delivery::Close(..) => false,
        }
    }
}
