//! Listeners in a room that is deleted: they hear of it at once, whether the room is made again or not.

use std::time::Duration;

use serde_json::{Value, json};

use crate::common::{Way, two_nodes};

const QUIET: Duration = Duration::from_millis(80);

fn heartbeat() -> Value {
    json!({ "rooms": { "a": { "here": true, "seen": [] } } })
}

#[tokio::test(start_paused = true)]
async fn listener_in_a_room_that_is_deleted_is_told_behind_its_last_message() {
    let joins = [json!({}), json!({ "credit": 2 }), json!({ "isolation": "uncommitted" })];
    Way::each(async |way| {
        for (again, join) in
            [false, true].into_iter().flat_map(|again| joins.iter().map(move |join| (again, join)))
        {
            let (_cluster, owner, other) = two_nodes().await;
            let mut writer = owner.client("/v1/ws").await;
            let (mut socket, joined) = way.join((&owner, &other), "a", "ann", join.clone()).await;
            writer.publish(Some("a"), json!(1)).await;
            writer.publish(Some("a"), json!(2)).await;
            assert_eq!(socket.offsets(2).await, [1, 2], "{way:?} {join}");
            socket.ok("heartbeat", heartbeat()).await;

            writer.publish(Some("a"), json!(3)).await;
            writer.ok("delete", json!({ "room": "a" })).await;
            if again {
                writer.publish(Some("a"), json!("of another room")).await;
            }
            let mut told = socket.push().await.unwrap();
            if join["credit"].is_null() {
                assert_eq!(told["messages"]["items"][0]["offset"], 3, "{way:?} {join}: {told}");
                told = socket.push().await.unwrap();
            }
            let deleted = json!({ "deleted": { "room": "a", "life": joined["life"] } });
            assert_eq!(told, deleted, "{way:?} {join}");
            assert!(socket.is_quiet_for(QUIET).await, "{way:?} {join}");

            for _ in 0..2 {
                assert_eq!(socket.code("heartbeat", heartbeat()).await, "not_found", "{way:?} {join}");
            }
            // It may be in the room that has the name now.
            socket.ok("join", json!({ "room": "a", "from": "beginning" })).await;
            socket.ok("heartbeat", heartbeat()).await;
            let next = if again { 2 } else { 1 };
            assert_eq!(writer.publish(Some("a"), json!("now")).await, next);
            assert_eq!(socket.offsets(next as usize).await, (1..=next).collect::<Vec<_>>(), "{way:?} {join}");
            socket.ok("leave", json!({ "room": "a" })).await;
            socket.ok("heartbeat", heartbeat()).await;
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn heartbeat_without_a_number_is_answered_when_its_room_was_deleted() {
    let (_cluster, owner, _other) = two_nodes().await;
    let mut socket = owner.room("a").await;
    socket.ok("join", json!({})).await;
    socket.ok("delete", json!({})).await;
    assert_eq!(socket.push().await.unwrap()["deleted"]["room"], "a");
    socket.send_text(r#"{"amhere": true, "msgSeen": []}"#).await;
    let reply = socket.reply().await;
    assert_eq!((&reply["id"], &reply["error"]["code"]), (&json!(0), &json!("not_found")), "{reply}");
}
