//! What rooms need from the code that runs their apps. The crate `apps` implements it.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_delivery::views::{ViewId, Viewer, WatchGuard};
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_host::{Completion, Owned};
use roomkeeper_protocol::Error;
use roomkeeper_room::Command;
use roomkeeper_types::{Access, AppName, RoomName};
use tokio::time::Instant;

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

    /// Submits a publish or a hold as [`Ownership::submit`](roomkeeper_host::Ownership::submit) does, after the room's app has handled it.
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
