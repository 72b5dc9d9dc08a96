//! How much load, and of which kind.

use std::ops::RangeInclusive;
use std::time::Duration;

use rand::SeedableRng;
use rand::rngs::StdRng;
use roomkeeper_types::{RoomName, UserId};

use super::{ChatFocus, apps};
use crate::check::counts;
use crate::history::Gate;
use crate::history::readers::Transport;

/// Alone and in blocks, such messages lie on both sides of the size from which a node stores values in its heap.
const LARGE_FILLING_MAX: usize = 12_000;

/// What to run. Everything random follows from `seed`.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Rooms, created by the first publish or join.
    pub rooms: Vec<RoomName>,
    /// Writers of each room.
    pub writers: u32,
    /// Whether each writer stays at one node, which relays unless it is the owner.
    pub pinned_writers: bool,
    /// Subscribers of each room, from the beginning on; every other one through a node that relays.
    pub watchers: u32,
    /// Readers of each room, who ask its owner where it stands.
    pub readers: u32,
    /// Publishes that a writer has under way.
    pub window: usize,
    /// A writer's pause between two publishes.
    pub pause: Duration,
    /// A reader's pause between two reads.
    pub read_pause: Duration,
    /// One publish in this many has several messages; 0: none.
    pub bulk_every: u64,
    /// How many messages those have.
    pub bulk: RangeInclusive<usize>,
    /// Bytes that a message is filled up with.
    pub filling: RangeInclusive<usize>,
    /// Whether the first room has messages of up to 12 kB, or more by `filling`, and a scenario also sends [`Files`](super::Files).
    pub large_values: bool,
    /// One acked publish in this many is repeated through another node; 0: none, 1: all. Those
    /// that end unknown always are.
    pub retry_every: u64,
    /// The first subscriber of each room crashes after about this long, and another one goes on for it.
    pub churn: Option<Duration>,
    /// From a publish to its end, over all of the client's own retries: longer than an ordinary outage, so
    /// that an unknown outcome is the exception.
    pub deadline: Duration,
    /// The deadline of a retry through a chosen node, which may be dead.
    pub retry_deadline: Duration,
    /// How long readers and every other writer stay with a silent owner that owes them an answer. With little patience they have left
    /// before a stopped one wakes, and nobody hears what it says then.
    pub answer_timeout: Duration,
    /// The `answer_timeout` of all other clients, if not the SDK's default.
    pub others_answer_timeout: Option<Duration>,
    /// Number of rooms that also have a durable consumer that is killed again and again, one who holds
    /// messages and subscribers who are told of them, and one who publishes on a condition.
    pub features: usize,
    /// Whether there are also members in them who come and go, and some who stay and are told of it. In the end it
    /// takes up to 8 s until a new owner knows who is there.
    pub members: bool,
    /// Whether guests try what their tokens do not allow: where nodes know the key of `admission`.
    pub guests: bool,
    /// Whether a scenario also runs the [`Chat`](super::Chat) load, and with which focus.
    pub chat: Option<ChatFocus>,
    /// Who all writers say they are: a message is known by its id only to the same sender.
    pub user: UserId,
    /// Decides sizes, ids and nodes.
    pub seed: u64,
}

impl Plan {
    /// A load that two cores can carry in a debug build: some 600 messages per second over `rooms` rooms
    /// named `PREFIX-n`.
    ///
    /// # Panics
    /// The prefix is not the beginning of a room's name.
    #[must_use]
    pub fn new(prefix: &str, rooms: u32) -> Self {
        let name = |n| match format!("{prefix}-{n}").parse() {
            Ok(name) => name,
            Err(error) => panic!("{prefix}-{n}: {error}"),
        };
        let user = match "chaos".parse() {
            Ok(user) => user,
            Err(error) => panic!("the writers' name: {error}"),
        };
        Self {
            rooms: (0..rooms).map(name).collect(),
            writers: 2,
            pinned_writers: false,
            watchers: 2,
            readers: 1,
            window: 16,
            pause: Duration::from_millis(6) * rooms,
            read_pause: Duration::from_millis(50) * rooms,
            bulk_every: 10,
            bulk: 2..=8,
            filling: 0..=200,
            large_values: false,
            retry_every: 4,
            churn: None,
            deadline: Duration::from_secs(60),
            retry_deadline: Duration::from_secs(5),
            answer_timeout: Duration::from_millis(800),
            others_answer_timeout: None,
            features: 0,
            members: true,
            guests: false,
            chat: None,
            user,
            seed: 1,
        }
    }

    /// Adds rooms that have an app. The total load does not change.
    ///
    /// # Panics
    /// Their names are none, which does not happen.
    #[must_use]
    pub fn with_apps(mut self) -> Self {
        let before = self.rooms.len();
        self.rooms.extend(apps::rooms().map(|name| match name.parse() {
            Ok(room) => room,
            Err(error) => panic!("{name}: {error}"),
        }));
        let more = self.rooms.len() as f64 / before as f64;
        (self.pause, self.read_pause) = (self.pause.mul_f64(more), self.read_pause.mul_f64(more));
        self
    }

    /// Makes the clients tolerate a slow node. By default they reconnect and resend after 800 ms of silence, which overloads a busy
    /// machine further. A killed node closes its connections, so they still notice that at once.
    #[must_use]
    pub fn with_relaxed_clients(self) -> Self {
        let answer_timeout = Duration::from_secs(7);
        Self { answer_timeout, others_answer_timeout: Some(answer_timeout), ..self }
    }

