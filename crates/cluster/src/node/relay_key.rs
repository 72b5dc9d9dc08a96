//! Gives a relay key to a cluster that format 1 founded without one.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_meta::{Format, Founded, MetaCommand, RelayKey};

use crate::membership::contacts::Contacts;
use crate::node::Node;

/// How often a node without a relay key checks whether it leads meta.
const LEADER_CHECK: Duration = Duration::from_millis(50);

/// Returns when meta has a relay key and this node's identity has it too. Meta's leader proposes one if there is none.
pub(crate) async fn agree_on_relay_key(contacts: Arc<Contacts>) {
    let meta = &contacts.meta;
    let relay_key = loop {
        match meta.state().founded {
            Some(founded) if founded.relay_key != RelayKey::MISSING => break founded.relay_key,
            Some(Founded { cluster, shards, replicas, initial_nodes, .. }) if meta.leads() => {
                let (relay_key, founder) = (RelayKey::draw(), contacts.spec.clone());
                let command = MetaCommand::Bootstrap {
                    cluster,
                    format: Format::AFTER_1,
                    shards,
                    relay_key,
                    replicas,
                    initial_nodes,
                    founder,
                };
                match meta.propose_here(command.encode()).await {
                    Ok(reply) => tracing::info!(?reply, "proposed a relay key for a cluster of format 1"),
                    Err(error) => tracing::warn!(%error, "the cluster has no relay key yet"),
                }
            }
            Some(_) | None => {}
        }
        tokio::time::sleep(LEADER_CHECK).await;
    };
    if let Err(error) = contacts.update_identity(move |identity| identity.relay_key = relay_key).await {
        contacts.failure.report(format!("the relay key cannot be stored: {error}"));
    }
}

impl Node {
    /// The key that this cluster's nodes sign relayed requests with. It is known at once, except at the first start on a
    /// directory of format 1: then this waits until a majority of meta has agreed on one.
    ///
    /// # Errors
    /// The node failed meanwhile; the text says why.
    pub async fn relay_key(&self) -> Result<RelayKey, String> {
        let shared = &self.shared;
        if shared.identity.relay_key != RelayKey::MISSING {
            return Ok(shared.identity.relay_key);
        }
        let mut states = shared.meta.states();
        let agreed = async {
            let state = states.wait_for(|state| state.founded.is_some() && !state.is_of_format_1()).await;
            state.ok()?.founded.map(|founded| founded.relay_key)
        };
        tokio::select! {
            Some(key) = agreed => Ok(key),
            reason = shared.failure.wait() => Err(reason),
        }
    }
}
