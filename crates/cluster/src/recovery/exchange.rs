//! Nodes report the durable positions of their replicas to each other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use roomkeeper_consensus::DurablePosition;
use roomkeeper_net::shared_tick;
use roomkeeper_types::{NodeId, ReplicaId};

use crate::peer::message::{Answer, Request};
use crate::recovery::quarantine::Quarantine;

const INTERVAL: Duration = Duration::from_secs(1);
const TELL_TIMEOUT: Duration = Duration::from_millis(500);

type Positions = BTreeMap<ReplicaId, DurablePosition>;

/// Tells the other members of each group what is new, and puts on disk what they told, until the node stops. An idle
/// node says nothing.
pub(crate) async fn report_positions(quarantine: Arc<Quarantine>) {
    // What each node was told last.
    let mut told: BTreeMap<NodeId, Positions> = BTreeMap::new();
    loop {
        let stopping = tokio::select! {
            () = shared_tick(INTERVAL) => false,
            () = quarantine.tasks.stopping() => true,
        };
        if !stopping {
            let news = news(&quarantine, &told);
            let telling = news.into_iter().map(|(node, positions)| tell(&quarantine, node, positions));
            for (node, positions) in join_all(telling).await.into_iter().flatten() {
                told.entry(node).or_default().extend(positions);
            }
        }
        save(&quarantine).await;
        if stopping {
            return;
        }
    }
}

async fn save(quarantine: &Arc<Quarantine>) {
    let (state, memory) = (quarantine.meta.state(), &quarantine.memory);
    memory.remember(&quarantine.consensus.known_of_others());
    memory.forget(|replica| state.was_dropped(replica));
    if !memory.has_changed() {
        return;
    }
    let keeper = quarantine.clone();
    match tokio::task::spawn_blocking(move || keeper.memory.save()).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::warn!(%error, "cannot save the positions of other nodes' replicas"),
        Err(error) => tracing::error!(%error, "the task that saves replica positions failed"),
    }
}

/// What each other node is to be told.
fn news(quarantine: &Quarantine, told: &BTreeMap<NodeId, Positions>) -> BTreeMap<NodeId, Positions> {
    let me = quarantine.me;
    let mut news: BTreeMap<NodeId, Positions> = BTreeMap::new();
    for running in quarantine.consensus.running() {
        let (replica, standing) = (running.replica, running.standing);
        let others: BTreeSet<NodeId> = running.members.all.iter().map(|member| member.node).collect();
        for node in others.into_iter().filter(|node| *node != me) {
            if told.get(&node).and_then(|told| told.get(&replica)) != Some(&standing) {
                news.entry(node).or_default().insert(replica, standing);
            }
        }
    }
    news
}

/// What the node took; nothing if it did not answer.
async fn tell(quarantine: &Quarantine, node: NodeId, positions: Positions) -> Option<(NodeId, Positions)> {
    let request = Request::Positions(positions.iter().map(|(id, standing)| (*id, *standing)).collect());
    match quarantine.consensus.ask(node, request.encode(), TELL_TIMEOUT).await.map(|it| Answer::decode(&it)) {
        Ok(Ok(Answer::Done)) => Some((node, positions)),
        Ok(Ok(other)) => {
            tracing::debug!(%node, ?other, "unexpected answer to a position report");
            None
        }
        Ok(Err(error)) => {
            tracing::warn!(%node, %error, "the answer to a position report is unreadable");
            None
        }
        Err(error) => {
            tracing::debug!(%node, %error, "a position report was not delivered");
            None
        }
    }
}
