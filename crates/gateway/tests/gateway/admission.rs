//! A busy node serves the clients that it has before it takes on new work.

use std::time::Duration;

use futures::future::join_all;
use roomkeeper_client_node::{Credential, Download};
use roomkeeper_host::config::GatewayConfig;
use roomkeeper_protocol::ErrorCode;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::common::{Client, Cluster, Gate, Log, Served, config, one_node_with, two_nodes, uuid};

/// A node with one slot, and a client whose joins keep it busy for a second each. Also returns rooms of another shard.
async fn busy_node(joins: usize) -> (Cluster, Served, Client, Vec<String>) {
    let (cluster, node) = one_node_with(|config| config.max_concurrent_reads = 1).await;
    let slow = cluster.shard_of("slow");
    let names = (0..1_000).map(|n| format!("room{n}"));
    let (stalled, served): (Vec<_>, Vec<_>) = names.partition(|room| cluster.shard_of(room) == slow);
    // These joins wait for their rooms to be created.
    cluster.set_log(slow, Log::Stalls);
    let mut crowd = node.client("/v1/ws").await;
    for room in &stalled[..joins] {
        crowd.send("join", json!({ "room": room })).await;
    }
    sleep(Duration::from_millis(10)).await;
    (cluster, node, crowd, served)
}

#[tokio::test(start_paused = true)]
async fn reads_wait_in_turn_with_joins_before_summaries_while_their_socket_is_read() {
    let (_cluster, node, _crowd, rooms) = busy_node(4).await;
    let mut client = node.client("/v1/ws").await;
    let asked = Instant::now();
    for room in &rooms[..30] {
        client.send("watch", json!({ "room": room, "view": "~cluster:summary" })).await;
    }
    let join = client.send("join", json!({ "room": rooms[30] })).await;
    client.ok("heartbeat", json!({ "rooms": {} })).await;
    assert_eq!(client.publish(Some(&rooms[31]), json!("hello")).await, 1);
    assert!(asked.elapsed() < Duration::from_millis(500));

    let first = client.reply().await;
    assert!(first["id"] == json!(join) && first["ok"].is_object(), "{first}");
    assert!(asked.elapsed() > Duration::from_secs(3));
    for _ in 0..30 {
        assert_eq!(client.reply().await["error"]["code"], "not_found");
    }
}

#[tokio::test(start_paused = true)]
async fn read_is_refused_with_a_delay_at_its_deadline_or_when_it_holds_up_a_publish() {
    let (cluster, node, _crowd, rooms) = busy_node(20).await;
    let mut client = node.client("/v1/ws").await;
    let asked = Instant::now();
    for room in &rooms[..2] {
        client.send("watch", json!({ "room": room, "view": "~cluster:summary" })).await;
    }
    client.send("publish", json!({ "room": rooms[0], "messages": [{ "id": uuid(), "data": 1 }] })).await;
    assert_eq!(client.reply().await["error"]["code"], "rate_limited");
    assert!(client.reply().await["ok"].is_object());
    assert_eq!(asked.elapsed().as_secs(), 2);

    // The joins ahead of it are refused a moment earlier, so a second crowd takes their place.
    sleep(Duration::from_secs(3)).await;
    let mut late = node.client("/v1/ws").await;
    let slow = (1_000..2_000)
        .map(|n| format!("room{n}"))
        .filter(|room| cluster.shard_of(room) == cluster.shard_of("slow"));
    for room in slow.take(20) {
        late.send("join", json!({ "room": room })).await;
    }
    let refusal = client.reply().await["error"].take();
    // Two thirds of `hold` and `command_timeout`, which are 10.7 s in these tests.
    assert_eq!((&refusal["code"], asked.elapsed().as_secs()), (&json!("rate_limited"), 7));
    assert!((500..12_000).contains(&refusal["retry_after_ms"].as_u64().unwrap()), "{refusal}");
}

#[tokio::test(start_paused = true)]
async fn requests_that_wait_for_an_owner_delay_no_join_of_another_shard() {
    let (cluster, node) = one_node_with(|config| {
        config.max_concurrent_reads = 1;
        config.max_concurrent_lists = 1;
    })
    .await;
    let ownerless = cluster.shard_of("ownerless");
    cluster.set_owner(ownerless, None);
    let mut waiting = Vec::new();
    for _ in 0..17 {
        let mut client = node.client("/v1/ws").await;
        client.send("join", json!({ "room": "ownerless" })).await;
        client.send("rooms", json!({})).await;
        waiting.push(client);
    }
    sleep(Duration::from_millis(10)).await;
    let mut client = node.client("/v1/ws").await;
    let asked = Instant::now();
    assert_eq!(client.code("rooms", json!({})).await, "rate_limited");
    let served = (0..).map(|n| format!("room{n}")).find(|room| cluster.shard_of(room) != ownerless);
    client.ok("join", json!({ "room": served })).await;
    assert!(asked.elapsed() < Duration::from_millis(100));
}

