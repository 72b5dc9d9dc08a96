//! The command `unread`. Each owner counts in the rooms of its shards, and the node that was asked adds the counts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{join_all, try_join_all};
use roomkeeper_auth::Identity;
use roomkeeper_protocol::{Badge, Error, ErrorCode, Reply, SummaryArgs, Unread, UnreadOk};
use roomkeeper_room::read::{self, NameRange, RoomInfo, Tail};
use roomkeeper_room::{CursorId, RowsError};
use roomkeeper_types::{Action, LifeId, NotifyLevel, RoomName, ShardId, Timestamp, UserId};
use tokio::time::{Instant, timeout};

use super::current_view;
use super::list::split;
use crate::errors;
use crate::host::{Owned, Owner, View};
use crate::limits::{Bill, Payer};
use crate::rooms::Rooms;

/// Most [work](roomkeeper_room::work) of one node for one command. It suffices for about 5,000 grants.
const UNITS_MAX: u64 = 32_768;
/// How long the command waits for each node.
const NODE_TIMEOUT: Duration = Duration::from_secs(2);

impl Rooms {
    /// Counts what users have not read in their granted rooms. The reply is `incomplete` if a shard has no owner, an owner does not
    /// answer in time, or the users have too many rooms.
    ///
    /// # Errors
    /// `rate_limited`, `internal`.
    pub async fn badges(self: &Arc<Self>, asker: &Identity, ask: &Unread) -> Result<UnreadOk, Error> {
        let within = self.config().command_timeout;
        let _slot = self.admission.list(within).await?;
        let owners = split(self, Instant::now()).await;
        let mut sources = vec![self.badges_owned(asker, &owners.here, ask).boxed()];
        for (owner, shards) in owners.there.values() {
            sources.push(self.badges_at(owner, (shards.as_slice(), asker), ask).boxed());
        }
        let sources: Vec<_> = sources.into_iter().map(|source| timeout(NODE_TIMEOUT, source)).collect();
        let mut total = UnreadOk { incomplete: owners.electing.is_some(), ..empty_badges(asker, ask) };
        for answer in join_all(sources).await {
            match answer {
                Ok(Ok(part)) => {
                    total.incomplete |= part.incomplete;
                    part.users.iter().for_each(|(user, badge)| add(&mut total, user, *badge));
                }
                Ok(Err(error)) if !matches!(error.code, ErrorCode::Unavailable | ErrorCode::Timeout) => {
                    return Err(error);
                }
                Ok(Err(_)) | Err(_) => total.incomplete = true,
            }
        }
        Ok(total)
    }

    /// This node's part of those counts, for these of its shards. It reflects everything acked before the call.
    ///
    /// # Errors
    /// `rate_limited`; `unavailable`: this node has lost one of the shards; `timeout`, `internal`.
    pub async fn badges_owned(
        self: &Arc<Self>,
        asker: &Identity,
        shards: &[Owned],
        ask: &Unread,
    ) -> Result<UnreadOk, Error> {
        let bill = self.limiter.work.admit_read(Payer::of(asker)).await?;
        let views = try_join_all(shards.iter().map(|owned| current_view(self, owned))).await?;
        let shards: Vec<(View, Timestamp)> =
            views.into_iter().zip(shards).map(|(view, owned)| (bill.meter(view), owned.now())).collect();
        let mut count = Count {
            asker: asker.clone(),
            prefix: ask.prefix.clone().unwrap_or_default(),
            bill,
            badges: empty_badges(asker, ask),
        };
        let read_all = move || {
            for (rows, now) in &shards {
                count.add_shard(rows, *now)?;
            }
            Ok(count.badges)
        };
        self.read_rows(read_all).await
    }

    async fn badges_at(
        &self,
        owner: &Owner,
        (shards, asker): (&[ShardId], &Identity),
        ask: &Unread,
    ) -> Result<UnreadOk, Error> {
        let why = match self.peers.unread(owner, (shards, asker), ask, Instant::now() + NODE_TIMEOUT).await {
            Ok(Ok(Reply::Unread(part))) => return Ok(part),
            Ok(Ok(_)) => return Err(errors::mixed_up()),
            Ok(Err(failure)) => return Err(failure.error),
            Err(error) => error.to_string(),
        };
        tracing::info!(node = owner.node.0, why, "cannot ask a node for badges");
        Err(errors::owner_unreachable())
    }
}

