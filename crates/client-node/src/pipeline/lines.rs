//! Begins the watch of a summary. The [line](crate::summaries) lives at this node, and needs neither the pipeline nor an upstream
//! once it has its first value. A line of a `summaries` does not even begin in a pipeline.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_delivery::views::ViewId;
use roomkeeper_delivery::watches::Watches;
use roomkeeper_host::{Deadline, Route, errors};
use roomkeeper_protocol::Watch;
use tokio::time::{sleep, timeout_at};

use super::Pipeline;
use super::admit::admit_line;
use super::first_value::first_value;
use super::table::LineTurn;
use super::views::add_view;
use crate::client::{Client, LineStart, Responder};
use crate::limits::SharedSlots;

/// Pause before a watch is tried again.
const RETRY: Duration = Duration::from_millis(20);

impl Pipeline {
    /// Answers with a summary's value.
    pub(super) async fn begin_line(&mut self, watch: &Watch, responder: Responder, deadline: Deadline) {
        self.await_earlier_commands().await;
        let shard = self.client.rooms.router().find(&self.room).await.shard;
        let start = LineStart { shard, life: watch.room.life, is_lazy: false };
        begin(&self.client, &ViewId::new(&self.room, watch), start, responder, deadline).await;
    }
}

impl LineTurn {
    /// Answers with a summary's value. If the client has a value to show meanwhile, the owner's confirmation may be lazy.
    pub(crate) async fn begin_line(
        mut self,
        client: &Arc<Client>,
        slots: &SharedSlots,
        has_value: bool,
        mut responder: Responder,
    ) {
        let mut deadline = Deadline::of_command(&client.rooms.config(), responder.taken());
        // If the pipeline has stopped, the responder answers as it is dropped.
        let Ok(life) = (&mut self.joined_life).await else { return };
        if client.is_revoked() {
            return responder.answer(Err(errors::revoked_meanwhile()));
        }
        let shard = client.rooms.router().find(&self.view.room).await.shard;
        let is_lazy = match admit_line(client, shard, slots, &mut responder, &mut deadline).await {
            Ok(has_spare_slots) => has_spare_slots && has_value,
            Err(error) => return responder.answer(Err(error)),
        };
        begin(client, &self.view, LineStart { shard, life, is_lazy }, responder, deadline).await;
    }
}

async fn begin(
    client: &Arc<Client>,
    view: &Arc<ViewId>,
    mut start: LineStart,
    mut responder: Responder,
    deadline: Deadline,
) {
    loop {
        if let Route::Electing(_) = client.rooms.host().wait_route(start.shard, None, deadline.owner).await {
            return responder.answer(Err(errors::no_owner()));
        }
        if let Err(error) = add_view(client, view, Watches::begin_line) {
            return responder.answer(Err(error));
        }
        let (first, outcome) = first_value(client, view, responder);
        let Some(line) = client.watch_summary(view, start, first) else { return };
        client.watches.hold_line(view, Box::new(line));
        let (error, unanswered) = match timeout_at(deadline.reply, outcome).await {
            Ok(Ok(Some(failed))) => failed,
            Ok(Ok(None) | Err(_)) => return,
            // The responder answers as it is dropped, unless it has just got its value.
            Err(_) => return client.end_lines(&view.room, start.shard),
        };
        client.watches.end(view);
        if !deadline.allows_retry() {
            return unanswered.answer(Err(error));
        }
        responder = unanswered;
        sleep(RETRY).await;
        start.shard = client.rooms.router().find(&view.room).await.shard;
        start.is_lazy = false;
    }
}
