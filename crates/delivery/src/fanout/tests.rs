//! The hub without clients: batches in, steps out.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use roomkeeper_cluster::{Audience, Observer};
use roomkeeper_room::{Effect, Item, Payload, PayloadKind};
use roomkeeper_types::{
    Attributes, Epoch, ItemKind, LifeId, MessageId, Offset, RoomName, ShardId, StreamStep, Timestamp, Via,
};
use tokio::time::Instant;

use super::feed::Step;
use super::wakes::{Passes, STEP};
use super::{Batch, Hub, Ready, Subscriber, Waiter};

const LIFE: LifeId = LifeId { shard: ShardId(3), index: 9, ordinal: 0 };
const OTHER: LifeId = LifeId { shard: ShardId(3), index: 10, ordinal: 0 };

fn room() -> RoomName {
    "a".parse().unwrap()
}

fn item(offset: u64, bytes: usize) -> Item {
    let text = format!("\"{}\"", "x".repeat(bytes.saturating_sub(2)));
    Item {
        offset: Offset(offset),
        epoch: Epoch(1),
        id: MessageId::generate(),
        from: "ann".parse().unwrap(),
        time: Timestamp(1),
        sent: None,
        payload: Payload { kind: PayloadKind::Json, bytes: Bytes::from(text) },
        via: Via::Client,
    }
}

fn appended(life: LifeId, offsets: std::ops::RangeInclusive<u64>, bytes: usize) -> Effect {
    Effect::Appended { room: room(), life, items: offsets.map(|offset| item(offset, bytes)).collect() }
}

fn apply(hub: &Hub, effects: Vec<Effect>) {
    hub.applied(ShardId(3), effects);
}

fn subscribe(hub: &Arc<Hub>) -> (Subscriber, Arc<Ready>, Arc<Waiter>) {
    let ready = Arc::new(Ready::default());
    let waiter = Waiter::new(7, ready.clone());
    (hub.subscribe(&room(), LIFE, waiter.clone()), ready, waiter)
}

fn batch_at(subscriber: &Subscriber, position: u64) -> Option<(u64, u64)> {
    match subscriber.at(Offset(position)) {
        Step::Batch(batch) | Step::Newest(batch) => Some((batch.first().get(), batch.last().get())),
        _ => None,
    }
}

fn log_at(subscriber: &Subscriber, position: u64) -> Option<u64> {
    match subscriber.at(Offset(position)) {
        Step::Log(to) => Some(to.get()),
        _ => None,
    }
}

fn waits_at(subscriber: &Subscriber, position: u64) -> bool {
    matches!(subscriber.at(Offset(position)), Step::Wait)
}

fn ready_ids(ready: &Ready) -> Vec<u64> {
    let mut ids = Vec::new();
    ready.take(&mut ids);
    ids
}

#[test]
fn life_without_subscribers_has_no_feed() {
    let hub = Hub::new();
    apply(&hub, vec![appended(LIFE, 1..=3, 10)]);
    assert!(hub.feed(LIFE).is_none());
    let (subscriber, ..) = subscribe(&hub);
    assert!(hub.feed(LIFE).is_some());
    drop(subscriber);
    assert!(hub.feed(LIFE).is_none());
}

#[test]
fn subscriber_at_a_batch_takes_it_and_then_waits() {
    let hub = Hub::new();
    let (subscriber, ..) = subscribe(&hub);
    subscriber.reached(Offset(5));
    assert!(waits_at(&subscriber, 5));
    apply(&hub, vec![appended(LIFE, 5..=6, 10)]);
    assert_eq!(batch_at(&subscriber, 5), Some((5, 6)));
    assert!(waits_at(&subscriber, 7));
}

#[test]
fn subscriber_in_the_middle_of_a_batch_gets_its_rest() {
    let hub = Hub::new();
    let (subscriber, ..) = subscribe(&hub);
    apply(&hub, vec![appended(LIFE, 5..=8, 10)]);
    let (Step::Batch(batch) | Step::Newest(batch)) = subscriber.at(Offset(7)) else {
        panic!("expected a batch")
    };
    let part = Batch::of(batch.into_push(&room(), Offset(7), Offset(7))).unwrap();
    assert_eq!(part.items().iter().map(|item| item.offset).collect::<Vec<_>>(), [Offset(7)]);
}

