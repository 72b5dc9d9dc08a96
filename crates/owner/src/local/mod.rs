//! Rooms of shards that this node owns: the commands on them, whichever way they came.

mod across;
mod admission;
mod app_rows;
mod badges;
mod blocks;
mod checked;
mod conversation;
mod create;
mod cursors;
mod downloads;
mod grants;
mod holds;
mod join;
mod limits;
mod list;
mod manage;
mod members_only;
mod membership;
mod notifications;
mod page;
mod privileged;
mod proofs;
mod read;
mod retention;
mod search;
mod signal;
mod uploads;
mod write;

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use roomkeeper_auth::{Identity, LinkHolder};
use roomkeeper_cluster::from_memory;
use roomkeeper_fair::Mutex;
use roomkeeper_host::router::OWNERSHIP_ENDS;
use roomkeeper_host::{Owned, SubmitError, View, errors};
use roomkeeper_limits::{Bill, Pause, Payer};
use roomkeeper_protocol::{Command, Error, ErrorCode, Reply};
use roomkeeper_relay::Failure;
use roomkeeper_room::{GrantChange, Refusal, RowsError};
use roomkeeper_telemetry::Trace;
use roomkeeper_types::{Actions, RoomName, ShardId};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::task::TaskTracker;

use crate::rooms::Rooms;
use blocks::Invitation;
use limits::LastDenial;
use members_only::GrantedLife;

pub use app_rows::RowsQuery;
pub use create::check_app;
pub use cursors::Cursor;
pub use grants::VisibleRoom;
pub(crate) use join::Start;
pub use notifications::Notifications;
pub use proofs::check_proofs_enabled;
pub use proofs::{Proven, Wanted};
pub use write::{publish_of, unexpected};

/// A room, existing or not, of a shard that this node owns. Each command checks whether it still does.
///
/// While the room does not exist, its name may be placed on another shard. Then commands here are `unavailable` and
/// not carried out, see [`LocalRoom::is_elsewhere`].
#[derive(Clone)]
pub struct LocalRoom {
    /// The node.
    pub rooms: Arc<Rooms>,
    /// The ownership of the room's shard.
    pub owned: Owned,
    /// The room's name.
    pub name: RoomName,
    /// Records the stages of the command of a single request.
    pub(crate) trace: Trace,
    learned: Arc<Learned>,
    /// Counts the rows that a client's command reads.
    bill: Option<Arc<Bill>>,
    /// The address of a command's client, for the audit log.
    address: Option<IpAddr>,
    /// Whether a former owner may have run the single command.
    may_be_done: bool,
    /// When a single command arrived. A pipeline's commands each have their own time.
    arrived: Option<Instant>,
}

/// Facts about a room that one sender's commands have learned, shared by all clones.
#[derive(Default)]
struct Learned {
    /// The room is in another shard.
    is_elsewhere: AtomicBool,
    /// The room has no app. Remembered so that its row is not read for each publish.
    has_no_app: AtomicBool,
    /// A life of the room that has grants. Remembered so that its row is not read for each write of a member.
    granted: Mutex<Option<GrantedLife>>,
    /// Has a token for each publish that waits for a check. Made for the first one.
    in_checks: OnceLock<TaskTracker>,
    pause: Mutex<Pause>,
    denial: LastDenial,
    /// Apart, because publishes that wait for checks are ahead of the one in `denial`.
    denial_after_checks: LastDenial,
}

impl LocalRoom {
    /// The room of this name. `owned` is the shard that holds it, or would.
    pub fn new(rooms: Arc<Rooms>, owned: Owned, name: RoomName) -> Self {
        Self {
            rooms,
            owned,
            name,
            trace: Trace::default(),
            learned: Arc::default(),
            bill: None,
            address: None,
            may_be_done: false,
            arrived: None,
        }
    }

    /// The room for one command, which arrives now and may wait before it is submitted.
    pub(crate) fn single(self) -> Self {
        Self { arrived: Some(self.arrival()), ..self }
    }

    fn arrival(&self) -> Instant {
        self.arrived.unwrap_or_else(Instant::now)
    }

    /// Records the stages of a single request in `trace`.
    #[must_use]
    pub fn traced(self, trace: Trace) -> Self {
        Self { trace, ..self }
    }

    /// The ownership of the room's shard.
    pub fn ownership(&self) -> &Owned {
        &self.owned
    }

    /// Says whether a former owner may have run the command.
    pub(crate) fn retried(self, may_be_done: bool) -> Self {
        Self { may_be_done, ..self }
    }

