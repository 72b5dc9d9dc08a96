//! Client authentication: the `auth` section.

use std::fmt;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use roomkeeper_auth::{
    Algorithm, Fingerprint, KeyId, KeyRing, Provider, ProviderConfig, RingKey, Verifier, VerifyingKey,
    Vouching,
};
use roomkeeper_identity::Access;
use roomkeeper_tls::Roots;
use serde::{Deserialize, Serialize};

use super::{Auth, ConfigError};
use crate::cli::input;
use crate::provider::fetch;

/// A key that tokens are checked with, and where it is: `main EdDSA file:/etc/roomkeeper/token.pub`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct KeySpec {
    pub(crate) id: KeyId,
    algorithm: Algorithm,
    pub(crate) source: KeySource,
}

/// Where a key is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum KeySource {
    /// In this file.
    File(PathBuf),
    /// In this environment variable.
    Env(String),
    /// The cluster has added this public key. No configuration file can name it.
    Cluster(String),
}

impl KeySource {
    /// Reads the key's text.
    ///
    /// # Errors
    /// It is not there, in words that name the place and not the key.
    pub(crate) fn read(&self) -> Result<String, String> {
        match self {
            Self::File(path) => {
                roomkeeper_platform::text::read_secret(&input::resolve(path)?).map_err(|error| match error.kind() {
                    ErrorKind::InvalidData => format!(
                        "{self} is not text: expected a key in PEM (`openssl pkey -inform der` converts one), or a secret in UTF-8 \
                         (`openssl rand -hex 32` makes one)"
                    ),
                    _ => format!("cannot read {self}: {error}"),
                })
            }
            Self::Env(name) => std::env::var(name).map_err(|_| format!("{self} is not set, or is not UTF-8")),
            Self::Cluster(public_pem) => Ok(public_pem.clone()),
        }
    }
}

impl fmt::Display for KeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "file:{}", path.display()),
            Self::Env(name) => write!(f, "env:{name}"),
            Self::Cluster(_) => f.write_str("cluster:"),
        }
    }
}

impl FromStr for KeySource {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.split_once(':') {
            Some(("file", path)) if !path.is_empty() => Ok(Self::File(path.into())),
            Some(("env", name)) if !name.is_empty() && !name.contains(char::is_whitespace) => {
                Ok(Self::Env(name.to_owned()))
            }
            _ => Err("expected file:PATH or env:VARIABLE"),
        }
    }
}

impl KeySpec {
    fn load(&self) -> Result<(KeyId, VerifyingKey), String> {
        let text = self.source.read()?;
        let key =
            VerifyingKey::read(self.algorithm, &text).map_err(|error| format!("{}: {error}", self.source))?;
        Ok((self.id.clone(), key))
    }

    /// `None`: this process cannot read the key. A node does not start then, but a command may lack its environment.
    fn fingerprint(&self) -> Option<Fingerprint> {
        self.load().ok().map(|(_, key)| Fingerprint::of(&key))
    }
}

impl FromStr for KeySpec {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // The source is all the rest, because a path may have blanks.
        let parts = text.trim().split_once(char::is_whitespace).and_then(|(id, rest)| {
            let (algorithm, source) = rest.trim_start().split_once(char::is_whitespace)?;
            Some((id, algorithm, input::bare(source)))
        });
        let Some((id, algorithm, source)) = parts else {
            return Err("expected ID ALGORITHM SOURCE, such as `main EdDSA file:token.pub`".to_owned());
        };
        // Nothing is repeated: the key itself may stand where its place belongs.
        Ok(Self {
            id: id.parse().map_err(|error| format!("the first word: {error}"))?,
            algorithm: algorithm.parse().map_err(|error| format!("the second word: {error}"))?,
            source: source.parse().map_err(|error| format!("the third word: {error}"))?,
        })
    }
}

impl TryFrom<String> for KeySpec {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<KeySpec> for String {
    fn from(KeySpec { id, algorithm, source }: KeySpec) -> Self {
        format!("{id} {algorithm} {source}")
    }
}

impl Auth {
    /// Whether clients must present a token.
    pub(crate) fn is_token_needed(&self) -> bool {
        self.required && self.can_check_tokens()
    }

    /// Whether this environment variable has a key or a secret.
    pub(super) fn reads_variable(&self, name: &str) -> bool {
        let providers = self.providers.iter();
        let secrets =
            providers.flat_map(|provider| [&provider.client_secret, &provider.device_client_secret]);
        let secrets = secrets.flatten().filter_map(|place| place.parse::<KeySource>().ok());
        let mut sources = self.keys.iter().map(|key| key.source.clone()).chain(secrets);
        sources.any(|source| source == KeySource::Env(name.to_owned()))
    }

    fn can_check_tokens(&self) -> bool {
        !(self.keys.is_empty() && self.providers.is_empty())
    }

