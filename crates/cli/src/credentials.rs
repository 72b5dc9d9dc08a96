//! The tokens of `roomkeeper login`: stored in the user's configuration folder, and renewed through the cluster's nodes.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, anyhow, bail};
use nix::fcntl::{Flock, FlockArg};
use roomkeeper_auth::Peek;
use roomkeeper_client::Roots;
use roomkeeper_tls::explain;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::print::harmless;

/// A token that is good for less than this is renewed first.
const LEFT_MIN: Duration = Duration::from_secs(30);
/// A node that does not take a connection in this time is passed over.
const CONNECT_MAX: Duration = Duration::from_secs(2);
/// Longest time that a node's answer may take. It may ask the provider twice, for ten seconds each.
const ANSWER_MAX: Duration = Duration::from_secs(25);
/// Which of a provider's tokens a cluster accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TokenKind {
    /// The ID token.
    IdToken,
    /// The access token.
    AccessToken,
}

/// The tokens that a provider answers with.
#[derive(Deserialize)]
pub struct Granted {
    access_token: Option<String>,
    id_token: Option<String>,
    refresh_token: Option<String>,
    expires_in: Option<u64>,
}

/// Why a provider gives nothing (RFC 6749, section 5.2).
#[derive(Debug, Deserialize, thiserror::Error)]
#[error("{}", harmless(.error_description.as_ref().unwrap_or(.error)))]
pub struct Refusal {
    /// The provider's error code.
    pub error: String,
    error_description: Option<String>,
}

/// The answer of the first of these nodes that has one, at a path below `/v1/sign-in`. A provider's answer to a `request` may also be a refusal.
pub async fn ask<T: DeserializeOwned>(
    urls: &[String],
    roots: &Roots,
    path: &str,
    request: Option<&Value>,
) -> Result<Result<T, Refusal>> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum SignInReply<T> {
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
    let client = crate::http(roots).https_only(is_encrypted);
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
            Ok(SignInReply::Good(answer)) => return Ok(Ok(answer)),
            Ok(SignInReply::Refusal(refusal)) => return Ok(Err(refusal)),
            Ok(SignInReply::Trouble { error }) => anyhow!("{url}: {}", harmless(&error.message)),
            Err(error) => {
                let error = error.without_url();
                let why = explain(&error, "those that this system trusts, or --ca names");
                anyhow!("{url}: {}", why.unwrap_or_else(|| format!("{:#}", anyhow::Error::new(error))))
            }
        };
    }
    Err(last)
}

/// A URL in the form in which logins and profiles compare it.
pub fn trimmed(url: &str) -> String {
    url.trim_end_matches('/').to_owned()
}

/// Seconds since 1970.
fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// A token, and how to get the next one.
#[derive(Clone, Serialize, Deserialize)]
pub struct Login {
    /// Client URLs of the cluster's nodes: nobody else gets the token.
    pub urls: Vec<String>,
    /// The cluster's name for it. Earlier versions asked the provider themselves, and did not keep the name.
    #[serde(default)]
    pub provider: Option<String>,
    /// Which of the provider's tokens `token` is.
    pub kind: TokenKind,
    /// The token for the cluster.
    pub token: String,
    /// When the token runs out, seconds since 1970.
    pub expires: u64,
    /// Renews the token.
    pub refresh_token: Option<String>,
}

impl Login {
    /// The login at the cluster with any of these URLs.
    pub fn at(urls: &[String]) -> Option<Self> {
        match Store::read() {
            Ok(logins) => logins.into_iter().find(|login| login.is_for(urls)),
            Err(error) => {
                eprintln!("the token of `roomkeeper login` is not used: {error:#}");
                None
            }
        }
    }

    /// Whether it is for the cluster with any of these URLs.
    pub fn is_for(&self, urls: &[String]) -> bool {
        urls.iter().any(|url| self.urls.contains(&trimmed(url)))
    }

    fn is_fresh(&self) -> bool {
        self.expires > now() + LEFT_MIN.as_secs()
    }

    /// The token, renewed if it is about to run out.
    ///
    /// # Errors
    /// The provider gives no other one: the user has to sign in again.
    pub async fn token(self, roots: Roots) -> Result<String> {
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
    pub async fn ask(&self, roots: &Roots, grant: Value) -> Result<Result<Granted, Refusal>> {
        let provider = self.provider.as_ref().context("sign in again with `roomkeeper login`")?;
        ask(&self.urls, roots, &format!("/{provider}/device/token"), Some(&grant)).await
    }

    /// Takes the tokens of a provider's answer.
    pub fn take(&mut self, granted: Granted) -> Result<()> {
        let token = match self.kind {
            TokenKind::IdToken => granted.id_token.context("the provider returned no ID token")?,
            TokenKind::AccessToken => {
                granted.access_token.context("the provider returned no access token")?
            }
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

/// This user's configuration folder.
pub fn user_folder() -> Result<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let config = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")));
    Ok(config.context("neither HOME nor XDG_CONFIG_HOME is set")?.join("roomkeeper"))
}

/// All logins of this user. Others wait until it is dropped.
pub struct Store {
    /// One for each cluster.
    pub logins: Vec<Login>,
    _lock: Flock<File>,
}

impl Store {
    fn file() -> Result<PathBuf> {
        Ok(user_folder()?.join("logins.json"))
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

    /// Locks and reads the logins.
    pub fn open() -> Result<Self> {
        let folder = user_folder()?;
        let context = || format!("cannot use {}", folder.display());
        DirBuilder::new().recursive(true).mode(0o700).create(&folder).with_context(context)?;
        let lock = Flock::lock(File::open(&folder).with_context(context)?, FlockArg::LockExclusive);
        let lock = lock.map_err(|(_, error)| error).with_context(context)?;
        Ok(Self { logins: Self::read()?, _lock: lock })
    }

    /// Replaces the file of logins.
    pub fn save(&self) -> Result<()> {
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
