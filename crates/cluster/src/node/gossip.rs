//! Digests: each node regularly sends every other one what it knows of owners, in case an announcement was lost. It
//! reports its load at the same time, and asks for revoked tokens.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::join3;
use futures::stream::FuturesUnordered;
use roomkeeper_net::shared_tick;
use roomkeeper_types::NodeId;

use crate::error::StartError;
use crate::node::Shared;
use crate::peer::message::{Answer, Request};

/// The shortest period of digests, however many nodes there are.
const STEP_MIN: Duration = Duration::from_millis(30);
const DIGEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks one node after the other until this node stops: each about once per `gossip_interval`, with at most one
/// question open to each.
pub(crate) async fn gossip(shared: Arc<Shared>) {
    let mut asking = FuturesUnordered::new();
    let mut open = BTreeSet::new();
    let mut last = NodeId(0);
    loop {
        let others = shared.meta.other_nodes();
        let rounds = u32::try_from(others.len().max(1)).unwrap_or(u32::MAX);
        let step = (shared.tuning.gossip_interval / rounds).max(STEP_MIN);
        let pause = shared_tick(step);
        tokio::pin!(pause);
        loop {
            tokio::select! {
                Some(node) = asking.next() => drop(open.remove(&node)),
                () = &mut pause => break,
            }
        }
        let Some(node) = next_after(&others, last) else { continue };
        last = node;
        if open.insert(node) {
            let shared = shared.clone();
            asking.push(async move {
                exchange(&shared, node).await;
                node
            });
        }
    }
}

/// The node after `last`, or the first one.
fn next_after(nodes: &[NodeId], last: NodeId) -> Option<NodeId> {
    nodes.iter().find(|node| **node > last).or(nodes.first()).copied()
}

async fn exchange(shared: &Shared, node: NodeId) {
    let revocations = shared.compare_revocations(node, DIGEST_TIMEOUT);
    join3(exchange_facts(shared, node), tell_load(shared, node), revocations).await;
}

async fn tell_load(shared: &Shared, node: NodeId) {
    let Some(report) = shared.loads.report(shared.identity.node) else { return };
    let request = Request::Load(report.encode()).encode();
    if let Err(error) = shared.consensus.ask(node, request, DIGEST_TIMEOUT).await {
        tracing::debug!(%node, %error, "cannot send this node's load report");
    }
}

async fn exchange_facts(shared: &Shared, node: NodeId) {
    let digest = Request::Digest(shared.table.facts()).encode();
    match shared.consensus.ask(node, digest, DIGEST_TIMEOUT).await {
        Ok(answer) => match Answer::decode(&answer) {
            Ok(Answer::Facts(facts)) => shared.learn(&facts),
            Ok(Answer::Removed) => {
                shared.failure.report(StartError::Removed(shared.identity.node).to_string());
            }
            Ok(Answer::Later(why)) => tracing::debug!(%node, why, "digest was deferred"),
            Ok(_) => tracing::warn!(%node, "unexpected answer to a digest"),
            Err(error) => tracing::warn!(%node, %error, "answer to a digest is unreadable"),
        },
        Err(error) => tracing::debug!(%node, %error, "digest was not answered"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn circle_visits_every_node_in_turn() {
        let nodes = [2, 3, 7].map(NodeId);
        let mut last = NodeId(0);
        let visited: Vec<u32> = (0..5)
            .map(|_| {
                last = next_after(&nodes, last).unwrap();
                last.0
            })
            .collect();
        assert_eq!(visited, [2, 3, 7, 2, 3]);
        assert_eq!(next_after(&[], last), None);
    }
}
