//! The keys that seal session tokens, once an operator has replaced the founder's key. Pure: equal on every replica.
//!
//! ```text
//! 04    the secrets, oldest first
//! ```
//!
//! Older secrets stay for as long as a session that they sealed may last.

use std::fmt;

use bytes::Bytes;
use roomkeeper_consensus::versioned;
use roomkeeper_rows::{Rows, RowsError, Write};
use roomkeeper_types::Timestamp;
use serde::{Deserialize, Serialize};

use crate::command::{MetaReply, Refusal};
use crate::identity::RelayKey;

const KEY: &[u8] = &[0x04];
const VERSION: u8 = 1;

/// Longest life of a session, 30 days, and one for clocks that differ, in milliseconds.
const SESSION_MS_MAX: u64 = 31 * 24 * 3_600_000;
/// Secrets that are kept. Every token is tried with each.
pub(crate) const SECRETS_MAX: usize = 32;

/// What tokens of sessions are sealed with.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionSecret {
    /// The secret.
    pub key: [u8; 32],
    /// From when on new tokens are sealed with it. Every node has it by then.
    pub from: Timestamp,
}

impl fmt::Debug for SessionSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SessionSecret").field("from", &self.from).finish_non_exhaustive()
    }
}

/// A new secret. May be ordered twice: the second time changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rotation {
    /// The new secret.
    pub secret: SessionSecret,
    /// When it was ordered.
    pub at: Timestamp,
    /// Forget the others, and with them the sessions that they sealed.
    pub ends_sessions: bool,
}

/// What the rows hold: nothing until the first rotation.
pub(crate) fn read<R: Rows>(rows: &R) -> Result<Vec<SessionSecret>, RowsError> {
    let Some(row) = rows.get(KEY)? else { return Ok(Vec::new()) };
    versioned::decode(VERSION, &row).map_err(|error| RowsError::Io(Box::new(error)))
}

pub(crate) fn write(secrets: &[SessionSecret]) -> Write {
    Write::Put(Bytes::from_static(KEY), versioned::encode(VERSION, &secrets))
}

/// Carries out an order. What is refused changes nothing. `founders`: the key that sealed tokens before the first rotation.
pub(crate) fn rotate(secrets: &mut Vec<SessionSecret>, founders: RelayKey, order: Rotation) -> MetaReply {
    let Rotation { secret, at, ends_sessions } = order;
    if secrets.iter().any(|known| known.key == secret.key) {
        return MetaReply::Done;
    }
    let mut kept = match secrets.is_empty() {
        true => vec![SessionSecret { key: founders.0, from: Timestamp(0) }],
        false => secrets.clone(),
    };
    // One is of no use when the next one has sealed all tokens for so long.
    let is_useless = |next: &SessionSecret| next.from.millis().saturating_add(SESSION_MS_MAX) < at.millis();
    let useless = kept.iter().skip(1).take_while(|next| is_useless(next)).count();
    kept.drain(..useless);
    if ends_sessions {
        kept.clear();
    }
    if kept.len() >= SECRETS_MAX {
        return MetaReply::Refused(Refusal::TooManySecrets);
    }
    kept.push(secret);
    *secrets = kept;
    MetaReply::Done
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 24 * 3_600_000;

    fn order(key: u8, day: u64) -> Rotation {
        let at = Timestamp(day * DAY);
        Rotation { secret: SessionSecret { key: [key; 32], from: at }, at, ends_sessions: false }
    }

    fn keys(secrets: &[SessionSecret]) -> Vec<u8> {
        secrets.iter().map(|secret| secret.key[0]).collect()
    }

    #[test]
    fn old_secret_stays_for_as_long_as_a_session_may_last() {
        let (mut secrets, founders) = (Vec::new(), RelayKey([9; 32]));
        for (key, day, kept) in
            [(1, 100, vec![9, 1]), (2, 110, vec![9, 1, 2]), (3, 132, vec![1, 2, 3]), (4, 300, vec![3, 4])]
        {
            for _ in 0..2 {
                assert_eq!(rotate(&mut secrets, founders, order(key, day)), MetaReply::Done);
                assert_eq!(keys(&secrets), kept, "day {day}");
            }
        }
        let ends = Rotation { ends_sessions: true, ..order(5, 301) };
        assert_eq!(rotate(&mut secrets, founders, ends), MetaReply::Done);
        assert_eq!(keys(&secrets), [5]);
    }

    #[test]
    fn secrets_beyond_the_bound_are_refused() {
        let (mut secrets, founders) = (Vec::new(), RelayKey([200; 32]));
        for key in 1..SECRETS_MAX as u8 {
            assert_eq!(rotate(&mut secrets, founders, order(key, 100)), MetaReply::Done);
        }
        let refused = MetaReply::Refused(Refusal::TooManySecrets);
        assert_eq!(rotate(&mut secrets, founders, order(100, 100)), refused);
        assert_eq!(secrets.len(), SECRETS_MAX);
    }
}
