//! Views of rooms with an app: who watches one is shown each change, wherever the room is. The worker is the real one.

use std::time::Duration;

use http::StatusCode;
use roomkeeper_host::config::GatewayConfig;
use serde_json::{Value, json};

use crate::apps::publish;
use crate::common::{Client, Cluster, Gate, Served, Way, config, one_node, three_nodes, two_nodes, uuid};

/// Rows by key; views of one, of all, and of what belongs to who watches.
const BOARD: &str = "
    import { app, refuse, table } from 'roomkeeper:app';
    const rows = table<unknown>('rows');
    const runs = { count: 0 };
    export default app({
      on: {
        set({ key, row }) { rows.set(key, row); },
        end({ key }) { rows.delete(key); },
      },
      views: {
        one: ({ key }) => rows.get(key) ?? null,
        all: () => rows.list(),
        mine: (_, { from }) => rows.get(from) ?? refuse(`there is nothing for ${from}`),
        runs({ key }) { rows.get(key); return ++runs.count; },
        broken() { rows.list(); throw new Error('a bug'); },
      },
    });";

async fn set(client: &mut Client, room: &str, key: &str, row: impl Into<Value>) {
    let event = json!({ "type": "set", "key": key, "row": row.into() });
    client.ok("publish", json!({ "room": room, "messages": [{ "id": uuid(), "data": event }] })).await;
}

fn one(room: &str, key: &str) -> Value {
    json!({ "room": room, "view": "one", "args": { "key": key } })
}

/// The next value that is pushed.
async fn shown(client: &mut Client) -> Value {
    let push = client.push().await.unwrap_or_else(|ended| panic!("no push: {ended:?}"));
    push["view"].get("value").unwrap_or_else(|| panic!("no value: {push}")).clone()
}

/// Watches until the room has an owner that answers; the value.
async fn watch(client: &mut Client, fields: &Value) -> Value {
    loop {
        match client.call("watch", fields.clone()).await {
            Ok(mut ok) => return ok["value"].take(),
            Err(error) => assert_eq!(error["retry"], true, "{error}"),
        }
    }
}

async fn with_board() -> (Cluster, Served, Client) {
    let (cluster, node) = one_node().await;
    cluster.deploy("board", BOARD);
    let client = node.client("/v1/ws").await;
    (cluster, node, client)
}

#[tokio::test(start_paused = true)]
async fn watch_that_fails_late_at_a_silent_owner_leaves_the_next_one_alone() {
    let (cluster, [relay, silent, next]) = three_nodes().await;
    cluster.deploy("board", BOARD);
    let (shard, gate) = (cluster.shard_of("board:a"), Gate::before(&silent.url).await);
    cluster.set_owner(shard, Some(silent.id()));
    cluster.set_url(silent.id(), gate.url.clone());
    let mut client = relay.client("/v1/ws").await;
    set(&mut client, "board:a", "k", 1).await;
    gate.back.hold();
    let before = gate.there.passed();
    let unanswered = client.send("watch", one("board:a", "k")).await;
    let forwarded = async {
        while gate.there.passed() == before {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), forwarded).await.expect("the watch reaches the owner");
    cluster.set_owner(shard, Some(next.id()));
    assert_eq!(client.push().await.unwrap()["moved"]["room"], "board:a");
    client.send("watch", one("board:a", "k")).await;
    for _ in 0..2 {
        let reply = client.reply().await;
        assert_eq!(reply["error"].is_object(), reply["id"] == unanswered, "{reply}");
    }
    set(&mut client, "board:a", "k", 2).await;
    assert_eq!(shown(&mut client).await, 2);
}

