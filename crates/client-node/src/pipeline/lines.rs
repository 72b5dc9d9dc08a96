//! Begins the watch of a summary. The [line](crate::summaries) lives at this node, and needs neither the pipeline nor an upstream
//! once it has its first value.

use std::time::Duration;

use roomkeeper_owner::host::Route;
use roomkeeper_owner::{Deadline, ViewId, errors};
use roomkeeper_protocol::Watch;
use tokio::time::{sleep, timeout_at};

use super::Pipeline;
use super::first_value::first_value;
use crate::client::Responder;

/// Pause before a watch is tried again.
const RETRY: Duration = Duration::from_millis(20);

impl Pipeline {
    /// Whether this view follows its room by itself. A bound client must hear of each move instead.
    pub(super) fn is_line(&self, view: &ViewId) -> bool {
        view.is_summary() && !self.client.is_bound && !self.client.watches.is_upstream(view)
    }

    /// Answers with a summary's value.
    pub(super) async fn begin_line(&mut self, watch: &Watch, mut responder: Responder, deadline: Deadline) {
        self.await_earlier_commands().await;
        let client = self.client.clone();
        let view = ViewId::new(&self.room, watch);
        loop {
            let shard = client.rooms.router().find(&self.room).await.shard;
            if let Route::Electing(_) = client.rooms.host().wait_route(shard, None, deadline.owner).await {
                return responder.answer(Err(errors::no_owner()));
            }
            if let Err(error) = self.add_view(&view) {
                return responder.answer(Err(error));
            }
            let (first, outcome) = first_value(&client, &view, responder);
            let Some(line) = client.watch_summary(shard, &view, watch.room.life, first, None) else { return };
            client.watches.hold_line(&view, Box::new(line));
            let (error, unanswered) = match timeout_at(deadline.reply, outcome).await {
                Ok(Ok(Some(failed))) => failed,
                Ok(Ok(None) | Err(_)) => return,
                // The responder answers as it is dropped, unless it has just got its value.
                Err(_) => return client.end_lines(&self.room, shard),
            };
            client.watches.end(&view);
            if !deadline.allows_retry() {
                return unanswered.answer(Err(error));
            }
            responder = unanswered;
            sleep(RETRY).await;
        }
    }
}
