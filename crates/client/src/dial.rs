//! Opening a room's socket: the handshake, and the redirects on the way to the owner. If the owner's URL is of no use to this
//! client, the seed relays.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{Either, select};
use rand::Rng;
use rand::seq::SliceRandom;
use reqwest::Url;
use roomkeeper_net::{Backoff, Jitter, Tracked};
use roomkeeper_protocol::decode_error_json;
use roomkeeper_tls::Stream;
use roomkeeper_types::RoomName;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_tungstenite::client_async_with_config;
use tokio_tungstenite::tungstenite::Error as WsError;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::http::header::{
    HeaderValue, LOCATION, RETRY_AFTER, SEC_WEBSOCKET_PROTOCOL,
};
use tokio_tungstenite::tungstenite::http::{HeaderMap, Response, StatusCode};

use crate::error::RETRY_AFTER_MAX;
use crate::link::{Link, Socket, socket_config};
use crate::rest::at;
use crate::retry::{LONGEST, PATIENCE};
use crate::{ClientConfig, Error, Metrics, Route};

/// A node's answer to a handshake.
enum Answer {
    Open(Box<Socket>),
    Elsewhere(Url),
}

/// Opens sockets to one room.
pub(crate) struct Dialer {
    pub(crate) config: Arc<ClientConfig>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) seeds: Vec<Url>,
    /// `None`: the multiplexed socket, which any node serves.
    pub(crate) room: Option<RoomName>,
    pub(crate) route: Route,
}

impl Dialer {
    /// Opens a socket, starting at `base`: a seed, or the URL that a node advertises.
    pub(crate) async fn dial(&self, base: &Url) -> Result<Link, Error> {
        let url = self.socket_url(base, self.route);
        if find_seed(&self.seeds, base).is_none() {
            // Another server may answer at an advertised URL, so only a seed's refusal is final.
            let not_final = |error: Error| {
                if error.is_retryable() { error } else { Error::disconnected(origin(base), error) }
            };
            return self.follow(url, 0).await.map_err(not_final);
        }
        let owner = match handshake(&self.config, &url).await {
            Ok(Answer::Open(ws)) => return Ok(Link::new(*ws, self.config.codec, origin(&url))),
            Ok(Answer::Elsewhere(owner)) => owner,
            // A balancer ends TLS, and the nodes behind it advertise `http`.
            Err(Error::Insecure { url: owner, .. }) if owner != origin(base) => {
                return self.relay(base).await;
            }
            Err(error) => return Err(error),
        };
        if origin(&owner) == origin(base) {
            // The nodes advertise their balancer.
            return self.relay(base).await;
        }
        self.metrics.redirected();
        if find_seed(&self.seeds, &owner).is_some() {
            // The application can reach it. If it is dead, the next attempt finds its successor.
            return tokio::select! {
                result = self.follow(owner.clone(), 1) => result,
                Ok(link) = self.follow_successor(&url, &owner) => Ok(link),
            };
        }
        let mut direct = pin!(self.follow(owner, 1));
        match timeout(PATIENCE, &mut direct).await {
            Ok(Ok(link)) => Ok(link),
            Ok(Err(error)) => {
                tracing::debug!(room = self.room.as_ref().map(RoomName::as_str), %error, "the owner is not reachable, asking for a relay");
                self.relay(base).await
            }
            Err(_) => match select(direct, pin!(self.relay(base))).await {
                Either::Left((Ok(link), _)) | Either::Right((Ok(link), _)) => Ok(link),
                Either::Left((Err(_), relay)) => relay.await,
                Either::Right((Err(error), direct)) => direct.await.map_err(|_| error),
            },
        }
    }

    /// A frozen owner accepts the connection and never answers. This asks at `url` again until the room has another owner.
    async fn follow_successor(&self, url: &Url, owner: &Url) -> Result<Link, Error> {
        let mut backoff = Backoff::new(PATIENCE, LONGEST, Jitter::None);
        loop {
            sleep(backoff.next_pause()).await;
            match handshake(&self.config, url).await? {
                Answer::Open(ws) => return Ok(Link::new(*ws, self.config.codec, origin(url))),
                Answer::Elsewhere(next) if origin(&next) != origin(owner) => {
                    return self.follow(next, 1).await;
                }
                Answer::Elsewhere(_) => {}
            }
        }
    }

