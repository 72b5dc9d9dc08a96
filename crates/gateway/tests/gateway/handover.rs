//! Rooms that move while commands are in flight: they go to the new owner, and the client sees no error.

use std::time::Duration;

use serde_json::{Value, json};

use crate::common::{Client, Cluster, Log, Served, Way, three_nodes, two_nodes, uuid};

fn one(data: impl Into<Value>) -> Value {
    json!({ "messages": [{ "id": uuid(), "data": data.into() }] })
}

fn in_room(room: &str, data: impl Into<Value>) -> Value {
    let mut publish = one(data);
    publish["room"] = room.into();
    publish
}

/// Publishes that the log keeps back are on their way when the room goes to `to`; then it works again.
async fn move_under_way(
    cluster: &Cluster,
    socket: &mut Client,
    publishes: Vec<Value>,
    to: &Served,
) -> Vec<u32> {
    let shard = cluster.shard_of("a");
    cluster.set_log(shard, Log::Stalls);
    let before = cluster.submissions(shard);
    let mut sent = Vec::new();
    for publish in publishes {
        sent.push(socket.send("publish", publish).await);
    }
    cluster.submitted(shard, before + sent.len()).await;
    cluster.set_owner(shard, Some(to.id()));
    cluster.set_log(shard, Log::Works);
    sent
}

fn offsets(replies: &[Value]) -> Vec<&Value> {
    replies.iter().map(|reply| &reply["ok"]["offsets"][0]).collect()
}

async fn stored(node: &Served) -> Vec<Value> {
    let items = node.rest().get("/v1/rooms/a/messages").await.body["items"].take();
    items.as_array().unwrap().iter().map(|item| item["data"].clone()).collect()
}

#[tokio::test(start_paused = true)]
async fn publishes_in_flight_on_a_room_socket_are_stored_by_the_new_owner_in_order() {
    let (cluster, first, second) = two_nodes().await;
    let mut socket = first.room("a").await;
    socket.ok("join", json!({})).await;
    move_under_way(&cluster, &mut socket, (1..=5).map(one).collect(), &second).await;
    let (pushes, replies, ended) = socket.rest().await;
    assert_eq!(offsets(&replies), [1, 2, 3, 4, 5]);
    assert_eq!((pushes.len(), &pushes[0]["moved"]["node"], ended.0), (1, &json!(2), Some(4300)));
    assert_eq!(stored(&second).await, [1, 2, 3, 4, 5]);
}

#[tokio::test(start_paused = true)]
async fn publish_sent_after_the_room_has_moved_is_still_answered() {
    let (cluster, first, second) = two_nodes().await;
    let mut socket = first.room("a").await;
    socket.publish(None, json!(1)).await;
    cluster.set_owner(cluster.shard_of("a"), Some(second.id()));
    assert_eq!(socket.push().await.unwrap()["moved"]["node"], 2);
    // Both at once: the socket takes commands for a short time only.
    socket.send("join", json!({})).await;
    socket.send("publish", one(2)).await;
    let (_, replies, ended) = socket.rest().await;
    assert_eq!(replies[0]["error"]["code"], "unavailable");
    assert_eq!(offsets(&replies[1..]), [2]);
    assert_eq!(ended.0, Some(4300));
}

/// A client that does not read is eventually dropped by the former owner.
#[tokio::test(start_paused = true)]
async fn socket_of_a_room_that_has_moved_is_closed_under_load_too() {
    let (cluster, first, second) = two_nodes().await;
    let mut socket = first.room("a").await;
    cluster.set_owner(cluster.shard_of("a"), Some(second.id()));
    let mut acked = 0;
    let ended = loop {
        match socket.try_publish(json!("x")).await {
            Ok(offset) => {
                acked += 1;
                assert_eq!(offset, acked);
                // The clock stands still while the socket is busy.
                tokio::time::advance(Duration::from_millis(10)).await;
            }
            Err(ended) => break ended,
        }
    };
    assert_eq!(ended.0, Some(4300));
    assert!(acked > 0);
}

