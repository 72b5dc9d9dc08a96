//! What a key of the configuration is, so that it stands in one place: `settings!` makes the structs, their defaults, what the
//! node is handed, what the environment may set and what `config default` prints out of one list.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::LazyLock;

use roomkeeper_auth::ProviderConfig;
use roomkeeper_cluster::Tuning;
use roomkeeper_rooms::GatewayConfig;
use toml::Value;

use super::values::{Limit, Size, Time};
use super::{Config, HttpPort, KeySpec, LogFormat};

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

    /// Hands the node what is its own.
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
                    $(tuning.$($of).+ = self.$key.into();)?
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
    Text: String, Option<String>, Time, Size, Limit<Size>, LogFormat;
    Number: u32, usize, Limit<u32>, Limit<u64>;
    Switch: bool;
    List: Vec<String>, Vec<KeySpec>, Vec<HttpPort>;
    Tables: Vec<ProviderConfig>;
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
    ("command_timeout", Kind::Text, "A command without an answer for so long is answered `timeout`."),
    ("hold", Kind::Text, "How long a request waits for the owner of a room while one is being elected."),
    ("ping_interval", Kind::Text, "A socket that was silent for so long is pinged."),
    (
        "presence_settling",
        Kind::Text,
        "How long a room's members may take to come back to its new owner before they count as gone.",
    ),
    ("write_stall", Kind::Text, "A connection that takes nothing for so long is closed."),
    (
        "head_timeout",
        Kind::Text,
        "How long a client may take to send a request's head, and how long nothing of its body may come.",
    ),
    (
        "keep_alive",
        Kind::Text,
        "How long an HTTP connection stays open for its next request. Longer than a load balancer keeps it.",
    ),
    (
        "drain_timeout",
        Kind::Text,
        "How long a stopping node takes at most to hand its rooms over, then to end its connections.",
    ),
    (
        "allowed_origins",
        Kind::List,
        "Web pages that may use the node: origins such as https://app.example, or *. Empty: any with auth.keys, else \
         those of this machine.",
    ),
    (
        "max_connections",
        Kind::Number,
        "Connections of clients served at once, or fewer where the process may not have that many files open.",
    ),
    (
        "max_connections_per_user",
        Kind::Number,
        "Connections that one user may have to this node, 0: any number; unset: a quarter of those that clients may \
         have. Clients that do not say who they are are not counted.",
    ),
    ("max_rooms_per_socket", Kind::Number, "Rooms that one session socket may use at once."),
    ("max_watches_per_socket", Kind::Number, "Views of apps that one socket may watch at once."),
    (
        "max_watches_per_room",
        Kind::Number,
        "Watches of its app's views that a room may have at once; further ones are refused.",
    ),
    (
        "max_unread_bytes",
        Kind::Number,
        "Bytes of long replies that clients have asked for and not read yet. One user may have an eighth of them.",
    ),
    (
        "max_sessions_per_address",
        Kind::Number,
        "Sessions of apps that may begin within an hour from one IPv4 address or IPv6 /64, 0: any number. Loopback and \
         connections.shared_addresses have no limit.",
    ),
    (
        "max_sessions_per_node",
        Kind::Number,
        "Sessions of apps that may begin at this node within an hour, 0: any number.",
    ),
    (
        "removed_app_grace",
        Kind::Text,
        "How long the rooms of an app that was removed wait for it to come back; then its sessions end.",
    ),
    (
        "audit_retain",
        Kind::Text,
        "How long the record of what operators do is kept. The first act that is recorded sets it for good.",
    ),
    ("room_defaults.retain", Kind::Text, "Messages older than this are trimmed; unset: none."),
    (
        "room_defaults.retain_messages",
        Kind::Number,
        "Messages beyond this many are trimmed, the oldest first; unset: none.",
    ),
    (
        "room_defaults.retain_bytes",
        Kind::Number,
        "Bytes of data beyond this many are trimmed, the oldest messages first; unset: none.",
    ),
    ("room_defaults.presence", Kind::Switch, "Whether members are counted and told of each other."),
    (
        "room_defaults.max_members",
        Kind::Number,
        "Users beyond this many are refused as members; unset: none.",
    ),
    ("limits.max_frame", Kind::Number, "Bytes of a frame or of an HTTP body."),
    ("limits.max_message", Kind::Number, "Bytes of one message's data."),
    ("limits.max_batch", Kind::Number, "Messages of one publish."),
    (
        "rates.commands_per_connection",
        Kind::Number,
        "Commands a second over one socket, or plain requests over one connection. 0, here and below: any number.",
    ),
    ("rates.bytes_per_connection", Kind::Number, "Bytes a second of the frames of one socket."),
    ("rates.messages_per_connection", Kind::Number, "Messages a second published over one socket."),
    ("rates.messages_per_user", Kind::Number, "Messages a second published by one user through this node."),
    (
        "rates.messages_per_room",
        Kind::Number,
        "Messages a second published to one room, kept by the node that owns it: the same on every node.",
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
