//! Tokens that are revoked while their clients use them.

use std::time::Duration;

use futures::StreamExt;
use http::Method;
use roomkeeper_auth::{SigningKey, Subject};
use roomkeeper_host::config::GatewayConfig;
use roomkeeper_types::Timestamp;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use tokio_tungstenite::tungstenite::Message;

use super::life::connected;
use super::{KEY, nodes, nodes_with, now, open, rest, scope};
use crate::common::{Fallback, config};

/// Long before any of these tokens expires. Real nodes are measured elsewhere.
const SOON: Duration = Duration::from_secs(5);

/// A token of this user with this id, issued at this second.
fn token(user: &str, id: &str, issued: u64) -> String {
    let scopes = scope("*", &["publish", "subscribe", "create"]);
    let claims = json!({ "sub": user, "exp": now() + 600, "iat": issued, "jti": id, "scopes": scopes });
    let claims = serde_json::from_value(claims).unwrap();
    SigningKey::read(KEY).unwrap().sign(&"k".parse().unwrap(), &claims).unwrap()
}

#[tokio::test(start_paused = true)]
async fn revoked_token_closes_sockets_of_every_kind_and_is_refused_everywhere() {
    let subjects = [Subject::User("ann".into()), Subject::Id("a1".into()), Subject::Key("k".into())];
    for subject in subjects {
        let (cluster, owner, other) = nodes().await;
        let ann = token("ann", "a1", now());
        let clients = connected(&owner, &other, &ann).await;
        cluster.revoke(subject.clone(), None);
        cluster.append(cluster.shard_of("chat"), "chat", json!("too late"));
        for client in clients {
            let (pushes, _, ended) = timeout(SOON, client.rest()).await.expect("closed in time");
            assert_eq!(ended.0, Some(4500), "{subject}");
            assert!(!Value::from(pushes).to_string().contains("too late"), "{subject}");
        }
        for node in [&owner, &other] {
            for path in ["/v1/cluster", "/v1/rooms/chat/messages?route=proxy", "/v1/rooms"] {
                let refused = rest(node, Some(&ann)).get(path).await;
                assert_eq!((refused.status.as_u16(), refused.code()), (401, "unauthorized"), "{path}");
                assert_eq!(refused.body["error"]["cause"], "token_revoked", "{path}");
                // Released SDKs know it by these words.
                assert!(
                    refused.body["error"]["message"].as_str().unwrap().contains("it was revoked"),
                    "{path}"
                );
            }
            let mut socket = node.client("/v1/ws").await;
            assert_eq!(socket.code("hello", json!({ "token": ann })).await, "unauthorized");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn close_names_the_cause_behind_the_words_that_released_sdks_match() {
    let (cluster, owner, _) = nodes().await;
    let mut client = open(&owner, "/v1/ws", &token("ann", "a1", now())).await;
    cluster.revoke(Subject::User("ann".into()), None);
    let Some(Ok(Message::Close(Some(close)))) = client.socket.next().await else { panic!("it is closed") };
    assert_eq!(close.reason, "the token was revoked: get a new one [token_revoked]");
}

#[tokio::test(start_paused = true)]
async fn token_issued_later_goes_on_and_so_do_other_users_and_tokens() {
    let (cluster, owner, other) = nodes().await;
    let (old, new) = (token("ann", "a1", now() - 60), token("ann", "a2", now()));
    let mut renewed = open(&other, "/v1/ws", &old).await;
    renewed.publish(Some("chat"), json!(1)).await;
    renewed.ok("hello", json!({ "token": new })).await;
    let mut others = connected(&owner, &other, &token("bob", "b1", now() - 60)).await;
    others.extend(connected(&owner, &other, &new).await);
    others.push(renewed);
    let left = open(&other, "/v1/ws", &old).await;

    cluster.revoke(Subject::User("ann".into()), Some(Timestamp((now() - 30) * 1_000)));
    let (_, _, ended) = timeout(SOON, left.rest()).await.expect("closed in time");
    assert_eq!(ended.0, Some(4500));
    for client in &mut others {
        client.publish(Some("chat"), json!("still here")).await;
    }
    assert_eq!(rest(&owner, Some(&old)).get("/v1/cluster").await.status, 401);
    assert_eq!(rest(&owner, Some(&new)).get("/v1/cluster").await.status, 200);
}

#[tokio::test(start_paused = true)]
async fn session_that_a_revoked_user_began_is_over_and_its_token_begins_no_other_in_that_name() {
    let (cluster, owner, other) = nodes().await;
    cluster.deploy("shop", include_str!("../../../../../examples/apps/shop.ts"));
    let login = json!({ "type": "login", "user": "ann" });
    let ann = token("ann", "a1", now());
    let begun = rest(&other, Some(&ann)).post("/v1/sessions/shop", login.clone()).await;
    let session = begun.body["token"].as_str().unwrap().to_owned();
    let room = begun.body["room"].as_str().unwrap();
    let mut page = other.client("/v1/ws").await;
    assert_eq!(page.ok("hello", json!({ "token": session })).await["user"], "ann");
    page.ok("join", json!({ "room": room })).await;

    cluster.revoke(Subject::User("ann".into()), None);
    let (_, _, ended) = timeout(SOON, page.rest()).await.expect("closed in time");
    assert_eq!(ended.0, Some(4500));
    let used = rest(&owner, Some(&session)).post("/v1/session", login.clone()).await;
    assert_eq!(used.code(), "forbidden", "{}", used.body);
    let again = rest(&owner, Some(&session)).post("/v1/sessions/shop", login).await;
    let mut page = owner.client("/v1/ws").await;
    let hello = page.ok("hello", json!({ "token": again.body["token"] })).await;
    assert!(hello["user"].as_str().unwrap().starts_with("visitor-"), "{hello}");
}

#[tokio::test(start_paused = true)]
async fn key_of_a_revoked_tokens_connection_uses_up_no_connection_of_its_user() {
    let config = GatewayConfig { max_connections_per_user: Some(3), ..config() };
    let (cluster, owner, other) = nodes_with(config, SOON).await;
    let hello = json!({ "token": token("ann", "lost", now()) });
    let Fallback { key, .. } = Fallback::open(&owner, &owner, hello, true).await;
    cluster.revoke(Subject::Id("lost".into()), None);

    for node in [&owner, &other] {
        // Each client keeps its network connection open.
        let holders: Vec<_> = (0..4).map(|_| node.rest().with("roomkeeper-connection", &key)).collect();
        for holder in &holders {
            assert_eq!(holder.delete("/v1/connection").await.status, 204);
            assert_eq!(holder.send(Method::POST, "/v1/connection/send?seq=1", "").await.code(), "gone");
        }
        assert_eq!(rest(node, Some(&token("ann", "new", now()))).get("/v1/rooms").await.status, 200);
    }
}

#[tokio::test(start_paused = true)]
async fn revoked_token_keeps_no_http_connection_of_its_user_alive() {
    let keep_alive = Duration::from_secs(2);
    let config = GatewayConfig { max_connections_per_user: Some(1), keep_alive, ..config() };
    let (cluster, owner, _other) = nodes_with(config, SOON).await;
    let thief = rest(&owner, Some(&token("ann", "lost", now())));
    let ann = rest(&owner, Some(&token("ann", "new", now())));
    for _ in 0..6 {
        let answer = thief.get("/v1/rooms").await;
        assert_eq!((answer.status.as_u16(), answer.header("connection")), (200, ""));
        sleep(keep_alive / 4).await;
    }
    assert_eq!(ann.get("/v1/rooms").await.status, 429);

    cluster.revoke(Subject::Id("lost".into()), None);
    for _ in 0..6 {
        assert_eq!(thief.get("/v1/rooms").await.status, 401);
        sleep(keep_alive / 4).await;
    }
    assert_eq!(ann.get("/v1/rooms").await.status, 200);
}
