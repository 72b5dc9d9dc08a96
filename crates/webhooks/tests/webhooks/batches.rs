//! Receivers that refuse a batch for its size, or for one of its items.

use roomkeeper_webhooks::BatchLimits;
use serde_json::json;

use crate::fixture::{Fixture, OK, pass, status};

#[tokio::test(start_paused = true)]
async fn receiver_that_takes_one_item_gets_all_however_it_fails() {
    for refusal in [status(413), status(500), None] {
        let node = Fixture::new();
        let _running = node.run(&node.webhook("*").await);
        node.receiver.answer_items(move |items| if items.len() == 1 { OK } else { refusal.clone() });
        node.publish("a", 400);
        pass(300).await;
        assert_eq!(node.receiver.accepted("a"), Vec::from_iter(1..=400));
        assert!(node.receiver.seen().len() < 420, "larger batches are tried ever more rarely");
    }
}

#[tokio::test(start_paused = true)]
async fn batches_grow_again_after_an_outage() {
    let node = Fixture::new();
    let _running = node.run(&node.webhook("*").await);
    node.receiver.answer(|_| status(503));
    node.publish("a", 255);
    pass(60).await;
    node.receiver.answer(|_| OK);
    pass(61).await;
    let accepted = node.receiver.seen().into_iter().filter(|seen| seen.is_accepted);
    assert_eq!(Vec::from_iter(accepted.map(|seen| seen.offsets().len())), [1, 2, 4, 8, 16, 32, 64, 128]);
}

#[tokio::test(start_paused = true)]
async fn limits_of_the_webhook_bound_each_batch() {
    for (limits, sizes) in [(json!({ "items": 2 }), vec![2, 1]), (json!({ "bytes": 1 }), vec![1, 1, 1])] {
        let node = Fixture::new();
        let mut webhook = node.webhook("*").await;
        webhook.batch = serde_json::from_value::<BatchLimits>(limits).unwrap();
        let _running = node.run(&webhook);
        node.publish("a", 3);
        pass(2).await;
        assert_eq!(Vec::from_iter(node.receiver.seen().iter().map(|seen| seen.offsets().len())), sizes);
    }
}

#[tokio::test(start_paused = true)]
async fn refused_item_is_named_and_only_that_one_is_skipped() {
    let node = Fixture::new();
    let mut webhook = node.webhook("*").await;
    let running = node.run(&webhook);
    node.receiver
        .answer_items(|items| if items.iter().any(|item| item["offset"] == 7) { status(400) } else { OK });
    node.publish("a", 9);
    pass(30).await;
    let [blocker] = &running.progress().blockers[..] else { panic!("{:?}", running.progress()) };
    webhook.skip(blocker.life, blocker.offset);
    drop(running);
    let running = node.run(&webhook);
    pass(3).await;
    assert_eq!(node.receiver.accepted("a"), [1, 2, 3, 4, 5, 6, 8, 9]);
    assert_eq!(node.receiver.seen().pop().unwrap().data["missed"], json!({ "first": 7, "last": 7 }));
    assert_eq!(running.progress().last_missed.unwrap().message, "an operator removed 1 undelivered item");
}
