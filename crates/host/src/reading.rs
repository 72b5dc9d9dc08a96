//! Reads rows for a command, which cannot wait for a disk that hangs.

use std::time::Duration;

use roomkeeper_cluster::Reads;
use roomkeeper_protocol::Error;
use roomkeeper_room::RowsError;
use roomkeeper_types::UserId;

use crate::errors;

/// Reads rows where blocking is allowed, in a user's turn. `None` is the node's own account.
///
/// # Errors
/// `internal`: the rows could not be read; `timeout`: the disk did not answer in time.
pub async fn read_in_time<T: Send + 'static>(
    reads: &Reads,
    user: Option<UserId>,
    timeout: Duration,
    read: impl FnOnce() -> Result<T, RowsError> + Send + 'static,
) -> Result<T, Error> {
    match tokio::time::timeout(timeout, reads.wait_for(user, read)).await {
        Ok(rows) => rows.map_err(|error| errors::unreadable(&error)),
        Err(_) => Err(errors::timed_out()),
    }
}
