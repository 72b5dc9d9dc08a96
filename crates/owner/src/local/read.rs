//! Reading a room: its messages, open holds and members.

use std::time::Duration;

use roomkeeper_auth::Identity;
use roomkeeper_delivery::fanout::{Counting, MemberId, to_protocol};
use roomkeeper_delivery::views::ViewId;
use roomkeeper_delivery::visibility::{Anchors, Reader};
use roomkeeper_host::{Owned, View, errors};
use roomkeeper_limits::{REPLY_BYTES, item_size};
use roomkeeper_protocol::{
    Error, ErrorCode, From, History, HistoryOk, Isolation, Presence, PresenceOk, Watch, WatchOk,
    decode_summary_args_json,
};
use roomkeeper_room::read;
use roomkeeper_room::read::RoomInfo;
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{Access, Action, Life, LifeId, Offset};
use tokio::time::Instant;

use super::{LocalRoom, VisibleRoom};
use crate::audit::AccessKind;
use crate::summaries;

/// Items of a history that names no limit.
pub(super) const LIMIT_DEFAULT: u32 = 100;
/// Most items of a history.
const LIMIT_MAX: u32 = 1_000;

impl LocalRoom {
    /// The room's state, if the room exists.
    ///
    /// # Errors
    /// `recreated` where `life` is a former one; `unavailable`, `timeout`, `internal`.
    pub async fn find(&self, life: Option<LifeId>) -> Result<Option<RoomInfo>, Error> {
        let view = self.current_view().await?;
        self.find_in(&view, life).await
    }

    /// The room's state in a given view. At most two gets.
    pub async fn find_in(&self, view: &View, life: Option<LifeId>) -> Result<Option<RoomInfo>, Error> {
        let name = self.name.clone();
        let find = move |view: &View| match read::room(view, &name)? {
            Some(info) => Ok((Some(info), None)),
            None => Ok((None, read::forward(view, &name)?)),
        };
        match (self.read(view, find).await?, life) {
            ((Some(info), _), Some(life)) if info.life != life => Err(errors::recreated(info.life)),
            ((_, Some(shard)), _) => Err(self.went_to(shard)),
            ((info, None), _) => Ok(info),
        }
    }

    /// The room's state, without a check of grants.
    ///
    /// # Errors
    /// `not_found` too.
    pub async fn info(&self, life: Option<LifeId>) -> Result<RoomInfo, Error> {
        self.find(life).await?.ok_or_else(|| errors::not_found(&self.name))
    }

    /// The life that has the name now. A user without a grant learns which lives it continues, but not how long their logs were.
    pub(super) async fn life(&self, identity: &Identity) -> Result<Life, Error> {
        let view = self.current_view().await?;
        let room = self.seen_by(&view, Reader::new(identity, &self.name), None).await?;
        let mut life = self.describe(&view, room.info).await?;
        if !room.visibility.is_admitted() {
            life.lineage.iter_mut().flatten().for_each(|ancestor| ancestor.next = Offset::FIRST);
        }
        Ok(life)
    }

    pub(crate) async fn describe(&self, view: &View, room: RoomInfo) -> Result<Life, Error> {
        self.read(view, move |view| read::describe(view, &room)).await
    }

