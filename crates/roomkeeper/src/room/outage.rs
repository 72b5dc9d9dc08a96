//! Ends a write early if the cluster is read-only, or the disk of the room's owner stays full. The client itself would retry until its
//! deadline.

use std::time::Duration;

use anyhow::{Result, bail};
use roomkeeper_client::protocol::Cause;
use roomkeeper_client::{Connection, ConnectionState, Error, Room};
use roomkeeper_cluster::SubmitError;
use tokio::time::sleep;

use crate::cli::trouble::ReadOnly;

/// How long a full owner may take to hand the room to a node with space.
const HAND_OVER_MAX: Duration = Duration::from_secs(2);

/// Waits for a write to `room`, unless the read-only mode refuses it, or a full disk does so twice, [`HAND_OVER_MAX`] apart.
pub(super) async fn unless_outage<T>(
    room: &Room,
    write: impl Future<Output = Result<T, Error>>,
) -> Result<T> {
    Ok(until_outage(room, write).await??)
}

/// The same, but only an outage is the outer error.
pub(super) async fn until_outage<T>(room: &Room, write: impl Future<Output = T>) -> Result<T> {
    let lasting = async {
        if next_refusal(room).await? == Cause::ReadOnly {
            return Some(Cause::ReadOnly);
        }
        sleep(HAND_OVER_MAX).await;
        next_refusal(room).await
    };
    tokio::select! {
        biased;
        result = write => Ok(result),
        Some(cause) = lasting => match cause {
            Cause::ReadOnly => bail!(ReadOnly),
            _ => bail!("{}: `roomkeeper status` names the node and the remedy", SubmitError::DiskFull),
        }
    }
}

/// Waits until an outage next ends the room's connection. `None`: the room is closed.
async fn next_refusal(room: &Room) -> Option<Cause> {
    let mut connection = room.connection();
    let losses = connection.borrow().losses;
    let outage = |now: &Connection| match &now.state {
        ConnectionState::Waiting(error) if now.losses > losses => {
            error.server_cause().filter(|cause| matches!(cause, Cause::DiskFull | Cause::ReadOnly))
        }
        _ => None,
    };
    let refused = connection.wait_for(|now| outage(now).is_some()).await.ok()?;
    outage(&refused)
}
