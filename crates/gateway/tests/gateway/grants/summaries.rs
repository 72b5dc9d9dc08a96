//! A room's summary follows its log, and the user's cursor and grant.

use std::time::Duration;

use serde_json::{Value, json};

use super::{QUIET, assert_no_grant, column, create, create_team, grant, rest, revoke, socket};
use crate::common::{Client, Log, now, one_node_with, two_nodes, uuid};

fn summary(room: &str, args: Value) -> Value {
    json!({ "room": room, "view": "~cluster:summary", "args": args })
}

/// The last push before the socket falls silent.
async fn settled(client: &mut Client) -> Value {
    let mut push = client.push().await.unwrap();
    while !client.is_quiet_for(QUIET).await {
        push = client.push().await.unwrap();
    }
    push["view"].take()
}

async fn line(client: &mut Client) -> Value {
    let value = settled(client).await["value"].take();
    json!([value["unread"], value["last"]["data"]])
}

#[tokio::test(start_paused = true)]
async fn inbox_follows_messages_removals_other_devices_and_the_grant() {
    let (_cluster, first, second) = two_nodes().await;
    for node in [&first, &second] {
        let mut ann = create_team(&first).await;
        ann.publish(Some("team"), json!("before the grant")).await;
        let (mut desk, mut phone) = (socket(node, "bob").await, socket(&first, "bob").await);
        assert_no_grant(&desk.call("watch", summary("team", json!({}))).await.unwrap_err(), "stranger");
        ann.ok("grant", json!({ "room": "team", "user": "bob", "since": "now" })).await;
        let value = desk.ok("watch", summary("team", json!({}))).await["value"].take();
        assert_eq!((&value["unread"], value.get("last")), (&json!(0), None));
        assert_eq!(rest(node, "bob").get("/v1/rooms/team/views/~cluster:summary").await.body["value"], value);

        let read = ann.publish(Some("team"), json!("one")).await;
        phone.publish(Some("team"), json!("own")).await;
        assert_eq!(line(&mut desk).await, json!([1, "own"]));
        let id = uuid();
        for (command, message, expected) in [
            ("publish", json!({ "id": id, "data": "tow" }), json!([2, "tow"])),
            ("edit", json!({ "id": uuid(), "ref": id, "data": "two" }), json!([2, "two"])),
            ("redact", json!({ "id": uuid(), "ref": id }), json!([1, "own"])),
        ] {
            ann.ok(command, json!({ "room": "team", "messages": [message] })).await;
            assert_eq!(line(&mut desk).await, expected);
        }
        phone.ok("commit", json!({ "room": "team", "consumer": "read", "offset": read })).await;
        assert_eq!(line(&mut desk).await, json!([0, "own"]));

        revoke(&mut ann, "bob").await;
        assert_no_grant(&settled(&mut desk).await["error"], "revoked");
        ann.publish(Some("team"), json!("without bob")).await;
        assert!(desk.is_quiet_for(QUIET).await);
        grant(&mut ann, "bob").await;
        assert_eq!(line(&mut desk).await, json!([1, "without bob"]));
        ann.ok("delete", json!({ "room": "team" })).await;
        assert_eq!(settled(&mut desk).await["error"]["code"], "not_found");
    }
}

