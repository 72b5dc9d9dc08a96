//! A service's definition, and its stored form.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use bytes::Bytes;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use roomkeeper_outbound::Endpoint;
use roomkeeper_types::AppName;
use serde::{Deserialize, Deserializer, Serialize};

const VERSION: u8 = 1;
const NAME_LEN_MAX: usize = 64;
/// Of all names and values.
const HEADER_BYTES_MAX: usize = 16 << 10;
/// The node sets these.
const RESERVED_HEADERS: [&str; 4] = ["connection", "content-length", "idempotency-key", "transfer-encoding"];

/// The body of `POST` and `PUT /v1/services/NAME`. What it omits stays as it is.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ServiceChange {
    /// As [`Definition::url`]. A new service needs it.
    pub url: Option<Endpoint>,
    /// As [`Definition::headers`].
    pub headers: Option<BTreeMap<String, String>>,
    /// Makes empty `headers` count as omitted.
    pub keep_headers: bool,
    /// As [`Definition::apps`], so `null` opens the service to all apps. A new service is open to none.
    #[serde(deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    pub apps: Option<Option<BTreeSet<AppName>>>,
    /// Whether an existing service may change.
    pub replace: bool,
}

/// Tells `null` from an omitted field.
fn given<'de, D: Deserializer<'de>, T: Deserialize<'de>>(field: D) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}

impl ServiceChange {
    /// The service after the change. `former` is `None` for a new one.
    ///
    /// # Errors
    /// The change lacks something that it cannot take from `former`.
    pub fn apply(self, former: Option<Definition>) -> Result<Definition, String> {
        let url =
            self.url.or_else(|| Some(former.as_ref()?.url.clone())).ok_or("a new service needs a URL")?;
        let apps = self.apps.or_else(|| Some(former.as_ref()?.apps.clone())).unwrap_or(Some(BTreeSet::new()));
        let headers = match (self.headers.filter(|_| !self.keep_headers), former) {
            (Some(headers), _) => headers,
            (None, Some(former)) => former.headers_for(&url)?,
            (None, None) => BTreeMap::new(),
        };
        Ok(Definition { url, headers, apps })
    }
}

/// A service. Stored as a version byte, then JSON.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Definition {
    /// Receives the requests.
    pub url: Endpoint,
    /// Added to each request. The values may be credentials.
    #[serde(default)]
    pub headers: BTreeMap<String, String>,
    /// The apps that may call it. `None`: all.
    #[serde(default)]
    pub apps: Option<BTreeSet<AppName>>,
}

impl fmt::Debug for Definition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Definition").field("url", &self.url).finish_non_exhaustive()
    }
}

impl Definition {
    /// The headers, as requests carry them.
    ///
    /// # Errors
    /// What is wrong with one. It quotes no value, and no invalid name, which may be a misplaced value.
    pub fn header_map(&self) -> Result<HeaderMap, String> {
        if self.headers.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() > HEADER_BYTES_MAX
        {
            return Err(format!("headers: expected at most {HEADER_BYTES_MAX} bytes in all"));
        }
        let mut map = HeaderMap::new();
        for (name, value) in &self.headers {
            let name = HeaderName::from_str(name)
                .map_err(|_| "headers: a name is not valid: expected one such as Authorization")?;
            if RESERVED_HEADERS.contains(&name.as_str()) {
                return Err(format!("headers: the node sets {name}, so remove it"));
            }
            let mut value = HeaderValue::from_str(value)
                .map_err(|_| format!("headers: the value of {name} has a control character"))?;
            value.set_sensitive(true);
            if map.insert(&name, value).is_some() {
                return Err(format!("headers: {name} is given twice"));
            }
        }
        Ok(map)
    }

    /// The headers to keep when the URL changes. Their credentials must not reach another host, or lose their encryption.
    fn headers_for(self, url: &Endpoint) -> Result<BTreeMap<String, String>, String> {
        let loses_encryption = self.url.0.scheme() == "https" && url.0.scheme() != "https";
        if !self.headers.is_empty() && (self.url.0.host() != url.0.host() || loses_encryption) {
            return Err(format!(
                "the service's headers were given for {}, and may hold its key: pass --header-file or --no-headers",
                self.url.0.origin().ascii_serialization()
            ));
        }
        Ok(self.headers)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        serde_json::to_writer(&mut out, self).expect("strings are valid JSON");
        out.into()
    }

    /// The error never quotes the record.
    pub(crate) fn decode(record: &[u8]) -> Result<Self, &'static str> {
        match record {
            [VERSION, json @ ..] => serde_json::from_slice(json).map_err(|_| "its record is damaged"),
            _ => Err("its record has a version that this release cannot read"),
        }
    }
}

/// A service's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceName(String);

impl FromStr for ServiceName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
        let is_valid = (1..=NAME_LEN_MAX).contains(&text.len()) && text.chars().all(is_allowed);
        is_valid
            .then(|| Self(text.to_owned()))
            .ok_or("a service's name is 1 to 64 of the characters A-Z a-z 0-9 _ -")
    }
}

impl fmt::Display for ServiceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
