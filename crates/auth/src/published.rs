//! A provider's discovery document and signing keys.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::jwk::Jwk;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::VerifyingKey;

/// What a provider says of itself (OpenID Connect Discovery 1.0, section 3), as far as it is needed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metadata {
    /// Its name in tokens.
    pub issuer: String,
    /// Where its keys are.
    pub jwks_uri: String,
    /// Where browsers go to sign in.
    pub authorization_endpoint: Option<String>,
    /// Where tokens are had for codes.
    pub token_endpoint: Option<String>,
    /// Where programs without a browser begin (RFC 8628).
    pub device_authorization_endpoint: Option<String>,
    /// How codes can be bound to the sign-in that they are for (RFC 8414, section 2).
    #[serde(skip_serializing)]
    pub code_challenge_methods_supported: Option<Vec<String>>,
}

/// Why something that a provider publishes is not used. For its operators.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PublishedError(String);

impl Metadata {
    /// Where the provider of that name publishes it.
    #[must_use]
    pub fn url(issuer: &str) -> String {
        format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'))
    }

    /// Reads what the provider of that name has published.
    ///
    /// # Errors
    /// It is unreadable, another provider's, or sends its users where others can listen.
    pub fn read(text: &[u8], issuer: &str) -> Result<Self, PublishedError> {
        let error = |why: String| PublishedError(format!("{}: {why}", Self::url(issuer)));
        let metadata: Self = serde_json::from_slice(text).map_err(|why| error(why.to_string()))?;
        if metadata.issuer != issuer {
            let named = &metadata.issuer;
            return Err(error(format!(
                "it calls itself \"{named}\", not \"{issuer}\": configure that as its url"
            )));
        }
        let Self { jwks_uri, authorization_endpoint, token_endpoint, device_authorization_endpoint, .. } =
            &metadata;
        let endpoints =
            [authorization_endpoint, token_endpoint, device_authorization_endpoint].into_iter().flatten();
        let unsafe_url = endpoints.chain([jwks_uri]).find(|url| !is_safe_url(url)).cloned();
        match unsafe_url {
            Some(url) => Err(error(format!("expected https:// in \"{url}\""))),
            None => Ok(metadata),
        }
    }
}

/// Whether this URL is safe from eavesdropping and impersonation: it is encrypted, or on this machine.
pub(crate) fn is_safe_url(url: &str) -> bool {
    if let Some(rest) = url.strip_prefix("http://") {
        let host = rest.split(['/', '?', '#']).next().unwrap_or_default();
        let name = match host.strip_prefix("[::1]") {
            Some(port) => return port.is_empty() || port.starts_with(':'),
            None => host.split(':').next().unwrap_or_default(),
        };
        return !host.contains('@') && matches!(name, "localhost" | "127.0.0.1");
    }
    url.strip_prefix("https://").is_some_and(|rest| !rest.is_empty() && !rest.starts_with('/'))
}

/// The keys that a provider publishes, by their ids. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct PublishedKeys(Arc<BTreeMap<String, VerifyingKey>>);

impl PublishedKeys {
    /// Reads a set of keys (RFC 7517, section 5). Those for other purposes and algorithms are left out, and so are those
    /// without an id: tokens must name theirs. None may be left: a provider can withdraw all its keys.
    ///
    /// # Errors
    /// It is no set of keys.
    pub fn read(text: &[u8]) -> Result<Self, PublishedError> {
        #[derive(Deserialize)]
        struct Set {
            /// Required. Go writes an empty list as `null`.
            #[serde(deserialize_with = "Option::deserialize")]
            keys: Option<Vec<Value>>,
        }
        let set: Set = serde_json::from_slice(text)
            .map_err(|error| PublishedError(format!("its keys are unreadable: {error}")))?;
        // One at a time: a key of a kind that is not known yet does not spoil the others.
        let keys = set.keys.into_iter().flatten().filter_map(|mut key| {
            normalize(&mut key)?;
            let key: Jwk = serde_json::from_value(key).ok()?;
            Some((key.common.key_id.clone()?, VerifyingKey::of_jwk(&key)?))
        });
        Ok(Self(Arc::new(keys.collect())))
    }

    pub(crate) fn get(&self, id: &str) -> Option<&VerifyingKey> {
        self.0.get(id)
    }

