//! Uploads and downloads need a token, and a link ends with the token that asked for it.

use std::time::Duration;

use futures::TryStreamExt;
use roomkeeper_auth::{Identity, Subject, TokenRef};
use roomkeeper_client_node::{Credential, Download};
use roomkeeper_protocol::ErrorCode;
use roomkeeper_types::Timestamp;
use serde_json::json;

use super::{bearer, master, nodes, now, open, scope, token, token_until};
use crate::common::uuid;
use crate::files::{User, assert_refused, content, link};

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

#[tokio::test(start_paused = true)]
async fn running_download_outlasts_the_expiry_of_its_token_but_not_a_revocation() {
    const SIZE: u64 = (2 << 20) + 1;
    let (cluster, owner, other) = nodes().await;
    let id =
        User::with(&owner.url, "authorization", &bearer(&master("ann"))).send(&content(SIZE as usize)).await;
    let expires = now() + 60;
    let bob = token_until("bob", scope("team", &["history"]), expires);
    let links =
        super::rest(&other, Some(&bob)).post("/v1/rooms/team/links", json!({ "files": [id] })).await.body;
    let ticket = link(&links, &id).split_once("ticket=").unwrap().1.to_owned();
    let identity = Identity::at_its_word("bob".parse().unwrap())
        .until(Timestamp(expires * 1_000))
        .with_token(TokenRef::default());
    let credentials = || {
        [Credential::Ticket(ticket.clone()), Credential::Client { identity: identity.clone(), life: None }]
    };
    let begin = |credential| {
        Download::open(other.rooms.clone(), "team".parse().unwrap(), id.parse().unwrap(), credential)
    };
    let mut downloads = Vec::new();
    for credential in credentials() {
        downloads.push(begin(credential).await.unwrap().read(0..SIZE).await.unwrap());
    }

    tokio::time::sleep(Duration::from_secs(61)).await;
    for credential in credentials() {
        assert_eq!(begin(credential).await.err().unwrap().code, ErrorCode::Unauthorized);
    }
    for pieces in &mut downloads {
        for _ in 0..2 {
            assert_eq!(pieces.try_next().await.unwrap().unwrap().len(), 1 << 20);
        }
    }
    cluster.revoke(Subject::User("bob".into()), None);
    for pieces in &mut downloads {
        assert_eq!(pieces.try_next().await.unwrap_err().code, ErrorCode::Unauthorized);
    }
}
