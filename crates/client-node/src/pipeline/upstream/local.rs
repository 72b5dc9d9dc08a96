//! The upstream of a room that this node owns.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use roomkeeper_owner::customers::Denial;
use roomkeeper_owner::metrics::ServedBy;
use roomkeeper_owner::subscription::DeliveredFrom;
use roomkeeper_owner::{
    Admitted, Deadline, RoomHandle, SharedPush, Unadmitted, ViewId, Viewer, WatchGuard, errors,
};
use roomkeeper_protocol::{Command, Effect, Error, Join, Publish, Reply, Watch};
use tokio::time::{Instant, timeout};

use super::{Joining, Notice, Status, Unanswered, Upstream};
use crate::client::{Attempt, Client, NewValue, Responder};
use crate::pipeline::first_value::first_value;
use crate::pipeline::window::InFlight;

/// How long a search may hold up the commands behind it. After that it no longer follows its room to the next owner.
const SEARCH_HOLD_UP_MAX: Duration = Duration::from_millis(5);

pub(crate) struct LocalUpstream {
    client: Arc<Client>,
    room: RoomHandle,
    lost: BoxFuture<'static, ()>,
    /// Known to be lost.
    is_over: bool,
}

impl LocalUpstream {
    pub(in crate::pipeline) fn boxed(client: Arc<Client>, room: RoomHandle) -> Box<dyn Upstream> {
        Box::new(Self { client, lost: room.owned().lost(), room, is_over: false })
    }

    async fn fail_view(&mut self, view: &ViewId, error: Error, responder: Responder) -> Unanswered {
        if self.room.has_moved(&error, true).await {
            return Some(responder);
        }
        self.client.watches.end(view);
        responder.answer(Err(error));
        None
    }

    /// Lets a slow search continue in its own task.
    fn detach(&self, search: BoxFuture<'static, Result<Reply, Error>>, mut responder: Responder) {
        // Searches have their own queue, and must not keep other reads out while they wait in it.
        responder.slot = None;
        let owned = self.room.owned().clone();
        self.client.rooms.spawn_for_client(async move {
            responder.answer(match search.await {
                // This node may have been paused since it read.
                Ok(_) if !owned.is_current() => Err(errors::no_owner()),
                reply => reply,
            });
        });
    }
}

impl Upstream for LocalUpstream {
    fn owner(&self) -> ServedBy {
        ServedBy::Here
    }

    fn is_current(&self) -> bool {
        !self.is_over && self.room.is_current()
    }

    fn status(&self) -> Status {
        Status { tenure: self.room.owned().tenure(), hint: None, owes_reply: false, owes_view: false }
    }

    fn lost(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if !self.is_over {
                (&mut self.lost).await;
                self.is_over = true;
            }
        })
    }

    fn admit<'a>(
        &'a mut self,
        publish: &'a Publish,
        arrived: Instant,
        earlier: Option<&'a Denial>,
    ) -> BoxFuture<'a, Result<Admitted, Unadmitted>> {
        Box::pin(async move { self.room.admit(&self.client.identity(), publish, arrived, earlier).await })
    }

    fn publish(&mut self, publish: Publish, answer: InFlight) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let proposal = answer.proposal.clone();
            self.room.publish(&self.client.identity(), publish, proposal, |reply| answer.give(reply)).await;
        })
    }

    fn join<'a>(
        &'a mut self,
        join: &'a Join,
        past: Option<DeliveredFrom>,
        responder: Responder,
    ) -> BoxFuture<'a, Joining<DeliveredFrom>> {
        Box::pin(async move {
            let client = &self.client;
            match self
                .room
                .subscribe(&client.identity(), client.member(), join, &client.new_recipient())
                .await
            {
                Ok(_) if !self.is_current() => Err(responder),
                Ok((ok, subscription)) => {
                    let delivered = DeliveredFrom { life: ok.life, from: ok.from };
                    client.subscribe(responder, ok, subscription.with_past(past));
                    Ok(Some(delivered))
                }
                Err(error) if self.room.has_moved(&error, true).await => Err(responder),
                Err(error) => {
                    responder.answer(Err(error));
                    Ok(None)
                }
            }
        })
    }

    fn watch(
        &mut self,
        view: Arc<ViewId>,
        _: Attempt,
        watch: Watch,
        responder: Responder,
    ) -> BoxFuture<'_, Unanswered> {
        Box::pin(async move {
            let client = self.client.clone();
            let life = watch.room.life;
            if let Err(error) = self.room.prepare_view(&client.identity(), &view, life).await {
                return self.fail_view(&view, error, responder).await;
            }
            let (first, outcome) = first_value(&client, &view, responder);
            let owned = self.room.owned().clone();
            let guard = if view.is_summary() {
                Some(Box::new(client.watch_summary(owned.shard(), &view, life, first, Some(owned))?)
                    as WatchGuard)
            } else {
                let to = Arc::downgrade(&client);
                let shown = view.clone();
                let show = move |event: Arc<SharedPush>| {
                    if let Some(client) = to.upgrade() {
                        client.show(&shown, NewValue { event, owned: Some(owned.clone()) });
                    }
                };
                let reader = client.current_reader(view.room.clone());
                self.room.watch(view.clone(), Viewer { reader, first, show: Arc::new(show) })
            };
            if let Some(guard) = guard {
                client.watches.hold(&view, guard);
            }
            // Dropped: the responder has answered.
            let (error, responder) = outcome.await.ok().flatten()?;
            self.fail_view(&view, error, responder).await
        })
    }

    fn execute(
        &mut self,
        command: Command,
        responder: Responder,
        deadline: Deadline,
    ) -> BoxFuture<'_, Unanswered> {
        Box::pin(async move {
            let identity = self.client.identity();
            let properties = command.properties();
            let is_search = matches!(command, Command::Search(_));
            let mut running = match command {
                Command::Commit(commit) if commit.lazy => {
                    let answer = move |ok: Result<_, Error>| responder.answer(ok.map(Reply::Commit));
                    self.room.commit_lazily(&identity, commit, answer).await;
                    return None;
                }
                command => self.room.execute(identity, self.client.address(), command, deadline.reply),
            };
            let mut reply = if is_search {
                let Ok(reply) = timeout(SEARCH_HOLD_UP_MAX, &mut running).await else {
                    self.detach(running, responder);
                    return None;
                };
                reply
            } else {
                running.await
            };
            if properties.effect == Effect::Read && reply.is_ok() && !self.is_current() {
                // This node may have been paused since it read.
                reply = Err(errors::no_owner());
            }
            let is_repeatable = properties.is_repeatable() && !self.client.is_relay;
            if let Err(error) = &reply
                && deadline.allows_retry()
                && self.room.has_moved(error, is_repeatable).await
            {
                return Some(responder);
            }
            responder.answer(reply);
            None
        })
    }

    fn tell(&mut self, notice: Notice<'_>) {
        match notice {
            Notice::Superseded => self.is_over = true,
            // Subscriptions and views end when the client drops them, and there is no second window.
            Notice::Unwatched(_)
            | Notice::Unsubscribed
            | Notice::Mirrored(_)
            | Notice::Reopened
            | Notice::Abandoned
            | Notice::Released => {}
        }
    }
}