    /// Whether no token can be checked with them.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Bytes of a coordinate on the curve P-256.
const COORDINATE_BYTES: usize = 32;

/// Rewrites a key's numbers as RFC 7518 demands. Providers also use padding and the standard alphabet of base64, and add or drop
/// leading zeros. `None`: a number is no base64.
fn normalize(key: &mut Value) -> Option<()> {
    let kind = key["kty"].as_str()?.to_owned();
    for name in ["n", "e", "x", "y"] {
        let Some(Value::String(text)) = key.get_mut(name) else { continue };
        let bytes =
            URL_SAFE_NO_PAD.decode(text.trim_end_matches('=').replace('+', "-").replace('/', "_")).ok()?;
        let digits = &bytes[bytes.iter().take_while(|byte| **byte == 0).count()..];
        *text = URL_SAFE_NO_PAD.encode(match kind.as_str() {
            "RSA" => digits.to_vec(),
            "EC" => [&vec![0; COORDINATE_BYTES.saturating_sub(digits.len())], digits].concat(),
            _ => bytes,
        });
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(metadata: &Value) -> Result<Metadata, PublishedError> {
        Metadata::read(metadata.to_string().as_bytes(), "https://id.example/realm/")
    }

    #[test]
    fn metadata_is_taken_of_the_right_provider_with_safe_endpoints_only() {
        assert_eq!(Metadata::url("https://a.example/"), "https://a.example/.well-known/openid-configuration");
        let usual = json!({
            "issuer": "https://id.example/realm/", "jwks_uri": "https://keys.example/jwks", "scopes_supported": ["openid"],
            "token_endpoint": "https://id.example/token",
        });
        assert_eq!(read(&usual).unwrap().token_endpoint.as_deref(), Some("https://id.example/token"));
        for (name, wrong) in [
            ("issuer", "https://id.example/realm"),
            ("jwks_uri", "http://keys.example/jwks"),
            ("token_endpoint", "javascript:alert(1)"),
            ("authorization_endpoint", "http://localhost@evil.example/"),
        ] {
            let mut changed = usual.clone();
            changed[name] = wrong.into();
            let error = read(&changed).unwrap_err().to_string();
            assert!(error.contains(wrong) && error.contains("/realm/.well-known/"), "{error}");
        }
    }

    #[test]
    fn url_is_safe_if_it_is_encrypted_or_of_this_machine() {
        for url in [
            "https://a.example",
            "http://localhost",
            "http://localhost:80/a@b",
            "http://127.0.0.1:1/",
            "http://[::1]:1",
        ] {
            assert!(is_safe_url(url), "{url}");
        }
        for url in [
            "",
            "a.example",
            "https://",
            "https:///a",
            "http://a.example",
            "http://localhost.evil.example",
            "http://127.0.0.1@evil.example",
            "http://localhost:x@evil.example/",
            "http://[::1]evil.example",
            "ftp://localhost",
        ] {
            assert!(!is_safe_url(url), "{url}");
        }
    }

    #[test]
    fn unusable_keys_are_left_out() {
        let secret = json!({ "kty": "oct", "kid": "a", "alg": "HS256", "k": "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY" });
        let ed =
            json!({ "kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo" });
        let with = |key: &Value, more: Value| {
            let mut key = key.clone();
            key.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            PublishedKeys::read(json!({ "keys": [{ "kty": "new" }, key] }).to_string().as_bytes())
        };
        assert!(with(&ed, json!({ "kid": "a", "use": "sig", "alg": "EdDSA" })).unwrap().get("a").is_some());
        for (key, more) in [
            (&secret, json!({})),
            (&ed, json!({})),
            (&ed, json!({ "kid": "a", "use": "enc" })),
            (&ed, json!({ "kid": "a", "alg": "ES256" })),
            (&ed, json!({ "kid": "a", "x": "AAAA" })),
            (&ed, json!({ "kid": "a", "crv": "X25519" })),
        ] {
            assert!(with(key, more.clone()).unwrap().is_empty(), "{key} {more}");
        }
        for no_set in ["<html>", "{}", r#"{"error": "busy"}"#] {
            assert!(PublishedKeys::read(no_set.as_bytes()).is_err(), "{no_set}");
        }
    }
}