#[tokio::test(start_paused = true)]
async fn watcher_is_shown_each_change_whichever_way_it_comes() {
    for way in Way::ALL {
        let (cluster, owner, other) = two_nodes().await;
        cluster.deploy("board", BOARD);
        let room = "board:a";
        let mut client = way.open(&owner, &other, room, "ann").await;
        let features = client.ok("hello", json!({})).await["features"].take();
        assert_eq!(
            features,
            json!([
                "apps",
                "views",
                "grants",
                "edits",
                "lineage",
                "pages",
                "summaries",
                "conversations",
                "search",
                "files",
                "compact"
            ])
        );
        let ok = client.ok("watch", one(room, "a")).await;
        assert_eq!(ok, json!({ "value": null }), "{way:?}: a room without rows");
        let mut writer = owner.client("/v1/ws").await;
        for n in 0..5 {
            set(&mut writer, room, "b", n).await;
            set(&mut writer, room, "a", n).await;
            let push = client.push().await.unwrap();
            let expected = json!({ "room": room, "view": "one", "args": { "key": "a" }, "value": n });
            assert_eq!(push, json!({ "view": expected }), "{way:?}");
        }
        // The same value again is nothing new, and neither is a row that the view has not read.
        set(&mut writer, room, "a", 4).await;
        set(&mut writer, room, "b", 4).await;
        client.ok("unwatch", one(room, "a")).await;
        set(&mut writer, room, "a", 5).await;
        assert!(client.is_quiet_for(Duration::from_millis(100)).await, "{way:?}");
        assert_eq!(client.ok("watch", one(room, "a")).await["value"], 5, "{way:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn view_runs_again_only_if_a_row_that_it_read_has_changed_and_once_for_all() {
    let (_cluster, node, mut writer) = with_board().await;
    let runs = json!({ "room": "board:a", "view": "runs", "args": { "key": "a" } });
    set(&mut writer, "board:a", "a", 0).await;
    let mut watchers = Vec::new();
    for n in 1..=10 {
        let mut client = node.client("/v1/ws").await;
        client.ok("hello", json!({ "user": format!("u{n}") })).await;
        assert_eq!(client.ok("watch", runs.clone()).await["value"], n);
        watchers.push(client);
    }
    for n in 0..10 {
        set(&mut writer, "board:a", "b", n).await;
    }
    set(&mut writer, "board:a", "a", 1).await;
    for watcher in &mut watchers {
        assert_eq!(shown(watcher).await, 11);
    }
}

#[tokio::test(start_paused = true)]
async fn view_that_looks_at_who_watches_shows_everyone_their_own() {
    let (_cluster, node, mut writer) = with_board().await;
    let mine = json!({ "room": "board:a", "view": "mine" });
    set(&mut writer, "board:a", "ann", 1).await;
    set(&mut writer, "board:a", "bob", 2).await;
    let mut clients = Vec::new();
    for (user, value) in [("ann", 1), ("bob", 2), ("ann", 1)] {
        let mut client = node.client("/v1/ws").await;
        client.ok("hello", json!({ "user": user })).await;
        assert_eq!(client.ok("watch", mine.clone()).await["value"], value);
        clients.push(client);
    }
    set(&mut writer, "board:a", "ann", 3).await;
    assert_eq!((shown(&mut clients[0]).await, shown(&mut clients[2]).await), (json!(3), json!(3)));
    set(&mut writer, "board:a", "bob", 4).await;
    assert_eq!(shown(&mut clients[1]).await, 4);

    // The app may refuse later what it showed before, and show it again.
    let end = json!({ "type": "end", "key": "bob" });
    let end = json!({ "room": "board:a", "messages": [{ "id": uuid(), "data": end }] });
    writer.ok("publish", end).await;
    let push = clients[1].push().await.unwrap();
    let error = json!({ "code": "invalid", "message": "there is nothing for bob", "retry": false });
    assert_eq!(push["view"], json!({ "room": "board:a", "view": "mine", "error": error }));
    set(&mut writer, "board:a", "bob", 5).await;
    assert_eq!(shown(&mut clients[1]).await, 5);
}

#[tokio::test(start_paused = true)]
async fn watcher_is_shown_what_the_next_owner_has_unless_its_socket_is_bound() {
    for way in [Way::Session, Way::FarSession, Way::FarProto] {
        let (cluster, owner, other) = two_nodes().await;
        cluster.deploy("board", BOARD);
        let (room, shard) = ("board:moves", cluster.shard_of("board:moves"));
        let mut client = way.open(&owner, &other, room, "ann").await;
        let mut writer = owner.client("/v1/ws").await;
        assert_eq!(watch(&mut client, &one(room, "a")).await, Value::Null);
        for (n, next) in (1..).zip([&other, &owner, &other]) {
            set(&mut writer, room, "a", n).await;
            assert_eq!(shown(&mut client).await, n, "{way:?}");
            cluster.set_owner(shard, Some(next.id()));
            assert_eq!(shown(&mut client).await, n, "{way:?}");
        }
    }
    let (cluster, owner, other) = two_nodes().await;
    cluster.deploy("board", BOARD);
    let mut client = owner.room("board:a").await;
    client.ok("watch", json!({ "view": "all" })).await;
    cluster.set_owner(cluster.shard_of("board:a"), Some(other.id()));
    let (pushes, _, ended) = client.rest().await;
    assert_eq!((pushes[0]["moved"]["node"].as_u64(), ended.0), (Some(2), Some(4300)));
}

/// A node that was stopped and goes on takes itself for the owner for a moment.
#[tokio::test(start_paused = true)]
async fn nothing_is_shown_while_the_ownership_is_in_doubt() {
    let (cluster, _node, mut client) = with_board().await;
    let shard = cluster.shard_of("board:a");
    set(&mut client, "board:a", "a", 1).await;
    assert_eq!(client.ok("watch", one("board:a", "a")).await["value"], 1);
    cluster.set_doubtful(shard, true);
    // Every node applies it.
    cluster.append_row(shard, "board:a", "a", json!(2));
    assert!(client.is_quiet_for(Duration::from_millis(300)).await);
    cluster.set_doubtful(shard, false);
    assert_eq!(shown(&mut client).await, 2);
}

#[tokio::test(start_paused = true)]
async fn new_version_of_the_app_shows_its_views_at_once() {
    let (cluster, _node, mut client) = with_board().await;
    set(&mut client, "board:a", "a", 1).await;
    assert_eq!(client.ok("watch", one("board:a", "a")).await["value"], 1);
    cluster.deploy("board", &BOARD.replace("rows.get(key) ?? null", "[rows.get(key)]"));
    assert_eq!(shown(&mut client).await, json!([1]));
    cluster.deploy("board", "this is no TypeScript");
    set(&mut client, "board:a", "a", 2).await;
    assert_eq!(shown(&mut client).await, json!([2]));
}

#[tokio::test(start_paused = true)]
async fn watch_of_a_deleted_room_does_not_create_it_under_the_next_owner() {
    let (cluster, node, mut client) = with_board().await;
    client.ok("watch", one("board:a", "a")).await;
    client.ok("delete", json!({ "room": "board:a" })).await;
    assert_eq!(client.push().await.unwrap()["view"]["error"]["code"], "not_found");
    cluster.set_owner(cluster.shard_of("board:a"), Some(node.id()));
    assert_eq!(client.push().await.unwrap()["moved"]["room"], "board:a");
    assert_eq!(client.code("life", json!({ "room": "board:a" })).await, "not_found");
}

#[tokio::test(start_paused = true)]
async fn watcher_of_a_deleted_room_is_told_so_and_shown_the_next_one() {
    let (_cluster, _node, mut client) = with_board().await;
    set(&mut client, "board:a", "a", 1).await;
    client.ok("watch", one("board:a", "a")).await;
    client.ok("delete", json!({ "room": "board:a" })).await;
    let push = client.push().await.unwrap();
    assert_eq!(push["view"]["error"]["code"], "not_found", "{push}");
    set(&mut client, "board:a", "a", 2).await;
    assert_eq!(shown(&mut client).await, 2);
}

#[tokio::test(start_paused = true)]
async fn what_cannot_be_watched_is_refused_with_the_reason() {
    let (_cluster, node, mut client) = with_board().await;
    let ask = |room: &str, view: &str| json!({ "room": room, "view": view });
    let error = client.call("watch", ask("board:a", "broken")).await.unwrap_err();
    assert_eq!(error["message"], "the app failed at this, and its log says why");
    let error = client.call("watch", ask("board:a", "none")).await.unwrap_err();
    let says = "there is no view \"none\" here, only: one, all, mine, runs, broken";
    assert_eq!((&error["code"], &error["message"]), (&json!("invalid"), &json!(says)));
    let error = client.call("watch", ask("plain", "one")).await.unwrap_err();
    assert_eq!((&error["code"], &error["retry"]), (&json!("bad_request"), &json!(false)));
    assert_eq!(client.code("watch", json!({ "room": "board:a", "view": "" })).await, "bad_request");
    // Nothing of it is left, and what was never watched may be ended.
    client.ok("unwatch", ask("board:a", "all")).await;
    set(&mut client, "board:a", "a", 1).await;
    assert!(client.is_quiet_for(Duration::from_millis(100)).await);

    let answer = node.rest().get("/v1/rooms/board:a/views/broken").await;
    assert_eq!((answer.status, answer.code()), (StatusCode::UNPROCESSABLE_ENTITY, "invalid"));
    assert_eq!(node.rest().get("/v1/rooms/board:b/views/all").await.status, StatusCode::NOT_FOUND);
}

#[tokio::test(start_paused = true)]
async fn view_is_read_over_http_from_any_node() {
    let (cluster, owner, other) = two_nodes().await;
    cluster.deploy("board", BOARD);
    let mut writer = owner.client("/v1/ws").await;
    for n in 0..10 {
        set(&mut writer, "board:a", "a", n).await;
        for node in [&owner, &other] {
            let path = "/v1/rooms/board:a/views/one?route=proxy&args=%7B%22key%22:%22a%22%7D";
            let answer = node.rest().get(path).await;
            assert_eq!((answer.status, answer.body), (StatusCode::OK, json!({ "value": n })));
        }
    }
    assert_eq!(owner.rest().get("/v1/rooms/board:a/views/one?args=x").await.code(), "bad_request");
}

#[tokio::test(start_paused = true)]
async fn socket_and_room_have_so_many_watches_and_no_more() {
    let cluster = Cluster::new(4);
    let limits = GatewayConfig { max_watches_per_socket: 2, max_watches_per_room: 3, ..config() };
    let node = Served::start(&cluster, limits).await;
    cluster.set_owner_of_all(node.id());
    cluster.deploy("board", BOARD);
    let (mut first, mut second) = (node.client("/v1/ws").await, node.client("/v1/ws").await);
    for key in ["a", "b", "a"] {
        first.ok("watch", one("board:a", key)).await;
    }
    assert_eq!(first.code("watch", one("board:b", "c")).await, "rate_limited");
    second.ok("watch", one("board:a", "a")).await;
    assert_eq!(second.code("watch", one("board:a", "b")).await, "rate_limited");
    assert_eq!(node.scrape().value("limited_total{limit=\"socket_watches\"}"), 1.0);
    assert_eq!(node.scrape().value("limited_total{limit=\"room_watches\"}"), 1.0);
    first.ok("unwatch", one("board:a", "b")).await;
    second.ok("watch", one("board:a", "b")).await;
    // What a closed socket had is free a moment later.
    drop(first);
    let mut third = node.client("/v1/ws").await;
    while third.call("watch", one("board:a", "c")).await.is_err() {
        tokio::task::yield_now().await;
    }
}

const CHANGES: usize = 400;

/// It reads nothing while the view changes hundreds of times, and then sees the last value after a few older ones.
#[tokio::test(start_paused = true)]
async fn slow_watcher_gets_the_newest_value_and_not_all_of_them() {
    for way in [Way::Session, Way::FarSession] {
        let (cluster, owner, other) = two_nodes().await;
        cluster.deploy("board", BOARD);
        let mut client = way.open(&owner, &other, "board:a", "ann").await;
        client.ok("watch", one("board:a", "a")).await;
        let mut writer = owner.client("/v1/ws").await;
        let text = "x".repeat(50_000);
        for n in 0..CHANGES {
            set(&mut writer, "board:a", "a", json!([n, text])).await;
        }
        let mut seen = Vec::new();
        while seen.last() != Some(&(CHANGES as u64 - 1)) {
            seen.push(shown(&mut client).await[0].as_u64().unwrap());
        }
        assert!(seen.is_sorted() && seen.len() < CHANGES / 2, "{way:?}: {} of {CHANGES}", seen.len());
    }
}

/// Each of Eve's views takes a whole round, because it runs until it is stopped.
#[tokio::test(start_paused = true)]
async fn view_passes_another_users_many_views_which_all_run_later() {
    let (cluster, node) = one_node().await;
    let views = "views: {
        endless({ n }) { if (rows.get('k')) { console.log('eve'); for (;;); } return n; },
        quick() { if (rows.get('k')) console.log('ann'); return rows.get('k'); },";
    cluster.deploy("board", &BOARD.replace("views: {", views));
    let mut ann = node.client("/v1/ws?user=ann").await;
    let mut eve = node.client("/v1/ws?user=eve").await;
    set(&mut ann, "board:a", "k", 0).await;
    for n in 0..5 {
        eve.ok("watch", json!({ "room": "board:a", "view": "endless", "args": { "n": n } })).await;
    }
    ann.ok("watch", json!({ "room": "board:a", "view": "quick" })).await;
    set(&mut node.client("/v1/ws").await, "board:a", "k", 1).await;
    assert_eq!(shown(&mut ann).await, 1);
    for _ in 0..5 {
        assert!(eve.push().await.unwrap()["view"]["error"].is_object());
    }
    let lines = node.lines();
    let runs: Vec<&str> =
        lines.iter().map(|line| line.text.as_str()).filter(|text| ["ann", "eve"].contains(text)).collect();
    assert!(matches!(runs.iter().position(|user| *user == "ann"), Some(1..=2)), "{runs:?}");
}

/// Counts turns, not time: apps take turns at the worker, and the log shows in which order their code ran.
#[tokio::test(start_paused = true)]
async fn views_of_many_users_wait_for_few_turns_of_a_busy_app() {
    let (cluster, node) = one_node().await;
    cluster.deploy("board", &BOARD.replace("rows.get(from) ??", "(console.log('view'), rows.get('all')) ??"));
    let busy = "import { app, tell } from 'roomkeeper:app';
        function work(_, { room }) { console.log('busy'); [].reverse.call({ length: 3e5 }); tell(room, { type: 'work' }); }
        export default app({ on: { work }, told: { work } });";
    cluster.deploy("busy", busy);
    let mut writer = node.client("/v1/ws").await;
    set(&mut writer, "board:a", "all", 1).await;
    let mut clients = Vec::new();
    for user in 0..40 {
        let mut client = node.client("/v1/ws").await;
        client.ok("hello", json!({ "user": format!("user{user}") })).await;
        client.ok("watch", json!({ "room": "board:a", "view": "mine" })).await;
        clients.push(client);
    }
    for room in 0..16 {
        writer.ok("publish", publish(&format!("busy:{room}"), &[json!({ "type": "work" })])).await;
    }
    let before = node.lines().len();
    set(&mut writer, "board:a", "all", 2).await;
    for client in &mut clients {
        assert_eq!(shown(client).await, 2);
    }
    let lines = node.lines().split_off(before);
    let turns = lines.chunk_by(|a, b| a.text == b.text).filter(|turn| turn[0].text == "view").count();
    cluster.remove_app("busy");
    assert!(turns < 12, "40 views took {turns} turns");
}
