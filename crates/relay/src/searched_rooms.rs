//! Tells another replica which rooms are searched. The request's body is their lives, 16 bytes each.

use http::{HeaderMap, Method};
use roomkeeper_auth::Behalf;
use roomkeeper_types::LifeId;
use tokio::time::Instant;

use crate::connect::Destination;
use crate::outcome::{Relayed, unanswered};
use crate::peers::{Forwarded, Peers};

/// The path of that request, which exists only on links.
pub const SEARCHED_ROOMS_PATH: &str = "/v1/searched-rooms";

impl Peers {
    /// Asks a node to store the search filters of these rooms.
    ///
    /// # Errors
    /// As [`Peers::send`], or the node is not ready for that.
    pub async fn announce_searched(
        &self,
        to: Destination<'_>,
        lives: &[LifeId],
        deadline: Instant,
    ) -> Relayed<()> {
        let request = Forwarded {
            method: Method::POST,
            path: SEARCHED_ROOMS_PATH.to_owned(),
            headers: HeaderMap::new(),
            body: lives.iter().flat_map(|life| life.to_bytes()).collect(),
            behalf: Behalf::Client,
        };
        let status = self.send(to, &request, deadline).await?.status();
        if status.is_success() { Ok(()) } else { Err(unanswered(status)) }
    }
}
