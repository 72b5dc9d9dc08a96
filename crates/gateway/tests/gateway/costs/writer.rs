//! Fills the room `a` with what makes commands expensive.

use std::time::Duration;

use serde_json::{Value, json};

use crate::common::{Client, Served, uuid};
use crate::files::{User, photo};

/// The size of the longest string that a message may have, about.
pub(super) const LARGE: usize = 65_000;

/// A message with a string of this size, and further fields.
pub(super) fn message(bytes: usize, mut fields: Value) -> Value {
    fields["id"] = uuid().into();
    fields["data"] = "x".repeat(bytes).into();
    fields
}

pub(super) fn messages(count: usize, bytes: usize, fields: &Value) -> Vec<Value> {
    (0..count).map(|_| message(bytes, fields.clone())).collect()
}

fn ids(messages: &[Value]) -> Vec<Value> {
    messages.iter().map(|message| message["id"].clone()).collect()
}

pub(super) struct Writer {
    pub(super) client: Client,
    uploader: User,
}

impl Writer {
    /// It resumes a session, so that its heartbeats fetch older messages.
    pub(super) async fn new(node: &Served, user: &str) -> Self {
        let mut client = node.client("/v1/ws").await;
        client.ok("hello", json!({ "user": user, "session": "earlier" })).await;
        let mut uploader = User::named(&node.url, user);
        uploader.room = "a";
        Self { client, uploader }
    }

    pub(super) async fn create(&mut self, options: Value) {
        self.client.ok("create", json!({ "room": "a", "options": options })).await;
    }

    /// Publishes messages, and returns their ids.
    pub(super) async fn fill(&mut self, count: usize, bytes: usize, fields: Value) -> Vec<Value> {
        let messages = messages(count, bytes, &fields);
        for batch in messages.chunks((1_000_000 / (bytes + 150)).min(1_000)) {
            self.client.ok("publish", json!({ "room": "a", "messages": batch })).await;
        }
        ids(&messages)
    }

    /// Publishes a stream with parts of this size, and returns its id.
    pub(super) async fn stream(&mut self, parts: usize, bytes: usize) -> Value {
        let stream = self.fill(1, 1, json!({ "stream": "open" })).await.remove(0);
        self.fill(parts, bytes, json!({ "stream": "part", "ref": stream })).await;
        stream
    }

    /// Publishes the largest stream that a page can have, and returns its id.
    pub(super) async fn largest_stream(&mut self) -> Value {
        let stream = self.fill(1, LARGE, json!({ "stream": "open" })).await.remove(0);
        self.fill(4_096, 230, json!({ "stream": "part", "ref": stream })).await;
        self.fill(1, LARGE, json!({ "stream": "end", "ref": stream })).await;
        self.fill(100, 480, json!({ "unread": false, "ref": stream })).await;
        stream
    }

    /// Publishes so many large messages with ten files each, and returns the files' ids.
    pub(super) async fn send_files(&mut self, messages: usize) -> Vec<String> {
        let mut ids = Vec::new();
        for _ in 0..10 * messages {
            ids.push(self.uploader.upload("").await);
        }
        for chunk in ids.chunks(10) {
            let files: Vec<Value> = chunk.iter().map(|id| photo(id, 0)).collect();
            self.fill(1, LARGE - 2_000, json!({ "files": files })).await;
        }
        ids
    }

    /// Holds a frame full of messages, and returns their ids.
    pub(super) async fn hold(&mut self, count: usize) -> Vec<Value> {
        let messages = messages(count, 980_000 / count - 60, &json!({}));
        self.client.ok("publish", json!({ "room": "a", "hold_ms": 86_400_000, "messages": messages })).await;
        ids(&messages)
    }

    /// Sends commands without waiting for each reply.
    pub(super) async fn pipeline(&mut self, command: &str, all: Vec<Value>) {
        for fields in &all {
            self.client.send(command, fields.clone()).await;
        }
        for _ in all {
            let reply = self.client.reply().await;
            assert!(reply["error"].is_null(), "{reply}");
        }
    }

    /// The pushes until the node has nothing more to send.
    pub(super) async fn pushes(&mut self) -> Vec<Value> {
        let mut pushes = Vec::new();
        while !self.client.is_quiet_for(Duration::from_millis(50)).await {
            pushes.extend(self.client.so_far());
        }
        pushes
    }
}
