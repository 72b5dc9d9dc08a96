//! Sessions of an app on real nodes. The claims: **a visitor's token finds the session at every node, also after its owner was
//! killed; nothing acked is lost; and it ends once**, also if its owner dies before its time is up. The app's `ended` runs then, what it
//! tells arrives, and the room is gone.

use std::path::Path;
use std::time::{Duration, Instant};

use chaos_tests::cluster::Cluster;
use chaos_tests::probe::{Answer, Http, Socket, socket_url};
use chaos_tests::scratch::Scratch;
use reqwest::Method;
use roomkeeper_types::RoomName;
use serde_json::{Value, json};
use tokio::time::sleep;

/// Longest outage when an owner is killed, and longest wait for a session's end.
const PATIENCE: Duration = Duration::from_secs(30);

/// The shop of the examples, whose visitors have to hurry.
async fn deploy(cluster: &Cluster) {
    let folder = Scratch::new().unwrap();
    let shop = std::fs::read_to_string(Path::new("../examples/apps/shop.ts")).unwrap();
    let hasty = shop.replace(r#"idle: "20m""#, r#"idle: "10s""#);
    assert_ne!(hasty, shop);
    let file = folder.path().join("shop.ts");
    std::fs::write(&file, hasty).unwrap();
    std::fs::copy("../examples/apps/orders.ts", folder.path().join("orders.ts")).unwrap();
    let (code, said) = cluster.roomkeeper(&["app", "deploy", folder.path().to_str().unwrap()]).await.unwrap();
    assert_eq!(code, 0, "{said}");
}

/// Without any token.
fn stranger(cluster: &Cluster, node: usize) -> Http {
    Http::new(cluster.url(node)).unwrap()
}

fn visitor(cluster: &Cluster, node: usize, token: &str) -> Http {
    stranger(cluster, node).with_text("authorization", &format!("Bearer {token}"))
}

async fn begin(cluster: &Cluster, node: usize) -> (RoomName, String) {
    let login = json!({ "type": "login", "user": "ann" });
    let begun = stranger(cluster, node).post("/v1/sessions/shop", &login).await.unwrap();
    assert_eq!((begun.status, &begun.body["answer"]), (201, &json!("hello, ann")), "{}", begun.body);
    (begun.body["room"].as_str().unwrap().parse().unwrap(), begun.body["token"].as_str().unwrap().to_owned())
}

/// Publishes an event until it is answered, always with the same id.
async fn add(cluster: &Cluster, node: usize, token: &str, item: &str) -> Value {
    let (path, since) =
        (format!("/v1/session?id={}", roomkeeper_types::MessageId::generate()), Instant::now());
    loop {
        let event = json!({ "type": "add", "item": item });
        let Answer { status, mut body, .. } =
            visitor(cluster, node, token).post(&path, &event).await.unwrap();
        if status == 200 {
            return body["answer"].take();
        }
        assert!(status == 503 || status == 504, "{status}: {body}");
        assert!(since.elapsed() < PATIENCE, "{status}: {body}");
        sleep(Duration::from_millis(50)).await;
    }
}

/// What the shop has told `orders:today`.
async fn orders(cluster: &Cluster, node: usize) -> Vec<Value> {
    let operator = stranger(cluster, node).with_text("authorization", &cluster.authorization().unwrap());
    let path = "/v1/rooms/orders:today/messages?limit=1000&route=proxy";
    let read = operator.send(Method::GET, path, "").await.unwrap();
    let items = read.body["items"].as_array().cloned().unwrap_or_default();
    items.into_iter().map(|mut item| item["data"].take()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn session_goes_on_when_its_owner_is_killed_and_ends_once() {
    let mut cluster = Cluster::start(3).await.unwrap();
    deploy(&cluster).await;
    let (room, token) = begin(&cluster, 0).await;
    let owner = cluster.owner_of(&room).await.unwrap();
    assert_eq!(owner, 0, "a local session is owned by the node that was asked");
    for (count, node) in (1..).zip([1, 2, 0]) {
        assert_eq!(add(&cluster, node, &token, "tea").await, json!({ "tea": count }));
    }

    // Its page sees it, by the same token.
    let mut page = Socket::open(&socket_url(&cluster.url(1), "/v1/ws"), &[]).await.unwrap();
    page.ok("hello", json!({ "token": token })).await.unwrap();
    page.ok("join", json!({ "room": room, "from": "beginning" })).await.unwrap();
    assert_eq!(page.messages(room.as_str(), 4).await.unwrap()[3]["data"]["item"], "tea");

    cluster.kill9(owner).await.unwrap();
    assert_eq!(add(&cluster, 1, &token, "cake").await, json!({ "cake": 1, "tea": 3 }));
    assert_eq!(add(&cluster, 2, &token, "cake").await, json!({ "cake": 2, "tea": 3 }));

    // The next owner dies before the visitor's time is up.
    cluster.start_node(owner).await.unwrap();
    let next = cluster.owner_of(&room).await.unwrap();
    assert_eq!(add(&cluster, next, &token, "coffee").await["coffee"], 1);
    cluster.kill9(next).await.unwrap();
    let (left, since) = ((next + 1) % 3, Instant::now());
    while orders(&cluster, left).await.is_empty() {
        assert!(since.elapsed() < PATIENCE, "the session does not end");
        sleep(Duration::from_millis(100)).await;
    }
    let over = loop {
        let event = json!({ "type": "add", "item": "tea" });
        let over = visitor(&cluster, left, &token).post("/v1/session", &event).await.unwrap();
        if over.status != 503 {
            break over;
        }
        assert!(since.elapsed() < PATIENCE, "{}", over.body);
        sleep(Duration::from_millis(50)).await;
    };
    assert_eq!((over.status, over.code()), (410, "gone"), "{}", over.body);
    // Nothing can come again: the room is deleted.
    cluster.start_node(next).await.unwrap();
    let path = format!("/v1/rooms/{room}?route=proxy");
    assert_eq!(stranger(&cluster, next).get(&path).await.unwrap().status, 404);
    assert_eq!(orders(&cluster, left).await, [json!({ "type": "abandoned", "by": "ann", "why": "idle" })]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_of_a_session_survives_a_restart_and_no_change() {
    let mut cluster = Cluster::start(1).await.unwrap();
    deploy(&cluster).await;
    let (_, token) = begin(&cluster, 0).await;
    cluster.kill9(0).await.unwrap();
    cluster.start_node(0).await.unwrap();
    let event = json!({ "type": "add", "item": "tea" });
    let answer = visitor(&cluster, 0, &token).post("/v1/session?else=new", &event).await.unwrap();
    // The start may have taken longer than the session lasts; the new one has no login then.
    assert!(answer.status == 200 || answer.code() == "invalid", "{}: {}", answer.status, answer.body);

    let last = token.len() - 10;
    let other = if &token[last..=last] == "A" { "B" } else { "A" };
    let changed = format!("{}{other}{}", &token[..last], &token[last + 1..]);
    let refused = visitor(&cluster, 0, &changed).post("/v1/session", &event).await.unwrap();
    assert_eq!((refused.status, refused.code()), (401, "unauthorized"));

    // Another key ends no session, unless that is asked for.
    let (room, token) = begin(&cluster, 0).await;
    let path = format!("/v1/session?id={}", roomkeeper_types::MessageId::generate());
    for (flags, status) in [(&[][..], 200), (&["--end-sessions"], 403)] {
        let (code, said) = cluster.roomkeeper(&[&["app", "rotate-key"], flags].concat()).await.unwrap();
        assert_eq!(code, 0, "{said}");
        let used = visitor(&cluster, 0, &token).post(&path, &event).await.unwrap();
        assert_eq!(used.status, status, "{room}: {}", used.body);
    }
    let (_, token) = begin(&cluster, 0).await;
    let elsewhere = Cluster::start(1).await.unwrap();
    deploy(&elsewhere).await;
    let refused = visitor(&elsewhere, 0, &token).post("/v1/session", &event).await.unwrap();
    assert_eq!((refused.status, refused.code()), (403, "forbidden"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn app_with_rooms_is_removed_only_by_force() {
    let cluster = Cluster::start(1).await.unwrap();
    deploy(&cluster).await;
    let (room, token) = begin(&cluster, 0).await;
    let (code, said) = cluster.roomkeeper(&["app", "remove", "shop"]).await.unwrap();
    assert!(code == 1 && said.contains(&format!("shop has rooms, such as {room}")), "{code}: {said}");
    let (code, said) = cluster.roomkeeper(&["app", "remove", "shop", "--force"]).await.unwrap();
    assert!(code == 0 && said.contains("shop is removed"), "{code}: {said}");
    let event = json!({ "type": "add", "item": "tea" });
    let refused = visitor(&cluster, 0, &token).post("/v1/session", &event).await.unwrap();
    assert_eq!(refused.code(), "unavailable", "{}", refused.body);
    let refused = stranger(&cluster, 0).post("/v1/sessions/shop", &event).await.unwrap();
    assert_eq!(refused.code(), "not_found", "{}", refused.body);
    let (code, said) = cluster.roomkeeper(&["app", "rollback", "shop"]).await.unwrap();
    assert!(code == 0 && said == "shop v3 runs", "{code}: {said}");
    begin(&cluster, 0).await;
}
