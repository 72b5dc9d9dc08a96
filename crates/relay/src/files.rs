//! One step of an upload or a download, at the room's owner.

use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use roomkeeper_auth::{Behalf, Identity};
use roomkeeper_cluster::Owner;
use roomkeeper_protocol::{Error, decode_error_json};
use roomkeeper_types::RoomName;
use tokio::time::{Instant, timeout_at};

use crate::commands::REPLY_BYTES;
use crate::link::FILES_PATH;
use crate::outcome::{Relayed, read, unanswered};
use crate::peers::{Forwarded, Peers};

impl Peers {
    /// Has the room's owner carry out an encoded step for `identity`, and returns the encoded answer. The caller watches the token.
    ///
    /// # Errors
    /// As [`Peers::send`].
    pub async fn file_step(
        &self,
        to: &Owner,
        (room, identity): (&RoomName, &Identity),
        step: Bytes,
        deadline: Instant,
    ) -> Relayed<Result<Bytes, Error>> {
        let request = Forwarded {
            method: Method::POST,
            path: format!("{FILES_PATH}/{}", room.in_path()),
            headers: HeaderMap::new(),
            body: step,
            behalf: Behalf::Of(identity.clone().without_end_in(room)),
        };
        let (head, body) = self.send(to, &request, deadline).await?.into_parts();
        let body = timeout_at(deadline, read(body, REPLY_BYTES)).await.map_err(unanswered)??;
        match head.status {
            StatusCode::OK => Ok(Ok(body)),
            _ => decode_error_json(&body).map(Err).map_err(unanswered),
        }
    }
}
