//! When a notifying webhook posts: after its delay, across failures, and never for copied items.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use roomkeeper_room::transfer::{Header, Record, Step};
use roomkeeper_room::{
    Authority, BlockCopy, Blocks, Command, Delete, Describe, Import, Item, Outcome, RoomOptions,
};
use roomkeeper_types::{Access, Actions, Epoch, GrantStart, MessageId, Offset, Via};
use roomkeeper_webhooks::NotifyOptions;
use serde_json::json;
use tokio::time::{Instant, advance, sleep};

use crate::chat::{Chat, Said, mention, reply, text};
use crate::fixture::{Fixture, OK, Seen, pass, status};

const UNREAD: &str = "room.unread";
const CLEARED: &str = "room.cleared";

fn accepted(node: &Fixture, event: &str) -> Vec<Seen> {
    node.receiver.seen().into_iter().filter(|seen| seen.is_accepted && seen.event == event).collect()
}

/// The users and offsets of the accepted requests.
fn named(node: &Fixture, event: &str) -> Vec<(String, Offset)> {
    let users =
        accepted(node, event).into_iter().flat_map(|seen| seen.data["users"].as_array().unwrap().clone());
    users
        .map(|it| (it["user"].as_str().unwrap().to_owned(), Offset(it["offset"].as_u64().unwrap())))
        .collect()
}

fn about(user: &str, message: Said) -> (String, Offset) {
    (user.to_owned(), message.offset)
}

