//! A multiplexed socket's subscription and views continue under the room's next owner, without a request of the client.

use std::time::Duration;

use http::Method;
use roomkeeper_host::config::GatewayConfig;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::common::{Client, Cluster, Gate, Log, Served, config, uuid};
use crate::grants::{QUIET, create, grant, revoke};

const SUMMARY: &str = "~cluster:summary";

/// Three nodes that wait long for an owner. The first owns everything.
async fn nodes() -> (Cluster, [Served; 3]) {
    let cluster = Cluster::new(4);
    let config = GatewayConfig { hold: Duration::from_secs(15), presence_settling: QUIET, ..config() };
    let first = Served::start(&cluster, config.clone()).await;
    let second = Served::start(&cluster, config.clone()).await;
    let third = Served::start(&cluster, config).await;
    cluster.set_owner_of_all(first.id());
    (cluster, [first, second, third])
}

async fn socket(node: &Served, user: &str) -> Client {
    node.client(&format!("/v1/ws?user={user}")).await
}

/// Gives all rooms to a node that only its own clients reach, until the gate lets go.
async fn cut_off(cluster: &Cluster, owner: &Served) -> Gate {
    let gate = Gate::before(&owner.url).await;
    gate.there.hold();
    cluster.set_url(owner.id(), gate.url.clone());
    cluster.set_owner_of_all(owner.id());
    // Its clients' pipelines notice that.
    sleep(Duration::from_millis(10)).await;
    gate
}

#[tokio::test(start_paused = true)]
async fn subscriber_gets_each_message_once_and_signals_whichever_node_takes_over() {
    let (cluster, nodes) = nodes().await;
    let shard = cluster.shard_of("a");
    let mut ann = socket(&nodes[0], "ann").await;
    let mut bob = socket(&nodes[1], "bob").await;
    ann.ok("join", json!({ "room": "a" })).await;
    for (n, next) in (1..).zip([1, 2, 2, 0, 0, 1]) {
        cluster.set_owner(shard, None);
        cluster.append(shard, "a", json!(n));
        cluster.set_owner(shard, Some(nodes[next].id()));
        assert_eq!(ann.resumed("a").await, next as u64 + 1);
        assert_eq!(ann.offsets(1).await, [n]);
        bob.ok("signal", json!({ "room": "a", "data": n })).await;
        assert_eq!(ann.push().await.unwrap()["signal"]["data"], n);
    }
    assert!(ann.is_quiet_for(QUIET).await);
    assert_eq!(nodes[0].scrape().value("resumptions_total"), 6.0);
    let joins =
        nodes.each_ref().map(|node| node.scrape().value("commands_total{command=\"join\",code=\"ok\"}"));
    assert_eq!(joins, [1.0, 0.0, 0.0]);
}

#[tokio::test(start_paused = true)]
async fn publisher_is_served_by_an_owner_that_it_had_left_with_a_publish_in_flight() {
    let (cluster, [first, second, third]) = nodes().await;
    let shard = cluster.shard_of("a");
    let mut ann = socket(&third, "ann").await;
    ann.ok("join", json!({ "room": "a" })).await;
    cluster.set_log(shard, Log::Stalls);
    let before = cluster.submissions(shard);
    ann.send("publish", json!({ "room": "a", "messages": [{ "id": uuid(), "data": 1 }] })).await;
    cluster.submitted(shard, before + 1).await;
    cluster.set_owner(shard, Some(second.id()));
    cluster.set_log(shard, Log::Works);
    assert_eq!(ann.reply().await["ok"]["offsets"], json!([1]));
    cluster.set_owner(shard, Some(first.id()));
    sleep(QUIET).await;
    assert_eq!(ann.publish(Some("a"), json!(2)).await, 2);
}

#[tokio::test(start_paused = true)]
async fn member_whose_place_was_taken_during_the_pause_is_told_to_join_again() {
    let (cluster, [first, second, _]) = nodes().await;
    let mut ann = socket(&first, "ann").await;
    ann.ok("create", json!({ "room": "a", "options": { "max_members": 1 } })).await;
    ann.ok("join", json!({ "room": "a" })).await;
    let gate = cut_off(&cluster, &second).await;
    let mut bob = socket(&second, "bob").await;
    bob.ok("join", json!({ "room": "a" })).await;
    gate.there.let_go();
    while !ann.push().await.unwrap()["moved"].is_object() {}
    assert_eq!(ann.code("join", json!({ "room": "a" })).await, "rate_limited");
}

#[tokio::test(start_paused = true)]
async fn credit_stays_and_can_be_raised_during_the_pause() {
    let (cluster, [first, second, _]) = nodes().await;
    let shard = cluster.shard_of("a");
    let mut ann = socket(&first, "ann").await;
    ann.ok("join", json!({ "room": "a", "credit": 1 })).await;
    (1..=5).for_each(|n| cluster.append(shard, "a", json!(n)));
    assert_eq!(ann.offsets(1).await, [1]);
    cluster.set_owner(shard, None);
    ann.ok("credit", json!({ "room": "a", "more": 2 })).await;
    cluster.set_owner(shard, Some(second.id()));
    ann.resumed("a").await;
    assert_eq!(ann.offsets(2).await, [2, 3]);
    assert!(ann.is_quiet_for(QUIET).await);
}

