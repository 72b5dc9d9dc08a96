//! Providers of tokens: OpenID Connect, or OAuth 2.0 with access tokens that are JWTs. Their keys are fetched, and their claims mean
//! here what the rules of the configuration say.

use std::fmt;
use std::sync::Arc;

use jsonwebtoken::Header;
use roomkeeper_types::{Token, UserId};
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

use crate::published::is_safe_url;
use crate::rule::{Rule, SCOPES_MAX, texts};
use crate::verifier::open;
use crate::{Claims, Metadata, PublishedKeys, Role, RuleConfig, Scope, Texts, Unverified, audience};

/// A provider as the configuration has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProviderConfig {
    /// What people here call it, 1 to 32 of `a-z 0-9 -`. Its users' names begin with it: `corp.ann`.
    pub name: String,
    /// Its name in tokens (`iss`), below which it publishes what it is: `https://login.example/realms/corp`.
    pub url: String,
    /// What tokens must name as their audience (`aud`), one of these. Without any: the clients below, as ID tokens do.
    #[serde(default)]
    pub audience: Texts,
    /// The clients of the operator's other applications. Unlike a name in `audience`, none of them is taken for an API.
    #[serde(default)]
    pub clients: Texts,
    /// The client of the console, and of `roomkeeper login` unless that has its own.
    pub client_id: Option<String>,
    /// Where that client's secret is, if it has one. [`Provider::with_secrets`] reads it.
    pub client_secret: Option<String>,
    /// The client of `roomkeeper login`, where the provider wants another one for devices.
    pub device_client_id: Option<String>,
    /// Where that client's secret is, if it has one.
    pub device_client_secret: Option<String>,
    /// What they ask for.
    #[serde(default = "default_scope")]
    pub scope: String,
    /// The claim that names a user, or several of which the first present one counts: `uid or sub`. It must never change hands.
    #[serde(default = "default_user")]
    pub user: String,
    /// Whether its users' names are the claim alone, `ann`. At most one provider may have such names.
    #[serde(default)]
    pub plain_names: bool,
    /// What its tokens allow. Without rules: only their users' own rooms.
    #[serde(default)]
    pub rules: Vec<RuleConfig>,
}

fn default_scope() -> String {
    "openid".to_owned()
}

fn default_user() -> String {
    "sub".to_owned()
}

/// A provider that cannot be used as it is configured. The text names it, and the rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ProviderError(pub(crate) String);

/// A provider whose tokens are accepted, once its keys are here. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Provider {
    config: Arc<ProviderConfig>,
    rules: Arc<[Rule]>,
    /// `None`: it has not answered yet.
    keys: Option<PublishedKeys>,
    /// The OAuth client of browsers, and that of devices if they have their own.
    clients: Arc<[Client]>,
}

/// A client of a provider, as which people sign in.
#[derive(Debug, Clone)]
pub struct Client {
    /// How the provider knows it.
    pub id: String,
    /// What it proves itself with, if it has to.
    pub secret: Option<Token>,
}

/// What a rule makes of a token.
#[derive(Debug, Clone, PartialEq)]
pub struct RuleVerdict {
    /// Why it does not apply, if it does not.
    pub obstacle: Option<String>,
    /// What it grants.
    pub scopes: Vec<Scope>,
    /// What it grants with the cluster itself.
    pub role: Option<Role>,
}

impl Provider {
    /// Reads a provider's configuration.
    ///
    /// # Errors
    /// Something in it makes no sense.
    pub fn new(config: ProviderConfig) -> Result<Self, ProviderError> {
        let wrong = |why: String| ProviderError(format!("{}: {why}", config.name));
        let is_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if !(1..=32).contains(&config.name.len()) || !config.name.chars().all(is_name) {
            return Err(wrong("name: expected 1 to 32 of a-z 0-9 -".to_owned()));
        }
        if !is_safe_url(&config.url) {
            return Err(wrong(format!(
                "url: \"{}\": expected https://… (http:// on this machine only)",
                config.url
            )));
        }
        if config.audience.0.is_empty() && config.clients.0.is_empty() && config.client_id.is_none() {
            let why = "expected audience or client_id: tokens for other services are not for this cluster";
            return Err(wrong(why.to_owned()));
        }
        for (name, value, needed, id) in [
            ("client_secret", &config.client_secret, "client_id", &config.client_id),
            ("device_client_id", &config.device_client_id, "client_id", &config.client_id),
            (
                "device_client_secret",
                &config.device_client_secret,
                "device_client_id",
                &config.device_client_id,
            ),
        ] {
            if value.is_some() && id.is_none() {
                return Err(wrong(format!("{name}: expected {needed} beside it")));
            }
        }
        let read = |(at, rule): (usize, &RuleConfig)| {
            Rule::new(rule).map_err(|why| wrong(format!("rule {}: {why}", at + 1)))
        };
        let rules = config.rules.iter().enumerate().map(read).collect::<Result<_, _>>()?;
        let ids = [&config.client_id, &config.device_client_id].into_iter().flatten();
        let clients = ids.map(|id| Client { id: id.clone(), secret: None }).collect();
        Ok(Self { config: Arc::new(config), rules, keys: None, clients })
    }

