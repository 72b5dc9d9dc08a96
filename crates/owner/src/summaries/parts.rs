//! Reads the parts of a summary: the room's state, its preview, and one user's position.

use bytes::Bytes;
use roomkeeper_delivery::fanout::current_to_protocol;
use roomkeeper_delivery::summaries::value::{LineArgs, Shared};
use roomkeeper_delivery::summaries::wire::{
    Conversation, Granted, Hidden, Position, Preview, Replies, RoomState, Settings,
};
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_host::{View, errors};
use roomkeeper_identity::forbidden;
use roomkeeper_protocol::{Error, SummaryArgs, encode_message_json};
use roomkeeper_room::read::{self, RoomInfo, Tail};
use roomkeeper_room::{BlockList, CursorId, RowsError, granted_actions};
use roomkeeper_types::{Access, Action, ConsumerId, SMALL_ROOM_GRANTS, Timestamp};
use serde_json::value::RawValue;

use super::conversation::complete_conversation;

/// The value of a summary that nobody watches.
pub(crate) fn read_once(
    rows: &View,
    room: &RoomInfo,
    tail: &mut Tail,
    reader: &Reader,
    args: SummaryArgs,
    now: Timestamp,
) -> Result<Result<Bytes, Error>, RowsError> {
    let args = LineArgs::from(args);
    tail.advance(rows, room)?;
    let preview =
        if args.joined { None } else { read_preview(rows, room, tail, &BlockList::default(), now)? };
    let position = match read_position(rows, room, tail, reader, args.consumer.clone(), now)? {
        Ok(position) => position,
        Err(error) => return Ok(Err(error)),
    };
    let conversation =
        complete_conversation(Conversation::default(), rows, room, args.seen, std::iter::empty())?
            .map(Box::new);
    Ok(Ok(Shared { state: state_of(room), preview, readers: 0, conversation }.encode(&position, &args)))
}

pub(super) fn state_of(room: &RoomInfo) -> RoomState {
    RoomState { life: room.life, first: room.first, head: room.next, retain_ms: room.options.retain_ms }
}

pub(super) fn read_preview(
    rows: &View,
    room: &RoomInfo,
    tail: &mut Tail,
    blocked: &BlockList,
    now: Timestamp,
) -> Result<Option<Preview>, RowsError> {
    let Some(last) = tail.last(rows, room, blocked, now)? else { return Ok(None) };
    let offset = last.item.offset;
    let json = serde_json::from_slice::<Box<RawValue>>(&encode_message_json(&current_to_protocol(last)));
    let json = json.map_err(|error| RowsError::Io(error.into()))?;
    Ok(Some(Preview { offset, json: json.into() }))
}

/// An inbox's position needs a tail that has read the preview.
pub(super) fn read_position(
    rows: &View,
    whole: &RoomInfo,
    tail: &mut Tail,
    reader: &Reader,
    consumer: ConsumerId,
    now: Timestamp,
) -> Result<Result<Position, Error>, RowsError> {
    if reader.is_shut_out() {
        return Ok(Err(forbidden(&whole.room)));
    }
    let access = whole.options.access;
    let visibility = reader.visibility(rows, whole.life, access)?;
    if reader.needs_grant(access) && !visibility.allows_any(&[Action::Subscribe, Action::History]) {
        return Ok(Err(errors::no_grant(Action::Subscribe)));
    }
    let room = visibility.narrow(whole.clone());
    let cursor = CursorId { user: reader.user.clone(), consumer };
    let actions = match access {
        Access::Granted if reader.needs_grant(access) && !room.is_pair => Some(visibility.grant),
        Access::Granted => granted_actions(rows, &room, &reader.user)?,
        Access::Token => None,
    };
    let news = tail.news(rows, &room, &cursor)?;
    let counts = news.counts;
    let mentions = u32::try_from(counts.mentions).unwrap_or(u32::MAX);
    let replies = Replies {
        in_room: counts.replies,
        in_threads: counts.thread_unread,
        thread_mentions: counts.thread_mentions,
        threads: news.threads(),
    };
    let replies = (replies != Replies::default()).then(|| Box::new(replies));
    let settings = Settings {
        notify: read::notify_setting(rows, &room, &reader.user)?,
        restricted_until: read::restriction(rows, &room, &reader.user)?,
    };
    let settings = (settings != Settings::default()).then(|| Box::new(settings));
    let blocked = read::blocked(rows, &reader.user)?;
    let hidden = (!blocked.is_empty()).then(|| read_hidden(rows, &room, tail, &blocked, now)).transpose()?;
    let granted = actions.and_then(|_| tail.grant_after_last(&room, &reader.user, &blocked));
    let granted = granted.map(|grant| Box::new(Granted { offset: grant.offset, time: grant.time }));
    Ok(Ok(Position {
        first: room.first,
        committed: news.committed,
        read: news.read,
        unread: counts.unread,
        actions,
        mentions,
        replies,
        settings,
        granted,
        hidden: hidden.map(Box::new),
    }))
}

/// `room` is the room as the user sees it.
fn read_hidden(
    rows: &View,
    room: &RoomInfo,
    tail: &mut Tail,
    blocked: &BlockList,
    now: Timestamp,
) -> Result<Hidden, RowsError> {
    let mut hidden = Hidden::default();
    let last = tail.last_offset(rows, room, &BlockList::default())?;
    if tail.last_offset(rows, room, blocked)? != last {
        hidden.last = last;
        hidden.preview = read_preview(rows, room, tail, blocked, now)?;
    }
    if room.receipts && room.grants <= SMALL_ROOM_GRANTS {
        let members = read::grants(rows, room.life, None, SMALL_ROOM_GRANTS as usize)?;
        hidden.readers =
            members.into_iter().map(|(user, _)| user).filter(|user| blocked.contains(user)).collect();
    }
    Ok(hidden)
}
