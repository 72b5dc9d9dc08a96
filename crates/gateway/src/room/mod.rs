//! Rooms of shards that this node owns: the commands on them, whichever way they came.

mod list;
mod proofs;
mod read;
mod session;
mod write;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use roomkeeper_auth::Identity;
use roomkeeper_cluster::from_memory;
use roomkeeper_protocol::{Command, Error, ErrorCode, Reply};
use roomkeeper_room::{Refusal, RowsError};
use roomkeeper_types::{RoomName, ShardId};
use tokio::time::timeout;

use crate::edge::Edge;
use crate::failure;
use crate::host::{Owned, View};
use crate::route::OWNERSHIP_ENDS;

pub(crate) use list::{list_rooms, merge, own_rooms};
pub(crate) use proofs::{Proven, Wanted, check_proofs_enabled, signers};
pub(crate) use read::Span;
pub(crate) use session::{Ending, publish_of};
pub(crate) use write::{Cursor, open_holds};

/// A room, existing or not, of a shard that this node owns. Each command checks whether it still does.
///
/// While the room does not exist, its name may be placed on another shard. Then commands here are `unavailable` and
/// not carried out, see [`LocalRoom::is_elsewhere`].
#[derive(Clone)]
pub(crate) struct LocalRoom {
    pub(crate) edge: Arc<Edge>,
    pub(crate) owned: Owned,
    pub(crate) name: RoomName,
    learned: Arc<Learned>,
}

/// What commands have learned of a room, shared by all clones.
#[derive(Default)]
struct Learned {
    /// The room is in another shard.
    is_elsewhere: AtomicBool,
    /// The room has no app. See [`RoomApps::serve`](crate::app::RoomApps::serve).
    has_no_app: AtomicBool,
}

impl LocalRoom {
    /// The room of this name. `owned` is the shard that holds it, or would.
    pub(crate) fn new(edge: Arc<Edge>, owned: Owned, name: RoomName) -> Self {
        Self { edge, owned, name, learned: Arc::default() }
    }

    /// Whether it was placed on this shard, and does not belong there by its name's hash.
    pub(crate) fn is_placed(&self) -> bool {
        self.owned.shard() != self.edge.host.hash_shard(&self.name)
    }

    /// Whether a command found the room to be in another shard, which `Whereabouts` then knows.
    pub(crate) fn is_elsewhere(&self) -> bool {
        self.learned.is_elsewhere.load(Ordering::Acquire)
    }

    /// The error for a command that the log refused.
    pub(crate) fn refused(&self, refusal: &Refusal) -> Error {
        match refusal {
            Refusal::WrongShard(to) if *to != self.edge.host.hash_shard(&self.name) => self.went_to(*to),
            // It was placed here, and does not exist.
            Refusal::WrongShard(_) => failure::not_found(&self.name),
            refusal => {
                match refusal {
                    Refusal::Quota(quota) => self.edge.metrics.limited(quota.into()),
                    // It was deleted and created again, with an app.
                    Refusal::NeedsApp(_) => self.learned.has_no_app.store(false, Ordering::Release),
                    _ => {}
                }
                failure::refused(refusal)
            }
        }
    }

    /// Whether a command that failed with `error` must go to the room's next owner: this node has lost the room, and
    /// either did nothing or the command may be repeated.
    pub(crate) async fn has_moved(&self, error: &Error, is_repeatable: bool) -> bool {
        self.is_elsewhere()
            || (is_repeatable
                && error.code == ErrorCode::Unavailable
                // The log may learn of the loss before this node does.
                && (!self.owned.is_current() || timeout(OWNERSHIP_ENDS, self.owned.lost()).await.is_ok()))
    }

    /// Notes that rows or log forward the name to `shard`.
    fn went_to(&self, shard: ShardId) -> Error {
        self.edge.whereabouts.learn_forward(&self.name, shard);
        self.learned.is_elsewhere.store(true, Ordering::Release);
        failure::no_owner()
    }
}

impl LocalRoom {
    /// Rows that hold everything acked before the call.
    ///
    /// # Errors
    /// `unavailable` without a quorum, `timeout`.
    async fn current_view(&self) -> Result<View, Error> {
        current_view(&self.edge, &self.owned).await
    }

    /// Reads rows, from memory if possible.
    ///
    /// # Errors
    /// As [`LocalRoom::wait_for_rows`].
    async fn read<T: Send + 'static>(
        &self,
        view: &View,
        read: impl Fn(&View) -> Result<T, RowsError> + Send + 'static,
    ) -> Result<T, Error> {
        match from_memory(|| read(view)) {
            Err(RowsError::NotInMemory) => {}
            rows => return rows.map_err(|error| failure::unreadable(&error)),
        }
        let view = view.clone();
        self.wait_for_rows(move || read(&view)).await
    }

    /// Reads rows on a thread that may block. Stops when this node loses the room, as happens soon when its disk
    /// hangs.
    ///
    /// # Errors
    /// `unavailable`: the ownership has ended; `timeout`, `internal`.
    pub(crate) async fn wait_for_rows<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> Result<T, RowsError> + Send + 'static,
    ) -> Result<T, Error> {
        tokio::select! {
            rows = self.edge.read_rows(read) => rows,
            () = self.owned.lost() => Err(failure::no_owner()),
        }
    }
}

/// Rows that hold everything acked before the call.
///
/// # Errors
/// `unavailable` without a quorum, `timeout`.
async fn current_view(edge: &Edge, owned: &Owned) -> Result<View, Error> {
    match tokio::time::timeout(edge.config.command_timeout, owned.read()).await {
        Ok(view) => view.map_err(|error| failure::unsubmitted(&error)),
        Err(_) => Err(failure::timed_out()),
    }
}

/// Whether the outcome is the same if the command is carried out twice.
pub(crate) fn is_repeatable(command: &Command) -> bool {
    match command {
        // A reset might undo a commit that came in between.
        Command::Commit(commit) => !commit.reset,
        Command::Publish(_) | Command::Confirm(_) | Command::Rollback(_) => true,
        Command::History(_) | Command::Watch(_) => true,
        _ => false,
    }
}

impl LocalRoom {
    /// Carries out a command that needs no socket. `from`: the client's address, unless another node relays for it.
    ///
    /// # Errors
    /// As the command.
    pub(crate) async fn carry_out(
        &self,
        identity: &Identity,
        from: Option<IpAddr>,
        command: Command,
    ) -> Result<Reply, Error> {
        let user = identity.user().clone();
        match command {
            Command::Publish(publish) => self.publish(identity, publish).await.map(Reply::Publish),
            Command::Commit(commit) => self.commit(user, commit).await.map(Reply::Commit),
            Command::Confirm(hold) => self.confirm(user, hold).await.map(Reply::Confirm),
            Command::Rollback(hold) => self.rollback(user, hold).await.map(|()| Reply::Rollback),
            Command::Presence(presence) => self.presence(&presence).await.map(Reply::Presence),
            Command::Signal(signal) => self.signal(user, signal).await.map(|()| Reply::Signal),
            Command::History(history) => self.history(&history).await.map(Reply::History),
            Command::Watch(watch) => self.see(&user, &watch).await.map(Reply::Watch),
            Command::Create(create) => {
                self.create(user, &create.options, create.app).await.map(Reply::Create)
            }
            Command::Delete(room) => self.delete_for(identity, from, room.life).await.map(|()| Reply::Delete),
            other => Err(failure::not_yet(other.name())),
        }
    }
}
