//! Sends the heartbeats of all groups together.
//!
//! With openraft's own timer, every leader sends at a different phase. Here all leaders send at the same instant, so their requests
//! and answers share writes.

use std::time::Duration;

use openraft::Raft;
use roomkeeper_net::shared_tick;
use tokio::task::JoinSet;

use crate::machine::MachineAdapter;
use crate::raft_types::Types;

/// Sends heartbeats whenever the replica leads, until the returned task is dropped.
pub(crate) fn start(raft: Raft<Types, MachineAdapter>, interval: Duration) -> JoinSet<()> {
    let mut task = JoinSet::new();
    task.spawn(async move {
        loop {
            shared_tick(interval).await;
            if raft.is_leader() && raft.trigger().heartbeat().await.is_err() {
                return;
            }
        }
    });
    task
}
