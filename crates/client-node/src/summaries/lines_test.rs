//! Traces of reports, and the values and asks that follow from them.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_delivery::summaries::wire::{Ask, Counts, Mark, Position, Preview, RoomState, Update};
use roomkeeper_delivery::views::{ViewId, Viewer};
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_host::errors;
use roomkeeper_limits::Payer;
use roomkeeper_protocol::{ErrorCode, Push, SUMMARY_VIEW, SummaryArgs};
use roomkeeper_types::{Action, Actions, LifeId, Offset, ShardId};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::lines::{Calls, Lines, NewLine};

const LIFE: LifeId = LifeId { shard: ShardId(0), index: 1, ordinal: 0 };
/// Ann has read the first two of three messages.
const BEHIND: Position = Position {
    first: Offset(1),
    committed: Offset(2),
    unread: 1,
    actions: None,
    mentions: 0,
    settings: None,
    read: Offset(0),
    replies: None,
    granted: None,
    hidden: None,
};

/// Ann's line in a room of three messages.
struct Trace {
    lines: Lines,
    now: Instant,
    reader: Arc<Mutex<Reader>>,
    /// `[unread, last]` of each value, or the code of its error.
    shown: Arc<Mutex<Vec<Value>>>,
}

fn reader(is_exempt: bool) -> Reader {
    serde_json::from_value(json!({ "user": "ann", "token": Actions::ALL, "is_exempt": is_exempt })).unwrap()
}

fn brief(value: Result<&[u8], ErrorCode>) -> Value {
    match value.map(|value| serde_json::from_slice::<Value>(value).unwrap()) {
        Ok(value) => json!([value["unread"], value["last"]]),
        Err(code) => json!(code.name()),
    }
}

/// The room holds `first..head`, and these users have sent the messages since the last report.
fn update(first: u64, head: u64, authors: &[&str]) -> Update {
    let mut counts = Counts { messages: authors.len() as u64, ..Counts::default() };
    authors.iter().for_each(|author| *counts.authors.entry(author.parse().unwrap()).or_default() += 1);
    let json = RawValue::from_string((head - 1).to_string()).unwrap().into();
    Update {
        state: Some(RoomState { life: LIFE, first: Offset(first), head: Offset(head), retain_ms: None }),
        counts: Some(counts),
        preview: Some(Preview { offset: Offset(head - 1), json }),
        ..Update::default()
    }
}

fn naming_ann(update: Update) -> Update {
    Update { users: ["ann".parse().unwrap()].into(), ..update }
}

/// Bob's message at offset 4 mentions this user.
fn mentioning(user: &str) -> Update {
    let mut update = update(1, 5, &["bob"]);
    update.counts.as_mut().unwrap().mentioned.insert(user.parse().unwrap());
    update
}

impl Trace {
    fn new() -> Self {
        let mut trace = Self {
            lines: Lines::default(),
            now: Instant::now(),
            reader: Arc::new(Mutex::new(reader(false))),
            shown: Arc::default(),
        };
        let reader = trace.reader.clone();
        let [first, later] = [trace.shown.clone(), trace.shown.clone()];
        let viewer = Viewer {
            reader: Box::new(move || reader.lock().clone()),
            first: Box::new(move |value| first.lock().push(brief(value.as_deref().map_err(|it| it.code)))),
            show: Arc::new(move |event| {
                let Push::View(push) = event.push() else { panic!("no view") };
                later
                    .lock()
                    .push(brief(push.value.as_deref().ok_or_else(|| push.error.as_ref().unwrap().code)));
            }),
        };
        let view = Arc::new(ViewId { room: "a".parse().unwrap(), view: SUMMARY_VIEW.to_owned(), args: None });
        let args = SummaryArgs::default();
        let payer = Payer { user: "ann".parse().unwrap(), visit: None };
        trace.lines.add(
            1,
            NewLine { view, args, life: None, payer, is_lazy: false, viewer, orphaned: Arc::new(|| {}) },
        );
        let ask = trace.ask();
        assert!(ask.first.is_some());
        trace.lines.update(update(1, 4, &[]));
        trace.answer(ask, Ok(BEHIND));
        assert_eq!(trace.shown(), json!([[1, 3]]));
        trace
    }

    /// A round after every pause.
    fn round(&mut self) -> Vec<Ask> {
        self.now += Duration::from_secs(1);
        let mut calls = Calls::new();
        let asks = self.lines.round(self.now, &mut calls);
        calls.into_iter().for_each(|call| call());
        asks
    }