#[tokio::test(start_paused = true)]
async fn user_who_has_not_read_is_named_after_the_delay() {
    let chat = Chat::of(&["bob", "cat"]).await;
    chat.node.apply(Command::Describe(Describe {
        room: chat.room.clone(),
        life: None,
        from: "ann".parse().unwrap(),
        authority: Authority::Exempt,
        meta: Some(r#"{"title":"Team"}"#.into()),
        receipts: None,
    }));
    let running = chat.node.run(&chat.webhook);
    // The grants before the message do not postpone it.
    pass(3).await;
    let time = chat.node.now();
    let message = chat.say_with("ann", "ready?", &mention(&["bob"]));
    pass(9).await;
    chat.mark_read("cat", None, message);
    assert_eq!((chat.node.receiver.seen().len(), running.progress().lag_ms), (0, 0));
    pass(2).await;

    let [seen] = &chat.node.receiver.seen()[..] else { panic!("{:?}", chat.node.receiver.seen()) };
    let data = json!({
        "room": "team",
        "life": seen.data["life"],
        "tag": "ca8b22d0db83a22d",
        "meta": { "title": "Team" },
        "messages": [
            { "offset": 3, "epoch": 1, "id": message.id, "from": "ann", "time": time, "sent": time, "mentions": { "users": ["bob"] }, "data": "ready?" }
        ],
        "users": [{ "user": "bob", "reason": "mention", "offset": 3, "unread": 1, "mentions": 1 }],
    });
    assert_eq!((&seen.event, &seen.data), (&json!(UNREAD), &data));
    let request = &seen.request;
    assert_eq!(request.signature, chat.webhook.secret.sign(&request.id, request.timestamp_s, &request.body));
    pass(2).await;
    assert_eq!((running.progress().delivered, running.progress().lag_items), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn twenty_messages_to_ten_absent_members_make_one_request() {
    // With Ann, these rooms are on both sides of the size up to which every round notifies.
    for members in [9, 10] {
        let chat = Chat::of_many(members).await;
        let _running = chat.node.run(&chat.webhook);
        for _ in 0..20 {
            chat.say("ann", "hello");
            sleep(Duration::from_millis(400)).await;
        }
        pass(60).await;
        let users: BTreeSet<String> = named(&chat.node, UNREAD).into_iter().map(|(user, _)| user).collect();
        assert_eq!(users.len(), members);
        assert_eq!(chat.node.receiver.seen().len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn busy_room_notifies_within_two_delays_even_if_it_cannot_wait_in_memory() {
    for rooms_max in [10_000, 1] {
        let mut chat = Chat::of(&["bob"]).await;
        chat.node.rooms_max = rooms_max;
        let _running = chat.node.run(&chat.webhook);
        for _ in 0..40 {
            chat.say("ann", "hello");
            pass(1).await;
        }
        let last = chat.say("ann", "bye");
        pass(30).await;
        let times: Vec<Instant> = accepted(&chat.node, UNREAD).iter().map(|seen| seen.at).collect();
        assert!(times.windows(2).all(|pair| (10..=28).contains(&(pair[1] - pair[0]).as_secs())), "{times:?}");
        assert_eq!(named(&chat.node, UNREAD).pop(), Some(about("bob", last)));
    }
}

#[tokio::test(start_paused = true)]
async fn nobody_is_missed_when_the_owner_fails_during_the_delay_or_between_two_requests() {
    let mut chat = Chat::of_many(5).await;
    chat.webhook.batch.items = NonZeroUsize::new(2);
    let first = chat.node.run(&chat.webhook);
    chat.say("ann", "hello");
    pass(5).await;
    drop(first);

    let has_answered = AtomicBool::new(false);
    chat.node.receiver.answer(move |_| if has_answered.swap(true, Ordering::Relaxed) { None } else { OK });
    let second = chat.node.run(&chat.webhook);
    pass(7).await;
    assert_eq!(named(&chat.node, UNREAD).len(), 2);
    drop(second);

    chat.node.receiver.answer(|_| OK);
    let third = chat.node.run(&chat.webhook);
    pass(3).await;
    assert_eq!(BTreeSet::from_iter(named(&chat.node, UNREAD)).len(), 5);
    drop(third);

    let requests = chat.node.receiver.seen().len();
    let _fourth = chat.node.run(&chat.webhook);
    pass(30).await;
    assert_eq!(chat.node.receiver.seen().len(), requests, "a finished round is not repeated");
}

#[tokio::test(start_paused = true)]
async fn outage_collapses_into_one_round_without_redacted_text() {
    let chat = Chat::of(&["bob"]).await;
    let running = chat.node.run(&chat.webhook);
    chat.node.receiver.answer(|_| status(503));
    let regretted = chat.say_with("ann", "regretted", &mention(&["bob"]));
    pass(30).await;
    chat.redact(regretted);
    chat.say("ann", "one");
    pass(30).await;
    let two = chat.say("ann", "two");
    pass(30).await;
    assert_eq!(running.progress().failing_rooms, 1);
    chat.node.receiver.answer(|_| OK);
    pass(70).await;
    assert_eq!(named(&chat.node, UNREAD), [about("bob", two)]);
}

#[tokio::test(start_paused = true)]
async fn message_that_the_receiver_refuses_can_be_skipped() {
    let mut chat = Chat::of(&["bob"]).await;
    let running = chat.node.run(&chat.webhook);
    chat.node.receiver.answer(|_| status(400));
    let refused = chat.say("ann", "refused");
    pass(15).await;
    let [blocker] = &running.progress().blockers[..] else { panic!("{:?}", running.progress()) };
    assert_eq!(blocker.offset, refused.offset);
    chat.webhook.skip(blocker.life, blocker.offset);
    drop(running);
    let running = chat.node.run(&chat.webhook);
    pass(15).await;
    assert_eq!((running.progress().lag_items, running.progress().failures.status), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn restore_wakes_nobody() {
    let chat = Chat::of(&["bob"]).await;
    chat.say("ann", "pending in the backup");
    chat.node.restore();
    let _running = chat.node.run(&chat.webhook);
    pass(30).await;
    let new = chat.say("ann", "new");
    pass(11).await;
    assert_eq!(named(&chat.node, UNREAD), [about("bob", new)]);
}

#[tokio::test(start_paused = true)]
async fn import_of_a_generated_file_wakes_nobody_and_a_deleted_room_misses_nothing() {
    let chat = Chat::of(&["bob"]).await;
    let first = chat.node.run(&chat.webhook);
    chat.say("ann", "deleted");
    pass(1).await;
    chat.node.apply(Command::Delete(Delete { room: chat.room.clone(), life: None }));

    let time = chat.node.now();
    let run = |step: Step| {
        chat.node.apply(Command::Import(Import {
            room: chat.room.clone(),
            placed: false,
            step: step.encode(),
        }))
    };
    let options = RoomOptions { access: Access::Granted, ..RoomOptions::default() };
    let creator = Some("ann".parse().unwrap());
    let header = Header { created: time, creator, first: Offset::FIRST, options, app: None };
    let Outcome::Staged { life } = run(Step::Begin { header, replace: false }) else { panic!("not staged") };
    let message = Record::Message(Item {
        offset: Offset::FIRST,
        epoch: Epoch(1),
        id: MessageId::generate(),
        from: "ann".parse().unwrap(),
        time,
        sent: None,
        payload: text("imported"),
        via: Via::Client,
    });
    let grant = |user: &str| Record::Grant {
        user: user.parse().unwrap(),
        actions: Actions::ALL,
        since: GrantStart::Beginning,
    };
    let records = vec![Record::Lineage(Vec::new()), message, grant("ann"), grant("bob")];
    run(Step::Add { life, before: 0, records });
    pass(30).await;
    assert_eq!(first.progress().missed, 0);
    // The owner fails before its webhook learns of the import.
    drop(first);
    run(Step::Finish { life, replace: false });

    let _second = chat.node.run(&chat.webhook);
    pass(30).await;
    let new = chat.say("ann", "new");
    pass(11).await;
    assert_eq!(named(&chat.node, UNREAD), [about("bob", new)]);
}

#[tokio::test(start_paused = true)]
async fn appended_history_wakes_nobody_and_hides_no_pending_message() {
    let chat = Chat::of(&["bob"]).await;
    let _running = chat.node.run(&chat.webhook);
    let pending = chat.say("ann", "live");
    let append = || {
        let history = Record::Message(Item {
            offset: Offset::FIRST,
            epoch: Epoch(1),
            id: MessageId::generate(),
            from: "ann".parse().unwrap(),
            time: chat.node.now(),
            sent: None,
            payload: roomkeeper_room::Payload::with(&mention(&["bob"]), text("history")),
            via: Via::Client,
        });
        let life = roomkeeper_room::read::room(&chat.node.snapshot(), &chat.room).unwrap().unwrap().life;
        let step = Step::Append { life, records: vec![history] }.encode();
        let outcome =
            chat.node.apply(Command::Import(Import { room: chat.room.clone(), placed: false, step }));
        assert_eq!(outcome, Outcome::Staged { life });
    };
    append();
    pass(30).await;
    append();
    pass(30).await;
    assert_eq!(named(&chat.node, UNREAD), [about("bob", pending)]);
    chat.mark_read("bob", None, pending);
    pass(30).await;
    assert_eq!(named(&chat.node, UNREAD).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn delay_of_a_day_keeps_few_rooms_in_memory_and_holds_up_no_other_room_or_webhook() {
    let half_a_day = Duration::from_secs(12 * 60 * 60);
    let mut node = Fixture::new();
    node.rooms_max = 20;
    let plain = node.webhook("~*:inbox").await;
    let mut digest = node.webhook("~*:inbox").await;
    digest.notify = Some(NotifyOptions { delay_ms: 24 * 60 * 60 * 1_000, ..NotifyOptions::default() });
    let _plain = node.run(&plain);
    let running = node.run(&digest);
    // A scan meets the rooms that are due last first.
    for (initial, items) in [('z', 40), ('a', 80)] {
        for number in 0..40 {
            node.publish(&format!("~{initial}{number}:inbox"), 1);
        }
        pass(30).await;
        assert_eq!((accepted(&node, "room.items").len(), accepted(&node, UNREAD).len()), (items, 0));
        assert_eq!((running.progress().lag_items, running.progress().lag_ms), (10, 0));
        advance(half_a_day).await;
    }
    pass(30).await;
    let users = named(&node, UNREAD);
    assert!(users.len() == 40 && users.iter().all(|(user, _)| user.starts_with('z')), "{users:?}");
    advance(half_a_day).await;
    pass(30).await;
    assert_eq!(named(&node, UNREAD).len(), 80);
}

#[tokio::test(start_paused = true)]
async fn read_revocation_and_redaction_each_clear_a_notification_once() {
    let chat = Chat::of(&["bob", "cat", "dan", "eve"]).await;
    let _running = chat.node.run(&chat.webhook);
    let message = chat.say("ann", "hello");
    chat.mark_read("eve", None, message);
    pass(11).await;
    chat.mark_read("bob", None, message);
    pass(1).await;
    chat.grant("cat", Actions::NONE, None);
    pass(1).await;
    assert_eq!(named(&chat.node, CLEARED), [about("bob", message), about("cat", message)]);
    chat.redact(message);
    pass(1).await;
    chat.mark_read("dan", None, message);
    pass(1).await;
    assert_eq!(named(&chat.node, CLEARED)[2..], [about("dan", message)]);
    assert_eq!(accepted(&chat.node, CLEARED)[0].data["tag"], accepted(&chat.node, UNREAD)[0].data["tag"]);
}

#[tokio::test(start_paused = true)]
async fn burst_is_covered_only_for_those_who_were_notified() {
    let chat = Chat::of(&["bob", "cat"]).await;
    let _running = chat.node.run(&chat.webhook);
    let first = chat.say("ann", "one");
    chat.mark_read("cat", None, first);
    pass(8).await;
    let second = chat.say("ann", "two");
    pass(4).await;
    assert_eq!(named(&chat.node, UNREAD), [about("bob", second)]);
    pass(30).await;
    assert_eq!(named(&chat.node, UNREAD), [about("bob", second), about("cat", second)]);
}

#[tokio::test(start_paused = true)]
async fn reading_the_shown_message_shows_the_rest_of_its_burst_only_as_a_replacement() {
    let chat = Chat::of(&["bob"]).await;
    let _running = chat.node.run(&chat.webhook);
    let first = chat.say_with("ann", "one", &mention(&["bob"]));
    pass(8).await;
    let second = chat.say("ann", "two");
    pass(4).await;
    chat.mark_read("bob", None, first);
    pass(30).await;
    assert_eq!(named(&chat.node, UNREAD), [about("bob", first), about("bob", second)]);
    assert_eq!(accepted(&chat.node, UNREAD)[1].data["users"][0]["replaces"], json!(first.offset));
    assert_eq!(named(&chat.node, CLEARED), [about("bob", first)]);
}

#[tokio::test(start_paused = true)]
async fn direct_answer_clears_a_notification_and_a_queued_one_does_not() {
    let chat = Chat::of(&["bob", "cat"]).await;
    let _running = chat.node.run(&chat.webhook);
    let question = chat.say("ann", "question");
    let written = chat.node.now();
    pass(12).await;
    chat.send_written_at("cat", text("queued"), written);
    chat.say("bob", "answer");
    pass(2).await;
    assert_eq!(named(&chat.node, CLEARED), [about("bob", question)]);
}

#[tokio::test(start_paused = true)]
async fn redaction_brings_back_the_notification_of_another_unread_message() {
    let chat = Chat::of(&["bob", "cat"]).await;
    let _running = chat.node.run(&chat.webhook);
    let question = chat.say("ann", "question");
    let slip = chat.say("ann", "slip");
    chat.mark_read("cat", None, question);
    pass(12).await;
    chat.redact(slip);
    pass(30).await;
    let [_, cleared, again] = &chat.node.receiver.seen()[..] else {
        panic!("{:?}", chat.node.receiver.seen())
    };
    let bob =
        json!({ "user": "bob", "reason": "message", "offset": 3, "unread": 1, "mentions": 0, "replaces": 4 });
    assert_eq!((&cleared.event, &again.data["users"]), (&json!(CLEARED), &json!([bob])));
    chat.mark_read("bob", None, question);
    pass(2).await;
    assert_eq!(named(&chat.node, CLEARED), [about("bob", slip), about("cat", slip), about("bob", question)]);
}

#[tokio::test(start_paused = true)]
async fn larger_room_shows_a_later_message_once_the_first_is_cleared_and_the_delay_has_passed() {
    for (is_redacted, age_s) in [(true, 30), (false, 30), (true, 0), (false, 0)] {
        let chat = Chat::of_many(11).await;
        chat.grant("bob", Actions::ALL, None);
        let _running = chat.node.run(&chat.webhook);
        let of_bob = || -> Vec<Offset> {
            named(&chat.node, UNREAD)
                .into_iter()
                .filter(|(user, _)| user == "bob")
                .map(|(_, offset)| offset)
                .collect()
        };
        let slip = chat.say("ann", "at 9");
        pass(12).await;
        let correction = chat.say("ann", "at 8");
        pass(age_s).await;
        assert_eq!(of_bob(), [slip.offset]);

        match is_redacted {
            true => chat.redact(slip),
            false => chat.mark_read("bob", None, slip),
        }
        pass(2).await;
        assert_eq!(of_bob().contains(&correction.offset), age_s > 0);
        pass(30).await;
        assert_eq!(of_bob(), [slip.offset, correction.offset], "{is_redacted}, {age_s} s");
    }
}

#[tokio::test(start_paused = true)]
async fn deletion_clears_the_outstanding_notifications_of_its_room() {
    let chat = Chat::of(&["bob", "cat"]).await;
    let _running = chat.node.run(&chat.webhook);
    let message = chat.say("ann", "hello");
    pass(12).await;
    chat.mark_read("cat", None, message);
    pass(1).await;
    chat.node.apply(Command::Delete(Delete { room: chat.room.clone(), life: None }));
    pass(1).await;
    assert_eq!(named(&chat.node, CLEARED), [about("cat", message), about("bob", message)]);
}

#[tokio::test(start_paused = true)]
async fn plain_webhook_gets_mentions_and_thread_at_once() {
    let mut chat = Chat::of(&[]).await;
    chat.webhook.notify = None;
    let _running = chat.node.run(&chat.webhook);
    let root = chat.say("ann", "root");
    chat.say_with(
        "ann",
        "reply",
        &reply(root).staying_in_thread(true).mentioning(mention(&["bob"]).mentions),
    );
    pass(1).await;
    let item = accepted(&chat.node, "room.items")[0].data["items"][1].clone();
    assert_eq!((&item["mentions"], &item["thread"]), (&json!({ "users": ["bob"] }), &json!(true)));
}

#[tokio::test(start_paused = true)]
async fn block_clears_the_notification_of_the_blocked_sender_only() {
    let chat = Chat::of(&["bob", "cat", "eve"]).await;
    let _running = chat.node.run(&chat.webhook);
    let message = chat.say("eve", "hello");
    pass(12).await;
    let copies = [("bob", "eve"), ("cat", "ann")].map(|(user, blocked)| BlockCopy {
        user: user.parse().unwrap(),
        version: 1,
        list: [&blocked.parse().unwrap()].into_iter().collect(),
    });
    chat.node.apply(Command::Blocks(Blocks::Store(copies.into())));
    pass(1).await;
    assert_eq!(named(&chat.node, CLEARED), [about("bob", message)]);
}

#[tokio::test(start_paused = true)]
async fn blocked_sender_neither_notifies_nor_displaces_another_message() {
    let chat = Chat::of(&["bob", "cat", "eve"]).await;
    let list = [&"eve".parse().unwrap()].into_iter().collect();
    let copy = BlockCopy { user: "bob".parse().unwrap(), version: 1, list };
    chat.node.apply(Command::Blocks(Blocks::Store(vec![copy])));
    let running = chat.node.run(&chat.webhook);
    let to_bob =
        || named(&chat.node, UNREAD).into_iter().filter(|(user, _)| user == "bob").collect::<Vec<_>>();
    chat.say_with("eve", "alone", &mention(&["bob"]));
    sleep(Duration::from_secs(60)).await;
    assert!(!named(&chat.node, UNREAD).is_empty());
    assert_eq!(to_bob(), []);
    let friendly = chat.say("cat", "hello");
    chat.say_with("eve", "in the same burst", &mention(&["bob"]));
    sleep(Duration::from_secs(60)).await;
    assert_eq!(to_bob(), [about("bob", friendly)]);
    drop(running);
}
