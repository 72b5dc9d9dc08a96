//! Every connection of a node has a slot: those of its ports, and those to other nodes for its clients.
//!
//! A connection begins as a stranger's, in the waiting room of its port. A full waiting room closes its oldest
//! stranger, so that there is always a slot for a newcomer: a health check, a node, a client with a token. As soon as
//! the other end has authenticated, its connection moves to the slots of its [`Party`]. No party uses up another one's
//! slots, and all of them together leave the databases the files that they need ([`FileBudget`]).

mod encryption;
mod files;
mod listener;
mod lookup;
mod relay;
mod stream;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::net::IpAddr;
use std::os::fd::{AsRawFd, RawFd};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::Tracked;
use crate::{Credentials, connect_to_any};
use ipnet::{IpNet, Ipv6Net};
use nix::sys::socket::{Shutdown, shutdown};
use parking_lot::Mutex;
use roomkeeper_tls::{KeyId, Protocol};
use tokio::sync::Notify;
use tokio::time::Instant;

pub use encryption::Encryption;
pub use files::{FileBudget, TooFewFiles, raise_file_limit};
pub use listener::Listener;
pub use lookup::look_up;
pub use relay::RELAY_MAGIC;
pub use stream::Connection;

/// A listener of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    /// Of clients, and of the nodes that relay for theirs.
    Client,
    /// Of other nodes.
    Peer,
    /// Of operators.
    Admin,
    /// Of their monitoring, where it has one to itself.
    Monitoring,
}

impl Port {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Client, Self::Peer, Self::Admin, Self::Monitoring];

    /// Its name, for logs and metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Peer => "peer",
            Self::Admin => "admin",
            Self::Monitoring => "monitoring",
        }
    }
}

/// What the other end of a connection has authenticated as.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Party {
    /// A client.
    Client,
    /// A node that relays for its clients; also this node, where it relays to another one.
    Relay,
    /// Another node, on the peer port.
    Node,
}

impl Party {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Client, Self::Relay, Self::Node];

    /// Its name, for logs and metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Relay => "relay",
            Self::Node => "node",
        }
    }
}

/// How many connections a node has at once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// For each [`Party`], in the order of [`Party::ALL`].
    pub parties: [usize; 3],
    /// Strangers at each [`Port`], in the order of [`Port::ALL`].
    pub strangers: [usize; 4],
    /// Whom strangers may be.
    pub addresses: AddressLimits,
}

/// How many strangers may come from one address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressLimits {
    /// Strangers at one port from one IPv4 address or IPv6 network of 64 bits, but never more than half of all; a
    /// further one closes the oldest of them. 0: no limit.
    pub strangers_max: usize,
    /// Addresses that many clients share, such as those of proxies: without a limit, as loopback is.
    pub shared: Vec<IpNet>,
}

impl Default for AddressLimits {
    fn default() -> Self {
        Self { strangers_max: 256, shared: Vec::new() }
    }
}

/// The connections of a node. Cheap to clone.
#[derive(Clone)]
pub struct Connections {
    shared: Arc<Shared>,
    encryption: Arc<Encryption>,
    credentials: Arc<Credentials>,
}

struct Shared {
    limits: ConnectionLimits,
    state: Mutex<State>,
    /// Notified when the connection of an evicted stranger is closed.
    closed: Notify,
    handshakes_failed: AtomicU64,
}

#[derive(Default)]
struct State {
    numbered: u64,
    parties: [usize; 3],
    waiting: [WaitingRoom; 4],
    /// Those on which a node's certificate was shown, by number: its key, and the file, which is open as long as this is here.
    nodes: BTreeMap<u64, (KeyId, RawFd)>,
}

/// The strangers at one port.
#[derive(Default)]
struct WaitingRoom {
    /// By number, and so by age.
    strangers: BTreeMap<u64, Stranger>,
    /// Evicted, but not closed yet.
    closing: usize,
    /// Evicted since the start.
    displaced: usize,
}

struct Stranger {
    /// Open as long as this is here: see [`Connection`].
    file: RawFd,
    network: IpNet,
    since: Instant,
}

impl WaitingRoom {
    /// Ends a stranger's connection: its server finds it closed.
    fn displace(&mut self, number: u64) {
        let Some(stranger) = self.strangers.remove(&number) else { return };
        if let Err(error) = shutdown(stranger.file, Shutdown::Both) {
            tracing::trace!(%error, "a stranger went by itself");
        }
        self.closing += 1;
        self.displaced += 1;
    }
}

