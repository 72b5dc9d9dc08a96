//! Signing in at a provider through this node (RFC 6749, 7636 and 8628). The node adds the secret that some providers want of a client, so
//! that browsers and terminals need none.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use roomkeeper_auth::{Client, Metadata, Peek, Provider};
use roomkeeper_protocol::{Error, ErrorCode};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use sha2::{Digest, Sha256};

use super::access::Access;
use super::client_secret::refuses_client;
use super::tokens::Tokens;

/// How people sign in at a provider: what the console and `roomkeeper login` need to know.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct SignIn {
    name: String,
    client_id: String,
    scope: String,
    /// Which of the tokens that they get they send: `id_token` or `access_token`.
    token: &'static str,
    /// Whether the hash of a code's verifier goes to the provider as `code_challenge`. Otherwise as `nonce`, which this node checks.
    pkce: bool,
    #[serde(flatten)]
    metadata: Metadata,
}

/// An OAuth grant, with the fields of RFC 6749, 7636 and 8628. Other kinds are not passed on: `client_credentials`, for example, takes only
/// the client's secret.
#[derive(Serialize, Deserialize)]
#[serde(tag = "grant_type", rename_all = "snake_case")]
#[expect(missing_docs, reason = "the RFCs define the variants and their fields")]
pub enum Grant {
    AuthorizationCode {
        code: String,
        redirect_uri: String,
        code_verifier: String,
    },
    RefreshToken {
        refresh_token: String,
    },
    #[serde(rename = "urn:ietf:params:oauth:grant-type:device_code")]
    DeviceCode {
        device_code: String,
    },
}

/// What a provider answers. With `error` it refuses (RFC 6749, section 5.2).
pub type ProviderResponse = Map<String, Value>;

impl Access {
    /// How to sign in at each provider that has a client for it, and answers.
    pub async fn sign_ins(&self) -> Vec<SignIn> {
        let Some(tokens) = self.tokens() else { return Vec::new() };
        let mut known = Vec::new();
        for (at, provider) in tokens.verifier().providers().iter().enumerate() {
            let config = provider.config();
            let Some(client) = provider.browser_client() else { continue };
            let Some(metadata) = tokens.metadata(at).await else { continue };
            known.push(SignIn {
                name: config.name.clone(),
                client_id: client.id.clone(),
                scope: config.scope.clone(),
                token: if provider.wants_id_tokens() { "id_token" } else { "access_token" },
                pkce: provider.has_pkce(&metadata),
                metadata,
            });
        }
        known
    }

    /// Asks a provider for tokens, as one of its clients.
    ///
    /// # Errors
    /// `not_found`: sign-in is not configured for this provider; `bad_request`: not with this grant; `unavailable`: the provider does not
    /// answer.
    pub async fn get_tokens(
        &self,
        provider: &str,
        client: ClientChoice,
        grant: &Grant,
    ) -> Result<ProviderResponse, Error> {
        let asker = AsClient::find(self, provider, client).await?;
        let mut form = match serde_json::to_value(grant) {
            Ok(Value::Object(form)) => form,
            _ => return Err(Error::new(ErrorCode::Internal, "the server could not write its request")),
        };
        let mut expected = None;
        if let Grant::AuthorizationCode { code_verifier, .. } = grant
            && !asker.provider.has_pkce(&asker.metadata)
        {
            form.remove("code_verifier");
            expected = Some(URL_SAFE_NO_PAD.encode(Sha256::digest(code_verifier)));
        }
        let answer = asker.ask(asker.metadata.token_endpoint.as_ref(), form).await?;
        let id_token = answer.get("id_token").and_then(Value::as_str);
        // Some providers, such as LinkedIn, ignore the nonce.
        let nonce = id_token.and_then(|token| Peek::at(token).ok()?.claims.remove("nonce"));
        if expected.zip(nonce).is_some_and(|(expected, nonce)| nonce != expected) {
            let refusal =
                [("error", "invalid_grant"), ("error_description", "the code is for another sign-in")];
            return Ok(refusal.map(|(name, text)| (name.to_owned(), text.into())).into_iter().collect());
        }
        Ok(answer)
    }

