//! Metrics of commands, limits and fan-out, and the building blocks for the metrics of other crates.
//!
//! Each counter is an atomic at a fixed position, so a message takes no lock and no look-up by label. Rooms and users are never
//! labels here, because there may be millions of them.

mod failures;
mod publish_times;
mod table;

use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};
use roomkeeper_protocol::{Error, PublishOk, SizeLimit};
use roomkeeper_room::QuotaError;
use roomkeeper_telemetry::Times;
use roomkeeper_types::NodeId;

use crate::label;
pub use failures::{FailedRequests, Failures};
use publish_times::PublishTimes;
pub use publish_times::ServedBy;
use table::Answers;
pub use table::{Asked, Label, Outcome, Table};

/// Upper bounds of the time that a publish takes.
pub static PUBLISH_BOUNDS: [Duration; 14] = [
    Duration::from_micros(500),
    Duration::from_millis(1),
    Duration::from_micros(2_500),
    Duration::from_millis(5),
    Duration::from_millis(10),
    Duration::from_millis(25),
    Duration::from_millis(50),
    Duration::from_millis(100),
    Duration::from_millis(250),
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::from_millis(2_500),
    Duration::from_secs(5),
    Duration::from_secs(10),
];

label! {
    /// What was relayed to another node.
    pub RelayKind, "kind" {
        /// A plain HTTP request.
        Http = "http",
        /// A room socket's channel.
        Room = "room",
        /// A multiplexed client's channel to one owner.
        Session = "session",
    }
}

label! {
    /// A limit that a client came up against.
    pub Limit, "limit" {
        /// `rates.commands_per_connection`.
        ConnectionCommands = "connection_commands",
        /// `rates.bytes_per_connection`.
        ConnectionBytes = "connection_bytes",
        /// `rates.messages_per_connection`.
        ConnectionMessages = "connection_messages",
        /// `rates.messages_per_user`.
        UserMessages = "user_messages",
        /// `rates.work_per_user`.
        UserWork = "user_work",
        /// `max_connections_per_user`.
        UserConnections = "user_connections",
        /// `max_joins_per_user`.
        UserJoins = "user_joins",
        /// `rates.messages_per_room`.
        RoomMessages = "room_messages",
        /// `roomkeeper limit set --messages`.
        CustomerMessages = "customer_messages",
        /// `roomkeeper limit set --bytes`.
        CustomerBytes = "customer_bytes",
        /// `max_connections`: the client was refused.
        Connections = "connections",
        /// `max_rooms_per_socket`.
        SocketRooms = "socket_rooms",
        /// `max_watches_per_socket`.
        SocketWatches = "socket_watches",
        /// `rates.signal_deliveries_per_room`, or joins were waiting: the signal was dropped.
        RoomSignals = "room_signals",
        /// `max_watches_per_room`.
        RoomWatches = "room_watches",
        /// `head_timeout`: the connection was closed.
        HeadTime = "head_time",
        /// `write_stall`, of the answer to a plain request: the connection was closed.
        WriteTime = "write_time",
        /// A client that was asked for a token presented none in time, and was disconnected.
        TokenTime = "token_time",
        /// `limits.max_frame`, of a frame or a body.
        FrameBytes = "frame_bytes",
        /// `limits.max_message`.
        MessageBytes = "message_bytes",
        /// `limits.max_batch`.
        BatchMessages = "batch_messages",
        /// `max_concurrent_reads`.
        ConcurrentReads = "concurrent_reads",
        /// `max_concurrent_lists`.
        ConcurrentLists = "concurrent_lists",
        /// Searches that run at once: no setting.
        ConcurrentSearches = "concurrent_searches",
        /// `max_unread_bytes`.
        UnreadBytes = "unread_bytes",
        /// `max_sessions_per_address`.
        AddressSessions = "address_sessions",
        /// `max_sessions_per_node`.
        NodeSessions = "node_sessions",
        /// Requests to identity providers: no setting.
        SignIns = "sign_ins",
        /// `quotas.rooms_per_user`.
        UserRooms = "user_rooms",
        /// `quotas.cursors_per_user`.
        UserCursors = "user_cursors",
        /// `quotas.holds_per_user` or `quotas.held_bytes_per_user`.
        UserHolds = "user_holds",
        /// A user's unsent uploads in one shard: no setting.
        UserUploads = "user_uploads",
        /// The memory of uploads and downloads in progress: no setting.
        FileTransfers = "file_transfers",
        /// An embedded piece waited too long for its turn: no setting.
        UploadQueue = "upload_queue",
        /// An embedded upload found a replica's disk nearly full.
        UploadDisk = "upload_disk",
    }
}

label! {
    /// Which way the bytes of a file go.
    pub Direction, "direction" {
        /// From a client.
        Up = "up",
        /// To a client.
        Down = "down",
    }
}

/// How often each limit was met.
pub type Limited = Table<Limit, Counter>;

impl From<SizeLimit> for Limit {
    fn from(limit: SizeLimit) -> Self {
        match limit {
            SizeLimit::Frame => Self::FrameBytes,
            SizeLimit::Message => Self::MessageBytes,
            SizeLimit::Batch => Self::BatchMessages,
        }
    }
}

