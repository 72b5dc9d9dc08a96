//! HTTP/1.0, which rules out chunked responses. Each request has its own connection.

use std::fmt::Display;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

const READ_BYTES: usize = 256 << 10;
/// The longest pause of a server.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct Request<'a> {
    address: SocketAddr,
    /// The method and the path.
    target: String,
    headers: String,
    body: &'a [u8],
}

impl<'a> Request<'a> {
    pub(crate) fn new(address: SocketAddr, method: &str, path: &str) -> Self {
        Self { address, target: format!("{method} {path}"), headers: String::new(), body: &[] }
    }

    pub(crate) fn header(self, name: &str, value: impl Display) -> Self {
        Self { headers: format!("{}{name}: {value}\r\n", self.headers), ..self }
    }

    pub(crate) fn body(self, media_type: &str, body: &'a [u8]) -> Self {
        Self { body, ..self.header("Content-Type", media_type) }
    }

    pub(crate) async fn json(&self) -> Result<Value> {
        serde_json::from_str(&self.text().await?).with_context(|| self.target.clone())
    }

    pub(crate) async fn text(&self) -> Result<String> {
        let mut body = Vec::new();
        self.stream(|bytes| {
            body.extend_from_slice(bytes);
            Ok(())
        })
        .await?;
        Ok(String::from_utf8(body)?)
    }

    /// Passes the body of a successful response to `sink`, and returns its head.
    pub(crate) async fn stream(&self, sink: impl FnMut(&[u8]) -> Result<()>) -> Result<String> {
        self.exchange(sink).await.with_context(|| format!("{} at {}", self.target, self.address))
    }

    async fn exchange(&self, mut sink: impl FnMut(&[u8]) -> Result<()>) -> Result<String> {
        let Self { address, target, headers, body } = self;
        let mut socket = TcpStream::connect(*address).await?;
        socket.set_nodelay(true)?;
        let length = body.len();
        let head =
            format!("{target} HTTP/1.0\r\nHost: {address}\r\nContent-Length: {length}\r\n{headers}\r\n");
        socket.write_all(head.as_bytes()).await?;
        // A server may refuse before it has read the body. Its response then says more than this error.
        let sent = timeout(TIMEOUT, socket.write_all(body)).await.context("the server reads nothing")?;
        let mut input = Vec::with_capacity(READ_BYTES);
        let end = loop {
            ensure!(read(&mut socket, &mut input).await? > 0, "the response is incomplete");
            if let Some(end) = memchr::memmem::find(&input, b"\r\n\r\n") {
                break end + 4;
            }
        };
        let head = String::from_utf8(input.drain(..end).collect())?;
        let status = head.split(' ').nth(1).unwrap_or_default();
        ensure!(status.starts_with('2'), "status {status}: {}", String::from_utf8_lossy(&input));
        sent?;
        loop {
            sink(&input)?;
            input.clear();
            if read(&mut socket, &mut input).await? == 0 {
                return Ok(head);
            }
        }
    }
}

async fn read(socket: &mut TcpStream, input: &mut Vec<u8>) -> Result<usize> {
    Ok(timeout(TIMEOUT, socket.read_buf(input)).await.context("no response")??)
}
