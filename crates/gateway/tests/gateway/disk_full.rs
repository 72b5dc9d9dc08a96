//! What clients hear when the disk of their room's owner is full.

use serde_json::{Value, json};

use crate::common::{Log, Way, two_nodes, uuid};

fn publish() -> Value {
    json!({ "room": "a", "messages": [{ "id": uuid(), "data": 1 }] })
}

fn assert_disk_full(reply: &Value) {
    assert_eq!(reply["error"]["code"], "unavailable", "{reply}");
    assert!(reply["error"]["message"].as_str().unwrap().starts_with("the disk is full"), "{reply}");
}

#[tokio::test(start_paused = true)]
async fn every_publish_in_flight_names_the_full_disk_and_succeeds_later() {
    Way::each(async |way| {
        let (cluster, owner, other) = two_nodes().await;
        let shard = cluster.shard_of("a");
        let (mut socket, _) = way.join((&owner, &other), "a", "ann", json!({})).await;
        let before = cluster.submissions(shard);
        cluster.set_log(shard, Log::Stalls);
        let publishes = [publish(), publish()];
        for publish in &publishes {
            socket.send("publish", publish.clone()).await;
        }
        cluster.submitted(shard, before + 2).await;
        cluster.set_log(shard, Log::DiskFull);
        for _ in &publishes {
            assert_disk_full(&socket.reply().await);
        }
        assert_eq!(cluster.submissions(shard), before + 2, "{way:?}: no node resends them");

        cluster.set_log(shard, Log::Works);
        if matches!(way, Way::Room | Way::ProxiedRoom) {
            let (pushes, _, ended) = socket.rest().await;
            assert!(pushes.iter().all(|push| push.get("moved").is_none()), "{pushes:?}");
            assert_eq!(ended.0, Some(4300));
            socket = way.open(&owner, &other, "a", "ann").await;
        } else {
            assert_eq!(socket.code("publish", publish()).await, "unavailable", "nothing overtakes them");
        }
        socket.ok("join", json!({ "room": "a" })).await;
        for (offset, publish) in (1..).zip(publishes) {
            assert_eq!(socket.ok("publish", publish).await["offsets"], json!([offset]), "{way:?}");
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn http_names_the_full_disk_at_any_node() {
    let (cluster, owner, other) = two_nodes().await;
    cluster.set_log(cluster.shard_of("a"), Log::DiskFull);
    for node in [&owner, &other] {
        let body = json!({ "messages": [{ "id": uuid(), "data": 1 }] });
        assert_disk_full(&node.rest().post("/v1/rooms/a/messages?route=proxy", body).await.body);
    }
}
