//! The keys that sign the checkpoints of rooms with proofs. Pure: equal on every replica.
//!
//! ```text
//! 08    the keys, oldest first
//! ```
//!
//! There is none until an operator enables proofs. From then on the cluster has entries and rows that nodes of earlier
//! versions cannot read.

use std::fmt;

use bytes::Bytes;
use roomkeeper_consensus::versioned;
use roomkeeper_rows::{Rows, RowsError, Write};
use serde::{Deserialize, Serialize};

const KEY: &[u8] = &[0x08];
const VERSION: u8 = 1;

/// Keys that sign: the present one, and the one before for those who do not know the present one yet.
const KEYS_MAX: usize = 2;

/// The seed of an Ed25519 key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProofKey(pub [u8; 32]);

impl fmt::Debug for ProofKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ProofKey(..)")
    }
}

/// Another key. May be ordered twice: the second time changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewProofKey {
    /// The new key.
    pub key: ProofKey,
    /// Whether to add the key even if the cluster has one.
    pub replaces: bool,
}

/// What the rows hold.
pub(crate) fn read<R: Rows>(rows: &R) -> Result<Vec<ProofKey>, RowsError> {
    let Some(row) = rows.get(KEY)? else { return Ok(Vec::new()) };
    versioned::decode(VERSION, &row).map_err(|error| RowsError::Io(Box::new(error)))
}

pub(crate) fn write(keys: &[ProofKey]) -> Write {
    Write::Put(Bytes::from_static(KEY), versioned::encode(VERSION, &keys))
}

/// Carries out an order.
pub(crate) fn add(keys: &mut Vec<ProofKey>, NewProofKey { key, replaces }: NewProofKey) {
    if keys.is_empty() || (replaces && !keys.contains(&key)) {
        keys.push(key);
        keys.drain(..keys.len().saturating_sub(KEYS_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_drawn_once_and_replaced_by_order_only() {
        let mut keys = Vec::new();
        let mut order = |key: u8, replaces| {
            add(&mut keys, NewProofKey { key: ProofKey([key; 32]), replaces });
            keys.iter().map(|key| key.0[0]).collect::<Vec<_>>()
        };
        assert_eq!(order(1, false), [1]);
        assert_eq!(order(2, false), [1], "proofs were enabled twice");
        assert_eq!(order(3, true), [1, 3]);
        assert_eq!(order(3, true), [1, 3], "it was ordered twice");
        assert_eq!(order(4, true), [3, 4]);
    }
}
