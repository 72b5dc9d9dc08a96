//! The state that all requests and sockets of a gateway share.

use std::sync::Arc;

use parking_lot::RwLock;
use roomkeeper_apps::{Executor, Sessions};
use roomkeeper_client_node::ClientNode;
use roomkeeper_owner::Rooms;

use crate::centrifuge_table::CentrifugeTable;
use crate::fallback_table::FallbackTable;
use crate::metrics::Metrics;
use crate::origins::Origins;

/// The state that all requests and sockets of a gateway share.
pub(crate) struct Edge {
    pub(crate) rooms: Arc<Rooms>,
    pub(crate) clients: Arc<ClientNode>,
    pub(crate) executor: Arc<Executor>,
    pub(crate) sessions: Sessions,
    pub(crate) fallbacks: FallbackTable,
    pub(crate) centrifuge_sockets: CentrifugeTable,
    pub(crate) metrics: Metrics,
    /// Which web pages may use the node.
    pub(crate) origins: RwLock<Origins>,
}
