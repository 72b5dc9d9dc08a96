//! Checks, as senders and services see them. The crate `services` tests the format of requests and responses.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use crate::common::{
    Centrifuge, Client, Fallback, Log, Moderator, Posted, Served, Way, now, one_node, one_node_with,
    two_nodes, uuid,
};
use crate::grants::{assert_no_grant, create, grant, rest};

/// Long enough for all that was sent to arrive.
const PAUSE: Duration = Duration::from_millis(50);
const OUTAGE: &str = "the room's check is unavailable";

fn publish(room: &str, data: impl Into<Value>) -> Value {
    json!({ "room": room, "messages": [{ "id": uuid(), "data": data.into() }] })
}

/// Refuses the messages that contain "rude", and returns the data of all.
fn judge(request: Posted) -> Vec<Value> {
    let data: Vec<Value> =
        request.json["messages"].as_array().unwrap().iter().map(|message| message["data"].clone()).collect();
    let result = |data: &Value| match data.to_string().contains("rude") {
        true => json!({ "refuse": "be kind" }),
        false => json!({ "ok": true }),
    };
    let results: Vec<Value> = data.iter().map(result).collect();
    request.answer(200, &json!({ "results": results }).to_string());
    data
}

/// Runs a command, and judges the one request that it causes.
async fn judged<T>(moderator: &mut Moderator, command: impl Future<Output = T>) -> T {
    tokio::join!(command, async { judge(moderator.request().await) }).0
}

/// The first offset or the error's code of each of the next replies.
async fn results(socket: &mut Client, count: usize) -> Value {
    let mut results = Vec::new();
    for _ in 0..count {
        let reply = socket.reply().await;
        results.push(reply.get("error").map_or(&reply["ok"]["offsets"][0], |error| &error["code"]).clone());
    }
    results.into()
}

/// The error's code of a publish over HTTP, or an empty text.
async fn post(node: &Served, data: &str) -> String {
    let body = json!({ "messages": [{ "id": uuid(), "data": data }] });
    rest(node, "ann").post("/v1/rooms/a/messages", body).await.code().to_owned()
}

#[tokio::test(start_paused = true)]
async fn pipelined_publishes_share_a_request_and_keep_their_order_around_a_refusal() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let mut moderator = Moderator::of(&[&owner, &other], "a");
        let mut socket = way.open(&owner, &other, "a", "ann").await;
        socket.send("publish", publish("a", "one")).await;
        let first = moderator.request().await;
        assert_eq!((&first.json["room"], &first.json["from"]), (&json!("a"), &json!("ann")));
        for data in ["two", "rude", "three"] {
            socket.send("publish", publish("a", data)).await;
        }
        sleep(PAUSE).await;
        judge(first);
        assert_eq!(judge(moderator.request().await), ["two", "rude", "three"], "{way:?}");
        assert_eq!(results(&mut socket, 4).await, json!([1, 2, "invalid", 3]), "{way:?}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn refusal_names_its_messages_stores_none_of_the_publish_and_holds_for_a_copy_at_any_owner() {
    let (cluster, node, next) = two_nodes().await;
    let mut moderator = Moderator::of(&[&node, &next], "a");
    let mut socket = node.client("/v1/ws?user=ann").await;
    let messages = ["fine", "rude", "ruder"].map(|data| json!({ "id": uuid(), "data": data }));
    let batch = json!({ "room": "a", "messages": messages });
    let error = judged(&mut moderator, socket.call("publish", batch.clone())).await.unwrap_err();
    let items =
        [1_usize, 2].map(|index| json!({ "index": index, "id": messages[index]["id"], "reason": "be kind" }));
    assert_eq!((&error["code"], &error["items"]), (&json!("invalid"), &json!(items)));

    let earlier =
        json!([{ "index": 1, "id": messages[1]["id"], "reason": "an earlier attempt was refused" }]);
    for owner in [&node, &next] {
        cluster.set_owner_of_all(owner.id());
        let again = owner.client("/v1/ws?user=ann").await.call("publish", batch.clone()).await.unwrap_err();
        assert_eq!((&again["code"], &again["items"]), (&json!("invalid"), &earlier));
    }
    assert!(!moderator.has_request());
    assert_eq!(next.rest().get("/v1/rooms/a").await.code(), "not_found");
}

