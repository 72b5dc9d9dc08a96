//! What a mirror and the owner of its shard tell each other. Between two nodes, a request is one frame of JSON, and a report is:
//!
//! ```text
//! length of the JSON u32, big-endian │ JSON │ if the report has one, a push of the client protocol in protobuf
//! ```
//!
//! Unknown fields are ignored. Both directions keep their order, but joins and pages are answered as they finish.

#![allow(missing_docs, reason = "most fields have the names and the meaning that they have in the protocol")]

use std::future::ready;
use std::io;
use std::sync::Arc;

use bytes::{BufMut, Bytes};
use futures::StreamExt;
use futures::stream::BoxStream;
use roomkeeper_auth::Identity;
use roomkeeper_host::errors;
use roomkeeper_host::errors::LOG_TARGET;
use roomkeeper_protocol::{Codec, Error, Frame, From, JoinOk, ServerFrame};
use roomkeeper_room::HoldId;
use roomkeeper_types::{ConsumerId, Epoch, LifeId, NodeId, Offset, RoomName};
use serde::{Deserialize, Serialize};

use crate::fanout::{MemberId, Protobuf, SharedPush};

const HEADER_BYTES: usize = size_of::<u32>();

/// Names a join, and then its subscription, within one mirror.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct JoinId(pub u64);

/// Names one life of a room for as long as a mirror follows it: by the join that began that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FeedId(pub u64);

/// From the mirror to the owner.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// These precede all joins on a stream, one for each room that the mirror has followed on the stream before.
    Resume(Resume),
    Join(JoinId, Box<JoinAsk>),
    Change(Change),
    Page(u64, PageAsk),
    /// From then on, the feed also has the events of holds.
    Holds(u64, HoldsAsk),
    /// Answered when all earlier resumptions and changes have taken effect.
    Ping,
}

/// Asks for a room's items from where the mirror's feed ends.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Resume {
    pub feed: FeedId,
    pub room: RoomName,
    pub life: LifeId,
    pub next: Offset,
    /// The retention that the subscribers were told.
    pub retain_ms: Option<u64>,
    pub subscribers: u64,
}

/// The part of a client's join that the owner decides. The mirror's node has checked the token.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct JoinAsk {
    pub room: RoomName,
    pub life: Option<LifeId>,
    pub from: From,
    pub consumer: Option<ConsumerId>,
    pub identity: Identity,
    /// `None`: the client stays out of presence.
    pub member: Option<MemberId>,
}

/// How a room's subscribers at the mirror's node have changed. The owner ends a feed that has none.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Change {
    pub feed: FeedId,
    pub subscribers: u64,
    /// How many of this stream's joins to the feed that count includes. The replies to further ones are on their way.
    pub joins: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub entered: Vec<(JoinId, MemberId)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left: Vec<JoinId>,
}

/// Which part of a log to read, both offsets inclusive. A page may end before `to`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageAsk {
    pub life: LifeId,
    pub from: Offset,
    pub to: Offset,
}

/// Which open holds to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldsAsk {
    pub feed: FeedId,
    pub after: Option<HoldPlace>,
}

/// See [`OpenHolds`](crate::subscription::OpenHolds).
#[derive(Debug, Serialize, Deserialize)]
pub struct HoldsEnd {
    pub last: Option<HoldPlace>,
    pub next: Offset,
}

/// A [`HoldId`]: its entry's index, and its command's ordinal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldPlace(u64, u32);

impl std::convert::From<HoldId> for HoldPlace {
    fn from(HoldId { index, ordinal }: HoldId) -> Self {
        Self(index, ordinal)
    }
}

impl std::convert::From<HoldPlace> for HoldId {
    fn from(HoldPlace(index, ordinal): HoldPlace) -> Self {
        Self { index, ordinal }
    }
}

/// From the owner to the mirror.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Report {
    /// A feed that has the join's own number is new, and begins at the reply's `next`.
    Joined {
        join: JoinId,
        feed: FeedId,
        ok: Box<JoinOk>,
        is_member: bool,
        /// Whether the owner takes [`Request::Holds`]. One of the previous release does not.
        #[serde(default)]
        has_holds: bool,
    },
    Refused {
        join: JoinId,
        refusal: Refusal,
    },
    Resumed {
        feed: FeedId,
        owner: NodeId,
        epoch: Epoch,
        #[serde(default)]
        has_holds: bool,
    },
    /// The feed's next items, or an event. No signal or presence precedes an item that was stored before it, and no
    /// hold follows its confirmation.
    Push {
        feed: FeedId,
        #[serde(skip)]
        push: Option<Arc<SharedPush>>,
    },
    /// The room has no place for this member of a [`Change`].
    Full {
        feed: FeedId,
        member: JoinId,
    },
    /// The feed's last report.
    Ended {
        feed: FeedId,
        end: End,
    },
    /// It has either the items or an error.
    Page {
        number: u64,
        #[serde(skip)]
        push: Option<Arc<SharedPush>>,
        error: Option<Error>,
    },
    /// One of the holds that a request asks for.
    OpenHold {
        number: u64,
        #[serde(skip)]
        push: Option<Arc<SharedPush>>,
    },
    /// The last report for that request.
    HoldsEnd {
        number: u64,
        end: Result<HoldsEnd, Error>,
    },
    /// The feed lacks events of holds.
    MissedHolds {
        feed: FeedId,
    },
    Pong,
}

