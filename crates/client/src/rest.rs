//! Sends HTTP requests to the seeds, and retries them.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use futures::future::BoxFuture;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Method, RequestBuilder, Response, StatusCode, Url};
use roomkeeper_protocol::{
    Command, CommandKind, ErrorCode, Limits, Reply, decode_error_json, decode_reply_json,
    encode_command_json, validate,
};
use roomkeeper_types::RoomName;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::dial::{Targets, origin};
use crate::retry::{Access, BACKOFF, Retry, at_least, hedge};
use crate::token::{Refusals, blame_source};
use crate::{Client, Error, Route};

/// Slowest supported link, in bytes a second. A request gets as much longer as its body takes on it, since nobody reports how
/// much of the body is sent.
const SLOWEST: u64 = 2 << 10;

pub(crate) const LIST_PATH: &str = "/v1/rooms";
/// Shortest pause after a refused list, which costs every shard a quorum.
const LIST_PAUSE: Duration = Duration::from_secs(1);

/// What a request does, which decides how it is retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    List,
    Read,
    Write,
}

/// Names the user, where the cluster takes users at their word.
const USER_HEADER: &str = "roomkeeper-user";

impl Client {
    /// Asks one seed after the other, with pauses, until one has an answer. One that is silent is not waited
    /// for alone.
    pub(crate) async fn get_any(&self, path: &str, query: &[(&str, String)]) -> Result<(Url, Bytes), Error> {
        let ask = move |base: Url| {
            let url = at(&base, path, query);
            async move { self.get(&url).await.map(|body| (url, body)) }
        };
        let purpose = if path == LIST_PATH { Purpose::List } else { Purpose::Read };
        self.until_answered(purpose, |base, other| match other {
            Some(other) => hedge(ask(base), ask(other)).boxed(),
            None => ask(base).boxed(),
        })
        .await
    }

