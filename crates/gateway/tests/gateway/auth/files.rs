//! Uploads and downloads need a token, and a link ends with the token that asked for it.

use roomkeeper_auth::Subject;
use serde_json::json;

use super::{bearer, master, nodes, now, open, scope, token, token_until};
use crate::common::uuid;
use crate::files::{User, assert_refused, link};

#[tokio::test(start_paused = true)]
async fn token_needs_publish_to_upload_and_history_or_subscribe_to_download() {
    let (_cluster, _owner, other) = nodes().await;
    let holder = |token: &str| User::with(&other.url, "authorization", &bearer(token));
    let id = holder(&master("ann")).send("x1").await;
    for (action, uploads, downloads) in
        [("publish", 201, 403), ("history", 403, 200), ("subscribe", 403, 200)]
    {
        let bob = holder(&token("bob", scope("team", &[action])));
        assert_eq!(bob.create(&uuid(), 1).await.status.as_u16(), uploads, "{action}");
        assert_eq!(bob.download(&id).await.status.as_u16(), downloads, "{action}");
    }
    let nobody = User::named(&other.url, "ann");
    assert_refused(&nobody.create(&uuid(), 1).await, 401, "unauthorized");
    assert_refused(&nobody.download(&id).await, 401, "unauthorized");
}

#[tokio::test(start_paused = true)]
async fn link_from_any_node_ends_with_its_token() {
    let (cluster, owner, other) = nodes().await;
    let id = User::with(&owner.url, "authorization", &bearer(&master("ann"))).send("x1").await;
    let expires = now() + 60;
    let bob = token_until("bob", scope("team", &["history"]), expires);
    let asked = json!({ "room": "team", "files": [id] });
    let mut replies = Vec::new();
    for node in [&owner, &other] {
        replies.push(open(node, "/v1/ws", &bob).await.ok("links", asked.clone()).await);
        replies.push(super::rest(node, Some(&bob)).post("/v1/rooms/team/links", asked.clone()).await.body);
    }
    assert!(replies.iter().all(|reply| *reply == replies[0]), "{replies:?}");
    assert_eq!(replies[0]["expires"], expires * 1_000);
    let path = link(&replies[0], &id);
    assert_eq!(other.rest().get(&path).await.body, "x1");
    cluster.revoke(Subject::Key("k".into()), None);
    assert_refused(&other.rest().get(&path).await, 401, "unauthorized");
}
