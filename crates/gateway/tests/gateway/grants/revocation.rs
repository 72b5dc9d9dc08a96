//! A revocation takes effect at its offset, however the subscriber is connected.

use serde_json::json;

use super::{QUIET, assert_no_grant, column, create_team, grant, items_until_moved, revoke, socket};
use crate::common::{Client, Gate, Way, two_nodes, uuid};

/// Checks that nothing follows `moved`, and that a room socket is closed.
async fn assert_ended(way: Way, mut client: Client) {
    if matches!(way, Way::Room | Way::ProxiedRoom) {
        let (pushes, _, ended) = client.rest().await;
        assert_eq!((pushes, ended.0), (vec![], Some(4300)), "{way:?}");
    } else {
        assert!(client.is_quiet_for(QUIET).await, "{way:?}: {:?}", client.so_far());
    }
}

#[tokio::test(start_paused = true)]
async fn subscriber_receives_its_revocation_and_nothing_later() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let mut ann = create_team(&owner).await;
        grant(&mut ann, "bob").await;
        grant(&mut ann, "cat").await;
        let (mut bob, _) = way.join((&owner, &other), "team", "bob", json!({ "presence": true })).await;
        let (mut cat, _) = way.join((&owner, &other), "team", "cat", json!({})).await;

        ann.publish(Some("team"), json!("before")).await;
        assert_eq!(revoke(&mut ann, "bob").await, 4);
        ann.publish(Some("team"), json!("after")).await;
        assert_eq!(cat.offsets(3).await, [3, 4, 5], "{way:?}");
        ann.ok("signal", json!({ "room": "team", "data": "after" })).await;
        ann.ok("join", json!({ "room": "team" })).await;

        let items = items_until_moved(&mut bob).await;
        assert_eq!(column(&items, "offset"), json!([3, 4]), "{way:?}");
        assert_eq!([&items[1]["kind"], &items[1]["user"], &items[1]["from"]], ["revocation", "bob", "ann"]);
        assert_ended(way, bob).await;
        assert_eq!(cat.push().await.unwrap()["signal"]["data"], "after", "{way:?}");
    })
    .await;
}

