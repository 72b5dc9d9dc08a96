//! A token's stand-in for a URL, which downloads one file. It is sealed with that file's key, so it ends with the file.

use roomkeeper_types::{LifeId, RoomName, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{Identity, Sealed, SessionKey, SessionTokenError, TokenRef};

/// Tickets expire at a multiple of this, so that a browser's cache sees the same URL again.
const EXPIRY_STEP_MS: u64 = 30 * 60 * 1_000;

/// The client for whom tickets are made. Only the node that has seen its token can describe it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LinkHolder {
    /// It expires with the first of its tokens.
    identity: Identity,
    /// Revoking any of these revokes the tickets.
    tokens: Vec<TokenRef>,
    expires: Timestamp,
}

#[derive(Serialize, Deserialize)]
struct FileTicket {
    life: LifeId,
    holder: LinkHolder,
}

impl Sealed for FileTicket {
    const PREFIX: &'static str = "rkf_";
}

impl LinkHolder {
    /// A holder for 30 to 60 minutes, or until one of its tokens for this room expires.
    #[must_use]
    pub fn new(identity: &Identity, room: &RoomName, now: Timestamp) -> Self {
        let opener = identity.opener_of(room);
        let rounded = Timestamp((now.millis() / EXPIRY_STEP_MS + 2) * EXPIRY_STEP_MS);
        let tokens = identity.token().into_iter().chain(opener.and_then(Identity::token)).cloned().collect();
        let mut narrowed = identity.clone().narrowed_to(room).with_visit(0);
        if let Some(end) = opener.and_then(Identity::expires) {
            narrowed = narrowed.until(end);
        }
        let expires = narrowed.expires().map_or(rounded, |end| end.min(rounded));
        Self { identity: narrowed, tokens, expires }
    }

    /// From when its tickets begin no download. A running one goes on until a token is revoked.
    #[must_use]
    pub fn expires(&self) -> Timestamp {
        self.expires
    }

    /// The tokens that its tickets stand for.
    #[must_use]
    pub fn tokens(&self) -> &[TokenRef] {
        &self.tokens
    }

    /// The ticket for the file that has this key, in this life of its room.
    ///
    /// # Errors
    /// It cannot be sealed, which does not happen.
    pub fn ticket(&self, key: &[u8; 32], life: LifeId) -> Result<String, SessionTokenError> {
        SessionKey::new(key).seal(&FileTicket { life, holder: self.clone() })
    }

    /// The holder of a ticket, who may have expired. `None`: the ticket was not made for this key and life.
    #[must_use]
    pub fn of_ticket(ticket: &str, key: &[u8; 32], life: LifeId) -> Option<Self> {
        let opened: FileTicket = SessionKey::open(ticket, [&SessionKey::new(key)]).ok()?;
        (opened.life == life).then_some(opened.holder)
    }

    /// Its identity, if `is_valid` accepts that alone and with each of its tokens.
    pub fn verified(self, is_valid: impl Fn(&Identity) -> bool) -> Option<Identity> {
        let Self { identity, tokens, .. } = self;
        let has_valid_tokens = tokens.into_iter().all(|token| is_valid(&identity.clone().with_token(token)));
        (has_valid_tokens && is_valid(&identity)).then_some(identity)
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::ShardId;

    use super::*;
    use crate::Action;

    const KEY: [u8; 32] = [7; 32];
    const LIFE: LifeId = LifeId { shard: ShardId(1), index: 2, ordinal: 3 };

    fn ann(token: &str, expires: Option<u64>) -> Identity {
        let token = TokenRef { id: Some(token.to_owned()), ..TokenRef::default() };
        Identity::new("ann".parse().unwrap(), Vec::new(), expires.map(Timestamp)).with_token(token)
    }

    fn holder(identity: &Identity, now: u64) -> LinkHolder {
        LinkHolder::new(identity, &"a".parse().unwrap(), Timestamp(now))
    }

    #[test]
    fn ticket_stays_the_same_for_half_an_hour_and_never_outlasts_its_token() {
        let ticket = |now| holder(&ann("t", None), now).ticket(&KEY, LIFE).unwrap();
        assert_eq!(ticket(0), ticket(EXPIRY_STEP_MS - 1));
        assert_ne!(ticket(0), ticket(EXPIRY_STEP_MS));
        assert_eq!(holder(&ann("t", None), EXPIRY_STEP_MS - 1).expires(), Timestamp(2 * EXPIRY_STEP_MS));
        assert_eq!(holder(&ann("t", Some(9)), 0).expires(), Timestamp(9));
    }

    #[test]
    fn holder_outlasts_its_ticket_until_its_token_expires() {
        for end in [None, Some(9 * EXPIRY_STEP_MS)] {
            let holder = holder(&ann("t", end), 0);
            assert_eq!(holder.expires(), Timestamp(2 * EXPIRY_STEP_MS));
            assert_eq!(holder.verified(|_| true).unwrap().expires(), end.map(Timestamp));
        }
    }

    #[test]
    fn ticket_opens_only_with_its_key_and_life() {
        let ticket = holder(&ann("t", None), 0).ticket(&KEY, LIFE).unwrap();
        assert!(LinkHolder::of_ticket(&ticket, &KEY, LIFE).is_some());
        assert!(LinkHolder::of_ticket(&ticket, &[8; 32], LIFE).is_none());
        assert!(LinkHolder::of_ticket(&ticket, &KEY, LifeId { index: 9, ..LIFE }).is_none());
        assert!(LinkHolder::of_ticket(&ticket[..ticket.len() - 4], &KEY, LIFE).is_none());
    }

    #[test]
    fn ticket_ends_with_the_further_token_that_opened_the_room() {
        let room: RoomName = "a".parse().unwrap();
        let actions = [Action::Subscribe].into_iter().collect();
        let identity = ann("own", None).with_channel(room.clone(), actions, &ann("further", Some(9)));
        let ticket = holder(&identity, 0).ticket(&KEY, LIFE).unwrap();
        let opened = LinkHolder::of_ticket(&ticket, &KEY, LIFE).unwrap();
        assert_eq!(opened.expires(), Timestamp(9));
        for revoked in ["own", "further"] {
            let is_valid =
                |it: &Identity| it.token().is_none_or(|token| token.id.as_deref() != Some(revoked));
            assert_eq!(opened.clone().verified(is_valid), None);
        }
        let reader = opened.verified(|_| true).unwrap();
        assert!(reader.allows(Action::Subscribe, &room) && reader.is_expired(Timestamp(9)));
    }
}
