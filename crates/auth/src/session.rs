//! How a session's client finds its room again, at any node: a token that only the cluster's nodes can make or read.
//!
//! ```text
//! token     rks_, then in base64url: key (4) │ nonce (12) │ the grant as JSON, by AES-256-GCM-SIV, with its tag (16)
//! ```
//!
//! The nonce is a keyed hash of the grant, so nothing here is random. If two grants ever had the same one, SIV would give away no more
//! than whether they are equal.

use std::fmt;

use aes_gcm_siv::aead::{Aead, Payload};
use aes_gcm_siv::{Aes256GcmSiv, KeyInit};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use roomkeeper_types::{AppName, RoomName, Timestamp, UserId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::{Identity, TokenRef};

/// What a session's token begins with. No JWT does.
const PREFIX: &str = "rks_";
/// Set the keys apart from everything else that the secret is used for.
const SEAL_CONTEXT: &str = "roomkeeper 2026-12-20 session tokens";
const NONCE_CONTEXT: &str = "roomkeeper 2026-12-20 session token nonces";
/// Longest token: a room and a user have at most 128 and 256 bytes.
const BYTES_MAX: usize = 2 << 10;
/// Bytes that name the key.
const KEY_ID: usize = 4;
const NONCE: usize = 12;

/// What a session's token grants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionGrant {
    /// The session's room.
    pub room: RoomName,
    /// Who publishes there.
    pub user: UserId,
    /// When the session is over at the latest.
    pub expires: Timestamp,
    /// When the token expires that it was begun with. After that it begins no further session for its user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewable_until: Option<Timestamp>,
    /// Whether the room is still to be created. Only nodes have such a token.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub begins: bool,
    /// When it was issued. Earlier versions did not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issued: Option<Timestamp>,
    /// Id of the token that it was begun with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Key of that token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Issuer of that token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
}

/// Why a text is no token of a session here.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SessionTokenError {
    /// Sealed with another key.
    #[error(
        "the session belongs to another cluster, or an operator has ended it: send its token to the cluster that made it, or begin a \
         new session"
    )]
    OtherCluster,
    /// Not as a node made it.
    #[error(
        "the session's token is not valid: it was changed or cut off; send it as you got it, or begin a new session"
    )]
    Changed,
}

/// Whether a text may be a session's token, and not a JWT.
#[must_use]
pub fn is_session_token(text: &str) -> bool {
    text.starts_with(PREFIX)
}

impl SessionGrant {
    /// The session's client: it may use this room and no other.
    #[must_use]
    pub fn identity(&self) -> Identity {
        Identity::of_session(self.user.clone(), self.room.clone(), self.expires).with_token(self.token())
    }

    /// The user in whose name this grant may begin a further session. `None`: that is another app, or the user's own token has
    /// expired.
    #[must_use]
    pub fn visitor(&self, app: &AppName, now: Timestamp) -> Option<Identity> {
        // Earlier versions did not note when the user's token expires.
        let is_anonymous = self.key.is_none() && self.issuer.is_none();
        let is_renewable = self.renewable_until.map_or(is_anonymous, |until| now < until);
        let visitor = Identity::new(self.user.clone(), Vec::new(), self.renewable_until);
        (is_renewable && self.room.app().as_ref() == Some(app)).then(|| visitor.with_token(self.token()))
    }

    fn token(&self) -> TokenRef {
        let (issuer, id, key) = (self.issuer.clone(), self.id.clone(), self.key.clone());
        TokenRef { issuer, id, key, issued: self.issued }
    }
}

/// What the tokens of sessions are sealed with.
#[derive(Clone)]
pub struct SessionKey {
    id: [u8; KEY_ID],
    seal: Aes256GcmSiv,
    nonce: [u8; 32],
}

impl fmt::Debug for SessionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SessionKey").finish_non_exhaustive()
    }
}

impl SessionKey {
    /// The key made of this secret. Nodes that know the secret open each other's tokens.
    #[must_use]
    pub fn new(secret: &[u8]) -> Self {
        let key = blake3::derive_key(SEAL_CONTEXT, secret);
        let mut id = [0; KEY_ID];
        id.copy_from_slice(&blake3::hash(&key).as_bytes()[..KEY_ID]);
        let nonce = blake3::derive_key(NONCE_CONTEXT, secret);
        Self { id, seal: Aes256GcmSiv::new(&key.into()), nonce }
    }
}

/// A value that clients carry, but that only the cluster's nodes can make or read.
pub trait Sealed: Serialize + DeserializeOwned {
    /// The start of its text.
    const PREFIX: &'static str;
    /// Authenticated with the value, so that one kind never opens as another.
    const DOMAIN: &'static str = Self::PREFIX;
}

impl Sealed for SessionGrant {
    const PREFIX: &'static str = PREFIX;
    const DOMAIN: &'static str = "";
}

impl SessionKey {
    /// The text of a sealed value.
    ///
    /// # Errors
    /// It cannot be sealed, which does not happen.
    pub fn seal<T: Sealed>(&self, value: &T) -> Result<String, SessionTokenError> {
        let text = serde_json::to_vec(value).map_err(|_| SessionTokenError::Changed)?;
        let mut nonce = [0; NONCE];
        nonce.copy_from_slice(&blake3::keyed_hash(&self.nonce, &text).as_bytes()[..NONCE]);
        let payload = Payload { msg: &text, aad: &[&self.id, T::DOMAIN.as_bytes()].concat() };
        let sealed = self.seal.encrypt(&nonce.into(), payload).map_err(|_| SessionTokenError::Changed)?;
        Ok(format!("{}{}", T::PREFIX, URL_SAFE_NO_PAD.encode([&self.id[..], &nonce, &sealed].concat())))
    }

