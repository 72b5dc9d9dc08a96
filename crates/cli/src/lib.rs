//! Shared by the commands: connection flags, credentials, input, output and error reporting.

#[macro_use]
mod macros;

pub mod admin;
pub mod backups;
pub mod credentials;
mod flags;
pub mod input;
pub mod print;
pub mod profile;
pub mod trouble;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use roomkeeper_client::types::{Token, UserId};
use roomkeeper_client::{Client, ClientConfig, ClusterMap, Error, Roots, Route, TokenSource};
use roomkeeper_tls::Certificate;

use self::credentials::Login;
use self::profile::Profile;

/// How long a command tries before it says that the cluster is not there.
const FIRST_CONTACT: Duration = Duration::from_secs(3);
/// An admin port that does not take a connection in this time is not reached.
const ADMIN_CONNECT: Duration = Duration::from_secs(2);
/// What released nodes answer to a route that they lack.
const UNKNOWN_ROUTE: &str = "there is nothing under this path";

/// What an admin port answered, or why it did not do what it was asked.
pub async fn admin_answer(answer: reqwest::Response) -> Result<reqwest::Response, String> {
    let status = answer.status();
    if status.is_success() {
        return Ok(answer);
    }
    let body: serde_json::Value = answer.json().await.unwrap_or_default();
    let error = &body["error"];
    let why = error.as_str().or_else(|| error["message"].as_str());
    if why == Some(UNKNOWN_ROUTE) || status == reqwest::StatusCode::METHOD_NOT_ALLOWED {
        let why =
            "the node does not know this command: it runs an earlier release, or this is not its admin port";
        return Err(why.to_owned());
    }
    Err(why.map_or_else(|| status.to_string(), str::to_owned))
}

/// Which cluster a command talks to, and as whom: from [flags], the environment and the [profile].
#[derive(Debug, Clone)]
pub struct ConnectArgs {
    /// Client URLs of some of its nodes.
    pub urls: Vec<String>,
    /// The token that was given, if any.
    pub token: Option<Token>,
    /// The authorities to trust instead of the system's.
    pub ca: Option<Roots>,
    /// An operator's certificate.
    pub cert: Option<Certificate>,
    /// The profile of this cluster, and its file.
    pub profile: Option<(PathBuf, Profile)>,
    /// Then it is sent only over TLS, and only to the profile's cluster.
    pub is_token_from_profile: bool,
}

/// Whether an admin address is a loopback address without TLS.
pub fn is_loopback(address: &str) -> bool {
    address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback())
}

/// An HTTP client that accepts these authorities' certificates.
pub fn http(roots: &Roots) -> reqwest::ClientBuilder {
    roomkeeper_client::http_builder().tls_backend_preconfigured(roots.client_config())
}

/// The URL of a path at an admin address, which is `host:port`, or `https://host:port` where it needs TLS.
pub fn admin_url(address: &str, path: &str) -> String {
    let scheme = if address.contains("://") { "" } else { "http://" };
    format!("{scheme}{}{path}", address.trim_end_matches('/'))
}

impl ConnectArgs {
    /// No URLs and no credentials, for admin ports that are named.
    pub const fn nowhere() -> Self {
        Self {
            urls: Vec::new(),
            token: None,
            ca: None,
            cert: None,
            profile: None,
            is_token_from_profile: false,
        }
    }

    /// The connection flags for this admin address. The profile's token needs TLS, and an address that the cluster advertises or a host
    /// of the profile: its authority may be public, and vouch for other clusters too.
    pub fn towards(&self, address: &str, is_advertised: bool) -> Self {
        let host = |url: &str| Some(reqwest::Url::parse(url).ok()?.host_str()?.to_owned());
        let mut own = self.profile.iter().flat_map(|(_, profile)| &profile.urls).filter_map(|url| host(url));
        let is_own = is_advertised || own.any(|own| Some(own) == host(address));
        match self.is_token_from_profile && !(is_own && address.starts_with("https://")) {
            true => Self { token: None, is_token_from_profile: false, ..self.clone() },
            false => self.clone(),
        }
    }

    /// The settings of a client that starts from these URLs. It follows redirects, so `tail` reports each change of the room's owner.
    pub fn config(&self) -> ClientConfig {
        let urls = self.urls.iter().map(|url| url.trim_end_matches('/'));
        let login = || {
            let (login, roots) = (Login::at(&self.urls)?, self.roots());
            Some(TokenSource::fresh(move || login.clone().token(roots.clone())))
        };
        let token = self.token.as_ref().map(|token| token.secret().to_owned().into()).or_else(login);
        ClientConfig { token, roots: self.roots(), route: Route::Redirect, ..ClientConfig::new(urls) }
    }

