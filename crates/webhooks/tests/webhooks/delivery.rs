//! What a receiver gets, from where, and after a change of owner.

use std::time::Duration;

use roomkeeper_room::{Command, Create, Delete, Erase, Payload, RoomOptions, SetOptions, read};
use roomkeeper_types::{Access, Attributes, ItemKind, Mentions, MessageId, Offset, OptionsChange};
use serde_json::{Value, json};

use crate::fixture::{ALIAS_OF_EVE, Fixture, OK, pass, status};

fn create(room: &str, options: RoomOptions) -> Command {
    let (room, from) = (room.parse().unwrap(), "ann".parse().unwrap());
    Command::Create(Create { room, from, exclusive: true, options, placed: false, app: None })
}

fn retain(room: &str, messages: u64) -> Command {
    let mut change = OptionsChange::default();
    change.retain_messages = Some(Some(messages));
    Command::SetOptions(SetOptions { room: room.parse().unwrap(), life: None, change })
}

#[tokio::test(start_paused = true)]
async fn receiver_gets_the_items_of_matching_rooms_that_were_stored_after_the_webhook_was_added() {
    let node = Fixture::new();
    node.publish("chat:old", 3);
    node.publish("chat:quiet", 3);
    let webhook = node.webhook("chat:*").await;
    // Before this node has heard of the webhook.
    node.publish("chat:old", 2);
    let running = node.run(&webhook);
    pass(1).await;
    node.publish("chat:old", 1);
    node.publish("other", 1);
    let id = node.publish("chat:new", 1)[0];
    pass(2).await;

    assert_eq!(node.receiver.accepted("chat:old"), [4, 5, 6]);
    let seen = node.receiver.seen();
    assert_eq!(seen.len(), 3, "{seen:?}");
    let request = &seen.iter().find(|seen| seen.data["room"] == "chat:new").unwrap().request;
    let item = json!({ "offset": 1, "epoch": 1, "id": id, "from": "ann", "time": 1_800_000_002_000_u64, "data": { "text": "hello" } });
    let data = json!({ "room": "chat:new", "life": "0-6-0", "items": [item] });
    let event = json!({ "type": "room.items", "timestamp": "2027-01-15T08:00:02.000Z", "data": data });
    assert_eq!(serde_json::from_slice::<Value>(&request.body).unwrap(), event);
    assert_eq!(request.signature, webhook.secret.sign(&request.id, 1_800_000_002, &request.body));
    assert_eq!((running.progress().delivered, running.progress().lag_items), (4, 0));
}

