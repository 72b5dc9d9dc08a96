//! Brings one operation to its room's owner, and follows the room when it moves.

use std::sync::Arc;

use roomkeeper_auth::{Action, Identity};
use roomkeeper_host::{Deadline, Owner, Route, Tenure, errors};
use roomkeeper_identity::forbidden;
use roomkeeper_limits::{Exceeded, Priority, Queue, Slot};
use roomkeeper_protocol::{Error, ErrorCode, OwnerHint, Publish};
use roomkeeper_relay::{Failure, OwnerElsewhere, RelayError, Relayed};
use roomkeeper_types::{RoomName, ShardId, UserId};
use tokio::time::{Instant, timeout_at};

use crate::local::LocalRoom;
use crate::rooms::Rooms;

/// How an operation is brought to a room's owner.
#[derive(Debug, Clone, Copy)]
pub struct Call<'a> {
    /// The room.
    pub room: &'a RoomName,
    /// When to give up.
    pub deadline: Deadline,
    /// Whether another node relays the operation. Nothing is relayed twice.
    pub is_relayed: bool,
    /// Whether the next owner may run the operation although a former one may have run it.
    pub is_repeatable: bool,
    /// Whether the operation only reads. It waits for admission, and its result counts only if this node still owns the room afterwards.
    pub is_read: bool,
    /// The turn of a read that waits for admission.
    pub priority: Priority,
    /// The user in whose name it waits there.
    pub user: Option<&'a UserId>,
    /// An ownership that has failed already, so that a newer one is preferred.
    pub stale: Option<Tenure>,
    /// The shard that held the room, if the caller knows. That saves asking where the room is.
    pub shard: Option<ShardId>,
}

impl<'a> Call<'a> {
    /// A call that begins on this node, and is not repeated after an unknown outcome.
    #[must_use]
    pub fn new(room: &'a RoomName, deadline: Deadline) -> Self {
        Self {
            room,
            deadline,
            is_relayed: false,
            is_repeatable: false,
            is_read: false,
            priority: Priority::High,
            user: None,
            stale: None,
            shard: None,
        }
    }
}

/// The state of an operation's earlier attempts.
#[derive(Debug, Clone, Copy)]
pub struct Attempt {
    /// A former owner may have run the operation, so a definite refusal such as `rate_limited` would be wrong.
    pub may_be_done: bool,
}

/// Why a call has no result.
pub enum CallError {
    /// The operation failed, or no owner served it in time.
    Failed(Failure),
    /// The call is relayed, and this node does not own the room. With what it knows of the owner.
    Misdirected(Route),
}

impl From<Error> for CallError {
    fn from(error: Error) -> Self {
        Self::Failed(error.into())
    }
}

impl From<CallError> for Failure {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Failed(failure) => failure,
            CallError::Misdirected(_) => errors::no_owner().into(),
        }
    }
}

impl Rooms {
    /// Runs an operation at the room's owner: `local` if that is this node, and `remote` if it is another. If the room moves
    /// meanwhile, the next owner gets the operation, provided that it is repeatable or was not run.
    ///
    /// # Errors
    /// The error of `local`; `unavailable` or `timeout` if the outcome is unknown.
    pub async fn call<T, E, L, R>(
        self: &Arc<Self>,
        mut call: Call<'_>,
        local: impl Fn(LocalRoom, Attempt) -> L,
        remote: impl Fn(Owner, Attempt) -> R,
    ) -> Result<T, CallError>
    where
        E: Into<Failure>,
        L: Future<Output = Result<T, E>>,
        R: Future<Output = Relayed<T>>,
    {
        let Call { room: name, deadline, is_relayed, is_repeatable, is_read, priority, user, .. } = call;
        let attempts = async {
            let mut deadline = deadline;
            let _slot = match is_read && !is_relayed {
                true => Box::pin(self.admit_read(name, priority, user, &mut deadline))
                    .await
                    .map_err(Error::from)?,
                false => None,
            };
            let mut attempt = Attempt { may_be_done: false };
            loop {
                let route = self.route(&Call { deadline, ..call }).await;
                call.stale = Some(route.tenure());
                match route {
                    Route::Owned(owned) => {
                        let room =
                            LocalRoom::new(self.clone(), owned, name.clone()).retried(attempt.may_be_done);
                        let failure = match local(room.clone(), attempt).await.map_err(E::into) {
                            // This node may have been paused since it read.
                            Ok(_) if is_read && !room.owned.is_current() => errors::no_owner().into(),
                            Ok(output) => return Ok(output),
                            Err(failure) => failure,
                        };
                        if !deadline.allows_retry() || !room.has_moved(&failure.error, is_repeatable).await {
                            return Err(CallError::Failed(failure));
                        }
                        attempt.may_be_done |= is_repeatable && !room.is_elsewhere();
                        continue;
                    }
                    elsewhere if is_relayed => return Err(CallError::Misdirected(elsewhere)),
                    Route::Electing(_) => return Err(deadline.missed().into()),
                    Route::Elsewhere(owner) => match self.relay(&owner, remote(owner.clone(), attempt)).await
                    {
                        Ok(output) => return Ok(output),
                        Err(RelayError::Misdirected(OwnerElsewhere { shard, node, epoch, .. })) => {
                            self.router.learn_owner(name, shard, (node, epoch));
                            // It may have lost the room, and the outcome, a moment ago.
                            attempt.may_be_done = true;
                        }
                        Err(RelayError::Unsent(_)) if deadline.allows_retry() => {}
                        Err(RelayError::Unsent(_)) => return Err(errors::owner_unreachable().into()),
                        Err(RelayError::Unanswered(_)) if is_repeatable => attempt.may_be_done = true,
                        Err(RelayError::Unanswered(_)) => return Err(deadline.missed().into()),
                    },
                }
                if !deadline.allows_retry() {
                    return Err(deadline.missed().into());
                }
            }
        };
        timeout_at(deadline.reply, attempts).await.unwrap_or_else(|_| Err(errors::timed_out().into()))
    }

