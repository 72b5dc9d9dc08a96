//! Putting a configuration together: file, then environment, then flags.

use std::net::SocketAddr;
use std::path::Path;

use roomkeeper_sabotage as sabotage;
use toml::{Table, Value};

use super::settings::{KEYS, Kind};
use super::{Config, ConfigError, Origin, Origins};
use crate::cli::input;

/// Variables that are no settings: they name the file itself, what client commands use, and where the build keeps what it made.
const OF_OTHERS: [&str; 9] = [
    "ROOMKEEPER_CONFIG",
    "ROOMKEEPER_URL",
    "ROOMKEEPER_TOKEN",
    "ROOMKEEPER_CA",
    "ROOMKEEPER_CERT",
    "ROOMKEEPER_PROFILE",
    "ROOMKEEPER_SETUP_DIR",
    "ROOMKEEPER_SETUP_HOST",
    "ROOMKEEPER_CACHE",
];

/// Settings that take a size, but whose types belong to other crates and read only numbers.
const SIZES: [&str; 5] = [
    "gateway.max_unread_bytes",
    "gateway.room_defaults.retain_bytes",
    "gateway.limits.max_frame",
    "gateway.limits.max_message",
    "gateway.rates.bytes_per_connection",
];

/// Settings from flags, `path` and text, as the environment would give them.
pub(crate) type Overrides = Vec<(&'static str, String)>;

/// Reads the configuration. Nothing is validated beyond its form.
pub(crate) fn load(
    file: Option<&Path>,
    environment: impl IntoIterator<Item = (String, String)>,
    flags: Overrides,
) -> Result<Config, ConfigError> {
    load_with_origins(file, environment, flags).map(|(config, _)| config)
}

/// Reads the configuration, and where each setting came from.
pub(crate) fn load_with_origins(
    file: Option<&Path>,
    environment: impl IntoIterator<Item = (String, String)>,
    flags: Overrides,
) -> Result<(Config, Origins), ConfigError> {
    let mut table = match file {
        Some(path) => read(path)?,
        None => Table::new(),
    };
    let in_file = KEYS.iter().filter(|key| get(&table, &key.path).is_some());
    let mut origins: Origins = in_file.map(|key| (key.path.clone(), Origin::File)).collect();
    let mut unknown_variables = Vec::new();
    for (name, text) in environment {
        if !name.starts_with("ROOMKEEPER_")
            || OF_OTHERS.contains(&name.as_str())
            // A build that can have bugs on purpose knows the variable that chooses one; others refuse it.
            || (name == sabotage::VARIABLE && sabotage::chosen().is_some())
        {
            continue;
        }
        let Some(key) = KEYS.iter().find(|key| key.variable() == name) else {
            if !is_of_kubernetes(&name, &text) {
                unknown_variables.push(name);
            }
            continue;
        };
        let value =
            value(&key.path, key.kind, &text).map_err(|why| ConfigError(format!("{name}={text}: {why}")))?;
        set(&mut table, &key.path, value)?;
        origins.insert(key.path.clone(), Origin::Environment);
    }
    for (path, text) in flags {
        let kind = KEYS.iter().find(|key| key.path == path).map_or(Kind::Text, |key| key.kind);
        let value = value(path, kind, &text).map_err(|why| ConfigError(format!("{path} = {text}: {why}")))?;
        set(&mut table, path, value)?;
        origins.insert(path.to_owned(), Origin::Flag);
    }
    resolve_paths(&mut table)?;
    let mut config = Config::deserialize_table(table)?;
    // No node could ever send a secret with these. Blanks stay, because nodes of release 0.2 compare them.
    config.cluster.secret =
        config.cluster.secret.map(|secret| secret.trim_matches(['\u{feff}', '\r', '\n']).to_owned());
    match unknown_variables.iter().find(|name| !config.auth.reads_variable(name)) {
        Some(name) => Err(ConfigError(format!(
            "environment variable {name} is not a known setting; `roomkeeper config default` lists them all"
        ))),
        None => Ok((config, origins)),
    }
}

/// Replaces each path by the one that is [meant](input::resolve).
fn resolve_paths(table: &mut Table) -> Result<(), ConfigError> {
    for key in KEYS.iter().filter(|key| key.kind == Kind::Path) {
        let mut names = key.path.split('.');
        let first = names.next().and_then(|name| table.get_mut(name));
        if let Some(Value::String(text)) = names.fold(first, |value, name| value?.get_mut(name)) {
            let wrong = |why: String| ConfigError(format!("{}: {why}", key.path));
            let meant = input::resolve(Path::new(text)).map_err(wrong)?.into_os_string();
            *text =
                meant.into_string().map_err(|_| wrong("the home folder's name is not UTF-8".to_owned()))?;
        }
    }
    Ok(())
}

/// Replaces the text of each of [`SIZES`] by its number of bytes.
fn resolve_sizes(table: &mut Table) -> Result<(), ConfigError> {
    for path in SIZES {
        if let Some(Value::String(text)) = get(table, path) {
            let wrong = |why: String| ConfigError(format!("{path}: {why}"));
            let bytes = roomkeeper_platform::text::parse_size(text).map_err(wrong)?;
            let bytes = i64::try_from(bytes).map_err(|_| wrong(format!("{text} is too large")))?;
            set(table, path, Value::Integer(bytes))?;
        }
    }
    Ok(())
}

impl Config {
    /// The configuration that these settings make.
    pub(crate) fn deserialize_table(mut table: Table) -> Result<Self, ConfigError> {
        resolve_sizes(&mut table)?;
        table.try_into().map_err(|error| ConfigError(without_values(error)))
    }
}

/// Whether Kubernetes made the variable, for a Service whose name begins with `roomkeeper`: every container of its
/// namespace gets `X_SERVICE_HOST`, `X_SERVICE_PORT`, `X_SERVICE_PORT_HTTP`, `X_PORT=tcp://10.0.0.1:7700` and
/// `X_PORT_7700_TCP`, the last one also with `_PROTO`, `_PORT` and `_ADDR`.
fn is_of_kubernetes(name: &str, text: &str) -> bool {
    let is_url = ["tcp://", "udp://", "sctp://"].iter().any(|scheme| text.starts_with(scheme));
    let is_port = name.rsplit_once("_PORT_").is_some_and(|(_, rest)| {
        let mut rest = rest.split('_');
        rest.next().is_some_and(|port| port.parse::<u16>().is_ok())
            && rest.next().is_some_and(|protocol| ["TCP", "UDP", "SCTP"].contains(&protocol))
    });
    is_port
        || name.ends_with("_SERVICE_HOST")
        || name.ends_with("_SERVICE_PORT")
        || name.contains("_SERVICE_PORT_")
        || (name.ends_with("_PORT") && is_url)
}

fn read(path: &Path) -> Result<Table, ConfigError> {
    let text = roomkeeper_platform::text::read(path)
        .map_err(|error| ConfigError(format!("cannot read {}: {error}", path.display())))?;
    // Checked as a whole first: errors then point into the file.
    let at = |error: toml::de::Error| {
        let place = error.span().map(|span| place(&text, span.start)).unwrap_or_default();
        let hint = error.span().map(|span| look_alike(&text, span.start)).unwrap_or_default();
        ConfigError(format!("{}{place}: {}{hint}", path.display(), without_values(error)))
    };
    let table: Table = text.parse().map_err(at)?;
    if SIZES.iter().any(|size| get(&table, size).is_some_and(Value::is_str)) {
        // Units must be resolved first, so these errors name the key but no line.
        Config::deserialize_table(table.clone())
            .map_err(|error| ConfigError(format!("{}: {error}", path.display())))?;
    } else {
        toml::from_str::<Config>(&text).map_err(at)?;
    }
    // What a section's own type lets pass (the protocol's limits ignore what they do not know).
    match unknown("", &table) {
        Some(path_of_key) => Err(ConfigError(format!("{}: unknown key {path_of_key}", path.display()))),
        None => Ok(table),
    }
}

/// Where in a file something is wrong: the line's number and what stands before its `=`. The rest may be a secret.
fn place(text: &str, at: usize) -> String {
    let before = text.get(..at).unwrap_or(text);
    let number = before.matches('\n').count();
    let line = text.lines().nth(number).unwrap_or_default().trim();
    let name = match line.split_once('=') {
        Some((name, _)) => name.trim_end(),
        None if line.starts_with('[') => line,
        None => "",
    };
    format!(", line {}{}{name}", number + 1, if name.is_empty() { "" } else { ", " })
}

/// Names a character in the line at `at` that looks like one of TOML's, as text copied from a web page has them.
fn look_alike(text: &str, at: usize) -> &'static str {
    let number = text.get(..at).unwrap_or(text).matches('\n').count();
    match text.lines().nth(number).unwrap_or_default() {
        line if line.contains('\u{a0}') => "; the line has a no-break space: type an ordinary one",
        line if line.contains(['“', '”', '„', '‘', '’']) => {
            "; the line has typographic quotes: type straight ones"
        }
        _ => "",
    }
}

