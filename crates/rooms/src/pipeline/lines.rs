//! Begins the watch of a summary. The [line](crate::summaries) lives at this node, and needs neither the pipeline nor an upstream
//! once it has its first value.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_protocol::{Push, Watch, decode_summary_args_json};
use roomkeeper_types::{LifeId, RoomName, ShardId};
use tokio::time::{sleep, timeout_at};

use super::client::{Client, Outgoing};
use super::views::first_value;
use super::watches::NewValue;
use super::{Pipeline, Responder};
use crate::app_runtime::{FirstValue, ViewId, Viewer};
use crate::call::Deadline;
use crate::errors;
use crate::fanout::SharedPush;
use crate::host::{Owned, Route};
use crate::summaries::{LineGuard, NewLine};

/// Pause before a watch is tried again.
const RETRY: Duration = Duration::from_millis(20);

impl Pipeline {
    /// Whether this view follows its room by itself. A bound client and a relaying node must hear of each move instead, and an owner of
    /// an earlier release serves summaries only as views.
    pub(super) fn is_line(&self, view: &ViewId) -> bool {
        view.is_summary()
            && !self.client.is_bound
            && !self.client.is_relay
            && self.client.rooms.host.has_format_5()
            && !self.client.watches.is_upstream(view)
    }

    /// Answers with a summary's value.
    pub(super) async fn begin_line(&mut self, watch: &Watch, mut responder: Responder, deadline: Deadline) {
        self.await_earlier_commands().await;
        let client = self.client.clone();
        let view = ViewId::new(&self.room, watch);
        loop {
            let shard = client.rooms.router.find(&self.room).await.shard;
            if let Route::Electing(_) = client.rooms.host.wait_route(shard, None, deadline.owner).await {
                return responder.answer(Err(errors::no_owner()));
            }
            if let Err(error) = self.add_view(&view) {
                return responder.answer(Err(error));
            }
            let (first, outcome) = first_value(&client, &view, responder);
            let Some(line) = client.watch_summary(shard, &view, watch.room.life, first, None) else { return };
            client.watches.hold_line(&view, line);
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

impl Client {
    /// Shows a summary to the client from now on. `None`: its arguments are bad, and `first` got the error. No value is written after
    /// the end of `owned`.
    pub(super) fn watch_summary(
        self: &Arc<Self>,
        shard: ShardId,
        view: &Arc<ViewId>,
        life: Option<LifeId>,
        first: FirstValue,
        owned: Option<Owned>,
    ) -> Option<LineGuard> {
        let args = match decode_summary_args_json(view.args.as_ref()) {
            Ok(args) => args,
            Err(error) => {
                first(Err(error));
                return None;
            }
        };
        let client = Arc::downgrade(self);
        let shown = view.clone();
        let show = move |event: Arc<SharedPush>| {
            if let Some(client) = client.upgrade() {
                client.show(&shown, NewValue { event, owned: owned.clone() });
            }
        };
        let client = Arc::downgrade(self);
        let room = view.room.clone();
        let orphaned = move || {
            if let Some(client) = client.upgrade() {
                client.end_lines(&room, shard);
            }
        };
        let line = NewLine {
            view: view.clone(),
            args,
            life,
            visit: self.identity().visit(),
            viewer: Viewer { reader: self.current_reader(view.room.clone()), first, show: Arc::new(show) },
            orphaned: Arc::new(orphaned),
        };
        Some(self.rooms.summaries.watch(shard, line, self.rooms.config().hold))
    }

    /// Ends the client's lines in a room without an owner, and its subscription, because `moved` says both.
    fn end_lines(&self, room: &RoomName, shard: ShardId) {
        if self.watches.end_lines(room) {
            self.send(Outgoing::Unsubscribe(room.clone()));
            self.push(Push::Moved(self.rooms.owner_hint(room, &self.rooms.host.route(shard))));
        }
    }
}