    /// Checks what can be checked without opening a file, for a node that listens there.
    pub(super) fn validate(&self, clients: SocketAddr, operators: SocketAddr) -> Result<(), ConfigError> {
        if !clients.ip().is_loopback() && !self.is_token_needed() {
            let why = match self.can_check_tokens() {
                false => "auth.keys and auth.providers are both empty",
                true => "auth.required is false",
            };
            return Err(ConfigError(format!(
                "listen.client is {clients}, which others can reach, and clients are not asked for a token ({why}).\n\
                 Make a key with `roomkeeper token key --algorithm eddsa --out token.key`, and set on every node\n\
                 \x20   auth.keys = [\"main EdDSA file:/path/to/token.key.pub\"]\n\
                 (in the environment ROOMKEEPER_AUTH_KEYS='main EdDSA file:/path/to/token.key.pub'). Or accept the tokens of \
                 an OpenID Connect provider (auth.providers), or listen on 127.0.0.1"
            )));
        }
        if !operators.ip().is_loopback() && !self.can_check_tokens() {
            return Err(ConfigError(format!(
                "listen.admin is {operators}, which others can reach, but auth.keys and auth.providers are both empty, so operators' \
                 tokens cannot be verified.\nMake a key with `roomkeeper token key`; or listen on 127.0.0.1, and give \
                 monitoring an address of its own with listen.metrics"
            )));
        }
        let timeout = self.timeout.0;
        if !(Duration::from_millis(10)..=Duration::from_secs(600)).contains(&timeout) {
            let timeout = humantime::format_duration(timeout);
            return Err(ConfigError(format!("auth.timeout is {timeout}, but must be between 10ms and 10m")));
        }
        self.verifier(Vec::new(), |_| Ok("not read".to_owned())).map(drop)
    }

    /// A copy of the settings with only this key, so that no other file or variable is needed.
    pub(crate) fn with_only(&self, id: &KeyId) -> Self {
        let keys = self.keys.iter().filter(|key| key.id == *id).cloned().collect();
        Self { keys, providers: Vec::new(), ..self.clone() }
    }

    /// The keys that this process can read, as a ring records them.
    pub(crate) fn configured_keys(&self) -> Vec<RingKey> {
        let keys = self.keys.iter();
        keys.filter_map(|key| Some(RingKey::configured(key.id.clone(), key.fingerprint()?))).collect()
    }

    /// A copy of the settings with the keys that a node accepts in a cluster with this ring, in the ring's order.
    pub(crate) fn with_ring(&self, ring: &KeyRing) -> Self {
        let mut keys = self.keys.clone();
        keys.retain(|key| !key.fingerprint().is_some_and(|it| ring.is_retired(&it)));
        for (id, public_pem) in ring.added() {
            if keys.iter().all(|key| key.id != *id) {
                let source = KeySource::Cluster(public_pem.to_owned());
                keys.push(KeySpec { id: id.clone(), algorithm: Algorithm::EdDsa, source });
            }
        }
        keys.sort_by_key(|key| ring.keys().iter().position(|known| known.id == key.id).unwrap_or(usize::MAX));
        Self { keys, ..self.clone() }
    }

    /// Reads the keys and the secrets.
    ///
    /// # Errors
    /// A key is missing or invalid, or two keys have the same id.
    pub(crate) fn load(&self) -> Result<Option<Verifier>, ConfigError> {
        if !self.can_check_tokens() {
            return Ok(None);
        }
        let wrong = |error: String| ConfigError(format!("auth.keys: {error}"));
        let keys: Vec<_> = self.keys.iter().map(KeySpec::load).collect::<Result<_, _>>().map_err(wrong)?;
        self.verifier(keys, KeySource::read).map(Some)
    }

    /// `read` finds the secrets of providers' clients.
    fn verifier(
        &self,
        keys: Vec<(KeyId, VerifyingKey)>,
        read: impl Fn(&KeySource) -> Result<String, String>,
    ) -> Result<Verifier, ConfigError> {
        let verifier = Verifier::new(keys, self.issuer.clone(), self.audience.clone())
            .map_err(|error| ConfigError(format!("auth.keys: {error}")))?;
        let read = |place: &str| {
            read(&place.parse()?).map(|secret| roomkeeper_platform::text::trim(&secret).to_owned())
        };
        let provider = |config: &ProviderConfig| Provider::new(config.clone())?.with_secrets(read);
        let providers = self.providers.iter().map(provider).collect::<Result<_, _>>();
        let verifier = providers.and_then(|providers| verifier.with_providers(providers));
        verifier.map_err(|error| ConfigError(format!("auth.providers: {error}")))
    }

