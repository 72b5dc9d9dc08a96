//! Finds the service that an app names, and posts to it.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt};
use reqwest::Client;
use reqwest::header::CONTENT_TYPE;
use roomkeeper_apps::{PostError, Response, Service, Services};
use roomkeeper_cluster::{Node, RecordTable};
use roomkeeper_types::{AppName, MessageId};
use roomkeeper_webhooks::{describe, http_client, retry_after};
use tokio::sync::OnceCell;
use tokio::task::spawn_blocking;

use crate::definition::Definition;

/// The cluster's services, as this node knows them.
pub struct Directory {
    node: Node,
    client: LazyClient,
}

impl Directory {
    /// Follows the node's records.
    #[must_use]
    pub fn new(node: Node) -> Self {
        Self { node, client: LazyClient::default() }
    }
}

impl Services for Directory {
    fn find(&self, app: &AppName, name: &str) -> Result<Arc<dyn Service>, String> {
        let record = self.node.records().borrow().get(&(RecordTable::Services, name.to_owned())).cloned();
        let record = record.ok_or("there is no such service: `roomkeeper service add` adds one")?;
        let definition = Definition::decode(&record)?;
        if definition.apps.as_ref().is_some_and(|apps| !apps.contains(app)) {
            return Err(format!("the service's --apps do not include {app}"));
        }
        Ok(Arc::new(HttpService { definition, client: self.client.clone() }))
    }
}

/// An HTTP client that is built for the first request, because that reads the system's certificate authorities.
#[derive(Debug, Clone, Default)]
pub struct LazyClient(Arc<OnceCell<Client>>);

impl LazyClient {
    async fn get(&self) -> Result<&Client, String> {
        let build = async || {
            let built = spawn_blocking(http_client).await.map_err(|error| error.to_string())?;
            built.map_err(|error| format!("there is no HTTP client: {error}"))
        };
        self.0.get_or_try_init(build).await
    }
}

/// A service behind a URL.
#[derive(Debug)]
pub struct HttpService {
    /// Its URL and headers.
    pub definition: Definition,
    /// Shared by all services.
    pub client: LazyClient,
}

impl Service for HttpService {
    fn post(&self, key: MessageId, json: Bytes) -> BoxFuture<'_, Result<Response, PostError>> {
        Box::pin(async move {
            let client = self.client.get().await.map_err(PostError::Unsent)?;
            let request = client
                .post(self.definition.url.0.clone())
                .header(CONTENT_TYPE, "application/json")
                .header("idempotency-key", key.to_string())
                .headers(self.definition.header_map().map_err(PostError::Unsent)?)
                .body(json);
            let response = request.send().await.map_err(|error| {
                let kind = if error.is_connect() { PostError::Unsent } else { PostError::Unanswered };
                kind(describe(&error.without_url()))
            })?;
            let kind = response.headers().get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
            Ok(Response {
                status: response.status().as_u16(),
                retry_after: retry_after(&response),
                is_event_stream: kind
                    .is_some_and(|kind| kind.to_lowercase().starts_with("text/event-stream")),
                body: response.bytes_stream().map_err(|error| describe(&error.without_url())).boxed(),
            })
        })
    }
}
