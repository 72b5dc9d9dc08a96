//! A buffered connection that carries a [`Dialect`] over TCP or a WebSocket.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use roomkeeper_tls::{Roots, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::websocket::{Frame, Opcode, Upgrade, push_frame, split_frame};
use super::{Dialect, Event, Handler, Message};

const READ_BYTES: usize = 32 << 10;
const OPEN_TIMEOUT: Duration = Duration::from_secs(60);

/// Where and how a client connects.
pub(crate) struct Endpoint {
    pub(crate) address: SocketAddr,
    /// The authorities to trust; `None`: no TLS.
    pub(crate) roots: Option<Roots>,
    /// `None`: plain TCP.
    pub(crate) upgrade: Option<Upgrade>,
    pub(crate) dialect: Box<dyn Dialect>,
    /// Requests that set the connection up. Each gets one [`Event::Reply`].
    pub(crate) greeting: Vec<Vec<u8>>,
}

pub(crate) struct Connection {
    socket: Stream<TcpStream>,
    /// The type of data frames, on a WebSocket.
    opcode: Option<Opcode>,
    dialect: Box<dyn Dialect>,
    input: Vec<u8>,
    /// The start of an event that continues in the next frame.
    partial: Vec<u8>,
    output: Vec<u8>,
    /// The command that is being encoded.
    command: Vec<u8>,
}

impl Connection {
    /// Connects, and completes the greeting.
    pub(crate) async fn open(endpoint: Endpoint) -> Result<Self> {
        let Endpoint { address, roots, upgrade, dialect, greeting } = endpoint;
        let open = async {
            let socket = TcpStream::connect(address).await?;
            socket.set_nodelay(true)?;
            let socket = match roots {
                Some(roots) => roots.connect(&address.ip().to_string(), socket).await?,
                None => Stream::Plain(socket),
            };
            let [input, partial, output, command] = Default::default();
            let mut connection = Self { socket, opcode: None, dialect, input, partial, output, command };
            if let Some(upgrade) = upgrade {
                connection.upgrade(&upgrade, address).await?;
            }
            for request in greeting {
                connection.request(&request).await?;
            }
            anyhow::Ok(connection)
        };
        let opened = timeout(OPEN_TIMEOUT, open).await.context("the server does not answer").flatten();
        opened.with_context(|| format!("cannot connect to {address}"))
    }

    async fn upgrade(&mut self, upgrade: &Upgrade, host: SocketAddr) -> Result<()> {
        self.send(upgrade.request(host).as_bytes());
        self.flush().await?;
        let end = loop {
            self.read().await?;
            if let Some(end) = memchr::memmem::find(&self.input, b"\r\n\r\n") {
                break end + 4;
            }
        };
        ensure!(self.input.starts_with(b"HTTP/1.1 101"), "no WebSocket: {}", self.input.escape_ascii());
        self.input.drain(..end);
        self.opcode = Some(upgrade.opcode);
        Ok(())
    }

    /// Sends a request and returns its reply. No publish or delivery may be under way.
    pub(crate) async fn request(&mut self, request: &[u8]) -> Result<Vec<u8>> {
        self.send(request);
        let mut reply = None;
        loop {
            self.flush().await?;
            self.read().await?;
            self.parse(&mut |event| {
                if let Event::Reply(body) = event {
                    reply = Some(body.to_vec());
                }
                Ok(())
            })?;
            if let Some(reply) = reply {
                return Ok(reply);
            }
        }
    }

    /// Queues a command until the next [`flush`](Self::flush).
    pub(crate) fn send(&mut self, command: &[u8]) {
        enqueue(self.opcode, command, &mut self.output);
    }

    /// Queues a publish until the next [`flush`](Self::flush).
    pub(crate) fn publish(&mut self, message: Message<'_>) {
        self.command.clear();
        self.dialect.publish(message, &mut self.command);
        enqueue(self.opcode, &self.command, &mut self.output);
    }

    pub(crate) async fn flush(&mut self) -> Result<()> {
        self.socket.write_all(&self.output).await?;
        self.output.clear();
        Ok(self.socket.flush().await?)
    }

    /// Waits for more input. Cancelling it loses nothing.
    pub(crate) async fn read(&mut self) -> Result<()> {
        self.input.reserve(READ_BYTES);
        ensure!(self.socket.read_buf(&mut self.input).await? > 0, "the server closed the connection");
        Ok(())
    }

    /// Reports the complete events of the input, and queues the answers to pings.
    pub(crate) fn parse(&mut self, handler: Handler<'_>) -> Result<()> {
        let Self { opcode, dialect, input, partial, output, .. } = self;
        let mut pong = None;
        let mut handler = |event: Event<'_>| match event {
            Event::Ping(answer) => {
                pong = Some(answer);
                Ok(())
            }
            _ => handler(event),
        };
        let mut rest = &input[..];
        if opcode.is_none() {
            rest = &rest[dialect.parse(rest, &mut handler)?..];
        } else {
            while let Some((frame, behind)) = split_frame(rest)? {
                rest = behind;
                match frame {
                    Frame::Ping(payload) => push_frame(Opcode::Pong, payload, output),
                    Frame::Data(data) if partial.is_empty() => {
                        partial.extend(&data[dialect.parse(data, &mut handler)?..]);
                    }
                    Frame::Data(data) => {
                        partial.extend(data);
                        let parsed = dialect.parse(partial, &mut handler)?;
                        partial.drain(..parsed);
                    }
                }
            }
        }
        let parsed = input.len() - rest.len();
        input.drain(..parsed);
        if let Some(pong) = pong {
            enqueue(*opcode, pong, output);
        }
        Ok(())
    }
}

fn enqueue(opcode: Option<Opcode>, command: &[u8], output: &mut Vec<u8>) {
    match opcode {
        Some(opcode) => push_frame(opcode, command, output),
        None => output.extend(command),
    }
}