#[tokio::test(start_paused = true)]
async fn publishes_in_flight_without_a_new_owner_are_each_answered_unknown() {
    let (cluster, first, second) = two_nodes().await;
    let shard = cluster.shard_of("a");
    let mut socket = first.room("a").await;
    cluster.set_log(shard, Log::Stalls);
    for n in 0..5 {
        socket.send("publish", one(n)).await;
    }
    cluster.submitted(shard, 5).await;
    cluster.set_owner(shard, None);
    let (pushes, replies, ended) = socket.rest().await;
    let code = |reply: &Value| reply["error"]["code"].as_str().unwrap_or("ok").to_owned();
    assert_eq!(replies.iter().map(code).collect::<Vec<_>>(), ["unavailable"; 5]);
    assert!(replies.iter().all(|reply| reply["error"]["retry"] == true));
    assert_eq!((pushes.len(), ended.0), (1, Some(4300)));
    cluster.set_log(shard, Log::Works);
    cluster.set_owner(shard, Some(second.id()));
    assert_eq!(second.rest().get("/v1/rooms/a").await.code(), "not_found", "nothing of it was stored");
}

#[tokio::test(start_paused = true)]
async fn publishes_in_flight_on_a_multiplexed_socket_are_stored_by_the_new_owner_in_order() {
    let (cluster, [first, second, third]) = three_nodes().await;
    // From its own node to another one, from there to a third, and back to its own.
    let mut socket = first.client("/v1/ws").await;
    let mut next = 1;
    for to in [&second, &third, &first] {
        let publishes = (next..next + 4).map(|n| in_room("a", n)).collect();
        let sent = move_under_way(&cluster, &mut socket, publishes, to).await;
        for id in sent {
            let reply = socket.reply().await;
            assert_eq!((&reply["id"], &reply["ok"]["offsets"][0]), (&json!(id), &json!(next)), "{reply}");
            next += 1;
        }
    }
    assert_eq!(stored(&first).await, (1..next).map(Value::from).collect::<Vec<_>>());
    assert!(socket.rest_is_quiet().await, "who has not joined has nothing to join again");
}

#[tokio::test(start_paused = true)]
async fn publishes_in_flight_through_a_proxy_are_stored_by_the_new_owner_in_order() {
    let (cluster, [first, second, third]) = three_nodes().await;
    let mut socket = second.client("/v1/rooms/a/ws?route=proxy").await;
    move_under_way(&cluster, &mut socket, (1..=5).map(one).collect(), &third).await;
    let (pushes, replies, ended) = socket.rest().await;
    assert_eq!(offsets(&replies), [1, 2, 3, 4, 5]);
    assert_eq!((&pushes[0]["moved"]["node"], ended.0), (&json!(3), Some(4300)));
    assert_eq!(stored(&third).await, [1, 2, 3, 4, 5]);
    drop(first);
}

#[tokio::test(start_paused = true)]
async fn outcome_lost_with_its_owner_is_told_by_the_next_one() {
    let (cluster, first, second) = two_nodes().await;
    let shard = cluster.shard_of("a");
    let mut socket = first.client("/v1/ws").await;
    cluster.set_log(shard, Log::Stalls);
    let id = socket.send("publish", in_room("a", 1)).await;
    cluster.submitted(shard, 1).await;
    // Stored, but the owner is gone before it hears of it.
    cluster.set_log(shard, Log::LosesOwner(second.id()));
    let reply = socket.reply().await;
    assert_eq!((&reply["id"], &reply["ok"]["offsets"]), (&json!(id), &json!([1])), "{reply}");
    assert_eq!(reply["ok"]["duplicates"], json!([true]));
}

