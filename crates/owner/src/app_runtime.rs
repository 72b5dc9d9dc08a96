//! What rooms need from the code that runs their apps. The crate `apps` implements it.

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_protocol::{Error, Push, SUMMARY_VIEW, ViewPush, Watch};
use roomkeeper_room::Command;
use roomkeeper_types::{Access, AppName, RoomName};
use tokio::time::Instant;

use crate::fanout::SharedPush;
use crate::host::{Completion, Owned};
use crate::visibility::Reader;

/// Runs the apps of the rooms that this node owns.
pub trait AppRuntime: Send + Sync + 'static {
    /// Whether this app is deployed.
    fn is_deployed(&self, app: &AppName) -> bool;

    /// The deployed app whose name is the first part of the room's.
    fn named_by(&self, room: &RoomName) -> Option<AppName> {
        room.app().filter(|app| self.is_deployed(app))
    }

    /// Whether publishes to the room must go through [`AppRuntime::propose`]. Reads no rows. `has_no_app` is the flag that `propose`
    /// sets.
    fn may_have_app(&self, room: &RoomName, has_no_app: &AtomicBool) -> bool;

    /// Submits a publish or a hold as [`Ownership::submit`](crate::host::Ownership::submit) does, after the room's app has handled it.
    /// A publish that has not run by `deadline` never runs.
    fn propose<'a>(
        self: Arc<Self>,
        room: (&'a Owned, &'a RoomName, &'a AtomicBool),
        command: Command,
        deadline: Instant,
        done: Completion,
    ) -> BoxFuture<'a, ()>;

    /// The access that a deployed app declares for its new rooms.
    fn access<'a>(&'a self, app: &'a AppName) -> BoxFuture<'a, Result<Access, Error>>;

    /// Computes a view once. The reader needs `subscribe` in the rows that the value comes from.
    fn view<'a>(
        &'a self,
        owned: &'a Owned,
        view: &'a ViewId,
        reader: &'a Reader,
    ) -> BoxFuture<'a, Result<Bytes, Error>>;

    /// Sends a view's values to `viewer` until the guard is dropped. `None`: the room has `most` viewers already, and `viewer` got
    /// an error.
    fn watch(
        self: Arc<Self>,
        owned: &Owned,
        view: Arc<ViewId>,
        viewer: Viewer,
        most: usize,
    ) -> Option<WatchGuard>;
}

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
