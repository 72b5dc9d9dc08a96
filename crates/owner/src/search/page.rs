//! A page of hits, and how the pages of several nodes merge.
//!
//! Between nodes a page is `{"positions": [CURSOR, …], "reply": …}`: the reply of the command, and the position of each hit.

use std::collections::BTreeMap;

use bytes::Bytes;
use roomkeeper_limits::{REPLY_BYTES, hit_size};
use roomkeeper_protocol::{CommandKind, Hit, Reply, SearchOk, decode_reply_json, encode_reply_json};
use roomkeeper_search::Position;
use serde::Deserialize;
use serde_json::value::RawValue;

/// All hits between the start of a page and its end, in some rooms.
#[derive(Debug, Default)]
pub struct SearchPage {
    /// The greatest position first.
    hits: Vec<(Position, Hit)>,
    bytes: usize,
    /// The greatest position that the page does not cover. `None`: it covers the rest.
    next: Option<Position>,
    /// Whether rooms were left out.
    pub(crate) incomplete: bool,
}

impl SearchPage {
    /// An empty page that reaches at most to `next`.
    pub(super) fn ending_at(next: Option<Position>) -> Self {
        Self { next, ..Self::default() }
    }

    /// Whether the page takes the next hit, which has this position. A full page ends before it.
    pub(super) fn takes(&mut self, position: &Position, limit: usize) -> bool {
        if self.next.as_ref().is_some_and(|next| position <= next) {
            return false;
        }
        let has_space = self.hits.len() < limit && self.bytes < REPLY_BYTES;
        if !has_space {
            self.next = Some(position.clone());
        }
        has_space
    }

    pub(super) fn push(&mut self, position: Position, hit: Hit) {
        self.bytes += hit_size(&hit);
        self.hits.push((position, hit));
    }

    /// Merges the pages of different rooms. The result ends where the shortest one does, since that may have more hits there.
    pub(crate) fn merge(pages: Vec<Self>, limit: usize) -> Self {
        let mut merged = Self::ending_at(pages.iter().filter_map(|page| page.next.clone()).max());
        merged.incomplete = pages.iter().any(|page| page.incomplete);
        let hits: BTreeMap<Position, Hit> = pages.into_iter().flat_map(|page| page.hits).collect();
        for (position, hit) in hits.into_iter().rev() {
            if !merged.takes(&position, limit) {
                break;
            }
            merged.push(position, hit);
        }
        merged
    }

    pub(crate) fn into_reply(self) -> SearchOk {
        SearchOk {
            hits: self.hits.into_iter().map(|(_, hit)| hit).collect(),
            searched_to: self.next.as_ref().map(|next| next.time),
            next: self.next.as_ref().map(Position::to_string),
            incomplete: self.incomplete,
        }
    }

    /// The JSON for the node that merges.
    #[must_use]
    pub fn encode(self) -> Bytes {
        let positions: serde_json::Value =
            self.hits.iter().map(|(position, _)| position.to_string()).collect();
        let head = format!("{{\"positions\":{positions},\"reply\":");
        let reply = encode_reply_json(&Reply::Search(self.into_reply()));
        [head.as_bytes(), &reply[..], &b"}"[..]].concat().into()
    }

    /// `None` unless [`SearchPage::encode`] wrote it.
    pub(crate) fn decode(body: &Bytes) -> Option<Self> {
        #[derive(Deserialize)]
        struct Encoded<'b> {
            positions: Vec<String>,
            #[serde(borrow)]
            reply: &'b RawValue,
        }

        let Encoded { positions, reply } = serde_json::from_slice(body).ok()?;
        let reply = decode_reply_json(CommandKind::Search, &body.slice_ref(reply.get().as_bytes()));
        let Ok(Reply::Search(reply)) = reply else { return None };
        if positions.len() != reply.hits.len() {
            return None;
        }
        let mut found = Self::ending_at(reply.next.as_deref().map(str::parse::<Position>).transpose().ok()?);
        found.incomplete = reply.incomplete;
        for (position, hit) in positions.iter().zip(reply.hits) {
            found.push(position.parse().ok()?, hit);
        }
        Some(found)
    }
}