/// There is no slot left for a connection of that kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("this node has all {most} connections that it may have of this kind ({}); try another node", .party.name())]
pub struct NoSlot {
    /// The kind.
    pub party: Party,
    /// How many there may be.
    pub most: usize,
}

/// How many connections there are of one kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Usage {
    /// `client`, `relay`, `node`, or `stranger`.
    pub kind: &'static str,
    /// The port, for strangers.
    pub port: Option<Port>,
    /// Open now.
    pub open: usize,
    /// At most.
    pub most: usize,
    /// Closed since the start to make way for others.
    pub displaced: usize,
}

impl fmt::Debug for Connections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connections").field("usage", &self.usage()).finish()
    }
}

impl Connections {
    /// None yet, and none encrypted.
    #[must_use]
    pub fn new(limits: ConnectionLimits) -> Self {
        let shared = Shared {
            limits,
            state: Mutex::default(),
            closed: Notify::new(),
            handshakes_failed: AtomicU64::new(0),
        };
        Self { shared: Arc::new(shared), encryption: Arc::default(), credentials: Arc::default() }
    }

    /// The same, encrypted so. Only for those that are accepted or made from now on with what is returned.
    #[must_use]
    pub fn with_encryption(self, encryption: Encryption) -> Self {
        Self { encryption: Arc::new(encryption), ..self }
    }

    /// The same, where nodes know each other so.
    #[must_use]
    pub fn with_credentials(self, credentials: Credentials) -> Self {
        Self { credentials: Arc::new(credentials), ..self }
    }

    /// How nodes know each other.
    #[must_use]
    pub fn credentials(&self) -> &Credentials {
        &self.credentials
    }

    /// How they are encrypted.
    #[must_use]
    pub fn encryption(&self) -> &Encryption {
        &self.encryption
    }

    /// Connections with TLS, or without it where it is needed, that ended before they could be used.
    #[must_use]
    pub fn handshakes_failed(&self) -> u64 {
        self.shared.handshakes_failed.load(Ordering::Relaxed)
    }

    fn handshake_failed(&self) {
        self.shared.handshakes_failed.fetch_add(1, Ordering::Relaxed);
    }

    /// How many there may be.
    #[must_use]
    pub fn limits(&self) -> &ConnectionLimits {
        &self.shared.limits
    }

    /// How many there are of each kind.
    #[must_use]
    pub fn usage(&self) -> Vec<Usage> {
        let (limits, state) = (&self.shared.limits, self.shared.state.lock());
        let parties = Party::ALL.into_iter().map(|party| Usage {
            kind: party.name(),
            port: None,
            open: state.parties[party as usize],
            most: limits.parties[party as usize],
            displaced: 0,
        });
        let strangers = Port::ALL.into_iter().map(|port| {
            let waiting = &state.waiting[port as usize];
            Usage {
                kind: "stranger",
                port: Some(port),
                open: waiting.strangers.len() + waiting.closing,
                most: limits.strangers[port as usize],
                displaced: waiting.displaced,
            }
        });
        parties.chain(strangers).collect()
    }

    /// A slot for a connection to another node, to relay to it for a client.
    ///
    /// # Errors
    /// There is none.
    pub fn relay(&self) -> Result<SlotGuard, NoSlot> {
        self.shared.take(&mut self.shared.state.lock(), Party::Relay)?;
        let (shared, party) = (self.shared.clone(), OnceLock::from(Party::Relay));
        Ok(SlotGuard(Arc::new(Slot { shared, port: Port::Client, number: 0, party })))
    }

    /// Connects to a port of another node, to relay to it for a client.
    ///
    /// # Errors
    /// There is no slot or no connection, or the node is not who it should be: [`roomkeeper_tls::explain`] tells.
    pub async fn connect(&self, host: &str, port: u16, is_encrypted: bool) -> io::Result<Connection> {
        let slot = self.relay().map_err(io::Error::other)?;
        let tcp = connect_to_any(&look_up(host, port).await?).await?;
        tcp.set_nodelay(true)?;
        let connection = Connection::new(tcp, slot, None);
        if is_encrypted { connection.check(&self.encryption.roots, host).await } else { Ok(connection) }
    }

