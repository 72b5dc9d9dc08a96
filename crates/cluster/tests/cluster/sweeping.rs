//! What is due is carried out by itself: nobody has to touch a room for its holds to run out and its messages to age.

use std::time::Duration;

use crate::common::*;
use roomkeeper_cluster::{Node, Ownership};
use roomkeeper_room::read::{self, OpenHold};
use roomkeeper_room::{
    Command, Create, Hold, HoldRef, NewMessage, Outcome, Payload, Publish, Refusal, RefusedIds, RoomOptions,
    hidden_parts,
};
use roomkeeper_types::{Attributes, ItemKind, MessageId, RoomName, StreamStep};

fn room() -> RoomName {
    "general".parse().unwrap()
}

fn owned(node: &Node) -> Ownership {
    owner(&[node], node.shard_of(&room())).unwrap()
}

/// Holds a message and returns its id.
async fn hold(node: &Node, hold_ms: u64) -> MessageId {
    let message = message("held");
    let id = message.id;
    let hold = Hold {
        room: room(),
        life: None,
        from: "ann".parse().unwrap(),
        messages: vec![message],
        hold_ms,
        create: Some(RoomOptions::default()),
        placed: false,
    };
    let outcome = submit(&owned(node), Command::Hold(hold)).await;
    assert!(matches!(outcome, Ok(Outcome::Held { duplicate: false, .. })), "{outcome:?}");
    id
}

fn holds(node: &Node) -> Vec<OpenHold> {
    let rows = &node.local(node.shard_of(&room())).unwrap().store;
    let life = read::room(rows, &room()).unwrap().unwrap().life;
    read::holds(rows, life, None, 1 << 20).unwrap()
}

async fn until_dropped(node: &Node) {
    until(|| if holds(node).is_empty() { Ok(()) } else { Err("it is held".to_owned()) }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hold_that_nobody_confirms_runs_out_by_itself() {
    let mut site = one().await;
    let node = site.node().clone();
    let (long, short) = (hold(&node, 60_000).await, hold(&node, 300).await);
    until(|| if holds(&node).len() == 1 { Ok(()) } else { Err("both are held".to_owned()) }).await;

    let confirm = |id| {
        let (from, ids) = ("ann".parse().unwrap(), vec![id]);
        Command::Confirm(HoldRef { room: room(), life: None, from, ids })
    };
    let gone = submit(&owned(&node), confirm(short)).await;
    assert_eq!(gone, Ok(Outcome::Refused(Refusal::Gone(RefusedIds(vec![(0, short)])))));
    let kept = submit(&owned(&node), confirm(long)).await;
    assert!(matches!(kept, Ok(Outcome::Confirmed { .. })), "{kept:?}");
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hold_that_runs_out_while_its_node_is_down_is_dropped_by_the_next_owner() {
    let mut site = one().await;
    hold(site.node(), 1_000).await;
    site.stop().await;
    tokio::time::sleep(Duration::from_millis(1_000)).await;
    site.start(bootstrap(2, 1)).await;
    until_owned(&[site.node()]).await;
    until_dropped(&site.node().clone()).await;
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_that_are_too_old_are_trimmed_by_themselves() {
    let mut site = one().await;
    let node = site.node().clone();
    let options = RoomOptions { retain_ms: Some(300), ..RoomOptions::default() };
    let from = "ann".parse().unwrap();
    let create = Create { room: room(), from, exclusive: true, options, placed: false, app: None };
    let outcome = submit(&owned(&node), Command::Create(create)).await;
    assert!(matches!(outcome, Ok(Outcome::Created { existed: false, .. })), "{outcome:?}");
    let last = publish_for_sure(&[&node], &room(), "old").await;
    until(|| {
        let rows = &node.local(node.shard_of(&room())).unwrap().store;
        let info = read::room(rows, &room()).unwrap().unwrap();
        if info.messages == 0 && info.first == last.next() { Ok(()) } else { Err(format!("{info:?}")) }
    })
    .await;
    site.stop().await;
}

/// Publishes a stream that takes many steps to redact, and redacts it.
async fn redact_long_stream(node: &Node) {
    let with = |attributes: Attributes, new: NewMessage| NewMessage {
        payload: Payload::with(&attributes, new.payload),
        ..new
    };
    let opening = with(Attributes::default().in_stream(Some(StreamStep::Open)), message("1"));
    let stream = opening.id;
    let part =
        |_| with(Attributes::of_message(Some(stream), true).in_stream(Some(StreamStep::Part)), message("2"));
    let Command::Publish(first) = publish(&room(), opening) else { unreachable!() };
    let parts = Publish { messages: (0..2_000).map(part).collect(), ..first.clone() };
    let empty = NewMessage { payload: Payload::withheld(), ..message("3") };
    let redaction = publish(&room(), with(Attributes::of_target(ItemKind::Redaction, stream), empty));
    for command in [Command::Publish(first), Command::Publish(parts), redaction] {
        let outcome = submit(&owned(node), command).await;
        assert!(matches!(outcome, Ok(Outcome::Published { .. })), "{outcome:?}");
    }
}

async fn until_no_part_is_hidden(node: &Node) {
    until(|| {
        let dues =
            hidden_parts::page(&node.local(node.shard_of(&room())).unwrap().store, &[]).unwrap().orphans;
        if dues.is_empty() { Ok(()) } else { Err(format!("{dues:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn redaction_is_completed_by_its_owner_or_by_the_next_one() {
    let mut site = one().await;
    redact_long_stream(site.node()).await;
    until_no_part_is_hidden(site.node()).await;

    redact_long_stream(site.node()).await;
    site.stop().await;
    site.start(bootstrap(2, 1)).await;
    until_owned(&[site.node()]).await;
    until_no_part_is_hidden(site.node()).await;
    site.stop().await;
}
