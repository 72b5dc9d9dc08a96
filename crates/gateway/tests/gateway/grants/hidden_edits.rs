//! An edit is hidden from readers whose grant hides its message.

use serde_json::{Value, json};

use super::{QUIET, column, rest, socket};
use crate::common::{Client, Served, Way, two_nodes, uuid};

/// Ann in `team`, which has a secret at offset 1, Bob's grant at 2, and a greeting at 3.
struct Author {
    socket: Client,
    secret: String,
    greeting: String,
}

impl Author {
    async fn new(node: &Served, options: Value) -> Self {
        let mut socket = socket(node, "ann").await;
        let [secret, greeting] = [uuid(), uuid()];
        socket.ok("create", json!({ "room": "team", "options": options })).await;
        socket.ok("publish", json!({ "room": "team", "messages": [{ "id": secret, "data": 1 }] })).await;
        socket.ok("grant", json!({ "room": "team", "user": "bob", "since": "now" })).await;
        socket.ok("publish", json!({ "room": "team", "messages": [{ "id": greeting, "data": 2 }] })).await;
        Self { socket, secret, greeting }
    }

    async fn edit_both(&mut self) {
        let secret = json!({ "id": uuid(), "ref": self.secret, "data": "secret" });
        let greeting = json!({ "id": uuid(), "ref": self.greeting, "data": "hello" });
        self.socket.ok("edit", json!({ "room": "team", "messages": [secret, greeting] })).await;
    }
}

async fn next_contents(client: &mut Client) -> Value {
    column(&client.messages(2).await, "content")
}

#[tokio::test(start_paused = true)]
async fn edit_of_a_hidden_message_has_no_content_until_the_grant_shows_the_past() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let mut ann = Author::new(&owner, json!({ "access": "granted" })).await;
        let (mut founder, _) = way.join((&owner, &other), "team", "ann", json!({})).await;
        let (mut bob, _) = way.join((&owner, &other), "team", "bob", json!({})).await;
        ann.edit_both().await;
        assert_eq!(next_contents(&mut bob).await, json!([null, "hello"]), "{way:?}");
        assert_eq!(next_contents(&mut founder).await, json!(["secret", "hello"]), "{way:?}");

        ann.socket.ok("grant", json!({ "room": "team", "user": "bob", "since": "beginning" })).await;
        assert_eq!(bob.offsets(1).await, [6]);
        ann.edit_both().await;
        assert_eq!(next_contents(&mut bob).await, json!(["secret", "hello"]), "{way:?}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn stored_edit_stays_hidden_whether_or_not_its_message_is_trimmed() {
    Way::each(async |way| {
        for (retained, first) in [(100, 2), (3, 4)] {
            let (_cluster, owner, other) = two_nodes().await;
            let mut ann =
                Author::new(&owner, json!({ "access": "granted", "retain_messages": retained })).await;
            ann.edit_both().await;
            ann.socket.publish(Some("team"), json!(3)).await;
            let mut bob = way.open(&owner, &other, "team", "bob").await;
            for isolation in ["committed", "uncommitted"] {
                let edits = json!({ "room": "team", "from": { "range": [4, 5] }, "isolation": isolation });
                assert_eq!(bob.ok("join", edits.clone()).await["first"], first);
                assert_eq!(next_contents(&mut bob).await, json!([null, "hello"]), "{way:?} {retained}");
                let page = bob.ok("history", edits).await;
                assert_eq!(column(page["items"].as_array().unwrap(), "content"), json!([null, "hello"]));
            }
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn heartbeats_resend_no_hidden_edit() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        Author::new(&owner, json!({ "access": "granted" })).await.edit_both().await;
        let mut bob = way.open(&owner, &other, "team", "bob").await;
        bob.ok("hello", json!({ "user": "bob", "session": "0123" })).await;
        bob.ok("join", json!({ "room": "team" })).await;
        let mut resent = String::new();
        for _ in 0..2 {
            bob.ok("heartbeat", json!({ "rooms": { "team": { "upto": 0 } } })).await;
            while !bob.is_quiet_for(QUIET).await {
                resent += &bob.push().await.unwrap().to_string();
            }
        }
        assert!(resent.contains("hello") && !resent.contains("secret"), "{way:?}: {resent}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn lists_and_proofs_show_no_hidden_edit() {
    let (cluster, owner, other) = two_nodes().await;
    cluster.enable_proofs();
    Author::new(&owner, json!({ "access": "granted", "proofs": true })).await.edit_both().await;
    for node in [&owner, &other] {
        for path in ["?page=10", "?last=true", "/team/messages", "/team/proofs"] {
            let body = rest(node, "bob").get(&format!("/v1/rooms{path}")).await.body.to_string();
            assert!(body.contains("hello") && !body.contains("secret"), "{path}: {body}");
        }
    }
}