#[tokio::test(start_paused = true)]
async fn http_the_fallback_centrifuge_and_sessions_are_checked() {
    let (cluster, owner, other) = two_nodes().await;
    let mut moderator = Moderator::of(&[&owner, &other], "*");
    for node in [&owner, &other] {
        assert_eq!(judged(&mut moderator, post(node, "rude")).await, "invalid");
    }
    let mut fallback = Fallback::open(&owner, &other, json!({}), true).await;
    let refused = judged(&mut moderator, fallback.call("publish", publish("a", "rude"))).await;
    assert_eq!(refused.unwrap_err()["code"], "invalid");

    let mut centrifuge = Centrifuge::connect(&other, "ann").await;
    let publishing = centrifuge.call("publish", json!({ "channel": "a", "data": "rude" }));
    let error = judged(&mut moderator, publishing).await.unwrap_err();
    assert!(error["message"].as_str().unwrap().contains("be kind"), "{error}");

    cluster.deploy("shop", include_str!("../../../../examples/apps/shop.ts"));
    let visitor = owner.rest();
    let starting = visitor.post("/v1/sessions/shop", json!({ "type": "login", "user": "rude" }));
    assert_eq!(judged(&mut moderator, starting).await.code(), "invalid");
}

#[tokio::test(start_paused = true)]
async fn app_runs_only_accepted_events_and_its_own_are_not_checked() {
    let (cluster, node) = one_node().await;
    let source = "
        import { app, tell } from 'roomkeeper:app';
        export default app({
          on: { say({ text }, { room }) { console.log(text); tell(room, { type: 'note' }); } },
          told: { note() { console.log('noted'); } },
        });";
    cluster.deploy("echo", source);
    let mut moderator = Moderator::of(&[&node], "echo:*");
    let mut socket = node.client("/v1/ws?user=ann").await;
    let say = |text: &str| publish("echo:a", json!({ "type": "say", "text": text }));
    assert_eq!(judged(&mut moderator, socket.code("publish", say("rude"))).await, "invalid");
    judged(&mut moderator, socket.ok("publish", say("hello"))).await;
    node.logged("noted").await;
    assert!(node.lines().iter().all(|line| !line.text.contains("rude")));
    assert!(!moderator.has_request());
}

#[tokio::test(start_paused = true)]
async fn holds_and_edits_are_checked_and_no_confirm_or_redaction_overtakes_them() {
    let (_cluster, node) = one_node().await;
    let mut moderator = Moderator::of(&[&node], "a");
    let mut socket = node.client("/v1/ws?user=ann").await;
    let id = uuid();
    let hold = json!({ "room": "a", "hold_ms": 60_000, "messages": [{ "id": id, "data": "held" }] });
    let edit = |data: &str| json!({ "room": "a", "messages": [{ "id": uuid(), "ref": id, "data": data }] });
    socket.send("publish", hold).await;
    socket.send("confirm", json!({ "room": "a", "ids": [id] })).await;
    sleep(PAUSE).await;
    assert_eq!(judge(moderator.request().await), ["held"]);
    assert_eq!(results(&mut socket, 2).await, json!([null, 1]));

    assert_eq!(judged(&mut moderator, socket.code("edit", edit("rude"))).await, "invalid");
    socket.send("edit", edit("kind")).await;
    socket.send("redact", json!({ "room": "a", "messages": [{ "id": uuid(), "ref": id }] })).await;
    sleep(PAUSE).await;
    assert_eq!(judge(moderator.request().await), ["kind"]);
    assert_eq!(results(&mut socket, 2).await, json!([2, 3]));
    assert!(!moderator.has_request());
}

