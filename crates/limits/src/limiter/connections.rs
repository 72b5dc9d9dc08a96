//! Who has connections to this node, and how many each user has.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use roomkeeper_fair::Mutex;
use roomkeeper_host::metrics::{Limit, Limited};
use roomkeeper_net::{Connection, Connections, Party, Slot};
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_tls::Person;
use roomkeeper_types::UserId;
use tokio::time::Instant;

use super::counts::{Counted, UserCounts};
use super::{CONNECTIONS, Exceeded, Limiter, Meter};

/// A client that finds no free slot on this node is told to come back after this long.
const NO_PLACE_PAUSE_MS: u32 = 2_000;

/// A connection's other end, and its connection slot.
#[derive(Clone)]
pub struct Peer {
    /// The remote address.
    pub address: SocketAddr,
    /// Whether the other end may be a node that relays.
    pub may_relay: bool,
    /// See [`Connections::uses_public_name`].
    pub uses_public_name: bool,
    /// The rate meter for the connection's plain requests.
    pub meter: Arc<Meter>,
    /// The subject of its client certificate, if it has shown one.
    pub person: Option<Arc<Person>>,
    slot: Arc<Slot>,
    users: Arc<UserConnections>,
    /// The most connections of one user to the admin port: half of its slots, so that nobody can keep the others out.
    operator_max: u32,
    /// Counts the connection among those of the user who spoke last over it.
    counted: Arc<Mutex<Option<UserConnection>>>,
    limited: Limited,
}

impl Peer {
    /// The other end of one of these connections.
    pub fn new(
        address: SocketAddr,
        connection: &Connection,
        connections: &Connections,
        limiter: &Limiter,
    ) -> Self {
        Self {
            address,
            may_relay: connections.may_relay(connection),
            uses_public_name: connections.uses_public_name(connection),
            meter: Arc::default(),
            person: connection.person().map(Arc::new),
            slot: connection.slot().clone(),
            users: limiter.connections.clone(),
            operator_max: u32::try_from(connections.limits().parties[Party::Operator as usize] / 2)
                .unwrap_or(u32::MAX),
            counted: Arc::default(),
            limited: limiter.limited.clone(),
        }
    }

    /// A copy of this peer for a client that outlasts the network connection, and so counts as one more of its user's.
    #[must_use]
    pub fn detached(&self) -> Self {
        Self { counted: Arc::default(), ..self.clone() }
    }

    /// Notes that the other end has authenticated as this user, so that its connection is not closed to make room for
    /// others.
    ///
    /// # Errors
    /// `rate_limited`: the user has too many connections; `unavailable`: this node has no free slot.
    pub fn authenticated(&self, party: Party, user: &UserId) -> Result<(), Error> {
        let mut counted = self.counted.lock();
        let is_counted = counted.as_ref().is_some_and(|open| open.counted.user == *user);
        // Nodes count their own clients, and anonymous clients have nothing in common.
        let is_limited = matches!(party, Party::Client | Party::Operator) && *user != UserId::anonymous();
        let taken = match is_limited && !is_counted {
            true => Some(self.open(party, user).inspect_err(|_| {
                self.limited.of(CONNECTIONS.kind).inc();
            })?),
            false => None,
        };
        self.slot.authenticated(party).map_err(|error| {
            self.limited.of(Limit::Connections).inc();
            let retry_after_ms = Some(NO_PLACE_PAUSE_MS);
            Error { retry_after_ms, ..Error::new(ErrorCode::Unavailable, error.to_string()) }
        })?;
        if taken.is_some() {
            *counted = taken;
        } else if let Some(counted) = counted.as_mut().filter(|_| is_counted) {
            counted.proved = Instant::now();
        }
        Ok(())
    }

    /// Counts one more connection of a user. Those to the admin port count apart.
    fn open(&self, party: Party, user: &UserId) -> Result<UserConnection, Exceeded> {
        match party {
            Party::Operator => UserConnection::among(&self.users.operators, user, self.operator_max),
            _ => self.users.open(user),
        }
    }

    /// Whether the connection counts as a user's, although nobody has authenticated as that user over it for this long.
    #[must_use]
    pub fn is_unproven_for(&self, time: Duration) -> bool {
        self.counted.lock().as_ref().is_some_and(|counted| counted.proved.elapsed() > time)
    }
}

/// Counts the connections of each user, up to a number.
#[derive(Debug, Default)]
pub(super) struct UserConnections {
    /// For clients. 0: any number.
    most: AtomicU32,
    clients: Arc<UserCounts>,
    operators: Arc<UserCounts>,
}

/// One of a user's connections. Dropping it makes room for another one.
#[derive(Debug)]
pub(super) struct UserConnection {
    counted: Counted,
    /// When the user last authenticated over it.
    proved: Instant,
}

impl UserConnections {
    pub(super) fn set_most(&self, most: u32) {
        self.most.store(most, Ordering::Relaxed);
    }

    /// Counts a client's connection.
    ///
    /// # Errors
    /// The user has too many.
    pub(super) fn open(&self, user: &UserId) -> Result<UserConnection, Exceeded> {
        UserConnection::among(&self.clients, user, self.most.load(Ordering::Relaxed))
    }
}

impl UserConnection {
    fn among(counts: &Arc<UserCounts>, user: &UserId, most: u32) -> Result<Self, Exceeded> {
        let counted = counts.add(user, most).ok_or(Exceeded { bound: CONNECTIONS, most, wait: None })?;
        Ok(Self { counted, proved: Instant::now() })
    }
}
