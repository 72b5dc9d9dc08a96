//! The keys that sign checkpoints of rooms with proofs.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_meta::{MetaCommand, MetaReply, NewProofKey, ProofKey};
use tokio::sync::watch;

use crate::error::OperateError;
use crate::meta::MetaError;
use crate::node::Node;
use crate::node::Shared;
use crate::peer::payload::Operation;

/// Longest wait until this node knows a key that meta has.
const SPREAD: Duration = Duration::from_secs(2);

const NO_KEY: &str = "there is no key to replace: `roomkeeper audit enable-proofs` draws the first one";

impl Node {
    /// What checkpoints are signed with, oldest first, and each change of it. Empty: proofs are not enabled.
    #[must_use]
    pub fn proof_keys(&self) -> watch::Receiver<Arc<Vec<ProofKey>>> {
        self.shared.published.proof_keys.subscribe()
    }

    /// Lets clients create rooms with proofs: draws the first key, unless there is one.
    ///
    /// # Errors
    /// [`OperateError`].
    pub async fn enable_proofs(&self) -> Result<(), OperateError> {
        self.operate(Operation::NewProofKey { key: ProofKey(rand::random()), replaces: false }).await?;
        // So that the next request to this node sees it.
        let _ = tokio::time::timeout(SPREAD, self.proof_keys().wait_for(|keys| !keys.is_empty())).await;
        Ok(())
    }
}

impl Shared {
    /// At meta's leader. Returns why the request was refused, if it was.
    pub(crate) async fn add_proof_key_here(
        &self,
        key: ProofKey,
        replaces: bool,
    ) -> Result<Option<String>, MetaError> {
        let is_enabled = !self.published.proof_keys.borrow().is_empty();
        match (is_enabled, replaces) {
            (true, false) => return Ok(None),
            (false, true) => return Ok(Some(NO_KEY.to_owned())),
            (true, true) | (false, false) => {}
        }
        let order = NewProofKey { key, replaces };
        match self.meta.propose_here(MetaCommand::NewProofKey(order).encode()).await? {
            MetaReply::Done => Ok(None),
            MetaReply::Refused(refusal) => Ok(Some(refusal.to_string())),
            reply => Err(MetaError::Unknown(format!("unexpected reply from meta: {reply:?}"))),
        }
    }
}