/// Why a join has failed.
#[derive(Debug, Serialize, Deserialize)]
pub struct Refusal {
    pub error: Error,
    /// Whether the room's next owner should be asked.
    pub has_moved: bool,
}

impl Refusal {
    pub fn moved() -> Self {
        Self { error: errors::no_owner(), has_moved: true }
    }
}

/// Why a feed has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum End {
    /// Its subscribers get the rest of it, and then `deleted`.
    Deleted,
    /// Its subscribers, if it has any, must join again, and then learn the reason.
    Dropped,
}

impl Report {
    fn push_mut(&mut self) -> Option<&mut Option<Arc<SharedPush>>> {
        match self {
            Self::Push { push, .. } | Self::Page { push, .. } | Self::OpenHold { push, .. } => Some(push),
            Self::Joined { .. }
            | Self::Refused { .. }
            | Self::Resumed { .. }
            | Self::Full { .. }
            | Self::Ended { .. }
            | Self::HoldsEnd { .. }
            | Self::MissedHolds { .. }
            | Self::Pong => None,
        }
    }

    /// `json` is scratch space. The frame has its exact size, which saves `Bytes` a second allocation.
    pub fn encode(mut self, json: &mut Vec<u8>) -> Bytes {
        json.clear();
        serde_json::to_writer(&mut *json, &self).expect("a report has no maps");
        let push = self.push_mut().and_then(Option::take);
        let protobuf = push.as_ref().map_or(&[][..], |push| push.protobuf());
        let mut frame = Vec::with_capacity(HEADER_BYTES + json.len() + protobuf.len());
        frame.put_u32(u32::try_from(json.len()).expect("a report has no lists but a lineage"));
        frame.put_slice(json);
        frame.put_slice(protobuf);
        frame.into()
    }

    pub fn decode(frame: &Bytes) -> io::Result<Self> {
        let (length, rest) = frame.split_first_chunk::<HEADER_BYTES>().ok_or(io::ErrorKind::UnexpectedEof)?;
        let split = rest.split_at_checked(u32::from_be_bytes(*length) as usize);
        let (json, protobuf) = split.ok_or(io::ErrorKind::UnexpectedEof)?;
        let mut report: Self = serde_json::from_slice(json)?;
        if let Some(slot) = report.push_mut().filter(|_| !protobuf.is_empty()) {
            let protobuf = frame.slice_ref(protobuf);
            let decoded = Codec::Proto.decode_server(&Frame::Binary(protobuf.clone()), |_| None);
            let Some(ServerFrame::Push(push)) = decoded.map_err(io::Error::other)? else {
                return Err(io::Error::other("expected a push"));
            };
            *slot = Some(SharedPush::relayed(push, Protobuf(protobuf)));
        }
        Ok(report)
    }
}

impl Request {
    pub fn encode(self) -> Bytes {
        serde_json::to_vec(&self).expect("a request has no maps").into()
    }

    pub fn decode(frame: &Bytes) -> io::Result<Self> {
        Ok(serde_json::from_slice(frame)?)
    }
}

/// Decodes the frames of a stream between two nodes. Ends at the first error, because a later frame depends on the missing one.
pub fn decode<T: Send + 'static>(
    frames: BoxStream<'static, io::Result<Bytes>>,
    decode: fn(&Bytes) -> io::Result<T>,
) -> BoxStream<'static, T> {
    let read = move |frame: io::Result<Bytes>| {
        let frame = frame
            .inspect_err(|error| tracing::debug!(target: LOG_TARGET, %error, "a shard's stream ended"))
            .ok()?;
        decode(&frame)
            .inspect_err(
                |error| tracing::error!(target: LOG_TARGET, %error, "another node's frame is unreadable"),
            )
            .ok()
    };
    frames.scan((), move |(), frame| ready(read(frame))).boxed()
}

#[cfg(test)]
mod tests {
    use roomkeeper_protocol::Push;

    use super::*;

    #[test]
    fn report_keeps_its_push_and_a_cut_one_is_an_error() {
        let push =
            Push::RolledBack { room: "a".parse().unwrap(), ids: vec![roomkeeper_types::MessageId([7; 16])] };
        let frame = Report::Push { feed: FeedId(3), push: Some(SharedPush::new(push.clone())) }
            .encode(&mut b"used".to_vec());
        assert!(frame.starts_with(b"\0\0\0\x13{\"push\":{\"feed\":3}}"));
        let Ok(Report::Push { feed: FeedId(3), push: Some(decoded) }) = Report::decode(&frame) else {
            panic!()
        };
        assert_eq!(*decoded.push(), push);
        for length in [0, 3, 10, frame.len() - 1] {
            assert!(Report::decode(&frame.slice(..length)).is_err(), "{length}");
        }
    }
}
