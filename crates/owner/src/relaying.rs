//! Decides how long to wait for another node's answer.

use std::time::Duration;

use roomkeeper_host::Owner;
use roomkeeper_host::router::route_after;
use roomkeeper_relay::{RelayError, Relayed};
use tokio::time::sleep;

use crate::rooms::Rooms;

/// How long an owner that has a successor may still take to answer. It may be paused, or dead.
pub const FORMER_OWNER_GRACE: Duration = Duration::from_millis(400);
/// An owner that has not answered after this time is probed for signs of life.
const PROBE_AFTER: Duration = Duration::from_secs(1);

impl Rooms {
    /// Waits for another node, unless it is silent or the room has had a newer owner for a while.
    pub(crate) async fn relay<T>(
        &self,
        owner: &Owner,
        relaying: impl Future<Output = Relayed<T>>,
    ) -> Relayed<T> {
        let replaced = async {
            route_after(self.host.as_ref(), owner.shard, owner.epoch).await;
            sleep(FORMER_OWNER_GRACE).await;
        };
        let silent = async {
            sleep(PROBE_AFTER).await;
            self.probes.watch(owner).ended().await;
        };
        let relayed = tokio::select! {
            biased;
            relayed = relaying => relayed,
            () = replaced => Err(RelayError::Unanswered("the room has another owner".to_owned())),
            () = silent => Err(RelayError::Unanswered("it gives no sign of life".to_owned())),
        };
        if let Err(error @ (RelayError::Unsent(_) | RelayError::Unanswered(_))) = &relayed {
            tracing::info!(node = owner.node.0, %error, "cannot relay");
        }
        relayed
    }
}
