//! Posts requests over HTTP.

use std::fmt;
use std::time::Duration;

use futures::future::BoxFuture;
use reqwest::Response;
pub use roomkeeper_outbound::SignedRequest as Request;
use roomkeeper_outbound::retry::retry_after;
use roomkeeper_outbound::{Client, Endpoint, describe};
use tokio::time::timeout;

/// Longest wait for a response's status, including the time to connect.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// A response's body is read only so that its connection can be reused. Beyond these limits the connection is closed instead.
const BODY_BYTES_MAX: usize = 16 << 10;
const BODY_TIMEOUT: Duration = Duration::from_millis(250);

/// Why an attempt failed. Every failure is retried.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// The response's status is not 2xx.
    Status {
        /// The status.
        code: u16,
        /// The header `Retry-After`.
        retry_after: Option<Duration>,
    },
    /// No status arrived in time.
    Timeout,
    /// The connection failed.
    Network(String),
    /// This node could not read the room or store the cursor.
    Storage(String),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Status { code: code @ 300..400, .. } => {
                write!(f, "status {code}: redirects are not followed, so use the final URL")
            }
            Self::Status { code, .. } => write!(f, "status {code}"),
            Self::Timeout => write!(f, "no response within {} s", REQUEST_TIMEOUT.as_secs()),
            Self::Network(why) | Self::Storage(why) => f.write_str(why),
        }
    }
}

/// Carries requests to receivers. Tests replace it, so that they can pause the clock.
pub trait Transport: Send + Sync + 'static {
    /// Succeeds on a status of 2xx. The caller enforces the timeout.
    fn post<'a>(&'a self, url: &'a Endpoint, request: Request) -> BoxFuture<'a, Result<(), Failure>>;
}

impl Transport for Client {
    fn post<'a>(&'a self, url: &'a Endpoint, request: Request) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let sending = request.attach_to(self.post(url).await.map_err(Failure::Network)?).send();
            let response = sending.await.map_err(|error| Failure::Network(describe(&error.without_url())))?;
            let (status, retry_after) = (response.status(), retry_after(response.headers()));
            // The status decides, whatever happens to the body.
            let _ = timeout(BODY_TIMEOUT, discard_body(response)).await;
            if status.is_success() {
                Ok(())
            } else {
                Err(Failure::Status { code: status.as_u16(), retry_after })
            }
        })
    }
}

/// Sends nothing, so the backlog stays and the webhook's last error says why.
pub(crate) struct Paused(pub(crate) &'static str);

impl Transport for Paused {
    fn post<'a>(&'a self, _: &'a Endpoint, _: Request) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async { Err(Failure::Network(self.0.to_owned())) })
    }
}

async fn discard_body(mut response: Response) {
    let mut read = 0;
    while read <= BODY_BYTES_MAX
        && let Ok(Some(chunk)) = response.chunk().await
    {
        read += chunk.len();
    }
}
