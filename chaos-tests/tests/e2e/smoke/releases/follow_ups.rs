//! Requests that continue an archive's threads, streams, restored lives, tickets, sessions, conversations and uploads, and that meet
//! its checks, limits and retired keys. Releases before format 4 have none.
//!
//! `record-release/release_format*.py` wrote them, and checked that the release gives these answers when it opens the same archive.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Instant;

use chaos_tests::probe::http;
use reqwest::{Client, Response};
use serde::Deserialize;
use serde_json::Value;
use tokio::time::sleep;

use super::{LIMIT, Opened, PAUSE, contains};

/// A request that is safe to repeat.
#[derive(Deserialize)]
pub(super) struct FollowUp {
    method: String,
    path: String,
    headers: BTreeMap<String, String>,
    body: String,
    /// Fields that the answer must have. The answer of an event stream is its first item.
    answer: Value,
}

impl FollowUp {
    /// A search's page may end after 100 ms, so the answer to a search has the hits of all its pages.
    async fn ask(&self, client: &Client, node: SocketAddr) -> Value {
        let mut answer = self.send(client, node, &self.body).await;
        while answer["hits"].is_array() && answer["next"].is_string() {
            let mut body: Value = serde_json::from_str(&self.body).unwrap();
            body["after"] = answer["next"].take();
            let mut hits = answer["hits"].as_array().unwrap().clone();
            answer = self.send(client, node, &body.to_string()).await;
            hits.extend_from_slice(answer["hits"].as_array().unwrap_or_else(|| panic!("{answer}")));
            answer["hits"] = hits.into();
        }
        answer
    }

    /// Repeats the request until its result is known.
    async fn send(&self, client: &Client, node: SocketAddr, body: &str) -> Value {
        let begun = Instant::now();
        loop {
            let url = format!("http://{node}{}", self.path);
            let mut request = client.request(self.method.parse().unwrap(), url).body(body.to_owned());
            for (name, value) in &self.headers {
                request = request.header(name, value);
            }
            let answer = read_answer(request.send().await.unwrap()).await;
            let is_unknown = matches!(answer["error"]["code"].as_str(), Some("unavailable" | "timeout"));
            if !is_unknown || begun.elapsed() > LIMIT {
                return answer;
            }
            sleep(PAUSE).await;
        }
    }
}

/// Sends the requests in order, to each node in turn.
pub(super) async fn check(opened: &Opened) {
    let client = http().timeout(LIMIT).build().unwrap();
    for (follow_up, node) in opened.stored.follow_ups.iter().zip(opened.addresses.iter().cycle()) {
        let answer = follow_up.ask(&client, node.client).await;
        let FollowUp { method, path, answer: fields, .. } = follow_up;
        assert!(contains(&answer, fields), "{}: {method} {path}: {answer} lacks {fields}", opened.name);
    }
}

/// Reads a body of JSON or text, or an event stream up to its first item.
async fn read_answer(mut response: Response) -> Value {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.unwrap() {
        body.extend_from_slice(&chunk);
        if let Some(item) = first_item(&String::from_utf8_lossy(&body)) {
            return item;
        }
    }
    serde_json::from_slice(&body).unwrap_or_else(|_| String::from_utf8_lossy(&body).into())
}

fn first_item(events: &str) -> Option<Value> {
    events
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line.strip_prefix("data:")?).ok())
        .find(|data| data.get("offset").is_some())
}
