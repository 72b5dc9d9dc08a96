//! Sends the requests that `object_store` has signed. A request may take any time while its bytes move.

use std::error::Error as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream;
use http_body_util::BodyExt;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use reqwest::header::{CONTENT_LENGTH, HeaderValue};
use reqwest::{Body, Response};
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::s3::{Unavailable, servers_words};

/// The progress of a request's body is measured in steps of this size.
const STEP_BYTES: usize = 64 << 10;
/// Sockets and proxies may buffer a whole body, which then moves unseen. It gets the time that all bodies on the line need at this rate.
const UNSEEN_BYTES_PER_S: usize = 128 << 10;
/// The most memory that a response gets before its bytes arrive.
const RESERVED_BYTES_MAX: u64 = 8 << 20;

#[derive(Debug, Clone)]
pub(crate) struct Transport {
    pub(crate) http: reqwest::Client,
    pub(crate) silence_max: Duration,
    /// The bodies of the unanswered requests, which share the line.
    pub(crate) sending_bytes: Arc<AtomicUsize>,
}

/// Counts a request's body until it is dropped.
struct Sending<'t> {
    bytes: usize,
    all_bytes: &'t AtomicUsize,
}

impl<'t> Sending<'t> {
    fn begin(bytes: usize, all_bytes: &'t AtomicUsize) -> Self {
        all_bytes.fetch_add(bytes, Ordering::Relaxed);
        Self { bytes, all_bytes }
    }

    /// Resolves when the request has made no progress for too long, with that time.
    async fn stalled(&self, progress: &Notify, silence_max: Duration) -> Duration {
        loop {
            while timeout(silence_max, progress.notified()).await.is_ok() {}
            let unseen = if self.bytes > STEP_BYTES { self.all_bytes.load(Ordering::Relaxed) } else { 0 };
            let allowance = Duration::from_secs((unseen / UNSEEN_BYTES_PER_S) as u64);
            if timeout(allowance, progress.notified()).await.is_err() {
                return silence_max + allowance;
            }
        }
    }
}

impl Drop for Sending<'_> {
    fn drop(&mut self) {
        self.all_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Transport {
    async fn send(&self, request: HttpRequest) -> Result<Response, HttpError> {
        let (mut head, body) = request.into_parts();
        let bytes = body.collect().await?.to_bytes();
        let sending = Sending::begin(bytes.len(), &self.sending_bytes);
        let progress = Arc::new(Notify::new());
        let body = if bytes.len() <= STEP_BYTES {
            Body::from(bytes)
        } else {
            head.headers.insert(CONTENT_LENGTH, HeaderValue::from(bytes.len()));
            in_steps(bytes, progress.clone())
        };
        let request = self.http.request(head.method, head.uri.to_string()).headers(head.headers).body(body);
        tokio::select! {
            biased;
            response = request.send() => response.map_err(classify),
            time = sending.stalled(&progress, self.silence_max) => Err(silent(time)),
        }
    }
}

/// Notifies `progress` whenever the connection takes a step.
fn in_steps(bytes: Bytes, progress: Arc<Notify>) -> Body {
    let steps = (0..bytes.len()).step_by(STEP_BYTES).map(move |start| {
        progress.notify_one();
        Ok::<Bytes, !>(bytes.slice(start..bytes.len().min(start + STEP_BYTES)))
    });
    Body::wrap_stream(stream::iter(steps))
}

async fn read_body(mut response: Response, silence_max: Duration) -> Result<Bytes, HttpError> {
    let mut body: Vec<u8> =
        Vec::with_capacity(response.content_length().unwrap_or(0).min(RESERVED_BYTES_MAX) as usize);
    loop {
        let chunk = timeout(silence_max, response.chunk()).await.map_err(|_| silent(silence_max))?;
        match chunk.map_err(classify)? {
            Some(chunk) => body.extend_from_slice(&chunk),
            None => return Ok(body.into()),
        }
    }
}

fn silent(time: Duration) -> HttpError {
    let cause = Unavailable::Unreachable(format!("it was silent for {} s", time.as_secs()));
    HttpError::new(HttpErrorKind::Timeout, cause)
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Transport {
    /// Reads the whole response, so that one that breaks off is retried.
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let answer = self.send(request).await?;
        let status = answer.status();
        let headers = answer.headers().clone();
        let body = read_body(answer, self.silence_max).await?;
        if !status.is_success() {
            let words =
                servers_words(&String::from_utf8_lossy(&body)).unwrap_or_else(|| format!("status {status}"));
            // 501 and 507 will not pass. S3 reports a stalled upload as 400.
            if matches!(status.as_u16(), 408 | 429 | 500 | 502..=504 | 520..)
                || words.starts_with("RequestTimeout:")
            {
                return Err(HttpError::new(HttpErrorKind::Request, Unavailable::Busy(words)));
            }
        }
        let mut response = HttpResponse::new(body.into());
        (*response.status_mut(), *response.headers_mut()) = (status, headers);
        Ok(response)
    }
}

/// Keeps the innermost cause, such as "connection refused".
fn classify(error: reqwest::Error) -> HttpError {
    // The URL of a request to STS contains the token.
    let error = error.without_url();
    let kind = match &error {
        _ if error.is_builder() => return HttpError::new(HttpErrorKind::Unknown, error),
        error if error.is_connect() => HttpErrorKind::Connect,
        error if error.is_timeout() => HttpErrorKind::Timeout,
        _ => HttpErrorKind::Interrupted,
    };
    let cause = std::iter::successors(error.source(), |cause| (*cause).source()).last();
    HttpError::new(
        kind,
        Unavailable::Unreachable(cause.map_or_else(|| error.to_string(), ToString::to_string)),
    )
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn write_gets_the_time_of_all_writes_that_share_its_line() {
        let all_bytes = AtomicUsize::new(0);
        let seconds = async |bytes| {
            Sending::begin(bytes, &all_bytes).stalled(&Notify::new(), Duration::from_secs(15)).await.as_secs()
        };
        let others = Sending::begin(7 << 20, &all_bytes);
        assert_eq!(seconds(1 << 20).await, 79);
        assert_eq!(seconds(0).await, 15);
        drop(others);
        assert_eq!(seconds(1 << 20).await, 23);
    }

    #[tokio::test(start_paused = true)]
    async fn response_may_be_slow_but_not_silent() {
        let read = |pause_s: u64| {
            let chunks = stream::iter(0..100).then(move |_| async move {
                tokio::time::sleep(Duration::from_secs(pause_s)).await;
                Ok::<_, !>("x")
            });
            let response = HttpResponse::new(Bytes::new().into()).map(|_| Body::wrap_stream(chunks));
            read_body(response.into(), Duration::from_secs(15))
        };
        assert_eq!(read(14).await.unwrap().len(), 100);
        assert!(read(16).await.unwrap_err().to_string().contains("silent for 15 s"));
    }
}
