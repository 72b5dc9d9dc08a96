//! Records of privileged access, and how a node merges them. `local/privileged.rs` decides which accesses are privileged.

use std::collections::{BTreeMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::time::Duration;

use roomkeeper_auth::{Identity, Role};
use roomkeeper_types::UserId;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// Equal accesses within one window have one record.
pub(super) const WINDOW: Duration = Duration::from_secs(3_600);
/// Records in a window for one user and kind of access. A backend's reads thus hide neither its exports nor another user's reads.
pub(super) const USER_RECORDS_MAX: u32 = 100;
/// Records in a window for all users together.
const RECORDS_MAX: u32 = 2_000;
/// Different accesses in a window that get a line in the node's log. Further ones are only counted, each time.
const LOGGED_MAX: usize = 100_000;

/// A use of a role, or of a token's exemption from grants. It has no content, no query and no author of a message, because erasures
/// pass over the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Access {
    /// What the user did.
    pub kind: AccessKind,
    /// A room as [`room_label`](super::room_label) names it, or the prefix of a list or search, followed by `*`.
    pub rooms: String,
    /// The token's user.
    pub user: UserId,
    /// The token's role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// The client's address, if the room's owner knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<IpAddr>,
}

impl Access {
    /// An access by this client.
    #[must_use]
    pub fn new(kind: AccessKind, rooms: String, (by, from): (&Identity, Option<IpAddr>)) -> Self {
        Self { kind, rooms, user: by.user().clone(), role: by.role(), from }
    }

    pub(super) fn log(&self) {
        let Self { kind, rooms, user, role, from } = self;
        let (kind, user) = (kind.name(), user.as_str());
        tracing::info!(target: "roomkeeper::audit", kind, rooms, user, ?role, ?from, "privileged access");
    }
}

/// What a privileged access does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AccessKind {
    /// Reads messages, files, or an app's views or rows.
    Read,
    /// Searches messages.
    Search,
    /// Exports a room.
    Export,
    /// Redacts messages.
    Redact,
    /// Sets the user's own grant.
    SelfGrant,
}

impl AccessKind {
    /// Its name in a record.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Search => "search",
            Self::Export => "export",
            Self::Redact => "redact",
            Self::SelfGrant => "self_grant",
        }
    }
}

/// A user's accesses of one kind that got no record in the last window.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FurtherAccesses {
    /// What the user did.
    pub kind: AccessKind,
    /// The token's user.
    pub user: UserId,
    /// How many.
    pub count: u64,
}

/// Where an access is written down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Destination {
    /// In the audit log's room and the node's log.
    Room,
    /// In the node's log.
    NodeLog,
    /// Nowhere: it is a repeat, or only counted.
    None,
}

#[derive(Default)]
struct Tally {
    recorded: u32,
    further: u64,
}

/// The accesses of the current window.
pub(super) struct Accesses {
    /// Hashes, so that an entry takes eight bytes. Their key is random, so a client cannot choose a collision.
    seen: HashSet<u64>,
    hasher: RandomState,
    /// Each has at least one record, which bounds their number.
    tallies: BTreeMap<(UserId, AccessKind), Tally>,
    recorded: u32,
    /// Accesses without a record whose user has no tally.
    unattributed: u64,
    begun: Instant,
}

impl Accesses {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            seen: HashSet::new(),
            hasher: RandomState::new(),
            tallies: BTreeMap::new(),
            recorded: 0,
            unattributed: 0,
            begun: now,
        }
    }

    /// Notes an access. `has_space`: whether the queue of records takes another one.
    pub(super) fn admit(&mut self, access: &Access, has_space: bool) -> Destination {
        let hash = self.hasher.hash_one(access);
        if self.seen.contains(&hash) {
            return Destination::None;
        }
        let key = (access.user.clone(), access.kind);
        let recorded = self.tallies.get(&key).map_or(0, |tally| tally.recorded);
        if has_space && recorded < USER_RECORDS_MAX && self.recorded < RECORDS_MAX {
            self.tallies.entry(key).or_default().recorded += 1;
            self.recorded += 1;
            self.seen.insert(hash);
            return Destination::Room;
        }
        *self.tallies.get_mut(&key).map_or(&mut self.unattributed, |tally| &mut tally.further) += 1;
        if self.seen.len() >= LOGGED_MAX {
            return Destination::None;
        }
        self.seen.insert(hash);
        Destination::NodeLog
    }

    /// Begins a new window if it is time. Returns what got no record in the last one: by user, and the number of the rest.
    pub(super) fn turn(&mut self, now: Instant) -> Option<(Vec<FurtherAccesses>, u64)> {
        if now.saturating_duration_since(self.begun) < WINDOW {
            return None;
        }
        let Self { tallies, unattributed, .. } = std::mem::replace(self, Self::new(now));
        let further = tallies
            .into_iter()
            .filter(|(_, tally)| tally.further > 0)
            .map(|((user, kind), tally)| FurtherAccesses { kind, user, count: tally.further });
        Some((further.collect(), unattributed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn access(user: &str, kind: AccessKind, room: usize) -> Access {
        Access { kind, rooms: room.to_string(), user: user.parse().unwrap(), role: None, from: None }
    }

    #[test]
    fn repeat_gets_no_record_until_the_next_window() {
        let now = Instant::now();
        let mut accesses = Accesses::new(now);
        let read = access("sam", AccessKind::Read, 1);
        let from_elsewhere = Access { from: Some([10, 0, 0, 5].into()), ..read.clone() };
        let admitted = [&read, &read, &from_elsewhere].map(|access| accesses.admit(access, true));
        assert_eq!(admitted, [Destination::Room, Destination::None, Destination::Room]);
        assert_eq!(accesses.turn(now + WINDOW / 2), None);
        assert_eq!(accesses.turn(now + WINDOW), Some((Vec::new(), 0)));
        assert_eq!(accesses.admit(&read, true), Destination::Room);
    }

    #[test]
    fn busy_backend_takes_bounded_memory_and_hides_no_other_access() {
        let now = Instant::now();
        let mut accesses = Accesses::new(now);
        let rooms = LOGGED_MAX + 50;
        let admitted: Vec<_> =
            (0..rooms).map(|room| accesses.admit(&access("backend", AccessKind::Read, room), true)).collect();
        let count = |wanted| admitted.iter().filter(|admitted| **admitted == wanted).count();
        assert_eq!((count(Destination::Room), count(Destination::None)), (USER_RECORDS_MAX as usize, 50));
        assert_eq!(accesses.seen.len(), LOGGED_MAX);
        for other in [access("sam", AccessKind::Read, 1), access("backend", AccessKind::Export, 1)] {
            assert_eq!(
                [(); 2].map(|()| accesses.admit(&other, true)),
                [Destination::Room, Destination::None]
            );
        }
        let count = rooms as u64 - u64::from(USER_RECORDS_MAX);
        let further = FurtherAccesses { kind: AccessKind::Read, user: "backend".parse().unwrap(), count };
        assert_eq!(accesses.turn(now + WINDOW), Some((vec![further], 0)));
    }

    #[test]
    fn many_users_take_bounded_memory() {
        let now = Instant::now();
        let mut accesses = Accesses::new(now);
        for user in 0..RECORDS_MAX + 7 {
            accesses.admit(&access(&user.to_string(), AccessKind::Read, 1), true);
        }
        assert_eq!(accesses.tallies.len(), RECORDS_MAX as usize);
        assert_eq!(accesses.turn(now + WINDOW), Some((Vec::new(), 7)));
    }
}
