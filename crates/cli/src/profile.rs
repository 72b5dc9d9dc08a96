//! The profile: the cluster that commands talk to when no flag names one, with its authority and a token.

use std::fs::DirBuilder;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, anyhow, ensure};
use roomkeeper_auth::Peek;
use roomkeeper_client::{ClusterMap, Roots};
use roomkeeper_tls::replace_files;
use serde::{Deserialize, Serialize};

use crate::credentials::{trimmed, user_folder};
use crate::input;

/// Its name in the user's configuration folder and in a node's set-up folder.
pub const FILE: &str = "profile.toml";
/// The default set-up folder, and the variable that names another one.
pub const SETUP_DIR: &str = "/etc/roomkeeper";
/// The environment variable that names the folder of this machine's node set-up.
pub const SETUP_DIR_VARIABLE: &str = "ROOMKEEPER_SETUP_DIR";
/// Names the user's profile, instead of the one in the configuration folder.
const VARIABLE: &str = "ROOMKEEPER_PROFILE";
/// Commands warn during the last quarter of a token's life, for at most this long.
const WARN_MAX: Duration = Duration::from_secs(30 * 24 * 3600);

/// A profile's file.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Profile {
    /// Client URLs of the cluster's nodes, all `https://`.
    pub urls: Vec<String>,
    /// The token for commands.
    pub token: Option<String>,
    /// The CAs of the nodes' certificates in PEM format; none: the system's.
    pub authority: Option<String>,
}

impl std::fmt::Debug for Profile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Profile").field("urls", &self.urls).finish_non_exhaustive()
    }
}

/// The path in an environment variable, if it is set.
fn path_in(variable: &str) -> Result<Option<PathBuf>> {
    let written = std::env::var_os(variable).filter(|value| !value.is_empty());
    let path = written.map(|path| input::resolve(Path::new(&path))).transpose();
    path.map_err(|why| anyhow!("{variable}: {why}"))
}

/// Where this user's profile is, or would be.
pub fn user_file() -> Result<PathBuf> {
    path_in(VARIABLE)?.map_or_else(|| Ok(user_folder()?.join(FILE)), Ok)
}

impl Profile {
    /// Parses the text of the file `origin`. Errors never repeat the text, which has a token.
    pub fn parse(text: &str, origin: &Path) -> Result<Self> {
        let wrong =
            || format!("{} is not a profile (`roomkeeper profile create` prints one)", origin.display());
        let profile: Self = toml::from_str(text).ok().with_context(wrong)?;
        ensure!(
            !profile.urls.is_empty() && profile.urls.iter().all(|url| url.starts_with("https://")),
            "{}: urls must list the https:// URLs of one or more nodes",
            origin.display()
        );
        profile.roots(origin)?;
        Ok(profile)
    }

    /// The profile as its file has it.
    pub fn text(&self) -> Result<String> {
        let heading = "# The cluster that `roomkeeper` commands talk to. The token is a secret.";
        Ok(format!("{heading}\n{}", toml::to_string_pretty(self)?))
    }

    /// The first profile that has all of these URLs: the user's, then that of this machine's node.
    pub fn find(urls: &[String]) -> Result<Option<(PathBuf, Self)>> {
        let places = match path_in(VARIABLE)? {
            Some(named) => vec![(named, true)],
            None => {
                let setup = path_in(SETUP_DIR_VARIABLE)?.unwrap_or_else(|| SETUP_DIR.into());
                // A process without a home folder has no profile there.
                let folders = user_folder().into_iter().chain([setup]);
                folders.map(|folder| (folder.join(FILE), false)).collect()
            }
        };
        for (path, is_named) in places {
            let text = match roomkeeper_platform::text::read(&path) {
                Ok(text) => text,
                // The node's profile is for root only.
                Err(error) if !is_named && is_absent(error.kind()) => continue,
                Err(error) => return Err(error).with_context(|| format!("cannot read {}", path.display())),
            };
            let profile = Self::parse(&text, &path)?;
            if profile.has_all(urls) {
                return Ok(Some((path, profile)));
            }
        }
        Ok(None)
    }

