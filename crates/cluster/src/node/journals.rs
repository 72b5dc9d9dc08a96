//! Collects events and app log lines from all nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use roomkeeper_telemetry::{Recorded, Told};
use roomkeeper_types::NodeId;
use serde::de::DeserializeOwned;

use crate::node::Node;
use crate::peer::message::{Answer, Request};

/// Longest wait for another node's entries.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

impl Node {
    /// Asks every node for its entries, in the order of their ids: on their peer ports, for two seconds at most. Of a node
    /// that is in `after` only those behind that number.
    pub(crate) async fn told_by_all<T: DeserializeOwned>(
        &self,
        after: &BTreeMap<NodeId, u64>,
        here: impl Fn(u64) -> Vec<Recorded<T>>,
        request: impl Fn(u64) -> Request,
    ) -> Vec<Told<T>> {
        let nodes = self.map().nodes;
        let asked = nodes.iter().map(|entry| async {
            let (node, after) = (entry.node, after.get(&entry.node).copied().unwrap_or_default());
            if node == self.identity().node {
                return Told { node, events: here(after), error: None };
            }
            match self.told_by(node, &request(after)).await {
                Ok(events) => Told { node, events, error: None },
                Err(error) => Told { node, events: Vec::new(), error: Some(error) },
            }
        });
        join_all(asked).await
    }

    async fn told_by<T: DeserializeOwned>(
        &self,
        node: NodeId,
        request: &Request,
    ) -> Result<Vec<Recorded<T>>, String> {
        let asked = self.shared.consensus.ask(node, request.encode(), ASK_TIMEOUT).await;
        match Answer::decode(&asked.map_err(|error| error.to_string())?) {
            Ok(Answer::Events(events)) => serde_json::from_slice(&events).map_err(|error| error.to_string()),
            Ok(Answer::Later(why)) => Err(why),
            Ok(_) => Err("it sent an unexpected answer".to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }
}

impl Node {
    /// What happened at every node of the cluster, as it saw it, in the order of their ids. Of a node that is in
    /// `after` only events behind that number. Nodes are asked on their peer ports, for two seconds at most.
    pub async fn events_of_all(&self, after: &BTreeMap<NodeId, u64>) -> Vec<Told> {
        self.told_by_all(after, |after| self.events(after), |after| Request::Events { after }).await
    }
}
