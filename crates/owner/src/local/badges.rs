//! The command `unread`. Each owner counts in the rooms of its shards, and the node that was asked adds the counts.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use roomkeeper_auth::Identity;
use roomkeeper_host::{Owned, View};
use roomkeeper_limits::Payer;
use roomkeeper_protocol::{
    Badge, Command, CommandKind, Error, ErrorCode, Reply, Unread, UnreadOk, decode_reply_json,
};
use roomkeeper_room::read::{self, NameRange, RoomInfo, Tail};
use roomkeeper_room::{CursorId, RowsError};
use roomkeeper_types::{Action, LifeId, NotifyLevel, ReadMark, RoomName, Timestamp, UserId};

use super::across::{Across, Answers, Partial};
use super::current_view;
use crate::rooms::Rooms;
use crate::tails::Tails;

/// Most grants that one node counts for one command.
const GRANTS_MAX: usize = 5_000;
/// Most names that it looks at to find them.
const LOOKS_MAX: usize = 8_192;
/// It reads this many bytes of items in equal shares for the rooms, and as many again for the first rooms that need more.
const BYTES_MAX: usize = 16 << 20;
const PARTIAL: Partial = Partial {
    timeout: Duration::from_secs(2),
    tolerates: |error| matches!(error.code, ErrorCode::Unavailable | ErrorCode::Timeout),
};

impl Rooms {
    /// Counts what users have not read in their granted rooms. The reply is `incomplete` if a shard has no owner, an owner does not
    /// answer in time, or the users have too many rooms.
    ///
    /// # Errors
    /// `rate_limited`, `internal`.
    pub async fn badges(self: &Arc<Self>, asker: &Identity, ask: &Unread) -> Result<UnreadOk, Error> {
        let within = self.config().command_timeout;
        let _slot = self.admission.list(asker.user(), within).await?;
        let across = Across {
            command: Command::Unread(ask.clone()),
            partial: Some(PARTIAL),
            decode: |body| match decode_reply_json(CommandKind::Unread, body) {
                Ok(Reply::Unread(part)) => Some(part),
                Ok(_) | Err(_) => None,
            },
        };
        let own = |shards: Vec<Owned>| async move { self.badges_owned(asker, &shards, ask).await };
        let Answers { parts, incomplete } = across.ask(self, asker, own).await?;
        let mut total = UnreadOk { incomplete, ..empty_badges(asker, ask) };
        for part in parts {
            total.incomplete |= part.incomplete;
            part.users.iter().for_each(|(user, badge)| add(&mut total, user, *badge));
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
        let count = Count {
            asker: asker.clone(),
            prefix: ask.prefix.clone().unwrap_or_default(),
            tails: self.tails.clone(),
            grants_left: GRANTS_MAX,
            looks_left: Cell::new(LOOKS_MAX),
            badges: empty_badges(asker, ask),
        };
        self.read_rows_for(asker.user(), move || count.run(&shards)).await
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
    tails: Tails,
    grants_left: usize,
    looks_left: Cell<usize>,
    badges: UnreadOk,
}

impl Count {
    /// Goes room by room, so that a room's messages are read once for all its users.
    fn run(mut self, shards: &[(View, Timestamp)]) -> Result<UnreadOk, RowsError> {
        let mut rooms = Vec::new();
        for shard in shards {
            rooms.extend(self.users_by_room(&shard.0)?.into_iter().map(|room| (shard, room)));
        }
        let share = BYTES_MAX / rooms.len().max(1);
        let mut spare = BYTES_MAX;
        for ((rows, now), (life, users)) in rooms {
            let Some(room) = read::life(rows, life)? else { continue };
            spare = self.tails.with(life, |tail| {
                tail.advance_within(rows, &room, share + spare)?;
                for user in &users {
                    add(&mut self.badges, user, badge_in(rows, &room, tail, user, *now)?);
                }
                Ok(tail.allowance())
            })?;
        }
        Ok(self.badges)
    }

    /// The rooms that the asker may count, each with the users who have or had a grant there.
    fn users_by_room(&mut self, rows: &View) -> Result<BTreeMap<LifeId, Vec<UserId>>, RowsError> {
        let mut rooms: BTreeMap<LifeId, Vec<UserId>> = BTreeMap::new();
        for user in self.badges.users.keys() {
            if self.badges.incomplete {
                break;
            }
            let needed = if user == self.asker.user() { Action::Subscribe } else { Action::Manage };
            let is_allowed = |name: &RoomName, _: LifeId| {
                self.looks_left.set(self.looks_left.get().saturating_sub(1));
                Ok(self.asker.allows(needed, name))
            };
            let range = NameRange { prefix: &self.prefix, below: None, after: None };
            let bounds = (self.grants_left + 1, self.looks_left.get());
            let names = read::granted_names(rows, user, range, bounds, is_allowed)?;
            self.badges.incomplete = names.next.is_some();
            self.grants_left = self.grants_left.saturating_sub(names.found.len());
            for (_, life) in names.found {
                rooms.entry(life).or_default().push(user.clone());
            }
        }
        Ok(rooms)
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
    let default_level = NotifyLevel::Default.effective(whole.grants);
    if setting.level_at(default_level, now) == NotifyLevel::None {
        return Ok(Badge::default());
    }
    let room = whole.since(grant.since.offset());
    let counts = tail.news(rows, &room, &CursorId::of_mark(user, ReadMark::Room))?.counts;
    let messages = counts.in_badge(setting, default_level, now);
    Ok(Badge { rooms: u64::from(messages > 0), messages, mentions: counts.mentions })
}