#[tokio::test(start_paused = true)]
async fn line_has_the_time_of_its_own_grant_until_a_message_follows() {
    let (_cluster, first, second) = two_nodes().await;
    let granted_at = async |user| {
        let mut answer = rest(&first, user).get("/v1/rooms/team/views/~cluster:summary").await;
        answer.body["value"]["granted_at"].take().as_u64()
    };
    let mut ann = create_team(&first).await;
    let created = granted_at("ann").await.expect("the creator's line has a time");
    ann.publish(Some("team"), json!("old")).await;
    assert_eq!(granted_at("ann").await, None);

    for (user, since) in [("bob", "beginning"), ("cy", "now")] {
        tokio::time::sleep(QUIET).await;
        let invited = now().millis();
        ann.ok("grant", json!({ "room": "team", "user": user, "since": since })).await;
        let time = granted_at(user).await.expect("an invitation has a time");
        assert!(created < invited && invited <= time, "{created}, {invited}, {time}");

        let mut desk = socket(&second, user).await;
        assert_eq!(desk.ok("watch", summary("team", json!({}))).await["value"]["granted_at"], time);
        tokio::time::sleep(QUIET).await;
        grant(&mut ann, &format!("after-{user}")).await;
        assert_eq!(settled(&mut desk).await["value"]["granted_at"], time);
        assert_eq!(granted_at(user).await, Some(time));

        ann.publish(Some("team"), json!("welcome")).await;
        assert_eq!(settled(&mut desk).await["value"].get("granted_at"), None);
        assert_eq!(granted_at(user).await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn joined_client_hears_of_its_cursor_but_not_of_messages_or_of_a_move() {
    let (cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    grant(&mut ann, "bob").await;
    let mut desk = socket(&first, "bob").await;
    desk.ok("watch", summary("team", json!({ "joined": true }))).await;
    let commit =
        json!({ "room": "team", "consumer": "read", "offset": ann.publish(Some("team"), json!(1)).await });
    ann.publish(Some("team"), json!(2)).await;
    ann.ok("commit", commit.clone()).await;
    assert!(desk.is_quiet_for(QUIET).await);
    socket(&second, "bob").await.ok("commit", commit).await;
    assert_eq!(line(&mut desk).await, json!([1, null]));

    cluster.set_owner(cluster.shard_of("team"), Some(second.id()));
    assert!(desk.is_quiet_for(QUIET).await);
    assert_eq!(desk.ok("watch", summary("team", json!({}))).await["value"]["unread"], 1);
}

#[tokio::test(start_paused = true)]
async fn message_costs_the_owner_the_same_for_one_inbox_and_for_many() {
    let mut costs = Vec::new();
    for inboxes in [1, 30] {
        let (cluster, first, second) = two_nodes().await;
        let mut ann = create_team(&first).await;
        let mut phones = Vec::new();
        for number in 10..40 {
            grant(&mut ann, &format!("user{number}")).await;
        }
        for number in 10..10 + inboxes {
            let mut phone = socket(&second, &format!("user{number}")).await;
            phone.ok("watch", summary("team", json!({}))).await;
            phones.push(phone);
        }
        let sent = || first.scrape().value("sockets_sent_bytes_total");
        let before = sent();
        cluster.take_counts();
        ann.publish(Some("team"), json!("news")).await;
        for phone in &mut phones {
            let value = phone.push().await.unwrap()["view"]["value"].take();
            assert_eq!((&value["unread"], &value["last"]["data"]), (&json!(1), &json!("news")));
        }
        costs.push((cluster.take_counts().rows, sent() - before));
    }
    assert!(costs[0].0 > 0 && costs[0].1 > 0.0, "{costs:?}");
    assert_eq!(costs[0], costs[1]);
}

#[tokio::test(start_paused = true)]
async fn read_mark_costs_one_short_report_to_the_nodes_of_its_user() {
    let (_cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    grant(&mut ann, "bob").await;
    let offset = ann.publish(Some("team"), json!("news")).await;
    let mut phone = socket(&second, "bob").await;
    assert_eq!(phone.ok("watch", summary("team", json!({}))).await["value"]["unread"], 1);
    // Above the probes between the nodes, and below any ask or report.
    let idle = 60.0;
    for (user, most) in [("ann", idle), ("bob", 250.0)] {
        // HTTP adds nothing to the bytes of sockets and links.
        let bytes =
            || ["sent", "received"].map(|way| first.scrape().value(&format!("sockets_{way}_bytes_total")));
        let before = bytes();
        let commit = json!({ "consumer": "read", "offset": offset });
        let marked = rest(&first, user).post("/v1/rooms/team/cursors", commit).await;
        assert_eq!(marked.body["committed"], offset);
        tokio::time::sleep(4 * QUIET).await;
        let [sent, received] = [0, 1].map(|way| bytes()[way] - before[way]);
        assert!(sent <= most && received <= idle, "{user}: {sent} bytes sent, {received} received");
    }
    assert_eq!(line(&mut phone).await, json!([0, "news"]));
}

#[tokio::test(start_paused = true)]
async fn watch_does_not_overtake_the_commands_before_it() {
    let (cluster, _first, second) = two_nodes().await;
    let mut ann = socket(&second, "ann").await;
    cluster.set_log(cluster.shard_of("team"), Log::Stalls);
    ann.send("create", json!({ "room": "team" })).await;
    ann.send("watch", summary("team", json!({}))).await;
    tokio::time::sleep(QUIET).await;
    cluster.set_log(cluster.shard_of("team"), Log::Works);
    for _ in 0..2 {
        let reply = ann.reply().await;
        assert!(reply["ok"].is_object(), "{reply}");
    }
}

#[tokio::test(start_paused = true)]
async fn watch_that_names_a_former_life_is_refused() {
    let (_cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    let mut watch = summary("team", json!({}));
    watch["life"] = ann.ok("watch", watch.clone()).await["value"]["life"].take();
    ann.ok("delete", json!({ "room": "team" })).await;
    create(&mut ann, "team").await;
    assert_eq!(socket(&second, "ann").await.code("watch", watch).await, "recreated");
}

#[tokio::test(start_paused = true)]
async fn returning_client_gets_only_a_summary_that_it_does_not_know() {
    let (_cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    grant(&mut ann, "bob").await;
    let id = uuid();
    ann.ok("publish", json!({ "room": "team", "messages": [{ "id": id, "data": "tow" }] })).await;
    let mut new_device = socket(&first, "bob").await;
    let value = new_device.ok("watch", summary("team", json!({ "known": "" }))).await["value"].take();
    assert_eq!(value["last"]["data"], "tow");
    let watch = summary("team", json!({ "known": value["tag"] }));

    let mut phone = socket(&second, "bob").await;
    assert_eq!(phone.ok("watch", watch.clone()).await["value"], json!({ "unchanged": true }));
    ann.ok("edit", json!({ "room": "team", "messages": [{ "id": uuid(), "ref": id, "data": "two" }] })).await;
    assert_eq!(line(&mut phone).await, json!([1, "two"]));
    let edited = socket(&second, "bob").await.ok("watch", watch.clone()).await["value"].take();
    assert_eq!(edited["last"]["data"], "two");
    assert_ne!(edited["tag"], value["tag"]);

    revoke(&mut ann, "bob").await;
    assert_no_grant(&socket(&second, "bob").await.call("watch", watch).await.unwrap_err(), "revoked");
}

#[tokio::test(start_paused = true)]
async fn joined_client_hears_of_trims_of_read_messages_only_if_it_asks() {
    let (_cluster, node) = one_node_with(|_| {}).await;
    let mut ann = node.client("/v1/ws").await;
    ann.ok("create", json!({ "room": "feed", "options": { "retain_messages": 1 } })).await;
    let offset = ann.publish(Some("feed"), json!(1)).await;
    ann.ok("commit", json!({ "room": "feed", "consumer": "read", "offset": offset })).await;
    ann.ok("watch", summary("feed", json!({ "joined": true }))).await;
    ann.ok("watch", summary("feed", json!({ "joined": true, "trims": true }))).await;
    ann.publish(Some("feed"), json!(2)).await;
    let push = ann.push().await.unwrap()["view"].take();
    assert_eq!((&push["args"]["trims"], &push["value"]["first"]), (&json!(true), &json!(2)));
    assert!(ann.is_quiet_for(QUIET).await);
}

#[tokio::test(start_paused = true)]
async fn joined_client_learns_how_many_hundreds_read_the_room() {
    let (_cluster, node) = one_node_with(|_| {}).await;
    let mut ann = create_team(&node).await;
    ann.ok("watch", summary("team", json!({}))).await;
    ann.ok("watch", summary("team", json!({ "joined": true, "consumer": "other" }))).await;
    for number in 1..=101 {
        let args = json!({ "joined": true, "known": number.to_string() });
        let value = ann.ok("watch", summary("team", args)).await["value"].take();
        assert_eq!(value["readers"].as_u64(), (number >= 100).then_some(100), "{number}");
    }
}

#[tokio::test(start_paused = true)]
async fn lazy_commit_is_checked_and_stored_like_any_other() {
    let (_cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    for (node, user) in [(&first, "bob"), (&second, "kim")] {
        let mark =
            |offset: u64| json!({ "room": "team", "consumer": "read", "offset": offset, "lazy": true });
        let mut phone = socket(node, user).await;
        assert_no_grant(&phone.call("commit", mark(0)).await.unwrap_err(), "stranger");
        let offset = grant(&mut ann, user).await;
        assert_eq!(phone.code("commit", mark(offset + 1)).await, "bad_request");
        assert_eq!(phone.ok("commit", mark(offset)).await["committed"], offset);
        assert_eq!(phone.ok("watch", summary("team", json!({}))).await["value"]["committed"], offset);
    }
}

#[tokio::test(start_paused = true)]
async fn join_that_skips_items_gets_signals_and_ends_with_the_grant() {
    let (_cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    for node in [&first, &second] {
        grant(&mut ann, "bob").await;
        let mut phone = socket(node, "bob").await;
        let from_beginning = json!({ "room": "team", "skip_items": true, "from": "beginning" });
        assert_eq!(phone.code("join", from_beginning).await, "bad_request");
        phone.ok("join", json!({ "room": "team", "skip_items": true })).await;
        ann.publish(Some("team"), json!("text")).await;
        for _ in 0..2 {
            assert!(phone.is_quiet_for(QUIET).await);
            phone.ok("heartbeat", json!({ "rooms": { "team": {} } })).await;
        }
        ann.ok("signal", json!({ "room": "team", "data": "typing" })).await;
        assert_eq!(phone.push().await.unwrap()["signal"]["data"], "typing");
        revoke(&mut ann, "bob").await;
        assert_eq!(phone.push().await.unwrap()["moved"]["room"], "team");
    }
}

#[tokio::test(start_paused = true)]
async fn summaries_have_their_own_limit_reach_every_watcher_and_create_no_room() {
    let (_cluster, node) = one_node_with(|config| config.max_rooms_per_socket = 300).await;
    let mut ann = create_team(&node).await;
    for _ in 0..2 {
        assert_eq!(ann.code("watch", summary("missing", json!({}))).await, "not_found");
    }
    assert_eq!(ann.code("watch", summary("team", json!({ "joined": 1 }))).await, "bad_request");
    for number in 0..300 {
        ann.ok("watch", summary("team", json!({ "consumer": number.to_string() }))).await;
    }
    assert_eq!(ann.code("watch", summary("team", json!({}))).await, "rate_limited");
    ann.publish(Some("team"), json!("news")).await;
    for _ in 0..300 {
        assert_eq!(ann.push().await.unwrap()["view"]["value"]["last"]["data"], "news");
    }
    assert!(ann.is_quiet_for(QUIET).await);
}

#[tokio::test(start_paused = true)]
async fn partial_list_leaves_out_a_shard_without_an_owner() {
    let (cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    let on_other_shard = |name: &String| cluster.shard_of(name) != cluster.shard_of("team");
    let far = &(0..).map(|n| format!("b{n}")).find(on_other_shard).unwrap();
    create(&mut ann, far).await;
    for (owner, rooms, incomplete) in
        [(None, json!(["team"]), json!(true)), (Some(second.id()), json!([far, "team"]), Value::Null)]
    {
        cluster.set_owner(cluster.shard_of(far), owner);
        let list = rest(&second, "ann").get("/v1/rooms?granted=true&partial=true").await.body;
        assert_eq!(
            (column(list["rooms"].as_array().unwrap(), "room"), &list["incomplete"]),
            (rooms, &incomplete)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn first_value_shows_a_stream_that_was_abandoned_since_another_lines_value() {
    let (_cluster, node) = one_node_with(|config| config.ping_interval = Duration::from_hours(1)).await;
    let mut ann = create_team(&node).await;
    let opening = json!({ "id": uuid(), "stream": "open", "data": {} });
    ann.ok("publish", json!({ "room": "team", "messages": [opening] })).await;
    for progress in ["streaming", "abandoned"] {
        let reply = ann.ok("watch", summary("team", json!({ "known": progress }))).await;
        assert_eq!(reply["value"]["last"]["progress"], progress);
        tokio::time::advance(Duration::from_mins(16)).await;
    }
}
