//! Carries the questions about customers' usage between nodes. This crate does not read them.

use std::sync::Weak;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use roomkeeper_types::NodeId;

use crate::node::Node;
use crate::node::backups::BackupHandler;
use crate::peer::message::Request;

impl Node {
    /// Answers [`Node::usage_of_all`] with this handler while it lives. Only the first call counts.
    pub fn serve_usage(&self, handler: Weak<dyn BackupHandler>) {
        self.shared.backups.usage.get_or_init(|| handler);
    }

    /// How many nodes the cluster has.
    #[must_use]
    pub fn node_count(&self) -> usize {
        self.shared.meta.state().nodes.len()
    }

    /// Each node's answer to a question, including this node's, or why it has none.
    pub async fn usage_of_all(
        &self,
        question: Bytes,
        timeout: Duration,
    ) -> Vec<(NodeId, Result<Bytes, String>)> {
        let nodes: Vec<NodeId> = self.shared.meta.state().nodes.keys().copied().collect();
        let answers =
            join_all(nodes.iter().map(|node| self.usage_of(*node, question.clone(), timeout))).await;
        nodes.into_iter().zip(answers).collect()
    }

    async fn usage_of(&self, node: NodeId, question: Bytes, timeout: Duration) -> Result<Bytes, String> {
        let shared = &self.shared;
        if node == shared.identity.node {
            let handler =
                shared.backups.usage.get().and_then(Weak::upgrade).ok_or("it is starting or stopping")?;
            return Ok(handler.answer(question).await);
        }
        if !shared.pings.is_alive(node) {
            return Err("it is silent".to_owned());
        }
        self.ask_handler(node, Request::Usage(question), timeout).await
    }
}
