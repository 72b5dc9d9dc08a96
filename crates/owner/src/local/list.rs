//! Lists of rooms. Each owner lists the rooms of its shards; the node that was asked merges the pages.

use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use roomkeeper_auth::Identity;
use roomkeeper_delivery::fanout::to_protocol;
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_host::{Owned, View};
use roomkeeper_limits::{Payer, REPLY_BYTES, room_size};
use roomkeeper_protocol::{
    Command, CommandKind, Error, Reply, RoomSummary, Rooms as ListRooms, RoomsOk, decode_reply_json,
};
use roomkeeper_room::read::{NameRange, Names, RoomInfo};
use roomkeeper_room::row::GrantRow;
use roomkeeper_room::{CursorId, Item, RowsError, granted_actions, read};
use roomkeeper_types::{Access, Action, LifeId, Offset, RoomName, UserId};

use super::across::{Across, Answers, Partial};
use super::cursors::Cursor;
use super::privileged::is_privileged_read;
use super::read::counting;
use super::view_in_time;
use crate::audit::AccessKind;
use crate::rooms::Rooms;
use crate::tails::Tails;

/// Rooms of a list that names no limit.
const LIMIT_DEFAULT: u32 = 100;
/// Most names that a list examines in each shard, visible to its reader or not. Then it ends and says where to
/// continue.
const LOOKS_MAX: usize = 2_000;
/// Most [work](roomkeeper_room::work) for the details of the rooms that one node lists. Then it ends in the same way.
const DETAILS_UNITS_MAX: u64 = 16_384;

const PARTIAL: Partial = Partial { timeout: Duration::from_secs(2), tolerates: |error| error.retry };

/// A list shows the rooms in which its reader has one of these actions.
const LISTING: &[Action] = &[Action::Subscribe, Action::History];

/// Some rooms in the order of their names, from one source.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Page {
    rooms: Vec<RoomSummary>,
    /// The last name that the source has examined, if it may have more. Not always the name of a room.
    next: Option<RoomName>,
}

/// The rooms of these shards of this node that the reader may see.
///
/// # Errors
/// `unavailable` where it does not own one any more; `timeout`, `internal`.
async fn own_rooms(
    rooms: &Arc<Rooms>,
    reader: &Identity,
    shards: &[Owned],
    ask: &ListRooms,
) -> Result<Page, Error> {
    let node = rooms.host.identity().node;
    let limit = ask.limit.unwrap_or(LIMIT_DEFAULT) as usize;
    let bill = rooms.limiter.work.admit_read(Payer::of(reader)).await?;
    // The first page of an inbox. Programs that page through rooms would wait for a heartbeat each time.
    let is_lazy = ask.granted && ask.partial && ask.after.is_none();
    let readings = shards.iter().map(|owned| if is_lazy { owned.read_lazily() } else { owned.read() });
    let views = try_join_all(readings.map(|reading| view_in_time(rooms, reading))).await?;
    let views: Vec<_> = views.into_iter().map(|view| bill.meter(view)).collect();
    let user = reader.user();
    let (reader, ask, owner) = (reader.clone(), ask.clone(), rooms.clone());
    let (shards, settling) = (shards.to_vec(), rooms.config().presence_settling);
    let read = move || {
        let mut found = Vec::new();
        let mut next: Option<RoomName> = None;
        for (index, view) in views.iter().enumerate() {
            let names = visible_names(view, &reader, &ask, limit)?;
            next = earlier(next, names.next);
            found.extend(names.found.into_iter().map(|(name, _)| (name, index)));
        }
        found.sort_unstable();
        let mut page = Page { rooms: Vec::new(), next };
        let mut bytes_left = REPLY_BYTES;
        let units_max = bill.units() + DETAILS_UNITS_MAX;
        let mut needs_record = ask.last || ask.page.is_some_and(|count| count > 0);
        for (name, index) in found {
            if page.next.as_ref().is_some_and(|next| name > *next) {
                break;
            }
            if page.rooms.len() == limit || bytes_left == 0 || bill.units() > units_max {
                page.next = page.rooms.last().map(|room| room.room.clone());
                break;
            }
            // It is in the view that its name was found in.
            let Some(info) = read::room(&views[index], &name)? else { continue };
            if needs_record && is_privileged_read(&views[index], &reader, &info, LISTING)? {
                owner.record_access_across(AccessKind::Read, ask.prefix.as_deref(), &reader);
                needs_record = false;
            }
            let members = || owner.hub.member_count(info.life, counting(&shards[index], &info, settling));
            let members = info.options.presence.then(members).flatten();
            let room = RoomSummary {
                owner: Some(node),
                ..summary(&views[index], &owner.tails, &reader, &ask, info, members, bytes_left)?
            };
            bytes_left = bytes_left.saturating_sub(room_size(&room));
            page.rooms.push(room);
        }
        Ok(page)
    };
    rooms.read_rows_for(user, read).await
}

