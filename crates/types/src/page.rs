//! How a page of messages is selected. `docs/reading.md` describes pages.

use serde::{Deserialize, Serialize};

use crate::{MessageId, Offset, Timestamp};

/// Where a page starts. A time or offset outside the log stands for its nearest end.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Start {
    /// At the oldest message.
    #[default]
    Beginning,
    /// After the newest message.
    Latest,
    /// At this offset.
    Offset(Offset),
    /// At this message.
    Id(MessageId),
    /// At this time.
    Time(Timestamp),
}

/// Where a page extends from its start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// To newer messages.
    Forward,
    /// To older messages.
    Backward,
    /// To both sides.
    Around,
}

/// Which items a page has instead of all messages of its room or thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Only {
    /// The messages that are no replies.
    Roots,
    /// The reactions to the thread's message.
    Reactions,
}

/// How far a stream has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Progress {
    /// More parts may follow.
    Streaming,
    /// Its writer has ended it.
    Ended,
    /// It has no end, and has been silent for too long to get one.
    Abandoned,
}
