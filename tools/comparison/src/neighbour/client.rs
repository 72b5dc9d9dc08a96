//! One connection of the noisy user. It repeats each command until no limit refuses it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, bail};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::wire::json::unparsed_socket;
use crate::wire::{Connection, Event};

/// How long a connection waits after a refusal, whatever it is told. Without it, the trial would measure its own client.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// A node counts the user's earlier connections until it has finished their commands.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(120);

/// The totals of all connections.
#[derive(Default)]
pub(super) struct Counts {
    /// Completed rounds of the habit.
    pub(super) served: AtomicU64,
    /// Commands that a limit refused.
    pub(super) refused: AtomicU64,
}

#[derive(Deserialize)]
struct Failure {
    error: Refusal,
}

#[derive(Debug, Deserialize)]
pub(super) struct Refusal {
    pub(super) code: String,
    message: String,
    retry: bool,
}

pub(super) struct Client {
    address: SocketAddr,
    connection: Connection,
    pub(super) counts: Arc<Counts>,
}

impl Client {
    pub(super) async fn connect(address: SocketAddr, counts: Arc<Counts>) -> Result<Self> {
        let began = Instant::now();
        loop {
            match Self::try_connect(address, counts.clone()).await {
                Err(_) if began.elapsed() < CONNECT_TIMEOUT => sleep(RETRY_PAUSE).await,
                result => return result,
            }
        }
    }

    async fn try_connect(address: SocketAddr, counts: Arc<Counts>) -> Result<Self> {
        let connection = Connection::open(unparsed_socket(address, Vec::new())).await?;
        let mut client = Self { address, connection, counts };
        let refusal = client.exchange(&frame("hello", &json!({ "user": "eve" })), is_success).await?;
        expect_success("hello", refusal).map(|()| client)
    }

    pub(super) async fn ok(&mut self, command: &str, fields: &Value) -> Result<()> {
        expect_success(command, self.call(command, fields).await?)
    }

    /// Returns the error that ends the attempts, if there is one.
    pub(super) async fn call(&mut self, command: &str, fields: &Value) -> Result<Option<Refusal>> {
        self.call_until(command, fields, is_success).await
    }

    /// Joins a room, and reads until `is_last` accepts a frame.
    pub(super) async fn join(&mut self, fields: &Value, is_last: fn(&[u8]) -> bool) -> Result<()> {
        expect_success("join", self.call_until("join", fields, is_last).await?)
    }

    /// Sends a command without reading anything, and pauses. Connects again if the node has closed the connection for that.
    pub(super) async fn send_unread(&mut self, command: &str, fields: &Value) -> Result<()> {
        self.connection.send(&frame(command, fields));
        if self.connection.flush().await.is_err() {
            *self = Self::connect(self.address, self.counts.clone()).await?;
        }
        sleep(RETRY_PAUSE).await;
        Ok(())
    }

    async fn call_until(
        &mut self,
        command: &str,
        fields: &Value,
        is_last: fn(&[u8]) -> bool,
    ) -> Result<Option<Refusal>> {
        let request = frame(command, fields);
        loop {
            let refusal = self.exchange(&request, is_last).await?;
            if !refusal.as_ref().is_some_and(|refusal| refusal.retry) {
                return Ok(refusal);
            }
            self.counts.refused.fetch_add(1, Ordering::Relaxed);
            sleep(RETRY_PAUSE).await;
            if matches!(command, "publish" | "edit" | "redact") {
                // After an unknown outcome, the room takes no publish until this.
                self.exchange(&frame("leave", &json!({ "room": fields["room"] })), is_success).await?;
            }
        }
    }

    /// Sends a request, and reads until its error or the last frame. Parsing the other frames would take the servers' cores.
    async fn exchange(&mut self, request: &[u8], is_last: fn(&[u8]) -> bool) -> Result<Option<Refusal>> {
        self.connection.send(request);
        let mut refusal = None;
        let mut is_done = false;
        while refusal.is_none() && !is_done {
            self.connection.flush().await?;
            self.connection.read().await?;
            self.connection.parse(&mut |event| {
                match event {
                    Event::Reply(frame) if frame.starts_with(br#"{"id":1,"error""#) => {
                        refusal = Some(serde_json::from_slice::<Failure>(frame)?.error);
                    }
                    Event::Reply(frame) => is_done |= is_last(frame),
                    Event::Ack(_) | Event::Delivery(_) | Event::Ping(_) => {}
                }
                Ok(())
            })?;
        }
        Ok(refusal)
    }
}

fn is_success(frame: &[u8]) -> bool {
    frame.starts_with(br#"{"id":1,"ok""#)
}

fn expect_success(command: &str, refusal: Option<Refusal>) -> Result<()> {
    match refusal {
        Some(Refusal { code, message, .. }) => bail!("{command} failed with {code}: {message}"),
        None => Ok(()),
    }
}

fn frame(command: &str, fields: &Value) -> Vec<u8> {
    format!(r#"{{"id":1,"{command}":{fields}}}"#).into()
}