    /// The owner for a call's next attempt, as [`Router::route`](roomkeeper_host::router::Router::route).
    pub async fn route(&self, call: &Call<'_>) -> Route {
        let mut found = self.router.find(call.room).await;
        // After a failed attempt, the room may be in another shard.
        found.by_hash_only &= call.shard != Some(found.shard) || call.stale.is_some();
        self.router.route(call.room, found, call.is_relayed, call.stale, call.deadline.owner).await
    }

    /// The room's owner as clients are told. Waits until `deadline` for one that is newer than `stale`.
    pub async fn find_owner(&self, room: &RoomName, stale: Option<Tenure>, deadline: Instant) -> OwnerHint {
        let shard = self.router.find(room).await.shard;
        let stale = stale.filter(|stale| stale.shard == shard).map(|stale| stale.epoch);
        self.owner_hint(room, &self.host.wait_route(shard, stale, deadline).await)
    }

    /// Waits until `deadline` for the room's owner, and returns the queue for its reads. `None`: there is no owner, and the request
    /// fails by itself.
    pub async fn read_queue(&self, room: &RoomName, deadline: Deadline) -> Option<Arc<Queue>> {
        self.read_queue_of(self.router.find(room).await.shard, deadline).await
    }

    /// Like `read_queue`, for a shard.
    pub async fn read_queue_of(&self, shard: ShardId, deadline: Deadline) -> Option<Arc<Queue>> {
        let owner = match self.host.wait_route(shard, None, deadline.owner).await {
            Route::Owned(_) => self.host.identity().node,
            Route::Elsewhere(owner) => owner.node,
            Route::Electing(_) => return None,
        };
        Some(self.admission.reads(owner))
    }

    /// Admits a read that has a connection to itself.
    async fn admit_read(
        &self,
        room: &RoomName,
        priority: Priority,
        user: Option<&UserId>,
        deadline: &mut Deadline,
    ) -> Result<Option<Slot>, Exceeded> {
        let Some(queue) = self.read_queue(room, *deadline).await else { return Ok(None) };
        deadline.queue(queue.enter(priority, user.cloned())).await.map(Some).ok_or_else(|| queue.refuse())
    }

    /// Publishes as `identity`, for which this node vouches. An owner that cannot be reached is not waited for: the caller retries,
    /// and may have messages for other rooms.
    ///
    /// # Errors
    /// As the command `publish`.
    pub async fn publish(
        self: &Arc<Self>,
        call: Call<'_>,
        identity: &Identity,
        publish: &Publish,
    ) -> Result<(), Failure> {
        let (room, deadline) = (call.room, call.deadline.reply);
        if !identity.allows(Action::Publish, room) {
            return Err(forbidden(room).into());
        }
        let local = |room: LocalRoom, _| async move {
            room.publish(identity, publish.clone(), deadline).await.map(|_| Ok(()))
        };
        let remote = |owner, Attempt { may_be_done }| async move {
            match self.peers.publish(&owner, (room, identity), publish.clone(), deadline).await {
                Ok(Err(failure)) if may_be_done && failure.error.code == ErrorCode::RateLimited => {
                    Ok(Err(errors::no_owner().into()))
                }
                Err(error @ RelayError::Unsent(_)) => {
                    tracing::info!(node = owner.node.0, %error, "cannot relay");
                    Ok(Err(errors::owner_unreachable().into()))
                }
                relayed => relayed.map(|published| published.map(drop)),
            }
        };
        self.call(call, local, remote).await?
    }
}
