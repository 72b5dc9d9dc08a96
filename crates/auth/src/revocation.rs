//! Revocation of tokens before they expire.

use std::collections::BTreeSet;

use roomkeeper_types::{Timestamp, UserId};
use serde::{Deserialize, Serialize};

use crate::Identity;

/// What stands for `auth.keys` where a provider's name would. No provider can be called so.
pub(crate) const OWN_KEYS: &str = "auth.keys";
/// The limit of [`Keeping::UntilEnd`].
const COUNT_MAX: usize = 4_096;
/// The limit of [`Keeping::WhileThereIsSpace`]. Nodes send each other the whole list, in one message of at most 8 MiB.
const BYTES_MAX: usize = 4 << 20;
/// The bytes of a revocation besides its two names: three times, two lengths and two tags.
const FIXED_BYTES: usize = 36;

/// What a token says of itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenRef {
    /// Who issued it: a provider's name, or `auth.keys`. Ids and keys are unique within one issuer only.
    pub issuer: Option<String>,
    /// Its id (`jti`).
    pub id: Option<String>,
    /// The key that it is signed with (`kid`).
    pub key: Option<String>,
    /// When it was issued (`iat`).
    pub issued: Option<Timestamp>,
}

/// Which tokens a revocation is about. Ids and keys may have an issuer before them, `corp/7f` or `auth.keys/main`; without one they
/// are those of any issuer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// The tokens of this user, and those of the sessions that the user began.
    User(String),
    /// The one with this id (`jti`).
    Id(String),
    /// The tokens that are signed with this key (`kid`).
    Key(String),
}

impl Subject {
    /// Longest name, in bytes.
    pub const NAME_MAX: usize = 256;

    fn name(&self) -> &str {
        match self {
            Self::User(name) | Self::Id(name) | Self::Key(name) => name,
        }
    }
}

impl std::fmt::Display for Subject {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::User(name) => write!(f, "user {name}"),
            Self::Id(name) => write!(f, "token {name}"),
            Self::Key(name) => write!(f, "key {name}"),
        }
    }
}

/// The revoked tokens.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revocation {
    /// Which ones.
    pub subject: Subject,
    /// Only those issued before this second, and those that do not say when they were; `None`: also those still to be issued.
    pub issued_before: Option<Timestamp>,
    /// When the revocation ends, exclusive. Tokens that are issued from then on are valid; those that it covered stay revoked.
    pub until: Timestamp,
    /// Who revoked them.
    pub by: String,
    /// When.
    pub at: Timestamp,
}

/// What the revocations mean for one user.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Standing {
    /// Whether even a new token is refused.
    pub locked_out: bool,
    /// The user's earlier tokens and devices do not count. During a lock-out, it is the lock-out's start. `None`: there is no revocation.
    pub valid_from: Option<Timestamp>,
}

/// Tokens count in seconds: one that replaces a revoked one may be issued in the same second.
fn second(time: Timestamp) -> u64 {
    time.millis() / 1_000
}

impl Revocation {
    /// The end of a revocation that only an operator ends. It is the last second of the year 9999, so every release can store and print it.
    pub const NEVER: Timestamp = Timestamp(253_402_300_799_000);

    fn covers(&self, issued: Option<Timestamp>, expires: Option<Timestamp>, now: Timestamp) -> bool {
        match issued {
            Some(issued) => self.issued_before_at(now).is_none_or(|before| second(issued) < second(before)),
            None if now < self.until => true,
            // The token may be a new one, but not if it lasts longer than the operator said that tokens do.
            None => {
                let lifetime = self.until.millis().saturating_sub(self.at.millis());
                expires.is_none_or(|expires| expires.millis().saturating_sub(now.millis()) > lifetime)
            }
        }
    }

    /// [`Revocation::issued_before`], which is never later than the end once that has passed.
    fn issued_before_at(&self, now: Timestamp) -> Option<Timestamp> {
        match now < self.until {
            true => self.issued_before,
            false => Some(self.issued_before.map_or(self.until, |before| before.min(self.until))),
        }
    }

    /// Whether it covers only earlier tokens, and never ends.
    fn is_permanent_sign_out(&self) -> bool {
        self.issued_before.is_some() && self.until == Self::NEVER
    }

    /// The end of the revocation that replaces this one and `new`. A sign-out must make neither a lock-out permanent, nor the revocation of
    /// an erasure. Its tokens stay revoked after the end.
    fn end_with(&self, new: &Self) -> Timestamp {
        let not_before = |sign_out: &Self, end: Timestamp| end.max(sign_out.issued_before.unwrap_or(end));
        if self.is_permanent_sign_out() {
            not_before(self, new.until)
        } else if new.is_permanent_sign_out() && self.issued_before_at(new.at).is_none() {
            not_before(new, self.until)
        } else {
            self.until.max(new.until)
        }
    }

    /// At least the bytes that it takes when it is stored or sent.
    fn size(&self) -> usize {
        self.subject.name().len() + self.by.len() + FIXED_BYTES
    }
}

/// Which revocations a list keeps. Replicas agree on these rules: never change them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keeping {
    /// Up to format 4: at most 4,096, each until it ends.
    UntilEnd,
    /// 4 MiB of them. One that has ended stays until a newer one needs its space.
    WhileThereIsSpace,
    /// From format 8 on: the same, but a sign-out that never ends takes the end of a revocation that it is merged with.
    WithPermanentSignOuts,
}

