//! Verifies tokens and derives identities from them.

use std::collections::{BTreeMap, BTreeSet};

use jsonwebtoken::dangerous::insecure_decode_claims;
use jsonwebtoken::{Header, Validation, decode, decode_header};
use roomkeeper_types::Timestamp;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::claims::millis;
use crate::revocation::OWN_KEYS;
use crate::rule::SCOPES_MAX;
use crate::{
    Algorithm, Claims, Fingerprint, Identity, KeyId, KeyRing, Peek, Provider, ProviderError, PublishedKeys,
    RingKey, TokenRef, VerifyingKey,
};

/// Longest token by a configured key, in bytes. Its scopes have to fit into a relay's voucher.
const TOKEN_BYTES_MAX: usize = 8 << 10;
/// Longest token of a provider. Entra lists up to 200 groups, which take about 12 KiB.
const PROVIDER_TOKEN_BYTES_MAX: usize = 16 << 10;
/// Longest description of a claim at fault, which may quote the token.
const FAULT_BYTES_MAX: usize = 300;
/// How far an issuer's clock may be ahead of ours. Expiry is exact.
const LEEWAY_MS: u64 = 10_000;
/// No token is meant to last longer than this, in seconds since 1970: the year 5138. Milliseconds of today are above it.
pub(crate) const SECONDS_MAX: u64 = 100_000_000_000;
/// Kinds of tokens that are meant for us; one that does not say is taken.
const KINDS: [&str; 4] = ["JWT", "at+jwt", "application/jwt", "application/at+jwt"];

/// Checks tokens: those that name a provider as their issuer by that provider's keys, all others by the configured keys.
#[derive(Debug, Clone)]
pub struct Verifier {
    keys: BTreeMap<KeyId, VerifyingKey>,
    /// Keys that a reload has removed, or the cluster has retired. A key that was never here may be one that only other nodes have loaded yet.
    removed: BTreeSet<KeyId>,
    issuer: Option<String>,
    audience: Option<String>,
    providers: Vec<Provider>,
}

/// Two keys have the same id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("two keys have the id {0}")]
pub struct SameId(pub KeyId);

/// A token that is not valid. All that a client is told: the reason is for operators and issuers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the token is not valid")]
pub struct Invalid(#[from] pub Unverified);

/// Why a token is not valid. Has nothing of the token in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unverified {
    /// It is too long to be one of ours.
    #[error("it is longer than {TOKEN_BYTES_MAX} bytes, or {PROVIDER_TOKEN_BYTES_MAX} for a provider's")]
    TooLong,
    /// It is not three parts of base64url between dots, or its header is invalid.
    #[error("it is not a signed JWT")]
    NoJwt,
    /// It is of another kind (`typ`).
    #[error("its type (typ) is not accepted")]
    Kind,
    /// It brings a key, or says where to get one (`jku`, `jwk`, `x5u`, `x5c`), or asks for an extension (`crit`).
    #[error("its header has jku, jwk, x5u, x5c or crit")]
    Header,
    /// It names no key.
    #[error("it names no key (kid)")]
    NoKey,
    /// It names a key that is not configured.
    #[error("it names a key (kid) that is not configured, or that its provider does not publish")]
    UnknownKey,
    /// The keys of its provider could not be fetched yet.
    #[error("the keys of its provider could not be fetched yet")]
    KeysAway,
    /// Its algorithm is not the key's.
    #[error("its algorithm (alg) does not match the key")]
    Algorithm,
    /// Its signature is not by the key.
    #[error("its signature does not match the key")]
    Signature,
    /// A claim is missing, of another type, out of range, or given twice.
    #[error("a claim is missing or malformed")]
    Claims,
    /// Its times are in milliseconds, as JavaScript's `Date.now()` has them.
    #[error(
        "exp or nbf is in milliseconds, expected seconds since 1970 (in JavaScript: Math.floor(Date.now() / 1000))"
    )]
    Milliseconds,
    /// It has run out.
    #[error("it has expired (exp)")]
    Expired,
    /// An operator has revoked it.
    #[error("it was revoked: ask for a new one")]
    Revoked,
    /// It is not valid yet.
    #[error("it is not valid yet (nbf)")]
    NotYet,
    /// It is by another issuer, or does not say by whom.
    #[error("it is from another issuer (iss)")]
    Issuer,
    /// It is for another audience.
    #[error("it is for another audience (aud)")]
    Audience,
    /// The claim that names a user of its provider is missing, has several texts or one that is no name, or a name that begins as
    /// those of another provider's users do.
    #[error("the claim that names its user is missing or unusable, or names another provider's user")]
    User,
    /// The rules for its provider would allow it too many patterns of rooms.
    #[error(
        "the rules for its provider grant it more than {SCOPES_MAX} patterns of rooms: use fewer patterns, with *"
    )]
    TooManyScopes,
}