    /// Opens a socket that the node at `base` relays to the owner.
    async fn relay(&self, base: &Url) -> Result<Link, Error> {
        self.follow(self.socket_url(base, Route::Proxy), 0).await
    }

    /// Opens a socket at `url`, which took `hops` redirects to find, following at most `hops_max` in all.
    async fn follow(&self, mut url: Url, hops: usize) -> Result<Link, Error> {
        for _ in hops..=self.config.hops_max {
            match handshake(&self.config, &url).await? {
                Answer::Open(ws) => return Ok(Link::new(*ws, self.config.codec, origin(&url))),
                Answer::Elsewhere(next) => {
                    tracing::debug!(room = self.room.as_ref().map(RoomName::as_str), from = %origin(&url), to = %origin(&next), "redirected");
                    self.metrics.redirected();
                    url = next;
                }
            }
        }
        Err(Error::TooManyRedirects { hops: self.config.hops_max, url: origin(&url) })
    }

    fn socket_url(&self, base: &Url, route: Route) -> Url {
        let Some(room) = &self.room else { return as_socket(at(base, "/v1/ws", &[])) };
        let mut url = as_socket(at(base, &format!("/v1/rooms/{}/ws", room.in_path()), &[]));
        url.set_query(Some(&format!("route={}", route.name())));
        url
    }
}

/// The seed with the scheme, host and port of `url`.
fn find_seed<'a>(seeds: &'a [Url], url: &Url) -> Option<&'a Url> {
    seeds.iter().find(|seed| origin(seed) == origin(url))
}

async fn handshake(config: &ClientConfig, url: &Url) -> Result<Answer, Error> {
    let mut request = url
        .as_str()
        .into_client_request()
        .map_err(|error| Error::BadUrl { url: url.to_string(), reason: error.to_string() })?;
    let subprotocol = HeaderValue::from_static(config.codec.subprotocol());
    request.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, subprotocol);

    let stream = connect(config, url).await?;
    let upgrade = client_async_with_config(request, stream, Some(socket_config()));
    match timeout(config.handshake_timeout, upgrade).await {
        Ok(Ok((ws, _))) => Ok(Answer::Open(Box::new(ws))),
        Ok(Err(WsError::Http(response))) => refusal(url, &response),
        Ok(Err(WsError::Io(error))) => Err(Error::unreachable(origin(url), error)),
        Ok(Err(error)) => Err(Error::disconnected(origin(url), error)),
        Err(_) => Err(late(url, "the handshake was not answered", config.handshake_timeout)),
    }
}

async fn connect(config: &ClientConfig, url: &Url) -> Result<Stream<Tracked>, Error> {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let port = url.port_or_known_default().unwrap_or(80);
    let stream = match timeout(config.connect_timeout, TcpStream::connect((host, port))).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => return Err(Error::unreachable(origin(url), error)),
        Err(_) => return Err(late(url, "no connection", config.connect_timeout)),
    };
    // Batches are flushed as wholes: waiting for more would only delay them.
    stream.set_nodelay(true).map_err(|error| Error::unreachable(origin(url), error))?;
    if url.scheme() != "wss" {
        return Ok(Stream::Plain(Tracked::new(stream)));
    }
    match timeout(config.connect_timeout, config.roots.connect(host, Tracked::new(stream))).await {
        Ok(connected) => connected.map_err(|error| Error::no_connection(origin(url), error)),
        Err(_) => Err(late(url, "no TLS handshake", config.connect_timeout)),
    }
}

/// An answer other than 101: a redirect, or why not.
fn refusal(url: &Url, response: &Response<Option<Vec<u8>>>) -> Result<Answer, Error> {
    let status = response.status();
    if matches!(status, StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT) {
        return location(url, response.headers()).map(Answer::Elsewhere);
    }
    let body = response.body().as_deref().unwrap_or_default();
    if let Ok(error) = decode_error_json(&bytes::Bytes::copy_from_slice(body)) {
        return Err(error.into());
    }
    let retry_after = response
        .headers()
        .get(RETRY_AFTER)
        .and_then(|value| value.to_str().ok()?.parse().ok())
        .map(|seconds| Duration::from_secs(seconds).min(RETRY_AFTER_MAX));
    let message = String::from_utf8_lossy(body).into_owned();
    Err(Error::Refused { url: origin(url), status: status.as_u16(), message, retry_after })
}

