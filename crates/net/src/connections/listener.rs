//! Accepting connections, at any port.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::{Connection, Connections, Port};
use crate::backoff::{Backoff, Jitter};

/// A connection to the peer port is closed unless its other end has proved by then that it is a node.
const PEER_PROOF: Duration = Duration::from_secs(5);
/// A client has to complete its TLS handshake by then, and until then its connection is pending.
const HANDSHAKE: Duration = Duration::from_secs(10);
/// Most connections that a closing listener still takes from the kernel's queue.
const LAST_CONNECTIONS_MAX: usize = 1024;
/// Pause after a failed accept. It doubles with each failure, up to the second value.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// What the kernel takes of a connection's bytes before it can send them. It would take megabytes, which nobody counts;
/// beyond this they wait here, where replies are charged for and subscribers are not read ahead for. What is on its way
/// to the other end comes on top of that, so fast links are kept busy.
const UNSENT_BYTES: u32 = 128 << 10;

/// A listener whose connections each have a slot, and are encrypted where that port is.
#[derive(Debug)]
pub struct Listener {
    acceptor: Acceptor,
    /// Connections that are not ready to be served; each ends by itself.
    handshakes: JoinSet<io::Result<(Connection, SocketAddr)>>,
}

#[derive(Debug)]
struct Acceptor {
    listener: TcpListener,
    port: Port,
    connections: Connections,
    /// See [`Connection`].
    write_stall: Option<Duration>,
    backoff: Backoff,
    /// After a failed accept: kept here, as accepting is cancelled whenever a handshake ends.
    not_before: Instant,
}

impl Listener {
    /// The listener to the slots of that port. With `write_stall`, a connection whose other end takes nothing for this
    /// long while there is something for it fails.
    #[must_use]
    pub fn new(
        listener: TcpListener,
        port: Port,
        connections: Connections,
        write_stall: Option<Duration>,
    ) -> Self {
        let backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX, Jitter::None);
        let acceptor =
            Acceptor { listener, port, connections, write_stall, backoff, not_before: Instant::now() };
        Self { acceptor, handshakes: JoinSet::new() }
    }

    /// The next connection that can be served. May be cancelled.
    pub async fn accept(&mut self) -> (Connection, SocketAddr) {
        let Self { acceptor, handshakes } = self;
        if acceptor.connections.encryption().certificate_at(acceptor.port).is_none() {
            return acceptor.accept().await;
        }
        loop {
            tokio::select! {
                (connection, from) = acceptor.accept() => {
                    handshakes.spawn(handshake(acceptor.connections.clone(), acceptor.port, connection, from));
                }
                Some(welcomed) = handshakes.join_next() => {
                    if let Ok(Ok(welcomed)) = welcomed {
                        return welcomed;
                    }
                }
            }
        }
    }

    /// Stops listening, and returns the connections that have begun and are ready within this time. Dropping the listener would reset
    /// them, and their clients could not tell whether a request has run.
    pub async fn close(self, within: Duration) -> Vec<(Connection, SocketAddr)> {
        let Self { acceptor, mut handshakes } = self;
        let Acceptor { listener, port, connections, write_stall, .. } = acceptor;
        for (tcp, from) in queued_at(listener, port) {
            let slot = connections.admit(port, from.ip(), tcp.as_raw_fd());
            handshakes.spawn(handshake(
                connections.clone(),
                port,
                Connection::new(tcp, slot, write_stall),
                from,
            ));
        }
        let deadline = Instant::now() + within;
        let mut ready = Vec::new();
        while let Ok(Some(welcomed)) = timeout_at(deadline, handshakes.join_next()).await {
            if let Ok(Ok(welcomed)) = welcomed {
                ready.push(welcomed);
            }
        }
        ready
    }
}

/// Closes a listener, and returns the connections that the kernel has accepted for it. Any that fail are reset.
fn queued_at(listener: TcpListener, port: Port) -> Vec<(TcpStream, SocketAddr)> {
    // Tokio's listener accepts only after the runtime has noticed a connection.
    let Ok(listener) = listener.into_std() else { return Vec::new() };
    let queued: Vec<_> = std::iter::from_fn(|| listener.accept().ok()).take(LAST_CONNECTIONS_MAX).collect();
    drop(listener);
    let adopt = |(tcp, from): (std::net::TcpStream, SocketAddr)| -> io::Result<_> {
        tcp.set_nonblocking(true)?;
        let tcp = TcpStream::from_std(tcp)?;
        prepare(&tcp, port)?;
        Ok((tcp, from))
    };
    queued.into_iter().flat_map(adopt).collect()
}

/// Encrypts a connection if its port has a certificate.
async fn handshake(
    connections: Connections,
    port: Port,
    connection: Connection,
    from: SocketAddr,
) -> io::Result<(Connection, SocketAddr)> {
    let Some(certificate) = connections.encryption().certificate_at(port) else {
        return Ok((connection, from));
    };
    let welcome = connections.encryption().welcome(certificate, connection, port, from.ip());
    let welcomed = tokio::time::timeout(HANDSHAKE, welcome).await;
    let welcomed = welcomed.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
    if let Err(error) = &welcomed {
        connections.handshake_failed();
        tracing::debug!(port = port.name(), %from, %error, "a handshake failed");
    }
    Ok((welcomed?, from))
}

impl Acceptor {
    /// The next connection, as it is. May be cancelled.
    async fn accept(&mut self) -> (Connection, SocketAddr) {
        loop {
            self.connections.settled(self.port).await;
            tokio::time::sleep_until(self.not_before).await;
            let accepted = tokio::select! {
                accepted = self.listener.accept() => accepted,
                never = close_late_peers(&self.connections, self.port) => never,
            };
            let accepted = accepted.and_then(|(tcp, from)| prepare(&tcp, self.port).map(|()| (tcp, from)));
            match accepted {
                Ok((tcp, from)) => {
                    self.backoff.reset();
                    let slot = self.connections.admit(self.port, from.ip(), tcp.as_raw_fd());
                    return (Connection::new(tcp, slot, self.write_stall), from);
                }
                Err(error) => {
                    tracing::warn!(port = self.port.name(), %error, "cannot accept a connection");
                    self.connections.evict_oldest(self.port);
                    self.not_before = Instant::now() + self.backoff.next_pause();
                }
            }
        }
    }
}

fn prepare(tcp: &TcpStream, port: Port) -> io::Result<()> {
    tcp.set_nodelay(true)?;
    // Nodes are read by nodes.
    if port == Port::Peer { Ok(()) } else { limit_unsent(tcp) }
}

fn limit_unsent(tcp: &TcpStream) -> io::Result<()> {
    roomkeeper_platform::limit_unsent(tcp, UNSENT_BYTES)
}

impl Connection {
    /// The kernel takes little more of what is written than it can send, as at the ports of clients: for a node that relays for
    /// them.
    pub fn limit_unsent(&self) -> io::Result<()> {
        limit_unsent(self.tcp())
    }
}

/// At other ports, the server closes pending connections that stay silent.
async fn close_late_peers(connections: &Connections, port: Port) -> ! {
    if port != Port::Peer {
        std::future::pending::<!>().await;
    }
    loop {
        tokio::time::sleep(connections.evict_older_than(port, PEER_PROOF)).await;
    }
}
