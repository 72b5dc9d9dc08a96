//! Where a decision starts, and where the next one continues.

use roomkeeper_auth::Revocations;
use roomkeeper_types::{LifeId, Offset, Timestamp, UserId};

use crate::webhook::Webhook;

/// Asks for one request's recipients in one room.
#[derive(Debug, Clone, Copy)]
pub struct Query<'a> {
    /// A notifying webhook.
    pub webhook: &'a Webhook,
    /// They tell who is locked out.
    pub revocations: &'a Revocations,
    /// The room.
    pub life: LifeId,
    /// The first pending offset.
    pub start: Offset,
    /// Continues the round that began at `start`.
    pub rest: Option<&'a Rest>,
    /// Most recipients, from 1.
    pub users_max: usize,
    /// The shard's time.
    pub now: Timestamp,
}

/// What follows once the receiver has accepted a decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// Further users of the same round.
    Users(Rest),
    /// The next round.
    Round {
        /// Its first offset.
        start: Offset,
        /// It is due one delay after this time.
        wait_from: Timestamp,
    },
}

/// The part of a round that did not fit into the earlier requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rest {
    /// The offset behind the round. It is fixed, so that all users get the same round.
    pub(super) end: Offset,
    pub(super) wait_from: Timestamp,
    /// The last user that was considered.
    pub(super) after: UserId,
}
