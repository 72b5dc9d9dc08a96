//! Reads the totals of a message's reactions, at a cost that does not grow with their number.

use bytes::Bytes;
use roomkeeper_types::{MessageId, Offset, UserId, Via};

use super::RoomInfo;
use super::current::{CurrentMessage, Related};
use crate::item::Item;
use crate::row::{RankRow, ReactionKind, decode_totals_start, read_v1};
use crate::tables::keys::Relation;
use crate::tables::reaction_keys::{self, TotalsKeys};
use crate::tables::scan::{Order, collect};
use crate::{Rows, RowsError};

const KINDS_MAX: usize = 50;
const OWN_MAX: usize = 10;
/// Approximate bytes in a reply: of a total without its data, and of each id.
const FIELD_BYTES: usize = 40;

/// The reactions to a message whose data is one JSON value of at most 128 bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReactionTotal {
    /// The value, in one of the spellings that were sent.
    pub data: Bytes,
    /// Their distinct senders.
    pub users: u64,
    /// The reader's oldest ten among them, oldest first.
    pub own: Vec<MessageId>,
}

impl ReactionTotal {
    pub(super) fn size(&self) -> usize {
        self.data.len() + FIELD_BYTES * (1 + self.own.len())
    }
}

/// The most used kinds of a message whose latest reactions are read. Kinds with equally many users are sorted by their data.
/// `None`: the room's index must be extended first.
pub(super) fn totals<R: Rows>(
    rows: &R,
    room: &RoomInfo,
    message: &CurrentMessage,
    reader: &UserId,
) -> Result<Option<Vec<ReactionTotal>>, RowsError> {
    let mut totals = if message.latest_reactions.len() as u64 == message.reactions {
        fold(&message.latest_reactions, reader)
    } else {
        let key = reaction_keys::start(room.life);
        let start = decode_totals_start(&key, rows.get(&key)?)?.unwrap_or(room.next);
        let reactions = Related { life: room.life, target: message.item.id, relation: Relation::Reaction };
        match reactions.offsets(rows, Offset::FIRST..start.max(room.first), Order::Forward, 1)?.pop() {
            None => stored(rows, room, message.item.id, reader)?,
            // This reaction named the message before it existed. The stored totals would reveal it to a reader who may not see it.
            Some(oldest) if oldest < room.first => fold(&message.latest_reactions, reader),
            Some(_) => return Ok(None),
        }
    };
    totals.sort_unstable_by(|a, b| b.users.cmp(&a.users).then_with(|| a.data.cmp(&b.data)));
    totals.truncate(KINDS_MAX);
    Ok(Some(totals))
}

fn stored<R: Rows>(
    rows: &R,
    room: &RoomInfo,
    message: MessageId,
    reader: &UserId,
) -> Result<Vec<ReactionTotal>, RowsError> {
    let keys = TotalsKeys { life: room.life, message };
    let places = (keys.rank(1), keys.rank(KINDS_MAX as u32 + 1));
    let ranks =
        collect(rows, places, Order::Forward, KINDS_MAX, |key, value| RankRow::decode(key, value).map(Some))?;
    let mut totals = Vec::with_capacity(ranks.len());
    for RankRow { users, kind, data } in ranks {
        let key_at = |offset| keys.own((reader, Via::Client), kind, offset);
        let range = (key_at(room.first), key_at(room.next));
        let own = collect(rows, range, Order::Forward, OWN_MAX, |key, value| {
            read_v1(key, value, |row| row.message_id()).map(Some)
        })?;
        totals.push(ReactionTotal { data, users, own });
    }
    Ok(totals)
}

/// One kind during a fold.
struct Group<'a> {
    kind: ReactionKind,
    data: Bytes,
    senders: Vec<(&'a UserId, Via)>,
    own: Vec<MessageId>,
}

/// The totals of a few reactions, which are oldest first and have their latest content.
fn fold(reactions: &[Item], reader: &UserId) -> Vec<ReactionTotal> {
    let mut groups: Vec<Group<'_>> = Vec::new();
    for reaction in reactions {
        let (_, content) = reaction.payload.split();
        let Some(kind) = ReactionKind::of(&content) else { continue };
        let place = groups.iter().position(|group| group.kind == kind).unwrap_or(groups.len());
        if place == groups.len() {
            groups.push(Group { kind, data: content.bytes, senders: Vec::new(), own: Vec::new() });
        }
        let group = &mut groups[place];
        let sender = (&reaction.from, reaction.via);
        if !group.senders.contains(&sender) {
            group.senders.push(sender);
        }
        if sender == (reader, Via::Client) && group.own.len() < OWN_MAX {
            group.own.push(reaction.id);
        }
    }
    groups
        .into_iter()
        .map(|group| ReactionTotal { data: group.data, users: group.senders.len() as u64, own: group.own })
        .collect()
}