#[tokio::test(start_paused = true)]
async fn publish_over_http_in_flight_is_sent_to_the_new_owner() {
    let (cluster, first, second) = two_nodes().await;
    let shard = cluster.shard_of("a");
    for (n, query) in [(1, ""), (2, "?route=proxy")] {
        cluster.set_owner(shard, Some(first.id()));
        cluster.set_log(shard, Log::Stalls);
        let rest = first.rest();
        let path = format!("/v1/rooms/a/messages{query}");
        let body = one(n);
        let before = cluster.submissions(shard);
        let publishing = rest.post(&path, body.clone());
        let moving = async {
            cluster.submitted(shard, before + 1).await;
            cluster.set_owner(shard, Some(second.id()));
            cluster.set_log(shard, Log::Works);
        };
        let (mut answer, ()) = tokio::join!(publishing, moving);
        if query.is_empty() {
            assert_eq!(answer.status, 307, "{answer:?}");
            let location = answer.header("location").strip_prefix(&second.url).unwrap().to_owned();
            answer = second.rest().post(&location, body).await;
        }
        assert_eq!((answer.status.as_u16(), &answer.body["offsets"]), (200, &json!([n])), "{answer:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn history_in_flight_is_read_from_the_new_owner() {
    let (cluster, first, second) = two_nodes().await;
    let shard = cluster.shard_of("a");
    let mut socket = first.client("/v1/ws").await;
    socket.publish(Some("a"), json!(1)).await;
    cluster.set_owner(shard, Some(second.id()));
    let history = socket.ok("history", json!({ "room": "a", "from": "beginning" })).await;
    assert_eq!(history["next"], 2);
}

/// The commands that no owner may repeat, in an order that works only if it is kept.
fn unrepeatable_commands() -> [(&'static str, Value); 8] {
    [
        ("create", json!({ "room": "a", "members": [{ "user": "bob" }] })),
        ("grant", json!({ "room": "a", "user": "eve" })),
        ("restrict", json!({ "room": "a", "user": "eve", "until": 1_900_000_000_000_u64 })),
        ("describe", json!({ "room": "a", "meta": { "title": "A" } })),
        ("notify", json!({ "room": "a", "level": "none" })),
        ("commit", json!({ "room": "a", "consumer": "c", "offset": 0, "reset": true })),
        ("revoke", json!({ "room": "a", "user": "eve" })),
        ("delete", json!({ "room": "a" })),
    ]
}

/// Moves the room `a` while its log keeps back the next command.
async fn move_during<T>(cluster: &Cluster, to: &Served, command: impl Future<Output = T>) -> T {
    let shard = cluster.shard_of("a");
    cluster.set_log(shard, Log::Stalls);
    let before = cluster.submissions(shard);
    let moving = async {
        cluster.submitted(shard, before + 1).await;
        cluster.hand_over(shard, to.id());
        cluster.set_log(shard, Log::Works);
    };
    tokio::join!(command, moving).0
}

#[tokio::test(start_paused = true)]
async fn command_that_was_not_proposed_goes_to_the_new_owner_by_every_socket() {
    Way::each(async |way| {
        let (cluster, [first, second, third]) = three_nodes().await;
        let lazy = ("commit", json!({ "room": "a", "consumer": "c", "offset": 1, "lazy": true }));
        let mut commands = unrepeatable_commands().to_vec();
        commands.insert(1, lazy);
        for (name, fields) in commands {
            cluster.set_owner(cluster.shard_of("a"), Some(first.id()));
            let mut socket = way.open(&first, &second, "a", "ann").await;
            let reply = move_during(&cluster, &third, socket.call(name, fields)).await;
            assert!(reply.is_ok(), "{way:?}, {name}: {reply:?}");
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn commands_behind_one_that_was_not_proposed_keep_their_order() {
    Way::each(async |way| {
        let (cluster, [first, second, third]) = three_nodes().await;
        let mut socket = way.open(&first, &second, "a", "ann").await;
        socket.ok("create", json!({ "room": "a", "members": [] })).await;
        let sending = async {
            socket.send("publish", in_room("a", 1)).await;
            socket.send("grant", json!({ "room": "a", "user": "eve" })).await;
            socket.send("publish", in_room("a", 2)).await;
            socket.send("revoke", json!({ "room": "a", "user": "eve" })).await;
        };
        move_during(&cluster, &third, sending).await;
        let mut offsets = Vec::new();
        for _ in 0..4 {
            let reply = socket.reply().await;
            let offset = reply["ok"]["offset"].as_u64().or(reply["ok"]["offsets"][0].as_u64());
            offsets.push((reply["id"].as_u64(), offset.unwrap_or_else(|| panic!("{way:?}: {reply}"))));
        }
        offsets.sort_unstable();
        assert!(offsets.is_sorted_by_key(|(_, offset)| *offset), "{way:?}: {offsets:?}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn reset_does_not_overtake_a_lazy_commit_on_the_way_to_the_new_owner() {
    Way::each(async |way| {
        let (cluster, [first, second, third]) = three_nodes().await;
        let mut socket = way.open(&first, &second, "a", "ann").await;
        socket.publish(Some("a"), json!(1)).await;
        socket.publish(Some("a"), json!(2)).await;
        let shard = cluster.shard_of("a");
        let before = cluster.submissions(shard);
        cluster.set_log(shard, Log::Stalls);
        socket.send("commit", json!({ "room": "a", "consumer": "c", "offset": 2, "lazy": true })).await;
        socket.send("commit", json!({ "room": "a", "consumer": "c", "offset": 1, "reset": true })).await;
        cluster.submitted(shard, before + 2).await;
        cluster.hand_over(shard, third.id());
        cluster.set_log(shard, Log::Works);
        for _ in 0..2 {
            let reply = socket.reply().await;
            assert!(reply["ok"].is_object(), "{way:?}: {reply}");
        }
        assert_eq!(third.rest().get("/v1/rooms/a/cursors/c?user=ann").await.body["committed"], 1, "{way:?}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn commands_that_reach_a_former_owner_over_a_relay_go_to_the_new_one() {
    let (cluster, [first, second, third]) = three_nodes().await;
    let shard = cluster.shard_of("a");
    let commands = [
        ("page", json!({ "room": "a" })),
        ("signal", json!({ "room": "a", "data": 1 })),
        ("commit", json!({ "room": "a", "consumer": "c", "offset": 1 })),
        ("delete", json!({ "room": "a" })),
    ];
    first.client("/v1/ws").await.publish(Some("a"), json!(1)).await;
    cluster.hand_over(shard, third.id());
    for (name, fields) in commands {
        second.node.believe(shard, first.id());
        let reply = second.client("/v1/ws").await.call(name, fields).await;
        assert!(reply.is_ok(), "{name}: {reply:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn command_over_http_that_was_not_proposed_goes_to_the_new_owner() {
    let (cluster, [first, second, third]) = three_nodes().await;
    first.client("/v1/ws").await.ok("create", json!({ "room": "a", "members": [] })).await;
    for (node, user) in [(&first, "bob"), (&second, "eve")] {
        cluster.set_owner(cluster.shard_of("a"), Some(first.id()));
        let rest = node.rest();
        let granting = rest.post("/v1/rooms/a/grant?route=proxy", json!({ "user": user }));
        let answer = move_during(&cluster, &third, granting).await;
        assert_eq!(answer.status, 200, "{answer:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn command_with_an_unknown_outcome_is_not_repeated() {
    Way::each(async |way| {
        let (cluster, [first, second, third]) = three_nodes().await;
        let shard = cluster.shard_of("a");
        let mut socket = way.open(&first, &second, "a", "ann").await;
        socket.ok("create", json!({ "room": "a", "members": [] })).await;
        cluster.set_log(shard, Log::LosesOwner(third.id()));
        let error = socket.call("grant", json!({ "room": "a", "user": "eve" })).await.unwrap_err();
        assert_eq!((&error["code"], &error["cause"]), (&json!("unavailable"), &Value::Null), "{way:?}");
    })
    .await;
}
