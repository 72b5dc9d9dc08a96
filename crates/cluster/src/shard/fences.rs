//! Keeps an owner from treating the rooms of an app as plain ones, while its copy of meta lacks the app. Also tells the
//! [`ReadOnlyGate`] of the shard's fence, before any command is queued.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_room::{AppFence, Command, ReadOnlyFence};
use roomkeeper_storage::ReplicaStore;
use roomkeeper_types::{AppName, LogPosition};
use tokio::sync::OnceCell;

use crate::shard::meta_view::MetaView;
use crate::shard::read_only::ReadOnlyGate;

/// The shard's fences that this node may not have passed yet. Read once in an ownership.
pub(super) struct Fences {
    apps: OnceCell<Mutex<BTreeMap<AppName, LogPosition>>>,
    pub(super) read_only: Arc<ReadOnlyGate>,
}

impl Fences {
    pub(super) fn new(read_only: Arc<ReadOnlyGate>) -> Self {
        Self { apps: OnceCell::new(), read_only }
    }

    /// Returns why a command must be tried again later. Notes the fence that it sets.
    pub(super) async fn admit(
        &self,
        command: &Command,
        store: &ReplicaStore,
        view: &MetaView,
    ) -> Result<(), String> {
        let ahead = match self.apps.get() {
            Some(ahead) => ahead,
            // Boxed, so that the future of each command stays small.
            None => Box::pin(self.apps.get_or_try_init(|| load(store, view, &self.read_only))).await?,
        };
        if let Command::FenceReadOnly(fence) = command {
            self.read_only.add_fence(*fence);
        }
        let mut ahead = ahead.lock();
        if let Command::FenceApp(AppFence { app, at }) = command {
            ahead.insert(app.clone(), *at);
        }
        if ahead.is_empty() || !depends_on_app(command) {
            return Ok(());
        }
        let applied = view.meta.upgrade().and_then(|meta| meta.applied());
        ahead.retain(|app, at| applied < Some(*at) && !view.published.latest.borrow().contains_key(app));
        match command.room().and_then(|room| room.app()).filter(|app| ahead.contains_key(app)) {
            Some(app) => Err(format!("the room's app {app} has not reached its owner yet; try again")),
            None => Ok(()),
        }
    }
}

async fn load(
    store: &ReplicaStore,
    view: &MetaView,
    read_only: &ReadOnlyGate,
) -> Result<Mutex<BTreeMap<AppName, LogPosition>>, String> {
    let fence = view.reads.read(store, ReadOnlyFence::stored).await.map_err(|error| error.to_string())?;
    fence.into_iter().for_each(|fence| read_only.add_fence(fence));
    let stored = view.reads.read(store, AppFence::list).await.map_err(|error| error.to_string())?;
    Ok(Mutex::new(stored.into_iter().map(|fence| (fence.app, fence.at)).collect()))
}

/// An app handles messages, and chooses the access of its new rooms.
fn depends_on_app(command: &Command) -> bool {
    matches!(
        command,
        Command::Publish(_) | Command::Hold(_) | Command::Create(_) | Command::CreateConversation(_)
    )
}