/// The commands are pipelined, so the revocation and what follows it can reach the subscriber's node together.
#[tokio::test(start_paused = true)]
async fn messages_and_signals_right_behind_a_revocation_are_not_delivered() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let mut ann = create_team(&owner).await;
        grant(&mut ann, "bob").await;
        let (mut bob, _) = way.join((&owner, &other), "team", "bob", json!({})).await;
        ann.send("revoke", json!({ "room": "team", "user": "bob" })).await;
        ann.send("signal", json!({ "room": "team", "data": "after" })).await;
        ann.send("publish", json!({ "room": "team", "messages": [{ "id": uuid(), "data": "after" }] })).await;
        assert_eq!(column(&items_until_moved(&mut bob).await, "kind"), json!(["revocation"]), "{way:?}");
        assert_ended(way, bob).await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn revoked_user_keeps_its_socket_and_other_rooms_but_cannot_publish_or_join() {
    for way in [Way::Session, Way::FarSession, Way::FarProto] {
        let (_cluster, owner, other) = two_nodes().await;
        let mut ann = create_team(&owner).await;
        grant(&mut ann, "bob").await;
        let (mut bob, _) = way.join((&owner, &other), "team", "bob", json!({})).await;
        bob.ok("join", json!({ "room": "lobby" })).await;
        assert_eq!(bob.publish(Some("team"), json!("before")).await, 2);
        revoke(&mut ann, "bob").await;
        items_until_moved(&mut bob).await;

        let publish = json!({ "room": "team", "messages": [{ "id": uuid(), "data": "after" }] });
        assert_no_grant(&bob.call("publish", publish).await.unwrap_err(), way);
        assert_no_grant(&bob.call("join", json!({ "room": "team" })).await.unwrap_err(), way);
        assert_eq!(ann.publish(Some("team"), json!(1)).await, 4, "{way:?}: nothing was stored in between");
        ann.publish(Some("lobby"), json!("hello")).await;
        assert_eq!(bob.messages(1).await[0]["data"], "hello", "{way:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn revoked_user_is_no_member() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let mut ann = create_team(&owner).await;
        grant(&mut ann, "bob").await;
        let (_bob, _) = way.join((&owner, &other), "team", "bob", json!({})).await;
        assert_eq!(ann.ok("join", json!({ "room": "team", "presence": true })).await["members"], 2);
        revoke(&mut ann, "bob").await;
        while ann.push().await.unwrap()["presence"]["count"] != 1 {}
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn grant_ends_a_subscription_only_if_it_lacks_subscribe() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let mut ann = create_team(&owner).await;
        grant(&mut ann, "bob").await;
        let (mut bob, _) = way.join((&owner, &other), "team", "bob", json!({})).await;
        for action in ["subscribe", "publish"] {
            ann.ok("grant", json!({ "room": "team", "user": "bob", "actions": [action] })).await;
            ann.publish(Some("team"), json!(action)).await;
        }
        let items = items_until_moved(&mut bob).await;
        assert_eq!(column(&items, "actions"), json!([["subscribe"], null, ["publish"]]), "{way:?}");
        assert_ended(way, bob).await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn subscriber_without_credit_gets_nothing_from_after_its_revocation() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let mut ann = create_team(&owner).await;
        grant(&mut ann, "bob").await;
        let (mut bob, _) = way.join((&owner, &other), "team", "bob", json!({ "credit": 0 })).await;
        ann.publish(Some("team"), json!("before")).await;
        revoke(&mut ann, "bob").await;
        ann.publish(Some("team"), json!("after")).await;
        ann.ok("signal", json!({ "room": "team", "data": "after" })).await;
        bob.send("credit", json!({ "room": "team", "more": 10 })).await;
        assert_eq!(column(&items_until_moved(&mut bob).await, "offset"), json!([2, 3]), "{way:?}");
        assert_ended(way, bob).await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn user_who_is_invited_again_reads_across_its_old_revocation() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let mut ann = create_team(&owner).await;
        grant(&mut ann, "bob").await;
        revoke(&mut ann, "bob").await;
        ann.publish(Some("team"), json!("meanwhile")).await;
        grant(&mut ann, "bob").await;
        let (mut bob, _) = way.join((&owner, &other), "team", "bob", json!({ "from": "beginning" })).await;
        let kinds = column(&bob.messages(4).await, "kind");
        assert_eq!(kinds, json!(["grant", "revocation", null, "grant"]), "{way:?}");
        ann.ok("signal", json!({ "room": "team", "data": "welcome" })).await;
        assert_eq!(bob.push().await.unwrap()["signal"]["data"], "welcome", "{way:?}");

        revoke(&mut ann, "bob").await;
        assert_eq!(column(&items_until_moved(&mut bob).await, "offset"), json!([5]), "{way:?}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn user_who_leaves_loses_the_room_on_all_devices() {
    let (_cluster, owner, other) = two_nodes().await;
    grant(&mut create_team(&owner).await, "bob").await;
    let (mut phone, mut laptop) = (socket(&owner, "bob").await, socket(&other, "bob").await);
    for device in [&mut phone, &mut laptop] {
        device.ok("join", json!({ "room": "team" })).await;
    }
    assert_eq!(laptop.ok("revoke", json!({ "room": "team" })).await["offset"], 2);
    for device in [&mut phone, &mut laptop] {
        assert_eq!(column(&items_until_moved(device).await, "from"), json!(["bob"]));
    }
}

#[tokio::test(start_paused = true)]
async fn revocation_holds_at_the_next_owner() {
    let (cluster, owner, other) = two_nodes().await;
    let mut ann = create_team(&owner).await;
    grant(&mut ann, "bob").await;
    let mut bob = socket(&owner, "bob").await;
    bob.ok("join", json!({ "room": "team" })).await;
    cluster.set_owner_of_all(other.id());
    bob.resumed("team").await;
    revoke(&mut ann, "bob").await;
    assert_eq!(column(&items_until_moved(&mut bob).await, "kind"), json!(["revocation"]));
    let join = json!({ "room": "team", "from": { "offset": 2 } });
    assert_no_grant(&bob.call("join", join).await.unwrap_err(), "join");
}

/// The owner has more messages for the other node than its link takes, so the signal is ready before the revocation is sent.
#[tokio::test(start_paused = true)]
async fn signal_does_not_overtake_a_revocation_on_its_way_to_a_lagging_node() {
    let (cluster, owner, other) = two_nodes().await;
    let gate = Gate::before(&owner.url).await;
    cluster.set_url(owner.id(), gate.url.clone());
    let mut ann = create_team(&owner).await;
    grant(&mut ann, "bob").await;
    let nodes = (&owner, &other);
    let (mut bob, _) = Way::FarSession.join(nodes, "team", "bob", json!({ "credit": 0 })).await;
    let (mut anns_phone, _) = Way::FarSession.join(nodes, "team", "ann", json!({ "credit": 0 })).await;
    gate.back.hold();
    for _ in 0..100 {
        cluster.append(cluster.shard_of("team"), "team", json!("x".repeat(60_000)));
    }
    revoke(&mut ann, "bob").await;
    ann.ok("signal", json!({ "room": "team", "data": "after" })).await;
    gate.back.let_go();
    assert_eq!(anns_phone.push().await.unwrap()["signal"]["data"], "after");
    assert!(bob.is_quiet_for(QUIET).await, "{:?}", bob.so_far());
}

/// The other node begins to follow the room only behind the revocation.
#[tokio::test(start_paused = true)]
async fn revocation_right_behind_a_relayed_join_stops_signals() {
    let (cluster, owner, other) = two_nodes().await;
    let gate = Gate::before(&owner.url).await;
    cluster.set_url(owner.id(), gate.url.clone());
    let mut ann = create_team(&owner).await;
    grant(&mut ann, "bob").await;
    let mut bob = socket(&other, "bob").await;
    // It opens the stream that carries the next join.
    let (mut anns_phone, _) = Way::FarSession
        .join((&owner, &other), "team", "ann", json!({ "presence": false, "skip_items": true }))
        .await;
    gate.back.hold();
    bob.send("join", json!({ "room": "team", "credit": 0 })).await;
    while ann.ok("presence", json!({ "room": "team" })).await["members"] == json!([]) {}
    revoke(&mut ann, "bob").await;
    gate.back.let_go();
    assert_eq!(bob.reply().await["ok"]["next"], 2);
    ann.ok("signal", json!({ "room": "team", "data": "after" })).await;
    assert_eq!(anns_phone.push().await.unwrap()["signal"]["data"], "after");
    assert!(bob.is_quiet_for(QUIET).await, "{:?}", bob.so_far());
    assert_eq!(ann.ok("presence", json!({ "room": "team" })).await["members"], json!([]));
}