/// Why tokens are not revoked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum RevocationError {
    /// The list is full of revocations that have not ended.
    #[error(
        "the cluster's list of revocations is full: finish its upgrade if one is pending, revoke a key's tokens with one \
         revocation, or end some with `roomkeeper token unrevoke`"
    )]
    TooMany,
    /// No user, token or key has such a name.
    #[error(
        "expected the name of a user, token or key: 1 to {} bytes without control characters",
        Subject::NAME_MAX
    )]
    Name,
}

/// All revocations of a cluster. Equal on every node that has the same version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revocations {
    /// Grows with every change. 0: nothing was ever revoked.
    version: u64,
    /// In the order of their subjects.
    all: Vec<Revocation>,
}

impl Revocations {
    /// Which version of the list this is. Of two, the higher one is newer.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Each of them.
    pub fn iter(&self) -> impl Iterator<Item = &Revocation> {
        self.all.iter()
    }

    /// The revocation of these tokens.
    #[must_use]
    pub fn get(&self, subject: &Subject) -> Option<&Revocation> {
        find(&self.all, subject).ok().map(|at| &self.all[at])
    }

    /// Revokes tokens, and forgets revocations as `keeping` says. One that is there already never gets weaker by it. The second time
    /// changes nothing.
    ///
    /// # Errors
    /// There are too many, or the name is invalid. Nothing changes then.
    pub fn add(&mut self, new: Revocation, keeping: Keeping) -> Result<(), RevocationError> {
        let name = new.subject.name();
        if !(1..=Subject::NAME_MAX).contains(&name.len()) || name.chars().any(char::is_control) {
            return Err(RevocationError::Name);
        }
        let old = self.get(&new.subject).filter(|old| keeping != Keeping::UntilEnd || old.until > new.at);
        let merged = match old {
            Some(old) => {
                let both = old.issued_before_at(new.at).zip(new.issued_before);
                Revocation {
                    issued_before: both.map(|(old, new)| old.max(new)),
                    until: match keeping {
                        Keeping::WithPermanentSignOuts => old.end_with(&new),
                        Keeping::UntilEnd | Keeping::WhileThereIsSpace => old.until.max(new.until),
                    },
                    ..new
                }
            }
            None => new,
        };
        let forgotten = self.to_forget(&merged, keeping)?;
        if forgotten.is_empty() && self.get(&merged.subject) == Some(&merged) {
            return Ok(());
        }
        self.all.retain(|old| !forgotten.contains(&old.subject));
        match find(&self.all, &merged.subject) {
            Ok(at) => self.all[at] = merged,
            Err(at) => self.all.insert(at, merged),
        }
        self.version += 1;
        Ok(())
    }

    /// The other revocations that have ended and make way for `new`.
    fn to_forget(&self, new: &Revocation, keeping: Keeping) -> Result<BTreeSet<Subject>, RevocationError> {
        let others = || self.all.iter().filter(|old| old.subject != new.subject);
        let mut ended: Vec<&Revocation> = others().filter(|old| old.until <= new.at).collect();
        match keeping {
            Keeping::UntilEnd if others().count() - ended.len() >= COUNT_MAX => Err(RevocationError::TooMany),
            Keeping::UntilEnd => Ok(ended.into_iter().map(|old| old.subject.clone()).collect()),
            Keeping::WhileThereIsSpace | Keeping::WithPermanentSignOuts => {
                let mut bytes = others().chain([new]).map(Revocation::size).sum::<usize>();
                let mut forgotten = BTreeSet::new();
                while bytes > BYTES_MAX {
                    let oldest = (0..ended.len()).min_by_key(|at| ended[*at].until);
                    let oldest = ended.remove(oldest.ok_or(RevocationError::TooMany)?);
                    bytes -= oldest.size();
                    forgotten.insert(oldest.subject.clone());
                }
                Ok(forgotten)
            }
        }
    }

    /// Ends a revocation, if there is one: tokens that have not expired are valid again.
    pub fn remove(&mut self, subject: &Subject) {
        if let Ok(at) = find(&self.all, subject) {
            self.all.remove(at);
            self.version += 1;
        }
    }

    /// What they mean for this user.
    #[must_use]
    pub fn standing(&self, user: &UserId, now: Timestamp) -> Standing {
        let Some(revocation) = self.get(&Subject::User(user.to_string())) else { return Standing::default() };
        Standing {
            locked_out: revocation.covers(Some(now), None, now),
            valid_from: Some(revocation.issued_before_at(now).unwrap_or(revocation.at)),
        }
    }

    /// Whether the token by which this client is known was revoked. A client without a token has none to revoke.
    #[must_use]
    pub fn revokes(&self, identity: &Identity, now: Timestamp) -> bool {
        let Some(token) = identity.token().filter(|_| !self.all.is_empty()) else { return false };
        let of_issuer = |name: &String| token.issuer.as_ref().map(|issuer| format!("{issuer}/{name}"));
        let names = |name: &Option<String>| [name.clone(), name.as_ref().and_then(of_issuer)];
        let ids = names(&token.id).into_iter().flatten().map(Subject::Id);
        let keys = names(&token.key).into_iter().flatten().map(Subject::Key);
        let subjects = ids.chain(keys).chain([Subject::User(identity.user().to_string())]);
        let mut revocations = subjects.filter_map(|subject| self.get(&subject));
        revocations.any(|revocation| revocation.covers(token.issued, identity.expires(), now))
    }
}

fn find(all: &[Revocation], subject: &Subject) -> Result<usize, usize> {
    all.binary_search_by(|revocation| revocation.subject.cmp(subject))
}

#[cfg(test)]
#[path = "revocation_test.rs"]
mod tests;