    /// The value that was sealed with one of these keys. The caller checks whether it has expired.
    ///
    /// # Errors
    /// No node of this cluster made it, or its key was withdrawn.
    pub fn open<'k, T: Sealed>(
        token: &str,
        keys: impl IntoIterator<Item = &'k Self>,
    ) -> Result<T, SessionTokenError> {
        let text = token.strip_prefix(T::PREFIX).filter(|text| text.len() <= BYTES_MAX);
        let bytes = text.and_then(|text| URL_SAFE_NO_PAD.decode(text).ok()).unwrap_or_default();
        let (id, rest) = bytes.split_first_chunk::<KEY_ID>().ok_or(SessionTokenError::Changed)?;
        let (nonce, sealed) = rest.split_first_chunk::<NONCE>().ok_or(SessionTokenError::Changed)?;
        let key = keys.into_iter().find(|key| key.id == *id).ok_or(SessionTokenError::OtherCluster)?;
        let payload = Payload { msg: sealed, aad: &[id, T::DOMAIN.as_bytes()].concat() };
        let text = key.seal.decrypt(&(*nonce).into(), payload).map_err(|_| SessionTokenError::Changed)?;
        serde_json::from_slice(&text).map_err(|_| SessionTokenError::Changed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Action;

    fn grant() -> SessionGrant {
        let (room, user) = ("shop:0a1b".parse().unwrap(), "visitor-1".parse().unwrap());
        SessionGrant {
            room,
            user,
            expires: Timestamp(7_000),
            begins: false,
            issued: Some(Timestamp(5)),
            id: None,
            key: None,
            issuer: None,
            renewable_until: None,
        }
    }

    fn cluster(secret: &str) -> SessionKey {
        SessionKey::new(secret.as_bytes())
    }

    fn open(secret: &str, token: &str) -> Result<SessionGrant, SessionTokenError> {
        SessionKey::open::<SessionGrant>(token, &[cluster(secret)])
    }

    #[test]
    fn token_is_opened_by_every_node_of_its_cluster_and_hides_what_it_says() {
        for grant in [grant(), SessionGrant { begins: true, ..grant() }] {
            let token = cluster("a").seal(&grant).unwrap();
            assert_eq!(open("a", &token), Ok(grant.clone()));
            assert_eq!(SessionKey::open::<SessionGrant>(&token, &["b", "a", "c"].map(cluster)), Ok(grant));
            assert_eq!(open("b", &token), Err(SessionTokenError::OtherCluster));
            let bytes = URL_SAFE_NO_PAD.decode(&token[PREFIX.len()..]).unwrap();
            assert!(!String::from_utf8_lossy(&bytes).contains("shop"), "{token}");
        }
    }

    /// Browsers keep tokens across upgrades.
    #[test]
    fn text_of_a_token_is_frozen() {
        let stored = "rks_6mVf5ErGic2me7kc5101dK-WqCMrgU9-h_fpN48aaVNDO6shOXLyA4Q2_Ts3-PgwSuJTWSQSJZdfboBibmgpZ7t7bnPXWmuhQrYVLolcNd8Tars5hMvy7gOWr2NfU-IEPw";
        assert_eq!(cluster("a").seal(&grant()).unwrap(), stored);
    }

    #[test]
    fn token_that_was_changed_anywhere_or_cut_off_is_refused() {
        let token = cluster("a").seal(&grant()).unwrap();
        let bytes = URL_SAFE_NO_PAD.decode(&token[PREFIX.len()..]).unwrap();
        let open_bytes = |bytes: &[u8]| open("a", &format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(bytes)));
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            let why = if at < KEY_ID { SessionTokenError::OtherCluster } else { SessionTokenError::Changed };
            assert_eq!(open_bytes(&changed), Err(why), "byte {at}");
            assert_eq!(open_bytes(&bytes[..at]), Err(SessionTokenError::Changed), "{at} bytes");
        }
        for text in ["", "rks_", "rks_ä", "eyJ.a.b", &format!("rks_{}", "a".repeat(3_000))] {
            assert_eq!(open("a", text), Err(SessionTokenError::Changed), "{text}");
        }
    }

    #[test]
    fn client_of_a_session_may_use_its_room_and_nothing_else() {
        let identity = grant().identity();
        let may = |action, room: &str| identity.allows(action, &room.parse().unwrap());
        // Nor what is its user's own: anybody can have a session.
        assert!(Action::ALL.iter().all(|action| !may(*action, "~visitor-1:notes")));
        assert!(identity.sees(&"shop:0a1b".parse().unwrap()) && identity.ranges()[0].prefix == "shop:0a1b");
        for action in [Action::Publish, Action::Subscribe, Action::History, Action::Presence] {
            assert!(
                may(action, "shop:0a1b") && !may(action, "shop:0a1c") && !may(action, "shop"),
                "{action}"
            );
        }
        for action in [Action::Create, Action::Delete, Action::Manage] {
            assert!(!may(action, "shop:0a1b"), "{action}");
        }
        assert_eq!(identity.expires(), Some(Timestamp(7_000)));
    }
}
