//! Views of apps, watched through nodes that do not own the room. The claims: each change is pushed; who watches is told when the owner is
//! lost, and sees the present value at the next one; a new version shows its views without an event.

use std::time::{Duration, Instant};

use chaos_tests::cluster::Cluster;
use chaos_tests::probe::{Http, Socket, socket_url};
use chaos_tests::scratch::Scratch;
use roomkeeper_types::{MessageId, RoomName};
use serde_json::{Value, json};
use tokio::sync::watch::{Receiver, channel};
use tokio::time::timeout;

const ROOM: &str = "poll:lunch";
const LIMIT: Duration = Duration::from_secs(60);

async fn vote(socket: &mut Socket, user: &str, choice: &str) {
    let event = json!({ "type": "vote", "choice": choice });
    let publish =
        json!({ "room": ROOM, "messages": [{ "id": MessageId::generate().to_string(), "data": event }] });
    socket.ok("hello", json!({ "user": user })).await.unwrap();
    let begun = Instant::now();
    // The same id each time, so the vote counts once. After an unknown outcome a socket publishes again once it has left.
    while let Err(error) = socket.call("publish", publish.clone()).await.unwrap() {
        assert!(error["retry"] == true && begun.elapsed() < LIMIT, "{error}");
        socket.ok("leave", json!({ "room": ROOM })).await.unwrap();
    }
}

/// Votes over a socket of the user's own, as one user has one vote.
async fn vote_at(cluster: &Cluster, node: usize, user: &str, choice: &str) {
    let mut socket = Socket::open(&socket_url(&cluster.url(node), "/v1/ws"), &[]).await.unwrap();
    vote(&mut socket, user, choice).await;
}

/// Watches until an owner answers; the value.
async fn watch(socket: &mut Socket) -> Value {
    loop {
        match socket.call("watch", json!({ "room": ROOM, "view": "result" })).await.unwrap() {
            Ok(mut ok) => {
                // What came before the answer is older.
                socket.take_pushes();
                return ok["value"].take();
            }
            Err(error) => assert_eq!(error["retry"], true, "{error}"),
        }
    }
}

/// Shows the view through a node that stays. Reads all the time, as a client that does not is given up, and watches again after
/// `moved`.
async fn follow(url: String) -> Receiver<Value> {
    let open = async move || Socket::open(&socket_url(&url, "/v1/ws"), &[]).await.unwrap();
    let mut socket = open().await;
    let (shown, values) = channel(watch(&mut socket).await);
    tokio::spawn(async move {
        while !shown.is_closed() {
            let value = match socket.push().await {
                Ok(push) if push["moved"]["room"] != ROOM => push["view"]["value"].clone(),
                Ok(_) => watch(&mut socket).await,
                // Nothing came for a while.
                Err(_) => {
                    socket = open().await;
                    watch(&mut socket).await
                }
            };
            shown.send_replace(value);
        }
    });
    values
}

async fn shows(values: &mut Receiver<Value>, expected: &Value) {
    let shown = values.wait_for(|value| value == expected);
    let shown = timeout(LIMIT, shown).await;
    assert!(matches!(shown, Ok(Ok(_))), "expected {expected}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn view_is_pushed_through_any_node_and_survives_its_owner_and_a_new_version() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let (code, said) = cluster.roomkeeper(&["app", "deploy", "../examples/apps/poll.ts"]).await.unwrap();
    assert_eq!(code, 0, "{said}");
    vote_at(&cluster, 0, "ann", "soup").await;

    let room: RoomName = ROOM.parse().unwrap();
    let owner = cluster.owner_of(&room).await.unwrap();
    let others: Vec<usize> = (0..3).filter(|node| *node != owner).collect();
    let mut watchers = Vec::new();
    for node in &others {
        watchers.push(follow(cluster.url(*node)).await);
        assert_eq!(*watchers[watchers.len() - 1].borrow(), json!({ "soup": 1 }));
    }
    vote_at(&cluster, owner, "bob", "soup").await;
    for watcher in &mut watchers {
        shows(watcher, &json!({ "soup": 2 })).await;
    }

    cluster.kill9(owner).await.unwrap();
    vote_at(&cluster, others[0], "eve", "cake").await;
    for watcher in &mut watchers {
        shows(watcher, &json!({ "soup": 2, "cake": 1 })).await;
    }
    cluster.start_node(owner).await.unwrap();

    let folder = Scratch::new().unwrap();
    let poll = std::fs::read_to_string("../examples/apps/poll.ts").unwrap();
    let newer = poll.replace("return counts;", "return { counts };");
    std::fs::write(folder.path().join("poll.ts"), newer).unwrap();
    let path = folder.path().to_str().unwrap();
    let (code, said) = cluster.roomkeeper(&["app", "deploy", path]).await.unwrap();
    assert_eq!(code, 0, "{said}");
    let expected = json!({ "counts": { "soup": 2, "cake": 1 } });
    for watcher in &mut watchers {
        shows(watcher, &expected).await;
    }
    for node in 0..3 {
        let http = Http::new(cluster.url(node)).unwrap();
        let (path, begun) = (format!("/v1/rooms/{ROOM}/views/result?route=proxy"), Instant::now());
        // The room may be moving back to the restarted node.
        let mut answer = http.get(&path).await.unwrap();
        while answer.status == 503 && begun.elapsed() < LIMIT {
            answer = http.get(&path).await.unwrap();
        }
        assert_eq!(answer.body, json!({ "value": expected }), "node {node}");
    }
}
