//! What sets a room socket apart from other connections: it has a default room, and it ends after its first `moved`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt;
use roomkeeper_delivery::fanout::SharedPush;
use roomkeeper_host::Route;
use roomkeeper_host::router::SETTLE_TIMEOUT;
use roomkeeper_protocol::Push;
use roomkeeper_types::RoomName;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::Client;

/// How long commands are still taken after `moved`. The client may have sent them before it heard of the move.
const LINGER: Duration = Duration::from_millis(250);

pub(crate) struct RoomSocket {
    pub(crate) room: RoomName,
    /// Whether the client gets no push but `moved`, and can neither join nor watch.
    is_leaving: AtomicBool,
    /// Whether it has got `moved`.
    is_told: AtomicBool,
    /// Notified when the client begins to leave, or its room may have another shard.
    changed: Notify,
}

impl RoomSocket {
    pub(super) fn new(room: RoomName) -> Self {
        Self { room, is_leaving: false.into(), is_told: false.into(), changed: Notify::new() }
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.is_leaving.load(Ordering::Acquire)
    }

    /// The push, if the client gets it. A room socket is never resumed, because its client wants to be at the owner.
    pub(super) fn pass(&self, push: Arc<SharedPush>) -> Option<Arc<SharedPush>> {
        let passes = match push.push() {
            Push::Moved(_) => !self.is_told.swap(true, Ordering::AcqRel),
            Push::Resumed { .. } => false,
            _ => return (!self.is_leaving()).then_some(push),
        };
        self.is_leaving.store(true, Ordering::Release);
        self.changed.notify_one();
        passes.then_some(push)
    }

    /// A `create` may have placed the room in another shard.
    pub(super) fn note_creation(&self) {
        self.changed.notify_one();
    }

    /// Resolves when the client must not send further commands. `route` is the room's at the time of the handshake.
    pub(crate) async fn left(&self, client: &Client, route: Route) {
        let tenure = route.tenure();
        let mut ownership_ended = match route {
            Route::Owned(owned) => owned.lost(),
            Route::Elsewhere(_) | Route::Electing(_) => {
                client.node.tenures.overtaken(tenure).cancelled_owned().boxed()
            }
        };
        let stale = loop {
            tokio::select! {
                () = &mut ownership_ended => break Some(tenure),
                () = self.changed.notified() => {}
            }
            // Boxed, because an idle client's task is as large as its largest future.
            if self.is_leaving()
                || Box::pin(client.rooms.router().find(&self.room)).await.shard != tenure.shard
            {
                break None;
            }
        };
        self.is_leaving.store(true, Ordering::Release);
        if !self.is_told.load(Ordering::Acquire) {
            let finding = client.rooms.find_owner(&self.room, stale, Instant::now() + SETTLE_TIMEOUT);
            client.push(Push::Moved(Box::pin(finding).await));
        }
        sleep(LINGER).await;
    }
}