#[tokio::test(start_paused = true)]
async fn busy_room_is_sent_in_batches_and_its_cursor_is_committed_once_a_second() {
    let node = Fixture::new();
    let _running = node.run(&node.webhook("*").await);
    for _ in 0..2_000 {
        node.publish("busy", 1);
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    node.publish("busy", 1_000);
    pass(3).await;
    assert_eq!(node.receiver.accepted("busy"), Vec::from_iter(1..=3_000));
    let seen = node.receiver.seen();
    assert!(seen.len() <= 210 && seen.iter().all(|seen| seen.request.body.len() < 100_000), "{}", seen.len());
    assert!((1..=3).contains(&node.commits()), "{}", node.commits());
}

#[tokio::test(start_paused = true)]
async fn new_owner_continues_at_the_cursor_also_in_a_granted_room() {
    let node = Fixture::new();
    let webhook = node.webhook("*").await;
    node.apply(create("team", RoomOptions { access: Access::Granted, ..RoomOptions::default() }));
    let first = node.run(&webhook);
    node.publish("team", 2);
    pass(2).await;
    node.receiver.answer(|_| status(500));
    node.publish("team", 2);
    pass(2).await;
    drop(first);

    node.receiver.answer(|_| OK);
    let _second = node.run(&webhook);
    pass(1).await;
    assert_eq!(node.receiver.accepted("team"), [1, 2, 3, 4]);
    let seen = node.receiver.seen();
    assert_eq!(seen[1].request.id, seen.last().unwrap().request.id, "both owners sent the same batch");
}

#[tokio::test(start_paused = true)]
async fn node_sends_only_while_it_owns_the_shard() {
    let node = Fixture::new();
    let running = node.run(&node.webhook("*").await);
    node.receiver.answer(|_| None);
    node.publish("a", 1);
    pass(2).await;
    node.lose_shard();
    node.receiver.answer(|_| OK);
    node.publish("a", 1);
    node.publish("b", 1);
    pass(60).await;
    assert_eq!((node.receiver.seen().len(), running.progress().lag_items), (1, 0));
    node.gain_shard();
    pass(1).await;
    assert_eq!((node.receiver.accepted("a"), node.receiver.accepted("b")), (vec![1, 2], vec![1]));
}

#[tokio::test(start_paused = true)]
async fn retry_of_one_item_keeps_its_id_but_not_redacted_content() {
    let node = Fixture::new();
    let _running = node.run(&node.webhook("*").await);
    node.receiver.answer(|_| status(503));
    let ids = node.publish("a", 1);
    pass(2).await;
    node.append(
        "a",
        vec![Payload::with(&Attributes::of_target(ItemKind::Redaction, ids[0]), Payload::withheld())],
    );
    node.receiver.answer(|_| OK);
    pass(60).await;

    let seen = node.receiver.seen();
    let [first, .., retry, last] = &seen[..] else { panic!("{seen:?}") };
    assert_eq!((&retry.request.id, retry.offsets()), (&first.request.id, vec![1]));
    assert!(retry.request.timestamp_s > first.request.timestamp_s && last.request.id != first.request.id);
    let item = &retry.data["items"][0];
    assert_eq!((item.get("data"), &item["redacted"]), (None, &json!(true)));
    assert_eq!(last.data["items"][0]["kind"], "redaction");
}

#[tokio::test(start_paused = true)]
async fn retention_that_overtakes_a_webhook_is_reported_even_by_the_next_owner() {
    let node = Fixture::new();
    node.publish("used", 5);
    node.apply(create("empty", RoomOptions::default()));
    let webhook = node.webhook("*").await;
    let first = node.run(&webhook);
    node.receiver.answer(|_| status(500));
    pass(1).await;
    for room in ["used", "empty", "new"] {
        node.publish(room, 4);
        node.apply(retain(room, 1));
    }
    pass(10).await;
    assert_eq!(first.progress().missed, 9, "each is counted once, while the receiver is down");
    drop(first);

    node.receiver.answer(|_| OK);
    let second = node.run(&webhook);
    pass(2).await;
    for (room, first, last) in [("used", 6, 8), ("empty", 1, 3), ("new", 1, 3)] {
        let seen = node
            .receiver
            .seen()
            .into_iter()
            .find(|seen| seen.is_accepted && seen.data["room"] == room)
            .unwrap();
        assert_eq!(
            (&seen.data["missed"], seen.offsets()),
            (&json!({ "first": first, "last": last }), vec![last + 1])
        );
    }
    assert_eq!(second.progress().last_missed.unwrap().message, "retention removed 3 undelivered items");
}

#[tokio::test(start_paused = true)]
async fn items_trimmed_before_the_webhook_was_added_are_not_missed() {
    let node = Fixture::new();
    node.publish("a", 5);
    node.apply(retain("a", 1));
    let running = node.run(&node.webhook("*").await);
    pass(1).await;
    node.publish("a", 1);
    pass(2).await;
    assert_eq!((node.receiver.accepted("a"), running.progress().missed), (vec![6], 0));
}

#[tokio::test(start_paused = true)]
async fn room_created_again_starts_at_its_first_item_and_the_deleted_backlog_counts_as_missed() {
    let node = Fixture::new();
    let running = node.run(&node.webhook("*").await);
    node.receiver.answer(|_| status(500));
    node.publish("a", 3);
    pass(2).await;
    node.apply(Command::Delete(Delete { room: "a".parse().unwrap(), life: None }));
    node.receiver.answer(|_| OK);
    node.publish("a", 3);
    pass(60).await;
    let seen = node.receiver.seen();
    let (old, new) = (&seen[0], seen.last().unwrap());
    assert!(old.data["life"] != new.data["life"] && old.request.id != new.request.id);
    assert_eq!(node.receiver.accepted("a"), [1, 2, 3]);
    assert_eq!((running.progress().missed, running.progress().lag_items), (3, 0));
}

#[tokio::test(start_paused = true)]
async fn webhook_added_again_does_not_inherit_the_backlog() {
    let node = Fixture::new();
    let first = node.run(&node.webhook("*").await);
    node.publish("a", 1);
    pass(2).await;
    drop(first);
    node.publish("a", 1);
    let _second = node.run(&node.webhook("*").await);
    node.publish("a", 1);
    pass(1).await;
    assert_eq!(node.receiver.accepted("a"), [1, 3]);
}

#[tokio::test(start_paused = true)]
async fn former_secret_signs_too_until_the_overlap_ends() {
    let node = Fixture::new();
    let mut webhook = node.webhook("*").await;
    let secrets = [roomkeeper_webhooks::Secret::generate(), webhook.secret.clone()];
    webhook.rotate(secrets[0].clone(), roomkeeper_types::Timestamp(webhook.since.millis() + 5_000));
    let _running = node.run(&webhook);
    for signing in [&secrets[..], &secrets[..1]] {
        node.publish("a", 1);
        pass(6).await;
        let request = node.receiver.seen().pop().unwrap().request;
        let expected =
            signing.iter().map(|secret| secret.sign(&request.id, request.timestamp_s, &request.body));
        assert_eq!(request.signature, Vec::from_iter(expected).join(" "));
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_erasure_item_names_an_erased_user() {
    let node = Fixture::new();
    let webhook = node.webhook("*").await;
    let mention = Mentions { all: false, users: vec!["eve".parse().unwrap()] };
    node.append(
        "chat",
        vec![Payload::with(&Attributes::default().mentioning(Some(mention)), Payload::withheld())],
    );
    let life = read::room(&node.snapshot(), &"chat".parse().unwrap()).unwrap().unwrap().life;
    node.apply(Command::Erase(Erase {
        room: "chat".parse().unwrap(),
        life,
        user: "eve".parse().unwrap(),
        offsets: vec![Offset::FIRST],
        consumers: Vec::new(),
        holds: Vec::new(),
        seed: MessageId::generate(),
        is_last: true,
        alias: ALIAS_OF_EVE.parse().ok(),
        meta: None,
        locked_out: Vec::new(),
    }));
    let _running = node.run(&webhook);
    pass(2).await;
    let items = &node.receiver.seen()[0].data["items"];
    assert_eq!(items[0]["mentions"]["users"], json!([ALIAS_OF_EVE]));
    assert_eq!((&items[1]["kind"], &items[1]["user"]), (&json!("erasure"), &json!("eve")));
}