    /// Connects to the peer port of another node, to relay to it for a client. `None`: that node takes no relay there without a
    /// certificate, as one of format 2 does not.
    ///
    /// # Errors
    /// As [`Connections::connect`].
    pub async fn connect_to_node(&self, address: &str) -> io::Result<Option<Connection>> {
        let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let (host, port) = parts.ok_or_else(|| io::Error::other("its peer address is not host:port"))?;
        let connect = || self.connect(host.trim_matches(['[', ']']), port, false);
        if let Some(certificate) = &self.credentials.certificate {
            match connect().await?.join(certificate, address, Protocol::Relay).await {
                Err(error) if self.credentials.has_no_certificate(address, &error) => {}
                joined => return joined.map(Some),
            }
        }
        let mut connection = connect().await?;
        let is_admitted =
            connection.ask_to_relay(self.credentials.secret.as_deref().unwrap_or_default()).await?;
        Ok(is_admitted.then_some(connection))
    }

    /// Whether another node may relay over it: where all nodes have certificates, only if it has shown one.
    #[must_use]
    pub fn may_relay(&self, connection: &Connection) -> bool {
        !self.credentials.need_certificate() || connection.protocol() == Some(Protocol::Relay)
    }

    /// Encrypts a connection that a node has begun, with certificates. It is closed when that node is [refused](Self::refuse).
    ///
    /// # Errors
    /// It is no node, or this one has no certificate.
    pub async fn prove(&self, connection: Connection) -> io::Result<Connection> {
        let certificate = self.credentials.certificate.as_ref();
        let certificate = certificate.ok_or_else(|| io::Error::other("this node has no certificate"))?;
        let connection = connection.prove(certificate).await?;
        if let Some(key) = connection.key() {
            let (number, file) = (connection.slot().number, connection.tcp().as_raw_fd());
            self.shared.state.lock().nodes.insert(number, (key, file));
        }
        Ok(connection)
    }

    /// From now on refuses nodes whose certificates have these keys, and no others, and closes their connections.
    pub fn refuse(&self, removed: BTreeMap<KeyId, String>) {
        let Some(certificate) = &self.credentials.certificate else { return };
        certificate.refuse(removed);
        let state = self.shared.state.lock();
        for (_, file) in state.nodes.values().filter(|(key, _)| certificate.refused(*key).is_some()) {
            if let Err(error) = shutdown(*file, Shutdown::Both) {
                tracing::trace!(%error, "a removed node went by itself");
            }
        }
    }

    /// A slot for a new connection.
    fn admit(&self, port: Port, from: IpAddr, file: RawFd) -> SlotGuard {
        let limits = &self.shared.limits;
        let most = limits.strangers[port as usize].max(1);
        let network = network(from);
        let per_network = match limits.addresses.strangers_max {
            0 => most,
            _ if limits.is_shared(from) => most,
            limit => limit.min(most / 2).max(1),
        };
        let mut state = self.shared.state.lock();
        state.numbered += 1;
        let number = state.numbered;
        let waiting = &mut state.waiting[port as usize];
        let mut neighbours = waiting.strangers.iter().filter(|(_, other)| other.network == network);
        let first_neighbour = neighbours.next().map(|(number, _)| *number);
        let leaves = if neighbours.count() + 1 >= per_network && first_neighbour.is_some() {
            first_neighbour
        } else if waiting.strangers.len() >= most {
            waiting.strangers.keys().next().copied()
        } else {
            None
        };
        if let Some(leaves) = leaves {
            waiting.displace(leaves);
        }
        waiting.strangers.insert(number, Stranger { file, network, since: Instant::now() });
        SlotGuard(Arc::new(Slot { shared: self.shared.clone(), port, number, party: OnceLock::new() }))
    }

    /// Closes the oldest stranger at the port, if there is one.
    fn displace_oldest(&self, port: Port) {
        let mut state = self.shared.state.lock();
        let waiting = &mut state.waiting[port as usize];
        if let Some(oldest) = waiting.strangers.keys().next().copied() {
            waiting.displace(oldest);
        }
    }

    /// Closes the strangers at the port that have been there for so long. Returns when to look again.
    fn displace_older_than(&self, port: Port, age: Duration) -> Duration {
        let mut state = self.shared.state.lock();
        let waiting = &mut state.waiting[port as usize];
        while let Some((number, oldest)) = waiting.strangers.first_key_value() {
            let left = age.saturating_sub(oldest.since.elapsed());
            if !left.is_zero() {
                return left;
            }
            let number = *number;
            waiting.displace(number);
        }
        age
    }

