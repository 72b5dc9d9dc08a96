//! What sets a room socket apart from other connections: it has a default room, and it ends after its first `moved`.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::FutureExt;
use roomkeeper_delivery::fanout::SharedPush;
use roomkeeper_host::Route;
use roomkeeper_host::errors::Outage;
use roomkeeper_host::router::SETTLE_TIMEOUT;
use roomkeeper_protocol::{CloseCode, CommandKind, Error, Push, Reply};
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
    /// What has refused its publishes. It then gets no `moved`, which its client would report instead.
    outage: OnceLock<Outage>,
    /// Notified when the client begins to leave, or its room may have another shard.
    changed: Notify,
}

impl RoomSocket {
    pub(super) fn new(room: RoomName) -> Self {
        Self {
            room,
            is_leaving: false.into(),
            is_told: false.into(),
            outage: OnceLock::new(),
            changed: Notify::new(),
        }
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.is_leaving.load(Ordering::Acquire)
    }

    /// The push, if the client gets it. A room socket is never resumed, because its client wants to be at the owner.
    pub(super) fn pass(&self, push: Arc<SharedPush>) -> Option<Arc<SharedPush>> {
        let passes = match push.push() {
            Push::Moved(_) => !self.is_told.swap(true, Ordering::AcqRel) && self.outage.get().is_none(),
            Push::Resumed { .. } => false,
            _ => return (!self.is_leaving()).then_some(push),
        };
        self.send_away();
        passes.then_some(push)
    }

    /// The client gets `moved`, unless it has already.
    pub(crate) fn send_away(&self) {
        self.is_leaving.store(true, Ordering::Release);
        self.changed.notify_one();
    }

    /// Follows the replies to the client's commands.
    pub(super) fn note_reply(&self, kind: Option<CommandKind>, reply: &Result<Reply, Error>) {
        match reply {
            // It may have placed the room in another shard.
            Ok(Reply::Create(_)) => self.changed.notify_one(),
            Err(error) if let (Some(CommandKind::Publish), Some(outage)) = (kind, Outage::of(error)) => {
                self.outage.get_or_init(|| outage);
            }
            Ok(_) | Err(_) => {}
        }
    }

    /// Closes the socket after the last reply.
    pub(crate) async fn close(&self, client: &Client) {
        // Its publishes follow the room, however long that takes.
        client.all_answered().await;
        match self.outage.get() {
            Some(outage) => client.close_with(CloseCode::Moved, outage.error().message),
            None => {
                client.close_with(CloseCode::Moved, "the room has another owner, or must be joined again")
            }
        }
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
        loop {
            tokio::select! {
                () = &mut ownership_ended => break,
                () = self.changed.notified() => {}
            }
            // Boxed, because an idle client's task is as large as its largest future.
            if self.is_leaving()
                || Box::pin(client.rooms.router().find(&self.room)).await.shard != tenure.shard
            {
                break;
            }
        }
        self.is_leaving.store(true, Ordering::Release);
        if !self.is_told.load(Ordering::Acquire) {
            let finding = client.rooms.find_owner(&self.room, Some(tenure), Instant::now() + SETTLE_TIMEOUT);
            client.push(Push::Moved(Box::pin(finding).await));
        }
        sleep(LINGER).await;
    }
}
