//! Web pages, and requests that are trusted because they come from this machine.
//!
//! Where tokens are not required, all that a client proves is that it connects from this machine. Two others do so as well: web pages of
//! any site in a browser here, and clients anywhere whose requests a proxy here passes on. Their headers tell them from programs of this
//! machine:
//!
//! - `Origin` names the site of a page.
//! - `Host` is what the page called the node. A site can let its own name point to 127.0.0.1, so that its page counts as
//!   the node's own; then this is the site's name.
//! - `Forwarded`, `Via` and `X-Forwarded-…` are set by proxies.

use std::net::IpAddr;

use http::header::{FORWARDED, HOST, ORIGIN, VIA};
use http::uri::Authority;
use http::{HeaderMap, HeaderName, Uri};
use roomkeeper_protocol::{Error, ErrorCode};

/// Stands for the pages of all sites.
const ANY: &str = "*";

/// Which web pages may use a node.
#[derive(Debug, Clone)]
pub(crate) struct Origins {
    /// `gateway.allowed_origins`.
    allowed: Vec<String>,
    /// Whether pages of this machine may, besides.
    local: bool,
}

impl Origins {
    /// The origins of the setting. If it is empty, this machine's are allowed, or any origin if clients need a token, because the token
    /// then decides what a page may do.
    pub(crate) fn new(allowed: &[String], is_token_needed: bool) -> Self {
        for origin in allowed.iter().filter(|origin| *origin != ANY && origin.contains(ANY)) {
            tracing::warn!(
                origin,
                "gateway.allowed_origins: * is no wildcard within an origin, so list each site"
            );
        }
        let mut allowed: Vec<String> = allowed.iter().map(|origin| as_browsers_send(origin)).collect();
        if allowed.is_empty() && is_token_needed {
            allowed.push(ANY.to_owned());
        }
        Self { allowed, local: !is_token_needed }
    }

    /// Whether a page of that origin may use the node, which it calls by the `Host` of these headers.
    pub(crate) fn allow(&self, origin: &[u8], headers: &HeaderMap) -> bool {
        let Ok(origin) = std::str::from_utf8(origin) else { return false };
        // Some libraries write a whole URL.
        let origin = origin.trim_end_matches('/');
        let site = origin.split_once("://").map(|(_, site)| site);
        let usual = as_browsers_send(origin);
        let is_allowed = |allowed: &String| allowed == ANY || *allowed == usual;
        self.allowed.iter().any(is_allowed)
            || (self.local && site.and_then(host_of).is_some_and(|host| is_loopback(&host)))
            // The node's own page.
            || site.is_some_and(|site| headers.get(HOST).is_some_and(|host| host == site))
    }

    /// Refuses requests of other pages.
    ///
    /// # Errors
    /// `forbidden`, with what to configure.
    pub(crate) fn check(&self, headers: &HeaderMap) -> Result<(), Error> {
        match headers.get(ORIGIN) {
            Some(origin) if !self.allow(origin.as_bytes(), headers) => {
                let whom = if self.local { "pages of this machine and of " } else { "pages of " };
                let origin = String::from_utf8_lossy(origin.as_bytes());
                Err(forbidden(format!(
                    "Origin {origin}: web pages of this site may not use the node, which answers {whom}the sites in \
                     gateway.allowed_origins"
                )))
            }
            _ => Ok(()),
        }
    }
}

/// Refuses requests that are not by a program of this machine, as far as their headers tell. `own`: what the node is
/// called besides `localhost`, as URLs or `host:port`.
///
/// # Errors
/// `forbidden`, with what to configure.
pub(crate) fn check_near(headers: &HeaderMap, own: &[&str]) -> Result<(), Error> {
    let instead = "without tokens a node answers programs of its own machine only; `roomkeeper token key` makes a key for \
                   auth.keys";
    if let Some(name) = headers.keys().find(|name| is_of_proxy(name)) {
        return Err(forbidden(format!("header {name}: the request came through a proxy, and {instead}")));
    }
    let Some(host) = headers.get(HOST) else { return Ok(()) };
    let name = host.to_str().ok().and_then(host_of);
    let is_own =
        |name: &String| is_loopback(name) || own.iter().any(|own| host_of(own).as_ref() == Some(name));
    if name.as_ref().is_some_and(is_own) {
        return Ok(());
    }
    let host = String::from_utf8_lossy(host.as_bytes());
    Err(forbidden(format!(
        "Host {host}: call the node localhost, 127.0.0.1 or what it advertises, as {instead}"
    )))
}

