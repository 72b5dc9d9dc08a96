//! Services in memory: the test receives each request, and answers it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::channel::{mpsc, oneshot};
use futures::future::BoxFuture;
use roomkeeper_apps::{PostError, Response, Service, Services};
use roomkeeper_telemetry::{Job, JobKind, JobRegistry};
use roomkeeper_types::{AppName, MessageId};
use serde_json::Value;

/// Has every service except `missing`.
#[derive(Clone)]
pub(super) struct FakeServices(pub(super) mpsc::UnboundedSender<Posted>, pub(super) JobRegistry);

/// A request that waits for its response.
pub(crate) struct Posted {
    pub(crate) key: String,
    pub(crate) json: Value,
    respond: oneshot::Sender<Result<Response, PostError>>,
}

/// The body of a response. Dropping it ends the body.
pub(crate) struct Body(mpsc::UnboundedSender<Result<Bytes, String>>);

impl Services for FakeServices {
    fn job(&self, name: &str) -> Job {
        self.1.job(JobKind::Call, name)
    }

    fn find(&self, _: &AppName, name: &str) -> Result<Arc<dyn Service>, String> {
        if name == "missing" {
            Err("there is no such service".to_owned())
        } else {
            Ok(Arc::new(self.clone()))
        }
    }
}

impl Service for FakeServices {
    fn post(&self, key: MessageId, json: Bytes) -> BoxFuture<'_, Result<Response, PostError>> {
        let (respond, response) = oneshot::channel();
        let posted = Posted { key: key.to_string(), json: serde_json::from_slice(&json).unwrap(), respond };
        self.0.unbounded_send(posted).unwrap();
        Box::pin(async { response.await.unwrap_or_else(|_| Err(PostError::Unanswered("reset".to_owned()))) })
    }
}

impl Posted {
    pub(crate) fn begin(self, status: u16, is_event_stream: bool, retry_after: Option<Duration>) -> Body {
        let (chunks, body) = mpsc::unbounded();
        // The node may have given up.
        drop(self.respond.send(Ok(Response { status, retry_after, is_event_stream, body: body.boxed() })));
        Body(chunks)
    }

    pub(crate) fn answer(self, status: u16, body: &str) {
        self.begin(status, false, None).write(body);
    }

    pub(crate) fn refuse_connection(self) {
        drop(self.respond.send(Err(PostError::Unsent("refused".to_owned()))));
    }
}

impl Body {
    pub(crate) fn write(&self, chunk: impl AsRef<[u8]>) {
        drop(self.0.unbounded_send(Ok(Bytes::copy_from_slice(chunk.as_ref()))));
    }

    /// Whether the node has ended the request.
    pub(crate) fn is_closed(&self) -> bool {
        self.0.is_closed()
    }
}
