//! The work that runs for as long as a node serves.

use std::path::PathBuf;
use std::sync::Arc;

use futures::future::BoxFuture;

use crate::rooms::Rooms;

impl Rooms {
    /// Keeps the filters of searched rooms in this folder, until the node stops. Call it once.
    pub fn store_search_filters(self: &Arc<Self>, folder: PathBuf) {
        let rooms = self.clone();
        tokio::spawn(async move {
            let storing =
                rooms.searches.store_filters(folder, rooms.host.clone(), &rooms.reads, &rooms.peers);
            rooms.stop().run_until_cancelled(storing).await;
        });
    }

    /// Give each job its own task, so that none delays fan-out.
    pub fn background_jobs(self: &Arc<Self>) -> Vec<BoxFuture<'static, ()>> {
        let jobs: [fn(Arc<Self>) -> BoxFuture<'static, ()>; 6] = [
            |rooms| Box::pin(async move { rooms.hub.run(rooms.host.clock()).await }),
            |rooms| Box::pin(async move { rooms.limiter.sweep().await }),
            |rooms| Box::pin(async move { rooms.searches.sweep().await }),
            |rooms| Box::pin(async move { rooms.access.follow_providers().await }),
            |rooms| Box::pin(async move { rooms.copy_blocks().await }),
            |rooms| Box::pin(async move { rooms.write_audit_log().await }),
        ];
        jobs.map(|job| job(self.clone())).into()
    }
}
