//! Watching the summaries of many rooms with one command.

use bytes::Bytes;
use roomkeeper_types::RoomName;
use serde::{Deserialize, Serialize};

use super::{RoomRef, SUMMARY_VIEW, SummaryArgs, Watch};
use crate::Error;
use crate::codec::{self, fields};

/// Watch the summaries of many rooms. Only those that differ from their tags are sent, as pushes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summaries {
    /// 1 to 100 distinct rooms, each with its [`SummaryArgs::known`].
    #[serde(with = "fields::tag_by_room")]
    pub rooms: Vec<(RoomName, String)>,
}

impl Summaries {
    /// The watch that one of the rooms stands for.
    #[must_use]
    pub fn watch(room: RoomName, tag: String) -> Watch {
        let args: Bytes = codec::write(0, &SummaryArgs { known: Some(tag), ..SummaryArgs::default() });
        Watch {
            room: RoomRef { room: Some(room), life: None },
            view: SUMMARY_VIEW.to_owned(),
            args: Some(args),
        }
    }
}

impl Watch {
    /// The arguments of a summary. `None`: it names another view, or has no arguments that can be read.
    #[must_use]
    pub fn summary_args(&self) -> Option<SummaryArgs> {
        let args = self.args.as_ref().filter(|_| self.view == SUMMARY_VIEW)?;
        codec::decode_body(args).ok()
    }
}

/// The exceptions. Every other room is watched, and its summary has been pushed unless it has the client's tag.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SummariesOk {
    /// The rooms whose watch was refused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed: Vec<FailedRoom>,
    /// The rooms without an outcome yet. Each gets a push, even if it is unchanged. An error in that push means that it is not watched.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending: Vec<RoomName>,
}

/// A room whose watch was refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedRoom {
    /// The room.
    pub room: RoomName,
    /// What a single `watch` would have been answered.
    #[serde(deserialize_with = "fields::required_error")]
    pub error: Error,
}