#[test]
fn subscriber_below_the_feed_reads_the_log_up_to_it() {
    let hub = Hub::new();
    let (subscriber, ..) = subscribe(&hub);
    subscriber.reached(Offset(5));
    assert_eq!(log_at(&subscriber, 2), Some(4));
    apply(&hub, vec![appended(LIFE, 5..=6, 10)]);
    assert_eq!(log_at(&subscriber, 2), Some(4));
}

#[test]
fn feed_that_is_full_drops_the_oldest_and_sends_who_needs_them_to_the_log() {
    let hub = Hub::new();
    let (subscriber, ..) = subscribe(&hub);
    for offset in 1..=300 {
        apply(&hub, vec![appended(LIFE, offset..=offset, 10)]);
    }
    assert_eq!(hub.feed(LIFE).unwrap().batches(), 256);
    assert_eq!(log_at(&subscriber, 1), Some(44));
    assert_eq!(batch_at(&subscriber, 45), Some((45, 45)));

    // By bytes, too: 60 KiB each, so 17 fit in 1 MiB.
    for offset in 301..=400 {
        apply(&hub, vec![appended(LIFE, offset..=offset, 60 << 10)]);
    }
    assert_eq!(hub.feed(LIFE).unwrap().batches(), 17);
    assert_eq!(log_at(&subscriber, 45), Some(383));
}

#[test]
fn feed_that_is_old_is_swept_and_its_subscribers_read_the_log() {
    let hub = Hub::new();
    let (subscriber, ..) = subscribe(&hub);
    apply(&hub, vec![appended(LIFE, 1..=1, 10)]);
    hub.sweep(Instant::now(), Timestamp(1));
    assert_eq!(batch_at(&subscriber, 1), Some((1, 1)));
    hub.sweep(Instant::now() + Duration::from_secs(60), Timestamp(1));
    assert_eq!(log_at(&subscriber, 1), Some(1));
    assert!(waits_at(&subscriber, 2));
}

#[test]
fn appends_of_one_run_share_batches_up_to_their_size() {
    let hub = Hub::new();
    let (subscriber, ..) = subscribe(&hub);
    let effects = (1..=300).flat_map(|n| [appended(LIFE, n..=n, 10), appended(OTHER, n..=n, 10)]).collect();
    apply(&hub, effects);
    assert_eq!(batch_at(&subscriber, 1), Some((1, 256)));
    assert_eq!(batch_at(&subscriber, 257), Some((257, 300)));
}

#[test]
fn copy_that_jumped_keeps_only_what_is_without_gaps() {
    let hub = Hub::new();
    let (subscriber, ..) = subscribe(&hub);
    apply(&hub, vec![appended(LIFE, 1..=2, 10)]);
    apply(&hub, vec![appended(LIFE, 9..=9, 10)]);
    assert_eq!(log_at(&subscriber, 1), Some(8));
    assert_eq!(batch_at(&subscriber, 9), Some((9, 9)));
}

#[test]
fn batches_that_are_told_again_are_dropped() {
    let hub = Hub::new();
    let (subscriber, ..) = subscribe(&hub);
    apply(&hub, vec![appended(LIFE, 1..=2, 10)]);
    apply(&hub, vec![appended(LIFE, 1..=2, 10)]);
    assert_eq!(hub.feed(LIFE).unwrap().batches(), 1);
    assert_eq!(batch_at(&subscriber, 1), Some((1, 2)));
}

/// Rows are written before the observer is called: another subscriber's join may see them in between.
#[test]
fn subscriber_above_the_feed_and_below_the_rows_reads_the_log() {
    let hub = Hub::new();
    let (subscriber, ..) = subscribe(&hub);
    apply(&hub, vec![appended(LIFE, 1..=2, 10)]);
    subscriber.reached(Offset(5));
    assert_eq!(log_at(&subscriber, 3), Some(4));
    // Meanwhile the batch came, and reaches further.
    apply(&hub, vec![appended(LIFE, 3..=6, 10)]);
    assert_eq!(batch_at(&subscriber, 5), Some((3, 6)));
}

