//! A new owner tells all nodes at once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use roomkeeper_consensus::Consensus;
use roomkeeper_types::ShardId;
use tokio::sync::Notify;

use crate::meta::Meta;
use crate::peer::message::{Fact, Request};

/// A node that does not take an announcement in this time learns of it by the next digest.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(500);

/// What is to be announced. At most one fact per shard waits: a newer one replaces it.
#[derive(Default)]
pub(crate) struct Announcer {
    pending: Mutex<BTreeMap<ShardId, Fact>>,
    wake: Notify,
}

impl Announcer {
    /// Tells all nodes soon.
    pub(crate) fn announce(&self, fact: Fact) {
        self.pending.lock().insert(fact.shard, fact);
        self.wake.notify_one();
    }

    fn take(&self) -> Vec<Fact> {
        std::mem::take(&mut *self.pending.lock()).into_values().collect()
    }
}

/// Sends pending announcements until the node stops. A silent node delays no other.
pub(crate) async fn announce(announcer: Arc<Announcer>, meta: Arc<Meta>, consensus: Consensus) {
    let mut sending = FuturesUnordered::new();
    loop {
        tokio::select! {
            () = announcer.wake.notified() => {}
            Some(()) = sending.next() => continue,
        }
        let facts = announcer.take();
        if facts.is_empty() {
            continue;
        }
        let request = Request::Announce(facts).encode();
        for node in meta.other_nodes() {
            let (consensus, request) = (&consensus, request.clone());
            sending.push(async move {
                match consensus.ask(node, request, ANNOUNCE_TIMEOUT).await {
                    Ok(_) => {}
                    Err(error) => tracing::debug!(%node, %error, "announcement not delivered"),
                }
            });
        }
    }
}