/// An error's text without the file's own, and without the value that has another type than expected.
fn without_values(mut error: toml::de::Error) -> String {
    error.set_input(None);
    let text = error.to_string().replace("\nin `", " in `");
    let text = text.trim_end();
    let wrong = text.strip_prefix("invalid type: ").or_else(|| text.strip_prefix("invalid value: "));
    match wrong.and_then(|wrong| wrong.rsplit_once(", expected ")) {
        // The value stands in quotes behind its type.
        Some((value, expected)) => {
            let kind = value.split(['`', '"']).next().unwrap_or_default().trim_end();
            format!("expected {expected}, got {kind}")
        }
        None => text.to_owned(),
    }
}

/// The first key that names no setting.
fn unknown(section: &str, table: &Table) -> Option<String> {
    table.iter().find_map(|(name, value)| {
        let path = if section.is_empty() { name.clone() } else { format!("{section}.{name}") };
        match value {
            Value::Table(table) => unknown(&path, table),
            _ => (!KEYS.iter().any(|key| key.path == path)).then_some(path),
        }
    })
}

fn value(path: &str, kind: Kind, text: &str) -> Result<Value, &'static str> {
    // `load` cleans these two, whatever their source.
    let text = if kind == Kind::Path || path == "cluster.secret" { text } else { input::bare(text) };
    match kind {
        Kind::Text | Kind::Path => Ok(Value::String(text.to_owned())),
        Kind::Number if SIZES.contains(&path) => Ok(Value::String(text.to_owned())),
        Kind::Number => text.parse().map(Value::Integer).map_err(|_| "expected a whole number"),
        Kind::Switch => {
            text.to_ascii_lowercase().parse().map(Value::Boolean).map_err(|_| "expected true or false")
        }
        Kind::Listener => match text.parse::<SocketAddr>() {
            Ok(_) => Ok(Value::String(text.to_owned())),
            Err(_) => Err("expected an IP address of this machine and a port, for example 127.0.0.1:7700"),
        },
        Kind::List => {
            let parts = text.split([',', '\n']).map(input::bare).filter(|part| !part.is_empty());
            Ok(Value::Array(parts.map(|part| Value::String(part.to_owned())).collect()))
        }
        Kind::Tables => {
            let table =
                format!("value = {text}").parse::<Table>().ok().and_then(|mut table| table.remove("value"));
            table.filter(Value::is_array).ok_or("expected a TOML array of tables: [{ name = \"…\", … }]")
        }
    }
}