impl From<&QuotaError> for Limit {
    fn from(quota: &QuotaError) -> Self {
        match quota {
            QuotaError::Rooms(..) => Self::UserRooms,
            QuotaError::Cursors(..) => Self::UserCursors,
            QuotaError::Holds(..) | QuotaError::HeldBytes(..) => Self::UserHolds,
            QuotaError::Uploads(..) | QuotaError::UploadBytes(..) => Self::UserUploads,
        }
    }
}

/// The metrics that all transports share.
#[derive(Debug)]
pub struct Metrics {
    answers: Answers,
    /// The errors that are not the fault of clients.
    pub failures: Failures,
    publish_duration: PublishTimes,
    messages_published: Counter,
    /// Messages that subscribers have taken.
    pub messages_delivered: Counter,
    relays: Table<RelayKind, Counter>,
    /// Pages that lagging subscribers have read from the log.
    pub log_pages: Counter,
    /// Subscriptions and views that continued under a new owner.
    pub resumptions: Counter,
    /// Subscriptions and views that could not continue under a new owner.
    pub resumptions_failed: Counter,
    /// Refusals, by limit.
    pub limited: Limited,
    /// Bytes of uploads and downloads.
    pub file_bytes: Table<Direction, Counter>,
    fan_out: FanOut,
}

impl Metrics {
    /// `fan_out` has the gauges of the node's hub.
    pub fn new(me: NodeId, fan_out: FanOut) -> Self {
        let answers = Answers::default();
        Self {
            failures: Failures::new(answers.clone()),
            answers,
            publish_duration: PublishTimes::new(me, &PUBLISH_BOUNDS),
            messages_published: Counter::default(),
            messages_delivered: Counter::default(),
            relays: Table::default(),
            log_pages: Counter::default(),
            resumptions: Counter::default(),
            resumptions_failed: Counter::default(),
            limited: Limited::default(),
            file_bytes: Table::default(),
            fan_out,
        }
    }

    /// Adds the metrics to a registry.
    pub fn register(&self, registry: &mut Registry) {
        let help = "Commands answered, by result. A relayed command counts on both nodes. `refused_there`: relayed over HTTP and refused \
                    by the other node; `unreadable`: a frame without a command";
        registry.register("commands", help, self.answers.clone());
        let help = "Requests that failed through no fault of their client. Each counts on one node, and `roomkeeper doctor` has the reasons";
        registry.register("failed_requests", help, self.failures.totals());
        let help = "Time from the arrival of a publish to its reply, by the room's owner. `none`: no owner was found in time";
        registry.register_with_unit("publish_duration", help, Unit::Seconds, self.publish_duration.clone());
        let help = "New messages stored or held in rooms owned here. The sum over all nodes counts each message once";
        registry.register("messages_published", help, self.messages_published.clone());
        let help = "Messages delivered to subscribers, including other nodes";
        registry.register("messages_delivered", help, self.messages_delivered.clone());
        registry.register("relays", "Requests and sockets relayed to a room's owner", self.relays.clone());
        let help = "Pages read from the log for subscribers that lag behind the messages in memory";
        registry.register("log_pages", help, self.log_pages.clone());
        let help = "Times that this node continued a client's subscription, or its views of one room, under a new owner";
        registry.register("resumptions", help, self.resumptions.clone());
        let help = "Times that this node could not continue a client's subscription or views under a new owner, and told the client to join again";
        registry.register("resumptions_failed", help, self.resumptions_failed.clone());
        registry.register("limited", "Times that a client reached a limit", self.limited.clone());
        let help = "Bytes of files that this node's clients have uploaded and downloaded";
        registry.register_with_unit("files_transferred", help, Unit::Bytes, self.file_bytes.clone());
        registry.register("feeds", "Rooms with subscribers on this node", self.fan_out.feeds.clone());
        registry.register("subscriptions", "Open subscriptions", self.fan_out.subscriptions.clone());
    }

    /// Counts a reply, or a refusal.
    pub fn answered(&self, asked: Asked, refusal: Option<&Error>) {
        self.answered_as(asked, refusal.map_or(Outcome::Ok, |error| Outcome::Refused(error.code)));
        if let Some(limit) = refusal.and_then(|error| error.size_limit) {
            self.limited(limit.into());
        }
    }

    /// Counts any outcome of a request.
    pub fn answered_as(&self, asked: Asked, outcome: Outcome) {
        self.answers.count(asked, outcome);
    }

    /// Records how long a publish took until its reply.
    pub fn publish_took(&self, served_by: ServedBy, time: Duration) {
        self.publish_duration.observe(served_by, time);
    }

    /// How long the publishes to rooms that this node owns have taken.
    #[must_use]
    pub fn publish_times(&self) -> Times {
        self.publish_duration.here()
    }

    /// Counts that a client reached a limit.
    pub fn limited(&self, limit: Limit) {
        self.limited.of(limit).inc();
    }

    /// Counts the new messages of a publish, at the room's owner.
    pub fn published(&self, ok: &PublishOk) {
        let stored = ok.duplicates.iter().filter(|known| !**known).count();
        self.messages_published.inc_by(stored as u64);
    }

    /// Counts a relayed request or socket.
    pub fn relayed(&self, kind: RelayKind) {
        self.relays.of(kind).inc();
    }
}

/// The gauges that all hubs of a node share.
#[derive(Debug, Clone, Default)]
pub struct FanOut {
    /// Rooms with subscribers.
    pub feeds: Gauge,
    /// Open subscriptions.
    pub subscriptions: Gauge,
}
