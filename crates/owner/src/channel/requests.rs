//! The commands of a channel other than `publish`. The other node has checked them against its client's joins.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use roomkeeper_delivery::fanout::MemberId;
use roomkeeper_delivery::subscription::{DeliveredFrom, Grant, Recipient};
use roomkeeper_delivery::views::{FirstValue, NextValue, ViewId, Viewer, WatchGuard};
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_delivery::watches::NewValue;
use roomkeeper_host::{Deadline, errors};
use roomkeeper_identity::is_of_another;
use roomkeeper_protocol::{Command, Error, Join, Reply, Watch, WatchOk};
use roomkeeper_types::LifeId;
use tokio::sync::oneshot;

use super::output::Outgoing;
use super::replier::Replier;
use super::room::RoomTask;
use super::{Channel, SummaryWatch};
use crate::handle::{Respond, RoomHandle, is_served_by_owner};

/// The replier of a command whose room has moved.
type Unanswered = Option<Replier>;

impl RoomTask {
    pub(super) async fn request(&mut self, command: Command, mut replier: Replier) {
        let granting = |grant| Some(Box::new(Outgoing::Grant(self.name.clone(), grant)));
        match &command {
            Command::Leave(_) => {
                self.unsubscribe();
                self.delivered = None;
                self.reopen();
                return replier.respond(Ok(Reply::Leave));
            }
            Command::Unwatch(watch) => {
                self.channel.watches.end(&ViewId::new(&self.name, watch));
                return replier.respond(Ok(Reply::Unwatch));
            }
            Command::Credit(credit) => {
                replier.on_success = granting(Grant::More(credit.more));
                return replier.respond(Ok(Reply::Credit));
            }
            // Only a mirror can serve it.
            Command::Join(join) if !is_served_by_owner(join) => {
                return replier.respond(Err(errors::no_owner()));
            }
            Command::Commit(commit) if !is_of_another(commit, self.channel.identity().user()) => {
                replier.on_success = granting(Grant::Committed(commit.consumer.clone(), commit.offset));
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
                Command::Join(join) => self.join(&room, join, replier).await,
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

    async fn join(&mut self, room: &RoomHandle, join: &Join, mut replier: Replier) -> Unanswered {
        let channel = &self.channel;
        let identity = channel.identity();
        let device = channel.who.lock().device().map(str::to_owned);
        let member = MemberId { user: identity.user().clone(), device };
        let id = channel.subscriptions.fetch_add(1, Ordering::Relaxed);
        let recipient = Recipient { id, ready: channel.ready.clone() };
        let (ok, subscription) = match room.subscribe(&identity, member, join, &recipient).await {
            Ok(_) if !room.is_current() => return Some(replier),
            Ok(joined) => joined,
            Err(error) => return refuse(room, error, replier).await,
        };
        // A join that follows no `moved` starts afresh.
        let past = self.delivered.filter(|past| !self.is_subscribed && past.life == ok.life);
        let from = past.map_or(ok.from, |past| past.from.min(ok.from));
        self.delivered = Some(DeliveredFrom { life: ok.life, from });
        self.is_subscribed = true;
        self.reopen();
        replier.on_success = Some(Box::new(Outgoing::Subscribe(Box::new(subscription.with_past(past)))));
        replier.respond(Ok(Reply::Join(ok)));
        None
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
        if let Err(error) = room.prepare_view(&self.identity(), &view, watch.room.life).await {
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
        if let Some(guard) = self.show(room, view.clone(), watch.room.life, Box::new(first)) {
            self.watches.hold(&view, guard);
        }
        let (error, replier) = failure.await.ok()?;
        self.watches.end(&view);
        refuse(room, error, replier).await
    }

    fn show(
        self: &Arc<Self>,
        room: &RoomHandle,
        view: Arc<ViewId>,
        life: Option<LifeId>,
        first: FirstValue,
    ) -> Option<WatchGuard> {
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
        if view.is_summary() {
            return self.lines.watch(SummaryWatch {
                shard: room.owned().shard(),
                view,
                life,
                who,
                first,
                show,
            });
        }
        let name = view.room.clone();
        let reader = Box::new(move || Reader::new(who.lock().identity(), &name));
        room.watch(view, Viewer { reader, first, show })
    }
}

/// Answers a join or a watch with its error, unless the room has moved.
async fn refuse(room: &RoomHandle, error: Error, replier: Replier) -> Unanswered {
    if room.has_moved(&error, true).await {
        return Some(replier);
    }
    replier.respond(Err(error));
    None
}