fn location(url: &Url, headers: &HeaderMap) -> Result<Url, Error> {
    let unreadable = |reason: String| Error::Unreadable { url: origin(url), reason };
    let text = headers
        .get(LOCATION)
        .and_then(|value| value.to_str().ok())
        .ok_or_else(|| unreadable("a redirect without a location".into()))?;
    let next = url.join(text).map_err(|error| unreadable(format!("location '{text}': {error}")))?;
    match next.scheme() {
        // It may be corrected, or the room may move.
        "ws" | "http" if url.scheme() == "wss" => Err(Error::Insecure {
            url: origin(&next),
            reason: "a node with an https:// URL led this client there, without encryption".to_owned(),
        }),
        "ws" | "http" | "wss" | "https" if next.host_str().is_some() => Ok(as_socket(next)),
        _ => Err(unreadable(format!("location '{text}' is no WebSocket address"))),
    }
}

fn late(url: &Url, what: &str, after: Duration) -> Error {
    let text = format!("{what} within {after:?}");
    Error::unreachable(origin(url), std::io::Error::new(std::io::ErrorKind::TimedOut, text))
}

/// The seeds in turn, with the owner's address first whenever a server has told it. Their order is random, so that the clients of a
/// failed node spread over the survivors.
#[derive(Debug)]
pub(crate) struct Targets {
    seeds: Vec<Url>,
    turn: usize,
    hint: Option<Url>,
    /// The node that failed last: its turn is over.
    failed: Option<String>,
}

impl Targets {
    pub(crate) fn new(mut seeds: Vec<Url>, rng: &mut impl Rng) -> Self {
        seeds.shuffle(rng);
        Self { seeds, turn: 0, hint: None, failed: None }
    }

    /// A server has named the owner: it is tried next, once. A dead owner redirects nobody, so after that
    /// the seeds follow. Where all of these are encrypted, the owner must be too.
    pub(crate) fn learn(&mut self, url: &str) -> Result<(), Error> {
        let owner = parse_base(url)?;
        if owner.scheme() == "http" && are_encrypted(&self.seeds) {
            let reason = "the room's owner is not, and this client uses only nodes with https".to_owned();
            return Err(Error::BadUrl { url: url.to_owned(), reason });
        }
        // The seed may have a path, which advertised URLs lack.
        self.hint = Some(find_seed(&self.seeds, &owner).cloned().unwrap_or(owner));
        Ok(())
    }

    /// The URLs that the application gave.
    pub(crate) fn seeds(&self) -> &[Url] {
        &self.seeds
    }

    /// Whether a URL leads to one of the seeds.
    pub(crate) fn is_seed(&self, url: &str) -> bool {
        parse_base(url).is_ok_and(|url| find_seed(&self.seeds, &url).is_some())
    }

    /// The node at this origin has failed: should it be the next one in turn, the others come first.
    pub(crate) fn failed(&mut self, origin: &str) {
        self.failed = Some(origin.to_owned());
    }

    /// The node to try next; `None` without seeds.
    pub(crate) fn next(&mut self) -> Option<Url> {
        if let Some(hint) = self.hint.take() {
            return Some(hint);
        }
        if let Some(failed) = self.failed.take()
            && self.seeds.get(self.turn).is_some_and(|seed| origin(seed) == failed)
        {
            self.advance();
        }
        let url = self.seeds.get(self.turn)?.clone();
        self.advance();
        Some(url)
    }

    /// The node that comes after that one; `None` where there is no second one.
    pub(crate) fn peek(&self, before: &Url) -> Option<Url> {
        let in_turn = (0..self.seeds.len()).map(|step| &self.seeds[(self.turn + step) % self.seeds.len()]);
        in_turn.into_iter().find(|seed| origin(seed) != origin(before)).cloned()
    }

    fn advance(&mut self) {
        self.turn = (self.turn + 1) % self.seeds.len().max(1);
    }
}

/// Whether a client that begins at these nodes talks to encrypted ones only.
pub(crate) fn are_encrypted(seeds: &[Url]) -> bool {
    seeds.iter().all(|seed| seed.scheme() == "https")
}

/// Which node a URL leads to, whatever the path.
pub(crate) fn origin(url: &Url) -> String {
    let scheme = if ["https", "wss"].contains(&url.scheme()) { "https" } else { "http" };
    let port = url.port_or_known_default().unwrap_or(80);
    format!("{scheme}://{}:{port}", url.host_str().unwrap_or_default())
}

