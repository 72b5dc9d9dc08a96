//! The identity of one connection's client, which may renew its token.

use std::borrow::Cow;
use std::time::Duration;

use roomkeeper_auth::{Identity, is_session_token};
use roomkeeper_protocol::{Error, Hello};
use roomkeeper_types::{NodeId, RoomName, Timestamp, UserId};
use tokio::time::Instant;

use super::access::Access;
use super::{invalid, missing};

/// The identity of one connection's client.
#[derive(Debug)]
pub struct Principal {
    identity: Identity,
    proof: Proof,
    /// See [`Principal::offer`].
    offered: Option<Box<Identity>>,
    /// What the client's `hello` called its device, if it did.
    device: Option<String>,
    /// Whether a command was taken in its name.
    settled: bool,
    /// Counts the changes of the client's rights.
    changes: u64,
}

/// How the identity is proved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Proof {
    /// Not yet: the client has to send a token.
    None,
    /// The node asks for no tokens.
    Word,
    /// By a token.
    Token,
    /// By the signature of a relaying node.
    Relay,
}

/// A hello that is refused.
#[derive(Debug, PartialEq)]
pub enum HelloError {
    /// The client may try again.
    Refused(Error),
    /// Its token is not valid: the socket is closed.
    Invalid(Error),
}

impl Principal {
    /// A client that has yet to send its token.
    pub fn unknown() -> Self {
        Self::new(Identity::new(UserId::anonymous(), Vec::new(), None), Proof::None)
    }

    /// A client that names its user without a token.
    pub fn unverified(user: UserId) -> Self {
        Self::new(Identity::at_its_word(user), Proof::Word)
    }

    /// A client with a valid token.
    pub fn proved(identity: Identity) -> Self {
        Self::new(identity, Proof::Token)
    }

    /// A client that another node vouches for.
    pub fn vouched(identity: Identity) -> Self {
        Self::new(identity, Proof::Relay)
    }

    fn new(identity: Identity, proof: Proof) -> Self {
        Self { identity, proof, offered: None, device: None, settled: false, changes: 0 }
    }

    /// Has the next `hello` take an identity that the transport has verified, in place of a token.
    pub fn offer(&mut self, identity: Identity) {
        self.offered = Some(Box::new(identity));
    }

    /// Takes a `hello`: the first one, or one with a fresh token.
    ///
    /// # Errors
    /// The token is not valid, or there is none; `bad_request`: another user, or device, than the one in whose name
    /// commands were taken already.
    pub fn hello(&mut self, hello: &Hello, access: &Access, here: NodeId) -> Result<(), HelloError> {
        let claim = match (self.proof, &hello.token) {
            _ if self.offered.is_some() => self.offered.take().map(|identity| (*identity, Proof::Token)),
            (Proof::Relay, Some(voucher)) => {
                let identity = access.by_voucher(here, voucher.secret()).map_err(HelloError::Invalid)?;
                Some((identity, Proof::Relay))
            }
            (_, Some(token)) if access.looks_at_tokens() || is_session_token(token.secret()) => {
                Some((access.by_token(token.secret(), None).map_err(HelloError::Invalid)?, Proof::Token))
            }
            (Proof::None, _) => return Err(HelloError::Refused(missing())),
            (Proof::Token | Proof::Relay, _) => None,
            (Proof::Word, _) => hello.user.clone().map(|user| (Identity::at_its_word(user), Proof::Word)),
        };
        let is_other_user =
            claim.as_ref().is_some_and(|(identity, _)| identity.user() != self.identity.user());
        let is_other_device = hello.device.is_some() && hello.device != self.device;
        if self.settled && (is_other_user || is_other_device) {
            let what = if is_other_user { "user" } else { "device" };
            let text = format!("{what}: cannot change after the first command; open a new socket");
            return Err(HelloError::Refused(Error::bad_request(text)));
        }
        if is_other_device {
            self.device.clone_from(&hello.device);
        }
        if let Some((identity, proof)) = claim {
            if identity.clone().without_end() != self.identity.clone().without_end() {
                self.changes += 1;
            }
            (self.identity, self.proof) = (identity, proof);
        }
        Ok(())
    }