    /// Adds the secrets of the provider's clients. `read` finds a secret at the place that the configuration names.
    ///
    /// # Errors
    /// A secret is not there, or empty.
    pub fn with_secrets(self, read: impl Fn(&str) -> Result<String, String>) -> Result<Self, ProviderError> {
        let ProviderConfig { name, client_secret, device_client_secret, .. } = self.config();
        let places = [("client_secret", client_secret), ("device_client_secret", device_client_secret)];
        let mut clients = self.clients.to_vec();
        for (client, (key, place)) in clients.iter_mut().zip(places) {
            let Some(place) = place else { continue };
            let secret = match read(place) {
                Ok(text) if text.trim().is_empty() => Err("it is empty".to_owned()),
                read => read,
            };
            let secret = secret.map_err(|why| ProviderError(format!("{name}: {key}: {why}")))?;
            client.secret = Some(secret.trim().into());
        }
        Ok(Self { clients: clients.into(), ..self })
    }

    /// Its configuration.
    #[must_use]
    pub fn config(&self) -> &ProviderConfig {
        &self.config
    }

    /// The client of the console. `None`: people cannot sign in there.
    #[must_use]
    pub fn browser_client(&self) -> Option<&Client> {
        self.clients.first()
    }

    /// The client of the command line.
    #[must_use]
    pub fn device_client(&self) -> Option<&Client> {
        self.clients.last()
    }

    /// Whether the provider gives tokens for a code only to those who began the sign-in (PKCE, RFC 7636). Every provider does for clients
    /// without a secret. For the others, some refuse the parameters of PKCE, and do not list it.
    #[must_use]
    pub fn has_pkce(&self, metadata: &Metadata) -> bool {
        let has_secret = self.browser_client().is_some_and(|client| client.secret.is_some());
        let methods = &metadata.code_challenge_methods_supported;
        !has_secret || methods.iter().flatten().any(|method| method == "S256")
    }

    /// Whether the console and the command line send its ID tokens, not its access tokens: those are for others where no other
    /// audience than the client is configured.
    #[must_use]
    pub fn wants_id_tokens(&self) -> bool {
        let audience = &self.config.audience.0;
        audience.is_empty() || self.config.client_id.as_ref().is_some_and(|client| audience.contains(client))
    }