impl Verifier {
    /// Checks tokens with these keys. Where an issuer or an audience is given, tokens have to name it.
    ///
    /// # Errors
    /// Two keys have the same id.
    pub fn new(
        keys: impl IntoIterator<Item = (KeyId, VerifyingKey)>,
        issuer: Option<String>,
        audience: Option<String>,
    ) -> Result<Self, SameId> {
        let mut by_id = BTreeMap::new();
        for (id, key) in keys {
            if by_id.contains_key(&id) {
                return Err(SameId(id));
            }
            by_id.insert(id, key);
        }
        Ok(Self { keys: by_id, removed: BTreeSet::new(), issuer, audience, providers: Vec::new() })
    }

    /// Accepts tokens of these providers too.
    ///
    /// # Errors
    /// Two of them have the same name or URL, or could both speak for the same users.
    pub fn with_providers(self, providers: Vec<Provider>) -> Result<Self, ProviderError> {
        for (at, one) in providers.iter().enumerate() {
            let one = one.config();
            for other in providers[..at].iter().map(Provider::config) {
                let same = if one.name == other.name {
                    "the same name"
                } else if one.url == other.url {
                    "the same url"
                } else if one.plain_names && other.plain_names {
                    "plain_names: their users would be indistinguishable"
                } else {
                    continue;
                };
                return Err(ProviderError(format!("{} and {} have {same}", other.name, one.name)));
            }
        }
        Ok(Self { providers, ..self })
    }

    /// The providers whose tokens are accepted.
    #[must_use]
    pub fn providers(&self) -> &[Provider] {
        &self.providers
    }

    /// A copy of the verifier with the keys that the provider at this index publishes now.
    #[must_use]
    pub fn with_keys(&self, provider: usize, keys: PublishedKeys) -> Self {
        let mut changed = self.clone();
        if let Some(provider) = changed.providers.get_mut(provider) {
            *provider = provider.with_keys(keys);
        }
        changed
    }

    /// A copy of the verifier with the configured keys, the issuer and the audience of `newer`.
    #[must_use]
    pub fn with_configured_keys_of(&self, newer: Self) -> Self {
        let known = self.keys.keys().chain(&self.removed).chain(&newer.removed);
        let removed = known.filter(|id| !newer.keys.contains_key(*id)).cloned().collect();
        Self { removed, providers: self.providers.clone(), ..newer }
    }

    /// The configured keys, as a ring records them.
    #[must_use]
    pub fn configured_keys(&self) -> Vec<RingKey> {
        self.keys.iter().map(|(id, key)| RingKey::configured(id.clone(), Fingerprint::of(key))).collect()
    }

    /// A copy of the verifier without the keys that the ring retires, and with those that it adds under a free id.
    #[must_use]
    pub fn with_ring(&self, ring: &KeyRing) -> Self {
        let mut changed = self.clone();
        changed.keys.retain(|_, key| !ring.is_retired(&Fingerprint::of(key)));
        for (id, public_pem) in ring.added() {
            // `KeyRing::add` has read it before.
            if let Ok(key) = VerifyingKey::read(Algorithm::EdDsa, public_pem) {
                changed.keys.entry(id.clone()).or_insert(key);
            }
        }
        let retired = ring.keys().iter().filter(|key| key.is_retired && !changed.keys.contains_key(&key.id));
        changed.removed.extend(retired.map(|key| key.id.clone()));
        changed
    }

