//! What the cluster agreed on: one Raft group, one small state.
//!
//! [`state`] is pure: values and what commands do to them; [`plans`] moves shards, [`members`] lets nodes go, [`recovery`] begins groups anew.
//! [`apps`] has what is deployed, [`secrets`] what sessions are sealed with, [`proof_keys`] what checkpoints are signed with, [`revocations`] the tokens
//! that were taken back, and [`certificates`] whose are known, beside the state. [`machine`] puts all behind the group's log, and
//! [`client`] brings commands to the group's leader.

mod apps;
mod certificates;
pub(crate) mod client;
mod command;
pub(crate) mod machine;
mod members;
mod plans;
pub(crate) mod proof_keys;
mod recovery;
mod revocations;
pub(crate) mod secrets;
mod shard;
mod state;

#[cfg(test)]
mod script_test;
#[cfg(test)]
pub(crate) mod testing;

pub(crate) use apps::{AppChange, AppOrder, AppRefusal, Deployments};
pub use apps::{Deployment, NEVER_RAN};
pub(crate) use certificates::{CertificateOrder, Certificates};
pub(crate) use command::{Joined, MetaCommand, MetaReply, NodeSpec, Refusal};
pub use proof_keys::ProofKey;
pub(crate) use recovery::Recovery;
pub(crate) use revocations::RevocationOrder;
pub use secrets::SessionSecret;
pub(crate) use shard::{Plan, PlanVersion, ShardRecord, voters};
pub use state::NodeState;
pub(crate) use state::{Founded, MetaState, NodeRecord};
