//! Revocation of tokens before they expire.

use roomkeeper_types::Timestamp;
use serde::{Deserialize, Serialize};

use crate::Identity;

/// What stands for `auth.keys` where a provider's name would. No provider can be called so.
pub(crate) const OWN_KEYS: &str = "auth.keys";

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
    /// Those of this user, and those of the sessions that it began.
    User(String),
    /// The one with this id (`jti`).
    Id(String),
    /// Those that are signed with this key (`kid`).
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
    /// When the revocation ends, exclusive. The tokens have to be expired by then, or they are valid again.
    pub until: Timestamp,
    /// Who revoked them.
    pub by: String,
    /// When.
    pub at: Timestamp,
}

impl Revocation {
    fn covers(&self, issued: Option<Timestamp>, now: Timestamp) -> bool {
        // Tokens count in seconds: one that replaces a revoked one may be issued in the same second.
        let second = |time: Timestamp| time.millis() / 1_000;
        let is_older = |before| issued.is_none_or(|issued| second(issued) < second(before));
        now < self.until && self.issued_before.is_none_or(is_older)
    }
}

/// Why tokens are not revoked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum RevocationError {
    /// More than [`Revocations::MAX`].
    #[error(
        "there are {} revocations, which is the most that a cluster keeps: revoke a key's tokens with one of them, or end some \
         with `roomkeeper token unrevoke`",
        Revocations::MAX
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
    /// Revocations that are kept.
    pub const MAX: usize = 4_096;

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

    /// Revokes tokens, and forgets revocations that have ended. One that is there already never gets weaker by it. The second time
    /// changes nothing.
    ///
    /// # Errors
    /// There are too many, or the name is invalid.
    pub fn add(&mut self, new: Revocation) -> Result<(), RevocationError> {
        let name = new.subject.name();
        if !(1..=Subject::NAME_MAX).contains(&name.len()) || name.chars().any(char::is_control) {
            return Err(RevocationError::Name);
        }
        let mut all = self.all.clone();
        all.retain(|old| old.until > new.at);
        match find(&all, &new.subject) {
            Ok(at) => {
                let old = &all[at];
                let issued_before = old.issued_before.zip(new.issued_before).map(|(old, new)| old.max(new));
                all[at] = Revocation { issued_before, until: old.until.max(new.until), ..new };
            }
            Err(_) if all.len() >= Self::MAX => return Err(RevocationError::TooMany),
            Err(at) => all.insert(at, new),
        }
        self.replace(all);
        Ok(())
    }

    /// Ends a revocation, if there is one: tokens that have not expired are valid again.
    pub fn remove(&mut self, subject: &Subject) {
        let others = self.all.iter().filter(|revocation| revocation.subject != *subject);
        self.replace(others.cloned().collect());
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
        revocations.any(|revocation| revocation.covers(token.issued, now))
    }

    fn replace(&mut self, all: Vec<Revocation>) {
        if all != self.all {
            self.version += 1;
            self.all = all;
        }
    }
}