/// The first names of a shard's rooms that match and that the reader may see. Examines only names within the reader's
/// scopes.
pub(super) fn visible_names(
    rows: &View,
    reader: &Identity,
    ask: &ListRooms,
    limit: usize,
) -> Result<Names, RowsError> {
    let asked = ask.prefix.as_deref().unwrap_or_default();
    let is_visible =
        |name: &RoomName, life| Ok(reader.sees(name) && is_shown(rows, reader, ask, name, life)?);
    if ask.granted {
        let range = NameRange { prefix: asked, below: None, after: ask.after.as_deref() };
        return read::granted_names(rows, reader.user(), range, (limit, LOOKS_MAX), is_visible);
    }
    let (mut found, mut looks) = (Vec::new(), LOOKS_MAX);
    for seen in reader.ranges() {
        let prefix = if seen.prefix.starts_with(asked) { seen.prefix.as_str() } else { asked };
        if !prefix.starts_with(seen.prefix.as_str()) {
            continue;
        }
        let range = NameRange { prefix, below: seen.below, after: ask.after.as_deref() };
        let names = read::names(rows, range, limit - found.len(), &mut looks, is_visible)?;
        found.extend(names.found);
        if names.next.is_some() {
            return Ok(Names { found, next: names.next });
        }
    }
    Ok(Names { found, next: None })
}

/// Whether the reader's grant, or its lack, lets a list show the room.
fn is_shown(
    rows: &View,
    identity: &Identity,
    ask: &ListRooms,
    name: &RoomName,
    life: LifeId,
) -> Result<bool, RowsError> {
    let reader = Reader::new(identity, name);
    if reader.needs_grant(Access::Granted) {
        let Some(info) = read::life(rows, life)? else { return Ok(false) };
        if !reader.visibility(rows, life, info.options.access)?.allows_any(LISTING) {
            return Ok(false);
        }
    }
    let lists = |grant: GrantRow| LISTING.iter().any(|action| grant.actions.has(*action));
    Ok(!ask.granted || read::grant(rows, life, &reader.user)?.is_some_and(lists))
}

/// A room as the reader sees it, with the messages that it asks for: up to `bytes` after the first one.
fn summary(
    rows: &View,
    tails: &Tails,
    identity: &Identity,
    ask: &ListRooms,
    info: RoomInfo,
    members: Option<u64>,
    bytes: usize,
) -> Result<RoomSummary, RowsError> {
    let user = identity.user();
    let visibility = Reader::new(identity, &info.room).visibility(rows, info.life, info.options.access)?;
    let info = visibility.narrow(info);
    let actions = match info.options.access {
        Access::Granted => granted_actions(rows, &info, user)?,
        Access::Token => None,
    };
    let count = ask.page.unwrap_or_default() as usize;
    let items = read::history(rows, info.life, info.first, Offset::MAX, count, bytes)?;
    let mut items: Vec<_> = items.into_iter().map(to_protocol).collect();
    visibility.conceal(rows, info.life, &mut items)?;
    let id = ask.consumer.clone().map(|consumer| CursorId { user: user.clone(), consumer });
    let cursor = id.map(|id| Cursor::read(rows, tails, &info, &id)).transpose()?;
    let last = if ask.last { last_message(rows, tails, &info, user)? } else { None };
    let mut last = last.map(to_protocol);
    // A call's result repeats its answer, which may have begun before the grant.
    visibility.conceal(rows, info.life, last.as_mut_slice())?;
    Ok(RoomSummary {
        room: info.room,
        life: info.life,
        owner: None,
        messages: info.messages,
        first: info.first,
        next: info.next,
        members: members.filter(|_| visibility.shows_members()),
        items,
        actions,
        unread: cursor.map(|cursor| cursor.unread),
        last,
        retain_ms: info.options.retain_ms,
    })
}

/// The room's last message, or the last one before it that is from a sender whom the user has not blocked.
fn last_message(
    rows: &View,
    tails: &Tails,
    room: &RoomInfo,
    user: &UserId,
) -> Result<Option<Item>, RowsError> {
    let last = read::last_message(rows, room)?;
    let blocked = read::blocked(rows, user)?;
    if !last.as_ref().is_some_and(|last| last.is_from(&blocked)) {
        return Ok(last);
    }
    let offset = tails.with(room.life, |tail| {
        tail.advance(rows, read::life(rows, room.life)?.as_ref().unwrap_or(room))?;
        tail.last_offset(rows, room, &blocked)
    })?;
    offset.map_or(Ok(None), |offset| read::edited_message(rows, room, offset))
}

/// Where a list continues if its sources have examined names up to these.
fn earlier(one: Option<RoomName>, other: Option<RoomName>) -> Option<RoomName> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        (one, other) => one.or(other),
    }
}

/// Merges pages of different shards. Rooms after the last name that any source has examined are left for the next
/// list, as that source may have rooms in between.
fn merge(pages: Vec<Page>, limit: Option<u32>) -> RoomsOk {
    let limit = limit.unwrap_or(LIMIT_DEFAULT) as usize;
    let mut next = pages.iter().map(|page| page.next.clone()).fold(None, earlier);
    let mut rooms: Vec<RoomSummary> = pages.into_iter().flat_map(|page| page.rooms).collect();
    rooms.sort_by(|a, b| a.room.cmp(&b.room));
    if let Some(next) = &next {
        rooms.retain(|room| room.room <= *next);
    }
    let mut bytes = 0;
    let fits = |room: &&RoomSummary| {
        let fits = bytes < REPLY_BYTES;
        bytes += room_size(room);
        fits
    };
    let count = rooms.iter().take(limit).take_while(fits).count();
    if count < rooms.len() {
        rooms.truncate(count);
        next = rooms.last().map(|room| room.room.clone());
    }
    RoomsOk { rooms, next, incomplete: false }
}

