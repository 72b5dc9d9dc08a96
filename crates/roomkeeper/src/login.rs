//! `roomkeeper login` and `logout`: a token of the cluster's OpenID Connect provider, for people at a terminal (OAuth 2.0 Device
//! Authorization Grant, RFC 8628). It is kept in the user's configuration folder and renewed for as long as the provider allows. The
//! cluster's nodes ask the provider, as some want a secret that only they know.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::Args;
use nix::fcntl::{Flock, FlockArg};
use roomkeeper_auth::Peek;
use roomkeeper_client::{Client, ClientConfig, Roots, TokenSource};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::cli::ConnectArgs;
use crate::cli::print::harmless;
use crate::provider;

/// A token that is good for less than this is renewed first.
const LEFT_MIN: Duration = Duration::from_secs(30);
/// A node that does not take a connection in this time is passed over.
const CONNECT_MAX: Duration = Duration::from_secs(2);
/// Longest time that a node's answer may take. It may ask the provider twice, for ten seconds each.
const ANSWER_MAX: Duration = Duration::from_secs(25);
/// Pause between two questions whether the user has signed in, where the provider names none.
const POLL_EVERY: u64 = 5;

/// Flags of `login`.
#[derive(Debug, Args)]
pub(crate) struct LoginArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    /// Which of the cluster's providers, if it has several
    #[arg(long, value_name = "NAME")]
    provider: Option<String>,
}

/// A provider, as nodes tell it at `/v1/sign-in`.
#[derive(Debug, Deserialize)]
struct Provider {
    name: String,
    token: TokenKind,
    device_authorization_endpoint: Option<String>,
}

/// Which of a provider's tokens a cluster accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum TokenKind {
    IdToken,
    AccessToken,
}

/// What a provider asks the user to do.
#[derive(Debug, Deserialize)]
struct Device {
    device_code: String,
    user_code: String,
    /// Google calls it otherwise.
    #[serde(alias = "verification_url")]
    verification_uri: String,
    verification_uri_complete: Option<String>,
    /// Seconds between two questions, and for which the code is good.
    #[serde(default)]
    interval: Option<u64>,
    expires_in: u64,
}

/// The tokens that a provider answers with.
#[derive(Deserialize)]
struct Granted {
    access_token: Option<String>,
    id_token: Option<String>,
    refresh_token: Option<String>,
    expires_in: Option<u64>,
}

/// Why a provider gives nothing (RFC 6749, section 5.2).
#[derive(Debug, Deserialize, thiserror::Error)]
#[error("{}", harmless(.error_description.as_ref().unwrap_or(.error)))]
struct Refusal {
    error: String,
    error_description: Option<String>,
}

/// Signs in.
pub(crate) async fn run(args: LoginArgs) -> Result<()> {
    #[derive(Deserialize)]
    struct SignIns {
        providers: Vec<Provider>,
    }
    let LoginArgs { connect, provider } = args;
    let (urls, roots) = (&connect.urls, connect.roots());
    let SignIns { providers } = ask(urls, &roots, "", None).await??;
    let Provider { name, token: kind, device_authorization_endpoint } =
        choose(providers, provider.as_deref())?;
    ensure!(
        device_authorization_endpoint.is_some(),
        "{name} offers no sign-in for programs without a browser (device flow): pass a token in ROOMKEEPER_TOKEN"
    );
    let device = ask(urls, &roots, &format!("/{name}/device"), Some(&json!({}))).await?;
    let device: Device = device.with_context(|| format!("{name} does not begin"))?;
    let page = harmless(device.verification_uri_complete.as_ref().unwrap_or(&device.verification_uri));
    println!("Open {page}\nand confirm the code {}", harmless(&device.user_code));

    let mut login = Login {
        urls: urls.iter().map(|url| trimmed(url)).collect(),
        provider: Some(name.clone()),
        kind,
        token: String::new(),
        expires: 0,
        refresh_token: None,
    };
    let granted = wait_for_tokens(&login, &roots, &device).await?;
    login.take(granted)?;
    // Whether the cluster accepts the token too; and its other nodes may have it as well.
    let token = Some(TokenSource::from(login.token.as_str()));
    let map = Client::new(ClientConfig { token, ..connect.config() })?.cluster_map().await;
    let map = map.context("the provider gave a token that the cluster does not accept: its log says why")?;
    login.urls.extend(map.nodes.iter().map(|node| trimmed(&node.url)));
    login.urls.sort();
    login.urls.dedup();
    let mut store = Store::open()?;
    store.logins.retain(|other| !other.is_for(&login.urls));
    store.logins.push(login);
    store.save()?;
    println!("Signed in at {name}. `roomkeeper logout` forgets the token.");
    Ok(())
}

/// Forgets the tokens for the cluster with these URLs.
pub(crate) fn forget(urls: &[String]) -> Result<()> {
    let mut store = Store::open()?;
    let before = store.logins.len();
    store.logins.retain(|login| !login.is_for(urls));
    ensure!(store.logins.len() < before, "nobody is signed in at {}", urls.join(", "));
    store.save()?;
    println!("Signed out.");
    Ok(())
}