#[test]
fn deleted_room_ends_after_what_the_feed_still_has() {
    let hub = Hub::new();
    let (subscriber, ..) = subscribe(&hub);
    apply(&hub, vec![appended(LIFE, 1..=2, 10), Effect::Deleted { room: room(), life: LIFE }]);
    assert_eq!(batch_at(&subscriber, 1), Some((1, 2)));
    assert!(matches!(subscriber.at(Offset(3)), Step::Ended));
}

#[test]
fn undeleted_room_gets_another_feed_while_former_subscribers_remain() {
    let hub = Hub::new();
    let (former, ..) = subscribe(&hub);
    apply(&hub, vec![appended(LIFE, 1..=2, 10), Effect::Deleted { room: room(), life: LIFE }]);
    let (later, ..) = subscribe(&hub);
    apply(&hub, vec![appended(LIFE, 3..=4, 10)]);
    assert!(matches!(former.at(Offset(3)), Step::Ended));
    drop(former);
    apply(&hub, vec![appended(LIFE, 5..=6, 10)]);
    assert_eq!([batch_at(&later, 3), batch_at(&later, 5)], [Some((3, 4)), Some((5, 6))]);
    assert!(!later.is_over());
}

#[test]
fn batch_is_encoded_once_for_all_subscribers_of_a_codec() {
    let hub = Hub::new();
    let (first, ..) = subscribe(&hub);
    let (second, ..) = subscribe(&hub);
    apply(&hub, vec![appended(LIFE, 1..=2, 10)]);
    let [first, second] = [first, second].map(|subscriber| match subscriber.at(Offset(1)) {
        Step::Batch(batch) | Step::Newest(batch) => batch.into_push(&room(), Offset(1), Offset(2)),
        _ => panic!("expected a batch"),
    });
    assert_eq!((first.encoded(|_| 1_u8), first.encoded(|_| "text")), (&1, &"text"));
    assert_eq!((second.encoded(|_| "again"), second.encoded(|_| 2_u8)), (&"text", &1));
}

#[test]
fn batches_wake_each_subscriber_once_until_it_looks() {
    let hub = Hub::new();
    let (subscriber, ready, waiter) = subscribe(&hub);
    apply(&hub, vec![appended(LIFE, 1..=1, 10)]);
    apply(&hub, vec![appended(LIFE, 2..=2, 10)]);
    Passes::default().step(&hub);
    apply(&hub, vec![appended(LIFE, 3..=3, 10)]);
    Passes::default().step(&hub);
    assert_eq!(ready_ids(&ready), [7]);
    waiter.taken();
    apply(&hub, vec![appended(LIFE, 4..=4, 10)]);
    Passes::default().step(&hub);
    assert_eq!(ready_ids(&ready), [7]);
    drop(subscriber);
}

#[test]
fn large_room_is_woken_in_steps_except_for_a_lone_message() {
    let hub = Hub::new();
    let large: Vec<_> = (0..2 * STEP + 1).map(|_| subscribe(&hub)).collect();
    let woken = || large.iter().filter(|(_, ready, _)| !ready_ids(ready).is_empty()).count();
    let small = Arc::new(Ready::default());
    let _subscriber = hub.subscribe(&room(), OTHER, Waiter::new(8, small.clone()));
    let mut passes = Passes::default();

    apply(&hub, vec![appended(LIFE, 1..=2, 10)]);
    passes.step(&hub);
    assert_eq!(woken(), STEP);
    apply(&hub, vec![appended(LIFE, 3..=3, 10), appended(OTHER, 1..=1, 10)]);
    passes.step(&hub);
    assert_eq!((woken(), ready_ids(&small)), (STEP, vec![8]), "another room does not wait");
    passes.step(&hub);
    assert_eq!(woken(), 1);

    large.iter().for_each(|(.., waiter)| waiter.taken());
    passes.step(&hub);
    assert_eq!(woken(), large.len(), "for the message that came during the first pass");
    assert!(passes.is_empty() && hub.dirty.lock().is_empty());
}

