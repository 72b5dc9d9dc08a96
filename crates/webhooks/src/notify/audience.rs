//! Which users of a room may be notified, and how far they have read.

use roomkeeper_room::read::{self, RoomInfo};
use roomkeeper_room::{CursorId, Rows, RowsError};
use roomkeeper_types::{
    Access, Action, LifeId, MessageId, NotifyLevel, Offset, SMALL_ROOM_GRANTS, Timestamp, UserId,
    thread_consumer,
};

/// In a room with at most this many grants, every round with an unread message notifies.
const TINY_ROOM_GRANTS: u32 = 10;

/// The users that a room can notify.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Audience {
    /// Those whose grant has `subscribe`.
    Grantees,
    /// The user whose private room it is.
    Owner(UserId),
    /// Those who have chosen a level. Only their tokens tell whether they may still read, so they get no content.
    Volunteers,
}

/// How often ordinary messages notify the users at the level `all`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pace {
    EveryRound,
    /// For the user's first unread message, and for the room's first message in each repeat period.
    FirstUnread,
    /// No user has that level.
    Never,
}

/// Whom a round concerns, besides the users that it names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    Nobody,
    LevelAll,
    Everyone,
}

/// A user who may be notified now.
#[derive(Debug, Clone, Copy)]
pub(super) struct Listener {
    /// The first offset that the user may read.
    pub(super) since: Offset,
    /// Whether ordinary messages notify too.
    pub(super) wants_all: bool,
}

impl Audience {
    pub(super) fn of(room: &RoomInfo) -> Self {
        let owner =
            room.room.user().and_then(|name| name.replace("%3A", ":").replace("%25", "%").parse().ok());
        match room.options.access {
            Access::Granted => Self::Grantees,
            Access::Token => owner.map_or(Self::Volunteers, Self::Owner),
        }
    }

    pub(super) fn pace<R: Rows>(&self, rows: &R, room: &RoomInfo) -> Result<Pace, RowsError> {
        Ok(match self {
            Self::Owner(_) => Pace::EveryRound,
            Self::Grantees if room.grants <= TINY_ROOM_GRANTS => Pace::EveryRound,
            Self::Grantees if room.grants <= SMALL_ROOM_GRANTS => Pace::FirstUnread,
            Self::Grantees | Self::Volunteers => {
                let first = read::users_at_level(rows, room, NotifyLevel::All, None, 1)?;
                if first.is_empty() { Pace::Never } else { Pace::FirstUnread }
            }
        })
    }

    /// Includes the first `limit` users behind `after` within this reach. It may have further users, in any order.
    pub(super) fn candidates<R: Rows>(
        &self,
        rows: &R,
        room: &RoomInfo,
        reach: Reach,
        after: Option<&UserId>,
        limit: usize,
    ) -> Result<Vec<UserId>, RowsError> {
        let at_level = |level: NotifyLevel| -> Result<Vec<UserId>, RowsError> {
            let settings = read::users_at_level(rows, room, level, after, limit)?;
            Ok(settings.into_iter().map(|(user, _)| user).collect())
        };
        match (self, reach) {
            (_, Reach::Nobody) => Ok(Vec::new()),
            (Self::Owner(owner), _) => Ok(Vec::from_iter((Some(owner) > after).then(|| owner.clone()))),
            (Self::Grantees, Reach::LevelAll) if room.grants > SMALL_ROOM_GRANTS => {
                at_level(NotifyLevel::All)
            }
            (Self::Grantees, _) => {
                Ok(read::grants(rows, room.life, after, limit)?.into_iter().map(|(user, _)| user).collect())
            }
            (Self::Volunteers, Reach::LevelAll) => at_level(NotifyLevel::All),
            (Self::Volunteers, Reach::Everyone) => {
                Ok([at_level(NotifyLevel::All)?, at_level(NotifyLevel::Mentions)?].concat())
            }
        }
    }

    /// The first offset that a user may read. `None`: the user has no access.
    pub(super) fn since<R: Rows>(
        &self,
        rows: &R,
        life: LifeId,
        user: &UserId,
    ) -> Result<Option<Offset>, RowsError> {
        Ok(match self {
            Self::Grantees => read::grant(rows, life, user)?
                .filter(|grant| grant.actions.has(Action::Subscribe))
                .map(|grant| grant.since.offset()),
            Self::Owner(owner) => (owner == user).then_some(Offset::FIRST),
            Self::Volunteers => Some(Offset::FIRST),
        })
    }

    /// `None`: the user has no access, is muted, or wants no notifications.
    pub(super) fn listener<R: Rows>(
        &self,
        rows: &R,
        room: &RoomInfo,
        user: &UserId,
        now: Timestamp,
    ) -> Result<Option<Listener>, RowsError> {
        let Some(since) = self.since(rows, room.life, user)? else { return Ok(None) };
        let setting = read::notify_setting(rows, room, user)?;
        let level = match self {
            Self::Grantees | Self::Owner(_) => setting.level.effective(room.grants),
            Self::Volunteers => setting.level,
        };
        let wants_all = match level {
            NotifyLevel::All => true,
            NotifyLevel::Mentions => false,
            NotifyLevel::None | NotifyLevel::Default => return Ok(None),
        };
        Ok((!setting.is_muted(now)).then_some(Listener { since, wants_all }))
    }
}

/// The last offset that a user has read in a thread, or else in the room.
pub(super) fn read_position<R: Rows>(
    rows: &R,
    life: LifeId,
    user: &UserId,
    thread: Option<MessageId>,
) -> Result<Offset, RowsError> {
    let consumer =
        thread.map_or_else(|| "read".parse().expect("it is a valid consumer name"), thread_consumer);
    Ok(read::cursor(rows, life, &CursorId { user: user.clone(), consumer })?.unwrap_or_default())
}
