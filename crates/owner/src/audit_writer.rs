//! Publishes the records of the audit log in the cluster's own room.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_host::Deadline;
use roomkeeper_identity::node_identity;
use roomkeeper_net::{Backoff, Jitter};
use roomkeeper_protocol::ErrorCode;
use roomkeeper_relay::Failure;
use roomkeeper_types::RoomName;
use tokio::time::{Instant, sleep};

use crate::call::Call;
use crate::local::publish_of;
use crate::rooms::Rooms;

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(4), Jitter::None);

impl Rooms {
    /// Runs for as long as the node does.
    pub(crate) async fn write_audit_log(self: &Arc<Self>) {
        let (room, identity) = (RoomName::audit(), node_identity(self.host.identity().node));
        loop {
            let mut next = self.audit.next();
            next.truncate(self.config().limits.max_batch as usize);
            if next.is_empty() {
                self.audit.more().await;
                continue;
            }
            let records = publish_of(next.iter().cloned(), None);
            let mut backoff = BACKOFF;
            let call = || Call::new(&room, Deadline::of_publish(&self.config(), Instant::now(), None));
            // The same records again: together with new ones, those that are stored already would be refused.
            while let Err(Failure { error, .. }) = self.publish(call(), &identity, &records).await {
                // Nodes have no token, so `unauthorized` means that the owner does not trust this node yet.
                if !error.code.is_retryable() && error.code != ErrorCode::Unauthorized {
                    tracing::error!(%error, "audit records are only in this node's log");
                    break;
                }
                tracing::debug!(%error, "audit records are published later");
                sleep(backoff.next_pause()).await;
            }
            self.audit.done(next.len());
        }
    }
}