    /// Whether all these URLs are the profile's.
    pub fn has_all(&self, urls: &[String]) -> bool {
        urls.iter().all(|url| self.urls.iter().any(|own| trimmed(own) == trimmed(url)))
    }

    /// Whether this PEM text has the profile's CAs, and no others.
    pub fn has_authority(&self, pem: &str) -> bool {
        self.authority.as_ref().is_some_and(|own| own.split_whitespace().eq(pem.split_whitespace()))
    }

    /// The profile's authorities. `origin` names its file in errors.
    pub fn roots(&self, origin: &Path) -> Result<Option<Roots>> {
        Ok(self.authority.clone().map(|pem| Roots::parse(origin, pem.into_bytes())).transpose()?)
    }

    /// Says so if the token has expired, or will soon.
    pub fn warn_of_expiry(&self, path: &Path) {
        let claims = self.token.as_ref().and_then(|token| Peek::at(token).ok()?.claims().ok());
        let Some(claims) = claims else { return };
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let notice = (claims.exp.saturating_sub(claims.iat.unwrap_or(0)) / 4).min(WARN_MAX.as_secs());
        if claims.exp < now + notice {
            let when = if claims.exp < now { "has expired" } else { "expires soon" };
            eprintln!(
                "warning: the token in {} {when}. On a node, `sudo roomkeeper profile create | roomkeeper profile import` renews it",
                path.display()
            );
        }
    }

    /// A copy of the profile with the URLs of the cluster's current nodes. A profile that names only a load balancer stays as it is.
    #[must_use]
    pub fn with_nodes(&self, map: &ClusterMap) -> Self {
        let urls = map.nodes.iter().map(|node| trimmed(&node.url)).filter(|url| url.starts_with("https://"));
        let mut urls: Vec<String> = urls.collect();
        urls.sort();
        urls.dedup();
        let names_node = self.urls.iter().any(|own| urls.contains(&trimmed(own)));
        if names_node { Self { urls, ..self.clone() } } else { self.clone() }
    }

    /// Stores those URLs, so that commands still work when the first nodes are gone. A read-only profile remains usable.
    pub fn follow(&self, path: &Path, map: &ClusterMap) {
        let current = self.with_nodes(map);
        if current != *self
            && let Err(error) = current.write(path)
        {
            tracing::debug!(%error, "the profile keeps its former URLs");
        }
    }

    fn write(&self, path: &Path) -> Result<()> {
        Ok(replace_files(&[(path, &self.text()?, 0o600)])?)
    }

    /// Makes it this user's profile. That of another cluster is kept beside it.
    pub fn import(&self) -> Result<()> {
        let path = user_file()?;
        if let Some(folder) = path.parent() {
            let made = DirBuilder::new().recursive(true).mode(0o700).create(folder);
            made.with_context(|| format!("cannot create {}", folder.display()))?;
        }
        let is_same_cluster = |former: Self| self.authority.is_some() && former.authority == self.authority;
        let former = || input::read(&path).and_then(|text| Self::parse(&text, &path));
        if path.exists() && !former().is_ok_and(is_same_cluster) {
            let aside =
                (1..).map(|number| path.with_extension(format!("{number}.toml"))).find(|it| !it.exists());
            let aside = aside.context("no name is free for the former profile")?;
            std::fs::rename(&path, &aside).with_context(|| format!("cannot move {}", path.display()))?;
            println!("The former profile is now {}; {VARIABLE} selects it.", aside.display());
        }
        self.write(&path)?;
        println!("Your commands now talk to {} ({}).", self.urls.join(", "), path.display());
        Ok(())
    }
}

fn is_absent(kind: ErrorKind) -> bool {
    matches!(kind, ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::PermissionDenied)
}