    /// Waits while too many evicted strangers at the port are not closed yet, because they still use files.
    async fn settled(&self, port: Port) {
        let most = closing_max(self.shared.limits.strangers[port as usize]);
        loop {
            let closed = self.shared.closed.notified();
            tokio::pin!(closed);
            closed.as_mut().enable();
            if self.shared.state.lock().waiting[port as usize].closing < most {
                return;
            }
            closed.await;
        }
    }
}

impl Shared {
    fn take(&self, state: &mut State, party: Party) -> Result<(), NoSlot> {
        let most = self.limits.parties[party as usize];
        if state.parties[party as usize] >= most {
            return Err(NoSlot { party, most });
        }
        state.parties[party as usize] += 1;
        Ok(())
    }
}

impl ConnectionLimits {
    /// For this many clients, where files are no concern.
    #[must_use]
    pub fn for_clients(clients: usize) -> Self {
        let addresses = AddressLimits::default();
        Self { parties: [clients, 4 * clients.max(256), 1_024], strangers: [1_024, 256, 64, 64], addresses }
    }

    /// Whether many may be behind the address.
    fn is_shared(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        address.is_loopback() || self.addresses.shared.iter().any(|network| network.contains(&address))
    }
}

impl Connections {
    /// What clients behind this address are counted by: the IPv4 address, or the IPv6 network of 64 bits. `None`: many share it, so
    /// they are not counted.
    #[must_use]
    pub fn counted_as(&self, address: IpAddr) -> Option<IpAddr> {
        let is_shared = self.shared.limits.is_shared(address);
        (!is_shared).then(|| network(address).addr())
    }
}

/// How many evicted strangers may be open on top of the limit, because closing takes a moment.
fn closing_max(strangers: usize) -> usize {
    strangers / 2 + 1
}

/// What counts as one machine or household: an IPv4 address, or an IPv6 network of 64 bits.
fn network(address: IpAddr) -> IpNet {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Net::new_assert(address, 64).trunc().into(),
        address => address.into(),
    }
}

/// The slot of a connection.
pub struct Slot {
    shared: Arc<Shared>,
    port: Port,
    number: u64,
    party: OnceLock<Party>,
}

impl fmt::Debug for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Slot")
            .field("port", &self.port)
            .field("party", &self.party.get())
            .finish_non_exhaustive()
    }
}

impl Slot {
    /// The other end has authenticated, and stops being a stranger. Its first [`Party`] stays. Costs an atomic read
    /// when it was called before.
    ///
    /// # Errors
    /// There is no slot for it, or its connection was just closed to make way for others.
    pub fn authenticated(&self, party: Party) -> Result<(), NoSlot> {
        if self.party.get().is_some() {
            return Ok(());
        }
        let mut state = self.shared.state.lock();
        if self.party.get().is_some() {
            return Ok(());
        }
        if !state.waiting[self.port as usize].strangers.contains_key(&self.number) {
            return Err(NoSlot { party, most: self.shared.limits.parties[party as usize] });
        }
        self.shared.take(&mut state, party)?;
        state.waiting[self.port as usize].strangers.remove(&self.number);
        self.party.get_or_init(|| party);
        Ok(())
    }

    /// The connection has another file from now on; the former one is closed.
    fn moves_to(&self, file: RawFd, former: Tracked) {
        let mut state = self.shared.state.lock();
        if let Some((_, known)) = state.nodes.get_mut(&self.number) {
            *known = file;
        }
        drop(former);
    }

    /// Whether the other end has not authenticated.
    fn is_strangers(&self) -> bool {
        self.party.get().is_none()
    }

    /// The connection is about to be closed. Once.
    fn leave(&self) {
        let mut state = self.shared.state.lock();
        state.nodes.remove(&self.number);
        if let Some(party) = self.party.get() {
            state.parties[*party as usize] -= 1;
            return;
        }
        let waiting = &mut state.waiting[self.port as usize];
        if waiting.strangers.remove(&self.number).is_none() {
            waiting.closing -= 1;
            drop(state);
            self.shared.closed.notify_waiters();
        }
    }
}

/// A slot that is taken until this is dropped.
#[derive(Debug)]
pub struct SlotGuard(Arc<Slot>);

impl Drop for SlotGuard {
    fn drop(&mut self) {
        self.0.leave();
    }
}
