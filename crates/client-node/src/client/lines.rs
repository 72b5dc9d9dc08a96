//! Connects a client to the [lines](crate::summaries) of the summaries that it watches.

use std::sync::Arc;

use roomkeeper_delivery::fanout::SharedPush;
use roomkeeper_delivery::views::{CurrentReader, FirstValue, ViewId, Viewer};
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_limits::Payer;
use roomkeeper_protocol::{Push, decode_summary_args_json};
use roomkeeper_types::{LifeId, RoomName, ShardId};

use super::{Client, NewValue, Outgoing};
use crate::summaries::{LineGuard, NewLine};

/// How a line gets its first value.
#[derive(Clone, Copy)]
pub(crate) struct LineStart {
    pub(crate) shard: ShardId,
    /// The value must be of this life.
    pub(crate) life: Option<LifeId>,
    /// Whether it may wait for the shard's next heartbeat.
    pub(crate) is_lazy: bool,
}

impl Client {
    /// Shows a summary to the client from now on. `None`: its arguments are bad, and `first` got the error.
    pub(crate) fn watch_summary(
        self: &Arc<Self>,
        view: &Arc<ViewId>,
        LineStart { shard, life, is_lazy }: LineStart,
        first: FirstValue,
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
                client.show(&shown, NewValue { event, owned: None });
            }
        };
        let client = Arc::downgrade(self);
        let room = view.room.clone();
        let orphaned = move || {
            if let Some(client) = client.upgrade() {
                client.end_lines(&room, shard);
            }
        };
        let payer = Payer::of(self.who.lock().identity());
        let who = self.who.clone();
        let room = view.room.clone();
        let reader: CurrentReader = match args.user.clone() {
            // It shows nothing while the watcher's token lacks `manage`.
            Some(user) => Box::new(move || Reader::of_user(who.lock().identity(), &room, &user)),
            None => self.current_reader(room),
        };
        let viewer = Viewer { reader, first, show: Arc::new(show) };
        let orphaned = Arc::new(orphaned);
        let line = NewLine { view: view.clone(), args, life, payer, is_lazy, viewer, orphaned };
        Some(self.node.summaries.watch(shard, line, self.rooms.config().hold))
    }

    /// Ends the client's lines in a room without an owner, and its subscription, because `moved` says both.
    pub(crate) fn end_lines(&self, room: &RoomName, shard: ShardId) {
        if self.watches.end_lines(room) {
            self.send(Outgoing::Unsubscribe(room.clone()));
            self.push(Push::Moved(self.rooms.owner_hint(room, &self.rooms.host().route(shard))));
            self.unserved.notify_one();
        }
    }
}