    /// Reads a part of the log: at most `limit` items and about [`REPLY_BYTES`]. With isolation `uncommitted`, open
    /// holds follow the last message, as many as fit.
    ///
    /// # Errors
    /// `not_found`, `recreated`, `trimmed`, `bad_request` beyond the next offset; `unavailable`, …
    pub(crate) async fn history(&self, identity: &Identity, history: &History) -> Result<HistoryOk, Error> {
        let view = self.current_view().await?;
        let VisibleRoom { info, visibility } =
            self.readable_in(&view, identity, &[Action::History], history.room.life).await?;
        let needs_anchors = identity.is_of_node() && info.options.access == Access::Granted;
        let span = Span::new(history.from, info.first, info.next)?;
        let limit = match (history.limit, history.from) {
            (Some(limit), _) => limit,
            (None, From::Last(count)) => u32::try_from(count).map_or(LIMIT_MAX, |count| count.min(LIMIT_MAX)),
            (None, _) => LIMIT_DEFAULT,
        } as usize;
        let to = span.to.unwrap_or(Offset::MAX);
        let isolation = history.isolation;
        let read = move || {
            let items = read::history(&view, info.life, span.from, to, limit, REPLY_BYTES)?;
            let next = items.last().map_or(span.from, |item| item.offset.next());
            let mut items: Vec<_> = items.into_iter().map(to_protocol).collect();
            visibility.conceal(&view, info.life, &mut items)?;
            if needs_anchors {
                Anchors::read(&view, info.life, &items)?.attach(&mut items);
            }
            // Held messages, which have no offset, follow the last message.
            let sees_holds = isolation == Isolation::Uncommitted && next == info.next && span.to.is_none();
            let mut more_held = false;
            if sees_holds {
                let bytes_left = REPLY_BYTES.saturating_sub(items.iter().map(item_size).sum());
                let open = read::holds(&view, info.life, None, bytes_left)?;
                let last = open.last().map(|hold| hold.id);
                items.extend(open.into_iter().flat_map(|hold| hold.items).map(to_protocol));
                more_held = last.is_some() && !read::holds(&view, info.life, last, 0)?.is_empty();
            }
            Ok(HistoryOk { items, next, more_held })
        };
        self.wait_for_rows(read).await
    }
}

impl LocalRoom {
    /// A view of the room as it is now, including everything acked before the call.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `invalid`: the app refused or failed; `bad_request` without an app; `unavailable`, …
    pub(crate) async fn view(&self, identity: &Identity, watch: &Watch) -> Result<WatchOk, Error> {
        let rows = self.current_view().await?;
        let info =
            self.find_in(&rows, watch.room.life).await?.ok_or_else(|| errors::not_found(&self.name))?;
        self.audit_read(AccessKind::Read, (&rows, &info), identity, &[Action::Subscribe]).await?;
        let view = ViewId::new(&self.name, watch);
        let value = if view.is_summary() {
            let args = decode_summary_args_json(view.args.as_ref())?;
            let reader = Reader::of_user(identity, &self.name, args.user.as_ref().unwrap_or(identity.user()));
            let now = self.owned.now();
            let tails = self.rooms.tails.clone();
            let read = move || {
                tails.with(info.life, |tail| summaries::read_once(&rows, &info, tail, &reader, args, now))
            };
            self.wait_for_rows(read).await??
        } else {
            drop(rows);
            self.rooms.apps.view(&self.owned, &view, &Reader::new(identity, &self.name)).await?
        };
        // This node may have been paused since it read.
        if !self.owned.is_current() {
            return Err(errors::no_owner());
        }
        Ok(WatchOk { value })
    }
}

/// Largest error of three rounded times together, in milliseconds.
const ROUNDED_MS: u64 = 3;

/// Under which ownership a room's members are counted, and until when members of a former owner may still come back.
pub(crate) fn counting(owned: &Owned, info: &RoomInfo, settling: Duration) -> Counting {
    // Before the age: a thread that is held up between the two must not take a new room for an older one.
    let (now, begun) = (owned.now(), owned.begun());
    // A room created under this ownership had no members before.
    let age_ms = u64::try_from(begun.elapsed().as_millis()).unwrap_or(u64::MAX).saturating_add(ROUNDED_MS);
    let is_older = info.created.millis() < now.millis().saturating_sub(age_ms);
    let is_older = is_older && !sabotage::is(Bug::LeftAtOnce);
    let settles_at = Some(begun + settling).filter(|at| is_older && Instant::now() < *at);
    Counting { epoch: owned.epoch(), settles_at }
}

impl LocalRoom {
    /// Under which ownership the room's members are counted.
    pub(crate) fn counting(&self, info: &RoomInfo) -> Counting {
        counting(&self.owned, info, self.rooms.config().presence_settling)
    }

    /// The number of members. `None`: the room has no presence, the grant hides it, or the number is not known yet.
    pub fn member_count(&self, room: &VisibleRoom) -> Option<u64> {
        let VisibleRoom { info, visibility } = room;
        let count = || self.rooms.hub.member_count(info.life, self.counting(info));
        (info.options.presence && visibility.shows_members()).then(count).flatten()
    }