/// A node that owns the room `healthy`, and reaches the owner of the returned rooms no more.
async fn beside_frozen_owner() -> (impl Sized, Served, Vec<String>) {
    let (cluster, owner, node) = two_nodes().await;
    let gate = Gate::before(&owner.url).await;
    cluster.set_url(owner.id(), gate.url.clone());
    let healthy = cluster.shard_of("healthy");
    cluster.set_owner(healthy, Some(node.id()));
    node.room("healthy").await.publish(None, json!(1)).await;
    gate.close();
    let names = (0..).map(|n| format!("room{n}"));
    let frozen = names.filter(|room| cluster.shard_of(room) != healthy).take(6).collect();
    ((cluster, owner, gate), node, frozen)
}

#[tokio::test(start_paused = true)]
async fn long_reads_at_a_frozen_owner_hold_up_no_other_room_of_their_socket() {
    let (_running, node, frozen) = beside_frozen_owner().await;
    let mut client = node.client("/v1/ws").await;
    let asked = Instant::now();
    for room in &frozen {
        client.send("page", json!({ "room": room })).await;
        client.send("search", json!({ "q": "hello", "partial": true })).await;
    }
    sleep(Duration::from_millis(10)).await;
    assert_eq!(client.publish(Some("healthy"), json!(2)).await, 2);
    client.ok("page", json!({ "room": "healthy" })).await;
    assert!(asked.elapsed() < Duration::from_millis(500), "{:?}", asked.elapsed());
}

#[tokio::test(start_paused = true)]
async fn reads_that_queue_for_a_frozen_owner_leave_the_budget_of_replies_to_other_users() {
    let (_running, node, frozen) = beside_frozen_owner().await;
    // Enough for 32 pages.
    node.rooms.reconfigure(GatewayConfig { max_unread_bytes: 16 << 20, ..config() });
    let mut sockets = Vec::new();
    for n in 0..40 {
        let mut socket = node.client(&format!("/v1/ws?user=user{n}")).await;
        socket.send("page", json!({ "room": frozen[0] })).await;
        sockets.push(socket);
    }
    let path = format!("/v1/rooms/{}/messages?route=proxy", frozen[0]);
    let request = async |n| node.rest().with("roomkeeper-user", format!("user{n}")).get(&path).await;
    let read = async {
        sleep(Duration::from_millis(100)).await;
        node.client("/v1/ws?user=ann").await.ok("page", json!({ "room": "healthy" })).await;
    };
    tokio::select! {
        answers = join_all((0..40).map(request)) => panic!("the requests did not wait: {:?}", answers[0]),
        () = read => {}
    }
}

