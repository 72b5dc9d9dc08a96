//! Watches other nodes' ownerships for their end: one task for each, however many clients depend on it.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_host::router::route_after;
use roomkeeper_host::{Host, Tenure};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// The ownerships that this node has relayed to. At most one of each shard lasts.
pub(crate) struct Tenures {
    host: Arc<dyn Host>,
    watched: Mutex<Watched>,
}

#[derive(Default)]
struct Watched {
    overtaken: HashMap<Tenure, CancellationToken>,
    tasks: JoinSet<Tenure>,
}

impl Tenures {
    pub(crate) fn new(host: Arc<dyn Host>) -> Self {
        Self { host, watched: Mutex::default() }
    }

    /// Cancelled when the shard has a newer owner.
    pub(crate) fn overtaken(&self, tenure: Tenure) -> CancellationToken {
        let Watched { overtaken, tasks } = &mut *self.watched.lock();
        while let Some(Ok(ended)) = tasks.try_join_next() {
            overtaken.remove(&ended);
        }
        let watch = || {
            let token = CancellationToken::new();
            let cancelled = token.clone();
            let host = self.host.clone();
            tasks.spawn(async move {
                route_after(host.as_ref(), tenure.shard, tenure.epoch).await;
                cancelled.cancel();
                tenure
            });
            token
        };
        overtaken.entry(tenure).or_insert_with(watch).clone()
    }
}
