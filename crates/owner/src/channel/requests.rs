//! The commands of a channel other than `publish`. The other node has checked them against its client's joins.

use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_delivery::views::{FirstValue, NextValue, ViewId, Viewer, WatchGuard};
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_delivery::watches::NewValue;
use roomkeeper_host::{Deadline, errors};
use roomkeeper_protocol::{Command, Error, Reply, SUMMARY_VIEW, Watch, WatchOk};
use tokio::sync::oneshot;

use super::Channel;
use super::output::Outgoing;
use super::replier::Replier;
use super::room::ChannelRoom;
use crate::handle::{Respond, RoomHandle};

/// The replier of a command whose room has moved.
type Unanswered = Option<Replier>;

impl ChannelRoom {
    pub(super) async fn request(&mut self, command: Command, mut replier: Replier) {
        match &command {
            Command::Leave(_) => {
                self.reopen();
                return replier.respond(Ok(Reply::Leave));
            }
            Command::Unwatch(watch) => {
                self.channel.watches.end(&ViewId::new(&self.name, watch));
                return replier.respond(Ok(Reply::Unwatch));
            }
            Command::Join(_) => return replier.respond(Err(errors::needs_upgraded_nodes())),
            Command::Watch(watch) if watch.view == SUMMARY_VIEW => {
                return replier.respond(Err(errors::needs_upgraded_nodes()));
            }
            _ => {}
        }
        let deadline = Deadline::of_command(&self.channel.rooms.config(), replier.arrived);
        // The room may have moved to another shard or epoch of this node.
        loop {
            let room = match self.owned_room(deadline).await {
                Ok(room) => room,
                Err(error) => return replier.respond(Err(error)),
            };
            let unanswered = match &command {
                Command::Watch(watch) => {
                    self.channel.watch(&room, ViewId::new(&self.name, watch), watch, replier).await
                }
                other => room.execute(self.channel.identity(), None, other.clone(), replier, deadline).await,
            };
            replier = match unanswered {
                Some(replier) if deadline.allows_retry() => replier,
                Some(replier) => return replier.respond(Err(errors::no_owner())),
                None => return,
            };
            self.give_up().await;
        }
    }
}

impl Channel {
    /// Answers with a view's first value, and pushes the later ones.
    async fn watch(
        self: &Arc<Self>,
        room: &RoomHandle,
        view: Arc<ViewId>,
        watch: &Watch,
        replier: Replier,
    ) -> Unanswered {
        if let Err(error) = room.prepare_view(&self.identity(), watch.room.life).await {
            self.watches.end(&view);
            return refuse(room, error, replier).await;
        }
        // The other node bounds their number.
        self.watches.begin(&view, usize::MAX, None);
        let (failed, failure) = oneshot::channel();
        let channel = self.clone();
        let shown = view.clone();
        // Answers where the value comes from, before the next one can.
        let first = move |value: Result<Bytes, Error>| match value {
            Ok(value) => {
                channel.watches.supersede(&shown);
                replier.respond(Ok(Reply::Watch(WatchOk { value })));
            }
            Err(error) => drop(failed.send((error, replier))),
        };
        if let Some(guard) = self.show(room, view.clone(), Box::new(first)) {
            self.watches.hold(&view, guard);
        }
        let (error, replier) = failure.await.ok()?;
        self.watches.end(&view);
        refuse(room, error, replier).await
    }

    fn show(self: &Arc<Self>, room: &RoomHandle, view: Arc<ViewId>, first: FirstValue) -> Option<WatchGuard> {
        let channel = Arc::downgrade(self);
        let owned = room.owned().clone();
        let shown = view.clone();
        let show: NextValue = Arc::new(move |event| {
            let value = NewValue { event, owned: Some(owned.clone()) };
            if let Some(channel) = channel.upgrade()
                && let Some(ticket) = channel.watches.put(&shown, value, |_| Ok(None))
            {
                channel.send(Outgoing::View(shown.clone(), ticket));
            }
        });
        let who = self.who.clone();
        let name = view.room.clone();
        let reader = Box::new(move || Reader::new(who.lock().identity(), &name));
        room.watch(view, Viewer { reader, first, show })
    }
}

/// Answers a watch with its error, unless the room has moved.
async fn refuse(room: &RoomHandle, error: Error, replier: Replier) -> Unanswered {
    if room.has_moved(&error, true).await {
        return Some(replier);
    }
    replier.respond(Err(error));
    None
}
