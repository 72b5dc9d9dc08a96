//! How a receiver learns that a room was deleted.

use roomkeeper_room::{Command, Delete, DeletedRoom};
use roomkeeper_webhooks::Webhook;
use serde_json::json;

use crate::fixture::{Fixture, OK, pass, status};

pub(crate) fn delete(node: &Fixture, room: &str, webhook: &Webhook) {
    node.apply(Command::DeleteAndReport(
        Delete { room: room.parse().unwrap(), life: None },
        vec![webhook.consumer()],
    ));
}

pub(crate) fn undelivered(node: &Fixture, webhook: &Webhook) -> usize {
    DeletedRoom::list(&node.snapshot(), &webhook.consumer(), None, usize::MAX).unwrap().len()
}

#[tokio::test(start_paused = true)]
async fn deletion_is_the_last_item_whether_or_not_the_cursor_was_stored() {
    for idle_s in [1, 5] {
        let node = Fixture::new();
        let webhook = node.webhook("*").await;
        let running = node.run(&webhook);
        node.publish("a", 2);
        pass(idle_s).await;
        delete(&node, "a", &webhook);
        pass(2).await;
        assert_eq!(node.receiver.accepted("a"), [1, 2, 3]);
        let last = node.receiver.seen().pop().unwrap();
        assert_eq!(
            json!([last.event, last.data["items"][0]["kind"], last.data["missed"]]),
            json!(["room.items", "deletion", null])
        );
        assert_eq!((undelivered(&node, &webhook), running.progress().missed), (0, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn deletion_outlasts_its_node_and_a_restore_and_names_the_lost_items() {
    let node = Fixture::new();
    let webhook = node.webhook("*").await;
    let running = node.run(&webhook);
    node.publish("a", 1);
    pass(3).await;
    node.receiver.answer(|_| status(500));
    node.publish("a", 2);
    delete(&node, "a", &webhook);
    pass(5).await;
    drop(running);
    node.restore();
    node.receiver.answer(|_| OK);
    let _running = node.run(&webhook);
    pass(2).await;
    assert_eq!(node.receiver.accepted("a"), [1, 4]);
    let seen = node.receiver.seen();
    let last = &seen.last().unwrap().data;
    assert_eq!(last["missed"], json!({ "first": 2, "last": 3 }));
    assert_eq!(last["life"], seen[0].data["life"]);
    assert_eq!(undelivered(&node, &webhook), 0);
}

#[tokio::test(start_paused = true)]
async fn more_deletions_than_the_backlog_holds_all_arrive() {
    let mut node = Fixture::new();
    node.rooms_max = 20;
    let webhook = node.webhook("*").await;
    for number in 0..300 {
        node.publish(&format!("r{number}"), 1);
        delete(&node, &format!("r{number}"), &webhook);
    }
    let _running = node.run(&webhook);
    pass(30).await;
    assert_eq!((node.receiver.seen().len(), undelivered(&node, &webhook)), (300, 0));
}

#[tokio::test(start_paused = true)]
async fn refused_deletion_can_be_skipped() {
    let node = Fixture::new();
    let mut webhook = node.webhook("*").await;
    let running = node.run(&webhook);
    node.receiver.answer(|_| status(400));
    node.publish("a", 1);
    delete(&node, "a", &webhook);
    pass(5).await;
    let blocker = running.progress().blockers.remove(0);
    drop(running);
    webhook.skip(blocker.life, blocker.offset);
    let _running = node.run(&webhook);
    pass(2).await;
    assert_eq!(undelivered(&node, &webhook), 0);
}
