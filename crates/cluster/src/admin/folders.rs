//! Reads which folders in S3 the files of any shard name, a page at a time, from that shard's owner.

use std::time::Duration;

use roomkeeper_room::read::{self, Folders};
use roomkeeper_types::ShardId;
use tokio::time::Instant;

use crate::node::{Node, Shared};
use crate::peer::message::{Answer, Request};
use crate::router::Route;

/// Files that are read for one page. Their names take about 400 KB.
const PAGE_FILES: usize = 5_000;
/// Longest wait for a shard's owner, and for its page.
const OWNER_TIMEOUT: Duration = Duration::from_secs(5);
const PAGE_TIMEOUT: Duration = Duration::from_secs(30);

impl Node {
    /// The folders with this prefix in one page of a shard's files, including every commit before the call. A search begins at the
    /// empty key.
    ///
    /// # Errors
    /// Why the shard's owner did not answer.
    pub async fn folders(&self, shard: ShardId, prefix: String, from: Vec<u8>) -> Result<Folders, String> {
        let owner = match self.wait_route(shard, None, Instant::now() + OWNER_TIMEOUT).await {
            Route::Owned(_) => return self.shared.read_folders(shard, prefix, from).await,
            Route::Elsewhere(owner) => owner.node,
            Route::Electing { .. } => return Err(format!("{shard} has no owner")),
        };
        let request = Request::Folders { shard, prefix, from }.encode();
        let answer = self.shared.consensus.ask_bulk(owner, request, PAGE_TIMEOUT).await;
        let answer =
            answer.map_err(|error| format!("{owner}, which owns {shard}, is unreachable: {error}"))?;
        match Answer::decode(&answer).map_err(|error| error.to_string())? {
            Answer::Folders { names, next } => Ok(Folders { names, next }),
            Answer::Later(why) => Err(why),
            _ => Err(format!("{owner} sent an unexpected answer")),
        }
    }
}

impl Shared {
    /// One page of a shard that this node owns.
    pub(crate) async fn read_folders(
        &self,
        shard: ShardId,
        prefix: String,
        from: Vec<u8>,
    ) -> Result<Folders, String> {
        let owned =
            self.table.known(shard).held.ok_or_else(|| format!("the owner of {shard} has changed"))?;
        let store = owned.read().await.map_err(|error| error.to_string())?;
        let read_page = move || read::folders(&store.view().uncached(), &from, PAGE_FILES);
        let mut page = self.reads.wait(read_page).await.map_err(|error| error.to_string())?;
        // A node that had lost the shard might have read a replica that is being replaced.
        owned.read().await.map_err(|error| error.to_string())?;
        page.names.retain(|name| name.starts_with(&prefix));
        Ok(page)
    }
}
