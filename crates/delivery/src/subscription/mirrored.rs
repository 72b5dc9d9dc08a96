//! What a subscription needs of a mirror, which the client's node keeps.

use std::sync::Arc;

use roomkeeper_protocol::Error;
use roomkeeper_room::HoldId;
use roomkeeper_types::Offset;

use super::OpenHolds;
use crate::fanout::{Batch, Newcomer, SharedPush, Told, Waiter};
use crate::mirror_wire::PageAsk;

/// One subscription's access to a mirrored room. Dropping it leaves the room.
pub trait MirroredFeed: Send + Sync {
    /// Whether messages may be handed out now.
    fn readiness(&self) -> Readiness;

    /// Whether the subscription cannot continue, and its client has to join again.
    fn is_dropped(&self) -> bool;

    /// The push `resumed`, once after each change of the stream.
    fn take_resumed(&self) -> Option<Arc<SharedPush>>;

    /// The next presence push for the subscriber.
    fn presence(&self, told: Told, newcomer: Option<&Newcomer>) -> Option<(Arc<SharedPush>, Told)>;

    /// Notes whether the client is present.
    fn set_here(&self, is_here: bool);

    /// Takes a page of the owner's log, or asks for it and wakes `waiter` when it has arrived.
    ///
    /// # Errors
    /// It cannot be read.
    fn page(&mut self, ask: PageAsk, waiter: &Arc<Waiter>) -> Result<Page, Error>;

    /// Takes the room's open holds after `after`, or asks for them and wakes `waiter` when they have arrived.
    ///
    /// # Errors
    /// They cannot be read. `unavailable` or `timeout`: ask again soon.
    fn holds(&mut self, after: Option<HoldId>, waiter: &Arc<Waiter>) -> Result<Option<OpenHolds>, Error>;

    /// Drops a page that was asked for earlier.
    fn forget_page(&mut self);

    /// Takes the client out of presence for good.
    fn end_membership(&self);
}

/// Whether messages may be handed out now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readiness {
    /// They may.
    Ready,
    /// The ownership is in doubt: it may be over, or this node was held up.
    Doubtful,
}

/// A part of a log.
pub enum Page {
    /// These messages.
    Here(Batch),
    /// Not here yet. The subscription is woken when it is.
    NotYet,
    /// Deleted by retention. The first offset that is kept.
    Trimmed(Offset),
    /// Deleted with the room.
    Gone,
    /// The ownership is in doubt. Ask again soon.
    Doubtful,
}
