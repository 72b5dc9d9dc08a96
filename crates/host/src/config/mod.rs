//! The settings of the section `gateway`.

mod files;
mod new_room;
mod retain;

use std::ops::RangeInclusive;
use std::time::Duration;

use humantime_serde::re::humantime::format_duration;
use roomkeeper_auth::RoomPattern;
use roomkeeper_protocol as protocol;
use roomkeeper_protocol::Limits;
use roomkeeper_room::RoomOptions;
use roomkeeper_types::Access;
use serde::{Deserialize, Serialize};

pub use files::FileSettings;
pub use new_room::fixed_retention;

/// The settings of the section `gateway`. Durations are written as `"250ms"`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GatewayConfig {
    /// Whether joining or publishing to a room that does not exist creates it.
    pub auto_create: bool,
    /// New rooms whose names match one of these patterns have the access `granted`.
    pub granted_rooms: Vec<RoomPattern>,
    /// The retention of new rooms, by name. The first rule that matches applies. Users' own rooms match only rules that start with `~`.
    pub retention: Vec<RetentionRule>,
    /// What is refused as too large.
    pub limits: Limits,
    /// A publish that names no `timeout_ms` is answered `timeout` after this long; so is every other command.
    #[serde(with = "humantime_serde")]
    pub command_timeout: Duration,
    /// How long a request for a shard without an owner is held before it is answered `503`.
    #[serde(with = "humantime_serde")]
    pub hold: Duration,
    /// A socket that was silent for so long is pinged, and closed if it stays silent for as long again. One whose client
    /// sends heartbeats is pinged when the next of these is overdue (7.25 s), where that is later, and has half of
    /// this time to answer.
    #[serde(with = "humantime_serde")]
    pub ping_interval: Duration,
    /// How long members that a room's former owner knew may take to come back to the next one, before they count
    /// as having left.
    #[serde(with = "humantime_serde")]
    pub presence_settling: Duration,
    /// A connection that takes nothing for so long while the server has something for it is closed. Not for slow
    /// clients, which go on from the log, but for dead ones.
    #[serde(with = "humantime_serde")]
    pub write_stall: Duration,
    /// How long a client may take to send a request's head, and how long nothing of its body may come.
    #[serde(with = "humantime_serde")]
    pub head_timeout: Duration,
    /// How long an HTTP connection stays open for its next request. Longer than a load balancer keeps it.
    #[serde(with = "humantime_serde")]
    pub keep_alive: Duration,
    /// How long a stopping node takes at most to hand its rooms over, send its clients elsewhere and finish its streamed answers.
    #[serde(with = "humantime_serde")]
    pub drain_timeout: Duration,
    /// Whether this node sends some clients away while it has far more than its share, after a node has started.
    pub rebalance_clients: bool,
    /// Origins of web pages that may use the node, such as `https://app.example`; `*`: any; `null`: local files. Empty:
    /// any where clients need a token, else pages of this machine, which always may there.
    pub allowed_origins: Vec<String>,
    /// Connections of clients served at once; further ones are refused. Lowered where the process may not have that many
    /// files open.
    pub max_connections: usize,
    /// Connections that one user may have to this node, 0: any number, left out: a quarter of all that clients may have.
    /// Clients that do not say who they are are not counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_connections_per_user: Option<u32>,
    /// Rooms and views that one user may have joined and watch at this node, over all connections. 0: any number.
    pub max_joins_per_user: u32,
    /// Rooms that one multiplexed socket may use at once.
    pub max_rooms_per_socket: usize,
    /// Views that one socket may watch at once.
    pub max_watches_per_socket: usize,
    /// Watches that a room may have at once; further ones are refused. Kept by its owner.
    pub max_watches_per_room: usize,
    /// Joins, watches and reads that this node's clients may have in progress at each owner.
    pub max_concurrent_reads: u32,
    /// Lists of rooms that this node's clients may have in progress.
    pub max_concurrent_lists: u32,
    /// Unanswered publishes of all sockets, beyond a few for each. A large publish counts several times.
    pub max_pipelined_publishes: u32,
    /// Bytes of long replies that clients have asked for and not read yet: histories, lists, members, views. One user may have an
    /// eighth of them.
    pub max_unread_bytes: u64,
    /// Sessions of apps that may begin within an hour from one IPv4 address or IPv6 /64, 0: any number. Addresses that many
    /// share have no limit.
    pub max_sessions_per_address: u32,
    /// Sessions of apps that may begin at this node within an hour, 0: any number.
    pub max_sessions_per_node: u32,
    /// How long the rooms of an app that was removed wait for it to come back. Then its sessions end, and events and timers of its
    /// rooms are refused.
    #[serde(with = "humantime_serde")]
    pub removed_app_grace: Duration,
    /// How long the record of what operators do is kept. Set when the first act is recorded.
    #[serde(with = "humantime_serde")]
    pub audit_retain: Duration,
    /// What a room is created with where its creator names no other option, or it creates itself. Its retention does not reach users'
    /// own rooms.
    pub room_defaults: RoomDefaults,
    /// How much clients may ask for.
    pub rates: RateLimits,
    /// Comes from the section `files`.
    #[serde(skip)]
    pub files: FileSettings,
}