    /// A round in which the line asks, and shows nothing.
    fn ask(&mut self) -> Ask {
        let [ask] = self.round().try_into().unwrap();
        assert_eq!(self.shown(), json!([]));
        ask
    }

    fn answer(&mut self, ask: Ask, position: Result<Position, roomkeeper_protocol::Error>) {
        let mut calls = Calls::new();
        self.lines.answer(ask.answer(position), &mut calls);
        calls.into_iter().for_each(|call| call());
    }

    fn shown(&self) -> Value {
        std::mem::take(&mut *self.shown.lock()).into()
    }
}

#[test]
fn line_counts_the_messages_of_others_without_asking() {
    let mut trace = Trace::new();
    trace.lines.update(mentioning("kim"));
    trace.lines.update(update(1, 6, &["ann"]));
    trace.lines.update(update(3, 7, &["kim"]));
    assert!(trace.round().is_empty());
    assert_eq!(trace.shown(), json!([[3, 6]]));
}

#[test]
fn line_asks_after_each_change_that_it_cannot_count() {
    let trimmed_unread = update(4, 5, &["bob"]);
    let uncounted = Update { counts: None, ..update(1, 5, &[]) };
    let rewritten = Update { is_rewritten: true, ..update(1, 5, &["bob"]) };
    for change in
        [trimmed_unread, uncounted, rewritten, naming_ann(update(1, 5, &["bob"])), mentioning("ann")]
    {
        let mut trace = Trace::new();
        let first = change.state.unwrap().first;
        trace.lines.update(change);
        let ask = trace.ask();
        assert!(ask.first.is_none());
        trace.answer(ask, Ok(Position { first, unread: 7, ..BEHIND }));
        assert_eq!(trace.shown(), json!([[7, 4]]));
    }
}

/// Ann has read up to offset 3, and may read from `first` on.
fn mark(first: u64, unread: u64) -> Mark {
    let position = Position { first: Offset(first), committed: Offset(3), unread, ..BEHIND };
    Mark { user: "ann".parse().unwrap(), position }
}

#[test]
fn line_continues_from_a_mark_without_asking() {
    let mut trace = Trace::new();
    trace.lines.update(mentioning("ann"));
    trace.lines.mark(mark(1, 1));
    trace.lines.update(update(1, 6, &["bob"]));
    assert!(trace.round().is_empty());
    assert_eq!(trace.shown(), json!([[2, 5]]));
}

#[test]
fn line_asks_after_a_mark_if_its_rights_may_differ() {
    let unchanged = update(1, 4, &[]);
    let uncounted = Update { counts: None, ..unchanged.clone() };
    for (change, first) in [(unchanged.clone(), 2), (uncounted, 1), (naming_ann(unchanged), 1)] {
        let mut trace = Trace::new();
        trace.lines.update(change);
        trace.lines.mark(mark(first, 0));
        trace.ask();
    }
}

#[test]
fn revoked_user_gets_no_preview_from_the_report_that_names_it_or_any_later_one() {
    let mut trace = Trace::new();
    trace.lines.update(naming_ann(update(1, 6, &["bob"])));
    let ask = trace.ask();
    trace.lines.update(update(1, 7, &["bob"]));
    assert!(trace.round().is_empty());
    trace.answer(ask, Err(errors::no_grant(Action::Subscribe)));
    trace.lines.update(update(1, 8, &["bob"]));
    assert!(trace.round().is_empty());
    assert_eq!(trace.shown(), json!(["forbidden"]));
}

#[test]
fn new_owner_is_asked_and_its_answer_is_shown_only_if_it_differs() {
    let mut trace = Trace::new();
    for (head, unread, shown) in [(4, 1, json!([])), (5, 2, json!([[2, 4]]))] {
        trace.lines.restart();
        let ask = trace.ask();
        trace.lines.update(Update { counts: None, ..update(1, head, &[]) });
        trace.answer(ask, Ok(Position { unread, ..BEHIND }));
        assert_eq!(trace.shown(), shown);
    }
}

#[test]
fn answer_for_a_former_token_is_not_shown() {
    let mut trace = Trace::new();
    *trace.reader.lock() = reader(true);
    trace.lines.update(update(1, 5, &["bob"]));
    let ask = trace.ask();
    *trace.reader.lock() = reader(false);
    trace.answer(ask, Ok(BEHIND));
    assert_eq!(trace.ask().reader, reader(false));
}
