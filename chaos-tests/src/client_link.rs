//! The way between one client and one node, which a test can break.
//!
//! `CLIENT_LAG_MS=30` delays each read on each connection by a random time of up to 30 ms. Frames then cross in orders that are
//! rare on loopback, as a `credit` does with `moved`.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use reqwest::Url;
use serde::Deserialize;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// What passes between a client and its node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Weather {
    /// Everything.
    #[default]
    Ok,
    /// Nothing: connections break, and new ones too.
    Cut,
    /// Nothing, and connections stay.
    Frozen,
    /// Only what the client sends.
    NoReplies,
}

#[derive(Debug, Clone, Copy, Default)]
struct State {
    weather: Weather,
    /// A connection ends with the next cut, however short that is.
    cuts: u64,
    lag_max: Duration,
}

/// A proxy in front of one node. It ends when it is dropped.
#[derive(Debug)]
pub struct ClientLink {
    url: String,
    state: watch::Sender<State>,
    accepting: JoinHandle<()>,
}

impl ClientLink {
    /// Opens a way to the node with this URL.
    ///
    /// # Errors
    /// The URL has no address, there is no free port, or `CLIENT_LAG_MS` is not a number.
    pub async fn open(node: &str) -> Result<Self> {
        let node_url = Url::parse(node)?;
        let to = node_url.socket_addrs(|| None)?;
        let to = *to.first().with_context(|| format!("{node} has no address"))?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        // The node's certificate is for this address too.
        let url = format!("{}://{}", node_url.scheme(), listener.local_addr()?);
        let lag_ms = std::env::var("CLIENT_LAG_MS").map_or(Ok(0), |ms| ms.parse());
        let lag_max = Duration::from_millis(lag_ms.context("CLIENT_LAG_MS: expected milliseconds")?);
        let state = watch::Sender::new(State { lag_max, ..State::default() });
        let accepting = tokio::spawn(accept(listener, to, state.clone()));
        Ok(Self { url, state, accepting })
    }

    /// The URL for the client.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Changes what passes, also on open connections.
    pub fn set(&self, weather: Weather) {
        self.state.send_modify(|state| {
            state.weather = weather;
            state.cuts += u64::from(weather == Weather::Cut);
        });
    }
}

impl Drop for ClientLink {
    fn drop(&mut self) {
        self.accepting.abort();
        self.set(Weather::Cut);
    }
}

async fn accept(listener: TcpListener, to: SocketAddr, state: watch::Sender<State>) {
    while let Ok((client, _)) = listener.accept().await {
        let state = state.subscribe();
        if state.borrow().weather != Weather::Cut {
            tokio::spawn(join(client, to, state));
        }
    }
}

/// Joins a client's connection with one to the node until either ends, or the link is cut.
async fn join(client: TcpStream, to: SocketAddr, mut state: watch::Receiver<State>) {
    let cuts = state.borrow().cuts;
    // A node that is down refuses the connection; the client's is closed then.
    let Ok(node) = TcpStream::connect(to).await else { return };
    let ((from_client, to_client), (from_node, to_node)) = (client.into_split(), node.into_split());
    let up = pass(from_client, to_node, state.clone(), &[Weather::Ok, Weather::NoReplies]);
    let down = pass(from_node, to_client, state.clone(), &[Weather::Ok]);
    tokio::select! {
        _ = up => {}
        _ = down => {}
        _ = state.wait_for(|state| state.cuts != cuts) => {}
    }
}

async fn pass(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut state: watch::Receiver<State>,
    passes_in: &[Weather],
) -> Result<()> {
    let (mut buffer, lag_max) = (vec![0; 64 << 10], state.borrow().lag_max);
    loop {
        let read = from.read(&mut buffer).await?;
        if read == 0 {
            return Ok(());
        }
        if !lag_max.is_zero() {
            tokio::time::sleep(lag_max.mul_f64(rand::random())).await;
        }
        state.wait_for(|state| passes_in.contains(&state.weather)).await?;
        to.write_all(&buffer[..read]).await?;
    }
}