#[tokio::test(start_paused = true)]
async fn sockets_share_a_backlog_of_publishes_and_each_keeps_a_few_places() {
    let (cluster, node) = one_node_with(|config| config.max_pipelined_publishes = 20).await;
    let shard = cluster.shard_of("busy");
    let mut clients = [node.room("busy").await, node.room("busy").await];
    clients[0].publish(None, json!(0)).await;
    cluster.set_log(shard, Log::Stalls);
    let before = cluster.submissions(shard);
    for (client, in_flight) in clients.iter_mut().zip([8 + 20, 8 + 20 + 8]) {
        for n in 0..50 {
            client.send("publish", json!({ "messages": [{ "id": uuid(), "data": n }] })).await;
        }
        sleep(Duration::from_millis(100)).await;
        assert_eq!(cluster.submissions(shard) - before, in_flight);
    }
    cluster.set_log(shard, Log::Works);
    for client in &mut clients {
        for _ in 0..50 {
            assert!(client.reply().await.get("ok").is_some());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn users_sockets_share_a_window_for_each_shard_which_small_publishes_pass() {
    let (cluster, node) = one_node_with(|_| ()).await;
    let shard = cluster.shard_of("busy");
    let other_room = (0..).map(|n| format!("room{n}")).find(|room| cluster.shard_of(room) != shard).unwrap();
    let publish = |room: &str, count: usize| {
        let messages: Vec<_> = (0..count).map(|n| json!({ "id": uuid(), "data": n })).collect();
        json!({ "room": room, "messages": messages })
    };
    node.client("/v1/ws?user=eve").await.ok("publish", publish("busy", 1)).await;
    cluster.set_log(shard, Log::Stalls);
    let mut clients = Vec::new();
    for (user, messages, admitted) in [("eve", 500, 3), ("eve", 500, 0), ("eve", 1, 4), ("ann", 500, 3)] {
        let before = cluster.submissions(shard);
        let mut client = node.client(&format!("/v1/ws?user={user}")).await;
        for _ in 0..4 {
            client.send("publish", publish("busy", messages)).await;
        }
        sleep(Duration::from_millis(100)).await;
        assert_eq!(cluster.submissions(shard) - before, admitted, "{user}, {messages} messages");
        clients.push(client);
    }
    node.client("/v1/ws?user=eve").await.ok("publish", publish(&other_room, 500)).await;
    cluster.set_log(shard, Log::Works);
    for client in &mut clients {
        for _ in 0..4 {
            assert!(client.reply().await.get("ok").is_some());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn false_ticket_waits_behind_joins_and_needs_no_quorum() {
    let (cluster, node, _crowd, rooms) = busy_node(4).await;
    let room = &rooms[0];
    cluster.lose_at_next_read(cluster.shard_of(room));
    let asked = Instant::now();
    let ticket = Credential::Ticket("x".to_owned());
    let opened =
        Download::open(node.rooms.clone(), room.parse().unwrap(), uuid().parse().unwrap(), ticket).await;
    assert_eq!(opened.err().unwrap().code, ErrorCode::NotFound);
    assert!(asked.elapsed() > Duration::from_secs(3));
    assert!(cluster.is_owned_by(cluster.shard_of(room), node.id()));
}

#[tokio::test(start_paused = true)]
async fn presence_and_signals_of_a_large_room_give_way_while_joins_wait() {
    let (cluster, node, mut crowd, rooms) = busy_node(0).await;
    let [large, small, ..] = &rooms[..] else { panic!("too few rooms") };
    let mut members = Vec::new();
    for number in 0..103 {
        let mut member = node.client(&format!("/v1/ws?user=user{number}")).await;
        member.ok("join", json!({ "room": large })).await;
        members.push(member);
    }
    let mut ann = node.client("/v1/ws").await;
    ann.ok("join", json!({ "room": small })).await;
    ann.ok("join", json!({ "room": large, "presence": true })).await;
    let names = (0..1_000).map(|number| format!("room{number}"));
    for room in names.filter(|room| cluster.shard_of(room) == cluster.shard_of("slow")).take(3) {
        crowd.send("join", json!({ "room": room })).await;
    }
    sleep(Duration::from_millis(1_200)).await;
    ann.ok("heartbeat", json!({ "rooms": {} })).await;
    ann.so_far();

    for room in [large, small] {
        members.pop();
        sleep(Duration::from_millis(300)).await;
        ann.ok("signal", json!({ "room": room, "data": "typing" })).await;
    }
    assert_eq!(ann.push().await.unwrap()["signal"]["room"], *small);
    ann.publish(Some(large), json!(1)).await;
    assert_eq!(ann.offsets(1).await, [1]);
    assert_eq!(ann.push().await.unwrap()["presence"]["count"], 102);
    ann.ok("signal", json!({ "room": large, "data": "typing" })).await;
    assert_eq!(ann.push().await.unwrap()["signal"]["room"], *large);
}

#[tokio::test(start_paused = true)]
async fn socket_that_the_node_does_not_read_is_not_taken_for_silent() {
    let (cluster, node) = one_node_with(|config| {
        config.max_pipelined_publishes = 1;
        config.ping_interval = Duration::from_millis(100);
    })
    .await;
    let shard = cluster.shard_of("a");
    let mut socket = node.room("a").await;
    cluster.set_log(shard, Log::Stalls);
    for _ in 0..10 {
        socket.send("publish", json!({ "messages": [{ "id": uuid(), "data": 1 }] })).await;
    }
    let recovery = async {
        sleep(Duration::from_secs(1)).await;
        cluster.set_log(shard, Log::Works);
    };
    assert_eq!(tokio::join!(socket.reply(), recovery).0["ok"]["offsets"], json!([1]));
}

#[tokio::test(start_paused = true)]
async fn message_passes_most_of_those_that_a_neighbour_has_sent_on_many_sockets() {
    let (_cluster, node) = one_node_with(|_| ()).await;
    let sockets = 64 * std::thread::available_parallelism().unwrap().get();
    let mut clients = Vec::new();
    for user in std::iter::repeat_n("eve", sockets).chain(["ann"]) {
        let mut client = node.client(&format!("/v1/ws?user={user}")).await;
        client.publish(Some("a"), json!(0)).await;
        clients.push(client);
    }
    sleep(Duration::from_millis(10)).await;
    // The node runs only once all have sent.
    let send_all = async {
        for client in &mut clients {
            client.send("publish", json!({ "room": "a", "messages": [{ "id": uuid(), "data": 1 }] })).await;
        }
    };
    tokio::task::unconstrained(send_all).await;
    let offset = clients[sockets].reply().await["ok"]["offsets"][0].as_u64().unwrap();
    let ahead = offset as usize - clients.len() - 1;
    assert!(ahead < sockets / 2, "{ahead} of {sockets}");
}