    /// The gateway's access rules. `vouching` authenticates relays of this cluster; `private` holds the CAs of `tls.ca`.
    pub(crate) fn access(
        &self,
        tokens: Option<Verifier>,
        vouching: Vouching,
        private: Option<&Roots>,
    ) -> Access {
        for provider in tokens.iter().flat_map(Verifier::providers) {
            if let Some(warning) = provider.warning() {
                tracing::warn!(
                    provider = provider.config().name,
                    warning,
                    "a provider's settings are unsafe"
                );
            }
        }
        let open = Access::open(vouching);
        match tokens {
            Some(tokens) => {
                open.with_tokens(tokens, self.required, self.timeout.0).with_fetch(fetch(private))
            }
            None => open,
        }
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::Token;

    use super::*;

    const LOCAL: &str = "127.0.0.1:7702";

    fn auth(keys: &[&str]) -> Auth {
        Auth { keys: keys.iter().map(|key| key.parse().unwrap()).collect(), ..Auth::default() }
    }

    fn at(address: &str) -> SocketAddr {
        address.parse().unwrap()
    }

    #[test]
    fn key_is_an_id_an_algorithm_and_a_place() {
        for text in ["main EdDSA file:/a/token.pub", "a.b RS256 file:my  keys/b", "dev HS256 env:KEY"] {
            assert_eq!(String::from(text.parse::<KeySpec>().unwrap()), text);
        }
        assert_eq!("a  hs256 env:K".parse::<KeySpec>().unwrap(), "a HS256 env:K".parse().unwrap());
        for text in [
            "",
            "main",
            "main EdDSA",
            "main none env:K",
            "m/n HS256 env:K",
            "main HS256 K",
            "a HS256 env:",
            "a HS256 env:K L",
        ] {
            let error = text.parse::<KeySpec>().unwrap_err();
            assert!(error.contains("expected") || error.contains("key's id"), "{text}: {error}");
        }
    }

    #[test]
    fn listener_that_others_reach_needs_keys_and_says_how_to_make_one() {
        let open = auth(&[]).validate(at("10.0.0.1:7700"), at(LOCAL)).unwrap_err().to_string();
        assert!(open.contains("roomkeeper token key") && open.contains("auth.keys"), "{open}");
        let optional = Auth { required: false, ..auth(&["main HS256 env:K"]) };
        let optional = optional.validate(at("0.0.0.0:7700"), at(LOCAL)).unwrap_err().to_string();
        assert!(optional.contains("auth.required"), "{optional}");
        auth(&["main HS256 env:K"]).validate(at("0.0.0.0:7700"), at(LOCAL)).unwrap();
        auth(&[]).validate(at("127.0.0.1:7700"), at(LOCAL)).unwrap();
        auth(&[]).validate(at("[::1]:7700"), at("[::1]:7702")).unwrap();
    }

    #[test]
    fn admin_port_that_others_reach_needs_keys() {
        let open = auth(&[]).validate(at("127.0.0.1:7700"), at("0.0.0.0:7702")).unwrap_err().to_string();
        assert!(open.contains("listen.admin") && open.contains("listen.metrics"), "{open}");
        auth(&["main HS256 env:K"]).validate(at("127.0.0.1:7700"), at("0.0.0.0:7702")).unwrap();
    }

    #[test]
    fn key_that_is_missing_or_wrong_is_named_by_its_place() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("key");
        let spec = |algorithm: &str| format!("main {algorithm} file:{}", file.display());
        let error = |spec: &str| auth(&[spec]).load().unwrap_err().to_string();
        assert!(error(&spec("HS256")).contains("cannot read file:"), "{}", error(&spec("HS256")));
        assert!(error("main HS256 env:NO_SUCH_VARIABLE").contains("env:NO_SUCH_VARIABLE"));
        std::fs::write(&file, "canary").unwrap();
        let short = error(&spec("HS256"));
        assert!(short.contains("at least 32 bytes") && !short.contains("canary"), "{short}");
        assert!(error(&spec("EdDSA")).contains("public key"));
        std::fs::write(&file, "0123456789abcdef0123456789abcdef\n").unwrap();
        auth(&[&spec("HS256")]).load().unwrap();
        let twice = auth(&[&spec("HS256"), &spec("HS256")]).load().unwrap_err().to_string();
        assert!(twice.contains("two keys have the id main"), "{twice}");
    }

    #[test]
    fn secret_of_a_provider_is_read_when_the_node_starts_and_named_by_its_place_if_it_is_missing() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("secret");
        let provider = format!(
            "name = 'google'\nurl = 'https://a.example'\nclient_id = 'web'\nclient_secret = 'file:{}'\n\
             device_client_id = 'tv'",
            file.display()
        );
        let auth = Auth { providers: vec![toml::from_str(&provider).unwrap()], ..Auth::default() };
        auth.validate(at(LOCAL), at(LOCAL)).unwrap();
        let missing = auth.load().unwrap_err().to_string();
        assert!(missing.contains("google: client_secret: cannot read file:"), "{missing}");
        std::fs::write(&file, " \n").unwrap();
        assert!(auth.load().unwrap_err().to_string().contains("it is empty"));
        std::fs::write(&file, "canary\n").unwrap();
        let verifier = auth.load().unwrap().unwrap();
        assert!(!format!("{verifier:?}").contains("canary"));
        let [google] = verifier.providers() else { panic!("one provider") };
        let clients = [google.browser_client(), google.device_client()].map(Option::unwrap);
        let clients = clients.map(|client| (client.id.as_str(), client.secret.as_ref().map(Token::secret)));
        assert_eq!(clients, [("web", Some("canary")), ("tv", None)]);
    }
}
