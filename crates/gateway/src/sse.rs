//! The format of server-sent events.

use std::fmt::Display;
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::{Stream, StreamExt};
use http::HeaderValue;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use roomkeeper_protocol::append_json_line;

pub(crate) const MEDIA_TYPE: &str = "text/event-stream";
/// Keeps proxies from closing an idle stream.
pub(crate) const COMMENT: Bytes = Bytes::from_static(b":\n\n");
pub(crate) const COMMENT_INTERVAL: Duration = Duration::from_secs(15);

/// Some events, as text.
#[derive(Default)]
pub(crate) struct Events(Vec<u8>);

impl Events {
    /// Adds a field to the next event. The value is never a user's text.
    pub(crate) fn field(&mut self, name: &str, value: impl Display) -> &mut Self {
        self.0.extend(format!("{name}: {value}\n").as_bytes());
        self
    }

    /// Ends the event with its data.
    pub(crate) fn data(&mut self, json: &[u8]) {
        self.0.extend(b"data: ");
        append_json_line(&mut self.0, json);
        self.0.push(b'\n');
    }
}

impl AsRef<[u8]> for Events {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl From<Events> for Bytes {
    fn from(events: Events) -> Self {
        events.0.into()
    }
}

/// A response with all its events.
pub(crate) fn whole(events: impl Into<Bytes>) -> Response {
    response(events.into().into())
}

/// A response whose events are still to come.
pub(crate) fn streamed(chunks: impl Stream<Item = Bytes> + Send + 'static) -> Response {
    response(Body::from_stream(chunks.map(Ok::<_, !>)))
}

fn response(body: Body) -> Response {
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
    // Proxies must neither compress nor buffer the events.
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache, no-transform"));
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}