/// A subscriber that registers while messages are being appended sees every one from its start on, whether it
/// comes out of the feed or out of the rows.
#[test]
fn subscriber_that_registers_amid_appends_misses_nothing() {
    use std::sync::atomic::{AtomicU64, Ordering};

    const LAST: u64 = 2_000;
    let hub = Hub::new();
    // What the rows would say: set before the observer is called, as rows are written before it is.
    let rows_next = Arc::new(AtomicU64::new(1));
    let appender = {
        let (hub, rows_next) = (hub.clone(), rows_next.clone());
        std::thread::spawn(move || {
            for offset in 1..=LAST {
                rows_next.store(offset + 1, Ordering::Release);
                apply(&hub, vec![appended(LIFE, offset..=offset, 10)]);
            }
        })
    };
    while !appender.is_finished() || rows_next.load(Ordering::Acquire) <= LAST {
        let (subscriber, ..) = subscribe(&hub);
        let start = rows_next.load(Ordering::Acquire);
        subscriber.reached(Offset(start));
        let mut position = start;
        let until = (start + 50).min(LAST + 1);
        while position < until {
            match subscriber.at(Offset(position)) {
                Step::Batch(batch) | Step::Newest(batch) => position = batch.last().get() + 1,
                Step::Log(to) => {
                    assert!(
                        to.get() < rows_next.load(Ordering::Acquire),
                        "the log must have what it is asked for"
                    );
                    position = to.get() + 1;
                }
                Step::Wait => std::thread::yield_now(),
                Step::Ended => panic!("the room goes on"),
            }
        }
    }
    appender.join().unwrap();
}

#[test]
fn audience_counts_listeners_and_what_they_are_handed() {
    let hub = Hub::new();
    assert_eq!(hub.audiences(), []);
    let (first, ..) = subscribe(&hub);
    let second = subscribe(&hub);
    apply(&hub, vec![appended(LIFE, 1..=3, 10)]);
    apply(&hub, vec![appended(LIFE, 4..=4, 10), appended(OTHER, 1..=9, 10)]);
    Passes::default().step(&hub);
    assert_eq!(hub.audiences(), [(LIFE.shard, Audience { subscribers: 2, deliveries: 8 })]);
    drop(second);
    apply(&hub, vec![appended(LIFE, 5..=5, 10)]);
    Passes::default().step(&hub);
    drop(first);
    assert_eq!(hub.audiences(), [(LIFE.shard, Audience { subscribers: 0, deliveries: 9 })]);
}

#[tokio::test]
async fn feed_drops_a_part_when_it_or_its_stream_is_redacted() {
    let [stream, part, other] = [1, 2, 3].map(|number| MessageId([number; 16]));
    let append = |offset, id, attributes, content| {
        let item = Item { id, payload: Payload::with(&attributes, content), ..item(offset, 8) };
        vec![Effect::Appended { room: room(), life: LIFE, items: [item].into_iter().collect() }]
    };
    for (target, is_kept) in [(stream, false), (part, false), (other, true)] {
        let hub = Hub::new();
        let (subscriber, _ready, _waiter) = subscribe(&hub);
        let in_stream = Attributes::of_message(Some(stream), false).in_stream(Some(StreamStep::Part));
        apply(&hub, append(2, part, in_stream, item(2, 8).payload));
        let redaction = Attributes::of_target(ItemKind::Redaction, target);
        apply(&hub, append(3, MessageId::generate(), redaction, Payload::withheld()));
        assert_eq!(batch_at(&subscriber, 2).is_some(), is_kept);
    }
}

#[tokio::test]
async fn subscriber_that_follows_an_erasure_reads_the_revocation_from_the_log() {
    let hub = Hub::new();
    let (live, _ready, _waiter) = subscribe(&hub);
    for (offset, kind) in [(2, ItemKind::Revocation), (3, ItemKind::Erasure)] {
        let attributes = Attributes::of_user(kind, "ann".parse().unwrap(), roomkeeper_types::Actions::NONE);
        let item = Item { payload: Payload::with(&attributes, Payload::withheld()), ..item(offset, 8) };
        apply(&hub, vec![Effect::Appended { room: room(), life: LIFE, items: [item].into_iter().collect() }]);
    }
    let (late, _ready, _waiter) = subscribe(&hub);
    assert!(batch_at(&live, 2).is_some());
    assert!(matches!(late.at(Offset(2)), Step::Log(Offset(3))));
}