/// Reads the URL of a node: `http://host:port` or `https://host:port`, `ws` and `wss` allowed for them. A path is the prefix
/// under which a proxy serves the cluster.
pub(crate) fn parse_base(text: &str) -> Result<Url, Error> {
    let bad = |reason: &str| Error::BadUrl { url: text.to_owned(), reason: reason.to_owned() };
    let mut url = Url::parse(text).map_err(|error| bad(&error.to_string()))?;
    match url.scheme() {
        "http" | "https" => {}
        "ws" => url.set_scheme("http").map_err(|()| bad("the scheme cannot be http"))?,
        "wss" => url.set_scheme("https").map_err(|()| bad("the scheme cannot be https"))?,
        other => return Err(bad(&format!("the scheme is '{other}'"))),
    }
    if url.host_str().is_none() {
        return Err(bad("it has no host"));
    }
    // The address of a session socket names its node, and no prefix.
    if url.path() == "/v1/ws" {
        url.set_path("/");
    }
    Ok(url)
}

/// Changes a URL's scheme to `ws` or `wss`, as a handshake needs it.
pub(crate) fn as_socket(mut url: Url) -> Url {
    let scheme = if ["https", "wss"].contains(&url.scheme()) { "wss" } else { "ws" };
    // Between these special schemes this always succeeds.
    let _ = url.set_scheme(scheme);
    url
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::SmallRng;

    use super::*;

    fn answer(status: u16, headers: &[(&str, &str)], body: &str) -> Result<Answer, Error> {
        let mut response = Response::builder().status(status);
        for (name, value) in headers {
            response = response.header(*name, *value);
        }
        let url = Url::parse("ws://127.0.0.1:7700/v1/rooms/a/ws?route=redirect").unwrap();
        refusal(&url, &response.body(Some(body.into())).unwrap())
    }

    #[test]
    fn redirect_absolute_or_relative_is_followed() {
        for (location, expected) in [
            ("ws://10.0.0.2:7700/v1/rooms/a/ws?hops=1", "ws://10.0.0.2:7700/v1/rooms/a/ws?hops=1"),
            ("http://10.0.0.2:7700/v1/rooms/a/ws", "ws://10.0.0.2:7700/v1/rooms/a/ws"),
            ("/v1/rooms/a/ws?hops=2", "ws://127.0.0.1:7700/v1/rooms/a/ws?hops=2"),
            ("https://10.0.0.2:7700/v1/rooms/a/ws", "wss://10.0.0.2:7700/v1/rooms/a/ws"),
        ] {
            match answer(307, &[("location", location)], "") {
                Ok(Answer::Elsewhere(url)) => assert_eq!(url.as_str(), expected),
                _ => panic!("{location} was not followed"),
            }
        }
    }

    #[test]
    fn redirect_without_a_usable_location_is_unreadable() {
        for headers in [&[][..], &[("location", "ftp://a/")]] {
            assert!(matches!(answer(307, headers, ""), Err(Error::Unreadable { .. })));
        }
    }

    #[test]
    fn refusal_with_an_error_body_is_the_servers_error() {
        let body = r#"{"error":{"code":"forbidden","message":"no","retry":false}}"#;
        let Err(error) = answer(403, &[], body) else { panic!("refused") };
        assert_eq!(error.code(), Some(roomkeeper_protocol::ErrorCode::Forbidden));
        assert!(!error.is_retryable());
    }

    #[test]
    fn refusal_without_owner_says_when_to_come_back() {
        let Err(error) = answer(503, &[("retry-after", "3600")], "electing") else { panic!("refused") };
        assert!(error.is_retryable());
        match error {
            Error::Refused { retry_after, message, .. } => {
                assert_eq!(retry_after, Some(RETRY_AFTER_MAX));
                assert_eq!(message, "electing");
            }
            other => panic!("{other}"),
        }
    }

    fn targets(seed: u64) -> Targets {
        let seeds = ["http://a:1", "http://b:1", "http://c:1"].map(|url| parse_base(url).unwrap());
        Targets::new(seeds.to_vec(), &mut SmallRng::seed_from_u64(seed))
    }

    #[test]
    fn next_repeated_visits_every_seed_in_turn() {
        let mut targets = targets(3);
        let round: Vec<Url> = (0..3).filter_map(|_| targets.next()).collect();
        let again: Vec<Url> = (0..3).filter_map(|_| targets.next()).collect();
        assert_eq!(round, again);
        let mut sorted = round;
        sorted.sort();
        sorted.dedup();
        assert_eq!(sorted.len(), 3);
    }

    #[test]
    fn next_of_many_clients_starts_at_different_seeds() {
        let mut starts: Vec<Url> = (0..32).filter_map(|seed| targets(seed).next()).collect();
        starts.sort();
        starts.dedup();
        assert_eq!(starts.len(), 3);
    }

    #[test]
    fn clients_of_a_failed_node_spread_over_the_others() {
        let fallback = |mut targets: Targets| {
            targets.next().filter(|first| first.host_str() == Some("a"))?;
            targets.next()
        };
        let mut fallbacks: Vec<Url> = (0..64).map(targets).filter_map(fallback).collect();
        fallbacks.sort();
        fallbacks.dedup();
        assert_eq!(fallbacks.len(), 2);
    }

    #[test]
    fn hint_is_tried_once_then_the_seeds() {
        let mut targets = targets(3);
        targets.learn("http://owner:9").unwrap();
        assert_eq!(targets.next().unwrap().host_str(), Some("owner"));
        assert_ne!(targets.next().unwrap().host_str(), Some("owner"));
    }

    #[test]
    fn node_that_failed_is_not_the_next_one() {
        let mut targets = targets(3);
        let round: Vec<Url> = (0..3).filter_map(|_| targets.next()).collect();
        targets.failed(&origin(&round[0]));
        assert_eq!(targets.next().as_ref(), Some(&round[1]));
        targets.failed(&origin(&round[0]));
        assert_eq!(targets.next().as_ref(), Some(&round[2]), "its turn has not come");
        assert_eq!(targets.next().as_ref(), Some(&round[0]));
    }

    #[test]
    fn node_that_failed_is_tried_again_where_it_is_the_only_one() {
        let only = parse_base("http://a:1").unwrap();
        let mut targets = Targets::new(vec![only.clone()], &mut SmallRng::seed_from_u64(3));
        targets.failed(&origin(&only));
        assert_eq!(targets.next(), Some(only.clone()));
        assert_eq!(targets.peek(&only), None);
    }

    #[test]
    fn peek_is_another_node_and_takes_no_turn() {
        let mut targets = targets(3);
        let first = targets.next().unwrap();
        let second = targets.peek(&first).unwrap();
        assert_eq!(targets.next(), Some(second.clone()));
        targets.learn("http://owner:9").unwrap();
        let owner = targets.next().unwrap();
        assert_ne!(targets.peek(&owner), Some(owner));
    }

    #[test]
    fn url_that_names_no_node_is_refused() {
        for text in ["", "127.0.0.1:7700", "ftp://a:1", "http://"] {
            assert!(matches!(parse_base(text), Err(Error::BadUrl { .. })), "{text}");
        }
        assert_eq!(as_socket(parse_base("ws://a:7700").unwrap()).as_str(), "ws://a:7700/");
        assert_eq!(as_socket(parse_base("wss://a").unwrap()).as_str(), "wss://a/");
        assert_eq!(origin(&parse_base("wss://a").unwrap()), "https://a:443");
    }

    /// Else a node with a wrong setting would have tokens sent over the network for everybody to read.
    #[test]
    fn encrypted_client_is_not_led_to_a_plain_node() {
        let from = Url::parse("wss://a:1/v1/rooms/a/ws").unwrap();
        for (to, is_followed) in [("http://b:1/", false), ("ws://b:1/", false), ("https://b:1/", true)] {
            let headers = HeaderMap::from_iter([(LOCATION, HeaderValue::from_str(to).unwrap())]);
            assert_eq!(location(&from, &headers).is_ok(), is_followed, "{to}");
        }
        let seeds = |urls: [&str; 2]| urls.map(|url| parse_base(url).unwrap()).to_vec();
        let mut rng = SmallRng::seed_from_u64(3);
        assert!(Targets::new(seeds(["https://a:1", "https://b:1"]), &mut rng).learn("http://c:1").is_err());
        assert!(Targets::new(seeds(["https://a:1", "http://b:1"]), &mut rng).learn("http://c:1").is_ok());
    }
}