/// A badge of zeros for each user that the command is about.
fn empty_badges(asker: &Identity, ask: &Unread) -> UnreadOk {
    let users = ask.users.as_deref().unwrap_or(std::slice::from_ref(asker.user()));
    UnreadOk { users: users.iter().map(|user| (user.clone(), Badge::default())).collect(), incomplete: false }
}

fn add(badges: &mut UnreadOk, user: &UserId, more: Badge) {
    if let Some(badge) = badges.users.get_mut(user) {
        badge.rooms += more.rooms;
        badge.messages += more.messages;
        badge.mentions += more.mentions;
    }
}

/// One node's count.
struct Count {
    asker: Identity,
    prefix: String,
    bill: Arc<Bill>,
    badges: UnreadOk,
}

impl Count {
    /// Goes room by room, so that a room's messages are read once for all its users.
    fn add_shard(&mut self, rows: &View, now: Timestamp) -> Result<(), RowsError> {
        for (life, users) in self.users_by_room(rows)? {
            if self.is_exhausted() {
                return Ok(());
            }
            let Some(room) = read::life(rows, life)? else { continue };
            let mut tail = Tail::default();
            tail.advance(rows, &room)?;
            for user in &users {
                add(&mut self.badges, user, badge_in(rows, &room, &mut tail, user, now)?);
            }
        }
        Ok(())
    }

    /// The rooms that the asker may count, each with the users who have or had a grant there.
    fn users_by_room(&mut self, rows: &View) -> Result<BTreeMap<LifeId, Vec<UserId>>, RowsError> {
        let mut rooms: BTreeMap<LifeId, Vec<UserId>> = BTreeMap::new();
        let users: Vec<UserId> = self.badges.users.keys().cloned().collect();
        for user in users {
            if self.is_exhausted() {
                break;
            }
            let needed = if user == *self.asker.user() { Action::Subscribe } else { Action::Manage };
            let is_allowed = |name: &RoomName, _: LifeId| Ok(self.asker.allows(needed, name));
            let range = NameRange { prefix: &self.prefix, below: None, after: None };
            // Looking at a name costs at least one unit, and counting in its room several more.
            let looks = (UNITS_MAX.saturating_sub(self.bill.units()) / 4) as usize;
            let names = read::granted_names(rows, &user, range, (usize::MAX, looks), is_allowed)?;
            self.badges.incomplete |= names.next.is_some();
            for (_, life) in names.found {
                rooms.entry(life).or_default().push(user.clone());
            }
        }
        Ok(rooms)
    }

    /// Whether the work has reached its bound. The caller has more to count, so the badges then become incomplete.
    fn is_exhausted(&mut self) -> bool {
        let is_exhausted = self.bill.units() >= UNITS_MAX;
        self.badges.incomplete |= is_exhausted;
        is_exhausted
    }
}

/// What one room adds to a user's badge.
fn badge_in(
    rows: &View,
    whole: &RoomInfo,
    tail: &mut Tail,
    user: &UserId,
    now: Timestamp,
) -> Result<Badge, RowsError> {
    let grant = read::grant(rows, whole.life, user)?;
    let Some(grant) = grant.filter(|grant| grant.actions.has(Action::Subscribe)) else {
        return Ok(Badge::default());
    };
    let setting = read::notify_setting(rows, whole, user)?;
    let level = setting.level.effective(whole.grants);
    if level == NotifyLevel::None || setting.is_muted(now) {
        return Ok(Badge::default());
    }
    let room = RoomInfo { first: grant.since.offset().clamp(whole.first, whole.next), ..whole.clone() };
    let cursor = CursorId { user: user.clone(), consumer: SummaryArgs::default().consumer() };
    let committed = read::cursor(rows, room.life, &cursor)?.unwrap_or_default();
    let mentions = tail.mentions(rows, &room, user, committed)?;
    let messages =
        if level == NotifyLevel::All { tail.unread(rows, &room, user, committed)? } else { mentions };
    Ok(Badge { rooms: u64::from(messages + mentions > 0), messages, mentions })
}
