//! Finds the service that an app names, and posts to it.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt};
use reqwest::header::CONTENT_TYPE;
use roomkeeper_apps::{PostError, Response, Service, Services};
use roomkeeper_cluster::{Clock, Job, JobKind, Node, RecordTable, pause};
use roomkeeper_outbound::retry::retry_after;
use roomkeeper_outbound::{Client, Secret, SignedRequest, describe};
use roomkeeper_types::{AppName, MessageId};

use crate::definition::Definition;

/// The cluster's services, as this node knows them.
pub struct Directory {
    node: Node,
    client: Client,
}

impl Directory {
    /// Follows the node's records.
    #[must_use]
    pub fn new(node: Node, client: Client) -> Self {
        Self { node, client }
    }
}

/// After each change of the services, drops the statuses of removed ones, and that of calls to missing ones.
pub async fn forget_removed(node: Node) {
    let mut changes = node.watch_records(&[RecordTable::Services]);
    while let Some(records) = changes.next_change().await {
        let exists = |name: &str| records.contains_key(&(RecordTable::Services, name.to_owned()));
        node.jobs().retain(JobKind::Call, exists);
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
        Ok(Arc::new(HttpService { definition, client: self.client.clone(), signer: None }))
    }

    fn resumed(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            // `self` holds the sender, so the wait cannot fail.
            drop(self.node.records().wait_for(|records| pause::reason_to_wait(records).is_none()).await);
        })
    }

    fn job(&self, name: &str) -> Job {
        // An app can name any number of missing services.
        let exists = self.node.records().borrow().contains_key(&(RecordTable::Services, name.to_owned()));
        self.node.jobs().job(JobKind::Call, if exists { name } else { "" })
    }
}

/// A service behind a URL.
pub struct HttpService {
    /// Its URL and headers.
    pub definition: Definition,
    /// Shared by all services.
    pub client: Client,
    /// `None`: requests are not signed.
    pub signer: Option<Signer>,
}

/// Signs the requests of a check.
pub struct Signer {
    /// The check's secret.
    pub secret: Secret,
    /// The cluster's time.
    pub clock: Clock,
}

impl Service for HttpService {
    fn post(&self, key: MessageId, json: Bytes) -> BoxFuture<'_, Result<Response, PostError>> {
        Box::pin(async move {
            let request = self
                .client
                .post(&self.definition.url)
                .await
                .map_err(PostError::Unsent)?
                .header("idempotency-key", key.to_string())
                .headers(self.definition.header_map().map_err(PostError::Unsent)?);
            let request = match &self.signer {
                Some(Signer { secret, clock }) => {
                    SignedRequest::new([secret], format!("msg_{key}"), clock.now().millis(), json)
                        .attach_to(request)
                }
                None => request.body(json),
            };
            let response = request.send().await.map_err(|error| {
                let kind = if error.is_connect() { PostError::Unsent } else { PostError::Unanswered };
                kind(describe(&error.without_url()))
            })?;
            let kind = response.headers().get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
            Ok(Response {
                status: response.status().as_u16(),
                retry_after: retry_after(response.headers()),
                is_event_stream: kind
                    .is_some_and(|kind| kind.to_lowercase().starts_with("text/event-stream")),
                body: response.bytes_stream().map_err(|error| describe(&error.without_url())).boxed(),
            })
        })
    }
}