fn choose(providers: Vec<Provider>, name: Option<&str>) -> Result<Provider> {
    let names: Vec<_> = providers.iter().map(|provider| provider.name.clone()).collect();
    let names = names.join(", ");
    let mut fitting = providers.into_iter().filter(|provider| name.is_none_or(|name| provider.name == name));
    match (fitting.next(), fitting.next()) {
        (Some(one), None) => Ok(one),
        (Some(_), Some(_)) => bail!("--provider: expected one of {names}"),
        (None, _) if names.is_empty() => bail!(
            "this cluster has no provider to sign in at, or none that answers: auth.providers needs one with a client_id"
        ),
        (None, _) => bail!("--provider: there is no {}: choose from {names}", name.unwrap_or_default()),
    }
}

async fn wait_for_tokens(login: &Login, roots: &Roots, device: &Device) -> Result<Granted> {
    let mut pause = device.interval.unwrap_or(POLL_EVERY).max(1);
    let end = Instant::now() + Duration::from_secs(device.expires_in);
    loop {
        tokio::time::sleep(Duration::from_secs(pause)).await;
        let grant = "urn:ietf:params:oauth:grant-type:device_code";
        match login.ask(roots, json!({ "grant_type": grant, "device_code": device.device_code })).await {
            // The user may be confirming it meanwhile (RFC 8628, section 3.5).
            Err(_) if Instant::now() < end => pause += 5,
            Err(error) => return Err(error),
            Ok(Ok(granted)) => return Ok(granted),
            Ok(Err(refusal)) => match refusal.error.as_str() {
                "authorization_pending" => {}
                "slow_down" => pause += 5,
                "expired_token" => bail!("nobody confirmed the code in time"),
                "access_denied" => bail!("the sign-in was refused"),
                _ => bail!("the sign-in failed: {refusal}"),
            },
        }
    }
}

/// The answer of the first of these nodes that has one, at a path below `/v1/sign-in`. A provider's answer to a `request` may also be a refusal.
async fn ask<T: DeserializeOwned>(
    urls: &[String],
    roots: &Roots,
    path: &str,
    request: Option<&Value>,
) -> Result<Result<T, Refusal>> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Answer<T> {
        Refusal(Refusal),
        Trouble { error: Trouble },
        Good(T),
    }
    /// Of the node itself.
    #[derive(Deserialize)]
    struct Trouble {
        message: String,
    }
    // A node behind a proxy may have told an address where others can listen.
    let is_encrypted = urls.iter().any(|url| url.starts_with("https://"));
    let client = crate::cli::http(roots).https_only(is_encrypted);
    let client = client.connect_timeout(CONNECT_MAX).timeout(ANSWER_MAX).build()?;
    let mut last = anyhow!("--url names no node");
    for url in urls {
        let url = format!("{}/v1/sign-in{path}", trimmed(url));
        let sent = match request {
            Some(request) => client.post(&url).json(request).send(),
            None => client.get(&url).send(),
        };
        let answer = async { sent.await?.json().await };
        last = match answer.await {
            Ok(Answer::Good(answer)) => return Ok(Ok(answer)),
            Ok(Answer::Refusal(refusal)) => return Ok(Err(refusal)),
            Ok(Answer::Trouble { error }) => anyhow!("{url}: {}", harmless(&error.message)),
            Err(error) => {
                anyhow!("{url}: {}", provider::words(error, "those that this system trusts, or --ca names"))
            }
        };
    }
    Err(last)
}

fn trimmed(url: &str) -> String {
    url.trim_end_matches('/').to_owned()
}

/// Seconds since 1970.
fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// A token, and how to get the next one.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Login {
    /// Client URLs of the cluster's nodes: nobody else gets the token.
    urls: Vec<String>,
    /// The cluster's name for it. Earlier versions asked the provider themselves, and did not keep the name.
    #[serde(default)]
    provider: Option<String>,
    kind: TokenKind,
    token: String,
    /// When the token runs out, seconds since 1970.
    expires: u64,
    refresh_token: Option<String>,
}

impl Login {
    /// The login at the cluster with any of these URLs.
    pub(crate) fn at(urls: &[String]) -> Option<Self> {
        match Store::read() {
            Ok(logins) => logins.into_iter().find(|login| login.is_for(urls)),
            Err(error) => {
                eprintln!("the token of `roomkeeper login` is not used: {error:#}");
                None
            }
        }
    }

    fn is_for(&self, urls: &[String]) -> bool {
        urls.iter().any(|url| self.urls.contains(&trimmed(url)))
    }

    fn is_fresh(&self) -> bool {
        self.expires > now() + LEFT_MIN.as_secs()
    }

