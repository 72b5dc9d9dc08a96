//! The token keys that a cluster has added to its nodes' configurations, and those that it has retired.
//!
//! A ring only grows, and a retirement is final. So copies from meta, from other nodes and from backups merge in any order.
//!
//! Stored as a version byte, then JSON.

use serde::{Deserialize, Serialize};

use crate::{Algorithm, KeyError, KeyId, VerifyingKey};

const VERSION: u8 = 1;

/// Identifies a key whatever its id. A new authority derives another key under the same id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Fingerprint(String);

impl Fingerprint {
    /// The fingerprint of a key.
    #[must_use]
    pub fn of(key: &VerifyingKey) -> Self {
        let bytes = key.inner().try_get_as_bytes().unwrap_or_default();
        let hash =
            blake3::Hasher::new_derive_key("roomkeeper token key fingerprint").update(bytes).finalize();
        Self(hash.to_hex()[..32].to_owned())
    }

    /// The fingerprint of a public key for EdDSA.
    ///
    /// # Errors
    /// The text is not such a key in PEM format.
    pub fn of_pem(public_pem: &str) -> Result<Self, KeyError> {
        Ok(Self::of(&VerifyingKey::read(Algorithm::EdDsa, public_pem)?))
    }
}

/// One key of a ring.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RingKey {
    /// The id by which tokens name it.
    pub id: KeyId,
    /// Identifies it.
    pub fingerprint: Fingerprint,
    /// The public key, for EdDSA, if the cluster has added it. `None`: it is from a node's configuration, or retired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_pem: Option<String>,
    /// No node accepts it, whatever its configuration says.
    pub is_retired: bool,
}

impl RingKey {
    /// A key of a node's configuration.
    #[must_use]
    pub fn configured(id: KeyId, fingerprint: Fingerprint) -> Self {
        Self { id, fingerprint, public_pem: None, is_retired: false }
    }

    /// Whether a node with these `configured` keys accepts it.
    #[must_use]
    pub fn is_accepted(&self, configured: &[Self]) -> bool {
        let is_configured = configured.iter().any(|key| key.rank() == self.rank());
        !self.is_retired && (self.public_pem.is_some() || is_configured)
    }

    /// Sorts main-2 before main-10.
    fn rank(&self) -> (usize, &KeyId, &Fingerprint) {
        (self.id.as_str().len(), &self.id, &self.fingerprint)
    }
}

/// Why a ring is not changed, or not read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RingError {
    /// The key was retired.
    #[error("the key {0} is retired, and cannot be added again: name another id, or none")]
    Retired(KeyId),
    /// Another key is accepted under this id.
    #[error("another key has the id {0}: name another id, or none")]
    IdTaken(KeyId),
    /// No key has this id.
    #[error("auth.keys has no key {0}")]
    Unknown(KeyId),
    /// No key would remain.
    #[error("{0} is the only key: run `roomkeeper token rotate-key` first")]
    Last(KeyId),
    /// The new key is unusable.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The stored form is damaged, or from a newer release.
    #[error("the record of the cluster's token keys is damaged, or from a newer release")]
    Unreadable,
}

/// A cluster's changes to the keys in `auth.keys`. It holds no secret.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRing {
    /// Sorted by [`RingKey::rank`], without duplicates.
    keys: Vec<RingKey>,
}

impl KeyRing {
    /// The key of its record in meta.
    pub const RECORD: &'static str = "ring";

    /// Its keys, older generations first.
    #[must_use]
    pub fn keys(&self) -> &[RingKey] {
        &self.keys
    }

    /// Whether this key is retired, under any id.
    #[must_use]
    pub fn is_retired(&self, fingerprint: &Fingerprint) -> bool {
        self.keys.iter().any(|key| key.is_retired && key.fingerprint == *fingerprint)
    }

    /// The ids and public keys that the cluster has added, and not retired.
    pub fn added(&self) -> impl Iterator<Item = (&KeyId, &str)> {
        self.keys.iter().filter_map(|key| Some((&key.id, key.public_pem.as_deref()?)))
    }

    /// Merges these keys into the ring. Returns whether it has changed.
    pub fn merge(&mut self, keys: &[RingKey]) -> bool {
        let before = self.keys.clone();
        for new in keys {
            match self.keys.binary_search_by(|key| key.rank().cmp(&new.rank())) {
                Ok(at) => {
                    let key = &mut self.keys[at];
                    key.is_retired |= new.is_retired;
                    key.public_pem = key.public_pem.take().or_else(|| new.public_pem.clone());
                }
                Err(at) => self.keys.insert(at, new.clone()),
            }
        }
        for at in 0..self.keys.len() {
            if self.is_retired(&self.keys[at].fingerprint) {
                self.keys[at].is_retired = true;
                self.keys[at].public_pem = None;
            }
        }
        self.keys != before
    }

    /// Adds a public key for EdDSA, at a node with these `configured` keys. A repetition changes nothing.
    ///
    /// # Errors
    /// The key is retired or unusable, or another one has its id.
    pub fn add(&mut self, id: KeyId, public_pem: String, configured: &[RingKey]) -> Result<(), RingError> {
        let fingerprint = Fingerprint::of_pem(&public_pem)?;
        self.merge(configured);
        if self.is_retired(&fingerprint) {
            return Err(RingError::Retired(id));
        }
        let is_other = |key: &RingKey| key.id == id && key.fingerprint != fingerprint;
        if self.keys.iter().any(|key| is_other(key) && key.is_accepted(configured)) {
            return Err(RingError::IdTaken(id));
        }
        self.merge(&[RingKey { id, fingerprint, public_pem: Some(public_pem), is_retired: false }]);
        Ok(())
    }

    /// Retires the keys with this id, at a node with these `configured` keys. A repetition changes nothing.
    ///
    /// # Errors
    /// There is no such key, or no other one.
    pub fn retire(&mut self, id: &KeyId, configured: &[RingKey]) -> Result<(), RingError> {
        self.merge(configured);
        let named = self.keys.iter().filter(|key| key.id == *id);
        let retired: Vec<RingKey> = named.map(|key| RingKey { is_retired: true, ..key.clone() }).collect();
        if retired.is_empty() {
            return Err(RingError::Unknown(id.clone()));
        }
        let mut after = self.clone();
        after.merge(&retired);
        if !after.keys.iter().any(|key| key.is_accepted(configured)) {
            return Err(RingError::Last(id.clone()));
        }
        *self = after;
        Ok(())
    }

    /// The ring of a restored cluster, whose founder has or can derive the `own` keys. If the ring has none of them, the founder was
    /// given new keys on purpose, so only the retirements stay.
    #[must_use]
    pub fn restored_with(mut self, own: &[Fingerprint]) -> Self {
        if !self.keys.iter().any(|key| own.contains(&key.fingerprint)) {
            self.keys.retain(|key| key.is_retired);
        }
        self
    }

    /// Its stored form.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![VERSION];
        serde_json::to_writer(&mut out, self).expect("strings and booleans are valid JSON");
        out
    }

    /// Reads its stored form.
    ///
    /// # Errors
    /// [`RingError::Unreadable`].
    pub fn decode(record: &[u8]) -> Result<Self, RingError> {
        match record {
            [VERSION, json @ ..] => serde_json::from_slice(json).map_err(|_| RingError::Unreadable),
            _ => Err(RingError::Unreadable),
        }
    }
}

#[cfg(test)]
#[path = "key_ring_test.rs"]
mod tests;
