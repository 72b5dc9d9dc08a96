//! The HTTP server of the webhook's receiver and of the service.

use std::collections::HashMap;
use std::net::IpAddr;

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

const BODY_BYTES_MAX: usize = 1 << 20;

/// Listens until it is dropped.
#[derive(Debug)]
pub(super) struct Server {
    pub(super) url: String,
    accepting: JoinSet<Result<()>>,
}

impl Server {
    /// Runs `answer` for each connection.
    pub(super) async fn start<F: Future<Output = Result<()>> + Send + 'static>(
        host: IpAddr,
        answer: impl Fn(Connection) -> F + Send + 'static,
    ) -> Result<Self> {
        let listener =
            TcpListener::bind((host, 0)).await.with_context(|| format!("cannot listen on {host}"))?;
        let (url, mut accepting) = (format!("http://{}/", listener.local_addr()?), JoinSet::new());
        accepting.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                tokio::select! {
                    accepted = listener.accept() => {
                        connections.spawn(answer(Connection(BufReader::new(accepted?.0))));
                    }
                    Some(ended) = connections.join_next() => ended??,
                }
            }
        });
        Ok(Self { url, accepting })
    }

    /// Returns the first error of a connection, which also stopped the server.
    pub(super) fn finish(mut self) -> Result<()> {
        self.accepting.try_join_next().transpose()?.unwrap_or(Ok(()))
    }
}

pub(super) struct Request {
    /// By their names in lower case.
    pub(super) headers: HashMap<String, String>,
    pub(super) body: Vec<u8>,
}

/// A broken connection is no error, because nodes are killed. A malformed request is.
pub(super) struct Connection(BufReader<TcpStream>);

impl Connection {
    /// `None`: the connection has ended.
    pub(super) async fn request(&mut self) -> Result<Option<Request>> {
        let (mut line, mut headers) = (String::new(), HashMap::new());
        while self.0.read_line(&mut line).await.is_ok() && line.ends_with('\n') {
            if let Some((name, value)) = line.split_once(':') {
                headers.insert(name.to_ascii_lowercase(), value.trim().to_owned());
            } else if line == "\r\n" {
                let length: usize =
                    headers.get("content-length").context("a request has no length")?.parse()?;
                ensure!(length <= BODY_BYTES_MAX, "a request has {length} bytes");
                let mut body = vec![0; length];
                return Ok(self.0.read_exact(&mut body).await.ok().map(|_| Request { headers, body }));
            }
            line.clear();
        }
        Ok(None)
    }

    /// Returns whether the connection is still open.
    pub(super) async fn write(&mut self, text: &str) -> bool {
        self.0.write_all(text.as_bytes()).await.is_ok()
    }

    /// Writes a whole response. Returns whether the connection is still open.
    pub(super) async fn respond(&mut self, status: u16, body: &str) -> bool {
        self.write(&format!("HTTP/1.1 {status} \r\ncontent-length: {}\r\n\r\n{body}", body.len())).await
    }
}
