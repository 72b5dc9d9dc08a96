//! Fetches the pages of a walk from each shard's owner, for exports and previews.
//!
//! Requests and answers between nodes are the [kind](PageRequest::KIND) as one byte, then postcard. The owner keeps no state, so any owner
//! can continue a shard.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_cluster::{BackupHandler, Node, Ownership, Route};
use roomkeeper_owner::Rooms;
use roomkeeper_types::ShardId;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::{export, preview};

/// How long a page is retried, which outlasts a failover.
const PAGE_TIMEOUT: Duration = Duration::from_secs(20);
const ASK_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Asks for one page of a shard. An owner answers with a `Result<Self::Page, String>`.
pub(crate) trait PageRequest: Clone + Serialize + DeserializeOwned + Send + Sync {
    /// The first byte of the request and of its answer.
    const KIND: u8;
    type Page: Serialize + DeserializeOwned + Send;

    fn shard(&self) -> ShardId;

    /// Reads the page at the shard's owner.
    fn read(self, owned: Ownership, rooms: &Rooms)
    -> impl Future<Output = Result<Self::Page, String>> + Send;
}

/// A node's part in exports and previews.
pub(crate) struct Pages {
    pub(crate) node: Node,
    rooms: Arc<Rooms>,
    stop: CancellationToken,
}

impl Pages {
    /// Answers other nodes until it is dropped.
    pub(crate) fn start(node: Node, rooms: Arc<Rooms>, stop: CancellationToken) -> Arc<Self> {
        let pages = Arc::new(Self { node, rooms, stop });
        pages.node.serve_user_exports(Arc::<Self>::downgrade(&pages));
        pages
    }

    /// Gets a page from the shard's owner, whichever node that is.
    pub(crate) async fn fetch<R: PageRequest>(&self, request: &R) -> Result<R::Page, String> {
        let failed = |why: &str| format!("shard {} cannot be read: {why}", request.shard());
        let deadline = Instant::now() + PAGE_TIMEOUT;
        while !self.stop.is_cancelled() {
            let page = match self.node.route(request.shard()) {
                Route::Elsewhere(owner) => {
                    let asked = self.node.ask_user_export(owner.node, encode(R::KIND, request)?, ASK_TIMEOUT);
                    match asked.await {
                        Ok(answer) if answer.first().is_some_and(|kind| *kind != R::KIND) => {
                            return Err(failed(&format!("its owner {} runs another release", owner.node)));
                        }
                        answer => answer.and_then(|answer| decode::<Result<R::Page, String>>(&answer)?),
                    }
                }
                Route::Owned(_) | Route::Electing { .. } => self.read(request.clone()).await,
            };
            if page.is_ok() || Instant::now() >= deadline {
                return page.map_err(|why| failed(&why));
            }
            sleep(RETRY_PAUSE).await;
        }
        Err(failed("the node is stopping"))
    }

    async fn read<R: PageRequest>(&self, request: R) -> Result<R::Page, String> {
        let Route::Owned(owned) = self.node.route(request.shard()) else {
            return Err("it has no owner".to_owned());
        };
        request.read(owned, &self.rooms).await
    }

    async fn serve<R: PageRequest>(&self, request: &[u8]) -> Bytes {
        let page = async { self.read(decode::<R>(request)?).await }.await;
        // The asking node reports an empty answer as unreadable.
        encode(R::KIND, &page).unwrap_or_default()
    }
}

impl BackupHandler for Pages {
    fn answer(&self, request: Bytes) -> BoxFuture<'_, Bytes> {
        Box::pin(async move {
            match request.first().copied() {
                Some(export::Request::KIND) => self.serve::<export::Request>(&request).await,
                Some(preview::Request::KIND) => self.serve::<preview::Request>(&request).await,
                // As in earlier releases, an answer of another kind refuses the request.
                Some(_) | None => Bytes::from_static(&[export::Request::KIND]),
            }
        })
    }
}

fn encode(kind: u8, message: &impl Serialize) -> Result<Bytes, String> {
    let mut bytes = vec![kind];
    postcard::to_extend(message, &mut bytes).map_err(|error| error.to_string())?;
    Ok(bytes.into())
}

/// Skips the kind, which the caller has checked.
fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    postcard::from_bytes(bytes.get(1..).unwrap_or_default())
        .map_err(|error| format!("a node's message is unreadable: {error}"))
}
