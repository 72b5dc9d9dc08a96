//! Only a grant with `presence` shows a room's members.

use serde_json::{Value, json};

use super::{QUIET, create_team, grant, rest};
use crate::common::{Client, Way, two_nodes};

async fn presence_pushes(client: &mut Client) -> Vec<Value> {
    let mut pushes = Vec::new();
    while !client.is_quiet_for(QUIET).await {
        pushes.extend(client.push().await.unwrap().get("presence").cloned());
    }
    pushes
}

#[tokio::test(start_paused = true)]
async fn members_are_shown_only_while_the_grant_has_presence() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let mut ann = create_team(&owner).await;
        let only_subscribe = json!({ "room": "team", "user": "bob", "actions": ["subscribe"] });
        ann.ok("grant", only_subscribe.clone()).await;
        ann.ok("join", json!({ "room": "team" })).await;
        let (mut bob, ok) = way.join((&owner, &other), "team", "bob", json!({ "presence": true })).await;
        let shown = rest(&other, "bob").get("/v1/rooms/team").await.body;
        let listed = rest(&other, "bob").get("/v1/rooms").await.body["rooms"][0].take();
        for room in [ok, shown, listed] {
            assert!(room["room"] == "team" && room["members"].is_null(), "{room}");
        }
        assert!(presence_pushes(&mut bob).await.is_empty(), "{way:?}");

        grant(&mut ann, "bob").await;
        assert_eq!(presence_pushes(&mut bob).await[0]["members"][0]["user"], "ann", "{way:?}");

        ann.ok("grant", only_subscribe).await;
        ann.ok("leave", json!({ "room": "team" })).await;
        assert!(presence_pushes(&mut bob).await.is_empty(), "{way:?}");
        ann.ok("signal", json!({ "room": "team", "data": 1 })).await;
        assert_eq!(bob.push().await.unwrap()["signal"]["data"], 1, "{way:?}");
    })
    .await;
}