    /// Members of the room by user and device, as many as fit in a reply. None if the room has no presence.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `bad_request`: `after` names no member; `unavailable`, also while members may still be reconnecting to a
    /// new owner.
    pub(crate) async fn presence(&self, identity: &Identity, ask: &Presence) -> Result<PresenceOk, Error> {
        let after = ask.after.as_deref().map(MemberId::read).transpose()?;
        let info = self.visible(identity, &[Action::Presence], ask.room.life).await?.info;
        if !info.options.presence {
            return Ok(PresenceOk { members: Vec::new(), next: None });
        }
        let members = self.rooms.hub.members(info.life, self.counting(&info), after.as_ref());
        members.ok_or_else(|| {
            let text = "the room has a new owner, whom its members are just coming back to; try again";
            Error::new(ErrorCode::Unavailable, text)
        })
    }
}

/// A part of a room's log that begins within it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Span {
    /// First offset; `first` to `next` of the room, both inclusive.
    pub(crate) from: Offset,
    /// Last offset, inclusive; it may lie ahead. `None`: no end.
    pub(crate) to: Option<Offset>,
}

impl Span {
    /// Resolves `from` in a room whose log reaches from `first` to before `next`.
    ///
    /// # Errors
    /// `trimmed` below `first`; `bad_request` above `next`, and for `committed`.
    pub(crate) fn new(from: From, first: Offset, next: Offset) -> Result<Self, Error> {
        Self::of_consumer(from, first, next, None)
    }

    /// Resolves `from` for a consumer that has committed an offset. One that has not (0) begins with the first
    /// message kept.
    ///
    /// # Errors
    /// As [`Span::new`].
    pub(crate) fn of_consumer(
        from: From,
        first: Offset,
        next: Offset,
        committed: Option<Offset>,
    ) -> Result<Self, Error> {
        let (from, to) = match from {
            From::Latest => (next, None),
            From::Beginning => (first, None),
            From::Offset(at) if sabotage::is(Bug::ResumeResets) && at == next => (first, None),
            From::Offset(offset) => (offset, None),
            From::Range(from, to) => (from, Some(to)),
            From::Last(count) => (first.max(Offset(next.get().saturating_sub(count))), None),
            From::Committed => match committed {
                Some(Offset(0)) => (first, None),
                Some(committed) => (committed.next(), None),
                None => return Err(Error::bad_request("consumer: required when from is \"committed\"")),
            },
        };
        if from < first {
            return Err(errors::trimmed(from, first));
        }
        if from > next {
            return Err(errors::beyond(from, next));
        }
        Ok(Self { from, to })
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_protocol::ErrorCode;

    use super::*;

    #[test]
    fn span_of_every_form_of_from() {
        let table = [
            (From::Latest, Ok((10, None))),
            (From::Beginning, Ok((4, None))),
            (From::Offset(Offset(3)), Err(ErrorCode::Trimmed)),
            (From::Offset(Offset(4)), Ok((4, None))),
            (From::Offset(Offset(10)), Ok((10, None))),
            (From::Offset(Offset(11)), Err(ErrorCode::BadRequest)),
            (From::Range(Offset(3), Offset(5)), Err(ErrorCode::Trimmed)),
            (From::Range(Offset(5), Offset(99)), Ok((5, Some(99)))),
            (From::Range(Offset(11), Offset(12)), Err(ErrorCode::BadRequest)),
            (From::Last(2), Ok((8, None))),
            (From::Last(6), Ok((4, None))),
            (From::Last(u64::MAX), Ok((4, None))),
            (From::Committed, Err(ErrorCode::BadRequest)),
        ];
        for (from, expected) in table {
            let span = Span::new(from, Offset(4), Offset(10));
            let seen =
                span.map(|span| (span.from.get(), span.to.map(Offset::get))).map_err(|error| error.code);
            assert_eq!(seen, expected, "{from:?}");
        }
    }

    #[test]
    fn span_of_a_consumer_begins_behind_its_cursor() {
        let begin = |committed| {
            let span = Span::of_consumer(From::Committed, Offset(4), Offset(10), Some(Offset(committed)));
            span.map(|span| span.from.get()).map_err(|error| error.code)
        };
        assert_eq!(begin(0), Ok(4), "it never committed");
        assert_eq!(begin(2), Err(ErrorCode::Trimmed), "3 is not kept any more");
        assert_eq!(begin(3), Ok(4));
        assert_eq!(begin(9), Ok(10));
    }
}
