//! Totals the reactions of a message by the server's rules, so that a live window equals a fresh page.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use roomkeeper_protocol::Data;
use roomkeeper_types::UserId;
use roomkeeper_types::json::canonical_form;

use crate::{CurrentMessage, LogItem, ReactionTotal};

const KIND_BYTES_MAX: usize = 128;
const KINDS_MAX: usize = 50;
const OWN_MAX: usize = 10;

/// Only then can a client compute the message's totals.
pub(super) fn lists_all_reactions(message: &CurrentMessage) -> bool {
    message.latest_reactions.len() as u64 == message.reactions
}

/// The totals of these reactions, which are oldest first, as `reader` sees them.
pub(super) fn totals_of(reactions: &[LogItem], reader: &UserId) -> Vec<ReactionTotal> {
    let mut kinds: BTreeMap<Vec<u8>, (&Bytes, Vec<&LogItem>)> = BTreeMap::new();
    for reaction in reactions {
        if let Data::Json(data) = &reaction.data
            && data.len() <= KIND_BYTES_MAX
        {
            kinds.entry(canonical_form(data)).or_insert_with(|| (data, Vec::new())).1.push(reaction);
        }
    }
    let mut totals: Vec<_> = kinds.values().map(|(data, equal)| total_of(data, equal, reader)).collect();
    totals.sort_unstable_by(|a, b| b.users.cmp(&a.users).then_with(|| a.data.cmp(&b.data)));
    totals.truncate(KINDS_MAX);
    totals
}

fn total_of(data: &Bytes, reactions: &[&LogItem], reader: &UserId) -> ReactionTotal {
    let senders: HashSet<_> = reactions.iter().map(|reaction| (&reaction.from, reaction.via)).collect();
    let own = reactions.iter().filter(|reaction| reaction.is_sent_by(reader));
    ReactionTotal {
        data: data.clone(),
        users: senders.len() as u64,
        own: own.map(|reaction| reaction.id).take(OWN_MAX).collect(),
    }
}
