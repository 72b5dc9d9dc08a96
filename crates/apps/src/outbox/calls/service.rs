//! Services, as calls see them. The crate `services` stores them and speaks HTTP.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use roomkeeper_telemetry::Job;
use roomkeeper_types::{AppName, MessageId};

/// The services that operators have added. Errors go to the app's log, so they must not contain credentials.
pub trait Services: Send + Sync + 'static {
    /// The service of this name.
    ///
    /// # Errors
    /// There is none, or the app may not call it.
    fn find(&self, app: &AppName, name: &str) -> Result<Arc<dyn Service>, String>;

    /// Resolves when calls may be sent. A restored cluster may wait for its operator.
    fn resumed(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Takes the reports on calls to a service of this name, whether or not it exists.
    fn job(&self, name: &str) -> Job;
}

/// One service.
pub trait Service: Send + Sync {
    /// Posts JSON with this idempotency key. The caller enforces timeouts, and bounds what it reads.
    fn post(&self, key: MessageId, json: Bytes) -> BoxFuture<'_, Result<Response, PostError>>;
}

/// A response whose head has arrived. Dropping it ends the request.
pub struct Response {
    /// The HTTP status.
    pub status: u16,
    /// The header `Retry-After`.
    pub retry_after: Option<Duration>,
    /// Whether the body consists of server-sent events.
    pub is_event_stream: bool,
    /// The body's chunks, or why it broke off.
    pub body: BoxStream<'static, Result<Bytes, String>>,
}

/// Why no response began.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PostError {
    /// The service did not receive the request.
    Unsent(String),
    /// The service may have received it.
    Unanswered(String),
}
