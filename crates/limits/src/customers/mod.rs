//! Limits that an operator sets for one user or one prefix of rooms, and the means to find that customer.
//!
//! A room's owner enforces them before it proposes a publish (`owner/local/limits.rs`), so no log entry carries them. It counts in
//! memory, and asks the other nodes for their part. `docs/decisions/0024-owners-share-a-customers-limit.md` has the reasons.
//!
//! - `rules`: the limits, and the accounts that a publish is charged to.
//! - `account`, `ledger`: this node's count for one account, and for all.
//! - `stored`: measures the bytes in this node's shards.
//! - `exchange`: the questions between nodes.
//! - `listing`, `metrics`, `activity`: what operators see.

mod account;
mod activity;
mod exchange;
mod ledger;
mod listing;
mod metrics;
mod rules;
mod stored;

use std::fmt::Display;
use std::sync::Arc;

use bytes::Bytes;
use prometheus_client::registry::Registry;
use roomkeeper_cluster::Reads;
use roomkeeper_host::Host;
use roomkeeper_host::errors::LOG_TARGET;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_room::Effect;
use roomkeeper_types::{RoomName, ShardId, UserId};

use activity::Recorder;
use ledger::Ledger;
use stored::Sizes;

pub use account::Load;
pub use activity::{Activity, Tally};
pub use exchange::{Answers, Exchange, Nodes};
pub use ledger::{Denial, Reservation, Verdict};
pub use listing::{Listed, Listing, Usage};
pub use rules::Bound;
pub use rules::{Limit, LimitChange, Subject};
pub use stored::{MESSAGE_OVERHEAD, ROOM_BYTES_MIN, counted_bytes};

/// The parts of this node that answer questions about customers.
pub struct LocalNode {
    /// Has the shards to measure.
    pub host: Arc<dyn Host>,
    /// Reads their rows.
    pub reads: Reads,
    /// This node's counts.
    pub customers: Customers,
}

/// One node's part in the limits of customers. Clones share it.
#[derive(Clone, Default)]
pub struct Customers {
    /// Admits writes.
    pub ledger: Arc<Ledger>,
    sizes: Arc<Sizes>,
    recorder: Arc<Recorder>,
}

impl Customers {
    /// A listener for the effects that this node applies, from which `room top` finds the busiest rooms and users.
    pub fn record_activity(&self) -> impl Fn(ShardId, &[Effect]) + Send + Sync + use<> {
        let recorder = self.recorder.clone();
        move |shard, effects| recorder.applied(shard, effects)
    }

    /// Replaces all limits with these records: each a [`Subject`] as text, and an encoded [`Limit`].
    pub fn set_limits<'r>(&self, records: impl IntoIterator<Item = (&'r str, &'r Bytes)>) {
        self.ledger.set_rules(rules::Rules::decode(records));
    }

    /// Adds the metrics `roomkeeper_limit_…`.
    pub fn register_metrics(&self, registry: &mut Registry) {
        let collector = metrics::OfLimits { ledger: self.ledger.clone(), sizes: self.sizes.clone() };
        registry.sub_registry_with_prefix("roomkeeper_limit").register_collector(Box::new(collector));
    }

    /// If the error is `rate_limited`, names its client to the operator. Call it on one node only for each refusal.
    pub fn note_error(&self, client: &dyn Display, error: &Error) {
        if error.code == ErrorCode::RateLimited {
            self.note_refusal(client, error);
        }
    }

    /// Shows a stored piece of an upload in `room top`.
    pub fn note_upload(&self, room: &RoomName, user: &UserId, bytes: u64) {
        self.recorder.uploaded(room, user, bytes as usize);
    }

    /// Names a limited client in the debug log, and in `room top`.
    pub fn note_refusal(&self, client: &dyn Display, error: &Error) {
        // The advice that follows differs each time.
        let reason = error.message.split_once(';').map_or(error.message.as_str(), |(reason, _)| reason);
        tracing::debug!(target: LOG_TARGET, %client, reason, "a client has reached a limit");
        self.recorder.refused(client, reason);
    }
}
