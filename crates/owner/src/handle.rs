//! All that the client's node may do with a room of the same node. It takes identities and callbacks, and knows no connection.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use roomkeeper_auth::Identity;
use roomkeeper_delivery::views::{ViewId, Viewer, WatchGuard};
use roomkeeper_host::metrics::Limit;
use roomkeeper_host::window::Proposal;
use roomkeeper_host::{Deadline, Owned, errors};
use roomkeeper_limits::{Pause, Payer};
use roomkeeper_protocol::{Command, Effect, Error, Publish, Reply};
use roomkeeper_room::Outcome;
use roomkeeper_types::LifeId;
use tokio::time::{Instant, timeout};

use crate::local::LocalRoom;

/// How long a search may hold up the commands behind it. After that it continues in its own task.
const SEARCH_HOLD_UP_MAX: Duration = Duration::from_millis(5);

/// One sender's ordered access to a room that this node owns.
#[derive(Clone)]
pub struct RoomHandle {
    /// Shared with publishes in flight.
    room: Arc<LocalRoom>,
}

/// Takes the reply to one command.
pub trait Respond: Send + 'static {
    /// Whether the caller can bring a repeatable command to the room's next owner.
    const FOLLOWS_ROOM: bool;

    /// Must not block.
    fn respond(self, reply: Result<Reply, Error>);

    /// The command goes on waiting in a queue of its own.
    fn detach(&mut self) {}
}

impl From<LocalRoom> for RoomHandle {
    fn from(room: LocalRoom) -> Self {
        Self { room: Arc::new(room.retried(false)) }
    }
}

impl RoomHandle {
    /// The ownership of the room's shard.
    pub fn owned(&self) -> &Owned {
        &self.room.owned
    }

    /// Whether this node still owns the room.
    pub fn is_current(&self) -> bool {
        !self.room.is_elsewhere() && self.room.owned.is_current()
    }

    /// Whether a command that failed with `error` must go to the room's next owner.
    pub async fn has_moved(&self, error: &Error, is_repeatable: bool) -> bool {
        self.room.has_moved(error, is_repeatable).await
    }

    /// The pause after the last write that a rate has refused.
    pub fn pause(&self) -> Pause {
        self.room.pause()
    }

    /// Admits a publish, and hands it on. The future resolves when the next one may follow.
    pub fn publish(
        &self,
        identity: Identity,
        publish: Publish,
        proposal: Proposal,
        done: impl FnOnce(Result<Reply, Error>) + Send + 'static,
    ) -> BoxFuture<'static, ()> {
        let count = publish.messages.len();
        let room = self.room.clone();
        let reply = move |outcome: Result<Outcome, Error>| {
            done(outcome.and_then(|outcome| room.published(outcome, count)).map(Reply::Publish));
        };
        let room = self.room.clone();
        Box::pin(async move {
            let create = room.options_if_missing(&identity, &publish);
            room.submit_publish(&identity, publish, create, proposal, reply).await;
        })
    }

    /// Runs a command that needs no subscription, until the next one may follow. `address` is the sender's, unless another node relays for it.
    /// Returns the responder if the command must go to another owner.
    pub async fn execute<R: Respond>(
        &self,
        identity: Identity,
        address: Option<IpAddr>,
        command: Command,
        mut responder: R,
        deadline: Deadline,
    ) -> Option<R> {
        let is_repeatable = R::FOLLOWS_ROOM && command.properties().is_repeatable();
        let reply = match command {
            Command::Commit(commit) if commit.lazy => {
                let answer = move |ok: Result<_, Error>| responder.respond(ok.map(Reply::Commit));
                self.room.clone().commit_lazily(&identity, commit, answer).await;
                return None;
            }
            search @ Command::Search(_) => {
                let mut running = self.run(identity, address, search, deadline.reply);
                let Ok(reply) = timeout(SEARCH_HOLD_UP_MAX, &mut running).await else {
                    responder.detach();
                    self.room.rooms.spawn_for_client(async move { responder.respond(running.await) });
                    return None;
                };
                reply
            }
            command => self.run(identity, address, command, deadline.reply).await,
        };
        if let Err(error) = &reply
            && deadline.allows_retry()
            && self.has_moved(error, is_repeatable).await
        {
            return Some(responder);
        }
        responder.respond(reply);
        None
    }

    /// Not generic, so that the commands are compiled once.
    fn run(
        &self,
        identity: Identity,
        address: Option<IpAddr>,
        command: Command,
        deadline: Instant,
    ) -> BoxFuture<'static, Result<Reply, Error>> {
        let handle = self.clone();
        let is_read = command.properties().effect == Effect::Read;
        Box::pin(async move {
            match handle.room.execute((&identity, address), command, deadline).await {
                // This node may have been paused since it read.
                Ok(_) if is_read && !handle.is_current() => Err(errors::ownership_lost()),
                reply => reply.map_err(|failure| failure.error),
            }
        })
    }

    /// Finds the room before a view of it is watched, or creates it as a join does.
    ///
    /// # Errors
    /// As the command `watch`.
    pub async fn prepare_view(&self, identity: &Identity, life: Option<LifeId>) -> Result<(), Error> {
        self.room.rooms.limiter.work.check_read(&Payer::of(identity), Instant::now())?;
        self.room.open(identity, life).await.map(drop)
    }

    /// Shows an app's view until the guard is dropped. `None`: the room has too many watches, and the viewer has got that error.
    pub fn watch(&self, view: Arc<ViewId>, viewer: Viewer) -> Option<WatchGuard> {
        let rooms = &self.room.rooms;
        let most = rooms.config().max_watches_per_room;
        let guard = rooms.apps.clone().watch(&self.room.owned, view, viewer, most);
        if guard.is_none() {
            rooms.metrics.limited(Limit::RoomWatches);
        }
        guard
    }
}
