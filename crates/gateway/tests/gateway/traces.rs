//! Traces of publishes. The stages in a shard's log are tested with its batcher.

use std::num::NonZeroU32;

use serde_json::json;

use crate::common::*;

#[tokio::test(start_paused = true)]
async fn relayed_publish_is_traced_at_both_nodes_below_the_callers_span() {
    let (_cluster, owner, other) = two_nodes().await;
    let [mut at_owner, mut at_other] =
        [&owner, &other].map(|node| node.rooms.tracer().enable(NonZeroU32::MIN));
    let parent = "00-000000000000000000000000000000ab-00000000000000cd-01";
    let body = json!({ "messages": [{ "id": uuid(), "data": 1 }] });
    other.rest().with("traceparent", parent).post("/v1/rooms/a/messages?route=proxy", body).await;
    let (served, relayed) = (at_owner.recv().await.unwrap(), at_other.recv().await.unwrap());
    assert_eq!([&served, &relayed].map(|trace| trace.parent.unwrap().span_id), [0xcd; 2]);
    assert_eq!((served.stages[0].0, &served.error), ("route", &None));
    let room = ("roomkeeper.room", "a".to_owned());
    assert_eq!(relayed.attributes, [room.clone(), ("roomkeeper.owner", owner.id().to_string())]);

    let refused = json!({ "room": "a", "messages": [{ "id": uuid(), "data": 1 }], "expect": 9 });
    let code = owner.client("/v1/ws").await.code("publish", refused).await;
    let traced = at_owner.recv().await.unwrap();
    assert_eq!((traced.parent, traced.stages[0].0, traced.error), (None, "route", Some(code)));
    assert_eq!(traced.attributes, [room]);
}
