//! Who has connections to this node, and how many each user has.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_net::{Connection, Connections, Party, Slot};
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_tls::Person;
use roomkeeper_types::UserId;

use super::{CONNECTIONS, Exceeded, Limiter, Meter};
use crate::metrics::{Limit, Limited};

/// A client that finds no free slot on this node is told to come back after this long.
const NO_PLACE_PAUSE_MS: u32 = 2_000;

/// A connection's other end, and its connection slot.
#[derive(Clone)]
pub struct Peer {
    /// The remote address.
    pub address: SocketAddr,
    /// Whether the other end may be a node that relays.
    pub may_relay: bool,
    /// The rate meter for the connection's plain requests.
    pub meter: Arc<Meter>,
    /// The subject of its client certificate, if it has shown one.
    pub person: Option<Arc<Person>>,
    slot: Arc<Slot>,
    /// `None`: users may have any number.
    users: Option<Arc<UserConnections>>,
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
            meter: Arc::default(),
            person: connection.person().map(Arc::new),
            slot: connection.slot().clone(),
            users: limiter.connections.clone(),
            counted: Arc::default(),
            limited: limiter.limited.clone(),
        }
    }

    /// Notes that the other end has authenticated as this user, so that its connection is not closed to make room for
    /// others.
    ///
    /// # Errors
    /// `rate_limited`: the user has too many connections; `unavailable`: this node has no free slot.
    pub fn authenticated(&self, party: Party, user: &UserId) -> Result<(), Error> {
        let mut counted = self.counted.lock();
        let is_counted = counted.as_ref().is_some_and(|counted| counted.user == *user);
        // Nodes count their own clients, and anonymous clients have nothing in common.
        let is_limited = party == Party::Client && *user != UserId::anonymous();
        let taken = match &self.users {
            Some(users) if is_limited && !is_counted => Some(users.open(user).inspect_err(|_| {
                self.limited.of(CONNECTIONS.kind).inc();
            })?),
            _ => None,
        };
        self.slot.authenticated(party).map_err(|error| {
            self.limited.of(Limit::Connections).inc();
            let retry_after_ms = Some(NO_PLACE_PAUSE_MS);
            Error { retry_after_ms, ..Error::new(ErrorCode::Unavailable, error.to_string()) }
        })?;
        if taken.is_some() {
            *counted = taken;
        }
        Ok(())
    }
}

/// Counts the connections of each user, up to a number.
#[derive(Debug)]
pub(super) struct UserConnections {
    most: NonZeroU32,
    /// Users without a connection are not kept.
    users: Mutex<HashMap<UserId, u32>>,
}

/// One of a user's connections. Dropping it makes room for another one.
#[derive(Debug)]
pub(super) struct UserConnection {
    of: Arc<UserConnections>,
    user: UserId,
}

impl UserConnections {
    pub(super) fn new(most: NonZeroU32) -> Arc<Self> {
        Arc::new(Self { most, users: Mutex::default() })
    }

    /// Counts a user's connection.
    ///
    /// # Errors
    /// The user has too many.
    pub(super) fn open(self: &Arc<Self>, user: &UserId) -> Result<UserConnection, Exceeded> {
        let mut users = self.users.lock();
        match users.entry(user.clone()) {
            Entry::Occupied(open) if *open.get() >= self.most.get() => {
                return Err(Exceeded { bound: CONNECTIONS, most: self.most.get(), wait: None });
            }
            Entry::Occupied(mut open) => *open.get_mut() += 1,
            Entry::Vacant(none) => {
                none.insert(1);
            }
        }
        Ok(UserConnection { of: self.clone(), user: user.clone() })
    }
}

impl Drop for UserConnection {
    fn drop(&mut self) {
        let mut users = self.of.users.lock();
        if let Entry::Occupied(mut open) = users.entry(self.user.clone()) {
            *open.get_mut() -= 1;
            if *open.get() == 0 {
                open.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_has_so_many_connections_and_room_for_another_when_one_goes() {
        let connections = UserConnections::new(NonZeroU32::new(2).unwrap());
        let [ann, bob]: [UserId; 2] = ["ann", "bob"].map(|user| user.parse().unwrap());
        let first = connections.open(&ann).unwrap();
        let second = connections.open(&ann).unwrap();
        assert!(connections.open(&ann).is_err());
        let of_bob = connections.open(&bob).unwrap();
        drop(first);
        let third = connections.open(&ann).unwrap();
        assert!(connections.open(&ann).is_err());
        drop((second, third, of_bob));
        assert!(connections.users.lock().is_empty(), "users without a connection are forgotten");
    }
}