    /// Whether it was placed on this shard, and does not belong there by its name's hash.
    pub fn is_placed(&self) -> bool {
        self.owned.shard() != self.rooms.host.hash_shard(&self.name)
    }

    /// Whether a command found the room to be in another shard, which `Router` then knows.
    pub(crate) fn is_elsewhere(&self) -> bool {
        self.learned.is_elsewhere.load(Ordering::Acquire)
    }

    /// The error for a command that the log refused.
    pub fn refused(&self, refusal: &Refusal) -> Error {
        match refusal {
            Refusal::WrongShard(to) if *to != self.rooms.host.hash_shard(&self.name) => self.went_to(*to),
            // It was placed here, and does not exist.
            Refusal::WrongShard(_) => errors::not_found(&self.name),
            refusal => {
                match refusal {
                    Refusal::Quota(quota) => self.rooms.metrics.limited(quota.into()),
                    // It was deleted and created again, with an app.
                    Refusal::NeedsApp(_) => self.learned.has_no_app.store(false, Ordering::Release),
                    _ => {}
                }
                errors::refused(refusal)
            }
        }
    }

    /// Whether a command that failed with `error` must go to the room's next owner: this node has lost the room, and
    /// either did nothing or the command may be repeated.
    pub(crate) async fn has_moved(&self, error: &Error, is_repeatable: bool) -> bool {
        self.is_elsewhere()
            || ((is_repeatable || errors::was_not_run(error))
                && error.code == ErrorCode::Unavailable
                // The log may learn of the loss before this node does.
                && (!self.owned.is_current() || timeout(OWNERSHIP_ENDS, self.owned.lost()).await.is_ok()))
    }

    /// Notes that rows or log forward the name to `shard`.
    fn went_to(&self, shard: ShardId) -> Error {
        self.rooms.router.learn_forward(&self.name, shard);
        self.learned.is_elsewhere.store(true, Ordering::Release);
        errors::ownership_lost()
    }
}

impl LocalRoom {
    /// Rows that hold everything acked before the call.
    ///
    /// # Errors
    /// `unavailable` without a quorum, `timeout`.
    pub async fn current_view(&self) -> Result<View, Error> {
        Ok(self.metered(current_view(&self.rooms, &self.owned).await?))
    }

    fn metered(&self, view: View) -> View {
        match &self.bill {
            Some(bill) => bill.meter(view),
            None => view,
        }
    }

    /// Reads rows, from memory if possible.
    ///
    /// # Errors
    /// As [`LocalRoom::wait_for_rows`].
    pub async fn read<T: Send + 'static>(
        &self,
        view: &View,
        read: impl Fn(&View) -> Result<T, RowsError> + Send + 'static,
    ) -> Result<T, Error> {
        match from_memory(|| read(view)) {
            Err(RowsError::NotInMemory) => {}
            rows => return rows.map_err(|error| errors::unreadable(&error)),
        }
        let view = view.clone();
        self.wait_for_rows(move || read(&view)).await
    }

    /// Reads rows on a thread that may block. Stops when this node loses the room, as happens soon when its disk
    /// hangs.
    ///
    /// # Errors
    /// `unavailable`: the ownership has ended; `timeout`, `internal`.
    pub async fn wait_for_rows<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> Result<T, RowsError> + Send + 'static,
    ) -> Result<T, Error> {
        let user = self.bill.as_deref().and_then(Bill::user).cloned();
        tokio::select! {
            rows = self.rooms.read_rows_as(user, read) => rows,
            // A command that must not be repeated reads only before it writes.
            () = self.owned.lost() => Err(errors::ownership_lost()),
        }
    }
}

/// Rows that hold everything acked before the call.
///
/// # Errors
/// `unavailable` without a quorum, `timeout`.
pub async fn current_view(rooms: &Rooms, owned: &Owned) -> Result<View, Error> {
    view_in_time(rooms, owned.read()).await
}

async fn view_in_time(
    rooms: &Rooms,
    reading: impl Future<Output = Result<View, SubmitError>>,
) -> Result<View, Error> {
    match tokio::time::timeout(rooms.config().command_timeout, reading).await {
        Ok(view) => view.map_err(|error| errors::unsubmitted(&error)),
        Err(_) => Err(errors::timed_out()),
    }
}

