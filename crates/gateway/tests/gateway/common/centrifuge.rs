//! A client of Centrifuge's protocol, in JSON.

use std::collections::VecDeque;

use futures::StreamExt;
use jsonwebtoken::{EncodingKey, Header};
use roomkeeper_auth::CentrifugoTokens;
use roomkeeper_gateway::CentrifugeConfig;
use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::Message;

use super::{Client, PATIENCE, Served};

pub(crate) const API_KEY: &str = "the-key";

pub(super) fn config() -> CentrifugeConfig {
    let tokens = CentrifugoTokens { key: Some("k".parse().unwrap()), ..CentrifugoTokens::default() };
    CentrifugeConfig { tokens, api_key: Some(API_KEY.to_owned().into()), ..CentrifugeConfig::default() }
}

pub(crate) struct Centrifuge {
    pub(crate) client: Client,
    unread: VecDeque<Value>,
}

impl Centrifuge {
    /// A token as backends make them for Centrifugo.
    pub(crate) fn token(claims: Value) -> String {
        jsonwebtoken::encode(
            &Header::default(),
            &claims,
            &EncodingKey::from_secret(crate::auth::KEY.as_bytes()).unwrap(),
        )
        .unwrap()
    }

    pub(crate) async fn open(node: &Served) -> Self {
        Self { client: node.client("/connection/websocket").await, unread: VecDeque::new() }
    }

    pub(crate) async fn connect(node: &Served, user: &str) -> Self {
        let mut client = Self::open(node).await;
        client.ok("connect", json!({ "token": Self::token(json!({ "sub": user })) })).await;
        client
    }

    /// The next message, or the close code.
    pub(crate) async fn next(&mut self) -> Result<Value, u16> {
        while self.unread.is_empty() {
            match tokio::time::timeout(PATIENCE, self.client.socket.next()).await.unwrap().unwrap().unwrap() {
                Message::Text(text) => {
                    self.unread.extend(text.split('\n').map(|line| line.parse::<Value>().unwrap()))
                }
                Message::Close(close) => return Err(close.unwrap().code.into()),
                _ => {}
            }
        }
        Ok(self.unread.pop_front().unwrap())
    }

    /// The result or the error of a command, before which nothing is pushed.
    pub(crate) async fn call(&mut self, method: &str, fields: Value) -> Result<Value, Value> {
        let id = self.client.send(method, fields).await;
        let reply = self.next().await.unwrap();
        assert_eq!(reply["id"], id, "{reply}");
        reply.get(method).cloned().ok_or_else(|| reply["error"].clone())
    }

    pub(crate) async fn ok(&mut self, method: &str, fields: Value) -> Value {
        self.call(method, fields).await.unwrap()
    }

    pub(crate) async fn code(&mut self, method: &str, fields: Value) -> Value {
        self.call(method, fields).await.unwrap_err()["code"].take()
    }

    /// The next push, which is of this kind.
    pub(crate) async fn push(&mut self, kind: &str) -> Value {
        let message = self.next().await.unwrap();
        message["push"].get(kind).cloned().unwrap_or_else(|| panic!("{message}"))
    }
}
