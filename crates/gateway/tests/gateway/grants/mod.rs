//! Rooms with the access `granted`, as clients see them. The crate `room` tests the rules of changing grants.

mod access;
mod hidden_edits;
mod lists;
mod many_summaries;
mod presence;
mod reading;
mod restores;
mod revocation;
mod since;
mod summaries;

use std::time::Duration;

use serde_json::{Value, json};

use crate::common::{Client, Rest, Served};

/// Longer than the pause between two presence pushes.
pub(crate) const QUIET: Duration = Duration::from_millis(500);

/// A multiplexed socket of this user.
async fn socket(node: &Served, user: &str) -> Client {
    node.client(&format!("/v1/ws?user={user}")).await
}

/// HTTP requests of this user. They come from a web page, so a node relays them to the owner.
pub(crate) fn rest(node: &Served, user: &str) -> Rest {
    node.rest().with("roomkeeper-user", user).with("origin", "http://localhost:5173")
}

/// Ann's socket, after she has created the granted room `team`.
async fn create_team(node: &Served) -> Client {
    let mut ann = socket(node, "ann").await;
    create(&mut ann, "team").await;
    ann
}

pub(crate) async fn create(client: &mut Client, room: &str) {
    client.ok("create", json!({ "room": room, "options": { "access": "granted" } })).await;
}

/// Gives a user the default actions in `team`, and returns the grant's offset.
pub(crate) async fn grant(manager: &mut Client, user: &str) -> u64 {
    manager.ok("grant", json!({ "room": "team", "user": user })).await["offset"].as_u64().unwrap()
}

pub(crate) async fn revoke(manager: &mut Client, user: &str) -> u64 {
    manager.ok("revoke", json!({ "room": "team", "user": user })).await["offset"].as_u64().unwrap()
}

/// The items that a client receives before `moved`, which must name no owner. Presence pushes are skipped.
pub(crate) async fn items_until_moved(client: &mut Client) -> Vec<Value> {
    let mut items = Vec::new();
    loop {
        let push = client.push().await.unwrap();
        if let Some(moved) = push.get("moved") {
            assert_eq!((&moved["room"], &moved["node"]), (&json!("team"), &Value::Null), "{push}");
            return items;
        }
        if push.get("presence").is_none() {
            items.extend(push["messages"]["items"].as_array().unwrap_or_else(|| panic!("{push}")).clone());
        }
    }
}

/// One field of each object.
fn column(objects: &[Value], field: &str) -> Value {
    objects.iter().map(|object| object[field].clone()).collect()
}

/// Released SDKs recognise a missing grant by the start of the message.
#[track_caller]
pub(crate) fn assert_no_grant(error: &Value, case: impl std::fmt::Debug) {
    let is_named = error["message"].as_str().is_some_and(|message| message.starts_with("no grant"));
    assert!(error["code"] == "forbidden" && error["cause"] == "no_grant" && is_named, "{case:?}: {error}");
}
