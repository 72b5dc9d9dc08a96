//! The rows of the comparison: what runs against which peer.

use crate::figures::Figure::{self, *};
use crate::load::{Access, Feed, Ids, Load, Pace};
use crate::systems::Kind::{self, JetStream, Redis};

#[derive(Debug)]
pub(crate) struct Row {
    /// Its name for `--rows`.
    pub(crate) name: &'static str,
    pub(crate) scenario: Scenario,
    pub(crate) peer: Option<Kind>,
    /// Its lines in the table.
    pub(crate) lines: &'static [Line],
}

/// A label, and the figure to show.
pub(crate) type Line = (&'static str, Figure);

/// What happens on a new cluster.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Scenario {
    Steady(Load),
    /// A steady load of sessions, with TLS on all its connections, and tokens.
    Secure(Load),
    /// A steady load whose rooms all share one Raft group.
    OneShard(Load),
    /// Uploads files, and downloads them.
    Files,
    /// Runs `flood`, deletes its rooms, and measures the first seconds of `probe` in other rooms.
    AfterFlood {
        flood: Load,
        probe: Load,
    },
    /// Runs `roomkeeper bench publish`. It uses the Rust SDK, which reconnects when a server is slow to answer.
    Sdk,
    /// Creates the load's rooms, and measures CPU time without any client.
    IdleNodes(Load),
    /// Measures the memory that the load's silent clients add.
    IdleClients(Load),
}

const PIPELINED: Load = Load {
    rooms: 1,
    publishers: 8,
    listeners: 0,
    pace: Pace::Window(256),
    size: Some(128),
    ids: Ids::Random,
    access: Access::Direct,
};
const PIPELINED_1K: Load = Load { size: Some(1024), ..PIPELINED };
const CHAT: Load = Load { rooms: 250, publishers: 1000, pace: Pace::Window(1), size: None, ..PIPELINED };
const SESSIONS: Load =
    Load { pace: Pace::Echo, ids: Ids::TimeOrdered, access: Access::Session(Feed::Consumer), ..CHAT };
const REPUBLISHED: Load = Load { access: Access::Session(Feed::Republish), ..SESSIONS };
const PACED: Load = Load { publishers: 1, pace: Pace::Rate(500), ..PIPELINED };
const SILENT: Load = Load { publishers: 0, listeners: 5000, ..CHAT };

const fn steady(name: &'static str, load: Load, peer: Kind, lines: &'static [Line]) -> Row {
    Row { name, scenario: Scenario::Steady(load), peer: Some(peer), lines }
}

#[rustfmt::skip]
pub(crate) static ROWS: &[Row] = &[
    steady("pipelined", PIPELINED, JetStream, &[
        ("pipelined, 128 B, random ids: acks/s", PerSecond),
    ]),
    steady("pipelined-ordered", Load { ids: Ids::TimeOrdered, ..PIPELINED }, JetStream, &[
        ("pipelined, 128 B, time-ordered ids: acks/s", PerSecond),
    ]),
    steady("pipelined-1k", PIPELINED_1K, JetStream, &[
        ("pipelined, 1 KiB, random ids: acks/s", PerSecond),
    ]),
    Row {
        name: "pipelined-1k-rooms",
        scenario: Scenario::OneShard(Load { rooms: 30, publishers: 30, pace: Pace::Window(64), ..PIPELINED_1K }),
        peer: Some(JetStream),
        lines: &[("pipelined, 1 KiB, 30 rooms in one shard: acks/s", PerSecond)],
    },
    steady("chat", CHAT, JetStream, &[
        ("chat, 1,000 connections in 250 rooms, random ids: acks/s", PerSecond),
    ]),
    steady("chat-ordered", Load { ids: Ids::TimeOrdered, ..CHAT }, JetStream, &[
        ("chat, time-ordered ids: acks/s", PerSecond),
    ]),
    steady("sessions", SESSIONS, JetStream, &[
        ("chat with subscribers, session sockets at any node, against consumers: messages/s", PerSecond),
    ]),
    steady("sessions-republish", REPUBLISHED, JetStream, &[
        ("chat with subscribers, against republishing: messages/s", PerSecond),
    ]),
    Row {
        name: "sessions-secure",
        scenario: Scenario::Secure(REPUBLISHED),
        peer: Some(JetStream),
        lines: &[("the same with TLS and tokens: messages/s", PerSecond)],
    },
    Row {
        name: "files",
        scenario: Scenario::Files,
        peer: Some(JetStream),
        lines: &[("uploads: MiB/s", UploadMibPerSecond), ("downloads: MiB/s", DownloadMibPerSecond)],
    },
    steady("latency", PACED, JetStream, &[
        ("publish to ack at 500/s: p50, ms", P50Millis),
        ("publish to ack at 500/s: p99, ms", P99Millis),
    ]),
    Row {
        name: "after-flood",
        scenario: Scenario::AfterFlood { flood: PIPELINED_1K, probe: PACED },
        peer: Some(JetStream),
        lines: &[("publish to ack after a 1 KiB flood and its deletion: p99, ms", P99Millis)],
    },
    steady("fanout-100", Load { listeners: 100, pace: Pace::Lead(640), ..PACED }, Redis, &[
        ("fan-out to 100: deliveries/s", PerSecond),
    ]),
    steady("fanout-1000", Load { listeners: 1000, pace: Pace::Lead(64), ..PACED }, Redis, &[
        ("fan-out to 1,000: deliveries/s", PerSecond),
    ]),
    steady("delivery", Load { listeners: 1000, pace: Pace::Rate(20), ..PACED }, Redis, &[
        ("delivery to 1,000 at 20 messages/s: p99, ms", P99Millis),
    ]),
    Row {
        name: "sustained",
        scenario: Scenario::Sdk,
        peer: None,
        lines: &[
            ("`bench publish`: rate against that of the first tenth", Sustained),
            ("`bench publish`: reconnects", Reconnects),
        ],
    },
    Row {
        name: "idle-node",
        scenario: Scenario::IdleNodes(SILENT),
        peer: Some(JetStream),
        lines: &[("an idle node: % of a core", IdlePercent)],
    },
    Row {
        name: "idle-connection",
        scenario: Scenario::IdleClients(SILENT),
        peer: Some(JetStream),
        lines: &[("an idle connection: KiB", ConnectionKib)],
    },
    Row {
        name: "idle-session",
        scenario: Scenario::IdleClients(Load { access: REPUBLISHED.access, ..SILENT }),
        peer: Some(JetStream),
        lines: &[("an idle session socket at any node: KiB", ConnectionKib)],
    },
];