/// The value at a path such as `listen.client`.
pub(super) fn get<'t>(table: &'t Table, path: &str) -> Option<&'t Value> {
    let mut names = path.split('.');
    let first = table.get(names.next()?)?;
    names.try_fold(first, |value, name| value.get(name))
}

/// Sets the value at such a path.
pub(crate) fn set(table: &mut Table, path: &str, value: Value) -> Result<(), ConfigError> {
    let (parents, name) = match path.rsplit_once('.') {
        Some((parents, name)) => (parents.split('.').collect(), name),
        None => (Vec::new(), path),
    };
    let mut at = table;
    for parent in parents {
        let entry = at.entry(parent).or_insert_with(|| Value::Table(Table::new()));
        at = entry.as_table_mut().ok_or_else(|| ConfigError(format!("{parent} must be a section")))?;
    }
    at.insert(name.to_owned(), value);
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    fn environment(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect()
    }

    #[test]
    fn flags_win_over_environment_and_environment_over_file() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        write!(file, "zone = 'file'\nweight = 2\n[cluster]\njoin = ['a:1']\n").unwrap();
        let variables = [("ROOMKEEPER_ZONE", "env"), ("ROOMKEEPER_CLUSTER_JOIN", "b:1, c:2"), ("PATH", "x")];
        let flags = vec![("zone", "flag".to_owned())];
        let config = load(Some(file.path()), environment(&variables), flags).unwrap();
        assert_eq!(config.zone.as_deref(), Some("flag"));
        assert_eq!(config.weight, 2);
        assert_eq!(config.cluster.join, ["b:1", "c:2"]);
    }

    #[test]
    fn variables_from_a_file_saved_on_windows_are_the_clean_ones() {
        let clean = [
            ("ROOMKEEPER_DATA_DIR", "/no/such folder"),
            ("ROOMKEEPER_ZONE", "a"),
            ("ROOMKEEPER_WEIGHT", "2"),
            ("ROOMKEEPER_CONSOLE", "False"),
            ("ROOMKEEPER_LISTEN_CLIENT", "127.0.0.1:1"),
            ("ROOMKEEPER_DISK_RESERVE", "1GiB"),
            ("ROOMKEEPER_CLUSTER_JOIN", "a:1,b:2"),
        ];
        let expected = load(None, environment(&clean), Vec::new()).unwrap();
        for form in ["{}\r", " {} \n", "\"{}\"\r", "\u{feff}'{}'"] {
            let written = clean.map(|(name, text)| (name.to_owned(), form.replace("{}", text)));
            assert_eq!(load(None, written, Vec::new()).unwrap(), expected, "{form:?}");
        }
        let secret = environment(&[("ROOMKEEPER_CLUSTER_SECRET", "'a secret' \r\n")]);
        assert_eq!(load(None, secret, Vec::new()).unwrap().cluster.secret.unwrap(), "'a secret' ");
    }

    #[test]
    fn settings_of_disk_failover_and_raft_reach_the_node() {
        let variables = [
            ("ROOMKEEPER_DISK_RESERVE", "1GiB"),
            ("ROOMKEEPER_DISK_BALLAST", "0"),
            ("ROOMKEEPER_FAILOVER_PING_INTERVAL", "50ms"),
            ("ROOMKEEPER_FAILOVER_SUSPECT_AFTER", "250ms"),
            ("ROOMKEEPER_RAFT_META_HEARTBEAT", "150ms"),
        ];
        let tuning = load(None, environment(&variables), Vec::new()).unwrap().validate().unwrap().tuning;
        assert_eq!((tuning.disk_reserve, tuning.disk_ballast), (1 << 30, 0));
        assert_eq!(tuning.ping_interval.as_millis(), 50);
        assert_eq!(tuning.ping_silence_max.as_millis(), 250);
        assert_eq!(tuning.meta.heartbeat.as_millis(), 150);
    }

    #[test]
    fn unknown_and_unreadable_settings_are_refused_by_name() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        write!(file, "[listen]\nclinet = '127.0.0.1:1'\n").unwrap();
        let error = load(Some(file.path()), [], Vec::new()).unwrap_err().to_string();
        assert!(error.contains("clinet"), "{error}");
        let bad = [
            ("ROOMKEEPER_ZONNE", "a", "ROOMKEEPER_ZONNE"),
            ("ROOMKEEPER_WEIGHT", "heavy", "whole number"),
            ("ROOMKEEPER_CLUSTER_BOOTSTRAP", "maybe", "true or false"),
            ("ROOMKEEPER_LISTEN_CLIENT", "nowhere", "an IP address"),
            ("ROOMKEEPER_GATEWAY_HOLD", "soon", "hold"),
            ("ROOMKEEPER_DISK_RESERVE", "64XB", "'64XB' is not a size"),
        ];
        for (name, text, expected) in bad {
            let error = load(None, environment(&[(name, text)]), Vec::new()).unwrap_err().to_string();
            assert!(error.contains(expected), "{name}={text}: {error}");
        }
        assert!(load(Some(Path::new("/no/such/file")), [], Vec::new()).is_err());
    }

    /// `config check` runs before each start of the service, and what it prints is in the journal.
    #[test]
    fn secret_in_the_wrong_form_or_place_is_not_repeated() {
        let canary = "c0ffee5ecret0c0ffee5ecret0c0ffee5ecret0";
        let files = [
            (format!("[cluster]\nsecret = {canary}\n"), "line 2, secret"),
            (format!("[cluster]\nsecret = '{canary}\n"), "line 2, secret"),
            ("[cluster]\nsecret = 1234567890123456789\n".to_owned(), "cluster.secret"),
            (format!("[cluster]\nsecret = ['{canary}']\n"), "cluster.secret"),
            (format!("[auth]\nkeys = ['main HS256 {canary}']\n"), "file:PATH or env:VARIABLE"),
            (format!("[auth]\nkeys = [\n  '{canary}'\n]\n"), "ID ALGORITHM SOURCE"),
            (format!("[auth]\nkeys = ['main {canary} env:KEY']\n"), "EdDSA, ES256, RS256 or HS256"),
        ];
        for (text, expected) in files {
            let mut file = tempfile::NamedTempFile::new().unwrap();
            file.write_all(text.as_bytes()).unwrap();
            let error = load(Some(file.path()), [], Vec::new()).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
            assert!(!error.contains("c0ffee") && !error.contains("123456"), "{error}");
        }
        let keys = format!("main HS256 {canary}");
        let error =
            load(None, environment(&[("ROOMKEEPER_AUTH_KEYS", &keys)]), Vec::new()).unwrap_err().to_string();
        assert!(error.contains("auth.keys") && !error.contains("c0ffee"), "{error}");
    }

    #[test]
    fn variables_of_a_kubernetes_service_are_no_settings() {
        let made = [
            ("ROOMKEEPER_SERVICE_HOST", "10.96.0.12"),
            ("ROOMKEEPER_SERVICE_PORT", "7700"),
            ("ROOMKEEPER_SERVICE_PORT_HTTP", "7700"),
            ("ROOMKEEPER_PORT", "tcp://10.96.0.12:7700"),
            ("ROOMKEEPER_PORT_7700_TCP", "tcp://10.96.0.12:7700"),
            ("ROOMKEEPER_PORT_7700_TCP_PROTO", "tcp"),
            ("ROOMKEEPER_PORT_7700_TCP_PORT", "7700"),
            ("ROOMKEEPER_PORT_7700_TCP_ADDR", "10.96.0.12"),
            ("ROOMKEEPER_ADMIN_SERVICE_HOST", "10.96.0.13"),
            ("ROOMKEEPER_ADMIN_PORT_7702_TCP_PORT", "7702"),
        ];
        assert_eq!(load(None, environment(&made), Vec::new()).unwrap(), Config::default());
        for typo in ["ROOMKEEPER_PORT", "ROOMKEEPER_LISTEN_PORT", "ROOMKEEPER_PORT_HTTP", "ROOMKEEPER_HOST"] {
            let error = load(None, environment(&[(typo, "7700")]), Vec::new()).unwrap_err().to_string();
            assert!(error.contains(typo), "{error}");
        }
    }

    #[test]
    fn addresses_that_nobody_can_use_are_refused_by_the_name_of_their_setting() {
        let refused = |path: &'static str, text: &str| {
            let config = load(None, [], vec![(path, text.to_owned())]);
            config.and_then(|config| config.validate()).unwrap_err().to_string()
        };
        for (path, text) in [
            ("listen.client", "http://127.0.0.1:7700"),
            ("listen.peer", "localhost:7701"),
            ("listen.admin", "7702"),
            ("advertise.client", "0.0.0.0:7700"),
            ("advertise.client", "http://0.0.0.0:7700"),
            ("advertise.peer", "http://10.0.0.1:7701"),
            ("advertise.peer", "0.0.0.0:7701"),
            ("advertise.admin", "http://10.0.0.1:7702"),
            ("cluster.join", "http://10.0.0.1:7701"),
            ("cluster.join", "10.0.0.1:7701,10.0.0.2"),
        ] {
            let error = refused(path, text);
            assert!(error.contains(path) && error.contains(text.rsplit(',').next().unwrap()), "{error}");
        }
    }

    #[test]
    fn variable_that_has_a_key_is_no_unknown_setting() {
        let keys = ("ROOMKEEPER_AUTH_KEYS", "a HS256 env:ROOMKEEPER_KEY_A, b EdDSA file:b.pub");
        let with = |variables: &[(&str, &str)]| load(None, environment(variables), Vec::new());
        let config = with(&[keys, ("ROOMKEEPER_KEY_A", "x"), ("ROOMKEEPER_TOKEN", "t")]).unwrap();
        assert_eq!(config.auth.keys.len(), 2);
        let error = with(&[keys, ("ROOMKEEPER_KEY_C", "canary")]).unwrap_err().to_string();
        assert!(error.contains("ROOMKEEPER_KEY_C") && !error.contains("canary"), "{error}");
        let google = "name = 'google', url = 'https://a.example', client_id = 'c', client_secret = 'env:ROOMKEEPER_GOOGLE'";
        let providers = format!("[{{ {google} }}]");
        with(&[("ROOMKEEPER_AUTH_PROVIDERS", &providers), ("ROOMKEEPER_GOOGLE", "x")]).unwrap();
        let error = with(&[("ROOMKEEPER_AUTH_KEYS", "a none env:K")]).unwrap_err().to_string();
        assert!(error.contains("EdDSA, ES256, RS256 or HS256"), "{error}");
    }

    #[test]
    fn provider_is_set_by_the_file_or_by_a_variable_and_refused_by_name() {
        let with = |text: &str| {
            let config = load(None, environment(&[("ROOMKEEPER_AUTH_PROVIDERS", text)]), Vec::new());
            config.and_then(|config| config.validate().map(|_| config)).map_err(|error| error.to_string())
        };
        let provider = "name = 'corp', url = 'https://id.example', client_id = 'rooms'";
        let rule = "{ when = { groups = 'staff' }, rooms = 'team.*', actions = ['publish'] }";
        let by_variable = with(&format!("[{{ {provider}, rules = [{rule}] }}]")).unwrap();
        let mut file = tempfile::NamedTempFile::new().unwrap();
        write!(file, "[[auth.providers]]\n{}\nrules = [{rule}]\n", provider.replace(", ", "\n")).unwrap();
        assert_eq!(load(Some(file.path()), [], Vec::new()).unwrap(), by_variable);
        assert!(by_variable.auth.is_token_needed());
        for (text, expected) in [
            ("corp".to_owned(), "expected a TOML array of tables"),
            (
                format!("[{{ {provider}, rules = [{{ rooms = 'a' }}] }}]"),
                "auth.providers: corp: rule 1: expected rooms with",
            ),
            (
                format!("[{{ {provider} }}, {{ {provider} }}]"),
                "auth.providers: corp and corp have the same name",
            ),
            (format!("[{{ {provider}, secret = 'x' }}]"), "unknown field `secret`"),
            (
                format!("[{{ {provider}, device_client_secret = 'env:X' }}]"),
                "auth.providers: corp: device_client_secret: expected device_client_id",
            ),
            (
                format!("[{{ {provider}, client_secret = 'c0ffee' }}]"),
                "auth.providers: corp: client_secret: expected file:PATH or env:VARIABLE",
            ),
        ] {
            let error = with(&text).unwrap_err();
            assert!(error.contains(expected) && !error.contains("c0ffee"), "{error}");
        }
    }

    #[test]
    fn one_limit_alone_can_be_set_and_an_unknown_one_is_refused() {
        let variables = environment(&[("ROOMKEEPER_GATEWAY_LIMITS_MAX_FRAME", "2097152")]);
        let limits = load(None, variables, Vec::new()).unwrap().gateway.limits;
        assert_eq!((limits.max_frame, limits.max_batch), (2_097_152, 1_000));
        let mut file = tempfile::NamedTempFile::new().unwrap();
        write!(file, "[gateway.limits]\nmax_bacth = 3\n").unwrap();
        let error = load(Some(file.path()), [], Vec::new()).unwrap_err().to_string();
        assert!(error.contains("gateway.limits.max_bacth"), "{error}");
    }

    #[test]
    fn settings_that_contradict_each_other_are_refused() {
        let refused = |flags: &[(&'static str, &str)]| {
            let flags = flags.iter().map(|(path, text)| (*path, (*text).to_owned())).collect();
            load(None, [], flags).unwrap().validate().unwrap_err().to_string()
        };
        let both = refused(&[("cluster.bootstrap", "true"), ("cluster.join", "a:1")]);
        assert!(both.contains("exclude each other"), "{both}");
        let open = refused(&[("listen.peer", "0.0.0.0:7701"), ("advertise.peer", "a:7701")]);
        assert!(open.contains("cluster.secret"), "{open}");
        let public = refused(&[("listen.client", "10.0.0.1:7700")]);
        assert!(public.contains("auth.keys"), "{public}");
        let asking =
            [("auth.keys", "main HS256 env:KEY"), ("cluster.secret", "0123456789abcdef0123456789abcdef")];
        let unusable = refused(&[&asking[..], &[("listen.client", "0.0.0.0:7700")]].concat());
        assert!(unusable.contains("advertise.client"), "{unusable}");
        let shards = refused(&[("cluster.shards", "5000")]);
        assert!(shards.contains("4096"), "{shards}");
        let silence = refused(&[("failover.suspect_after", "200ms")]);
        assert!(silence.contains("failover.suspect_after is 200 ms"), "{silence}");
        let raft = refused(&[("raft.shard_heartbeat", "2s")]);
        assert!(raft.contains("raft.shard_*"), "{raft}");
        let port = refused(&[("listen.admin", "127.0.0.1:0")]);
        assert!(port.contains("listen.admin"), "{port}");
    }

    #[test]
    fn every_setting_in_bytes_takes_a_unit_or_a_number() {
        let named = KEYS.iter().map(|key| key.path.as_str()).filter(|path| path.contains("bytes"));
        for path in named.chain(SIZES).chain(["disk.reserve", "storage.memory"]) {
            let expected = load(None, [], vec![(path, "2000000".to_owned())]).unwrap();
            assert_eq!(load(None, [], vec![(path, "2MB".to_owned())]).unwrap(), expected, "{path}");
            for value in ["'2MB'", "2000000"] {
                let mut file = tempfile::NamedTempFile::new().unwrap();
                write!(file, "{path} = {value}").unwrap();
                assert_eq!(load(Some(file.path()), [], Vec::new()).unwrap(), expected, "{path}");
            }
        }
    }
}
