//! A user lists the rooms where it has a grant, and hears when they change.

use serde_json::{Value, json};

use super::{QUIET, column, create, create_team, grant, rest, revoke, socket};
use crate::common::{Client, two_nodes, uuid};

fn rooms(list: &Value, field: &str) -> Value {
    column(list["rooms"].as_array().unwrap_or_else(|| panic!("{list}")), field)
}

#[tokio::test(start_paused = true)]
async fn list_has_granted_rooms_with_unread_and_last_from_all_owners() {
    let (cluster, first, second) = two_nodes().await;
    let on_other_shard = |name: &String| cluster.shard_of(name) != cluster.shard_of("a");
    let far = &(0..).map(|n| format!("b{n}")).find(on_other_shard).unwrap();
    cluster.set_owner(cluster.shard_of(far), Some(second.id()));
    let mut ann = socket(&first, "ann").await;
    for room in ["a", far] {
        create(&mut ann, room).await;
        ann.ok("grant", json!({ "room": room, "user": "bob", "actions": ["subscribe"] })).await;
        let (id, reaction) = (uuid(), json!({ "id": uuid(), "data": "+1", "unread": false }));
        let messages = json!([{ "id": uuid(), "data": "first" }, { "id": id, "data": "secnd" }, reaction]);
        ann.ok("publish", json!({ "room": room, "messages": messages })).await;
        ann.ok("edit", json!({ "room": room, "messages": [{ "id": uuid(), "ref": id, "data": "second" }] }))
            .await;
    }
    create(&mut ann, "hidden").await;
    ann.publish(Some("lobby"), json!("open")).await;
    socket(&first, "bob").await.ok("commit", json!({ "room": far, "consumer": "a&b", "offset": 2 })).await;

    for node in [&first, &second] {
        let query = json!({ "granted": true, "consumer": "a&b", "last": true });
        let list = Client::open_proto(&node.url, "/v1/ws?user=bob").await.ok("rooms", query).await;
        assert_eq!(rooms(&list, "room"), json!(["a", far]));
        assert_eq!(rooms(&list, "owner"), json!([1, 2]));
        assert_eq!(rooms(&list, "actions"), json!([["subscribe"], ["subscribe"]]));
        assert_eq!(rooms(&list, "unread"), json!([2, 1]));
        for last in rooms(&list, "last").as_array().unwrap() {
            assert_eq!((&last["offset"], &last["data"]), (&json!(3), &json!("second")));
        }
        let bob = rest(node, "bob");
        assert_eq!(bob.get("/v1/rooms?granted=true&consumer=a%26b&last=true").await.body, list);

        let page = bob.get("/v1/rooms?granted=true&limit=1").await.body;
        assert_eq!((rooms(&page, "room"), &page["next"]), (json!(["a"]), &json!("a")));
        assert_eq!(rooms(&bob.get("/v1/rooms?granted=true&after=a").await.body, "room"), json!([far]));
        let names = rooms(&bob.get("/v1/rooms").await.body, "room");
        assert_eq!(names, json!(["a", far, "lobby"]), "a plain list hides rooms without a grant");
        assert_eq!(bob.get("/v1/rooms?granted=yes").await.code(), "bad_request");
    }
}

#[tokio::test(start_paused = true)]
async fn user_gets_one_notice_for_each_grant_gained_or_lost() {
    let (cluster, owner, other) = two_nodes().await;
    let mut bob = socket(&other, "bob").await;
    bob.ok("join", json!({ "room": "~bob:grants" })).await;
    let mut expect = async |kind: &str, listed: Value| {
        let notice = bob.messages(1).await.remove(0);
        assert_eq!(
            (&notice["data"], &notice["via"]),
            (&json!({ "type": kind, "room": "team" }), &json!("room"))
        );
        assert_eq!(rooms(&bob.ok("rooms", json!({ "granted": true })).await, "room"), listed);
        assert!(bob.is_quiet_for(QUIET).await);
    };

    let mut ann = create_team(&owner).await;
    grant(&mut ann, "bob").await;
    ann.ok("grant", json!({ "room": "team", "user": "bob", "actions": ["history"] })).await;
    expect("granted", json!(["team"])).await;
    revoke(&mut ann, "bob").await;
    expect("revoked", json!([])).await;
    grant(&mut ann, "bob").await;
    expect("granted", json!(["team"])).await;
    ann.ok("delete", json!({ "room": "team" })).await;
    cluster.sweep(cluster.shard_of("team"));
    expect("revoked", json!([])).await;
}

#[tokio::test(start_paused = true)]
async fn notices_reach_a_creator_on_another_node_and_create_no_room() {
    let (cluster, owner, other) = two_nodes().await;
    let on_other_shard = |name: &String| cluster.shard_of(name) != cluster.shard_of("~ann:grants");
    let room = &(0..).map(|n| format!("team{n}")).find(on_other_shard).unwrap();
    cluster.set_owner(cluster.shard_of(room), Some(other.id()));
    let mut ann = socket(&owner, "ann").await;
    ann.ok("join", json!({ "room": "~ann:grants" })).await;
    create(&mut ann, room).await;
    assert_eq!(ann.messages(1).await[0]["data"], json!({ "type": "granted", "room": room }));
    assert_eq!(
        rest(&owner, "ann").get("/v1/rooms/~ann:grants").await.body["options"]["retain_messages"],
        100
    );

    ann.ok("grant", json!({ "room": room, "user": "nobody" })).await;
    assert!(ann.is_quiet_for(QUIET).await);
    assert_eq!(rest(&owner, "nobody").get("/v1/rooms/~nobody:grants").await.code(), "not_found");
}