fn find(all: &[Revocation], subject: &Subject) -> Result<usize, usize> {
    all.binary_search_by(|revocation| revocation.subject.cmp(subject))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    fn revocation(subject: Subject, issued_before: Option<u64>) -> Revocation {
        let issued_before = issued_before.map(Timestamp);
        Revocation { subject, issued_before, until: Timestamp(HOUR), by: "op".into(), at: Timestamp(1) }
    }

    fn user(name: &str) -> Subject {
        Subject::User(name.into())
    }

    fn ann(issued: Option<u64>) -> Identity {
        let (issuer, id, key) = (Some("corp".into()), Some("t1".into()), Some("main".into()));
        let token = TokenRef { issuer, id, key, issued: issued.map(Timestamp) };
        Identity::new("ann".parse().unwrap(), Vec::new(), None).with_token(token)
    }

    fn revokes(revocations: &[Revocation], identity: &Identity) -> bool {
        let mut all = Revocations::default();
        revocations.iter().for_each(|revocation| all.add(revocation.clone()).unwrap());
        all.revokes(identity, Timestamp(2_000))
    }

    #[test]
    fn token_is_revoked_by_its_user_id_or_key_and_by_no_other() {
        for subject in [user("ann"), Subject::Id("t1".into()), Subject::Key("main".into())] {
            assert!(revokes(&[revocation(subject.clone(), None)], &ann(Some(0))), "{subject}");
        }
        for subject in [user("Ann"), user("main"), Subject::Id("ann".into()), Subject::Key("t1".into())] {
            assert!(!revokes(&[revocation(subject.clone(), None)], &ann(Some(0))), "{subject}");
        }
    }

    #[test]
    fn token_of_another_issuer_with_the_same_id_and_key_stays_valid() {
        for (subject, is_revoked) in [
            (Subject::Id("corp/t1".into()), true),
            (Subject::Key("corp/main".into()), true),
            (Subject::Id("google/t1".into()), false),
            (Subject::Key("google/main".into()), false),
            (Subject::Key("auth.keys/main".into()), false),
        ] {
            assert_eq!(revokes(&[revocation(subject.clone(), None)], &ann(Some(0))), is_revoked, "{subject}");
        }
    }

    #[test]
    fn token_issued_later_is_valid_and_one_that_does_not_say_when_is_not() {
        let before = [revocation(user("ann"), Some(5_500))];
        assert!(revokes(&before, &ann(Some(4_999))));
        assert!(revokes(&before, &ann(None)));
        // Issued in the same second, in place of the revoked one.
        assert!(!revokes(&before, &ann(Some(5_000))));
        assert!(!revokes(&before, &ann(Some(6_000))));
    }

    #[test]
    fn client_without_a_token_has_none_that_is_revoked() {
        let all = [revocation(user("ann"), None)];
        assert!(!revokes(&all, &Identity::at_its_word("ann".parse().unwrap())));
        // Another node has looked at its token.
        assert!(!revokes(&all, &ann(None).without_end()));
    }

    #[test]
    fn revocation_ends_and_is_forgotten_with_the_next_one() {
        let mut all = Revocations::default();
        all.add(revocation(user("ann"), None)).unwrap();
        assert!(all.revokes(&ann(None), Timestamp(HOUR - 1)));
        assert!(!all.revokes(&ann(None), Timestamp(HOUR)));
        let later =
            Revocation { at: Timestamp(HOUR), until: Timestamp(2 * HOUR), ..revocation(user("bob"), None) };
        all.add(later).unwrap();
        assert_eq!(all.iter().map(|left| &left.subject).collect::<Vec<_>>(), [&user("bob")]);
    }

    #[test]
    fn revocation_never_gets_weaker_and_the_second_time_changes_nothing() {
        let mut all = Revocations::default();
        all.add(revocation(user("ann"), Some(9_000))).unwrap();
        all.add(revocation(user("ann"), Some(3_000))).unwrap();
        assert_eq!(all.get(&user("ann")).unwrap().issued_before, Some(Timestamp(9_000)));
        all.add(revocation(user("ann"), None)).unwrap();
        let before = all.clone();
        all.add(revocation(user("ann"), Some(9_000))).unwrap();
        assert_eq!(all, before);
        all.remove(&user("ann"));
        assert_eq!((all.iter().count(), all.version()), (0, before.version() + 1));
        all.remove(&user("ann"));
        assert_eq!(all.version(), before.version() + 1);
    }

    #[test]
    fn revocations_have_a_bound_and_their_names_too() {
        let mut all = Revocations::default();
        for number in 0..Revocations::MAX {
            all.add(revocation(user(&number.to_string()), None)).unwrap();
        }
        assert_eq!(all.add(revocation(user("ann"), None)), Err(RevocationError::TooMany));
        assert_eq!(all.add(revocation(user("7"), Some(1))), Ok(()));
        for name in ["", "a\nb", &"a".repeat(257)] {
            assert_eq!(all.add(revocation(user(name), None)), Err(RevocationError::Name));
        }
    }
}