    /// Reads the answer of [`Client::get_any`] as JSON.
    pub(crate) async fn get_json<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, String)],
    ) -> Result<T, Error> {
        let (url, body) = self.get_any(path, query).await?;
        json(&url, &body)
    }

    /// Has a command carried out, sent to one seed after the other: it may be carried out twice.
    pub(crate) async fn send_any(
        &self,
        purpose: Purpose,
        method: Method,
        path: &str,
        body: &Bytes,
    ) -> Result<(Url, Bytes), Error> {
        self.until_answered(purpose, |base, _| {
            let url = at(&base, path, &[]);
            let (method, body) = (method.clone(), body.clone());
            async move { self.answer(method, &url, Some(body)).await.map(|body| (url, body)) }.boxed()
        })
        .await
    }

    /// Has a command carried out that must not be repeated. It is sent once, to a seed that has just answered and still accepts a
    /// connection.
    pub(crate) async fn send_once(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<(Url, Bytes), Error> {
        let end = Instant::now() + self.config().deadline;
        loop {
            let url = at(&self.live_seed().await?, path, &[]);
            match self.answer(method.clone(), &url, Some(body.clone())).await {
                Ok(body) => return Ok((url, body)),
                Err(error) if error.is_unsent() && Instant::now() < end => {
                    tracing::debug!(%error, "a seed has stopped since it answered");
                }
                Err(error) => return Err(error.into_unknown()),
            }
        }
    }

    /// Sends a room's command [once](Client::send_once), because a repetition could undo another client's change.
    pub(crate) async fn change_once(&self, room: &RoomName, command: &Command) -> Result<Reply, Error> {
        // A description's `meta` is written into the body as it is.
        validate(command, &Limits::default())?;
        let path = format!("/v1/rooms/{}/{}", room.in_path(), command.name());
        reply_to(command.kind(), &self.send_once(Method::POST, &path, encode_command_json(command)).await?)
    }

    /// A seed that answers, and accepts this client's token.
    pub(crate) async fn live_seed(&self) -> Result<Url, Error> {
        self.until_answered(Purpose::Read, |base, _| {
            async move { self.get(&at(&base, "/v1/cluster", &[])).await.map(|_| base) }.boxed()
        })
        .await
    }

    /// Asks that node, once.
    pub(crate) async fn get(&self, url: &Url) -> Result<Bytes, Error> {
        self.answer(Method::GET, url, None).await
    }

    /// Asks seeds, each with the one that comes after it, until the deadline.
    pub(crate) async fn until_answered<'a, T>(
        &'a self,
        purpose: Purpose,
        ask: impl Fn(Url, Option<Url>) -> BoxFuture<'a, Result<T, Error>>,
    ) -> Result<T, Error> {
        let deadline = self.config().deadline;
        let end = Instant::now() + deadline;
        let mut targets = Targets::new(self.seeds.to_vec(), &mut rand::rng());
        let mut backoff = BACKOFF;
        let mut refusals = Refusals::new(self.config());
        let mut retry = Retry::new(self.budget.clone());
        let access = if purpose == Purpose::Write { Access::Write } else { Access::Read };
        loop {
            let mut last = Error::NoUrl;
            let mut pause = Duration::from_millis(10);
            for _ in 0..self.seeds.len() {
                let Some(base) = targets.next() else { break };
                let other = targets.peek(&base);
                match ask(base, other).await {
                    Ok(answer) => {
                        retry.answered();
                        return Ok(answer);
                    }
                    Err(error) if error.is_retryable() => last = error,
                    Err(error) if error.code() == Some(ErrorCode::Unauthorized) && refusals.may_pass() => {
                        last = error
                    }
                    Err(error) => {
                        retry.answered();
                        return Err(error);
                    }
                }
                // The next seed would pass the request to the same owners.
                let is_refused = matches!(last, Error::Server(_)) && last.is_retryable();
                if is_refused && purpose == Purpose::List {
                    pause = at_least(LIST_PAUSE);
                    break;
                }
                if is_refused && last.retry_after().is_some() {
                    break;
                }
            }
            pause += backoff.next_pause();
            retry.failed(access, &last, pause);
            let earliest = Instant::now() + pause + last.retry_after().unwrap_or_default();
            if earliest >= end || timeout_at(end, retry.ready()).await.is_err() {
                return Err(Error::Deadline { after: deadline, last: Some(Box::new(last)) });
            }
        }
    }

    /// The answer to a request. A node that redirects to the room's owner is asked to relay, so that no other URL has to be reachable.
    async fn answer(&self, method: Method, url: &Url, body: Option<Bytes>) -> Result<Bytes, Error> {
        match self.exchange(method.clone(), url, body.clone()).await {
            Err(Error::Refused { status, .. }) if status == StatusCode::TEMPORARY_REDIRECT.as_u16() => {
                let mut relayed = url.clone();
                relayed.query_pairs_mut().append_pair("route", Route::Proxy.name());
                self.exchange(method, &relayed, body).await
            }
            result => result,
        }
    }

    /// One request and its answer.
    async fn exchange(&self, method: Method, url: &Url, body: Option<Bytes>) -> Result<Bytes, Error> {
        let sends = body.as_ref().map_or(0, Bytes::len);
        let request = self.http.request(method, url.clone());
        let request = match body {
            Some(body) => request.header(CONTENT_TYPE, "application/json").body(body),
            None => request,
        };
        let sending = self.config().handshake_timeout + Duration::from_secs(sends as u64 / SLOWEST);
        // Lazily: the time begins once there is a token.
        let response = self.respond(url, request, async { sleep(sending).await }).await?;
        self.read_body(url, response).await
    }

    /// Sends a request as this client's user, and returns the head of a successful response unless `given_up` resolves first.
    pub(crate) async fn respond(
        &self,
        url: &Url,
        request: RequestBuilder,
        given_up: impl Future<Output = ()>,
    ) -> Result<Response, Error> {
        let config = self.config();
        let request = match &config.user {
            Some(user) => request.header(USER_HEADER, user.as_str()),
            None => request,
        };
        let token = match &config.token {
            Some(source) => Some(source.get().await?),
            None => None,
        };
        let request = match &token {
            Some(token) => request.bearer_auth(token),
            None => request,
        };
        let response = tokio::select! {
            biased;
            sent = request.send() => sent.map_err(|error| unreachable(url, error))?,
            () = given_up => return Err(late(url)),
        };
        let (status, retry_after) = (response.status(), retry_after(&response));
        if status.is_success() {
            return Ok(response);
        }
        let body = self.read_body(url, response).await?;
        if let Ok(error) = decode_error_json(&body) {
            let is_about_token = error.code == ErrorCode::Unauthorized;
            let blame = token.filter(|_| is_about_token).and_then(|token| blame_source(config, &token));
            self.http_refusals.send_replace(Some(error.clone()));
            return Err(blame.unwrap_or_else(|| error.into()));
        }
        Err(Error::Refused { url: origin(url), status: status.as_u16(), message: words(&body), retry_after })
    }

    /// A whole body, which may take any time, as long as bytes keep arriving.
    pub(crate) async fn read_body(&self, url: &Url, mut response: Response) -> Result<Bytes, Error> {
        let mut body = BytesMut::new();
        while let Some(chunk) = timeout(self.config().handshake_timeout, response.chunk())
            .await
            .map_err(|_| late(url))?
            .map_err(|error| unreachable(url, error))?
        {
            body.extend_from_slice(&chunk);
        }
        Ok(body.freeze())
    }
}

