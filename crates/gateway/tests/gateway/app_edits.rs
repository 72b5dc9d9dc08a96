//! Edits and redactions in rooms with an app, which decides about them.

use std::time::Duration;

use roomkeeper_host::config::{GatewayConfig, RateLimits};
use serde_json::{Value, json};

use crate::apps::{add, publish, with_sum};
use crate::common::{Client, Cluster, Log, Served, config, one_node, uuid};

/// Answers with what its handlers see.
const WIKI: &str = "
    import { app, refuse, send } from 'roomkeeper:app';
    export default app({
      on: { say: (_, { ref }) => ref },
      edit: ({ target, data }, { canManage }) => data === 'rude' ? refuse('be kind') : { target, data, canManage },
      redact({ target }) { send({ removed: target.id }); return 'ran'; },
    });";

const ROOM: &str = "wiki:a";

async fn with_wiki(source: &str) -> (Cluster, Served, Client) {
    let (cluster, node) = one_node().await;
    cluster.deploy("wiki", source);
    let client = node.client("/v1/ws?user=ann").await;
    (cluster, node, client)
}

fn say(id: &str) -> Value {
    json!({ "room": ROOM, "messages": [{ "id": id, "data": { "type": "say" } }] })
}

fn edit(target: &str, data: &str) -> Value {
    json!({ "room": ROOM, "messages": [{ "id": uuid(), "ref": target, "data": data }] })
}

fn redact(target: &str) -> Value {
    json!({ "room": ROOM, "messages": [{ "id": uuid(), "ref": target }] })
}

async fn items(node: &Served) -> Vec<Value> {
    node.rest().get("/v1/rooms/wiki:a/messages").await.body["items"].as_array().unwrap().clone()
}

#[tokio::test(start_paused = true)]
async fn app_decides_about_anybodys_message_and_the_log_about_targets_that_it_does_not_have() {
    let (_cluster, node, mut ann) = with_wiki(WIKI).await;
    let (mut bob, id) = (node.client("/v1/ws?user=bob").await, uuid());
    assert_eq!(bob.code("edit", edit(&id, "new")).await, "not_found");
    ann.ok("publish", say(&id)).await;

    let first = edit(&id, "new");
    let target = json!({ "id": id, "from": "ann", "via": "client", "data": { "type": "say" } });
    let seen = json!([{ "target": target, "data": "new", "canManage": false }]);
    assert_eq!(bob.ok("edit", first.clone()).await["answers"], seen);
    assert_eq!(bob.call("edit", edit(&id, "rude")).await.unwrap_err()["items"][0]["reason"], "be kind");
    let binary = json!({ "room": ROOM, "messages": [{ "id": uuid(), "ref": id, "data_b64": "AA==" }] });
    assert_eq!(bob.code("edit", binary).await, "invalid");
    assert_eq!(bob.code("edit", edit(&uuid(), "new")).await, "not_found");
    assert_eq!(bob.code("redact", redact(first["messages"][0]["id"].as_str().unwrap())).await, "bad_request");

    assert_eq!(bob.ok("redact", redact(&id)).await["answers"], json!(["ran"]));
    let items = items(&node).await;
    assert_eq!([&items[0]["redacted"], &items[1]["redacted"]], [true, true]);
    assert_eq!((&items[2]["kind"], &items[3]["data"]), (&json!("redaction"), &json!({ "removed": id })));
}

#[tokio::test(start_paused = true)]
async fn changes_that_arrive_with_their_target_see_it_as_the_one_before_left_it() {
    let (cluster, node, mut ann) = with_wiki(WIKI).await;
    // With a limit on work, the redactions would wait for each other.
    node.rooms.reconfigure(GatewayConfig { rates: RateLimits::NONE, ..config() });
    ann.ok("publish", say(&uuid())).await;
    let (shard, id) = (cluster.shard_of(ROOM), uuid());
    cluster.set_log(shard, Log::Stalls);
    // All but the first wait for one round.
    for (command, fields) in [
        ("publish", say(&uuid())),
        ("publish", say(&id)),
        ("edit", edit(&id, "new")),
        ("redact", redact(&id)),
        ("redact", redact(&id)),
        ("edit", edit(&id, "late")),
    ] {
        ann.send(command, fields).await;
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    cluster.set_log(shard, Log::Works);
    for offset in [2, 3, 4, 5, 7] {
        let reply = ann.reply().await;
        assert_eq!(reply["ok"]["offsets"], json!([offset]), "{reply}");
    }
    assert_eq!(ann.reply().await["error"]["code"], "gone");
    assert_eq!(items(&node).await.len(), 7, "the handler sends once");
}

#[tokio::test(start_paused = true)]
async fn private_inputs_keep_their_attributes_and_targets_have_no_data() {
    let (_cluster, node, mut ann) = with_wiki(&WIKI.replace("app({", "app({ inputs: 'private',")).await;
    let (id, mut reaction) = (uuid(), say(&uuid()));
    ann.ok("publish", say(&id)).await;
    (reaction["messages"][0]["ref"], reaction["messages"][0]["unread"]) = (json!(id), json!(false));
    assert_eq!(ann.ok("publish", reaction).await["answers"], json!([id]));
    let seen = ann.ok("edit", edit(&id, "new")).await["answers"][0].take();
    assert_eq!(seen["target"], json!({ "id": id, "from": "ann", "via": "client" }));

    let items = items(&node).await;
    assert_eq!((&items[1]["ref"], &items[1]["unread"]), (&json!(id), &json!(false)));
    assert_eq!((&items[2]["ref"], &items[2]["kind"]), (&json!(id), &json!("edit")));
    assert!(items[1]["data"].is_null() && items[2]["content"].is_null(), "{items:?}");
}

#[tokio::test(start_paused = true)]
async fn app_without_the_handler_refuses_and_names_it() {
    let (_cluster, _node, mut client) = with_sum().await;
    let event = publish("sum:a", &[add(1)]);
    client.ok("publish", event.clone()).await;
    let change = json!({ "id": uuid(), "ref": event["messages"][0]["id"], "data": add(2) });
    let error = client.call("edit", json!({ "room": "sum:a", "messages": [change] })).await.unwrap_err();
    assert_eq!(
        error["items"][0]["reason"],
        "the app cannot edit messages: it needs the handler app({ edit })"
    );
}