#[tokio::test(start_paused = true)]
async fn log_answers_a_hold_with_a_known_id_whether_that_is_held_stored_or_dropped() {
    let (_cluster, node) = one_node().await;
    let mut moderator = Moderator::of(&[&node], "a");
    let mut socket = node.client("/v1/ws?user=ann").await;
    for end in ["confirm", "rollback"] {
        let id = uuid();
        let hold =
            |data: &str| json!({ "room": "a", "hold_ms": 60_000, "messages": [{ "id": id, "data": data }] });
        judged(&mut moderator, socket.ok("publish", hold("kind"))).await;
        assert_eq!(socket.ok("publish", hold("kind")).await["held"], true);
        socket.ok(end, json!({ "room": "a", "ids": [id] })).await;
        assert_eq!(socket.code("publish", hold("rude")).await, "conflict");
        if end == "confirm" {
            assert_eq!(socket.ok("publish", hold("kind")).await["duplicates"], json!([true]));
        } else {
            assert_eq!(socket.code("publish", hold("kind")).await, "gone");
        }
    }
    assert!(!moderator.has_request());
}

#[tokio::test(start_paused = true)]
async fn outage_is_reported_once_and_nothing_overtakes_the_publishes_in_flight() {
    Way::each(async |way| {
        let (_cluster, owner, other) = two_nodes().await;
        let mut moderator = Moderator::of(&[&owner, &other], "a");
        let (mut socket, _) = way.join((&owner, &other), "a", "ann", json!({})).await;
        let publishes = [publish("a", 1), publish("a", 2)];
        socket.send("publish", publishes[0].clone()).await;
        let first = moderator.request().await;
        socket.send("publish", publishes[1].clone()).await;
        sleep(PAUSE).await;
        first.refuse_connection();
        for _ in &publishes {
            let error = socket.reply().await["error"].take();
            assert_eq!(error["code"], "unavailable", "{way:?}");
            assert!(error["message"].as_str().unwrap().starts_with(OUTAGE), "{way:?}: {error}");
        }
        if matches!(way, Way::Room | Way::ProxiedRoom) {
            assert_eq!(socket.rest().await.2.0, Some(4300));
            socket = way.open(&owner, &other, "a", "ann").await;
        } else {
            assert_eq!(socket.code("publish", publish("a", 3)).await, "unavailable", "{way:?}");
        }
        assert!(!moderator.has_request(), "{way:?}: no node resends them");

        socket.ok("join", json!({ "room": "a" })).await;
        for (offset, publish) in (1..).zip(publishes) {
            let ok = judged(&mut moderator, socket.ok("publish", publish)).await;
            assert_eq!(ok["offsets"], json!([offset]), "{way:?}");
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn every_failure_means_what_the_check_says_and_is_reported() {
    let (_cluster, owner, other) = two_nodes().await;
    let mut moderator = Moderator::new();
    let accepted = r#"{"results": [{"ok": true}]}"#;
    let huge = format!("{accepted}{}", " ".repeat(1 << 20));
    for (policy, response, code, reported) in [
        ("refuse", Some((307, accepted)), "invalid", "status 307"),
        ("refuse", Some((200, "<html>")), "invalid", "unreadable"),
        ("refuse", Some((200, huge.as_str())), "invalid", "exceeds"),
        ("retry", Some((200, r#"{"results": []}"#)), "unavailable", "0 results"),
        ("accept", None, "", "within 100 ms"),
    ] {
        let definition =
            json!({ "rooms": ["a"], "service": "fake", "timeout_ms": 100, "on_failure": policy });
        owner.rooms.checks().replace(vec![moderator.check(definition)]);
        let serving = async {
            let request = moderator.request().await;
            // The request hangs for as long as it is kept.
            let Some((status, body)) = response else { return Some(request) };
            request.answer(status, body);
            None
        };
        assert_eq!(tokio::join!(post(&other, "hello"), serving).0, code, "{reported}");
        let error = moderator.jobs.statuses().remove(0).error.unwrap();
        assert!(error.contains(reported), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn hanging_request_delays_no_other_room_of_the_socket_or_shard_and_no_other_sender() {
    let (cluster, owner, other) = two_nodes().await;
    let mut moderator = Moderator::of(&[&owner], "a");
    let mut names = (0..1_000).map(|number| format!("free-{number}"));
    let free = names.find(|room| cluster.shard_of(room) == cluster.shard_of("a")).unwrap();
    let mut ann = other.client("/v1/ws?user=ann").await;
    ann.send("publish", publish("a", "slow")).await;
    let hanging = moderator.request().await;
    assert_eq!(ann.publish(Some(&free), json!("rude")).await, 1);
    let mut bob = other.client("/v1/ws?user=bob").await;
    assert_eq!(judged(&mut moderator, bob.publish(Some("a"), json!("quick"))).await, 1);
    judge(hanging);
    assert_eq!(results(&mut ann, 1).await, json!([2]));
}

#[tokio::test(start_paused = true)]
async fn flood_behind_a_hanging_request_is_refused_and_leaves_the_socket_to_its_other_rooms() {
    let (_cluster, owner, other) = two_nodes().await;
    let mut moderator = Moderator::of(&[&owner, &other], "a");
    let mut socket = other.client("/v1/ws?user=ann").await;
    for number in 0..256 {
        socket.send("publish", publish("a", number)).await;
    }
    let hanging = moderator.request().await;
    for _ in 0..4 {
        for _ in 0..200 {
            socket.send("publish", publish("a", "excess")).await;
        }
        assert_eq!(results(&mut socket, 200).await, json!(vec!["rate_limited"; 200]));
    }
    assert_eq!(socket.publish(Some("free"), json!("hello")).await, 1);

    let mut accepted = judge(hanging).len();
    while accepted < 256 {
        accepted += judge(moderator.request().await).len();
    }
    assert_eq!(results(&mut socket, 256).await, json!((1..=256).collect::<Vec<u64>>()));
}

#[tokio::test(start_paused = true)]
async fn next_owner_checks_in_order_what_is_not_stored_and_nothing_else() {
    let (cluster, owner, other) = two_nodes().await;
    let shard = cluster.shard_of("a");
    let mut moderator = Moderator::of(&[&owner, &other], "a");
    let mut socket = other.client("/v1/ws?user=ann").await;
    cluster.set_log(shard, Log::LosesOwner(other.id()));
    let ok = judged(&mut moderator, socket.ok("publish", publish("a", "stored"))).await;
    assert_eq!(ok["duplicates"], json!([true]));
    assert!(!moderator.has_request());

    socket.send("publish", publish("a", "two")).await;
    let former = moderator.request().await;
    socket.send("publish", publish("a", "three")).await;
    sleep(PAUSE).await;
    cluster.set_owner(shard, Some(owner.id()));
    former.answer(200, r#"{"results": [{"refuse": "too late"}]}"#);
    let mut seen = Vec::new();
    while seen.len() < 2 {
        seen.extend(judge(moderator.request().await));
    }
    assert_eq!(seen, ["two", "three"]);
    assert_eq!(results(&mut socket, 2).await, json!([2, 3]));
}

#[tokio::test(start_paused = true)]
async fn retry_is_not_refused_while_an_earlier_attempt_waits_for_the_log() {
    let (cluster, node) = one_node().await;
    let shard = cluster.shard_of("a");
    let rude = publish("a", "rude");
    let before = cluster.submissions(shard);
    cluster.set_log(shard, Log::Stalls);
    let mut first = node.client("/v1/ws?user=ann").await;
    first.send("publish", rude.clone()).await;
    cluster.submitted(shard, before + 1).await;

    let mut moderator = Moderator::of(&[&node], "a");
    let mut second = node.client("/v1/ws?user=ann").await;
    second.send("publish", rude).await;
    judge(moderator.request().await);
    sleep(PAUSE).await;
    cluster.set_log(shard, Log::Works);
    assert_eq!(second.reply().await["ok"]["duplicates"], json!([true]));
}

#[tokio::test(start_paused = true)]
async fn service_sees_nothing_of_a_stranger_a_restricted_member_or_a_reused_id() {
    let (_cluster, node) = one_node().await;
    let mut moderator = Moderator::of(&[&node], "team");
    let mut ann = node.client("/v1/ws?user=ann").await;
    let mut bob = node.client("/v1/ws?user=bob").await;
    create(&mut ann, "team").await;
    assert_no_grant(&bob.call("publish", publish("team", "secret")).await.unwrap_err(), "a stranger");

    grant(&mut ann, "bob").await;
    let stored = publish("team", "hello");
    judged(&mut moderator, bob.ok("publish", stored.clone())).await;
    let mut reused = stored.clone();
    reused["messages"][0]["data"] = "rude".into();
    assert_eq!(bob.code("publish", reused).await, "conflict");

    let until = now().millis() + 60_000;
    ann.ok("restrict", json!({ "room": "team", "user": "bob", "until": until })).await;
    let error = bob.call("publish", publish("team", "secret")).await.unwrap_err();
    assert!(error["message"].as_str().unwrap().starts_with(&format!("restricted until {until}")), "{error}");
    assert_eq!(bob.ok("publish", stored).await["duplicates"], json!([true]));
    assert!(!moderator.has_request());
}

#[tokio::test(start_paused = true)]
async fn nothing_passes_before_the_checks_are_known_or_without_their_service() {
    let (_cluster, node) = one_node().await;
    let mut moderator = Moderator::new();
    let mut socket = node.client("/v1/ws?user=ann").await;
    node.rooms.checks().suspend();
    socket.send("publish", publish("a", "rude")).await;
    sleep(PAUSE).await;
    node.rooms.checks().replace(vec![moderator.check(json!({ "rooms": ["a"], "service": "fake" }))]);
    judge(moderator.request().await);
    assert_eq!(results(&mut socket, 1).await, json!(["invalid"]));

    let missing = json!({ "rooms": ["a"], "service": "missing", "on_failure": "accept" });
    node.rooms.checks().replace(vec![moderator.check(missing)]);
    assert_eq!(post(&node, "hello").await, "unavailable");
}

#[tokio::test(start_paused = true)]
async fn every_matching_check_must_accept_and_their_removal_lets_nothing_overtake() {
    let (_cluster, node) = one_node().await;
    let mut lenient = Moderator::new();
    let mut strict = Moderator::new();
    let definition = |rooms: &str| json!({ "rooms": [rooms], "service": "fake" });
    node.rooms.checks().replace(vec![lenient.check(definition("*")), strict.check(definition("a"))]);
    let mut socket = node.client("/v1/ws?user=ann").await;
    socket.send("publish", publish("a", "rude")).await;
    lenient.request().await.answer(200, r#"{"results": [{"ok": true}]}"#);
    judge(strict.request().await);
    assert_eq!(results(&mut socket, 1).await, json!(["invalid"]));

    socket.send("publish", publish("a", "one")).await;
    let requests = [lenient.request().await, strict.request().await];
    node.rooms.checks().replace(Vec::new());
    socket.send("publish", publish("a", "two")).await;
    sleep(PAUSE).await;
    for request in requests {
        judge(request);
    }
    assert_eq!(results(&mut socket, 2).await, json!([1, 2]));
    assert_eq!(node.rest().get("/v1/rooms/a/messages").await.body["items"][0]["data"], "one");
}

#[tokio::test(start_paused = true)]
async fn waiting_publishes_leave_the_nodes_backlog_to_others() {
    let (cluster, node) = one_node_with(|config| config.max_pipelined_publishes = 10).await;
    let mut moderator = Moderator::of(&[&node], "a");
    let mut sockets = [node.client("/v1/ws").await, node.room("a").await];
    for socket in &mut sockets {
        for number in 0..20 {
            socket.send("publish", publish("a", number)).await;
        }
    }
    let _hanging = moderator.request().await;
    let shard = cluster.shard_of("free");
    cluster.set_log(shard, Log::Stalls);
    sleep(PAUSE).await;
    for number in 0..18 {
        sockets[0].send("publish", publish("free", number)).await;
    }
    sleep(PAUSE).await;
    assert_eq!(cluster.submissions(shard), 18);
}
