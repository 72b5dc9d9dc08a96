//! The replica of meta. Without it a node knows nothing, so that it is opened first and renewed by asking the nodes
//! that the identity names.

use std::slice;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_consensus::{Group, GroupId, Member, OpenError};
use roomkeeper_meta::{MetaMachine, MetaState};
use roomkeeper_types::ReplicaId;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::error::StartError;
use crate::node::Shared;
use crate::recovery::admission::{Candidate, Verdict};

/// Between two rounds of questions.
const PAUSE: Duration = Duration::from_millis(50);
/// An operator is told of a wait that is longer.
const TIMEOUT: Duration = Duration::from_secs(3);

impl Shared {
    /// Opens this node's replica of meta, or the one that takes its place; `None` when the node stops meanwhile.
    ///
    /// # Errors
    /// The disk failed, or the replica is in quarantine and there is nobody to ask for another one.
    pub(crate) async fn open_meta(
        self: &Arc<Self>,
        states: watch::Sender<Arc<MetaState>>,
    ) -> Result<Option<Group>, StartError> {
        let mut replica = self.identity.meta_replica;
        if let Some(surviving) = &self.identity.surviving {
            self.consensus.inherit(surviving.from, Member { replica, node: self.identity.node }).await?;
        }
        let (begun, mut told) = (Instant::now(), false);
        loop {
            let verdict = tokio::select! {
                verdict = self.judge_meta(replica) => verdict,
                () = self.tasks.stopping() => return Ok(None),
            };
            let opened = match verdict {
                Ok(Verdict::Admitted) => {
                    let machine = MetaMachine::new(states.clone(), self.published.clone());
                    // The founder alone begins the group, and others are added to it.
                    let founder = Member { replica, node: self.identity.node };
                    let voters =
                        if self.identity.founding.is_some() { slice::from_ref(&founder) } else { &[] };
                    self.consensus.open(GroupId::Meta, replica, self.tuning.meta, machine, voters).await
                }
                Ok(Verdict::Refused(reason)) => Err(OpenError::Quarantined { replica, reason }),
                Ok(Verdict::Waits) => {
                    if begun.elapsed() > TIMEOUT && !std::mem::replace(&mut told, true) {
                        let others = self.contacts.other_peers();
                        tracing::warn!(
                            others,
                            "waiting for a majority of the nodes to confirm that this replica has lost no data"
                        );
                    }
                    tokio::time::sleep(PAUSE).await;
                    continue;
                }
                Err(error) => Err(error),
            };
            let reason = match opened {
                Ok(group) => return Ok(Some(group)),
                Err(OpenError::Quarantined { reason, .. }) => reason,
                Err(error) => return Err(error.into()),
            };
            self.quarantine.tell_isolated(GroupId::Meta, replica, &reason);
            if self.contacts.other_peers().is_empty() {
                return Err(StartError::MetaLost { reason });
            }
            let renewed = tokio::select! {
                renewed = self.quarantine.renew(GroupId::Meta, replica) => renewed,
                () = self.tasks.stopping() => return Ok(None),
            };
            replica = renewed.ok_or(StartError::MetaLost { reason })?;
            self.contacts.update_identity(move |identity| identity.meta_replica = replica).await?;
        }
    }

    async fn judge_meta(&self, replica: ReplicaId) -> Result<Verdict, OpenError> {
        let peers = self.contacts.stored.lock().peers.clone();
        let nodes = peers.into_iter().map(|(node, _)| node).chain([self.identity.node]).collect();
        let candidate = Candidate { group: GroupId::Meta, replica, nodes };
        // One answer for one candidate.
        self.quarantine.judge(slice::from_ref(&candidate)).await.pop().unwrap_or(Ok(Verdict::Waits))
    }
}
