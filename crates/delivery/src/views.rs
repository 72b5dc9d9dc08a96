//! Names a view of a room, and the client that watches it.

use std::any::Any;
use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_protocol::{Error, Push, SUMMARY_VIEW, ViewPush, Watch};
use roomkeeper_types::RoomName;

use crate::fanout::SharedPush;
use crate::visibility::Reader;

/// Dropping it ends a watch.
pub type WatchGuard = Box<dyn Any + Send + Sync>;

/// A view of a room, with its arguments.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ViewId {
    /// The room.
    pub room: RoomName,
    /// The view's name.
    pub view: String,
    /// As the client wrote them.
    pub args: Option<Bytes>,
}

impl ViewId {
    /// The view that a command names.
    pub fn new(room: &RoomName, watch: &Watch) -> Arc<Self> {
        // Copied, because a slice would keep the client's whole request in memory.
        let args = watch.args.as_deref().map(Bytes::copy_from_slice);
        Arc::new(Self { room: room.clone(), view: watch.view.clone(), args })
    }

    /// Whether it is the room's summary, and no view of its app.
    pub fn is_summary(&self) -> bool {
        self.view == SUMMARY_VIEW
    }

    /// The push that carries a new value.
    #[must_use]
    pub fn event(&self, value: &Result<Bytes, Error>) -> Arc<SharedPush> {
        let Self { room, view, args } = self.clone();
        let (value, error) = (value.as_ref().ok().cloned(), value.as_ref().err().cloned());
        SharedPush::new(Push::View(ViewPush { room, view, args, value, changes: None, error }))
    }
}

/// Receives a view's first value. Nothing follows an error.
pub type FirstValue = Box<dyn FnOnce(Result<Bytes, Error>) + Send>;
/// Receives each later value, as a push. Must not block.
pub type NextValue = Arc<dyn Fn(Arc<SharedPush>) + Send + Sync>;
/// Returns a client's reader by its current token. Must not block.
pub type CurrentReader = Box<dyn Fn() -> Reader + Send + Sync>;

/// A client that watches a view.
pub struct Viewer {
    /// Asked before each value.
    pub reader: CurrentReader,
    /// Called once.
    pub first: FirstValue,
    /// Called after `first`.
    pub show: NextValue,
}
