//! Signs the requests of webhooks and checks, as the Standard Webhooks specification 1.0.0 describes.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use reqwest::RequestBuilder;
use ring::hmac;
use serde::{Deserialize, Serialize};

const SECRET_PREFIX: &str = "whsec_";
/// As the Standard Webhooks specification requires.
const SECRET_BYTES: RangeInclusive<usize> = 24..=64;

/// One signed attempt.
#[derive(Debug, Clone)]
pub struct SignedRequest {
    /// The header `webhook-id`.
    pub id: String,
    /// The header `webhook-timestamp`.
    pub timestamp_s: u64,
    /// The header `webhook-signature`.
    pub signature: String,
    /// JSON.
    pub body: Bytes,
}

impl SignedRequest {
    /// Signs a body with each secret, at a Unix time.
    pub fn new<'a>(
        secrets: impl IntoIterator<Item = &'a Secret>,
        id: String,
        now_ms: u64,
        body: Bytes,
    ) -> Self {
        let timestamp_s = now_ms / 1_000;
        let signatures: Vec<_> =
            secrets.into_iter().map(|secret| secret.sign(&id, timestamp_s, &body)).collect();
        Self { id, timestamp_s, signature: signatures.join(" "), body }
    }

    /// Sets the headers and the body of an HTTP request.
    pub fn attach_to(self, request: RequestBuilder) -> RequestBuilder {
        request
            .header("webhook-id", self.id)
            .header("webhook-timestamp", self.timestamp_s)
            .header("webhook-signature", self.signature)
            .body(self.body)
    }
}

/// A signing secret. Its text is `whsec_`, then base64.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Secret(Vec<u8>);

impl Secret {
    /// A random secret of 32 bytes.
    #[must_use]
    pub fn generate() -> Self {
        Self(rand::random::<[u8; 32]>().to_vec())
    }

    /// The header `webhook-signature` of a request with this id, Unix time and body.
    #[must_use]
    pub fn sign(&self, id: &str, timestamp_s: u64, body: &[u8]) -> String {
        let mut mac = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, &self.0));
        mac.update(format!("{id}.{timestamp_s}.").as_bytes());
        mac.update(body);
        format!("v1,{}", STANDARD.encode(mac.sign()))
    }
}

impl FromStr for Secret {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bytes = text.strip_prefix(SECRET_PREFIX).and_then(|base64| STANDARD.decode(base64).ok());
        bytes.filter(|bytes| SECRET_BYTES.contains(&bytes.len())).map(Self).ok_or(
            "a secret is whsec_ and 24 to 64 bytes in base64, such as the output of: echo whsec_$(openssl rand -base64 32)",
        )
    }
}

impl TryFrom<String> for Secret {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<Secret> for String {
    fn from(secret: Secret) -> Self {
        format!("{SECRET_PREFIX}{}", STANDARD.encode(secret.0))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}
