//! Shared by the commands: connection flags, credentials, input, output and error reporting.

#[macro_use]
mod macros;

pub(crate) mod admin;
pub(crate) mod backups;
pub(crate) mod credentials;
pub(crate) mod input;
pub(crate) mod print;
pub(crate) mod trouble;

use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use clap::Args;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use roomkeeper_client::types::{Token, UserId};
use roomkeeper_client::{Client, ClientConfig, ClusterMap, Error, Roots, TokenSource};
use roomkeeper_tls::Certificate;

use self::credentials::Login;

/// How long a command tries before it says that the cluster is not there.
const FIRST_CONTACT: Duration = Duration::from_secs(3);
/// An admin port that does not take a connection in this time is not reached.
const ADMIN_CONNECT: Duration = Duration::from_secs(2);

/// What an admin port answered, or why it did not do what it was asked.
pub(crate) async fn admin_answer(answer: reqwest::Response) -> Result<reqwest::Response, String> {
    let status = answer.status();
    if status.is_success() {
        return Ok(answer);
    }
    let body: serde_json::Value = answer.json().await.unwrap_or_default();
    let error = &body["error"];
    let why = error.as_str().or_else(|| error["message"].as_str());
    Err(why.map_or_else(|| status.to_string(), str::to_owned))
}

/// Flags of every command that talks to a cluster.
#[derive(Debug, Clone, Args)]
pub(crate) struct ConnectArgs {
    /// Client URLs of one or more nodes, comma-separated; the other nodes are discovered
    #[arg(
        long = "url",
        env = "ROOMKEEPER_URL",
        global = true,
        value_delimiter = ',',
        value_parser = url,
        default_value = "http://127.0.0.1:7700",
        value_name = "URL,…"
    )]
    pub(crate) urls: Vec<String>,
    /// Access token, if the cluster requires one; defaults to the token from `roomkeeper login`. Prefer the environment
    /// variable: other users of this machine can see command lines
    #[arg(long, env = "ROOMKEEPER_TOKEN", hide_env_values = true, global = true, value_parser = input::token)]
    pub(crate) token: Option<Token>,
    /// PEM file with the CAs to trust instead of the system's
    #[arg(long, env = "ROOMKEEPER_CA", global = true, value_name = "FILE", value_parser = read_roots)]
    pub(crate) ca: Option<Roots>,
    /// PEM file with your operator certificate, for admin ports that accept one instead of a token. The key must be next to it:
    /// ann.key for ann.crt
    #[arg(long, env = "ROOMKEEPER_CERT", global = true, value_name = "FILE", value_parser = read_certificate)]
    pub(crate) cert: Option<Certificate>,
}

/// One URL of a list, which may have quotes around all of it.
fn url(text: &str) -> Result<String, Infallible> {
    Ok(input::bare(text).trim_matches(['"', '\'']).to_owned())
}

fn read_certificate(path: &str) -> Result<Certificate, String> {
    let path = input::resolve(Path::new(path))?;
    Certificate::read(&path, &path.with_extension("key")).map_err(|error| error.to_string())
}

fn read_roots(path: &str) -> Result<Roots, String> {
    Roots::read(&input::resolve(Path::new(path))?).map_err(|error| error.to_string())
}

/// An HTTP client that accepts these authorities' certificates.
pub(crate) fn http(roots: &Roots) -> reqwest::ClientBuilder {
    roomkeeper_client::http_builder().tls_backend_preconfigured(roots.client_config())
}

/// The URL of a path at an admin address, which is `host:port`, or `https://host:port` where it needs TLS.
pub(crate) fn admin_url(address: &str, path: &str) -> String {
    let scheme = if address.contains("://") { "" } else { "http://" };
    format!("{scheme}{}{path}", address.trim_end_matches('/'))
}

impl ConnectArgs {
    /// For admin ports of this machine, which are named and ask for no token.
    pub(crate) const fn nowhere() -> Self {
        Self { urls: Vec::new(), token: None, ca: None, cert: None }
    }

    /// The settings of a client that starts from these URLs.
    pub(crate) fn config(&self) -> ClientConfig {
        let urls = self.urls.iter().map(|url| url.trim_end_matches('/'));
        let login = || {
            let (login, roots) = (Login::at(&self.urls)?, self.roots());
            Some(TokenSource::fresh(move || login.clone().token(roots.clone())))
        };
        let token = self.token.as_ref().map(|token| token.secret().to_owned().into()).or_else(login);
        ClientConfig { token, roots: self.roots(), ..ClientConfig::new(urls) }
    }

    /// Whether all URLs are encrypted. Then nothing may be sent in the clear either.
    pub(crate) fn is_encrypted(&self) -> bool {
        self.urls.iter().all(|url| url.starts_with("https://") || url.starts_with("wss://"))
    }

    /// The CAs that node certificates are checked against.
    pub(crate) fn roots(&self) -> Roots {
        self.ca.clone().unwrap_or_default()
    }

    /// An HTTP client for servers other than nodes. It sends no token.
    ///
    /// # Errors
    /// It cannot be made.
    pub(crate) fn http(&self, timeout: Duration) -> reqwest::Result<reqwest::Client> {
        http(&self.roots()).connect_timeout(ADMIN_CONNECT).timeout(timeout).build()
    }

    /// An HTTP client for admin ports. It sends the token if there is one, the header that changes require, and the local user
    /// name for the audit log.
    ///
    /// # Errors
    /// The token cannot be renewed or sent.
    pub(crate) async fn operator(&self, timeout: Duration) -> anyhow::Result<reqwest::Client> {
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
            // On loopback, or with a certificate, none is needed.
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
        let client = client.connect_timeout(ADMIN_CONNECT).timeout(timeout);
        Ok(client.default_headers(headers).build()?)
    }

    /// Checks that the cluster is reachable, and returns a client.
    ///
    /// # Errors
    /// Those of [`ConnectArgs::map`].
    pub(crate) async fn client(&self, user: &str) -> Result<Client, Error> {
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
    pub(crate) async fn all_nodes(&self) -> Result<(ClusterMap, ClientConfig), Error> {
        let (map, mut config) = (self.map().await?, self.config());
        // Behind a load balancer the advertised URLs may lead nowhere, or to another cluster.
        let client = Client::new(config.clone())?;
        let answers =
            futures::future::join_all(map.nodes.iter().map(|node| client.cluster_map_of(&node.url))).await;
        for (node, answer) in map.nodes.iter().zip(answers) {
            if answer.is_ok_and(|answer| answer.cluster == map.cluster) && !config.urls.contains(&node.url) {
                config.urls.push(node.url.clone());
            }
        }
        Ok((map, config))
    }

    /// The cluster as the first node that answers sees it, which must have heard from the others.
    ///
    /// # Errors
    /// Those of [`ConnectArgs::map`], or the node that answers knows no other yet.
    pub(crate) async fn map_with_nodes(&self) -> anyhow::Result<ClusterMap> {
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
    pub(crate) async fn map(&self) -> Result<ClusterMap, Error> {
        let client = Client::new(ClientConfig { deadline: FIRST_CONTACT, ..self.config() })?;
        match client.cluster_map().await {
            Err(Error::Deadline { last: Some(error), .. }) => Err(*error),
            result => result,
        }
    }
}
