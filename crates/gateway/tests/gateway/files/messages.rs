//! The descriptions of files in messages, on each way to a client.

use serde_json::json;

use super::{User, assert_refused, photo};
use crate::common::{Fallback, Way, one_node, two_nodes, uuid};

#[tokio::test(start_paused = true)]
async fn every_socket_gets_the_files() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let ann = User::named(&other.url, "ann");
        let id = ann.upload("x").await;
        let files = json!([photo(&id, 1)]);
        let (mut client, _) = way.join((&owner, &other), "team", "bob", json!({})).await;
        let mut sender = way.open(&owner, &other, "team", "ann").await;
        sender
            .ok(
                "publish",
                json!({ "room": "team", "messages": [{ "id": uuid(), "data": {}, "files": files }] }),
            )
            .await;

        assert_eq!(client.messages(1).await[0]["files"], files, "{way:?}");
        let history = client.ok("history", json!({ "room": "team", "from": "beginning" })).await;
        assert_eq!(history["items"][0]["files"], files, "{way:?}");
        let summary = client.ok("watch", json!({ "room": "team", "view": "~cluster:summary" })).await;
        assert_eq!(summary["value"]["last"]["files"], files, "{way:?}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn fallback_and_plain_http_get_the_files() {
    let (_cluster, owner, other) = two_nodes().await;
    let ann = User::named(&other.url, "ann");
    let files = json!([photo(&ann.send("x").await, 1)]);
    let mut client = Fallback::open(&other, &owner, json!({}), false).await;
    assert_eq!(client.call("page", json!({ "room": "team" })).await.unwrap()["items"][0]["files"], files);
    assert_eq!(ann.rest().get(&ann.path("messages?route=proxy")).await.body["items"][0]["files"], files);
}

#[tokio::test(start_paused = true)]
async fn refused_attachment_names_its_message() {
    let (_cluster, node) = one_node().await;
    let ann = User::named(&node.url, "ann");
    let id = uuid();
    let message = uuid();
    let unknown = ann.attach(&message, photo(&id, 1)).await;
    assert_refused(&unknown, 404, "not_found");
    assert!(unknown.body["error"]["message"].as_str().unwrap().starts_with("no upload "), "{unknown:?}");
    ann.create(&id, 1).await;
    let incomplete = ann.attach(&message, photo(&id, 1)).await;
    assert_refused(&incomplete, 409, "conflict");
    assert_eq!(incomplete.body["error"]["items"][0]["id"], message);
}