    /// What is likely to be unsafe in its configuration, for operators.
    #[must_use]
    pub fn warning(&self) -> Option<&'static str> {
        let ProviderConfig { url, audience, user, .. } = self.config();
        let is_api = |name: &String| self.clients.iter().all(|client| client.id != *name);
        (url.contains(".okta") && user == "sub" && audience.0.iter().any(is_api)).then_some(
            "in Okta's access tokens, sub is the login name, which can pass to another person: set user = \"uid or sub\"",
        )
    }

    /// A copy of the provider with the keys that it publishes now.
    pub(crate) fn with_keys(&self, keys: PublishedKeys) -> Self {
        Self { keys: Some(keys), ..self.clone() }
    }

    /// Whether it has published a key of this name.
    pub(crate) fn has_key(&self, id: &str) -> bool {
        self.keys.as_ref().is_some_and(|keys| keys.get(id).is_some())
    }

    /// Whether tokens that name this issuer are its own. Google's may lack the scheme.
    pub(crate) fn is_called(&self, issuer: &str) -> bool {
        let url = self.config.url.as_str();
        url == issuer || url.strip_prefix("https://") == Some(issuer)
    }

    /// Whether its users' names begin like this one.
    pub(crate) fn owns_name(&self, user: &str) -> bool {
        !self.config.plain_names
            && user.strip_prefix(self.config.name.as_str()).is_some_and(|rest| rest.starts_with('.'))
    }

    /// What a token of it says. Times are not looked at.
    pub(crate) fn open(&self, token: &str, header: &Header) -> Result<Claims, Unverified> {
        let id = header.kid.as_deref().ok_or(Unverified::NoKey)?;
        let keys = self.keys.as_ref().ok_or(Unverified::KeysAway)?;
        let key = keys.get(id).ok_or(Unverified::UnknownKey)?;
        let Said(claims) = open(token, header, key)?;
        self.translate(claims)
    }

    /// What a token with these claims means here.
    ///
    /// # Errors
    /// It is not for this cluster, names no user, or would allow more than a token can.
    pub fn translate(&self, said: Map<String, Value>) -> Result<Claims, Unverified> {
        // A message about a user, such as that they have signed out (RFC 8417), is signed and addressed like an ID token.
        if said.contains_key("events") {
            return Err(Unverified::Kind);
        }
        let user = self.user(&said)?;
        let applying = self.rules.iter().filter(|rule| rule.obstacle(&said).is_none());
        let (mut scopes, mut role) = (Vec::new(), None);
        for rule in applying {
            scopes.extend(rule.scopes(&said));
            role = role.max(rule.role);
        }
        if scopes.len() > SCOPES_MAX {
            return Err(Unverified::TooManyScopes);
        }
        let is_for_us = audience::check(&self.config, &said).is_ok();
        let claims = standard_claims(said, &user).map_err(|_| Unverified::Claims)?;
        if !is_for_us {
            return Err(Unverified::Audience);
        }
        Ok(Claims { scopes, cluster_role: role, ..claims })
    }

    /// Which of these claims is at fault in a token that was refused for that reason.
    pub(crate) fn fault(&self, said: Map<String, Value>, why: Unverified) -> Option<String> {
        let claim = &self.config.user;
        match (why, self.user(&said)) {
            (Unverified::Audience, _) => audience::check(&self.config, &said).err(),
            (Unverified::Claims, Ok(user)) => standard_claims(said, &user).err(),
            (Unverified::Claims | Unverified::User, _) => {
                Some(format!("{claim} is {:?}", texts(&said, claim)))
            }
            _ => None,
        }
    }

    fn user(&self, said: &Map<String, Value>) -> Result<UserId, Unverified> {
        let texts = texts(said, &self.config.user);
        let [name] = texts.as_slice() else { return Err(Unverified::User) };
        let name =
            if self.config.plain_names { name.to_string() } else { format!("{}.{name}", self.config.name) };
        name.parse().map_err(|_| Unverified::User)
    }

    /// What each rule makes of these claims, in their order. For people.
    #[must_use]
    pub fn explain(&self, said: &Map<String, Value>) -> Vec<RuleVerdict> {
        let judge = |rule: &Rule| match rule.obstacle(said) {
            Some((claim, wanted)) => {
                let (found, wanted) = (texts(said, claim).join(", "), wanted.0.join(" or "));
                let found = if found.is_empty() { "missing".to_owned() } else { found };
                let found = if claim == "email" && said.contains_key(claim) {
                    "not verified".to_owned()
                } else {
                    found
                };
                let obstacle = Some(format!("{claim} is {found}, expected {wanted}"));
                RuleVerdict { obstacle, scopes: Vec::new(), role: None }
            }
            None => RuleVerdict { obstacle: None, scopes: rule.scopes(said), role: rule.role },
        };
        self.rules.iter().map(judge).collect()
    }
}

/// The claims of a provider's token that mean the same here, for this user.
fn standard_claims(mut said: Map<String, Value>, user: &UserId) -> Result<Claims, String> {
    // What these mean here is for the rules to say.
    for ours in ["scopes", "cluster_role"] {
        said.remove(ours);
    }
    said.insert("sub".to_owned(), user.as_str().into());
    Claims::read(said)
}

/// All claims of a token, each of them once.
struct Said(Map<String, Value>);

impl<'de> Deserialize<'de> for Said {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Once;

        impl<'de> Visitor<'de> for Once {
            type Value = Said;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("claims")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Said, A::Error> {
                let mut claims = Map::new();
                while let Some((name, value)) = entries.next_entry::<String, Value>()? {
                    if claims.insert(name, value).is_some() {
                        return Err(serde::de::Error::custom("a claim is given twice"));
                    }
                }
                Ok(Said(claims))
            }
        }

        deserializer.deserialize_map(Once)
    }
}
