//! Quotas: a user who has as much as one may have is told so, by every way, and the others are not.

use roomkeeper_room::Quotas;
use serde_json::{Value, json};

use crate::common::{Client, Way, two_nodes, uuid};

async fn refusal(client: &mut Client, command: &str, fields: Value) -> String {
    let error = client.call(command, fields).await.unwrap_err();
    assert_eq!((&error["code"], &error["retry"]), (&json!("rate_limited"), &json!(true)), "{error}");
    error["message"].as_str().unwrap().to_owned()
}

fn hold() -> Value {
    json!({ "room": "a", "hold_ms": 60_000, "messages": [{ "id": uuid(), "data": 1 }] })
}

#[tokio::test(start_paused = true)]
async fn user_with_as_much_as_one_may_have_is_rate_limited_and_counted() {
    for way in Way::ALL {
        let (cluster, owner, other) = two_nodes().await;
        let quotas = Quotas { cursors_per_user: 1, holds_per_user: 1, ..Quotas::NONE };
        cluster.set_quotas(quotas);
        let mut ann = way.open(&owner, &other, "a", "ann").await;
        ann.publish(Some("a"), json!(1)).await;
        let commit = |consumer: &str| json!({ "room": "a", "consumer": consumer, "offset": 1 });
        ann.ok("commit", commit("phone")).await;
        let text = refusal(&mut ann, "commit", commit("laptop")).await;
        assert!(text.contains("ann has 1 cursors") && text.contains("quotas.cursors_per_user"), "{text}");
        ann.ok("publish", hold()).await;
        let text = refusal(&mut ann, "publish", hold()).await;
        assert!(text.contains("ann has 1 open holds"), "{text}");
        let mut bob = way.open(&owner, &other, "a", "bob").await;
        bob.ok("commit", commit("laptop")).await;
        bob.ok("publish", hold()).await;
        let scrape = owner.scrape();
        for limit in ["user_cursors", "user_holds"] {
            assert_eq!(scrape.value(&format!("limited_total{{limit=\"{limit}\"}}")), 1.0, "{way:?} {limit}");
        }
    }
}

/// However a room comes to be.
#[tokio::test(start_paused = true)]
async fn user_with_as_many_rooms_as_one_may_have_makes_no_further_one() {
    let (cluster, owner, _other) = two_nodes().await;
    cluster.set_quotas(Quotas { rooms_per_user: 1, ..Quotas::NONE });
    let mut ann = owner.client("/v1/ws").await;
    ann.ok("hello", json!({ "user": "ann" })).await;
    // One of each shard.
    let mut made = 0;
    for n in 0..20 {
        made += u32::from(ann.call("create", json!({ "room": format!("room{n}") })).await.is_ok());
    }
    assert_eq!(made, 4);
    let publish = json!({ "room": "b", "messages": [{ "id": uuid(), "data": 1 }] });
    for (command, fields) in
        [("join", json!({ "room": "a" })), ("create", json!({ "room": "c" })), ("publish", publish)]
    {
        let text = refusal(&mut ann, command, fields).await;
        assert!(text.contains("ann has created 1 rooms of this shard"), "{text}");
    }
    let answer = owner.rest().with("roomkeeper-user", "ann").put("/v1/rooms/d").await;
    assert_eq!((answer.status.as_u16(), answer.code()), (429, "rate_limited"));
    assert_eq!(owner.rest().with("roomkeeper-user", "bob").put("/v1/rooms/d").await.status, 201);
}
