//! Puts a summary together from the room's part and the user's.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use bytes::Bytes;
use roomkeeper_protocol::{SUMMARY_UNCHANGED, Summary, SummaryArgs};
use serde::Serialize;
use serde_json::value::RawValue;

use super::wire::{Position, Preview, RoomState};

/// `readers` is a multiple of this. It paces read marks, and must not reveal who is present in a small room.
const READERS_STEP: u64 = 100;

/// What all summaries of a room have in common.
pub(super) struct Shared {
    pub(super) state: RoomState,
    pub(super) preview: Option<Preview>,
    pub(super) readers: u64,
}

/// A summary whose `last` is encoded already.
#[derive(Serialize)]
struct Value<'a> {
    #[serde(flatten)]
    summary: Summary,
    #[serde(skip_serializing_if = "Option::is_none")]
    last: Option<&'a RawValue>,
}

impl Value<'_> {
    fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("a summary has no maps").into()
    }
}

impl Shared {
    /// The value of the view with these arguments.
    pub(super) fn encode(&self, position: Position, args: &SummaryArgs) -> Bytes {
        let summary = Summary {
            life: self.state.life,
            first: position.first,
            head: self.state.head,
            committed: position.committed,
            unread: position.unread,
            last: None,
            actions: position.actions,
            retain_ms: self.state.retain_ms,
            readers: if args.joined { self.readers - self.readers % READERS_STEP } else { 0 },
            tag: None,
        };
        let preview = self.preview.as_ref().filter(|last| !args.joined && last.offset >= position.first);
        let mut value = Value { summary, last: preview.map(|last| &*last.json) };
        let untagged = value.encode();
        let Some(known) = &args.known else { return untagged };
        // Equal on all nodes of one build. Where it differs, the client only gets the value again.
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&untagged);
        let tag = format!("{:012x}", hash >> 16);
        if tag == *known {
            return Bytes::from_static(SUMMARY_UNCHANGED.as_bytes());
        }
        value.summary.tag = Some(tag);
        value.encode()
    }
}
