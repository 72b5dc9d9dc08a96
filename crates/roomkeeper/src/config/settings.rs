//! Declares each setting once. From one list, `settings!` generates the structs, their defaults, the node's tuning, the
//! environment variables and the output of `config default`.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::LazyLock;

use roomkeeper_auth::ProviderConfig;
use roomkeeper_cluster::Tuning;
use roomkeeper_host::config::GatewayConfig;
use toml::Value;

use super::values::{Limit, Size, Time};
use super::{Config, HttpPort, KeySpec, LogFormat, ScopeConfig};

/// One key.
#[derive(Debug)]
pub(super) struct Key {
    /// Where it stands, `section.key`.
    pub(super) path: String,
    /// What it means, one line.
    about: &'static str,
    /// How the text of an environment variable becomes its value.
    pub(super) kind: Kind,
}

/// How the text of an environment variable becomes a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// As it is.
    Text,
    /// Names a file or a folder.
    Path,
    /// A whole number.
    Number,
    /// `true` or `false`.
    Switch,
    /// Parts between commas.
    List,
    /// An array of tables in TOML.
    Tables,
    /// Where to listen.
    Listener,
}

/// A key's value, or a section with keys of its own.
pub(super) trait Setting {
    /// Adds its keys. `about`: what it means.
    fn list(path: &str, about: &'static str, keys: &mut Vec<Key>);

    /// Copies this setting into the node's tuning, if it belongs there.
    fn tune(&self, _tuning: &mut Tuning) {}
}

/// Makes the sections of the configuration. Each key has its meaning, its name and its type, then either its default, as in
/// `= 3` (without one, that of the type), or which of the node's own settings it is, as in `=> ping_interval`.
macro_rules! settings {
    (@default = $default:expr) => { $default };
    (@default => $($of:ident).+) => { Tuning::default().$($of).+.into() };
    (@default) => { Default::default() };
    ($(
        $(#[doc = $purpose:literal])*
        $section:ident {$(
            $(#[doc = $about:literal])*
            $key:ident: $type:ty $(= $default:expr)? $(=> $($of:ident).+)?,
        )*}
    )*) => {$(
        $(#[doc = $purpose])*
        #[derive(Debug, Clone, PartialEq, serde::Serialize, serde::Deserialize)]
        #[serde(default, deny_unknown_fields)]
        pub(crate) struct $section {
            $($(#[doc = $about])* pub(crate) $key: $type,)*
        }

        impl Default for $section {
            fn default() -> Self {
                Self { $($key: settings!(@default $(= $default)? $(=> $($of).+)?),)* }
            }
        }

        impl $crate::config::settings::Setting for $section {
            fn list(path: &str, _: &'static str, keys: &mut Vec<$crate::config::settings::Key>) {
                let section = if path.is_empty() { String::new() } else { format!("{path}.") };
                $(<$type as $crate::config::settings::Setting>::list(
                    &format!("{section}{}", stringify!($key)),
                    concat!($($about),*),
                    keys,
                );)*
            }

            fn tune(&self, tuning: &mut Tuning) {
                $(
                    $crate::config::settings::Setting::tune(&self.$key, tuning);
                    $(tuning.$($of).+ = Clone::clone(&self.$key).into();)?
                )*
            }
        }
    )*};
}
pub(super) use settings;

macro_rules! values {
    ($($kind:ident: $($type:ty),+;)*) => {$($(
        impl Setting for $type {
            fn list(path: &str, about: &'static str, keys: &mut Vec<Key>) {
                keys.push(Key { path: path.to_owned(), about: about.trim_start(), kind: Kind::$kind });
            }
        }
    )+)*};
}

values! {
    Path: PathBuf, Option<PathBuf>;
    Text: String, Option<String>, Time, Size, Option<Size>, Limit<Size>, LogFormat, roomkeeper_objects::Credentials;
    Number: u32, usize, Limit<u32>, Limit<u64>;
    Switch: bool;
    List: Vec<String>, Vec<KeySpec>, Vec<HttpPort>;
    Tables: Vec<ProviderConfig>, Vec<ScopeConfig>, Option<Vec<ScopeConfig>>;
    Listener: SocketAddr, Option<SocketAddr>;
}

impl Setting for GatewayConfig {
    fn list(path: &str, _: &'static str, keys: &mut Vec<Key>) {
        let key = |(name, kind, about): &(&str, Kind, &'static str)| Key {
            path: format!("{path}.{name}"),
            about,
            kind: *kind,
        };
        keys.extend(GATEWAY.iter().map(key));
    }
}

/// The keys of the gateway, whose configuration is a type of that crate.
const GATEWAY: &[(&str, Kind, &str)] = &[
    ("auto_create", Kind::Switch, "Whether joining or publishing to a room that does not exist creates it."),
    (
        "granted_rooms",
        Kind::List,
        "Patterns of room names, such as chat:*. New rooms that match have the access `granted`; existing rooms keep theirs.",
    ),
    (
        "retention",
        Kind::Tables,
        "Retention of new rooms by name, such as [{ rooms = \"chat:*\", retain = \"5min\", retain_messages = 100 }]. The first match \
         applies, and overrides gateway.room_defaults; existing rooms keep theirs. Users' own rooms match only patterns that start with ~.",
    ),
    ("command_timeout", Kind::Text, "How long a command may take before it is answered with `timeout`."),
    ("hold", Kind::Text, "How long a request waits while a room's owner is being elected."),
    ("ping_interval", Kind::Text, "How long a socket may be idle before it is pinged."),
    (
        "presence_settling",
        Kind::Text,
        "How long members have to reconnect to a room's new owner before they count as gone.",
    ),
    ("write_stall", Kind::Text, "How long a write to a client may stall before the connection is closed."),
    (
        "head_timeout",
        Kind::Text,
        "How long a client may take to send the request headers, and the longest pause allowed in the body.",
    ),
    (
        "keep_alive",
        Kind::Text,
        "How long an idle HTTP connection stays open. Set it above your load balancer's idle timeout.",
    ),
    (
        "drain_timeout",
        Kind::Text,
        "Maximum time for a stopping node to hand over its rooms, close its connections gradually, and finish the streamed answers of calls.",
    ),
    (
        "rebalance_clients",
        Kind::Switch,
        "Whether this node slowly disconnects clients while it has far more than its share, for ten minutes after any node has started.",
    ),
    (
        "allowed_origins",
        Kind::List,
        "Origins of the web pages that may use this node, such as https://app.example, or *. Empty: any origin if auth.keys \
         or auth.providers is set, otherwise only local origins.",
    ),
    (
        "max_connections",
        Kind::Number,
        "Maximum number of client connections. Lowered automatically if the open file limit is too small.",
    ),
    (
        "max_connections_per_user",
        Kind::Number,
        "Maximum number of connections per user on this node; 0: no limit; unset: a quarter of all client connections. \
         Anonymous clients are not counted.",
    ),
    (
        "max_joins_per_user",
        Kind::Number,
        "Maximum number of rooms that one user has joined and views that they watch on this node, over all connections; 0: no limit. \
         Each takes about 3 KiB. Anonymous clients have no limit.",
    ),
    (
        "max_rooms_per_socket",
        Kind::Number,
        "Maximum number of rooms that a multiplexed socket has joined, watches or used in the last seconds. Watched summaries count \
         apart, against the same number.",
    ),
    ("max_watches_per_socket", Kind::Number, "Maximum number of watched app views per socket."),
    (
        "max_watches_per_room",
        Kind::Number,
        "Maximum number of view watches per room; further watches are refused.",
    ),
    (
        "max_concurrent_reads",
        Kind::Number,
        "Maximum number of joins, watches and reads that this node's clients have in progress at each owner. Further ones \
         wait in turn, and are refused with a retry delay at their deadline. While requests are slow, as few as an eighth run.",
    ),
    (
        "max_concurrent_lists",
        Kind::Number,
        "Maximum number of room lists in progress on this node. Sixteen times as many wait in turn; further ones are refused.",
    ),
    (
        "max_pipelined_publishes",
        Kind::Number,
        "Maximum number of unanswered publishes of all sockets on this node, beyond eight per socket. A publish counts once more \
         for each 4 KiB. At the limit, sockets are read more slowly.",
    ),
    (
        "max_unread_bytes",
        Kind::Number,
        "Maximum bytes of large replies and values of views that clients have requested but not yet read. One user may use an eighth of this.",
    ),
    (
        "max_sessions_per_address",
        Kind::Number,
        "Maximum number of new app sessions per hour from one IPv4 address or IPv6 /64; 0: no limit. Loopback and \
         connections.shared_addresses are exempt.",
    ),
    (
        "max_sessions_per_node",
        Kind::Number,
        "Maximum number of new app sessions per hour on this node; 0: no limit.",
    ),
    (
        "removed_app_grace",
        Kind::Text,
        "How long a removed app can be restored before its sessions end, and how long a `tell` or a call's result is retried.",
    ),
    (
        "audit_retain",
        Kind::Text,
        "How long audit records are kept; the default is 365 days. The value is fixed once the first record is written.",
    ),
    ("room_defaults.retain", Kind::Text, "Messages older than this are trimmed; unset: no limit."),
    (
        "room_defaults.retain_messages",
        Kind::Number,
        "Maximum number of items in a room, which include edits, reactions and grants; the oldest are trimmed. Unset: no limit.",
    ),
    (
        "room_defaults.retain_bytes",
        Kind::Number,
        "Maximum bytes of message data in a room; the oldest messages are trimmed. Unset: no limit.",
    ),
    ("room_defaults.presence", Kind::Switch, "Whether rooms track and announce their members."),
    (
        "room_defaults.max_members",
        Kind::Number,
        "Maximum number of users who are members of a room; unset: no limit.",
    ),
    ("limits.max_frame", Kind::Number, "Maximum bytes of a frame or an HTTP body."),
    ("limits.max_message", Kind::Number, "Maximum bytes of one message's data."),
    ("limits.max_batch", Kind::Number, "Maximum number of messages per publish."),
    (
        "rates.commands_per_connection",
        Kind::Number,
        "Commands per second on one socket, or HTTP requests per second on one connection. For all rates, 0 means no limit.",
    ),
    ("rates.bytes_per_connection", Kind::Number, "Frame bytes per second on one socket."),
    ("rates.messages_per_connection", Kind::Number, "Messages published per second on one socket."),
    ("rates.messages_per_user", Kind::Number, "Messages published per second by one user through this node."),
    (
        "rates.messages_per_room",
        Kind::Number,
        "Messages published per second to one room. The room's owner enforces it, so keep it the same on every node.",
    ),
    (
        "rates.signal_deliveries_per_room",
        Kind::Number,
        "Signals per second to one room, times its subscribers. The room's owner drops further signals without an error.",
    ),
    (
        "rates.work_per_user",
        Kind::Number,
        "Units of work per second that one user may cause in the rooms that this node owns. Looking up a stored item \
         is one unit, and so are 4 KiB of items. The work of a write counts four times.",
    ),
];

/// All keys, in the order of the file.
pub(super) static KEYS: LazyLock<Vec<Key>> = LazyLock::new(|| {
    let mut keys = Vec::new();
    Config::list("", "", &mut keys);
    keys
});

impl Key {
    /// The environment variable that sets it.
    pub(super) fn variable(&self) -> String {
        format!("ROOMKEEPER_{}", self.path.replace('.', "_").to_uppercase())
    }
}

/// A file with every key at its default, explained. Keys without a default are commented out.
pub(crate) fn default_file() -> String {
    let defaults = Value::try_from(Config::default()).unwrap_or(Value::Boolean(false));
    let mut out = String::from(
        "# Configuration of a Roomkeeper node, every key at its default. Each can also be set by an environment\n\
         # variable, ROOMKEEPER_ and its path in capitals: ROOMKEEPER_LISTEN_CLIENT=0.0.0.0:7700\n",
    );
    let mut section = "";
    for key in KEYS.iter() {
        let (parent, name) = key.path.rsplit_once('.').unwrap_or(("", key.path.as_str()));
        if parent != section {
            section = parent;
            let _ = write!(out, "\n[{section}]\n");
        }
        let value = key.path.split('.').try_fold(&defaults, |value, part| value.get(part));
        let _ = writeln!(out, "# {}", key.about);
        let _ = match value {
            Some(value) => writeln!(out, "{name} = {value}"),
            None => writeln!(out, "# {name} ="),
        };
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_file_read_back_is_the_default() {
        let config: Config = toml::from_str(&default_file()).unwrap();
        assert_eq!(config, Config::default());
    }

    /// A key that is missing here could not be set by the environment and would not be explained.
    #[test]
    fn every_key_of_the_gateway_is_listed() {
        fn leaves(prefix: &str, value: &Value, out: &mut Vec<String>) {
            match value {
                Value::Table(table) => {
                    table.iter().for_each(|(name, value)| leaves(&format!("{prefix}.{name}"), value, out));
                }
                _ => out.push(prefix.to_owned()),
            }
        }
        let mut full = GatewayConfig { max_connections_per_user: Some(1), ..GatewayConfig::default() };
        let defaults = &mut full.room_defaults;
        defaults.retain = Some(std::time::Duration::from_secs(1));
        (defaults.retain_messages, defaults.retain_bytes) = (Some(1), Some(1));
        defaults.max_members = Some(1);
        let mut paths = Vec::new();
        leaves("gateway", &Value::try_from(full).unwrap(), &mut paths);
        let mut listed: Vec<_> =
            KEYS.iter().map(|key| key.path.clone()).filter(|path| path.starts_with("gateway.")).collect();
        paths.sort();
        listed.sort();
        assert_eq!(paths, listed);
    }
}
