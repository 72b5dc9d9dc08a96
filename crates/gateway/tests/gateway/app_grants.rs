//! Apps in granted rooms: their events, their views, and the notices that the outbox delivers.

use std::time::Duration;

use roomkeeper_host::config::RateLimits;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::apps::{history, publish};
use crate::common::{Client, Cluster, Log, PATIENCE, Served, one_node, one_node_with};
use crate::metrics::until;

const CLUB: &str = "
    import { app, grant, refuse, revoke, tell, value } from 'roomkeeper:app';
    const count = value<number>('count');
    const add = () => { count.set((count.get() ?? 0) + 1); return count.get(); };
    export default app({
      access: 'granted',
      on: {
        add,
        invite({ user, actions }) { grant(user, actions); return add(); },
        remove({ user }) { revoke(user); return add(); },
        manages: (_, { canManage }) => canManage,
        secret() { console.log('it ran'); refuse('a secret'); },
        pass({ to }) { tell(to, { type: 'found' }); },
      },
      told: { found() { grant('ann'); } },
      views: { count: () => count.get() ?? 0 },
    });";

const ROOM: &str = "club:a";

async fn user(node: &Served, name: &str) -> Client {
    node.client(&format!("/v1/ws?user={name}")).await
}

/// A node with the club, and ann, who has created its room with one event.
async fn with_club() -> (Cluster, Served, Client) {
    let (cluster, node) = one_node_with(|config| config.rates = RateLimits::NONE).await;
    cluster.deploy("club", CLUB);
    let mut ann = user(&node, "ann").await;
    assert_eq!(ask(&mut ann, json!({ "type": "add" })).await, 1);
    (cluster, node, ann)
}

async fn ask(client: &mut Client, event: Value) -> Value {
    client.ok("publish", publish(ROOM, &[event])).await["answers"][0].clone()
}

fn invite(user: &str) -> Value {
    json!({ "type": "invite", "user": user })
}

async fn members(client: &mut Client, room: &str) -> Vec<Value> {
    let listed = client.ok("grants", json!({ "room": room })).await;
    listed["grants"].as_array().unwrap().iter().map(|grant| grant["user"].clone()).collect()
}

