//! Requests to the admin API, sent to the first node that answers.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use clap::Args;
use reqwest::{Method, StatusCode};
use roomkeeper_meta::read_only;
use roomkeeper_tls::explain;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::trouble::ReadOnly;
use crate::{ConnectArgs, admin_answer, admin_url, is_loopback};

/// Longer than a node waits for meta's leader.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// A text as a segment of a path, or as a value in a query.
#[must_use]
pub fn percent_encode(text: &str) -> String {
    let encode = |byte: u8| match char::from(byte) {
        c if c.is_ascii_alphanumeric() || "-._~:".contains(c) => c.to_string(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(encode).collect()
}

/// The `--admin` flag.
#[derive(Debug, Clone, Args)]
pub struct AdminArgs {
    /// Admin addresses of one or more nodes, comma-separated, prefixed with https:// if they use TLS; defaults to the addresses
    /// that the nodes advertise
    #[arg(long, value_delimiter = ',', value_name = "HOST:PORT|URL,…", value_parser = crate::input::value::<String>)]
    admin: Vec<String>,
    /// Advertised addresses that are not asked.
    #[arg(skip)]
    skipped: Vec<String>,
}

/// The result of a requested change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AdminReply {
    /// The change was made.
    Done,
    /// The change was refused for this reason.
    Refused(String),
}

impl AdminArgs {
    /// Asks the admin ports at these addresses.
    pub fn at(admin: Vec<String>) -> Self {
        Self { admin, skipped: Vec::new() }
    }

    /// Leaves out these advertised addresses.
    pub fn except(self, addresses: impl Iterator<Item = String>) -> Self {
        Self { skipped: addresses.collect(), ..self }
    }

    /// Asks for a change.
    ///
    /// # Errors
    /// As [`AdminArgs::send`].
    pub async fn ask(&self, connect: &ConnectArgs, method: Method, path: &str) -> Result<AdminReply> {
        self.ask_with(connect, method, path, &()).await
    }

    /// Asks for a change, with a request body.
    ///
    /// # Errors
    /// As [`AdminArgs::send`].
    pub async fn ask_with(
        &self,
        connect: &ConnectArgs,
        method: Method,
        path: &str,
        body: &(impl Serialize + Sync),
    ) -> Result<AdminReply> {
        let answer = self.send(connect, method, path, body).await?;
        Ok(answer.map_or_else(AdminReply::Refused, |_| AdminReply::Done))
    }

    /// Asks for something to read.
    ///
    /// # Errors
    /// As [`AdminArgs::send`], or the answer is something else.
    pub async fn get<T: DeserializeOwned>(&self, connect: &ConnectArgs, path: &str) -> Result<T> {
        let body = self.send(connect, Method::GET, path, &()).await?.map_err(anyhow::Error::msg)?;
        serde_json::from_slice(&body).with_context(|| format!("unexpected response to {path}"))
    }

    /// Posts a change. Returns the node's result, or why it refused.
    ///
    /// # Errors
    /// As [`AdminArgs::get`].
    pub async fn post<T: DeserializeOwned>(
        &self,
        connect: &ConnectArgs,
        path: &str,
        body: &(impl Serialize + Sync),
    ) -> Result<Result<T, String>> {
        match self.send(connect, Method::POST, path, body).await? {
            Ok(body) => serde_json::from_slice(&body)
                .map(Ok)
                .with_context(|| format!("unexpected response to {path}")),
            Err(why) => Ok(Err(why)),
        }
    }

    /// Asks one node after the other until one answers, or refuses with a reason.
    ///
    /// # Errors
    /// None does, one finds the request invalid, the read-only mode refuses it, or none advertises an admin address.
    pub async fn send(
        &self,
        connect: &ConnectArgs,
        method: Method,
        path: &str,
        body: &(impl Serialize + Sync),
    ) -> Result<Result<Bytes, String>> {
        Ok(self.send_to_any(connect, method, path, body).await?.map(|(_, answer)| answer))
    }

    /// Like `send`, and also returns the address that answered.
    ///
    /// # Errors
    /// As [`AdminArgs::send`].
    pub async fn send_to_any(
        &self,
        connect: &ConnectArgs,
        method: Method,
        path: &str,
        body: &(impl Serialize + Sync),
    ) -> Result<Result<(String, Bytes), String>> {
        let addresses = match self.admin.as_slice() {
            [] => {
                // One node's wrong setting must not have the token sent in the clear.
                let is_safe =
                    |at: &String| !connect.is_encrypted() || at.starts_with("https://") || is_loopback(at);
                let nodes = connect.map_with_nodes().await?.nodes;
                nodes
                    .into_iter()
                    .filter_map(|node| node.admin)
                    .filter(|at| is_safe(at) && !self.skipped.contains(at))
                    .collect()
            }
            named => named.to_vec(),
        };
        // With loopback addresses, which is the default, all nodes advertise the same one.
        let addresses: BTreeSet<String> = addresses.into_iter().collect();
        let (mut troubles, mut is_reached) = (Vec::new(), false);
        // A load balancer may serve the admin ports below the clients' URL (`docs/deployment.md`).
        let below = connect.urls.iter().filter(|url| self.admin.is_empty() && url.starts_with("http"));
        let below = below.map(|url| format!("{}/admin", url.trim_end_matches('/')));
        for address in addresses.iter().cloned().chain(below) {
            let is_guess = !addresses.contains(&address);
            let http = connect.towards(&address, self.admin.is_empty()).operator(REQUEST_TIMEOUT).await?;
            let request = http.request(method.clone(), admin_url(&address, path));
            let request = if method == Method::GET { request } else { request.json(body) };
            let sent = request.send().await;
            let answer = match sent {
                Ok(answer) => answer,
                Err(_) if is_guess => continue,
                Err(error) => {
                    let why = explain(&error, "those that this system trusts, or --ca names");
                    let why = why.unwrap_or_else(|| error.to_string());
                    troubles.push(format!("{address} does not answer: {why}"));
                    continue;
                }
            };
            let status = answer.status();
            match (status, admin_answer(answer).await) {
                (_, Ok(answer)) => return Ok(Ok((address, answer.bytes().await?))),
                (StatusCode::CONFLICT, Err(why)) if why == read_only::NOTICE => bail!(ReadOnly),
                (StatusCode::CONFLICT, Err(why)) => return Ok(Err(why)),
                // Every node would find the same mistake. A 400 without a reason may be a proxy's.
                (StatusCode::BAD_REQUEST, Err(why)) if why != status.to_string() => bail!("{why}"),
                (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, Err(why)) => {
                    is_reached = true;
                    troubles.push(format!("{address}: {why}"));
                }
                (StatusCode::NOT_FOUND, Err(_)) if is_guess => {}
                (_, Err(why)) => {
                    // A proxy gives no reason.
                    is_reached |= why != status.to_string();
                    troubles.push(format!("{address}: {why}"));
                }
            }
        }
        if troubles.is_empty() {
            bail!(
                "no node reported an admin address: pass one with --admin, such as 127.0.0.1:7702. If the cluster requires tokens, \
                 only tokens with a cluster_role see admin addresses (`roomkeeper token create --role operator`)"
            );
        }
        let hint = match is_reached || !self.admin.is_empty() {
            true => "",
            false => {
                ". Admin ports are on loopback by default: run this on a node's machine, or name an address with --admin"
            }
        };
        bail!("{}{hint}", troubles.join("; "));
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    /// The address of an admin port that rejects one request.
    async fn rejecting_port(status: &'static str, body: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await.unwrap();
            let (reader, mut writer) = socket.split();
            let mut lines = BufReader::new(reader).lines();
            while lines.next_line().await.unwrap().is_some_and(|line| !line.is_empty()) {}
            let reply = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            writer.write_all(reply.as_bytes()).await.unwrap();
        });
        address
    }

    async fn error_from(ports: Vec<String>) -> String {
        let connect = ConnectArgs {
            urls: vec![format!("http://{}", ports[0])],
            token: None,
            ca: None,
            cert: None,
            profile: None,
            is_token_from_profile: false,
        };
        let error = AdminArgs::at(ports).ask(&connect, Method::GET, "/v1/checks").await.unwrap_err();
        error.to_string()
    }

    #[tokio::test]
    async fn invalid_request_is_reported_once() {
        let port = || rejecting_port("400 Bad Request", r#"{"error":"too long"}"#);
        assert_eq!(error_from(vec![port().await, port().await]).await, "too long");
    }

    #[tokio::test]
    async fn unknown_route_points_to_an_earlier_release() {
        let body = r#"{"error":{"code":"not_found","message":"there is nothing under this path"}}"#;
        let error = error_from(vec![rejecting_port("404 Not Found", body).await]).await;
        assert!(error.contains("it runs an earlier release"), "{error}");
    }
}
