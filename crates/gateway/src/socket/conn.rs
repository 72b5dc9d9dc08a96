//! One client's WebSocket: what its reader and its writer share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use roomkeeper_protocol::{Codec, Hello, HelloOk, Limits};
use roomkeeper_rooms::Client;
use roomkeeper_types::UserId;
use tokio::time::Instant;

use crate::edge::Edge;

pub(super) struct Conn {
    pub(super) edge: Arc<Edge>,
    pub(super) client: Arc<Client>,
    pub(super) codec: Codec,
    /// Those of its handshake: the client is told them only once, so a reload must not change them.
    pub(super) limits: Limits,
    /// Names the connection to a client that wants to resume it. The protocol calls it `session`.
    id: u128,
    opened: Instant,
    /// The client's last sign of life, in milliseconds after `opened`.
    alive_ms: AtomicU64,
    sends_heartbeats: AtomicBool,
}

impl Conn {
    pub(super) fn new(edge: Arc<Edge>, client: Arc<Client>, codec: Codec) -> Self {
        let (alive_ms, sends_heartbeats) = Default::default();
        let limits = edge.limits(client.is_relay);
        Self {
            edge,
            client,
            codec,
            limits,
            id: rand::random(),
            opened: Instant::now(),
            alive_ms,
            sends_heartbeats,
        }
    }

    /// The reply to a `hello` that was accepted.
    pub(super) fn welcome(&self, hello: &Hello) -> HelloOk {
        let (rooms, principal) = (&self.edge.rooms, self.client.principal());
        let user = principal.identity().user().clone();
        // Until format 4, a room's owner may not know the command `life`.
        let lineage = rooms.host.has_format_4().then_some("lineage");
        HelloOk {
            node: rooms.host.identity().node,
            cluster: rooms.host.identity().cluster,
            hint: if principal.is_unverified() { hint(hello, &user) } else { None },
            user,
            session: format!("{:032x}", self.id),
            time: rooms.access.now(),
            heartbeat_ms: HEARTBEAT_MS,
            limits: if self.client.is_relay { rooms.config().limits } else { self.limits },
            features: ["apps", "views", "grants", "edits"]
                .into_iter()
                .chain(lineage)
                .map(str::to_owned)
                .collect(),
            expires: principal.identity().expires(),
        }
    }

    /// Notes a sign of life.
    pub(super) fn note_alive(&self) {
        let ms = u64::try_from(self.opened.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.alive_ms.store(ms, Ordering::Relaxed);
    }

    /// Notes that the client sends heartbeats. Relayed ones say nothing about the relaying node.
    pub(super) fn note_beat(&self) {
        self.sends_heartbeats.store(!self.client.is_relay, Ordering::Relaxed);
    }

    pub(super) fn ping_timeouts(&self) -> PingTimeouts {
        PingTimeouts::with(
            self.edge.rooms.config().ping_interval,
            self.sends_heartbeats.load(Ordering::Relaxed),
        )
    }

    /// When the client last gave a sign of life, in milliseconds since the socket was opened.
    pub(super) fn alive_ms(&self) -> u64 {
        self.alive_ms.load(Ordering::Relaxed)
    }

    /// How long ago the client gave its last sign of life.
    pub(super) fn silent_for(&self) -> Duration {
        self.opened.elapsed().saturating_sub(Duration::from_millis(self.alive_ms()))
    }
}

/// Tells a developer which part of a `hello` has no effect.
fn hint(hello: &Hello, user: &UserId) -> Option<String> {
    let mut hints = Vec::new();
    if let Some(unknown) = &hello.unknown {
        let unknown = unknown.join(", ");
        hints.push(format!("hello has no field {unknown}: expected user, device, session, client or token"));
    }
    if hello.user.is_none() && *user == UserId::anonymous() {
        hints.push("without `user` you are anonymous".to_owned());
    }
    (!hints.is_empty()).then(|| hints.join("; "))
}

/// Shortest and longest time between a client's heartbeats, milliseconds.
pub(super) const HEARTBEAT_MS: [u32; 2] = [3_500, 7_000];

/// A heartbeat is overdue this long after the one before.
const BEAT_OVERDUE: Duration = Duration::from_millis(HEARTBEAT_MS[1] as u64 + 250);

/// How long a client may be silent before it is pinged, and before it is given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PingTimeouts {
    /// Silence after which it is pinged.
    pub(super) quiet: Duration,
    /// Further silence after which it is given up.
    pub(super) answer: Duration,
}

impl PingTimeouts {
    /// A client that sends heartbeats is pinged only when the next one is overdue, unless pings are more frequent
    /// than heartbeats anyway.
    pub(super) fn with(interval: Duration, beats: bool) -> Self {
        let shortest = Duration::from_millis(HEARTBEAT_MS[0].into());
        if beats && (shortest..BEAT_OVERDUE).contains(&interval) {
            return Self { quiet: BEAT_OVERDUE, answer: interval / 2 };
        }
        Self { quiet: interval, answer: interval }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_that_sends_heartbeats_is_asked_when_one_is_overdue_and_given_up_in_ten_seconds() {
        let (default, short, long) =
            (Duration::from_secs(4), Duration::from_millis(200), Duration::from_secs(60));
        for interval in [default, short, long] {
            assert_eq!(
                PingTimeouts::with(interval, false),
                PingTimeouts { quiet: interval, answer: interval }
            );
        }
        let PingTimeouts { quiet, answer } = PingTimeouts::with(default, true);
        assert!(quiet > Duration::from_millis(HEARTBEAT_MS[1].into()), "{quiet:?}");
        assert!(quiet + answer < Duration::from_secs(10), "{quiet:?} {answer:?}");
        for interval in [short, long] {
            assert_eq!(PingTimeouts::with(interval, true), PingTimeouts::with(interval, false));
        }
    }
}
