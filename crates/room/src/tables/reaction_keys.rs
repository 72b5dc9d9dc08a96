//! Keys of the reaction totals. They are in the table [`Related`](Table::Related), with relation bytes that its index does not use.
//!
//! ```text
//! start      1f │ life                                                                   version u8 = 1 │ offset u64
//! tallied    1f │ life │ reaction id │ 4                                                 → TalliedRow
//! kinds      1f │ life │ message id  │ 5                                                 → CountRow: the message's kinds
//! rank       1f │ life │ message id  │ 6 │ place u32, from 1                             → RankRow
//! place      1f │ life │ message id  │ 7 │ kind (16)                                     → CountRow: the kind's place
//! repeats    1f │ life │ message id  │ 8 │ via u8 │ len u8, user │ kind (16)             → CountRow: the sender's reactions
//! own        as repeats │ offset u64                                                     version u8 = 1 │ reaction id (16)
//! ```

use std::ops::Range;

use bytes::BufMut;
use roomkeeper_types::{LifeId, MessageId, Offset, UserId, Via};

use super::keys::{self, LIFE_END, Relation};
use super::table::Table;
use crate::entry::wire::{Reader, WriteExt};
use crate::row::ReactionKind;

const TALLIED: u8 = 4;
const KINDS: u8 = 5;
const RANK: u8 = 6;
const PLACE: u8 = 7;
const REPEATS: u8 = 8;

/// Key of the offset from which a room's reactions are in the totals.
pub(crate) fn start(life: LifeId) -> Vec<u8> {
    keys::of_life::<LIFE_END>(Table::Related, life).to_vec()
}

pub(crate) fn tallied(life: LifeId, reaction: MessageId) -> Vec<u8> {
    under(life, reaction, TALLIED, &[])
}

/// The keys of one message's totals.
#[derive(Clone, Copy)]
pub(crate) struct TotalsKeys {
    pub(crate) life: LifeId,
    pub(crate) message: MessageId,
}

impl TotalsKeys {
    pub(crate) fn kinds(self) -> Vec<u8> {
        under(self.life, self.message, KINDS, &[])
    }

    pub(crate) fn rank(self, place: u32) -> Vec<u8> {
        under(self.life, self.message, RANK, &place.to_be_bytes())
    }

    pub(crate) fn place(self, kind: ReactionKind) -> Vec<u8> {
        under(self.life, self.message, PLACE, &kind.0)
    }

    pub(crate) fn repeats(self, (from, via): (&UserId, Via), kind: ReactionKind) -> Vec<u8> {
        let mut key = under(self.life, self.message, REPEATS, &[]);
        key.put_via(via);
        key.put_name(from.as_str());
        key.put_slice(&kind.0);
        key
    }

    pub(crate) fn own(self, sender: (&UserId, Via), kind: ReactionKind, offset: Offset) -> Vec<u8> {
        let mut key = self.repeats(sender, kind);
        key.put_u64(offset.get());
        key
    }
}

/// If deleting this key removes a reaction: its room, and keys that may have held its data or its kind.
pub(crate) fn traces(deleted: &[u8]) -> Option<(LifeId, Range<Vec<u8>>)> {
    let mut key = Reader::new(deleted.strip_prefix(&[Table::Related.byte()])?);
    let life = key.life().ok()?;
    let id = key.message_id().ok()?;
    let is_reaction = [Relation::Reaction as u8, TALLIED].contains(&key.u8().ok()?);
    is_reaction.then(|| (life, under(life, id, TALLIED, &[])..under(life, id, REPEATS + 1, &[])))
}

fn under(life: LifeId, id: MessageId, relation: u8, rest: &[u8]) -> Vec<u8> {
    [&keys::of_life::<LIFE_END>(Table::Related, life)[..], &id.0[..], &[relation], rest].concat()
}
