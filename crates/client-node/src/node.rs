//! The state that all clients of a node share.

use std::sync::Arc;

use roomkeeper_owner::Rooms;

use crate::draining::Draining;
use crate::isolation::Isolation;
use crate::limits::{PublishBudget, SocketTurns};
use crate::mirrors::Mirrors;
use crate::summaries::Summaries;
use crate::tenures::Tenures;

/// One node, as its connected clients use it.
pub struct ClientNode {
    pub(crate) rooms: Arc<Rooms>,
    pub(crate) publishes: PublishBudget,
    pub(crate) turns: SocketTurns,
    pub(crate) draining: Draining,
    pub(crate) isolation: Isolation,
    /// Fan-out for the subscriptions that outlast an owner.
    pub(crate) mirrors: Arc<Mirrors>,
    pub(crate) summaries: Arc<Summaries>,
    pub(crate) tenures: Tenures,
}

impl ClientNode {
    /// A node without clients, which reaches the owners through `rooms`.
    #[must_use]
    pub fn new(rooms: Arc<Rooms>) -> Arc<Self> {
        let host = rooms.host().clone();
        let isolation = Isolation::new(move || {
            let host = host.clone();
            Box::pin(async move { host.is_isolated().await })
        });
        let publishes = PublishBudget::new(rooms.config().max_pipelined_publishes);
        Arc::new(Self {
            publishes,
            turns: SocketTurns::default(),
            draining: Draining::default(),
            isolation,
            mirrors: Mirrors::new(rooms.clone()),
            summaries: Summaries::new(rooms.clone()),
            tenures: Tenures::new(rooms.host().clone()),
            rooms,
        })
    }

    /// The progress of a planned stop.
    pub fn draining(&self) -> &Draining {
        &self.draining
    }
}
