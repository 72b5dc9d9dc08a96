//! A connection that carries the protocol's JSON frames: a multiplexed socket, or the HTTP fallback.

use std::collections::VecDeque;

use anyhow::{Context, Result, bail, ensure};
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::Reader;
use super::sse::{self, Chunk, EventStream};
use super::wire::parse;
use crate::history::readers::Transport;
use crate::probe::{Socket, socket_url};

/// Its users have one command in flight at most, so all commands have this id.
const COMMAND_ID: u32 = 1;

pub(super) enum Frames {
    Socket(Box<Socket>),
    Fallback(Box<Fallback>),
}

impl Frames {
    /// Connects, and waits for the reply to `hello`.
    pub(super) async fn open(reader: &Reader, transport: Transport, url: &str) -> Result<Self> {
        let hello = json!({ "id": COMMAND_ID, "hello": { "token": reader.token } }).to_string();
        let mut frames = match transport {
            Transport::Socket => {
                let mut socket = Socket::open(&socket_url(url, "/v1/ws"), &[]).await?;
                socket.send_text(&hello).await?;
                Self::Socket(Box::new(socket))
            }
            Transport::Stream | Transport::Polling => {
                let is_polling = transport == Transport::Polling;
                Self::Fallback(Box::new(Fallback::open(&reader.http, url, is_polling, hello).await?))
            }
            Transport::Events | Transport::Centrifuge => bail!("{transport:?} carries no frames"),
        };
        let reply = frames.next().await?;
        ensure!(reply.get("ok").is_some(), "hello was refused: {reply}");
        Ok(frames)
    }

    pub(super) async fn send(&mut self, command: &str, fields: Value) -> Result<()> {
        let frame = json!({ "id": COMMAND_ID, command: fields }).to_string();
        match self {
            Self::Socket(socket) => socket.send_text(&frame).await,
            Self::Fallback(fallback) => fallback.send(frame).await,
        }
    }

    /// The next reply or push. The end of the connection is an error.
    pub(super) async fn next(&mut self) -> Result<Value> {
        match self {
            Self::Socket(socket) => socket.frame().await,
            Self::Fallback(fallback) => fallback.next().await,
        }
    }

    /// Without this, a node keeps a polling connection for 30 s.
    pub(super) async fn close(self) -> Result<()> {
        if let Self::Fallback(fallback) = self {
            sse::send(fallback.with_key(fallback.http.delete(&fallback.url))).await?;
        }
        Ok(())
    }
}

pub(super) struct Fallback {
    http: reqwest::Client,
    url: String,
    is_polling: bool,
    key: String,
    response: EventStream,
    /// The number of `send` requests so far.
    sends: u64,
    /// The id of the last frame.
    after: String,
    /// Frames that have arrived, and then perhaps the reason why the connection closed.
    unread: VecDeque<Result<Value>>,
}

impl Fallback {
    async fn open(http: &reqwest::Client, node: &str, is_polling: bool, hello: String) -> Result<Self> {
        let url = format!("{node}/v1/connection");
        let request = http.post(&url).query(&[("poll", is_polling)]).body(hello);
        Ok(Self {
            http: http.clone(),
            url,
            is_polling,
            key: String::new(),
            response: EventStream::open(request).await?,
            sends: 0,
            after: String::new(),
            unread: VecDeque::new(),
        })
    }

    async fn send(&mut self, frames: String) -> Result<()> {
        self.sends += 1;
        let request = self.http.post(format!("{}/send?seq={}", self.url, self.sends)).body(frames);
        sse::send(self.with_key(request)).await.map(drop)
    }

    async fn next(&mut self) -> Result<Value> {
        loop {
            if let Some(frame) = self.unread.pop_front() {
                return frame;
            }
            let chunk = self.response.next().await?;
            if chunk.is_none() && self.is_polling {
                let request = self.http.post(format!("{}/poll?after={}", self.url, self.after));
                self.response = EventStream::open(self.with_key(request)).await?;
            } else {
                self.accept(chunk.context("the stream has ended")?).await?;
            }
        }
    }

    async fn accept(&mut self, chunk: Chunk) -> Result<()> {
        for event in chunk.events {
            match event.name.as_str() {
                "key" => self.key = event.data,
                "close" => self.unread.push_back(Err(anyhow::anyhow!("closed: {}", event.data))),
                _ => {
                    self.after = event.id;
                    self.unread.push_back(parse(&event.data));
                }
            }
        }
        if chunk.has_comment && !self.is_polling {
            self.send(String::new()).await?;
        }
        Ok(())
    }

    fn with_key(&self, request: RequestBuilder) -> RequestBuilder {
        request.header("Roomkeeper-Connection", &self.key)
    }
}