    /// Begins to sign in a program without a browser, whose user confirms it on another device.
    ///
    /// # Errors
    /// As [`Access::get_tokens`].
    pub async fn begin_device(&self, provider: &str) -> Result<ProviderResponse, Error> {
        let asker = AsClient::find(self, provider, Provider::device_client).await?;
        // Some providers want the id here even if the header has it.
        let form = [("client_id", &asker.client.id), ("scope", &asker.provider.config().scope)];
        let form = form.into_iter().map(|(name, text)| (name.to_owned(), text.as_str().into())).collect();
        asker.ask(asker.metadata.device_authorization_endpoint.as_ref(), form).await
    }
}

/// Chooses one of a provider's clients.
pub type ClientChoice = fn(&Provider) -> Option<&Client>;

/// Asks a provider as one of its clients.
struct AsClient<'t> {
    tokens: &'t Tokens,
    /// The provider's index in the verifier.
    at: usize,
    provider: Provider,
    metadata: Metadata,
    client: Client,
}

impl<'t> AsClient<'t> {
    async fn find(access: &'t Access, name: &str, client: ClientChoice) -> Result<Self, Error> {
        let unknown = || Error::new(ErrorCode::NotFound, "GET /v1/sign-in lists no such provider");
        let tokens = access.tokens().ok_or_else(unknown)?;
        let verifier = tokens.verifier();
        let mut providers = verifier.providers().iter().enumerate();
        let (at, provider) =
            providers.find(|(_, provider)| provider.config().name == name).ok_or_else(unknown)?;
        let client = client(provider).cloned().ok_or_else(unknown)?;
        let metadata = tokens.metadata(at).await.ok_or_else(|| silent(name, "it has not answered yet"))?;
        Ok(Self { tokens, at, provider: provider.clone(), metadata, client })
    }

    /// Sends a form as the client.
    async fn ask(
        &self,
        endpoint: Option<&String>,
        form: Map<String, Value>,
    ) -> Result<ProviderResponse, Error> {
        let name = &self.provider.config().name;
        let endpoint =
            endpoint.ok_or_else(|| Error::bad_request(format!("{name} offers no such sign-in")))?;
        let answer = self.send(endpoint, form).await.map_err(|why| silent(name, &why))?;
        let answer: ProviderResponse = serde_json::from_slice(&answer)
            .map_err(|_| silent(name, &format!("{endpoint}: its answer is no JSON")))?;
        let known = ["error", "access_token", "id_token", "device_code"];
        if !known.iter().any(|name| answer.contains_key(*name)) {
            return Err(silent(name, &format!("{endpoint}: its answer has neither tokens nor an error")));
        }
        Ok(answer)
    }

    /// Adds the client's credentials. A provider that lists both methods for secrets may still accept only the one that the client was
    /// registered with, so the other one is tried after a refusal.
    async fn send(&self, endpoint: &str, mut form: Map<String, Value>) -> Result<Vec<u8>, String> {
        let (fetch, id) = (self.tokens.fetch(), self.client.id.as_str());
        let Some(secret) = &self.client.secret else {
            form.insert("client_id".to_owned(), id.into());
            return fetch(endpoint.to_owned(), Some(form)).await;
        };
        let method = self.tokens.secret_method(self.at, id);
        let first = fetch(endpoint.to_owned(), Some(method.add(form.clone(), id, secret.secret()))).await?;
        if !refuses_client(&first) {
            return Ok(first);
        }
        let second = fetch(endpoint.to_owned(), Some(method.other().add(form, id, secret.secret()))).await?;
        if refuses_client(&second) {
            return Ok(first);
        }
        self.tokens.learn_secret_method(self.at, id, method.other());
        Ok(second)
    }
}

fn silent(provider: &str, why: &str) -> Error {
    Error::new(ErrorCode::Unavailable, format!("{provider} cannot be asked: {why}"))
}
