//! The work that runs for as long as a node serves.

use std::sync::Arc;

use futures::future::BoxFuture;

use crate::rooms::Rooms;

impl Rooms {
    /// Give each job its own task, so that none delays fan-out.
    pub fn background_jobs(self: &Arc<Self>) -> Vec<BoxFuture<'static, ()>> {
        let jobs: [fn(Arc<Self>) -> BoxFuture<'static, ()>; 5] = [
            |rooms| Box::pin(async move { rooms.hub.run(rooms.host.clock()).await }),
            |rooms| Box::pin(async move { rooms.limiter.sweep().await }),
            |rooms| Box::pin(async move { rooms.searches.sweep().await }),
            |rooms| Box::pin(async move { rooms.access.follow_providers().await }),
            |rooms| Box::pin(async move { rooms.write_audit_log().await }),
        ];
        jobs.map(|job| job(self.clone())).into()
    }
}