/// How much clients may ask for in a second, 0: without a limit. A second's worth may come at once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RateLimits {
    /// Commands over one socket, or plain requests over one connection.
    pub commands_per_connection: u32,
    /// Bytes of a socket's frames.
    pub bytes_per_connection: u32,
    /// Messages published over one socket.
    pub messages_per_connection: u32,
    /// Messages published by one user through this node.
    pub messages_per_user: u32,
    /// Messages published to one room; kept by its owner.
    pub messages_per_room: u32,
    /// Signals to one room times its subscribers; kept by its owner, which drops further signals.
    pub signal_deliveries_per_room: u32,
    /// Units of work that one user causes in the rooms that this node owns: one for each row, and one for each 4 KiB.
    pub work_per_user: u32,
}

impl RateLimits {
    /// No limits.
    pub const NONE: Self = Self {
        commands_per_connection: 0,
        bytes_per_connection: 0,
        messages_per_connection: 0,
        messages_per_user: 0,
        messages_per_room: 0,
        signal_deliveries_per_room: 0,
        work_per_user: 0,
    };
}

impl Default for RateLimits {
    fn default() -> Self {
        Self {
            commands_per_connection: 20_000,
            bytes_per_connection: 64 << 20,
            messages_per_connection: 50_000,
            messages_per_user: 100_000,
            messages_per_room: 100_000,
            signal_deliveries_per_room: 100_000,
            work_per_user: 50_000,
        }
    }
}

impl Default for GatewayConfig {
    fn default() -> Self {
        Self {
            auto_create: true,
            granted_rooms: Vec::new(),
            limits: Limits::default(),
            command_timeout: Duration::from_secs(10),
            hold: Duration::from_secs(5),
            ping_interval: Duration::from_secs(4),
            presence_settling: Duration::from_secs(8),
            write_stall: Duration::from_secs(120),
            head_timeout: Duration::from_secs(10),
            keep_alive: Duration::from_secs(120),
            drain_timeout: Duration::from_secs(40),
            rebalance_clients: true,
            allowed_origins: Vec::new(),
            max_connections: 65_536,
            max_connections_per_user: None,
            max_joins_per_user: 100_000,
            max_rooms_per_socket: 10_000,
            max_watches_per_socket: 256,
            max_watches_per_room: 10_000,
            max_concurrent_reads: 64,
            max_concurrent_lists: 16,
            max_pipelined_publishes: 8_192,
            max_unread_bytes: 256 << 20,
            max_sessions_per_address: 300,
            max_sessions_per_node: 20_000,
            removed_app_grace: Duration::from_secs(3_600),
            audit_retain: Duration::from_secs(365 * 24 * 3_600),
            retention: Vec::new(),
            room_defaults: RoomDefaults::default(),
            rates: RateLimits::default(),
            files: FileSettings::default(),
        }
    }
}

