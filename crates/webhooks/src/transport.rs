//! Posts requests over HTTP.

use std::error::Error;
use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};
use reqwest::{Client, Response, redirect};
use roomkeeper_tls::{Roots, explain};
use tokio::time::timeout;

use crate::webhook::Endpoint;

/// Longest wait for a response's status, including the time to connect.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Below the 5 s after which Node.js and others close an idle connection: a request sent at that moment would fail.
const IDLE_TIMEOUT: Duration = Duration::from_secs(4);
/// A response's body is read only so that its connection can be reused. Beyond these limits the connection is closed instead.
const BODY_BYTES_MAX: usize = 16 << 10;
const BODY_TIMEOUT: Duration = Duration::from_millis(250);

/// One signed attempt.
#[derive(Debug, Clone)]
pub struct Request {
    /// The header `webhook-id`.
    pub id: String,
    /// The header `webhook-timestamp`.
    pub timestamp_s: u64,
    /// The header `webhook-signature`.
    pub signature: String,
    /// JSON.
    pub body: Bytes,
}

/// Why an attempt failed. Every failure is retried.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// The response's status is not 2xx.
    Status {
        /// The status.
        code: u16,
        /// The header `Retry-After`, if it is a number of seconds.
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

/// Connects directly, whatever proxy the environment names, and follows no redirects.
#[derive(Debug)]
pub struct HttpTransport(Client);

impl HttpTransport {
    /// Blocks while it reads the system's certificate authorities.
    ///
    /// # Errors
    /// The HTTP client cannot be built.
    pub fn new() -> reqwest::Result<Self> {
        http_client().map(Self)
    }
}

/// A client that connects directly and follows no redirects. Blocks while it reads the system's certificate authorities.
///
/// # Errors
/// It cannot be built.
pub fn http_client() -> reqwest::Result<Client> {
    Client::builder()
        .no_proxy()
        .redirect(redirect::Policy::none())
        .connect_timeout(CONNECT_TIMEOUT)
        .pool_idle_timeout(IDLE_TIMEOUT)
        .user_agent(concat!("roomkeeper/", env!("CARGO_PKG_VERSION")))
        .tls_backend_preconfigured(Roots::default().client_config())
        .build()
}

impl Transport for HttpTransport {
    fn post<'a>(&'a self, url: &'a Endpoint, request: Request) -> BoxFuture<'a, Result<(), Failure>> {
        let sending = self
            .0
            .post(url.0.clone())
            .header(CONTENT_TYPE, "application/json")
            .header("webhook-id", request.id)
            .header("webhook-timestamp", request.timestamp_s)
            .header("webhook-signature", request.signature)
            .body(request.body)
            .send();
        Box::pin(async move {
            let response = sending.await.map_err(|error| Failure::Network(describe(&error.without_url())))?;
            let (status, retry_after) = (response.status(), retry_after(&response));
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

/// The header `Retry-After`, if it is a number of seconds.
pub fn retry_after(response: &Response) -> Option<Duration> {
    response.headers().get(RETRY_AFTER)?.to_str().ok()?.parse().ok().map(Duration::from_secs)
}

async fn discard_body(mut response: Response) {
    let mut read = 0;
    while read <= BODY_BYTES_MAX
        && let Ok(Some(chunk)) = response.chunk().await
    {
        read += chunk.len();
    }
}

/// The root cause, such as "cannot connect: Connection refused".
pub fn describe(error: &reqwest::Error) -> String {
    let causes = std::iter::successors(Some(error as &dyn Error), |error| (*error).source());
    let cause = explain(error, "those that the node's system trusts, or SSL_CERT_FILE names")
        .or_else(|| causes.last().map(ToString::to_string))
        .unwrap_or_default();
    format!("{}: {cause}", if error.is_connect() { "cannot connect" } else { "the connection failed" })
}