    /// Whether [`deploy`](super::deploy) has to come first.
    #[must_use]
    pub fn needs_apps(&self) -> bool {
        apps::are_needed(&self.rooms)
    }

    /// Bytes that a message of this room is filled up with.
    pub(super) fn filling_of(&self, room: &RoomName) -> RangeInclusive<usize> {
        match self.large_values && self.rooms.first() == Some(room) {
            true => *self.filling.start()..=LARGE_FILLING_MAX.max(*self.filling.end()),
            false => self.filling.clone(),
        }
    }

    /// The rooms with more than messages.
    pub(super) fn featured(&self) -> &[RoomName] {
        &self.rooms[..self.features.min(self.rooms.len())]
    }

    /// What a run of this load has to show, or it proves nothing of the features.
    #[must_use]
    pub fn gates(&self) -> Vec<Gate> {
        let featured: &[(&str, u64)] = &[
            (counts::COMMITS, 20),
            (counts::REDELIVERED, 1),
            (counts::CREDIT_SPENT, 1),
            (counts::HOLDS_CONFIRMED, 3),
            (counts::HOLDS_ROLLED_BACK, 2),
            (counts::HOLDS_EXPIRED, 1),
            (counts::HELD_TOLD, 10),
            (counts::CONDITIONAL, 1),
            (counts::CONFLICTS, 1),
        ];
        let members: &[(&str, u64)] = &[(counts::PRESENCE_JOINS, 3), (counts::PRESENCE_LEAVES, 1)];
        let guests: &[(&str, u64)] =
            &[(counts::REFUSED_GUESTS, 10), (counts::TOLD_GUESTS, 10), (counts::TOKENS_RUN_OUT, 1)];
        let apps: &[(&str, u64)] = &[(counts::TOLD, 50), (counts::APP_REFUSALS, 10)];
        let chat: &[(&str, u64)] = &[
            (counts::REVOKED_DIRECT, 3),
            (counts::REVOKED_RELAYED, 3),
            (counts::SIGNALS_HEARD, 3),
            (counts::PUBLISHES_WITHOUT_GRANT, 20),
            (counts::REDACTED_MESSAGES_READ, 50),
            (counts::REDACTED_EDITS_READ, 20),
        ];
        let backends: &[(&str, u64)] = &[
            (counts::WEBHOOK_REFUSALS, 20),
            (counts::BACKLOGS_INHERITED, 3),
            (counts::CALLS_ANSWERED_TWICE, 20),
            (counts::CALLS_RETRIED, 5),
            (counts::STREAMS_COMPLETED, 10),
            (counts::STREAMS_INTERRUPTED, 1),
            (counts::BLOCKS_DURING_FAULTS, 2),
            (counts::PUBLISHES_WHILE_BLOCKED, 50),
            (counts::SETTLED_BLOCKS, 5),
            (counts::SETTLED_UNBLOCKS, 5),
            (counts::HAND_OVERS_BY_LEAVING, 5),
            (counts::HAND_OVERS_BY_ERASURE, 1),
        ];
        let gates = |wanted: bool, gates: &[(&str, u64)]| -> Vec<Gate> {
            let gates = gates.iter().filter(|_| wanted);
            gates.map(|(count, at_least)| Gate::new(count, *at_least)).collect()
        };
        let has_members = self.features > 0 && self.members;
        [
            gates(self.features > 0, featured),
            gates(has_members, members),
            gates(self.guests, guests),
            gates(self.needs_apps(), apps),
            gates(self.chat.is_some(), chat),
            gates(self.chat == Some(ChatFocus::Backends), backends),
            if self.chat == Some(ChatFocus::Readers) { reader_gates() } else { Vec::new() },
        ]
        .concat()
    }

    /// The random numbers of one part of the load: no part's depend on how fast another one is.
    pub(super) fn rng(&self, part: &str, number: usize) -> StdRng {
        let mut text = self.seed.to_be_bytes().to_vec();
        text.extend_from_slice(part.as_bytes());
        text.extend_from_slice(&number.to_be_bytes());
        StdRng::seed_from_u64(xxhash_rust::xxh3::xxh3_64(&text))
    }

    /// How long a subscriber waits for something while load goes on.
    pub(super) fn patience(&self) -> Duration {
        self.deadline
    }
}

/// Each transport has its own gates, so that the others cannot hide that it showed nothing.
fn reader_gates() -> Vec<Gate> {
    let mut gates = vec![
        Gate::new(counts::PAGES, 30),
        Gate::new(counts::PAGED_EDITS, 10),
        Gate::new(counts::PAGED_REDACTIONS, 10),
    ];
    for transport in Transport::ALL {
        gates.extend([
            Gate::new(&transport.count(counts::ITEMS), 200),
            Gate::new(&transport.count(counts::REVOKED), 2),
            Gate::new(&transport.count(counts::REDACTED_READ), 2),
            Gate::new(&transport.count(counts::OWNERS_OUTLIVED), 1),
        ]);
    }
    gates.extend(Transport::WITH_VIEWS.map(|transport| Gate::new(&transport.count(counts::SUMMARIES), 20)));
    gates
}
