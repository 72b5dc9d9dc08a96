//! The orders of pages and items that a real server produces only by chance.

use std::collections::BTreeMap;
use std::ops;

use roomkeeper_protocol::Data;
use roomkeeper_types::{
    Actions, Attributes, Direction, Epoch, ItemKind, LifeId, MessageId, Offset, Timestamp, UserId, Via,
};

use super::WindowSnapshot;
use super::content::{Content, MESSAGES_MAX, new_message};
use super::range::Range;
use crate::outbox::copy::{Log, Retention, RoomState};
use crate::{LogItem, MessagePage, PageQuery, TimelineStatus};

fn id(offset: u64) -> MessageId {
    MessageId(u128::from(offset).to_be_bytes())
}

fn ann() -> UserId {
    "ann".parse().unwrap()
}

fn item(offset: u64, attributes: Attributes) -> LogItem {
    LogItem {
        offset: Offset(offset),
        epoch: Epoch(1),
        id: id(offset),
        from: "ann".parse().unwrap(),
        time: Timestamp(offset),
        sent: None,
        via: Via::Client,
        data: Data::json_string("text"),
        attributes,
    }
}

fn page(offsets: ops::Range<u64>, head: u64) -> MessagePage {
    MessagePage {
        previous: (offsets.start > 1).then(|| Offset(offsets.start - 1)),
        next: Offset(offsets.end),
        messages: offsets.map(|offset| new_message(item(offset, Attributes::default()))).collect(),
        head: Offset(head),
        life: LifeId::NONE,
    }
}

fn shown(content: &Content) -> WindowSnapshot {
    let mut snapshot = WindowSnapshot::default();
    content.write_to(&mut snapshot);
    snapshot
}

#[test]
fn reply_counts_once_when_a_page_is_ahead_of_the_subscription() {
    let mut content = Content::new(PageQuery::newest(), page(2..3, 3));
    let mut older = page(1..2, 5);
    older.messages[0].replies = 1;
    content.extend(Direction::Backward, older);
    assert!(!shown(&content).has_newer);
    content.apply(item(3, Attributes::of_message(Some(id(1)), false)), &ann());
    content.apply(item(4, Attributes::of_message(Some(id(2)), false)), &ann());
    let replies: Vec<_> = shown(&content).messages.iter().map(|message| message.replies).collect();
    assert_eq!(replies, [1, 1, 0, 0]);
}

#[test]
fn full_window_drops_its_other_end_and_can_load_it_again() {
    let (query, end) = (PageQuery::newest(), MESSAGES_MAX as u64 + 1);
    let mut content = Content::new(query, page(1..end, end));
    content.apply(item(end, Attributes::default()), &ann());
    let older = query.continuing(Offset(1), Direction::Backward);
    assert_eq!((content.len(), content.query_beyond(Direction::Backward)), (MESSAGES_MAX, Some(older)));

    content.extend(Direction::Backward, page(1..2, end + 1));
    content.apply(item(end + 1, Attributes::default()), &ann());
    let newer = query.continuing(Offset(end), Direction::Forward);
    assert_eq!((content.len(), content.query_beyond(Direction::Forward)), (MESSAGES_MAX, Some(newer)));
}

#[test]
fn only_a_redaction_with_an_unknown_effect_needs_a_reload() {
    let mut content = Content::new(PageQuery::newest(), page(2..3, 3));
    content.apply(item(3, Attributes::of_message(Some(id(2)), true)), &ann());
    for (offset, target, is_outdated) in [(4, 3, false), (5, 2, false), (6, 1, true)] {
        content.apply(item(offset, Attributes::of_target(ItemKind::Redaction, id(target))), &ann());
        assert_eq!(content.is_outdated, is_outdated, "target {target}");
    }
}

