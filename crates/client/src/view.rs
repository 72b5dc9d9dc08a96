//! What a view of a room's app shows.

use bytes::Bytes;

use crate::Error;

/// A [view](crate::Room::watch) of a room's app at one moment.
#[derive(Debug, Clone, Default)]
pub struct ViewSnapshot {
    /// The newest value that the server has sent: the text of a JSON value. `null` once the room or the grant is gone.
    pub value: Bytes,
    /// How up to date it is.
    pub status: ViewStatus,
}

/// How up to date a view, summary, window or inbox is.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub enum ViewStatus {
    /// The connection to the room's owner is lost, or the view cannot be computed now. The client tries again by itself.
    #[default]
    Stale,
    /// Up to date.
    Live,
    /// The server or the app refuses to show it, or fails. A view or summary gets a value again when there is one.
    Failed(Error),
}
