//! The streamed answers that this node reads from services.
//!
//! A node that hands a shard over goes on reading the answers that it has begun. The new owner finds their calls in the rows, and waits
//! for them instead of ending them. A stopping node waits for them too.

use std::collections::HashMap;
use std::time::Duration;

use futures::future::join_all;
use roomkeeper_types::{MessageId, NodeId};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::node::Node;
use crate::peer::message::{Answer, Request};

/// How often a new owner asks whether an answer is still being read. A cancellation takes up to this long.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const ASK_TIMEOUT: Duration = Duration::from_secs(3);

/// The answers that a node reads, by the id of their call's row, each with the token that cancels it. Cheap to clone.
#[derive(Clone, Default)]
pub struct OpenStreams(watch::Sender<HashMap<MessageId, CancellationToken>>);

/// Lists an answer as open until it is dropped.
pub struct OpenStream {
    streams: OpenStreams,
    id: MessageId,
}

impl OpenStreams {
    /// Lists an answer.
    #[must_use]
    pub fn open(&self, id: MessageId, cancelled: CancellationToken) -> OpenStream {
        self.0.send_modify(|open| drop(open.insert(id, cancelled)));
        OpenStream { streams: self.clone(), id }
    }

    /// Whether an answer is open. With `cancels`, also cancels it.
    #[must_use]
    pub fn find(&self, id: MessageId, cancels: bool) -> bool {
        let open = self.0.borrow();
        let Some(cancelled) = open.get(&id) else { return false };
        if cancels {
            cancelled.cancel();
        }
        true
    }

    /// Resolves when no answer is open.
    pub async fn all_ended(&self) {
        let mut changes = self.0.subscribe();
        // It cannot fail, because `self` is a sender.
        drop(changes.wait_for(HashMap::is_empty).await);
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        self.streams.0.send_modify(|open| drop(open.remove(&self.id)));
    }
}

impl Node {
    /// The answers that this node reads.
    #[must_use]
    pub fn open_streams(&self) -> &OpenStreams {
        &self.shared.streams
    }

    /// Resolves when no node that answers has this stream open. Passes a cancellation on to the node that does.
    pub async fn wait_for_stream(&self, id: MessageId, cancelled: &CancellationToken) {
        let mut readers: Vec<NodeId> = self.shared.meta.state().nodes.keys().copied().collect();
        loop {
            let cancels = cancelled.is_cancelled();
            let answers = join_all(readers.iter().map(|node| self.has_stream(*node, id, cancels))).await;
            readers =
                readers.into_iter().zip(answers).filter_map(|(node, has)| has.then_some(node)).collect();
            if readers.is_empty() {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn has_stream(&self, node: NodeId, id: MessageId, cancels: bool) -> bool {
        let shared = &self.shared;
        if node == shared.identity.node {
            return shared.streams.find(id, cancels);
        }
        if shared.pings.is_gone(node) {
            return false;
        }
        let request = Request::Stream { id: id.0, cancels }.encode();
        match shared.consensus.look_up(node, request, ASK_TIMEOUT).await {
            Ok(answer) => matches!(Answer::decode(&answer), Ok(Answer::Done)),
            Err(error) => {
                tracing::debug!(%node, %error, "a node did not say whether it reads a streamed answer");
                false
            }
        }
    }
}
