//! Ends a write early if the cluster is read-only, or the disk of the room's owner stays full. The client itself would retry until its
//! deadline.

use std::time::Duration;

use anyhow::{Result, anyhow};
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
        let first = next_refusal(room).await?;
        if first.is::<ReadOnly>() {
            return Some(first);
        }
        sleep(HAND_OVER_MAX).await;
        next_refusal(room).await
    };
    tokio::select! {
        biased;
        result = write => Ok(result),
        Some(refusal) = lasting => Err(refusal),
    }
}

/// Waits until an outage next refuses a command or an upload. `None`: the room is closed.
async fn next_refusal(room: &Room) -> Option<anyhow::Error> {
    tokio::select! {
        refusal = next_disconnect(room) => refusal,
        refusal = next_refused_upload(room) => refusal,
    }
}

async fn next_disconnect(room: &Room) -> Option<anyhow::Error> {
    let mut connection = room.connection();
    let losses = connection.borrow().losses;
    let disk_full = format!("{}: `roomkeeper status` names the node and the remedy", SubmitError::DiskFull);
    let refusal = |now: &Connection| match &now.state {
        ConnectionState::Waiting(error) if now.losses > losses => outage(error.server_cause()?, &disk_full),
        _ => None,
    };
    let refused = connection.wait_for(|now| refusal(now).is_some()).await.ok()?;
    refusal(&refused)
}

/// Keeps the node's text, because a disk stops uploads before it is full, and has another remedy then.
async fn next_refused_upload(room: &Room) -> Option<anyhow::Error> {
    let mut refusals = room.http_refusals();
    loop {
        refusals.changed().await.ok()?;
        let refusal =
            refusals.borrow_and_update().as_ref().and_then(|error| outage(error.cause?, &error.message));
        if refusal.is_some() {
            return refusal;
        }
    }
}

fn outage(cause: Cause, disk_full: &str) -> Option<anyhow::Error> {
    match cause {
        Cause::ReadOnly => Some(ReadOnly.into()),
        Cause::DiskFull => Some(anyhow!("{disk_full}")),
        _ => None,
    }
}