impl LocalRoom {
    /// Runs a command that needs no subscription. `from` is the client's address, unless another node relays for it.
    ///
    /// # Errors
    /// As the command.
    pub(crate) async fn execute(
        &self,
        (identity, from): (&Identity, Option<IpAddr>),
        mut command: Command,
        deadline: Instant,
    ) -> Result<Reply, Failure> {
        self.confine_command(identity, &mut command).await?;
        let work = &self.rooms.limiter.work;
        let bill = match command {
            // A mirror reads for all clients of its node.
            _ if identity.is_of_node() => None,
            Command::History(_) | Command::Page(_) | Command::Grants(_) | Command::Watch(_) => {
                Some(work.admit_read(Payer::of(identity)).await.map_err(Error::from)?)
            }
            // A former owner may have run these, so a refusal could be wrong.
            Command::Confirm(_) | Command::Rollback(_) => {
                self.wait_until_paid(identity, deadline).await?;
                None
            }
            // The rates of messages include the check, and the other commands take little work.
            _ => None,
        };
        let admitted = self.admit_command(identity, &command).await?;
        let reply = Self { bill, address: from, ..self.clone() }.run(identity, command, deadline).await?;
        admitted.commit();
        Ok(reply)
    }

    async fn wait_until_paid(&self, identity: &Identity, deadline: Instant) -> Result<(), Error> {
        let now = Instant::now();
        let paid = now + self.rooms.limiter.work.debt(identity.user(), now);
        if paid > now {
            sleep_until(paid.min(deadline)).await;
        }
        if paid > deadline.max(now) { Err(errors::timed_out()) } else { Ok(()) }
    }

    async fn run(&self, identity: &Identity, command: Command, deadline: Instant) -> Result<Reply, Failure> {
        let user = identity.user().clone();
        Ok(match command {
            Command::Publish(publish) => Reply::Publish(self.publish(identity, publish, deadline).await?),
            Command::Commit(commit) => Reply::Commit(self.commit(identity, commit).await?),
            Command::Grant(grant) => {
                self.check_invitation(identity, grant.by, Invitation::Grant(grant.user.clone())).await?;
                self.audit_grant(identity, &grant.user);
                let actions = grant.actions.unwrap_or(Actions::MEMBER);
                let change = GrantChange { user: grant.user, actions, since: grant.since };
                Reply::Grant(self.change_grant(identity, grant.room.life, change, grant.unread).await?)
            }
            Command::Revoke(revoke) => {
                let change =
                    GrantChange { user: revoke.user.unwrap_or(user), actions: Actions::NONE, since: None };
                Reply::Revoke(self.change_grant(identity, revoke.room.life, change, None).await?)
            }
            Command::Grants(ask) => Reply::Grants(self.grants(identity, ask).await?),
            Command::Describe(describe) => {
                self.set_description(identity, describe).await.map(|()| Reply::Describe)?
            }
            Command::Notify(notify) => Reply::Notify(self.set_notify(identity, notify).await?),
            Command::Restrict(restrict) => {
                self.restrict(identity, restrict).await.map(|()| Reply::Restrict)?
            }
            Command::Life(_) => Reply::Life(self.life(identity).await?),
            Command::Confirm(hold) => {
                let reservation = self.admit_confirm(identity, &hold).await?;
                Reply::Confirm(self.confirm(user, hold, reservation).await?)
            }
            Command::Rollback(hold) => self.rollback(user, hold).await.map(|()| Reply::Rollback)?,
            Command::Presence(presence) => Reply::Presence(self.presence(identity, &presence).await?),
            Command::Signal(signal) => self.signal(identity, signal).await.map(|()| Reply::Signal)?,
            Command::History(history) => Reply::History(self.history(identity, &history).await?),
            Command::Page(page) => Reply::Page(self.page(identity, &page).await?),
            Command::Search(search) => Reply::Search(self.search(identity, &search).await?),
            Command::Links(links) => {
                let holder = LinkHolder::new(identity, &self.name, self.rooms.access.now());
                Reply::Links(self.links(identity, links.room.life, links.files, &holder).await?)
            }
            Command::Watch(watch) => Reply::Watch(self.view(identity, &watch).await?),
            Command::Create(create) => {
                if let Some(members) = &create.conversation.members {
                    let members =
                        Invitation::Members(members.iter().map(|member| member.user.clone()).collect());
                    self.check_invitation(identity, create.by.clone(), members).await?;
                }
                Reply::Create(self.create(identity, create).await?)
            }
            Command::Delete(room) => {
                self.delete_for(identity, self.address, room.life).await.map(|()| Reply::Delete)?
            }
            Command::Hello(_)
            | Command::Heartbeat(_)
            | Command::Rooms(_)
            | Command::Unread(_)
            | Command::Summaries(_)
            | Command::Join(_)
            | Command::Leave(_)
            | Command::Credit(_)
            | Command::Unwatch(_) => unreachable!("a connection runs {} itself", command.name()),
        })
    }
}