    /// Whether all URLs are encrypted. Then nothing may be sent in the clear either.
    pub fn is_encrypted(&self) -> bool {
        self.urls.iter().all(|url| url.starts_with("https://") || url.starts_with("wss://"))
    }

    /// The CAs that node certificates are checked against.
    pub fn roots(&self) -> Roots {
        self.ca.clone().unwrap_or_default()
    }

    /// An HTTP client for servers other than nodes. It sends no token.
    ///
    /// # Errors
    /// It cannot be made.
    pub fn http(&self, timeout: Duration) -> reqwest::Result<reqwest::Client> {
        http(&self.roots()).connect_timeout(ADMIN_CONNECT).timeout(timeout).build()
    }

    /// An HTTP client for admin ports. It sends the token if there is one, the header that changes require, and the local user
    /// name for the audit log.
    ///
    /// # Errors
    /// The token cannot be renewed or sent.
    pub async fn operator(&self, timeout: Duration) -> anyhow::Result<reqwest::Client> {
        let mut headers = HeaderMap::new();
        headers.insert("roomkeeper-admin", HeaderValue::from_static("cli"));
        let user = ["SUDO_USER", "USER"].into_iter().find_map(|name| std::env::var(name).ok());
        if let Some(user) = user.and_then(|user| user.parse::<UserId>().ok()) {
            headers.insert("roomkeeper-user", HeaderValue::from_bytes(user.as_str().as_bytes())?);
        }
        let mut token = self.token.clone();
        if token.is_none()
            && let Some(login) = Login::at(&self.urls)
        {
            // With a certificate, none is needed.
            match login.token(self.roots()).await {
                Ok(fresh) => token = Some(fresh.into()),
                Err(error) => eprintln!("the token of `roomkeeper login` is not used: {error:#}"),
            }
        }
        if let Some(token) = token {
            let mut value = HeaderValue::from_str(&format!("Bearer {}", token.secret()))?;
            value.set_sensitive(true);
            headers.insert(AUTHORIZATION, value);
        }
        let mut tls = self.roots().client_config();
        if let Some(own) = &self.cert {
            own.present(&mut tls);
        }
        let client = roomkeeper_client::http_builder().tls_backend_preconfigured(tls);
        let client =
            client.https_only(self.is_token_from_profile).connect_timeout(ADMIN_CONNECT).timeout(timeout);
        Ok(client.default_headers(headers).build()?)
    }

    /// Checks that the cluster is reachable, and returns a client.
    ///
    /// # Errors
    /// Those of [`ConnectArgs::map`].
    pub async fn client(&self, user: &str) -> Result<Client, Error> {
        self.map().await?;
        let user: UserId = user
            .parse()
            .map_err(|error| Error::BadUrl { url: user.to_owned(), reason: format!("as a user: {error}") })?;
        Client::new(ClientConfig { user: Some(user), ..self.config() })
    }

    /// The cluster, and the settings of a client that starts at any of its nodes that answer, not only at those that were named.
    ///
    /// # Errors
    /// Those of [`ConnectArgs::map`].
    pub async fn all_nodes(&self) -> Result<(ClusterMap, ClientConfig), Error> {
        let (map, mut config) = (self.map().await?, self.config());
        // Behind a load balancer the advertised URLs may lead nowhere, or to another cluster.
        let client = Client::new(config.clone())?;
        let answers =
            futures::future::join_all(map.nodes.iter().map(|node| client.report_of(&node.url, None))).await;
        for (node, answer) in map.nodes.iter().zip(answers) {
            if answer.is_ok_and(|answer| answer.map.cluster == map.cluster)
                && !config.urls.contains(&node.url)
            {
                config.urls.push(node.url.clone());
            }
        }
        Ok((map, config))
    }

    /// The cluster as the first node that answers sees it, which must have heard from the others.
    ///
    /// # Errors
    /// Those of [`ConnectArgs::map`], or the node that answers knows no other yet.
    pub async fn map_with_nodes(&self) -> anyhow::Result<ClusterMap> {
        let map = self.map().await?;
        anyhow::ensure!(
            !map.nodes.is_empty(),
            "the node that answers has not heard from its cluster since it started: `roomkeeper status` says what it waits for, \
             and --url names another node"
        );
        Ok(map)
    }

    /// The cluster map of the first node that answers within three seconds.
    ///
    /// # Errors
    /// The error of the last node tried.
    pub async fn map(&self) -> Result<ClusterMap, Error> {
        let client = Client::new(ClientConfig { deadline: FIRST_CONTACT, ..self.config() })?;
        let map = client.cluster_map().await.map_err(|error| match error {
            Error::Deadline { last: Some(error), .. } => *error,
            error => error,
        })?;
        if let Some((path, profile)) = &self.profile {
            profile.follow(path, &map);
        }
        Ok(map)
    }
}