    /// Who commands are carried out for, if the client has said so and its time is not up.
    ///
    /// # Errors
    /// `unauthorized`.
    pub fn current(&self, now: Timestamp) -> Result<&Identity, Error> {
        match self.proof {
            Proof::None => Err(missing()),
            _ if self.identity.is_expired(now) => Err(invalid()),
            _ => Ok(&self.identity),
        }
    }

    /// As [`Principal::current`] for a command in `room`, without the actions of a further token that has ended.
    ///
    /// # Errors
    /// `unauthorized`.
    pub fn current_in(&self, room: Option<&RoomName>, access: &Access) -> Result<Cow<'_, Identity>, Error> {
        let identity = self.current(access.now())?;
        Ok(match room.filter(|room| self.has_lost(room, access)) {
            Some(room) => Cow::Owned(identity.clone().without_channel(room)),
            None => Cow::Borrowed(identity),
        })
    }

    /// Whether a further token opened the room, and has since expired, been revoked or lost its key.
    pub fn has_lost(&self, room: &RoomName, access: &Access) -> bool {
        self.identity.opener_of(room).is_some_and(|opener| !access.is_valid(opener))
    }

    /// Whether the client named its user without a token.
    pub fn is_unverified(&self) -> bool {
        self.proof == Proof::Word
    }

    /// Whether its token is still awaited.
    pub fn awaits_token(&self) -> bool {
        self.proof == Proof::None
    }

    /// Whether a socket that is bound to the room can be of any use, as far as that is known before the first hello.
    pub fn may_do_something_in(&self, room: &RoomName) -> bool {
        matches!(self.proof, Proof::None | Proof::Word) || !self.identity.actions(room).is_empty()
    }

    /// A command is accepted under this identity: from now on neither user nor device changes.
    pub fn settle(&mut self) {
        self.settled = true;
    }

    /// The user's device, if it has a name.
    pub fn device(&self) -> Option<&str> {
        self.device.as_deref()
    }

    /// Who it is, as far as is known.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// How often what it may do has changed.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// How long the client's access lasts on a socket opened at `opened`, unless its token is revoked; `None`: no limit.
    pub fn time_left(&self, access: &Access, opened: Instant) -> Option<Duration> {
        if self.proof == Proof::None {
            return Some(access.timeout().saturating_sub(opened.elapsed()));
        }
        if access.is_revoked(&self.identity) || access.is_withdrawn(&self.identity) {
            return Some(Duration::ZERO);
        }
        let left = self.identity.expires()?.millis().saturating_sub(access.now().millis());
        Some(Duration::from_millis(left))
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_auth::{Algorithm, Claims, SigningKey, Verifier, VerifyingKey, Vouching};
    use roomkeeper_protocol::ErrorCode;
    use roomkeeper_types::Token;

    use crate::Hop;

    use super::*;

    const SECRET: &str = "0123456789abcdef0123456789abcdef";
    const HERE: NodeId = NodeId(2);

    fn open() -> Access {
        Access::open(Vouching::new("nodes").unwrap())
    }

    fn asking() -> Access {
        let key = VerifyingKey::read(Algorithm::Hs256, SECRET).unwrap();
        let tokens = Verifier::new([("k".parse().unwrap(), key)], None, None).unwrap();
        open().with_tokens(tokens, true, Duration::from_secs(5))
    }

    fn token(user: &str, seconds: u64) -> String {
        let exp = open().now().millis() / 1_000 + seconds;
        let claims = serde_json::json!({ "sub": user, "exp": exp });
        let claims: Claims = serde_json::from_value(claims).unwrap();
        SigningKey::read(SECRET).unwrap().sign(&"k".parse().unwrap(), &claims).unwrap()
    }

    fn hello(user: Option<&str>, token: Option<String>) -> Hello {
        Hello {
            user: user.map(|user| user.parse().unwrap()),
            token: token.map(Token::from),
            ..Hello::default()
        }
    }

    fn user_of(who: &Principal) -> &str {
        who.identity().user().as_str()
    }

    #[test]
    fn hello_at_its_word_cannot_change_the_user_after_a_command() {
        let (open, mut who) = (open(), Principal::unverified("anonymous".parse().unwrap()));
        who.hello(&hello(Some("ann"), None), &open, HERE).unwrap();
        who.hello(&hello(Some("bob"), Some("whatever".into())), &open, HERE).unwrap();
        who.settle();
        assert_eq!(user_of(&who), "bob");
        assert!(matches!(who.hello(&hello(Some("ann"), None), &open, HERE), Err(HelloError::Refused(_))));
        who.hello(&hello(Some("bob"), None), &open, HERE).unwrap();
        who.hello(&Hello::default(), &open, HERE).unwrap();
        assert_eq!(user_of(&who), "bob");
    }

    #[test]
    fn device_cannot_change_after_a_command_either() {
        let (open, mut who) = (open(), Principal::unverified("ann".parse().unwrap()));
        let on = |device: &str| Hello { device: Some(device.to_owned()), ..Hello::default() };
        who.hello(&on("phone"), &open, HERE).unwrap();
        who.hello(&on("laptop"), &open, HERE).unwrap();
        who.settle();
        assert!(matches!(who.hello(&on("phone"), &open, HERE), Err(HelloError::Refused(_))));
        who.hello(&on("laptop"), &open, HERE).unwrap();
        who.hello(&Hello::default(), &open, HERE).unwrap();
        assert_eq!(who.device(), Some("laptop"));
    }

    #[tokio::test(start_paused = true)]
    async fn client_is_unauthorized_until_it_presents_a_token() {
        let (access, mut who) = (asking(), Principal::unknown());
        assert_eq!(who.current(access.now()).unwrap_err().code, ErrorCode::Unauthorized);
        let refused = who.hello(&hello(Some("ann"), None), &access, HERE).unwrap_err();
        assert_eq!(refused, HelloError::Refused(missing()));
        assert!(who.time_left(&access, Instant::now()).unwrap() > Duration::from_secs(4));
        // What it says beside its token does not matter.
        who.hello(&hello(Some("bob"), Some(token("ann", 60))), &access, HERE).unwrap();
        assert_eq!(who.current(access.now()).unwrap().user().as_str(), "ann");
        who.hello(&hello(Some("bob"), None), &access, HERE).unwrap();
        assert_eq!(user_of(&who), "ann");
        let invalid = who.hello(&hello(None, Some("a.b.c".into())), &access, HERE);
        assert!(matches!(invalid, Err(HelloError::Invalid(_))));
    }

    #[test]
    fn fresh_token_of_the_same_user_renews_and_another_users_is_refused() {
        let (access, mut who) = (asking(), Principal::unknown());
        who.hello(&hello(None, Some(token("ann", 60))), &access, HERE).unwrap();
        who.settle();
        assert!(who.time_left(&access, Instant::now()).unwrap() <= Duration::from_secs(60));
        who.hello(&hello(None, Some(token("ann", 600))), &access, HERE).unwrap();
        assert!(who.time_left(&access, Instant::now()).unwrap() > Duration::from_secs(500));
        let other = who.hello(&hello(None, Some(token("bob", 600))), &access, HERE).unwrap_err();
        assert!(matches!(other, HelloError::Refused(error) if error.code == ErrorCode::BadRequest));
        assert_eq!(user_of(&who), "ann");
    }

    #[test]
    fn client_is_unauthorized_once_its_token_has_expired() {
        let (access, mut who) = (asking(), Principal::unknown());
        who.hello(&hello(None, Some(token("ann", 60))), &access, HERE).unwrap();
        let later = Timestamp(access.now().millis() + 61_000);
        assert_eq!(who.current(later).unwrap_err().code, ErrorCode::Unauthorized);
    }

    #[test]
    fn relays_client_changes_only_by_the_relays_word() {
        let access = asking();
        let identity = |user: &str| Identity::new(user.parse().unwrap(), Vec::new(), None);
        let mut who = Principal::vouched(identity("ann"));
        assert_eq!(who.time_left(&access, Instant::now()), None);
        who.hello(&hello(Some("bob"), None), &access, HERE).unwrap();
        assert_eq!(user_of(&who), "ann");
        let client = who.hello(&hello(None, Some(token("ann", 60))), &access, HERE);
        assert!(matches!(client, Err(HelloError::Invalid(_))));
        let hop = Hop { from: NodeId(1), to: HERE };
        let ann = Identity::at_its_word("ann".parse().unwrap());
        let voucher = access.vouch_hello(hop, ann).unwrap().secret().to_owned();
        who.hello(&hello(None, Some(voucher)), &access, HERE).unwrap();
        assert_eq!(who.changes(), 1);
    }
}
