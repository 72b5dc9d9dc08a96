//! Which users of a room may be notified, and about which of their unread messages.

use roomkeeper_room::read::{self, News, Reason, RoomInfo, Tail, UnreadMessage};
use roomkeeper_room::{CursorId, Rows, RowsError};
use roomkeeper_types::{
    Access, Action, LifeId, NotifyLevel, Offset, ReadMark, SMALL_ROOM_GRANTS, Timestamp, UserId,
};

use super::query::Query;

/// In a room with at most this many grants, every round with an unread message notifies.
const TINY_ROOM_GRANTS: u32 = 10;

/// The users that a room can notify.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Audience {
    /// The users whose grant has `subscribe`.
    Grantees,
    /// The user whose private room it is.
    Owner(UserId),
    /// The users who have chosen a level. Only their tokens tell whether they may still read, so they get no content.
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
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    Nobody,
    LevelAll,
    Everyone,
}

/// A user who may be notified now.
#[derive(Debug, Clone, Copy)]
pub(super) struct Listener<'u> {
    pub(super) user: &'u UserId,
    /// See [`roomkeeper_auth::Standing::valid_from`].
    pub(super) valid_from: Option<Timestamp>,
    /// The first offset that the user may read.
    since: Offset,
    /// Whether ordinary messages notify too.
    wants_all: bool,
}

impl Audience {
    pub(super) fn of(room: &RoomInfo) -> Self {
        match room.options.access {
            Access::Granted => Self::Grantees,
            Access::Token => room.room.owner().map_or(Self::Volunteers, Self::Owner),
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

    /// `None`: the user has no access, is locked out or muted, or wants no notifications.
    pub(super) fn listener<'u, R: Rows>(
        &self,
        rows: &R,
        room: &RoomInfo,
        user: &'u UserId,
        Query { revocations, now, .. }: Query<'_>,
    ) -> Result<Option<Listener<'u>>, RowsError> {
        let standing = revocations.standing(user, now);
        if standing.locked_out {
            return Ok(None);
        }
        let Some(since) = self.since(rows, room.life, user)? else { return Ok(None) };
        let setting = read::notify_setting(rows, room, user)?;
        let default_level = match self {
            Self::Grantees | Self::Owner(_) => NotifyLevel::Default.effective(room.grants),
            Self::Volunteers => NotifyLevel::None,
        };
        let level = setting.level_at(default_level, now);
        Ok((level != NotifyLevel::None).then_some(Listener {
            user,
            valid_from: standing.valid_from,
            since,
            wants_all: level == NotifyLevel::All,
        }))
    }
}

impl Listener<'_> {
    pub(super) fn news<R: Rows>(self, rows: &R, tail: &mut Tail, room: &RoomInfo) -> Result<News, RowsError> {
        tail.news(rows, &room.since(self.since), &CursorId::of_mark(self.user, ReadMark::Room))
    }

    /// The unread messages outside threads, oldest first, if all of them notify this user.
    pub(super) fn ordinary(
        self,
        tail: &Tail,
        room: &RoomInfo,
        news: &News,
    ) -> impl DoubleEndedIterator<Item = Offset> {
        let from = if self.wants_all { news.read.next().max(self.since) } else { room.next };
        tail.messages_of_others(self.user, &news.blocked, from..room.next)
    }

    /// The newest of the eligible unread messages with the strongest reason.
    pub(super) fn choose(
        self,
        tail: &Tail,
        room: &RoomInfo,
        news: &News,
        is_eligible: impl Fn(Offset) -> bool,
    ) -> Option<UnreadMessage> {
        let addressed = news.addressed.iter().filter(|message| is_eligible(message.offset));
        addressed.min_by_key(|message| message.reason).copied().or_else(|| {
            let offset = self.ordinary(tail, room, news).rfind(|offset| is_eligible(*offset))?;
            Some(UnreadMessage { offset, reason: Reason::Message, thread: None })
        })
    }
}
