//! What a node does with a client's request for a room that another node owns: it redirects or relays.

use std::fmt::Write;

use http::Uri;
use roomkeeper_host::Owner;
use roomkeeper_owner::Rooms;
use roomkeeper_protocol::Error;

/// What the client asked for with `?route=`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RouteMode {
    /// `307` to the owner.
    Redirect,
    /// An upgrade, one `redirect` push, close 4300.
    Frame,
    /// Through this node.
    Proxy,
}

/// What decides how a request reaches the room's owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Ask {
    /// A WebSocket handshake, else plain HTTP.
    pub(crate) socket: bool,
    /// `?route=`.
    pub(crate) mode: Option<RouteMode>,
    /// `?hops=`: how often it was redirected already.
    pub(crate) hops: u32,
    /// It has an `Origin`: a browser's.
    pub(crate) origin: bool,
    /// It has an `Authorization`, which clients drop on a redirect to another port.
    pub(crate) authorization: bool,
    /// It came through a proxy or by the name of a public certificate, so the client may not reach the nodes themselves.
    pub(crate) proxied: bool,
    /// Another node relays it, and has kept the limits of its client.
    pub(crate) relayed: bool,
    /// It claims to be relayed, but no node vouches for it. It is never relayed, as a mistake in the cluster's
    /// settings would make it loop.
    pub(crate) unproven: bool,
}

/// How a request for a room of another node is answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    /// Answer `307`.
    Redirect,
    /// Accept the socket, push `redirect`, close.
    Frame,
    /// Relay it.
    Proxy,
}

/// Redirects after which a request is relayed, so that nodes that disagree about the owner do not send a client in
/// circles.
const HOPS_MAX: u32 = 3;

/// Decides how a client's request for a room of another node is answered.
fn decide(ask: Ask) -> Way {
    if ask.unproven {
        return Way::Redirect;
    }
    if ask.hops > HOPS_MAX {
        return Way::Proxy;
    }
    match (ask.mode, ask.socket) {
        (Some(RouteMode::Redirect), _) => Way::Redirect,
        (Some(RouteMode::Proxy), _) => Way::Proxy,
        (Some(RouteMode::Frame), true) => Way::Frame,
        (None, _) if ask.proxied => Way::Proxy,
        (None, true) if ask.origin => Way::Frame,
        (None, true) => Way::Redirect,
        // Plain HTTP has no frames, and takes its default.
        (_, false) if ask.origin || ask.authorization => Way::Proxy,
        (_, false) => Way::Redirect,
    }
}

/// Decides how a client's request for a room of this owner is answered.
pub(crate) fn way_to(rooms: &Rooms, owner: &Owner, ask: Ask) -> Way {
    // If both nodes advertise a load balancer, a redirect would lead back there.
    if !ask.unproven && owner.url == rooms.host().identity().client_url { Way::Proxy } else { decide(ask) }
}

/// The query parameters that concern a request's way.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Query {
    pub(crate) mode: Option<RouteMode>,
    pub(crate) hops: u32,
}

impl Query {
    /// Reads them.
    ///
    /// # Errors
    /// `bad_request`: one of them is not what it should be.
    pub(crate) fn of(uri: &Uri) -> Result<Self, Error> {
        let mut query = Self::default();
        for (name, value) in pairs(uri) {
            match name {
                "route" => query.mode = Some(mode(value)?),
                "hops" => {
                    let expected = || Error::bad_request("hops: expected a whole number, 0 or more");
                    query.hops = roomkeeper_types::json::whole_number(value)
                        .and_then(|hops| hops.try_into().ok())
                        .ok_or_else(expected)?;
                }
                _ => {}
            }
        }
        Ok(query)
    }
}

/// Parameters that every path of the client port takes.
pub(crate) const OF_CLIENTS: &[&str] = &["user", "route", "hops"];

/// Refuses parameters that would have no effect, as they are probably misspelt. `known`: those that the path takes.
///
/// # Errors
/// `bad_request`, also for tokens: they would end up in logs and in the addresses of redirects.
pub(crate) fn check_parameters(uri: &Uri, known: &[&[&str]]) -> Result<(), Error> {
    let known = || known.iter().copied().flatten().copied();
    for (name, _) in pairs(uri).filter(|(name, _)| !name.is_empty()) {
        if ["token", "access_token"].contains(&name) {
            return Err(Error::bad_request(
                "tokens are not accepted in URLs: use hello or a header, or a ticket for events",
            ));
        }
        if !known().any(|known| known == name) {
            // Anything may have been pasted there, a token too.
            let is_word =
                name.len() <= 32 && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
            let name = if is_word { name } else { "a parameter" };
            let known: Vec<_> = known().collect();
            let expected = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
            let text = format!("query: {name} is not known here, expected {expected}");
            return Err(Error::bad_request(text));
        }
    }
    Ok(())
}

fn mode(value: &str) -> Result<RouteMode, Error> {
    match value {
        "redirect" => Ok(RouteMode::Redirect),
        "frame" => Ok(RouteMode::Frame),
        "proxy" => Ok(RouteMode::Proxy),
        _ => Err(Error::bad_request("route: expected redirect, frame or proxy")),
    }
}

/// Where a redirect points: the same path and query at the owner, one hop more.
pub(crate) fn location(base: &str, uri: &Uri, hops: u32) -> String {
    let mut out = with_query(base, uri, &["hops"]);
    let separator = if out.contains('?') { '&' } else { '?' };
    // Writing to a text cannot fail.
    let _ = write!(out, "{separator}hops={}", hops.saturating_add(1));
    out
}