impl Rooms {
    /// The rooms of all shards that the reader may see, by name.
    ///
    /// # Errors
    /// `unavailable`: a shard has no owner, or the owner did not answer in time. A partial list says so instead.
    /// `rate_limited`: too many lists are in progress.
    pub async fn list(self: &Arc<Self>, reader: &Identity, ask: &ListRooms) -> Result<RoomsOk, Error> {
        let within = self.config().command_timeout;
        let _slot = self.admission.list(reader.user(), within).await?;
        let across = Across {
            command: Command::Rooms(ask.clone()),
            partial: ask.partial.then_some(PARTIAL),
            decode: |body| match decode_reply_json(CommandKind::Rooms, body) {
                Ok(Reply::Rooms(ok)) => Some(Page { rooms: ok.rooms, next: ok.next }),
                Ok(_) | Err(_) => None,
            },
        };
        let own = |shards: Vec<Owned>| async move { own_rooms(self, reader, &shards, ask).await };
        let Answers { parts, incomplete } = across.ask(self, reader, own).await?;
        Ok(RoomsOk { incomplete, ..merge(parts, ask.limit) })
    }

    /// Like `list`, for some shards of this node, which another node asks for.
    ///
    /// # Errors
    /// `unavailable`: this node has lost one of the shards; `timeout`, `internal`.
    pub async fn list_owned(
        self: &Arc<Self>,
        reader: &Identity,
        shards: &[Owned],
        ask: &ListRooms,
    ) -> Result<RoomsOk, Error> {
        Ok(merge(vec![own_rooms(self, reader, shards, ask).await?], ask.limit))
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::{LifeId, ShardId, Via};

    use super::*;

    fn page(names: &str, next: Option<&str>) -> Page {
        let room = |name: &str| RoomSummary {
            actions: None,
            unread: None,
            last: None,
            retain_ms: None,
            room: name.parse().unwrap(),
            life: LifeId { shard: ShardId(0), index: 1, ordinal: 0 },
            owner: None,
            messages: 0,
            first: Offset(1),
            next: Offset(1),
            members: None,
            items: Vec::new(),
        };
        Page {
            rooms: names.split_whitespace().map(room).collect(),
            next: next.map(|next| next.parse().unwrap()),
        }
    }

    fn merged(pages: Vec<Page>, limit: u32) -> (String, Option<String>) {
        let ok = merge(pages, Some(limit));
        let names: Vec<_> = ok.rooms.iter().map(|room| room.room.as_str()).collect();
        (names.join(" "), ok.next.map(String::from))
    }

    #[test]
    fn merge_of_whole_pages_is_sorted_and_ends() {
        let pages = vec![page("b d", None), page("a c", None), page("", None)];
        assert_eq!(merged(pages, 9), ("a b c d".to_owned(), None));
    }

    #[test]
    fn merge_beyond_the_limit_says_where_to_go_on() {
        let pages = vec![page("b d", None), page("a c", None)];
        assert_eq!(merged(pages, 3), ("a b c".to_owned(), Some("c".to_owned())));
    }

    #[test]
    fn merge_with_a_cut_page_stops_at_its_end() {
        // The first source has more behind `b`, perhaps `c`: `d` has to wait.
        let pages = vec![page("a b", Some("b")), page("d e", None)];
        assert_eq!(merged(pages, 9), ("a b".to_owned(), Some("b".to_owned())));
        // One that has found nothing so far holds up the others too.
        let pages = vec![page("", Some("c")), page("a d e", Some("e"))];
        assert_eq!(merged(pages, 9), ("a".to_owned(), Some("c".to_owned())));
        assert_eq!(
            merged(vec![page("", Some("c")), page("d", None)], 9),
            (String::new(), Some("c".to_owned()))
        );
    }

    #[test]
    fn merge_of_pages_that_are_long_together_is_no_longer_than_one() {
        let long = |name: &str| {
            let mut page = page(name, None);
            page.rooms[0].items = vec![
                roomkeeper_protocol::Item {
                    attributes: None,
                    offset: Offset(1),
                    epoch: roomkeeper_types::Epoch(1),
                    id: roomkeeper_types::MessageId([1; 16]),
                    from: "ann".parse().unwrap(),
                    time: roomkeeper_types::Timestamp(1),
                    sent: None,
                    via: Via::Client,
                    data: roomkeeper_protocol::Data::Binary(vec![0; REPLY_BYTES / 2].into()),
                };
                1
            ];
            page
        };
        let pages = vec![long("a"), long("b"), long("c"), long("d")];
        assert_eq!(merged(pages, 9), ("a b".to_owned(), Some("b".to_owned())));
    }
}
