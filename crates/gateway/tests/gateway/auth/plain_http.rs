//! Tickets, and the tokens of connections over plain HTTP.

use http::Method;
use roomkeeper_auth::Subject;
use serde_json::json;

use super::{master, nodes, now, rest, scope, token, token_until};
use crate::common::{Events, Fallback, Served};

async fn ticket(node: &Served, token: &str) -> String {
    let answer = rest(node, Some(token)).post("/v1/rooms/a/tickets", json!({})).await;
    assert!(answer.body["expires"].as_u64().unwrap() <= (now() + 3_601) * 1_000);
    answer.body["ticket"].as_str().unwrap().to_owned()
}

#[tokio::test(start_paused = true)]
async fn ticket_opens_only_the_events_of_its_room() {
    let (_cluster, owner, other) = nodes().await;
    let ticket = ticket(&owner, &master("ann")).await;
    Events::open(other.rest(), &format!("/v1/rooms/a/events?ticket={ticket}")).await.expect("ready").await;
    for path in [
        format!("~ann:b/events?ticket={ticket}"),
        format!("a/events?ticket={ticket}A"),
        "a/events".to_owned(),
    ] {
        assert_eq!(other.rest().get(&format!("/v1/rooms/{path}")).await.status, 401, "{path}");
    }
    for disguised in [&ticket, &ticket.replacen("rkt_", "rks_", 1)] {
        assert_eq!(rest(&owner, Some(disguised)).get("/v1/rooms/a/messages").await.status, 401);
    }
    let writer = token("bob", scope("*", &["publish"]));
    assert_eq!(rest(&owner, Some(&writer)).post("/v1/rooms/a/tickets", json!({})).await.status, 403);
}

#[tokio::test(start_paused = true)]
async fn ticket_and_connection_end_with_their_token() {
    for is_revoked in [false, true] {
        let (cluster, owner, other) = nodes().await;
        let lifetime = if is_revoked { 90_000 } else { 2 };
        let token = token_until("ann", scope("*", &["subscribe", "create"]), now() + lifetime);
        let path = format!("/v1/rooms/a/events?ticket={}", ticket(&owner, &token).await);
        let mut events = Events::open(other.rest(), &path).await;
        events.expect("ready").await;
        let mut client = Fallback::open(&other, &owner, json!({ "token": token }), false).await;
        client.call("join", json!({ "room": "a" })).await.unwrap();
        if is_revoked {
            cluster.revoke(Subject::Key("k".into()), None);
        }
        assert_eq!(events.failure().await, "unauthorized");
        assert_eq!(other.rest().get(&path).await.status, 401);
        assert_eq!(client.events.expect("close").await.data["code"], 4500);
    }
}

#[tokio::test(start_paused = true)]
async fn hello_without_a_token_gets_no_key() {
    let (_cluster, owner, _) = nodes().await;
    let mut events =
        Events::of(owner.rest().begin(Method::POST, "/v1/connection", r#"{"id":1,"hello":{}}"#).await);
    assert_eq!(events.expect("").await.data["error"]["code"], "unauthorized");
    assert_eq!(events.expect("close").await.data["code"], 4500);
}