/// Settings that the gateway cannot serve with.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
pub struct ConfigError {
    /// The setting.
    pub field: &'static str,
    /// What is wrong with it and what is expected.
    pub problem: String,
}

impl GatewayConfig {
    /// Checks the settings, before a port is opened.
    ///
    /// # Errors
    /// The first setting that makes no sense.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let wrong = |field, problem: &str| Err(ConfigError { field, problem: problem.to_owned() });
        let Limits { max_frame, max_message, max_batch } = self.limits;
        if !(1 << 10..=4 << 20).contains(&max_frame) {
            return wrong("limits.max_frame", "expected 1024 to 4194304 bytes");
        }
        if max_message == 0 || max_message > max_frame {
            return wrong("limits.max_message", "expected 1 byte to max_frame");
        }
        if !(1..=10_000).contains(&max_batch) {
            return wrong("limits.max_batch", "expected 1 to 10000 messages");
        }
        let minutes = |count: u64| Duration::from_secs(60 * count);
        let times = [
            ("command_timeout", self.command_timeout, minutes(10)),
            ("hold", self.hold, minutes(1)),
            ("ping_interval", self.ping_interval, minutes(10)),
            ("presence_settling", self.presence_settling, minutes(10)),
            ("write_stall", self.write_stall, minutes(60)),
            ("head_timeout", self.head_timeout, minutes(10)),
            ("keep_alive", self.keep_alive, minutes(120)),
            ("drain_timeout", self.drain_timeout, minutes(60)),
            ("removed_app_grace", self.removed_app_grace, minutes(60 * 24 * 30)),
        ];
        for (field, time, max) in times {
            check_time(field, time, Duration::from_millis(10)..=max)?;
        }
        check_time("audit_retain", self.audit_retain, minutes(60)..=RETAIN_MAX)?;
        if self.max_connections == 0 {
            return wrong("max_connections", "expected 1 or more");
        }
        let counts = [
            ("max_rooms_per_socket", self.max_rooms_per_socket),
            ("max_watches_per_socket", self.max_watches_per_socket),
            ("max_watches_per_room", self.max_watches_per_room),
            ("max_concurrent_reads", self.max_concurrent_reads as usize),
            ("max_concurrent_lists", self.max_concurrent_lists as usize),
            ("max_pipelined_publishes", self.max_pipelined_publishes as usize),
        ];
        if let Some((field, _)) = counts.into_iter().find(|(_, count)| *count == 0) {
            return wrong(field, "expected 1 or more");
        }
        if self.max_unread_bytes < 16 << 20 {
            return wrong("max_unread_bytes", "expected 16777216 bytes or more");
        }
        if !self.allowed_origins.iter().all(|origin| is_origin(origin)) {
            let problem =
                "expected origins without a path, such as https://app.example or http://localhost:5173, or *";
            return wrong("allowed_origins", problem);
        }
        self.retention.iter().try_for_each(RetentionRule::validate)?;
        self.room_defaults.validate()
    }
}

/// Whether the text is `*`, `null` (the origin of a local file) or a URL without a path.
fn is_origin(text: &str) -> bool {
    let is_part =
        |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'/');
    matches!(text, "*" | "null")
        || text.split_once("://").is_some_and(|(scheme, site)| is_part(scheme) && is_part(site))
}

/// The longest time for which messages may be kept.
const RETAIN_MAX: Duration = Duration::from_secs(100 * 366 * 24 * 3_600);

fn check_time(
    field: &'static str,
    time: Duration,
    range: RangeInclusive<Duration>,
) -> Result<(), ConfigError> {
    if range.contains(&time) {
        return Ok(());
    }
    let [time, min, max] = [time, *range.start(), *range.end()].map(format_duration);
    Err(ConfigError { field, problem: format!("is {time}, but must be {min} to {max}") })
}