/// An origin in lower case, and without its scheme's default port.
fn as_browsers_send(origin: &str) -> String {
    let origin = origin.to_ascii_lowercase();
    let default_port = match origin.split_once("://") {
        Some(("https", _)) => ":443",
        Some(("http", _)) => ":80",
        _ => return origin,
    };
    origin.strip_suffix(default_port).unwrap_or(&origin).to_owned()
}

fn forbidden(text: String) -> Error {
    Error::new(ErrorCode::Forbidden, text)
}

/// Whether a proxy adds this header.
pub(crate) fn is_of_proxy(name: &HeaderName) -> bool {
    [FORWARDED, VIA].contains(name) || name.as_str().starts_with("x-forwarded-") || name == "x-real-ip"
}

/// The host of a URL or of `host:port`, in lower case.
fn host_of(text: &str) -> Option<String> {
    let authority = match text.contains("://") {
        true => text.parse::<Uri>().ok()?.into_parts().authority?,
        false => text.parse::<Authority>().ok()?,
    };
    Some(authority.host().to_ascii_lowercase())
}

/// Whether a host is this machine whatever name servers say.
fn is_loopback(host: &str) -> bool {
    let address = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>();
    address.map_or(host == "localhost" || host.ends_with(".localhost"), |address| {
        address.to_canonical().is_loopback()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (HeaderName::from_static(name), value.parse().unwrap())).collect()
    }

    #[test]
    fn host_that_a_name_server_can_point_here_is_not_near() {
        let near =
            |host: &str| check_near(&headers(&[("host", host)]), &["http://node1.example:7700"]).is_ok();
        for host in
            ["localhost:7700", "LOCALHOST", "a.localhost:1", "127.0.0.1:7700", "127.9.9.9", "[::1]:7700"]
        {
            assert!(near(host), "{host}");
        }
        assert!(near("node1.example:80"), "advertised");
        for host in [
            "rebound.example:7700",
            "localhost.example",
            "127.0.0.1.example:7700",
            "10.0.0.7:7700",
            "localhost@evil.example",
            "node2.example",
            "a b",
            "",
        ] {
            assert!(!near(host), "{host}");
        }
        assert!(check_near(&headers(&[]), &[]).is_ok(), "no browser");
    }

    #[test]
    fn request_that_a_proxy_passed_on_is_not_near() {
        for name in ["forwarded", "via", "x-forwarded-for", "x-forwarded-proto", "x-real-ip"] {
            let error = check_near(&headers(&[("host", "localhost"), (name, "x")]), &[]).unwrap_err();
            assert!(error.message.contains(name) && error.message.contains("auth.keys"), "{error}");
        }
    }

    #[test]
    fn pages_may_use_a_node_by_its_setting() {
        let listed = ["https://app.example".to_owned(), "null".to_owned()];
        let here = headers(&[("host", "node.example:7700")]);
        let allowed = |listed: &[String], token: bool| {
            let origins = Origins::new(listed, token);
            let pages = [
                "https://app.example",
                "null",
                "http://localhost:5173",
                "http://[::1]:80",
                "http://node.example:7700",
                "https://evil.example",
                "http://localhost.evil.example",
            ];
            pages.map(|page| u8::from(origins.allow(page.as_bytes(), &here)))
        };
        assert_eq!(allowed(&[], false), [0, 0, 1, 1, 1, 0, 0]);
        assert_eq!(allowed(&[], true), [1; 7]);
        assert_eq!(allowed(&listed, false), [1, 1, 1, 1, 1, 0, 0]);
        assert_eq!(allowed(&listed, true), [1, 1, 0, 0, 1, 0, 0]);
        assert_eq!(allowed(&[ANY.to_owned()], false), [1; 7]);
        assert_eq!(allowed(&["https://App.example:443".to_owned()], true), [1, 0, 0, 0, 1, 0, 0]);
        let refused = Origins::new(&[], false).check(&headers(&[("origin", "https://evil.example")]));
        assert!(refused.unwrap_err().message.contains("gateway.allowed_origins"));
    }
}
