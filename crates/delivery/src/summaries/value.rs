//! Puts a summary together from the room's part and the user's.

#![allow(missing_docs, reason = "most fields have the names and the meaning that they have in the protocol")]

use std::borrow::Cow;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use bytes::Bytes;
use roomkeeper_protocol::{SUMMARY_UNCHANGED, Summary, SummaryArgs};
use roomkeeper_types::ConsumerId;
use serde::Serialize;
use serde_json::value::RawValue;

use super::wire::{Conversation, Position, Preview, RoomState, Seen, Settings};

/// `readers` is a multiple of this. It paces read marks, and must not reveal who is present in a small room.
const READERS_STEP: u64 = 100;

/// What all summaries of a room have in common.
pub struct Shared {
    pub state: RoomState,
    pub preview: Option<Preview>,
    pub readers: u64,
    pub conversation: Option<Box<Conversation>>,
}

/// What each line keeps of its [`SummaryArgs`]. Its reader names the user.
pub struct LineArgs {
    pub consumer: ConsumerId,
    known: Option<Box<str>>,
    pub joined: bool,
    pub trims: bool,
    pub seen: bool,
}

impl From<SummaryArgs> for LineArgs {
    fn from(args: SummaryArgs) -> Self {
        let consumer = args.consumer();
        let SummaryArgs { known, joined, trims, seen, consumer: _, user: _ } = args;
        Self { consumer, known: known.map(String::into_boxed_str), joined, trims, seen }
    }
}

/// A summary that borrows the long fields which all lines share.
#[derive(Serialize)]
struct Value<'a> {
    #[serde(flatten)]
    summary: Summary,
    #[serde(skip_serializing_if = "Option::is_none")]
    meta: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    seen: Option<&'a Seen>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last: Option<&'a RawValue>,
}

impl Value<'_> {
    fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("its only map has names as keys").into()
    }
}

impl Shared {
    /// The value of the view with these arguments.
    pub fn encode(&self, position: &Position, args: &LineArgs) -> Bytes {
        let plain = Conversation::default();
        let conversation = self.conversation.as_deref().unwrap_or(&plain);
        let Settings { notify, restricted_until } = position.settings.as_deref().copied().unwrap_or_default();
        let replies = position.replies.as_deref().cloned().unwrap_or_default();
        let hidden = position.hidden.as_deref();
        let preview = match (&self.preview, hidden) {
            (Some(shared), Some(hidden)) if hidden.last == Some(shared.offset) => hidden.preview.as_ref(),
            (shared, _) => shared.as_ref(),
        };
        let preview = preview.filter(|last| !args.joined && last.offset >= position.first);
        let mut seen = conversation.seen.as_deref().filter(|_| args.seen).map(Cow::Borrowed);
        if let Some((seen, hidden)) = seen.as_mut().zip(hidden) {
            seen.to_mut().retain(|reader, _| !hidden.readers.contains(reader));
        }
        // Messages and trims since the position was read may have outdated it.
        let granted = position.granted.as_deref().filter(|granted| {
            let is_last = preview.is_none_or(|last| last.offset < granted.offset);
            !args.joined && is_last && granted.offset >= position.first
        });
        let summary = Summary {
            life: self.state.life,
            first: position.first,
            head: self.state.head,
            committed: position.committed,
            unread: position.unread,
            last: None,
            actions: position.actions,
            granted_at: granted.map(|granted| granted.time),
            retain_ms: self.state.retain_ms,
            readers: if args.joined { self.readers - self.readers % READERS_STEP } else { 0 },
            mentions: position.mentions.into(),
            replies: replies.in_room,
            thread_unread: replies.in_threads,
            thread_mentions: replies.thread_mentions,
            threads: replies.threads,
            read: Some(position.read).filter(|read| *read > position.committed),
            meta: None,
            members: conversation.members.clone(),
            member_count: conversation.member_count,
            receipts: conversation.receipts,
            default_level: conversation.default_level,
            notify,
            restricted_until,
            seen: None,
            tag: None,
        };
        let mut value = Value {
            summary,
            meta: conversation.meta.as_ref().map(|meta| &*meta.0),
            seen: seen.as_deref(),
            last: preview.map(|last| &*last.json),
        };
        let untagged = value.encode();
        let Some(known) = args.known.as_deref() else { return untagged };
        // Equal on all nodes of one build. Where it differs, the client only gets the value again.
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&untagged);
        let tag = format!("{:012x}", hash >> 16);
        if tag == known {
            return Bytes::from_static(SUMMARY_UNCHANGED.as_bytes());
        }
        value.summary.tag = Some(tag);
        value.encode()
    }
}
