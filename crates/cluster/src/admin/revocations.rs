//! Token revocations, and how they reach every node.
//!
//! Meta's log brings a revocation to every node that its leader reaches. The node that is asked for it also tells all others, which
//! shows who has not heard. Beside that, nodes compare their lists about once a second, and after an absence: a node whose
//! link to meta's leader is broken hears of it from any other one.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use roomkeeper_auth::{Revocation, Revocations, Subject};
use roomkeeper_meta::{MetaCommand, MetaReply, RevocationOrder};
use roomkeeper_types::NodeId;
use tokio::sync::watch;

use crate::error::OperateError;
use crate::meta::MetaError;
use crate::node::apps::says_yes;
use crate::node::{Node, Shared};
use crate::peer::message::{Answer, Request};
use crate::peer::payload::Operation;

/// Longest wait for a node to confirm a revocation, or to say what it knows.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

impl Node {
    /// Which tokens are revoked, and each change of it.
    #[must_use]
    pub fn revocations(&self) -> watch::Receiver<Arc<Revocations>> {
        self.shared.published.revocations.subscribe()
    }

    /// Learns the revocations that another node knows, if it answers in time.
    pub async fn compare_revocations(&self, node: NodeId, timeout: Duration) {
        self.shared.compare_revocations(node, timeout).await;
    }

    /// Revokes tokens. Returns the nodes that have not confirmed it: they hear of it as soon as they reach another node.
    ///
    /// # Errors
    /// [`OperateError`].
    pub async fn revoke(&self, revocation: Revocation) -> Result<Vec<NodeId>, OperateError> {
        let (subject, at) = (revocation.subject.clone(), revocation.at);
        self.operate(Operation::Revoke { revocation, force: true }).await?;
        let is_there = |list: &Arc<Revocations>| list.get(&subject).is_some_and(|known| known.at >= at);
        Ok(self.shared.tell_revocations(is_there).await)
    }

    /// Ends a revocation. Returns as [`Node::revoke`].
    ///
    /// # Errors
    /// [`OperateError`].
    pub async fn unrevoke(&self, subject: Subject) -> Result<Vec<NodeId>, OperateError> {
        if self.revocations().borrow().get(&subject).is_none() {
            let text = format!("nothing is revoked for {subject}: `roomkeeper token revocations` lists all");
            return Err(OperateError::Refused(text));
        }
        self.operate(Operation::Unrevoke(subject.clone())).await?;
        Ok(self.shared.tell_revocations(|list| list.get(&subject).is_none()).await)
    }
}

impl Shared {
    /// At meta's leader. Returns why the request was refused, if it was.
    pub(crate) async fn revoke_here(&self, order: RevocationOrder) -> Result<Option<String>, MetaError> {
        match self.meta.propose_here(MetaCommand::Revoke(order).encode()).await? {
            MetaReply::Done => Ok(None),
            MetaReply::Refused(refusal) => Ok(Some(refusal.to_string())),
            reply => Err(MetaError::Unknown(format!("unexpected reply from meta: {reply:?}"))),
        }
    }

    /// Tells all other nodes what is revoked, once this one knows of a change. Returns those that have not confirmed it.
    async fn tell_revocations(&self, is_there: impl Fn(&Arc<Revocations>) -> bool) -> Vec<NodeId> {
        let mut known = self.published.revocations.subscribe();
        let is_known = matches!(tokio::time::timeout(ASK_TIMEOUT, known.wait_for(is_there)).await, Ok(Ok(_)));
        // A node that has just joined may learn of the others during that wait, or later.
        let can_tell = is_known && self.members().is_some();
        let others = self.meta.other_nodes();
        if !can_tell {
            return [self.identity.node].into_iter().chain(others).collect();
        }
        let request = Request::Revoked(known.borrow().clone()).encode();
        let tell = |node: NodeId| self.consensus.ask(node, request.clone(), ASK_TIMEOUT);
        let answers = join_all(others.iter().copied().map(tell)).await;
        others
            .into_iter()
            .zip(answers)
            .filter(|(_, answer)| !says_yes(answer))
            .map(|(node, _)| node)
            .collect()
    }

    /// Asks a node whether it knows of newer revocations.
    pub(crate) async fn compare_revocations(&self, node: NodeId, timeout: Duration) {
        let version = self.published.revocations.borrow().version();
        let asked = self.consensus.ask(node, Request::RevokedSince(version).encode(), timeout).await;
        match asked.map(|answer| Answer::decode(&answer)) {
            Ok(Ok(Answer::Revoked(newer))) => self.published.learn_revocations(newer),
            Ok(Ok(_)) => {}
            Ok(Err(error)) => tracing::warn!(%node, %error, "a node's revocation list is unreadable"),
            Err(error) => tracing::debug!(%node, %error, "a node did not send its revocation list"),
        }
    }
}
