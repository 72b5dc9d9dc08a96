//! Which keys the nodes' certificates have had, and which invitations were used. Pure: equal on every replica.
//!
//! ```text
//! 06       keys and invitations
//! 06 01    when the cluster was restored from a backup, if it was
//! ```
//!
//! A certificate is refused once all nodes that have shown one with its key were removed. Expired keys stay: a renewed certificate may have the same one.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use roomkeeper_consensus::versioned;
use roomkeeper_rows::{Rows, RowsError, Write};
use roomkeeper_types::{NodeId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::command::{MetaReply, Refusal};
use crate::state::MetaState;

const KEY: &[u8] = &[0x06];
const RESTORED_KEY: &[u8] = &[0x06, 0x01];
const VERSION: u8 = 1;

/// Keys that are kept. Beyond that, one of a present node is forgotten, which shows it again.
const KEYS_MAX: usize = 4_096;
/// Invitations that may be used within their time.
pub(crate) const INVITATIONS_MAX: usize = 1_024;
/// Clocks of nodes may differ by this much: what has expired is kept for as long.
const CLOCKS_DIFFER_MS: u64 = 24 * 3_600_000;

/// A key of a certificate, by its id.
type Key = [u8; 32];

/// What meta knows of certificates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificates {
    keys: BTreeMap<Key, Shown>,
    invitations: BTreeMap<[u8; 16], Redeemed>,
    /// Stored in a separate row, which only a restore writes.
    #[serde(skip)]
    restored: Option<Timestamp>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Shown {
    /// The nodes whose certificates have had this key: one, unless an operator copied it.
    by: BTreeSet<NodeId>,
    /// When the last of these certificates expires.
    until: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Redeemed {
    /// The public key that was certified.
    by: Vec<u8>,
    /// When the invitation expires.
    until: Timestamp,
}

/// Something to remember. `at`: when it was proposed. May be ordered twice: the second time changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each variant's comment covers its fields")]
pub enum CertificateOrder {
    /// A node's certificate has this key, and is valid until then.
    Show { node: NodeId, key: Key, until: Timestamp, at: Timestamp },
    /// A machine uses an invitation, which is valid until then, to have this public key certified.
    Redeem { invitation: [u8; 16], by: Vec<u8>, until: Timestamp, at: Timestamp },
}

impl Certificates {
    pub(crate) fn read<R: Rows>(rows: &R) -> Result<Self, RowsError> {
        let Some(row) = rows.get(KEY)? else { return Ok(Self::default()) };
        let unreadable = |error: versioned::DecodeError| RowsError::Io(Box::new(error));
        let restored = rows
            .get(RESTORED_KEY)?
            .map(|row| versioned::decode(VERSION, &row))
            .transpose()
            .map_err(unreadable)?;
        Ok(Self { restored, ..versioned::decode(VERSION, &row).map_err(unreadable)? })
    }

    /// The rows of a cluster that is restored from `former`. It keeps used invitations, and the keys of removed nodes. These go to node 0, which
    /// counts as removed in every cluster.
    pub(crate) fn for_new_cluster(mut self, former: &MetaState, now: Timestamp) -> [Write; 2] {
        self.keys.retain(|_, shown| shown.by.iter().all(|node| former.was_removed(*node)));
        self.keys.values_mut().for_each(|shown| shown.by = [NodeId(0)].into());
        [self.write(), Write::Put(Bytes::from_static(RESTORED_KEY), versioned::encode(VERSION, &now))]
    }

    pub(crate) fn write(&self) -> Write {
        Write::Put(Bytes::from_static(KEY), versioned::encode(VERSION, self))
    }

    /// Whether the node is known to have a certificate with this key, valid until then.
    pub fn has(&self, node: NodeId, key: Key, until: Timestamp) -> bool {
        self.keys.get(&key).is_some_and(|shown| shown.by.contains(&node) && shown.until >= until)
    }

    /// Whether a node is known to have had a certificate with this key, valid until then or longer.
    pub fn has_shown(&self, key: Key, until: Timestamp) -> bool {
        self.keys.get(&key).is_some_and(|shown| shown.until >= until)
    }

    /// Whether an invitation that was written at this time may have uses that a restore has forgotten.
    pub fn predates_restore(&self, written: Timestamp) -> bool {
        self.restored.is_some_and(|restored| written <= restored)
    }

    /// The public key for which the invitation was used, if it was.
    pub fn user_of(&self, invitation: [u8; 16]) -> Option<&[u8]> {
        self.invitations.get(&invitation).map(|redeemed| &redeemed.by[..])
    }

    /// Carries out an order. What is refused changes nothing.
    pub(crate) fn apply(&mut self, state: &MetaState, order: CertificateOrder) -> MetaReply {
        let (CertificateOrder::Show { at, .. } | CertificateOrder::Redeem { at, .. }) = &order;
        let is_over = |until: Timestamp| until.millis().saturating_add(CLOCKS_DIFFER_MS) < at.millis();
        self.invitations.retain(|_, redeemed| !is_over(redeemed.until));
        match order {
            CertificateOrder::Show { node, .. } if !state.nodes.contains_key(&node) => {
                MetaReply::Refused(Refusal::UnknownNode(node))
            }
            CertificateOrder::Show { node, key, until, .. } => {
                let shown = self.keys.entry(key).or_insert(Shown { by: BTreeSet::new(), until });
                shown.by.insert(node);
                shown.until = shown.until.max(until);
                if self.keys.len() > KEYS_MAX
                    && let Some(first) = self
                        .keys
                        .iter()
                        .min_by_key(|(_, shown)| {
                            (shown.by.iter().all(|node| state.was_removed(*node)), shown.until)
                        })
                        .map(|(key, _)| *key)
                {
                    self.keys.remove(&first);
                }
                MetaReply::Done
            }
            CertificateOrder::Redeem { invitation, by, until, .. } => match self.invitations.get(&invitation)
            {
                Some(redeemed) if redeemed.by == by => MetaReply::Done,
                Some(_) => MetaReply::Refused(Refusal::InvitationUsed),
                None if self.invitations.len() >= INVITATIONS_MAX => {
                    MetaReply::Refused(Refusal::TooManyInvitations)
                }
                None => {
                    self.invitations.insert(invitation, Redeemed { by, until });
                    MetaReply::Done
                }
            },
        }
    }

    /// The keys of nodes that were removed, but for those that a present node has too.
    pub fn of_removed(&self, state: &MetaState) -> BTreeMap<Key, NodeId> {
        let gone = |shown: &Shown| {
            let is_gone = shown.by.iter().all(|node| state.was_removed(*node));
            shown.by.last().copied().filter(|_| is_gone)
        };
        self.keys.iter().filter_map(|(key, shown)| Some((*key, gone(shown)?))).collect()
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_rows::MemRows;
    use roomkeeper_types::ShardCount;

    use super::*;
    use crate::testing::cluster_of;

    const DAY: u64 = 24 * 3_600_000;

    fn show(node: u32, key: u8, until: u64, at: u64) -> CertificateOrder {
        CertificateOrder::Show {
            node: NodeId(node),
            key: [key; 32],
            until: Timestamp(until * DAY),
            at: Timestamp(at * DAY),
        }
    }

    fn redeem(invitation: u8, by: u8, at: u64) -> CertificateOrder {
        let (until, at) = (Timestamp(100 * DAY), Timestamp(at * DAY));
        CertificateOrder::Redeem { invitation: [invitation; 16], by: vec![by], until, at }
    }

    #[test]
    fn keys_of_a_removed_node_are_refused_unless_another_one_has_them() {
        let (mut state, mut certificates) =
            (cluster_of(3, ShardCount::new(1).unwrap()), Certificates::default());
        for order in [show(2, 2, 100, 1), show(3, 3, 100, 1), show(3, 30, 200, 90), show(3, 2, 100, 90)] {
            for _ in 0..2 {
                assert_eq!(certificates.apply(&state, order.clone()), MetaReply::Done);
            }
        }
        assert!(certificates.of_removed(&state).is_empty());
        state.remove(NodeId(3), true).unwrap();
        let keys: Vec<_> = certificates.of_removed(&state).into_iter().collect();
        assert_eq!(keys, [([3; 32], NodeId(3)), ([30; 32], NodeId(3))]);
        let unknown = certificates.apply(&state, show(3, 31, 200, 90));
        assert_eq!(unknown, MetaReply::Refused(Refusal::UnknownNode(NodeId(3))));
        // One has expired, and is refused all the same.
        assert_eq!(certificates.apply(&state, show(2, 4, 300, 102)), MetaReply::Done);
        assert_eq!(certificates.of_removed(&state).len(), 2);
    }

    #[test]
    fn restored_cluster_trusts_no_earlier_invitation() {
        let state = cluster_of(1, ShardCount::new(1).unwrap());
        assert!(!Certificates::default().predates_restore(Timestamp(0)));
        let mut rows = MemRows::default();
        rows.apply_writes(&Certificates::default().for_new_cluster(&state, Timestamp(7)));
        let mut restored = Certificates::read(&rows).unwrap();
        assert_eq!(restored.apply(&state, redeem(1, 1, 99)), MetaReply::Done);
        rows.apply_writes(&[restored.write()]);
        let reopened = Certificates::read(&rows).unwrap();
        assert_eq!([0, 7, 8].map(|time| reopened.predates_restore(Timestamp(time))), [true, true, false]);
    }

    #[test]
    fn invitation_is_good_for_one_key() {
        let (state, mut certificates) = (cluster_of(1, ShardCount::new(1).unwrap()), Certificates::default());
        let mut apply = |order| certificates.apply(&state, order);
        for _ in 0..2 {
            assert_eq!(apply(redeem(1, 1, 99)), MetaReply::Done, "an answer may be lost");
        }
        assert_eq!(apply(redeem(1, 2, 99)), MetaReply::Refused(Refusal::InvitationUsed));
        assert_eq!(apply(redeem(2, 2, 99)), MetaReply::Done);
    }
}
