//! The port of other nodes. Pings go to their thread, what nodes relay for clients to the gateway, those that want a certificate to the
//! [issuer](super::enrol), and the rest to Raft's service.
//!
//! With certificates, both ends agree in the handshake on what a connection is for. Without, its first bytes tell.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::Stream;
use parking_lot::Mutex;
use roomkeeper_consensus::PeerConnection;
use roomkeeper_detector::{PING_MAGIC, Pings};
use roomkeeper_net::{Connection, Connections, Listener, Party, RELAY_MAGIC};
use roomkeeper_telemetry::{Event, EventKind, Events};
use roomkeeper_tls::{Protocol, explain};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::node::Shared;
use crate::node::relays::{Relayed, WAITING_MAX};
use crate::server::enrol::issue;

/// A connection that said a part of what it is is checked again after so long.
const PEEK_PAUSE: Duration = Duration::from_millis(5);
/// Shortest time between two events about callers from one address that are refused for the same reason.
const TELL_EVERY: Duration = Duration::from_secs(3600);
/// Such events that are remembered. Beyond that, no more are told for a while.
const TOLD_MAX: usize = 32;

/// What sorts connections. It does not keep the node alive, whose databases close when it stops.
struct PeerPort {
    node: Weak<Shared>,
    connections: Connections,
    pings: Pings,
    events: Arc<Events>,
    relays: mpsc::Sender<Relayed>,
    others: mpsc::Sender<io::Result<Connection>>,
    /// When refusals were last told, by address and reason.
    told: Mutex<BTreeMap<(IpAddr, String), Instant>>,
}

/// The connections that are for Raft's service, and what accepts all: it holds the listener, and is to be run beside the
/// service that takes the connections and dropped with it, so that the port is free when the service has ended.
pub(crate) fn split_incoming(
    listener: Listener,
    node: &Arc<Shared>,
) -> (
    impl Stream<Item = io::Result<Connection>> + Send + Unpin + use<>,
    impl Future<Output = ()> + Send + use<>,
) {
    let (others, mut rest) = mpsc::channel(WAITING_MAX);
    let incoming = futures::stream::poll_fn(move |context| rest.poll_recv(context));
    let port = PeerPort {
        node: Arc::downgrade(node),
        connections: node.connections.clone(),
        pings: node.pings.clone(),
        events: node.events.clone(),
        relays: node.relays.sender.clone(),
        others,
        told: Mutex::default(),
    };
    (incoming, Arc::new(port).accept(listener))
}

impl PeerPort {
    /// Until nobody takes connections any more. A connection that does not say in time who it is ends: see [`Listener`].
    async fn accept(self: Arc<Self>, mut listener: Listener) {
        loop {
            let (connection, from) = tokio::select! {
                accepted = listener.accept() => accepted,
                () = self.others.closed() => return,
            };
            let port = self.clone();
            tokio::spawn(async move {
                if let Err(error) = port.sort(connection, from).await {
                    tracing::debug!(%error, "a peer's connection ended at once");
                }
            });
        }
    }

    /// Hands the connection to whom it is for.
    async fn sort(&self, mut connection: Connection, from: SocketAddr) -> io::Result<()> {
        let credentials = self.connections.credentials();
        let mut first = [0; PING_MAGIC.len()];
        let magic = loop {
            let seen = connection.tcp().peek(&mut first).await?;
            if seen == 0 {
                return Ok(());
            }
            if credentials.certificate_for(first[0]).is_some() {
                return self.sort_encrypted(connection, from).await;
            }
            let magic = [PING_MAGIC, RELAY_MAGIC].into_iter().find(|magic| magic.starts_with(&first[..seen]));
            if magic.is_none() || seen == first.len() {
                break magic;
            }
            tokio::time::sleep(PEEK_PAUSE).await;
        };
        if credentials.need_certificate() {
            // Raft's service tells it what it lacks.
            self.tell_refusal(from, "it shows no certificate");
        }
        match magic {
            Some(PING_MAGIC) => self.pings.receive(connection).await,
            Some(_) => {
                connection.admit_relay(credentials).await?;
                self.pass_relay(connection, from)
            }
            None => self.hand_over(connection).await,
        }
    }

    fn pass_relay(&self, connection: Connection, from: SocketAddr) -> io::Result<()> {
        connection.slot().authenticated(Party::Relay).map_err(io::Error::other)?;
        connection.limit_unsent()?;
        if self.relays.try_send((connection, from)).is_err() {
            tracing::debug!(%from, "rejected a relay connection: too many are queued, or clients are not served yet");
        }
        Ok(())
    }

    async fn sort_encrypted(&self, connection: Connection, from: SocketAddr) -> io::Result<()> {
        let connection = match self.connections.prove(connection).await {
            Ok(connection) => connection,
            Err(error) => {
                if let Some(why) = explain(&error, "those of this cluster's nodes (cluster.ca)") {
                    self.tell_refusal(from, &why);
                }
                return Err(error);
            }
        };
        let protocol = connection.protocol();
        if let Some(node) = self.connections.credentials().removed(PeerConnection::key(&connection)) {
            self.tell_refusal(from, &format!("its certificate is that of {node}, which was removed"));
            if protocol != Some(Protocol::Peer) {
                return Ok(());
            }
            // Raft's service tells it that it was removed, so that it ends.
        }
        match protocol {
            Some(Protocol::Ping) => self.pings.receive(connection).await,
            Some(Protocol::Relay) => self.pass_relay(connection, from),
            Some(Protocol::Enrol | Protocol::Renew) => match self.node.upgrade() {
                Some(node) => issue(&node, connection, from).await,
                None => Ok(()),
            },
            Some(Protocol::Peer) | None => self.hand_over(connection).await,
        }
    }

    async fn hand_over(&self, connection: Connection) -> io::Result<()> {
        // Fails when the service has ended: the connection is closed with it.
        drop(self.others.send(Ok(connection)).await);
        Ok(())
    }

    /// Tells operators that a caller failed to authenticate as a node: once a minute for each address and reason.
    fn tell_refusal(&self, from: SocketAddr, why: &str) {
        let (address, now) = (from.ip().to_canonical(), Instant::now());
        {
            let mut told = self.told.lock();
            told.retain(|_, at| now.duration_since(*at) < TELL_EVERY);
            let refusal = (address, why.to_owned());
            if told.contains_key(&refusal) || told.len() >= TOLD_MAX {
                return;
            }
            told.insert(refusal, now);
        }
        let reason = format!("a caller from {address} failed to authenticate as a node: {why}");
        tracing::warn!(%from, why, "a caller failed to authenticate as a node");
        self.events.record(Event::new(EventKind::Membership, reason));
    }
}
