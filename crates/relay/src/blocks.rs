//! Brings copies of block lists to the owner of some shards.

use bytes::Bytes;
use http::{HeaderMap, Method};
use roomkeeper_auth::Behalf;
use roomkeeper_cluster::Owner;
use roomkeeper_types::ShardId;
use tokio::time::Instant;

use crate::outcome::{Relayed, unanswered};
use crate::peers::{Forwarded, Peers};

/// The path of that request, which exists only on links.
pub const BLOCK_COPIES_PATH: &str = "/v1/block-copies";

impl Peers {
    /// Has a node store encoded copies in each of these shards.
    ///
    /// # Errors
    /// As [`Peers::send`], or one of the shards has not stored them.
    pub async fn store_blocks(
        &self,
        to: &Owner,
        shards: &[ShardId],
        copies: Bytes,
        deadline: Instant,
    ) -> Relayed<()> {
        let shards = shards.iter().map(|shard| shard.0.to_string()).collect::<Vec<_>>().join(",");
        let request = Forwarded {
            method: Method::POST,
            path: format!("{BLOCK_COPIES_PATH}/{shards}"),
            headers: HeaderMap::new(),
            body: copies,
            behalf: Behalf::Client,
        };
        let status = self.send(to, &request, deadline).await?.status();
        if status.is_success() { Ok(()) } else { Err(unanswered(status)) }
    }
}