#[tokio::test(start_paused = true)]
async fn revocation_during_the_pause_ends_the_subscription_even_if_the_user_is_invited_again() {
    for is_invited_again in [false, true] {
        let (cluster, [first, second, _]) = nodes().await;
        let mut ann = socket(&second, "ann").await;
        create(&mut ann, "team").await;
        grant(&mut ann, "bob").await;
        let mut bob = socket(&first, "bob").await;
        bob.ok("join", json!({ "room": "team" })).await;
        let gate = cut_off(&cluster, &second).await;
        let revoked = revoke(&mut ann, "bob").await;
        ann.publish(Some("team"), json!("secret")).await;
        if is_invited_again {
            grant(&mut ann, "bob").await;
        }
        gate.there.let_go();
        loop {
            let push = bob.push().await.unwrap();
            if push["moved"].is_object() {
                break;
            }
            assert_eq!(push["messages"]["items"].as_array().unwrap().last().unwrap()["offset"], revoked);
        }
        ann.ok("signal", json!({ "room": "team", "data": 1 })).await;
        ann.publish(Some("team"), json!("later")).await;
        while !bob.is_quiet_for(QUIET).await {
            assert!(bob.push().await.unwrap()["moved"].is_object(), "invited again: {is_invited_again}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn subscriber_that_lags_behind_its_revocation_gets_no_signal_from_the_next_owner() {
    let (cluster, [first, second, _]) = nodes().await;
    let mut ann = socket(&second, "ann").await;
    create(&mut ann, "team").await;
    grant(&mut ann, "bob").await;
    let mut bob = socket(&first, "bob").await;
    bob.ok("join", json!({ "room": "team", "credit": 0 })).await;
    revoke(&mut ann, "bob").await;
    grant(&mut ann, "bob").await;
    cluster.set_owner_of_all(second.id());
    bob.resumed("team").await;
    ann.ok("signal", json!({ "room": "team", "data": 1 })).await;
    assert!(bob.is_quiet_for(QUIET).await);
}

#[tokio::test(start_paused = true)]
async fn retention_that_changed_during_the_pause_makes_the_client_join_again() {
    let (cluster, [first, second, _]) = nodes().await;
    let mut ann = socket(&first, "ann").await;
    ann.ok("join", json!({ "room": "a" })).await;
    let gate = cut_off(&cluster, &second).await;
    second.rest().send(Method::PATCH, "/v1/rooms/a", r#"{"options":{"retain_ms":60000}}"#).await;
    gate.there.let_go();
    assert_eq!(ann.push().await.unwrap()["moved"]["room"], "a");
}

#[tokio::test(start_paused = true)]
async fn leave_and_unwatch_during_the_pause_hold() {
    let (cluster, [first, second, _]) = nodes().await;
    let shard = cluster.shard_of("a");
    let summary = json!({ "room": "a", "view": SUMMARY });
    let mut ann = socket(&first, "ann").await;
    ann.ok("join", json!({ "room": "a" })).await;
    ann.ok("watch", summary.clone()).await;
    cluster.set_owner(shard, None);
    sleep(QUIET).await;
    ann.ok("leave", json!({ "room": "a" })).await;
    ann.ok("unwatch", summary).await;
    cluster.set_owner(shard, Some(second.id()));
    cluster.append(shard, "a", json!(1));
    assert!(ann.is_quiet_for(QUIET * 2).await);
    assert_eq!(ann.ok("presence", json!({ "room": "a" })).await["members"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn members_return_as_they_were() {
    let (cluster, [first, second, third]) = nodes().await;
    let mut clients = Vec::new();
    for node in [&first, &second] {
        for state in ["here", "away", "hidden"] {
            let mut client = socket(node, &format!("{state}{}", node.id().0)).await;
            client.ok("join", json!({ "room": "a", "presence": (state == "hidden").then_some(false) })).await;
            client.ok("heartbeat", json!({ "rooms": { "a": { "here": state != "away" } } })).await;
            clients.push(client);
        }
    }
    sleep(QUIET).await;
    cluster.set_owner(cluster.shard_of("a"), Some(second.id()));
    for client in &mut clients {
        client.resumed("a").await;
    }
    sleep(QUIET * 2).await;
    let members = socket(&third, "ann").await.ok("presence", json!({ "room": "a" })).await["members"].take();
    let users: Vec<&Value> = members.as_array().unwrap().iter().map(|member| &member["user"]).collect();
    assert_eq!(users, ["here1", "here2"]);
}

#[tokio::test(start_paused = true)]
async fn inbox_line_counts_what_was_stored_during_the_pause_and_afterwards() {
    let (cluster, nodes) = nodes().await;
    let shard = cluster.shard_of("a");
    let mut bob = socket(&nodes[2], "bob").await;
    bob.publish(Some("a"), json!(1)).await;
    let mut ann = socket(&nodes[0], "ann").await;
    let mut unread = ann.ok("watch", json!({ "room": "a", "view": SUMMARY })).await["value"]["unread"].take();
    for (stored, next) in [(3, 1), (5, 2), (7, 0)] {
        cluster.set_owner(shard, None);
        cluster.append(shard, "a", json!("during"));
        cluster.set_owner(shard, Some(nodes[next].id()));
        bob.publish(Some("a"), json!("afterwards")).await;
        while unread != stored {
            let push = ann.push().await.unwrap();
            assert!(push["view"]["value"]["unread"].as_u64() >= unread.as_u64(), "{push}");
            unread = push["view"]["value"]["unread"].clone();
        }
    }
    let repeated = nodes[0].scrape().value("resumptions_total");
    assert_eq!(repeated, 0.0);
}

#[tokio::test(start_paused = true)]
async fn inbox_line_hides_what_follows_a_revocation_during_the_pause() {
    let (cluster, [first, second, _]) = nodes().await;
    let mut ann = socket(&second, "ann").await;
    create(&mut ann, "team").await;
    grant(&mut ann, "bob").await;
    let mut bob = socket(&first, "bob").await;
    bob.ok("watch", json!({ "room": "team", "view": SUMMARY })).await;
    let gate = cut_off(&cluster, &second).await;
    revoke(&mut ann, "bob").await;
    ann.publish(Some("team"), json!("secret")).await;
    gate.there.let_go();
    assert_eq!(bob.push().await.unwrap()["view"]["error"]["code"], "forbidden");
    assert!(bob.is_quiet_for(QUIET).await);
}

#[tokio::test(start_paused = true)]
async fn inbox_line_ends_with_moved_if_no_owner_comes() {
    let (cluster, [first, second, _]) = nodes().await;
    let shard = cluster.shard_of("a");
    let mut ann = socket(&second, "ann").await;
    ann.publish(Some("a"), json!(1)).await;
    ann.ok("watch", json!({ "room": "a", "view": SUMMARY })).await;
    cluster.set_owner(shard, None);
    assert!(ann.is_quiet_for(Duration::from_secs(14)).await);
    assert_eq!(ann.push().await.unwrap()["moved"]["room"], "a");
    cluster.set_owner(shard, Some(first.id()));
    cluster.append(shard, "a", json!(2));
    assert!(ann.is_quiet_for(QUIET).await);
}

#[tokio::test(start_paused = true)]
async fn range_continues_under_the_next_owner_and_ends_for_its_reader_alone() {
    let (cluster, [first, second, _]) = nodes().await;
    let shard = cluster.shard_of("a");
    let mut ann = socket(&first, "ann").await;
    ann.ok("join", json!({ "room": "a", "from": { "range": [1, 2] } })).await;
    let mut bob = socket(&first, "bob").await;
    bob.ok("join", json!({ "room": "a" })).await;
    cluster.set_owner(shard, None);
    (1..=3).for_each(|n| cluster.append(shard, "a", json!(n)));
    cluster.set_owner(shard, Some(second.id()));
    ann.resumed("a").await;
    assert_eq!(ann.offsets(2).await, [1, 2]);
    assert!(ann.is_quiet_for(QUIET).await);
    bob.resumed("a").await;
    assert_eq!(bob.offsets(3).await, [1, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn reader_of_held_messages_hears_once_what_became_of_each_hold_during_the_pause() {
    let (cluster, [first, second, _]) = nodes().await;
    let mut bob = socket(&second, "bob").await;
    let hold = |id: &str| json!({ "room": "a", "hold_ms": 600_000, "messages": [{ "id": id, "data": 1 }] });
    let [open, confirmed, dropped, new, unheard] = [(); 5].map(|()| uuid());
    let mut ann = socket(&first, "ann").await;
    ann.ok("join", json!({ "room": "a", "isolation": "uncommitted" })).await;
    for id in [&open, &confirmed, &dropped] {
        bob.ok("publish", hold(id)).await;
        assert_eq!(ann.push().await.unwrap()["held"]["items"][0]["id"], *id);
    }
    let gate = cut_off(&cluster, &second).await;
    bob.ok("publish", hold(&new)).await;
    bob.ok("publish", hold(&unheard)).await;
    for (command, id) in [("confirm", &confirmed), ("rollback", &dropped), ("rollback", &unheard)] {
        bob.ok(command, json!({ "room": "a", "ids": [id] })).await;
    }
    gate.there.let_go();
    ann.resumed("a").await;
    assert_eq!(ann.push().await.unwrap()["held"]["items"][0]["id"], new);
    assert_eq!(ann.messages(1).await[0]["id"], confirmed);
    assert_eq!(ann.push().await.unwrap()["rolled_back"]["ids"], json!([dropped]));
    bob.ok("rollback", json!({ "room": "a", "ids": [open] })).await;
    assert_eq!(ann.push().await.unwrap()["rolled_back"]["ids"], json!([open]));
    assert!(ann.is_quiet_for(QUIET).await);
}