/// The options of a room that names no others. They are the room's from its creation on: changing them here changes no
/// room that is there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RoomDefaults {
    /// Messages older than this are trimmed. Written as `"7d"`; left out: none for their age.
    #[serde(with = "retain", skip_serializing_if = "Option::is_none")]
    pub retain: Option<Duration>,
    /// Items beyond this many are trimmed, the oldest first; left out: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retain_messages: Option<u64>,
    /// Bytes of data beyond this many are trimmed, the oldest messages first; left out: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retain_bytes: Option<u64>,
    /// Whether members are counted and told of each other.
    pub presence: bool,
    /// Users beyond this many are refused as members; left out: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_members: Option<u32>,
}

impl Default for RoomDefaults {
    /// Everything is kept, with presence, for any number of members.
    fn default() -> Self {
        let RoomOptions { retain_messages, retain_bytes, presence, max_members, .. } = RoomOptions::default();
        Self { retain: None, retain_messages, retain_bytes, presence, max_members }
    }
}

impl From<RoomDefaults> for RoomOptions {
    fn from(defaults: RoomDefaults) -> Self {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Self {
            access: Access::Token,
            retain_ms: defaults.retain.map(millis),
            retain_messages: defaults.retain_messages,
            retain_bytes: defaults.retain_bytes,
            presence: defaults.presence,
            max_members: defaults.max_members,
            // Asked for by a room's creator alone: the cluster has to be ready for it.
            proofs: false,
        }
    }
}

impl RoomDefaults {
    /// What a room is created with for which this much was said.
    pub(crate) fn with(self, said: &protocol::RoomOptions) -> RoomOptions {
        let defaults = RoomOptions::from(self);
        RoomOptions {
            retain_ms: said.retain_ms.or(defaults.retain_ms),
            retain_messages: said.retain_messages.or(defaults.retain_messages),
            retain_bytes: said.retain_bytes.or(defaults.retain_bytes),
            presence: said.presence.unwrap_or(defaults.presence),
            max_members: said.max_members.or(defaults.max_members),
            proofs: said.proofs.unwrap_or(defaults.proofs),
            access: said.access.unwrap_or(defaults.access),
        }
    }

    pub(crate) fn validate(&self) -> Result<(), ConfigError> {
        if let Some(retain) = self.retain {
            check_time("room_defaults.retain", retain, Duration::from_millis(1)..=RETAIN_MAX)?;
        }
        let counts = [
            ("room_defaults.retain_messages", self.retain_messages),
            ("room_defaults.retain_bytes", self.retain_bytes),
            ("room_defaults.max_members", self.max_members.map(u64::from)),
        ];
        match counts.into_iter().find(|(_, count)| *count == Some(0)) {
            Some((field, _)) => {
                Err(ConfigError { field, problem: "expected 1 or more, or nothing".to_owned() })
            }
            None => Ok(()),
        }
    }
}

/// The retention of new rooms whose names match a pattern. A limit that is left out comes from [`RoomDefaults`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RetentionRule {
    /// The pattern.
    pub rooms: RoomPattern,
    /// As [`RoomDefaults::retain`].
    #[serde(default, with = "retain", skip_serializing_if = "Option::is_none")]
    pub retain: Option<Duration>,
    /// As [`RoomDefaults::retain_messages`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retain_messages: Option<u64>,
    /// As [`RoomDefaults::retain_bytes`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retain_bytes: Option<u64>,
}

impl RetentionRule {
    pub(crate) fn over(&self, defaults: RoomDefaults) -> RoomDefaults {
        RoomDefaults {
            retain: self.retain.or(defaults.retain),
            retain_messages: self.retain_messages.or(defaults.retain_messages),
            retain_bytes: self.retain_bytes.or(defaults.retain_bytes),
            ..defaults
        }
    }