/// The path and query of a relayed request, without `route` and `hops`.
pub(crate) fn relay_path(uri: &Uri) -> String {
    with_query("", uri, &["route", "hops"])
}

fn with_query(base: &str, uri: &Uri, without: &[&str]) -> String {
    let mut out = format!("{base}{}", uri.path());
    let mut separator = '?';
    for pair in uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty()) {
        let name = pair.split_once('=').map_or(pair, |(name, _)| name);
        if !without.contains(&name) {
            out.push(separator);
            out.push_str(pair);
            separator = '&';
        }
    }
    out
}

fn pairs(uri: &Uri) -> impl Iterator<Item = (&str, &str)> {
    uri.query().unwrap_or_default().split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decide_by_protocol_table() {
        let plain = Ask::default();
        let socket = Ask { socket: true, ..plain };
        let named = |ask: Ask, mode| Ask { mode: Some(mode), ..ask };
        let browser = |ask: Ask| Ask { origin: true, ..ask };
        let with_token = |ask: Ask| Ask { authorization: true, ..ask };
        let table = [
            (socket, Way::Redirect),
            (browser(socket), Way::Frame),
            (with_token(socket), Way::Redirect),
            (named(socket, RouteMode::Frame), Way::Frame),
            (named(socket, RouteMode::Proxy), Way::Proxy),
            (named(browser(socket), RouteMode::Redirect), Way::Redirect),
            (named(browser(socket), RouteMode::Proxy), Way::Proxy),
            (plain, Way::Redirect),
            (browser(plain), Way::Proxy),
            (with_token(plain), Way::Proxy),
            (named(browser(plain), RouteMode::Redirect), Way::Redirect),
            (named(with_token(plain), RouteMode::Redirect), Way::Redirect),
            (named(plain, RouteMode::Proxy), Way::Proxy),
            (named(plain, RouteMode::Frame), Way::Redirect),
            (named(browser(plain), RouteMode::Frame), Way::Proxy),
            (Ask { proxied: true, ..plain }, Way::Proxy),
            (Ask { proxied: true, ..browser(socket) }, Way::Proxy),
            (Ask { proxied: true, ..named(plain, RouteMode::Redirect) }, Way::Redirect),
            (Ask { hops: 3, ..plain }, Way::Redirect),
            (Ask { hops: 4, ..plain }, Way::Proxy),
            (Ask { hops: 4, ..named(socket, RouteMode::Frame) }, Way::Proxy),
            (Ask { unproven: true, hops: 9, ..named(with_token(plain), RouteMode::Proxy) }, Way::Redirect),
        ];
        for (ask, way) in table {
            assert_eq!(decide(ask), way, "{ask:?}");
        }
    }

    fn uri(text: &str) -> Uri {
        text.parse().unwrap()
    }

    #[test]
    fn query_of_a_request_is_read() {
        let query = Query::of(&uri("/v1/ws?route=proxy&hops=2&x=y")).unwrap();
        assert_eq!(query, Query { mode: Some(RouteMode::Proxy), hops: 2 });
        assert_eq!(Query::of(&uri("/v1/ws")).unwrap(), Query::default());
    }

    #[test]
    fn query_that_is_wrong_is_refused() {
        for query in ["route=teleport", "hops=-1", "hops=x"] {
            assert!(Query::of(&uri(&format!("/v1/ws?{query}"))).is_err(), "{query}");
        }
    }

    #[test]
    fn parameters_without_effect_are_refused_and_the_known_ones_named() {
        let check = |query: &str| {
            check_parameters(&uri(&format!("/v1/x?{query}")), &[&["from", "limit"], OF_CLIENTS])
        };
        for fine in ["", "from=1&limit=2", "user=ann&route=proxy&hops=2", "&&from=1"] {
            assert_eq!(check(fine), Ok(()), "{fine}");
        }
        let last = check("from=1&last=10").unwrap_err().message;
        assert!(
            last.contains("last is not known") && last.contains("from, limit, user, route, hops"),
            "{last}"
        );
        let none = check_parameters(&uri("/v1/x?user=ann"), &[&[]]).unwrap_err().message;
        assert_eq!(none, "query: user is not known here, expected none");
        for token in ["token=canary", "x=1&access_token=canary", "canary.canary.canary", "%74oken=canary"] {
            assert!(!check(token).unwrap_err().message.contains("canary"), "{token}");
        }
    }

    #[test]
    fn location_keeps_path_and_query_and_counts_hops() {
        let base = "http://b:7700";
        assert_eq!(location(base, &uri("/v1/rooms/a"), 0), "http://b:7700/v1/rooms/a?hops=1");
        assert_eq!(
            location(base, &uri("/v1/rooms/a/messages?from=3&hops=1&to=9"), 1),
            "http://b:7700/v1/rooms/a/messages?from=3&to=9&hops=2"
        );
        assert_eq!(roomkeeper_relay::socket_url("http://b:7700/x"), "ws://b:7700/x");
        assert_eq!(roomkeeper_relay::socket_url("https://b"), "wss://b");
    }

    #[test]
    fn relay_path_leaves_out_what_concerned_the_way() {
        assert_eq!(relay_path(&uri("/v1/rooms/a?route=proxy&life=1-2-3&hops=4")), "/v1/rooms/a?life=1-2-3");
        assert_eq!(relay_path(&uri("/v1/rooms/a?hops=4")), "/v1/rooms/a");
    }
}
