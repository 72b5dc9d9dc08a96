//! Clients of server-sent events, and of the whole protocol over plain HTTP.

use http::{Method, Response};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde_json::{Value, json};

use super::{PATIENCE, Rest, Served};

pub(crate) struct Events {
    body: Incoming,
    unread: String,
}

#[derive(Debug, Default)]
pub(crate) struct Event {
    pub(crate) name: String,
    pub(crate) id: String,
    pub(crate) data: Value,
}

impl Events {
    pub(crate) async fn open(rest: Rest, path: &str) -> Self {
        Self::of(rest.with("accept", "text/event-stream").begin(Method::GET, path, "").await)
    }

    pub(crate) fn of(response: Response<Incoming>) -> Self {
        assert_eq!(response.headers()["content-type"], "text/event-stream", "{response:?}");
        Self { body: response.into_body(), unread: String::new() }
    }

    /// The next event, or the end of the response.
    pub(crate) async fn next(&mut self) -> Option<Event> {
        let mut event = Event::default();
        loop {
            let Some(end) = self.unread.find(['\r', '\n']) else {
                let frame = tokio::time::timeout(PATIENCE, self.body.frame()).await.unwrap()?.unwrap();
                self.unread += std::str::from_utf8(frame.data_ref().unwrap()).unwrap();
                continue;
            };
            let line: String = self.unread.drain(..=end).collect();
            match line.trim_end().split_once(": ") {
                Some(("event", name)) => event.name = name.to_owned(),
                Some(("id", id)) => event.id = id.to_owned(),
                Some(("data", data)) => {
                    event.data = serde_json::from_str(data).unwrap_or_else(|_| data.into())
                }
                None if !event.data.is_null() => return Some(event),
                _ => {}
            }
        }
    }

    /// The next event, which has this name.
    pub(crate) async fn expect(&mut self, name: &str) -> Event {
        let event = self.next().await.expect("the stream has ended");
        assert_eq!(event.name, name, "{event:?}");
        event
    }

    /// The code of the failure that ends the stream now.
    pub(crate) async fn failure(mut self) -> Value {
        let failure = self.expect("failure").await;
        assert_eq!(failure.id, "end");
        assert!(self.next().await.is_none());
        failure.data["error"]["code"].clone()
    }
}

pub(crate) struct Fallback {
    pub(crate) key: String,
    /// Has the connection's key.
    pub(crate) rest: Rest,
    pub(crate) events: Events,
    sent: u64,
    received: u64,
}

impl Fallback {
    /// A connection at `node`, whose later requests go to `via`.
    pub(crate) async fn open(node: &Served, via: &Served, hello: Value, polls: bool) -> Self {
        let hello = json!({ "id": 1, "hello": hello }).to_string();
        let mut events = Events::of(
            node.rest().begin(Method::POST, &format!("/v1/connection?poll={polls}"), &hello).await,
        );
        let key = events.expect("key").await.data;
        assert!(events.expect("").await.data["ok"].is_object());
        Self {
            key: key.as_str().unwrap().to_owned(),
            rest: via.rest().with("roomkeeper-connection", key.as_str().unwrap()),
            events,
            sent: 0,
            received: 1,
        }
    }

    pub(crate) async fn send(&mut self, body: &str) {
        self.sent += 1;
        let answer =
            self.rest.send(Method::POST, &format!("/v1/connection/send?seq={}", self.sent), body).await;
        assert_eq!(answer.status, 204, "{answer:?}");
    }

    pub(crate) async fn frame(&mut self) -> Value {
        loop {
            if let Some(event) = self.events.next().await {
                self.received += 1;
                assert_eq!(event.id, self.received.to_string(), "{event:?}");
                return event.data;
            }
            let path = format!("/v1/connection/poll?after={}", self.received);
            self.events = Events::of(self.rest.begin(Method::POST, &path, "").await);
        }
    }

    pub(crate) async fn call(&mut self, command: &str, fields: Value) -> Result<Value, Value> {
        self.send(&json!({ "id": 2, command: fields }).to_string()).await;
        super::ws::outcome(self.frame().await)
    }
}