    fn validate(&self) -> Result<(), ConfigError> {
        self.over(RoomDefaults::default()).validate().map_err(|ConfigError { field, problem }| {
            let name = field.trim_start_matches("room_defaults.");
            ConfigError { field: "retention", problem: format!("{name} of {}: {problem}", self.rooms) }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origin_has_a_scheme_and_no_path() {
        for origin in ["*", "null", "https://app.example", "http://localhost:5173", "chrome-extension://abc"]
        {
            assert!(is_origin(origin), "{origin}");
        }
        for wrong in
            ["", "app.example", "app.example:80", "https://app.example/", "https://a/b", "https://", "a b"]
        {
            assert!(!is_origin(wrong), "{wrong}");
        }
    }

    #[test]
    fn config_default_is_valid() {
        assert_eq!(GatewayConfig::default().validate(), Ok(()));
    }

    #[test]
    fn config_with_a_setting_out_of_range_names_it() {
        type Break = fn(&mut GatewayConfig);
        let broken: [(&str, Break); 6] = [
            ("limits.max_frame", |c| c.limits.max_frame = 8 << 20),
            ("limits.max_message", |c| c.limits.max_message = 2 << 20),
            ("hold", |c| c.hold = Duration::ZERO),
            ("head_timeout", |c| c.head_timeout = Duration::from_secs(3_600)),
            ("max_connections", |c| c.max_connections = 0),
            ("allowed_origins", |c| c.allowed_origins = vec!["https://app.example/".to_owned()]),
        ];
        for (field, break_it) in broken {
            let mut config = GatewayConfig::default();
            break_it(&mut config);
            assert_eq!(config.validate().unwrap_err().field, field);
        }
        let config = GatewayConfig { hold: Duration::from_secs(5 * 60), ..GatewayConfig::default() };
        assert_eq!(config.validate().unwrap_err().to_string(), "hold: is 5m, but must be 10ms to 1m");
    }

    const DEFAULTS: RoomDefaults = RoomDefaults {
        retain: Some(Duration::from_secs(60)),
        retain_messages: Some(100),
        retain_bytes: None,
        presence: false,
        max_members: Some(7),
    };

    #[test]
    fn option_that_was_named_wins_over_the_default() {
        let nothing = protocol::RoomOptions::default();
        assert_eq!(DEFAULTS.with(&nothing), RoomOptions::from(DEFAULTS));
        assert_eq!(RoomDefaults::default().with(&nothing), RoomOptions::default());
        let said = protocol::RoomOptions {
            retain_ms: Some(5),
            retain_bytes: Some(9),
            presence: Some(true),
            ..nothing
        };
        let expected = RoomOptions {
            access: Access::Token,
            retain_ms: Some(5),
            retain_messages: Some(100),
            retain_bytes: Some(9),
            presence: true,
            max_members: Some(7),
            proofs: false,
        };
        assert_eq!(DEFAULTS.with(&said), expected);
    }

    #[test]
    fn rule_that_would_keep_nothing_is_refused_by_its_pattern() {
        let retention = serde_json::from_str(r#"[{ "rooms": "a*", "retain_bytes": 0 }]"#).unwrap();
        let error = GatewayConfig { retention, ..GatewayConfig::default() }.validate().unwrap_err();
        assert!(error.to_string().starts_with("retention: retain_bytes of a*"), "{error}");
    }

    #[test]
    fn default_of_nothing_at_all_is_refused() {
        type Break = fn(&mut RoomDefaults);
        let broken: [(&str, Break); 5] = [
            ("room_defaults.retain", |it| it.retain = Some(Duration::from_micros(9))),
            ("room_defaults.retain", |it| it.retain = Some(Duration::MAX)),
            ("room_defaults.retain_messages", |it| it.retain_messages = Some(0)),
            ("room_defaults.retain_bytes", |it| it.retain_bytes = Some(0)),
            ("room_defaults.max_members", |it| it.max_members = Some(0)),
        ];
        for (field, break_it) in broken {
            let mut defaults = DEFAULTS;
            break_it(&mut defaults);
            assert_eq!(defaults.validate().unwrap_err().field, field);
        }
        assert_eq!(DEFAULTS.validate(), Ok(()));
    }
}
