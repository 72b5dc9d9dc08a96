//! The claim: **a token allows only what its scopes name**, at the room's owner and through every other node, with the key
//! that the nodes were configured with.

use std::time::{SystemTime, UNIX_EPOCH};

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::probe::{Http, Socket, socket_url};
use roomkeeper_auth::{Claims, SigningKey};
use roomkeeper_types::MessageId;
use serde_json::{Value, json};

const KEY: &str = "not a secret: a key of a test of what is not allowed";

/// A token that may publish to `mine.*` and read the history of `shared.*`.
fn token() -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let scopes = json!([
        { "rooms": "mine.*", "actions": ["publish", "create"] },
        { "rooms": "shared.*", "actions": ["history"] },
    ]);
    let claims: Claims =
        serde_json::from_value(json!({ "sub": "ann", "exp": now + 3_600, "scopes": scopes })).unwrap();
    SigningKey::read(KEY).unwrap().sign(&"k".parse().unwrap(), &claims).unwrap()
}

fn publish(room: &str) -> Value {
    json!({ "room": room, "messages": [{ "id": MessageId::generate().to_string(), "data": 1 }] })
}

fn path(room: &str) -> String {
    format!("/v1/rooms/{room}/messages?route=proxy")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_allows_only_its_scopes_at_every_node() {
    let settings = [("ROOMKEEPER_AUTH_KEYS", "k HS256 env:ACCESS_KEY"), ("ACCESS_KEY", KEY)];
    let cluster = Cluster::start_with_settings(Setup::plain(3), &settings).await.unwrap();
    let bearer = format!("Bearer {}", token());
    for url in cluster.urls() {
        let anonymous = Http::new(&url).unwrap();
        let refused = anonymous.post(&path("mine.a"), &publish("mine.a")).await.unwrap();
        assert_eq!((refused.status, refused.code()), (401, "unauthorized"), "{url}");

        let http = anonymous.with_text("authorization", &bearer);
        for (room, status) in [("mine.a", 200), ("shared.a", 403), ("theirs", 403)] {
            let answer = http.post(&path(room), &publish(room)).await.unwrap();
            assert_eq!(answer.status, status, "{url}, {room}: {answer:?}");
        }
        assert_eq!(http.get(&path("mine.a")).await.unwrap().status, 403, "{url}");

        let mut socket =
            Socket::open(&socket_url(&url, "/v1/ws"), &[("authorization", &bearer)]).await.unwrap();
        socket.ok("publish", publish("mine.a")).await.unwrap();
        for (command, fields) in [
            ("publish", publish("shared.a")),
            ("publish", publish("theirs")),
            ("join", json!({ "room": "mine.a" })),
            ("delete", json!({ "room": "mine.a" })),
        ] {
            let error = socket.call(command, fields.clone()).await.unwrap().unwrap_err();
            assert_eq!(error["code"], "forbidden", "{url}: {command} {fields}");
        }
    }
}