fn assert_no_grant(error: &Value) {
    assert_eq!(error["code"], "forbidden", "{error}");
    assert!(error["message"].as_str().unwrap().starts_with("no grant"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn room_of_a_granted_app_is_granted_however_it_is_created_and_an_older_one_is_not() {
    let (cluster, node) = one_node().await;
    cluster.deploy("club", &CLUB.replace("access: 'granted',", ""));
    let (mut ann, mut eve) = (user(&node, "ann").await, user(&node, "eve").await);
    let add = [json!({ "type": "add" })];
    ann.ok("publish", publish("club:old", &add)).await;

    cluster.deploy("club", CLUB);
    for (command, fields) in [
        ("join", json!({ "room": "club:join" })),
        ("publish", publish("club:publish", &add)),
        ("watch", json!({ "room": "club:watch", "view": "count" })),
        ("create", json!({ "room": "club:create", "options": { "access": "token" } })),
        ("create", json!({ "room": "other", "app": "club" })),
    ] {
        let room = fields["room"].as_str().unwrap();
        ann.ok(command, fields.clone()).await;
        assert_eq!(members(&mut ann, room).await, ["ann"], "{room}");
        assert_no_grant(&eve.call("publish", publish(room, &add)).await.unwrap_err());
    }
    eve.ok("publish", publish("club:old", &[json!({ "type": "pass", "to": "club:told" })])).await;
    while ann.call("grants", json!({ "room": "club:told" })).await.is_err() {
        sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(members(&mut ann, "club:told").await, ["ann"]);
    assert_eq!(ann.code("publish", publish("club:old", &[invite("bob")])).await, "invalid");
    node.logged("grant works only in a room with grants").await;
}

#[tokio::test(start_paused = true)]
async fn session_belongs_to_its_visitor_if_the_app_or_the_operator_says_granted() {
    for (access, patterns) in [("session: {}, access: 'granted',", None), ("session: {},", Some("club:*"))] {
        let patterns = patterns.into_iter().map(|pattern| pattern.parse().unwrap());
        let (cluster, node) = one_node_with(|config| config.granted_rooms = patterns.collect()).await;
        cluster.deploy("club", &CLUB.replace("access: 'granted',", access));
        let begun = node.rest().post("/v1/sessions/club", json!({ "type": "manages" })).await.body;
        assert_eq!(begun["answer"], true, "{begun}");
        let session =
            node.rest().with("authorization", format!("Bearer {}", begun["token"].as_str().unwrap()));
        assert_eq!(session.post("/v1/session", json!({ "type": "add" })).await.body["answer"], 1);
        let add = publish(begun["room"].as_str().unwrap(), &[json!({ "type": "add" })]);
        assert_no_grant(&user(&node, "eve").await.call("publish", add).await.unwrap_err());
        assert!(session.delete("/v1/session").await.status.is_success());
    }
}

#[tokio::test(start_paused = true)]
async fn app_does_not_run_for_a_user_without_a_grant_whose_retry_is_still_a_duplicate() {
    let (_cluster, node, mut ann) = with_club().await;
    let (mut bob, secret) = (user(&node, "bob").await, [json!({ "type": "secret" })]);
    assert_no_grant(&bob.call("publish", publish(ROOM, &secret)).await.unwrap_err());
    assert_eq!(
        ann.code("publish", publish(ROOM, &[invite("bob"), json!({ "type": "none" })])).await,
        "invalid"
    );
    assert_eq!(members(&mut ann, ROOM).await, ["ann"]);

    ask(&mut ann, invite("bob")).await;
    let stored = publish(ROOM, &[json!({ "type": "add" })]);
    bob.ok("publish", stored.clone()).await;
    ask(&mut ann, json!({ "type": "remove", "user": "bob" })).await;
    assert_no_grant(&bob.call("publish", publish(ROOM, &secret)).await.unwrap_err());
    let again = bob.ok("publish", stored).await;
    assert_eq!((&again["duplicates"], &again["answers"]), (&json!([true]), &json!([3])));
    assert_eq!(node.lines(), []);
}

#[tokio::test(start_paused = true)]
async fn app_does_not_run_for_a_restricted_user_or_a_forbidden_mention_of_all() {
    let (_cluster, node, mut ann) = with_club().await;
    let mut bob = user(&node, "bob").await;
    let secret = || publish(ROOM, &[json!({ "type": "secret" })]);
    ask(&mut ann, invite("bob")).await;
    ann.ok("restrict", json!({ "room": ROOM, "user": "bob", "until": 4_102_444_800_000_u64 })).await;
    assert_eq!(bob.code("publish", secret()).await, "forbidden");
    ann.ok("restrict", json!({ "room": ROOM, "user": "bob", "until": 0 })).await;

    for number in 0..99 {
        ann.ok("grant", json!({ "room": ROOM, "user": format!("u{number}") })).await;
    }
    let to_all = |mut fields: Value| {
        fields["messages"][0]["mentions"] = json!({ "all": true });
        fields
    };
    assert_eq!(bob.code("publish", to_all(secret())).await, "forbidden");
    ann.ok("publish", to_all(publish(ROOM, &[json!({ "type": "add" })]))).await;
    assert_eq!(ask(&mut bob, json!({ "type": "add" })).await, 4);
    assert_eq!(node.lines(), []);
}

#[tokio::test(start_paused = true)]
async fn handler_sees_the_grant_that_the_senders_last_event_left() {
    let (cluster, _node, mut ann) = with_club().await;
    let (shard, manages) = (cluster.shard_of(ROOM), json!({ "type": "manages" }));
    cluster.set_log(shard, Log::Stalls);
    let demote = json!({ "type": "invite", "user": "ann", "actions": ["publish"] });
    for event in [manages.clone(), manages.clone(), demote, manages] {
        ann.send("publish", publish(ROOM, &[event])).await;
    }
    sleep(Duration::from_millis(50)).await;
    cluster.set_log(shard, Log::Works);
    for answer in [json!(true), json!(true), json!(2), json!(false)] {
        assert_eq!(ann.reply().await["ok"]["answers"], json!([answer]));
    }
}

/// If the grant's item counted, the first event of the round would be stale, and the second would seem to follow it.
#[tokio::test(start_paused = true)]
async fn grant_that_enters_the_log_ahead_of_a_round_neither_repeats_nor_reorders_it() {
    let (cluster, node, mut ann) = with_club().await;
    until(&node, "app_tells_total{outcome=\"delivered\"}", 1.0).await;
    let (shard, mut manager) = (cluster.shard_of(ROOM), user(&node, "ann").await);
    sleep(Duration::from_millis(50)).await;
    let before = cluster.submissions(shard);
    cluster.set_log(shard, Log::Stalls);
    let add = || publish(ROOM, &[json!({ "type": "add" })]);
    // One round waits for the log, with the grant behind it. The next round collects meanwhile.
    ann.send("publish", add()).await;
    cluster.submitted(shard, before + 1).await;
    manager.send("grant", json!({ "room": ROOM, "user": "bob" })).await;
    cluster.submitted(shard, before + 2).await;
    for event in [json!({ "type": "add" }), invite("cy"), invite("cy"), json!({ "type": "add" })] {
        ann.send("publish", publish(ROOM, &[event])).await;
    }
    sleep(Duration::from_millis(50)).await;
    let runs = node.scrape().value("app_run_duration_seconds_count");
    cluster.set_log(shard, Log::Works);
    for (answer, offset) in [(2, 2), (3, 4), (4, 5), (5, 7), (6, 8)] {
        let ok = ann.reply().await["ok"].take();
        assert_eq!((&ok["answers"], &ok["offsets"]), (&json!([answer]), &json!([offset])));
    }
    assert_eq!(node.scrape().value("app_run_duration_seconds_count"), runs + 1.0);
}

#[tokio::test(start_paused = true)]
async fn view_needs_the_grant_also_when_its_value_is_shared() {
    let (_cluster, node, mut ann) = with_club().await;
    let (mut bob, count) = (user(&node, "bob").await, json!({ "room": ROOM, "view": "count" }));
    assert_no_grant(&bob.call("watch", count.clone()).await.unwrap_err());
    let once = async || node.rest().get("/v1/rooms/club:a/views/count?user=bob").await;
    assert_eq!(once().await.code(), "forbidden");

    ask(&mut ann, invite("bob")).await;
    assert!(once().await.status.is_success());
    assert_eq!(ann.ok("watch", count.clone()).await["value"], 2);
    assert_eq!(bob.ok("watch", count).await["value"], 2);
    // The event that revokes changes the value too.
    for (event, value) in [(json!({ "type": "remove", "user": "bob" }), 3), (json!({ "type": "add" }), 4)] {
        ask(&mut ann, event).await;
        assert_eq!(ann.push().await.unwrap()["view"]["value"], value);
    }
    assert_no_grant(&bob.push().await.unwrap()["view"]["error"]);
    // A change of no row.
    ann.ok("grant", json!({ "room": ROOM, "user": "bob", "actions": ["subscribe"] })).await;
    assert_eq!(bob.push().await.unwrap()["view"]["value"], 4);
    ann.ok("grant", json!({ "room": ROOM, "user": "bob", "actions": ["publish"] })).await;
    assert_no_grant(&bob.push().await.unwrap()["view"]["error"]);
}

#[tokio::test(start_paused = true)]
async fn notices_arrive_at_once_without_any_app_and_an_idle_outbox_reads_nothing() {
    let (cluster, node) = one_node().await;
    let (mut ann, mut bob) = (user(&node, "ann").await, user(&node, "bob").await);
    ann.ok("join", json!({ "room": "~ann:grants" })).await;
    bob.ok("join", json!({ "room": "~bob:grants" })).await;
    sleep(Duration::from_millis(1_100)).await;
    let scans = cluster.scans();
    sleep(Duration::from_millis(1_100)).await;
    assert_eq!(cluster.scans(), scans);

    let begun = Instant::now();
    let create = json!({ "room": "team", "options": { "access": "granted" } });
    bob.ok("create", create).await;
    assert_eq!(bob.messages(1).await[0]["data"], json!({ "type": "granted", "room": "team" }));
    assert!(begun.elapsed() < Duration::from_millis(500));

    bob.ok("grant", json!({ "room": "team", "user": "ann" })).await;
    assert_eq!(ann.messages(1).await[0]["data"]["type"], "granted");
    bob.ok("delete", json!({ "room": "team" })).await;
    cluster.sweep(cluster.shard_of("team"));
    for client in [&mut ann, &mut bob] {
        assert_eq!(client.messages(1).await[0]["data"], json!({ "type": "revoked", "room": "team" }));
    }
}

#[tokio::test(start_paused = true)]
async fn notices_that_wait_hold_up_no_other_event_and_arrive_afterwards() {
    let (cluster, node, mut ann) = with_club().await;
    let stalled = |room: &str| cluster.shard_of(room) != cluster.shard_of(ROOM);
    let bob = (0..100).map(|n| format!("bob{n}")).find(|bob| stalled(&format!("~{bob}:grants"))).unwrap();
    let plain = (0..100).map(|n| format!("plain{n}")).find(|room| !stalled(room)).unwrap();
    ann.ok("create", json!({ "room": plain })).await;
    let mut notified = user(&node, &bob).await;
    notified.ok("join", json!({ "room": format!("~{bob}:grants") })).await;
    until(&node, "app_tells_total{outcome=\"delivered\"}", 1.0).await;
    let shard = cluster.shard_of(&format!("~{bob}:grants"));
    let before = cluster.submissions(shard);
    cluster.set_log(shard, Log::Stalls);
    ask(&mut ann, invite(&bob)).await;
    cluster.submitted(shard, before + 1).await;
    // Scans skip the first two from now on, although the running pass has only the first.
    for event in [json!({ "type": "remove", "user": bob }), invite(&bob)] {
        sleep(Duration::from_millis(20)).await;
        ask(&mut ann, event).await;
    }

    let begun = Instant::now();
    ask(&mut ann, json!({ "type": "pass", "to": plain })).await;
    while history(&node, &plain).await.is_empty() {
        assert!(begun.elapsed() < PATIENCE, "the event waits behind the notice");
        sleep(Duration::from_millis(10)).await;
    }
    assert!(begun.elapsed() < Duration::from_millis(500), "{:?}", begun.elapsed());
    cluster.set_log(shard, Log::Works);
    let notices: Vec<_> =
        notified.messages(3).await.iter().map(|item| item["data"]["type"].clone()).collect();
    assert_eq!(notices, ["granted", "revoked", "granted"]);
}