    /// Whether a token names one of our own keys that was removed or retired.
    #[must_use]
    pub fn names_removed_key(&self, token: &str) -> bool {
        let key = header(token, TOKEN_BYTES_MAX, &KINDS).ok().and_then(|header| header.kid);
        key.is_some_and(|key| self.removed.contains(key.as_str()))
    }

    /// The place of the provider whose token this claims to be.
    #[must_use]
    pub fn provider_of(&self, token: &str) -> Option<usize> {
        #[derive(Deserialize)]
        struct Issued {
            iss: String,
        }
        if self.providers.is_empty() || token.len() > PROVIDER_TOKEN_BYTES_MAX {
            return None;
        }
        let issued: Issued = insecure_decode_claims(token).ok()?;
        self.providers.iter().position(|provider| provider.is_called(&issued.iss))
    }

    /// The place of the provider whose keys have to be fetched before this token can be checked.
    #[must_use]
    pub fn lacks_key_of(&self, token: &str) -> Option<usize> {
        let provider = self.provider_of(token)?;
        let key = header(token, PROVIDER_TOKEN_BYTES_MAX, &KINDS).ok()?.kid?;
        (!self.providers[provider].has_key(&key)).then_some(provider)
    }

    /// Like `lacks_key_of`, for a token that another node has verified.
    #[must_use]
    pub fn lacks_key_of_verified(&self, token: &TokenRef) -> Option<usize> {
        let (issuer, key) = token.issuer.as_ref().zip(token.key.as_ref())?;
        self.providers.iter().position(|provider| provider.config().name == *issuer && !provider.has_key(key))
    }

    /// Who a client with this token is, at that time.
    ///
    /// # Errors
    /// The token is not valid.
    pub fn verify(&self, token: &str, now: Timestamp) -> Result<Identity, Invalid> {
        let claims = self.claims(token, now)?;
        let expires = claims.expires();
        let role = claims.cluster_role;
        let key = decode_header(token).map_err(|_| Unverified::NoJwt)?.kid;
        let provider = self.provider_of(token).map(|at| self.providers[at].config().name.as_str());
        let issuer = Some(provider.unwrap_or(OWN_KEYS).to_owned());
        let known_by = TokenRef { issuer, id: claims.jti, key, issued: claims.iat.map(millis) };
        Ok(Identity::new(claims.sub, claims.scopes, Some(expires)).with_role(role).with_token(known_by))
    }

    /// What a valid token says.
    ///
    /// # Errors
    /// The token is not valid.
    pub fn claims(&self, token: &str, now: Timestamp) -> Result<Claims, Invalid> {
        if let Some(at) = self.provider_of(token) {
            let header = header(token, PROVIDER_TOKEN_BYTES_MAX, &KINDS)?;
            let claims = self.providers[at].open(token, &header)?;
            check_times(&claims, now)?;
            let user = claims.sub.as_str();
            let is_of_another =
                |(other, provider): (usize, &Provider)| other != at && provider.owns_name(user);
            return match self.providers.iter().enumerate().any(is_of_another) {
                true => Err(Unverified::User.into()),
                false => Ok(claims),
            };
        }
        let header = header(token, TOKEN_BYTES_MAX, &KINDS)?;
        if self.keys.is_empty() {
            return Err(Unverified::Issuer.into());
        }
        let id = header.kid.as_deref().ok_or(Unverified::NoKey)?;
        let key = self.keys.get(id).ok_or(Unverified::UnknownKey)?;
        let claims: Claims = open(token, &header, key)?;
        check_times(&claims, now)?;
        self.check_addresses(&claims)?;
        Ok(claims)
    }

    /// Describes why a token was refused. Unlike `why` alone it names the claim at fault, but only if the signature was right.
    #[must_use]
    pub fn describe(&self, token: &str, why: Unverified) -> String {
        if !matches!(why, Unverified::Claims | Unverified::Audience | Unverified::User) {
            return why.to_string();
        }
        let fault = match (Peek::at(token), self.provider_of(token)) {
            (Err(_), _) => Some("expected a JSON object".to_owned()),
            (Ok(peek), Some(at)) => self.providers[at].fault(peek.claims, why),
            (Ok(peek), None) => peek.claims().err(),
        };
        match fault {
            Some(fault) => format!("{why}: {}", &fault[..fault.floor_char_boundary(FAULT_BYTES_MAX)]),
            // A peek sees only the last of two.
            None if why == Unverified::Claims => format!("{why}: one is given twice, or sub is not a string"),
            None => why.to_string(),
        }
    }

