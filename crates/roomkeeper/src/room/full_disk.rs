//! Ends a write early if the disk of the room's owner stays full. The client itself would retry until its deadline.

use std::time::Duration;

use anyhow::{Result, bail};
use roomkeeper_client::protocol::Cause;
use roomkeeper_client::{Connection, ConnectionState, Error, Room};
use roomkeeper_cluster::SubmitError;
use tokio::time::sleep;

/// How long a full owner may take to hand the room to a node with space.
const HAND_OVER_MAX: Duration = Duration::from_secs(2);

/// Waits for a write to `room`, unless a full disk refuses it twice, [`HAND_OVER_MAX`] apart.
pub(super) async fn unless_full<T>(room: &Room, write: impl Future<Output = Result<T, Error>>) -> Result<T> {
    let stays_full = async {
        next_refusal(room).await?;
        sleep(HAND_OVER_MAX).await;
        next_refusal(room).await
    };
    tokio::select! {
        biased;
        result = write => Ok(result?),
        Some(()) = stays_full => {
            bail!("{}: `roomkeeper status` names the node and the remedy", SubmitError::DiskFull)
        }
    }
}

/// Waits until a full disk next ends the room's connection. `None`: the room is closed.
async fn next_refusal(room: &Room) -> Option<()> {
    let mut connection = room.connection();
    let losses = connection.borrow().losses;
    let is_refused = |now: &Connection| {
        now.losses > losses
            && matches!(&now.state, ConnectionState::Waiting(error) if error.server_cause() == Some(Cause::DiskFull))
    };
    connection.wait_for(is_refused).await.ok().map(drop)
}