#[test]
fn erasure_removes_earlier_content_before_the_reload() {
    let mut content = Content::new(PageQuery::newest(), page(1..2, 2));
    content.extend(Direction::Forward, page(3..4, 4));
    content.apply(
        item(2, Attributes::of_user(ItemKind::Erasure, "ann".parse().unwrap(), Actions::NONE)),
        &ann(),
    );
    let data: Vec<_> = shown(&content).messages.iter().map(|message| message.item.data.clone()).collect();
    assert_eq!(data, [Data::Withheld, Data::json_string("text")]);
    assert!(content.is_outdated);
}

fn reaction(offset: u64, from: &str, json: &'static str) -> LogItem {
    let from = from.parse().unwrap();
    LogItem { from, data: Data::Json(json.into()), ..item(offset, Attributes::of_message(Some(id(1)), true)) }
}

/// The number of users and the reader's own reactions, for each kind of the first message.
fn totals(content: &Content) -> Vec<(u64, Vec<MessageId>)> {
    shown(content).messages[0].reaction_totals.iter().map(|total| (total.users, total.own.clone())).collect()
}

#[test]
fn totals_count_each_user_once_in_any_spelling() {
    let mut content = Content::new(PageQuery::newest(), page(1..2, 2));
    content.apply(reaction(2, "cy", "1"), &ann());
    content.apply(reaction(3, "bob", r#""\ud83d\udc4d""#), &ann());
    content.apply(reaction(4, "bob", r#""👍""#), &ann());
    content.apply(reaction(5, "ann", r#""👍""#), &ann());
    assert_eq!(totals(&content), [(2, vec![id(5)]), (1, Vec::new())]);
    for (offset, target) in [(6, 2), (7, 3), (8, 5)] {
        content.apply(item(offset, Attributes::of_target(ItemKind::Redaction, id(target))), &ann());
    }
    assert_eq!(totals(&content), [(1, Vec::new())]);
    assert!(content.doubted.is_empty() && !content.is_outdated);
}

#[test]
fn message_with_unlisted_reactions_is_read_again() {
    let edit = item(3, Attributes::of_target(ItemKind::Edit, id(99)));
    for change in [reaction(3, "bob", "1"), edit] {
        let mut popular = page(1..3, 3);
        popular.messages[0].reactions = 200;
        let mut content = Content::new(PageQuery::newest(), popular);
        content.apply(change, &ann());
        assert_eq!(Vec::from_iter(content.doubted), [id(1)]);
    }
}

#[test]
fn unread_replies_are_read_again_when_the_reader_answers() {
    let mut content = Content::new(PageQuery::newest().with_unread_replies(), page(1..2, 2));
    let reply = Attributes::of_message(Some(id(1)), false).staying_in_thread(true);
    for (offset, from, unread) in [(2, "bob", 1), (3, "cy", 2), (4, "ann", 2)] {
        content.apply(LogItem { from: from.parse().unwrap(), ..item(offset, reply.clone()) }, &ann());
        assert_eq!(shown(&content).messages[0].unread_replies, unread, "offset {offset}");
        assert_eq!(content.doubted.contains(&id(1)), from == "ann");
    }
}

/// How many messages of two are left of a window's pages, when its empty copy has changed so while offline.
fn left_offline(change: impl FnOnce(&mut RoomState<'_>)) -> usize {
    let (query, log, acked) = (PageQuery::newest(), Log::default(), BTreeMap::new());
    let mut room = RoomState {
        status: TimelineStatus::Stale,
        log: &log,
        acked: &acked,
        unsent: Vec::new(),
        user: None,
        generation: 0,
        life: None,
        retention: Retention::default(),
        read: Offset(0),
        is_backfilling: false,
        owner: None,
        restored: None,
    };
    change(&mut room);
    Range::new(query, Some(Content::new(query, page(1..3, 3))), 0).follow(room).messages.len()
}

#[test]
fn pages_leave_with_their_user_and_when_they_expire() {
    assert_eq!(left_offline(|_| {}), 2);
    assert_eq!(left_offline(|room| room.generation = 1), 0);
    assert_eq!(left_offline(|room| room.retention = serde_json::from_str(r#"{"retain_ms":1}"#).unwrap()), 0);
}