    /// Whether a provider or a reload has withdrawn the key of a token that was valid before.
    #[must_use]
    pub fn is_withdrawn(&self, token: &TokenRef) -> bool {
        let (Some(issuer), Some(key)) = (&token.issuer, &token.key) else { return false };
        if issuer == OWN_KEYS {
            return self.removed.contains(key.as_str());
        }
        self.lacks_key_of_verified(token).is_some()
    }

    /// The claims of a token that this key has signed, whichever key the token names.
    pub(crate) fn open_with<T: DeserializeOwned>(&self, key: &KeyId, token: &str) -> Result<T, Unverified> {
        let key = self.keys.get(key).ok_or(Unverified::UnknownKey)?;
        open(token, &header(token, TOKEN_BYTES_MAX, &KINDS)?, key)
    }

    pub(crate) fn check_addresses(&self, claims: &Claims) -> Result<(), Unverified> {
        if self.issuer.is_some() && self.issuer != claims.iss {
            return Err(Unverified::Issuer);
        }
        match &self.audience {
            Some(audience) if !claims.aud.names(audience) => Err(Unverified::Audience),
            // The token names an audience, and none is configured to compare it with.
            None if !claims.aud.is_empty() => Err(Unverified::Audience),
            _ => Ok(()),
        }
    }
}

pub(crate) fn check_times(claims: &Claims, now: Timestamp) -> Result<(), Unverified> {
    if [Some(claims.exp), claims.nbf].into_iter().flatten().any(|time| time > SECONDS_MAX) {
        return Err(Unverified::Milliseconds);
    }
    if now >= claims.expires() {
        return Err(Unverified::Expired);
    }
    let soon = Timestamp(now.millis().saturating_add(LEEWAY_MS));
    if claims.nbf.is_some_and(|from| soon < millis(from)) {
        return Err(Unverified::NotYet);
    }
    Ok(())
}

/// The header of a token that may be looked at any further.
pub(crate) fn header(token: &str, bytes_max: usize, kinds: &[&str]) -> Result<Header, Unverified> {
    if token.len() > bytes_max {
        return Err(Unverified::TooLong);
    }
    let header = decode_header(token).map_err(|_| Unverified::NoJwt)?;
    let brings = header.jku.is_some() || header.jwk.is_some() || header.x5u.is_some() || header.x5c.is_some();
    if brings || header.crit.is_some() {
        return Err(Unverified::Header);
    }
    let is_one = |kind: &String| kinds.iter().any(|known| known.eq_ignore_ascii_case(kind));
    if header.typ.as_ref().is_some_and(|kind| !is_one(kind)) {
        return Err(Unverified::Kind);
    }
    Ok(header)
}

/// The claims of a token that is signed by the key. Times are not looked at.
pub(crate) fn open<T: DeserializeOwned>(
    token: &str,
    header: &Header,
    key: &VerifyingKey,
) -> Result<T, Unverified> {
    use jsonwebtoken::errors::ErrorKind;

    let algorithm = key.algorithm().jwt();
    if header.alg != algorithm {
        return Err(Unverified::Algorithm);
    }
    let mut validation = Validation::new(algorithm);
    // Checked by us, at the time that we are given.
    validation.required_spec_claims.clear();
    (validation.validate_exp, validation.validate_nbf, validation.validate_aud) = (false, false, false);
    let decoded = decode(token, key.inner(), &validation).or_else(|error| match key.marked() {
        Some(marked) if matches!(error.kind(), ErrorKind::InvalidSignature) => {
            decode(token, marked, &validation)
        }
        _ => Err(error),
    });
    match decoded {
        Ok(data) => Ok(data.claims),
        Err(error) => Err(match error.kind() {
            // Read only after the signature was found to be right.
            ErrorKind::Json(_) => Unverified::Claims,
            ErrorKind::InvalidSignature => Unverified::Signature,
            _ => Unverified::NoJwt,
        }),
    }
}
