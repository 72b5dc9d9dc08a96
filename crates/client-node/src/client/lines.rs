//! Connects a client to the [lines](crate::summaries) of the summaries that it watches.

use std::sync::Arc;

use roomkeeper_owner::fanout::SharedPush;
use roomkeeper_owner::host::Owned;
use roomkeeper_owner::limits::Payer;
use roomkeeper_owner::{CurrentReader, FirstValue, Reader, ViewId, Viewer};
use roomkeeper_protocol::{Push, decode_summary_args_json};
use roomkeeper_types::{LifeId, RoomName, ShardId, UserId};

use super::{Client, NewValue, Outgoing};
use crate::summaries::{LineGuard, NewLine};

impl Client {
    /// Shows a summary to the client from now on. `None`: its arguments are bad, and `first` got the error. No value is written after
    /// the end of `owned`.
    pub(crate) fn watch_summary(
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
        let reader = match args.user.clone() {
            Some(user) => self.current_reader_as(view.room.clone(), user),
            None => self.current_reader(view.room.clone()),
        };
        let line = NewLine {
            view: view.clone(),
            args,
            life,
            payer: Payer::of(&self.identity()),
            viewer: Viewer { reader, first, show: Arc::new(show) },
            orphaned: Arc::new(orphaned),
        };
        Some(self.node.summaries.watch(shard, line, self.rooms.config().hold))
    }

    /// As [`Client::current_reader`], for a summary of this user. It shows nothing while the client's token lacks `manage`.
    fn current_reader_as(&self, room: RoomName, user: UserId) -> CurrentReader {
        let who = self.who.clone();
        Box::new(move || Reader::of_user(who.lock().identity(), &room, &user))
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
