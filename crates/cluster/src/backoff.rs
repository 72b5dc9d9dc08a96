//! The two retry policies of a node's tasks.

use std::time::Duration;

use roomkeeper_net::{Backoff, Jitter};

/// For a failure that lasts no longer than an election.
pub(crate) const QUICK_BACKOFF: Backoff =
    Backoff::new(Duration::from_millis(20), Duration::from_secs(1), Jitter::Half);

/// For a failure that lasts until another node has recovered.
pub(crate) const PATIENT_BACKOFF: Backoff =
    Backoff::new(Duration::from_millis(200), Duration::from_secs(5), Jitter::Half);
