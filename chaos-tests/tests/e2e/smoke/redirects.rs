//! What a node answers that does not own a room: redirects name URLs that work, and relays pass the real peer port.

use chaos_tests::cluster::{Cluster, SHARDS};
use chaos_tests::probe::{Http, Socket, socket_url};
use reqwest::Method;
use roomkeeper_types::{MessageId, RoomName};
use serde_json::{Value, json};

/// A room with one message, the node that owns it and one that does not.
struct Placed {
    room: RoomName,
    owner: usize,
    other: usize,
}

fn one(data: Value) -> Value {
    json!({ "messages": [{ "id": MessageId::generate().to_string(), "data": data }] })
}

async fn placed(cluster: &Cluster, name: &str) -> Placed {
    let room: RoomName = name.parse().unwrap();
    let owner = cluster.owner_of(&room).await.unwrap();
    let other = cluster.other_than_owner_of(&room).await.unwrap();
    let published =
        Http::new(cluster.url(owner)).unwrap().post(&path(&room), &one(json!("first"))).await.unwrap();
    assert_eq!((published.status, &published.body["offsets"]), (200, &json!([1])), "{}", published.body);
    Placed { room, owner, other }
}

fn path(room: &RoomName) -> String {
    format!("/v1/rooms/{room}/messages")
}

fn socket_at(cluster: &Cluster, node: usize, room: &RoomName, query: &str) -> String {
    socket_url(&cluster.url(node), &format!("/v1/rooms/{room}/ws{query}"))
}

/// Joins from the beginning, publishes, and receives both messages.
async fn assert_publishes_and_receives(socket: &mut Socket, room: &RoomName) {
    let joined = socket.ok("join", json!({ "room": room, "from": "beginning" })).await.unwrap();
    assert_eq!((&joined["from"], &joined["next"]), (&json!(1), &json!(2)), "{joined}");
    let publish = json!({ "room": room, "messages": one(json!("second"))["messages"] });
    assert_eq!(socket.ok("publish", publish).await.unwrap()["offsets"], json!([2]));
    let items = socket.messages(room.as_str(), 2).await.unwrap();
    let seen: Vec<_> = items.iter().map(|item| (&item["offset"], &item["data"])).collect();
    assert_eq!(seen, [(&json!(1), &json!("first")), (&json!(2), &json!("second"))]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_leads_clients_to_the_owner() {
    let cluster = &Cluster::start(3).await.unwrap();
    cluster.wait_owners_settled().await.unwrap();
    post_is_redirected_and_stored_once(cluster).await;
    handshake_is_redirected(cluster).await;
    room_socket_is_relayed(cluster).await;
    session_socket_serves_rooms_of_every_node(cluster).await;
    service_maps_agree(cluster).await;
}

async fn post_is_redirected_and_stored_once(cluster: &Cluster) {
    let Placed { room, other, .. } = placed(cluster, "post").await;
    let http = Http::new(cluster.url(other)).unwrap();
    let body = one(json!("second"));
    let answer = http.post(&path(&room), &body).await.unwrap();
    assert_eq!(answer.status, 307);
    let location = answer.header("location").to_owned();
    for duplicate in [false, true] {
        let followed = http.send(Method::POST, &location, body.to_string()).await.unwrap();
        assert_eq!(followed.body["offsets"], json!([2]), "{followed:?}");
        assert_eq!(followed.body["duplicates"], json!([duplicate]), "{followed:?}");
    }
}

async fn handshake_is_redirected(cluster: &Cluster) {
    let Placed { room, owner, other } = placed(cluster, "ws-redirect").await;
    for query in ["", "?route=redirect"] {
        let refused = Socket::try_open(&socket_at(cluster, other, &room, query), &[]).await.unwrap();
        let refused = refused.map(drop).unwrap_err();
        assert_eq!(refused.status, 307);
        let separator = if query.is_empty() { "?" } else { "&" };
        let expected = socket_at(cluster, owner, &room, &format!("{query}{separator}hops=1"));
        assert_eq!(refused.location, expected);
    }
    let mut socket = Socket::open(&socket_at(cluster, owner, &room, "?hops=1"), &[]).await.unwrap();
    assert_publishes_and_receives(&mut socket, &room).await;
}

async fn room_socket_is_relayed(cluster: &Cluster) {
    let Placed { room, other, .. } = placed(cluster, "ws-proxy").await;
    let mut socket = Socket::open(&socket_at(cluster, other, &room, "?route=proxy"), &[]).await.unwrap();
    assert_publishes_and_receives(&mut socket, &room).await;
}

async fn session_socket_serves_rooms_of_every_node(cluster: &Cluster) {
    let mut of_nodes: Vec<Option<RoomName>> = vec![None; cluster.size()];
    for n in 0..100 {
        let room: RoomName = format!("session-{n}").parse().unwrap();
        let owner = cluster.owner_of(&room).await.unwrap();
        of_nodes[owner].get_or_insert(room);
    }
    let rooms: Vec<RoomName> = of_nodes.into_iter().map(Option::unwrap).collect();
    for node in 0..cluster.size() {
        let mut socket = Socket::open(&socket_url(&cluster.url(node), "/v1/ws"), &[]).await.unwrap();
        let mut owners = Vec::new();
        for room in &rooms {
            let joined = socket.ok("join", json!({ "room": room, "from": "beginning" })).await.unwrap();
            owners.push(joined["owner"].as_u64().unwrap());
        }
        owners.sort_unstable();
        owners.dedup();
        assert_eq!(owners.len(), cluster.size(), "each room has another owner");
        for room in &rooms {
            let publish = json!({ "room": room, "messages": one(json!(node))["messages"] });
            let offsets = &socket.ok("publish", publish).await.unwrap()["offsets"];
            assert_eq!(*offsets, json!([node + 1]), "room {room} through node {node}");
        }
        for room in &rooms {
            let items = socket.messages(room.as_str(), node + 1).await.unwrap();
            let data: Vec<_> = items.iter().map(|item| item["data"].as_u64().unwrap()).collect();
            assert_eq!(data, (0..=node as u64).collect::<Vec<_>>(), "room {room} through node {node}");
        }
    }
}

async fn service_maps_agree(cluster: &Cluster) {
    let mut maps = Vec::new();
    for node in 0..cluster.size() {
        let http = Http::new(cluster.url(node)).unwrap();
        assert_eq!(http.get("/healthz").await.unwrap().status, 200);
        assert_eq!(http.get("/readyz").await.unwrap().status, 200);
        let map = cluster.map(node).await.unwrap();
        let mut urls: Vec<_> = map.nodes.iter().map(|node| node.url.clone()).collect();
        urls.sort();
        let mut expected = cluster.urls();
        expected.sort();
        assert_eq!(urls, expected);
        assert_eq!(map.shards.len(), SHARDS as usize);
        for shard in &map.shards {
            assert!(shard.owner.is_some() && shard.epoch.get() > 0, "{shard:?}");
            assert_eq!(shard.replicas.len(), 3, "{shard:?}");
        }
        let shards: Vec<_> = map.shards.iter().map(|shard| (shard.shard, shard.owner)).collect();
        maps.push((map.cluster, shards));
    }
    assert!(maps.iter().all(|map| *map == maps[0]), "{maps:?}");
}