fn retry_after(response: &Response) -> Option<Duration> {
    let seconds = response.headers().get("retry-after")?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_secs(seconds))
}

/// A node's URL with that path behind its own, and that query.
pub(crate) fn at(base: &Url, path: &str, query: &[(&str, String)]) -> Url {
    let mut url = base.clone();
    url.set_path(&format!("{}{path}", base.path().trim_end_matches('/')));
    if !query.is_empty() {
        url.query_pairs_mut().extend_pairs(query);
    }
    url
}

/// Reads the answer to a command.
pub(crate) fn reply_to(kind: CommandKind, (url, body): &(Url, Bytes)) -> Result<Reply, Error> {
    decode_reply_json(kind, body).map_err(|error| unreadable(url, error))
}

/// Reads an answer of JSON.
pub(crate) fn json<T: DeserializeOwned>(url: &Url, body: &Bytes) -> Result<T, Error> {
    serde_json::from_slice(body).map_err(|error| unreadable(url, error))
}

/// An answer that is not what was asked for.
pub(crate) fn unreadable(url: &Url, reason: impl ToString) -> Error {
    Error::Unreadable { url: origin(url), reason: reason.to_string() }
}

pub(crate) fn late(url: &Url) -> Error {
    Error::unreachable(origin(url), std::io::Error::new(std::io::ErrorKind::TimedOut, "no answer in time"))
}

pub(crate) fn unreachable(url: &Url, error: reqwest::Error) -> Error {
    let error = error.without_url();
    if url.scheme() == "http" && error.is_builder() {
        let reason = "its URL is http://, and this client uses only nodes with https://".to_owned();
        return Error::Insecure { url: origin(url), reason };
    }
    if error.is_timeout() {
        return late(url);
    }
    let is_unsent = error.is_connect();
    match Error::no_connection(origin(url), error) {
        Error::Unreachable { url, reason } if is_unsent => Error::unsent(url, reason),
        other => other,
    }
}

/// What a refusal's body says: its `reason`, or all of it.
fn words(body: &Bytes) -> String {
    #[derive(serde::Deserialize)]
    struct Reason {
        reason: String,
    }
    match serde_json::from_slice(body) {
        Ok(Reason { reason }) => reason,
        Err(_) if body.trim_ascii_start().starts_with(b"<") => "a web page, as a proxy sends".to_owned(),
        Err(_) => String::from_utf8_lossy(body).trim().to_owned(),
    }
}
