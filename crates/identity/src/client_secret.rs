//! How a client's secret is sent to a provider (RFC 6749, section 2.3.1).

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value};

/// The field of a form that a [`Fetch`](super::Fetch) sends as the header of this name, not in the body.
pub const AUTHORIZATION_FIELD: &str = "Authorization";

/// Where the secret goes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum SecretMethod {
    /// In the form: `client_secret_post`. Some providers that list no methods, such as LinkedIn, take only this one.
    #[default]
    Post,
    /// In the header `Authorization`: `client_secret_basic`.
    Basic,
}

impl SecretMethod {
    /// The method to try first, by a provider's discovery document.
    pub(super) fn listed_in(document: &[u8]) -> Self {
        let document: Value = serde_json::from_slice(document).unwrap_or_default();
        let methods = document["token_endpoint_auth_methods_supported"].as_array();
        let lists = |name: &str| methods.is_some_and(|methods| methods.iter().any(|method| method == name));
        if lists("client_secret_basic") && !lists("client_secret_post") { Self::Basic } else { Self::Post }
    }

    pub(super) fn other(self) -> Self {
        match self {
            Self::Post => Self::Basic,
            Self::Basic => Self::Post,
        }
    }

    /// The form with the client's credentials.
    pub(super) fn add(self, mut form: Map<String, Value>, id: &str, secret: &str) -> Map<String, Value> {
        match self {
            Self::Post => {
                form.insert("client_id".to_owned(), id.into());
                form.insert("client_secret".to_owned(), secret.into());
            }
            // Okta refuses a request for tokens that has the id in the form as well.
            Self::Basic => {
                let encode =
                    |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
                let pair = STANDARD.encode(format!("{}:{}", encode(id), encode(secret)));
                form.insert(AUTHORIZATION_FIELD.to_owned(), format!("Basic {pair}").into());
            }
        }
        form
    }
}

/// Whether a provider's answer may mean that it expects the other method. It has not used up the code then.
pub(super) fn refuses_client(answer: &[u8]) -> bool {
    // Some send a 401 without JSON.
    let Ok(answer) = serde_json::from_slice::<Value>(answer) else { return true };
    matches!(answer["error"].as_str(), Some("invalid_client" | "unauthorized_client" | "invalid_request"))
}