    /// The token, renewed if it is about to run out.
    ///
    /// # Errors
    /// The provider gives no other one: the user has to sign in again.
    pub(crate) async fn token(self, roots: Roots) -> Result<String> {
        if self.is_fresh() {
            return Ok(self.token);
        }
        // Many providers take a refresh token only once: one process at a time uses it.
        let mut store = tokio::task::spawn_blocking(Store::open).await??;
        let again = "sign in again with `roomkeeper login`";
        let login = store.logins.iter_mut().find(|login| login.is_for(&self.urls));
        let login = login.with_context(|| format!("you have signed out: {again}"))?;
        if login.is_fresh() {
            return Ok(login.token.clone());
        }
        let refresh_token =
            login.refresh_token.clone().with_context(|| format!("the token has expired: {again}"))?;
        let grant = json!({ "grant_type": "refresh_token", "refresh_token": refresh_token });
        match login.ask(&roots, grant).await? {
            Ok(granted) => login.take(granted)?,
            Err(refusal) => bail!("{refusal}: {again}"),
        }
        let token = login.token.clone();
        store.save()?;
        Ok(token)
    }

    /// Asks the provider for tokens.
    async fn ask(&self, roots: &Roots, grant: Value) -> Result<Result<Granted, Refusal>> {
        let provider = self.provider.as_ref().context("sign in again with `roomkeeper login`")?;
        ask(&self.urls, roots, &format!("/{provider}/device/token"), Some(&grant)).await
    }

    fn take(&mut self, granted: Granted) -> Result<()> {
        let token = match self.kind {
            TokenKind::IdToken => granted.id_token.context("the provider gave no ID token")?,
            TokenKind::AccessToken => granted.access_token.context("the provider gave no access token")?,
        };
        let peek = Peek::at(&token).ok();
        let said = peek.and_then(|peek| peek.claims.get("exp")?.as_u64());
        self.expires = said.unwrap_or_else(|| now() + granted.expires_in.unwrap_or_default());
        self.token = token;
        // Without a new one the former one stays good.
        self.refresh_token = granted.refresh_token.or(self.refresh_token.take());
        Ok(())
    }
}

/// All logins of this user. Others wait until it is dropped.
struct Store {
    logins: Vec<Login>,
    _lock: Flock<File>,
}

impl Store {
    fn folder() -> Result<PathBuf> {
        let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let config = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")));
        Ok(config.context("neither HOME nor XDG_CONFIG_HOME is set")?.join("roomkeeper"))
    }

    fn file() -> Result<PathBuf> {
        Ok(Self::folder()?.join("logins.json"))
    }

    fn read() -> Result<Vec<Login>> {
        let Ok(path) = Self::file() else { return Ok(Vec::new()) };
        match std::fs::read(&path) {
            Ok(text) => serde_json::from_slice(&text)
                .with_context(|| format!("{} is unreadable: delete it and sign in again", path.display())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(error).with_context(|| format!("cannot read {}", path.display())),
        }
    }

    fn open() -> Result<Self> {
        let folder = Self::folder()?;
        let context = || format!("cannot use {}", folder.display());
        DirBuilder::new().recursive(true).mode(0o700).create(&folder).with_context(context)?;
        let lock = Flock::lock(File::open(&folder).with_context(context)?, FlockArg::LockExclusive);
        let lock = lock.map_err(|(_, error)| error).with_context(context)?;
        Ok(Self { logins: Self::read()?, _lock: lock })
    }

    fn save(&self) -> Result<()> {
        let path = Self::file()?;
        let new = path.with_extension("new");
        let context = || format!("cannot write {}", new.display());
        let options = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&new);
        options
            .and_then(|mut file| file.write_all(&serde_json::to_vec(&self.logins)?))
            .with_context(context)?;
        std::fs::rename(&new, &path).with_context(|| format!("cannot write {}", path.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn provider(name: &str) -> Provider {
        serde_json::from_value(serde_json::json!({
            "name": name, "token": "id_token", "issuer": "https://a.example",
        }))
        .unwrap()
    }

    #[test]
    fn provider_needs_a_name_only_among_several() {
        let choose = |names: &[&str], name: Option<&str>| {
            let chosen = choose(names.iter().map(|name| provider(name)).collect(), name);
            chosen.map(|provider| provider.name).map_err(|error| error.to_string())
        };
        assert_eq!(choose(&["corp"], None), Ok("corp".to_owned()));
        assert_eq!(choose(&["corp", "google"], Some("google")), Ok("google".to_owned()));
        assert!(choose(&["corp", "google"], None).unwrap_err().contains("one of corp, google"));
        assert!(
            choose(&["corp"], Some("google")).unwrap_err().contains("there is no google: choose from corp")
        );
        assert!(choose(&[], None).unwrap_err().contains("auth.providers"));
    }

    #[test]
    fn token_is_for_the_nodes_of_its_cluster_only() {
        let login = Login {
            urls: vec!["https://a.example:7700".to_owned()],
            provider: None,
            kind: TokenKind::IdToken,
            token: String::new(),
            expires: 0,
            refresh_token: None,
        };
        assert!(login.is_for(&["https://a.example:7700/".to_owned()]));
        for other in ["http://a.example:7700", "https://a.example", "https://a.example:7700.evil.example"] {
            assert!(!login.is_for(&[other.to_owned()]), "{other}");
        }
    }
}
