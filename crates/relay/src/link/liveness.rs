//! When a silent node is given up.

use std::time::Duration;

use roomkeeper_net::Progress;
use roomkeeper_types::NodeId;
use tokio::time::sleep;

use crate::connect::Directory;

/// Pause between two checks for a sign of life, and between two pings.
pub(crate) const CHECK_EVERY: Duration = Duration::from_millis(500);
/// An owner is given up when it has been silent for longer.
const SILENCE_MAX: Duration = Duration::from_millis(1_500);
/// The longest silence of an owner that answers the failure detector. It is only busy, and giving it up would add the joins of all
/// clients to its load.
const BUSY_SILENCE_MAX: Duration = Duration::from_secs(10);

/// Whether an owner that has been silent for so long is given up.
pub(crate) fn is_lost(directory: &Directory, node: NodeId, silent: Duration) -> bool {
    let answers_pings = || directory(node).is_some_and(|peer| peer.answers_pings);
    silent > BUSY_SILENCE_MAX || (silent > SILENCE_MAX && !answers_pings())
}

/// Resolves when nothing has moved on a connection for a time that `is_too_long` accepts. Counts checks and not the clock, because this
/// process may have been suspended.
pub async fn silence(mut progress: Progress, is_too_long: impl Fn(Duration) -> bool) {
    let mut silent = Duration::ZERO;
    while !is_too_long(silent) {
        sleep(CHECK_EVERY).await;
        silent = if progress.has_moved() { Duration::ZERO } else { silent + CHECK_EVERY };
    }
}
