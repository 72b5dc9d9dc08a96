//! The limits of one user or one prefix of rooms: they hold on every transport and across owners, and no other client feels them.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use roomkeeper_cluster::BackupHandler;
use roomkeeper_limits::customers::{Answers, Exchange, Limit, Nodes, Tally};
use roomkeeper_types::NodeId;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::common::{
    API_KEY, Centrifuge, Client, Cluster, Fallback, Log, Moderator, Served, Way, two_nodes, uuid,
};

/// What a message of [`publish`] counts: its data, and the overhead.
const SIZE: u64 = 1_000;
const SECOND: Duration = Duration::from_secs(1);

type Peer = (NodeId, Arc<Exchange>);

/// The nodes' exchanges, which ask each other directly.
#[derive(Clone, Default)]
struct Peers(Arc<OnceLock<Vec<Peer>>>);

impl Nodes for Peers {
    fn count(&self) -> usize {
        2
    }

    fn ask_all(&self, question: Bytes, _: Duration) -> BoxFuture<'_, Answers<Bytes>> {
        Box::pin(join_all(self.0.get().unwrap().iter().map(move |(node, exchange)| {
            let question = question.clone();
            async move { (*node, Ok(exchange.answer(question).await)) }
        })))
    }
}

/// Like `Peers`, with a third node that is down.
struct OneSilent(Peers);

impl Nodes for OneSilent {
    fn count(&self) -> usize {
        3
    }

    fn ask_all(&self, question: Bytes, timeout: Duration) -> BoxFuture<'_, Answers<Bytes>> {
        Box::pin(async move {
            let mut answers = self.0.ask_all(question, timeout).await;
            answers.push((NodeId(9), Err("it is silent".to_owned())));
            answers
        })
    }
}

/// Two nodes with limits. `owner` owns everything.
struct Limited {
    cluster: Cluster,
    owner: Served,
    other: Served,
    exchange: Arc<Exchange>,
    peers: Peers,
}

impl Limited {
    async fn start(subject: &str, limit: Value) -> Self {
        let (cluster, owner, other) = two_nodes().await;
        let peers = Peers::default();
        let exchanges = [&owner, &other].map(|node| (node.id(), node.rooms.exchange(peers.clone())));
        for (_, exchange) in peers.0.get_or_init(|| exchanges.to_vec()).clone() {
            tokio::spawn(async move { exchange.run().await });
        }
        let limited = Self { cluster, owner, other, exchange: exchanges[0].1.clone(), peers };
        limited.set(&[(subject, limit)]);
        limited
    }

    fn set(&self, limits: &[(&str, Value)]) {
        let encode = |limit: &Value| serde_json::from_value::<Limit>(limit.clone()).unwrap().encode();
        let records: Vec<_> = limits.iter().map(|(subject, limit)| (*subject, encode(limit))).collect();
        for node in [&self.owner, &self.other] {
            node.rooms.customers().set_limits(records.iter().map(|(subject, record)| (*subject, record)));
        }
    }

    async fn client(&self, user: &str) -> Client {
        Way::FarSession.open(&self.owner, &self.other, "", user).await
    }

    /// A room with this prefix for each node.
    fn rooms_of_both(&self, prefix: &str) -> [String; 2] {
        let first = format!("{prefix}0");
        let mut names = (1..).map(|n| format!("{prefix}{n}"));
        let second = names.find(|name| self.cluster.shard_of(name) != self.cluster.shard_of(&first)).unwrap();
        self.cluster.set_owner(self.cluster.shard_of(&second), Some(self.other.id()));
        [first, second]
    }
}

fn publish(room: &str) -> Value {
    json!({ "room": room, "messages": [{ "id": uuid(), "data": "x".repeat(SIZE as usize - 66) }] })
}

/// Publishes until the rooms are full, and returns how many messages fitted.
async fn fill(client: &mut Client, room: &str) -> u64 {
    for stored in 0..100 {
        if let Err(error) = client.call("publish", publish(room)).await {
            assert_eq!((&error["code"], &error["retry"]), (&json!("too_large"), &json!(false)), "{error}");
            assert_eq!(error["cause"], "storage_limit");
            // The released chat knows it by these words.
            assert!(error["message"].as_str().unwrap().starts_with("stored bytes of "), "{error}");
            return stored;
        }
    }
    panic!("{room} never filled");
}

/// Tries to publish a hundred messages a second, and returns how many were stored.
async fn flood(client: &mut Client, room: &str, time: Duration) -> u64 {
    let (end, mut stored) = (Instant::now() + time, 0);
    while Instant::now() < end {
        match client.call("publish", publish(room)).await {
            Ok(_) => stored += 1,
            Err(error) => assert_eq!(error["code"], "rate_limited", "{error}"),
        }
        sleep(Duration::from_millis(10)).await;
    }
    stored
}

#[tokio::test(start_paused = true)]
async fn rate_refuses_new_messages_in_order_and_answers_a_retry() {
    for way in Way::ALL {
        let nodes = Limited::start("user:ann", json!({ "messages_per_second": 2 })).await;
        let mut ann = way.open(&nodes.owner, &nodes.other, "a", "ann").await;
        let first = publish("a");
        ann.ok("publish", first.clone()).await;
        let pair =
            json!({ "room": "a", "messages": [{ "id": uuid(), "data": 1 }, { "id": uuid(), "data": 2 }] });
        let error = ann.call("publish", pair.clone()).await.unwrap_err();
        assert!(
            error["message"].as_str().unwrap().contains("of the user ann: at most 2;"),
            "{way:?} {error}"
        );
        // One more would fit, but must not overtake the pair.
        assert_eq!(ann.code("publish", publish("a")).await, "rate_limited");
        assert_eq!(ann.ok("publish", first).await["offsets"], json!([1]));
        nodes.client("bob").await.ok("publish", publish("a")).await;
        sleep(Duration::from_millis(error["retry_after_ms"].as_u64().unwrap())).await;
        assert_eq!(ann.ok("publish", pair).await["offsets"], json!([3, 4]));
        assert_eq!(nodes.owner.scrape().value("limited_total{limit=\"customer_messages\"}"), 2.0);
    }
}

#[tokio::test(start_paused = true)]
async fn new_rooms_and_grants_count_against_a_rate_but_revocations_pass() {
    let nodes = Limited::start("user:ann", json!({ "messages_per_second": 2 })).await;
    let mut ann = nodes.client("ann").await;
    let grant = |user| json!({ "room": "team", "user": user });
    ann.ok("create", json!({ "room": "team", "options": { "access": "granted" } })).await;
    ann.ok("grant", grant("bob")).await;
    assert_eq!(ann.code("grant", grant("kim")).await, "rate_limited");
    for command in ["create", "join"] {
        assert_eq!(ann.code(command, json!({ "room": "~ann:new" })).await, "rate_limited", "{command}");
    }
    ann.ok("revoke", grant("bob")).await;
    ann.ok("join", json!({ "room": "team" })).await;
}

#[tokio::test(start_paused = true)]
async fn first_members_and_settings_count_against_a_rate() {
    let nodes = Limited::start("user:ann", json!({ "messages_per_second": 3 })).await;
    let mut ann = nodes.client("ann").await;
    ann.ok("create", json!({ "room": "team", "members": [{ "user": "bob" }, { "user": "kim" }] })).await;
    for (command, fields) in [
        ("describe", json!({ "room": "team", "receipts": true })),
        ("notify", json!({ "room": "team" })),
        ("restrict", json!({ "room": "team", "user": "bob", "until": 0 })),
    ] {
        assert_eq!(ann.code(command, fields).await, "rate_limited", "{command}");
    }
}

#[tokio::test(start_paused = true)]
async fn empty_rooms_fill_a_limit_of_bytes() {
    let nodes = Limited::start("user:ann", json!({ "bytes": 150 })).await;
    let mut ann = nodes.client("ann").await;
    let room = |name: &str| json!({ "room": format!("~ann:{name}") });
    ann.ok("create", room("a")).await;
    ann.ok("join", room("b")).await;
    for command in ["create", "join"] {
        assert_eq!(ann.code(command, room("c")).await, "too_large", "{command}");
    }
    assert_eq!(nodes.exchange.list().await.limits[0].usage.unwrap().bytes, 128);
    assert_eq!(ann.code("create", room("a")).await, "already_exists");
    ann.ok("delete", room("a")).await;
    ann.ok("create", room("c")).await;
    ann.ok("join", room("grants")).await;
}

#[tokio::test(start_paused = true)]
async fn full_rooms_refuse_every_transport() {
    let nodes = Limited::start("prefix:acme.", json!({ "bytes": 3 * SIZE })).await;
    let (owner, other) = (&nodes.owner, &nodes.other);
    assert_eq!(fill(&mut nodes.client("ann").await, "acme.a").await, 3);
    for way in Way::ALL {
        let mut bob = way.open(owner, other, "acme.b", "bob").await;
        assert_eq!(bob.code("publish", publish("acme.b")).await, "too_large", "{way:?}");
    }
    for node in [owner, other] {
        let body = json!({ "messages": [{ "id": uuid(), "data": 1 }] });
        assert_eq!(node.rest().post("/v1/rooms/acme.b/messages?route=proxy", body).await.code(), "too_large");
        let mut fallback = Fallback::open(node, node, json!({ "user": "bob" }), false).await;
        assert_eq!(fallback.call("publish", publish("acme.b")).await.unwrap_err()["code"], "too_large");
        let publication = json!({ "channel": "acme.b", "data": 1 });
        assert_eq!(Centrifuge::connect(node, "bob").await.code("publish", publication.clone()).await, 106);
        let answer = node.rest().with("x-api-key", API_KEY).post("/api/publish", publication).await;
        assert_eq!(answer.body["error"]["code"], 106, "{answer:?}");
    }
    nodes.client("ann").await.ok("publish", publish("acme")).await;
}

#[tokio::test(start_paused = true)]
async fn full_rooms_answer_retries_and_take_messages_as_soon_as_space_is_freed() {
    let nodes = Limited::start("own-rooms", json!({ "bytes": 3 * SIZE + 500 })).await;
    let mut ann = nodes.client("ann").await;
    let first = publish("~ann:a");
    ann.ok("publish", first.clone()).await;
    assert_eq!(fill(&mut ann, "~ann:b").await, 2);
    assert_eq!(fill(&mut nodes.client("bob").await, "~bob:a").await, 3);

    nodes.set(&[("own-rooms", json!({ "bytes": 1 }))]);
    assert_eq!(ann.ok("publish", first.clone()).await["offsets"], json!([1]));
    let target = &first["messages"][0]["id"];
    let edit = json!({ "room": "~ann:a", "messages": [{ "id": uuid(), "ref": target, "data": 1 }] });
    assert_eq!(ann.code("edit", edit).await, "too_large");
    ann.ok("redact", json!({ "room": "~ann:a", "messages": [{ "id": uuid(), "ref": target }] })).await;
    nodes.set(&[("own-rooms", json!({ "bytes": 3 * SIZE + 500 }))]);
    assert_eq!(fill(&mut ann, "~ann:b").await, 1);

    let trim = json!({ "options": { "retain_messages": 1 } }).to_string();
    let rest = nodes.owner.rest().with("roomkeeper-user", "ann");
    assert_eq!(rest.send(http::Method::PATCH, "/v1/rooms/~ann:b", &trim).await.status, 200);
    assert_eq!(fill(&mut ann, "~ann:c").await, 2);
    ann.ok("delete", json!({ "room": "~ann:c" })).await;
    assert_eq!(fill(&mut ann, "~ann:d").await, 2);

    nodes.set(&[("own-rooms", json!({ "bytes": 1 })), ("user:ann", json!({ "bytes": 5 * SIZE + 500 }))]);
    assert_eq!(fill(&mut ann, "~ann:d").await, 2);
}

#[tokio::test(start_paused = true)]
async fn retry_gets_no_final_refusal_while_its_first_attempt_is_in_flight() {
    let nodes = Limited::start("prefix:a", json!({ "bytes": 2 * SIZE })).await;
    let (mut phone, mut again) = (nodes.client("ann").await, nodes.client("ann").await);
    phone.ok("publish", publish("a")).await;
    let shard = nodes.cluster.shard_of("a");
    nodes.cluster.set_log(shard, Log::Stalls);
    let mut last = publish("a");
    last["timeout_ms"] = 500.into();
    assert_eq!(phone.code("publish", last.clone()).await, "timeout");
    nodes.set(&[("prefix:a", json!({ "bytes": SIZE }))]);
    last["timeout_ms"] = 5_000.into();
    assert_eq!(again.code("publish", last.clone()).await, "rate_limited");
    nodes.cluster.set_log(shard, Log::Works);
    sleep(SECOND).await;
    assert_eq!(again.ok("publish", last).await["offsets"], json!([2]));
}

#[tokio::test(start_paused = true)]
async fn hold_is_confirmed_only_while_there_is_space() {
    let nodes = Limited::start("prefix:a", json!({ "bytes": 9 * SIZE })).await;
    let mut ann = nodes.client("ann").await;
    let mut holds = Vec::new();
    for _ in 0..2 {
        let mut hold = publish("a");
        hold["hold_ms"] = 60_000.into();
        holds.push(json!({ "room": "a", "ids": [hold["messages"][0]["id"]] }));
        ann.ok("publish", hold).await;
    }
    ann.ok("confirm", holds[0].clone()).await;
    nodes.set(&[("prefix:a", json!({ "bytes": 2 * SIZE - 1 }))]);
    assert_eq!(ann.code("confirm", holds[1].clone()).await, "too_large");
    assert_eq!(ann.ok("confirm", holds[0].clone()).await["offsets"], json!([1]));
    ann.ok("rollback", holds[1].clone()).await;
}

#[tokio::test(start_paused = true)]
async fn bytes_of_all_owners_count_together_also_during_a_failover() {
    let nodes = Limited::start("prefix:acme.", json!({ "bytes": 10 * SIZE })).await;
    let [here, there] = nodes.rooms_of_both("acme.");
    let mut ann = nodes.client("ann").await;
    for _ in 0..4 {
        ann.ok("publish", publish(&there)).await;
    }
    assert_eq!(fill(&mut ann, &here).await, 6);
    sleep(3 * SECOND).await;
    assert_eq!(fill(&mut ann, &there).await, 0);
    let usage = nodes.exchange.list().await.limits[0].usage.unwrap();
    assert_eq!((usage.bytes, usage.refused), (10 * SIZE, 2));

    let shard = nodes.cluster.shard_of(&there);
    nodes.cluster.set_owner(shard, None);
    assert_eq!(fill(&mut ann, &here).await, 0);
    assert_eq!(nodes.exchange.list().await.errors.len(), 1);
    nodes.cluster.set_owner(shard, Some(nodes.owner.id()));
    assert_eq!(fill(&mut ann, &there).await, 0);
}

#[tokio::test(start_paused = true)]
async fn failover_hides_no_bytes_that_the_lost_owner_has_stored() {
    let nodes = Limited::start("prefix:acme.", json!({ "bytes": 3 * SIZE })).await;
    let [here, there] = nodes.rooms_of_both("acme.");
    let mut ann = nodes.client("ann").await;
    assert_eq!(fill(&mut ann, &there).await, 3);
    let shard = nodes.cluster.shard_of(&there);
    nodes.cluster.set_owner(shard, None);
    assert_eq!(ann.code("publish", publish(&here)).await, "rate_limited");
    nodes.cluster.set_owner(shard, Some(nodes.owner.id()));
    sleep(SECOND).await;
    assert_eq!(fill(&mut ann, &here).await, 0);
}

#[tokio::test(start_paused = true)]
async fn listing_names_a_silent_node_only_while_a_shard_is_not_counted() {
    let nodes = Limited::start("prefix:a", json!({ "bytes": 3 * SIZE })).await;
    nodes.client("ann").await.ok("publish", publish("a")).await;
    let exchange = nodes.owner.rooms.exchange(OneSilent(nodes.peers.clone()));
    let shard = nodes.cluster.shard_of("a");
    nodes.cluster.set_owner(shard, None);
    assert_eq!(exchange.list().await.errors, ["the rooms of n9 are not counted: it is silent"]);
    nodes.cluster.set_owner(shard, Some(nodes.other.id()));
    let listing = exchange.list().await;
    assert_eq!(listing.errors, Vec::<String>::new());
    assert_eq!(listing.limits[0].usage.unwrap().bytes, SIZE);
}

#[tokio::test(start_paused = true)]
async fn owners_share_a_rate_and_one_gets_all_of_it_when_the_other_is_idle() {
    let nodes = Limited::start("user:ann", json!({ "messages_per_second": 20 })).await;
    let [here, there] = nodes.rooms_of_both("room");
    let (mut phone, mut laptop) = (nodes.client("ann").await, nodes.client("ann").await);
    let mut both =
        async |time| tokio::join!(flood(&mut phone, &here, time), flood(&mut laptop, &there, time));
    both(2 * SECOND).await;
    let (one, other) = both(3 * SECOND).await;
    assert!((27..=33).contains(&one) && (27..=33).contains(&other), "{one} and {other}");
    sleep(3 * SECOND).await;
    flood(&mut phone, &here, 2 * SECOND).await;
    let alone = flood(&mut phone, &here, 2 * SECOND).await;
    assert!((36..=44).contains(&alone), "{alone}");
    nodes.set(&[]);
    sleep(SECOND).await;
    assert!(flood(&mut phone, &here, SECOND).await > 40);
}

#[tokio::test(start_paused = true)]
async fn activity_counts_own_rooms_and_names_each_limited_client_once() {
    let nodes = Limited::start("own-rooms", json!({ "messages_per_second": 2 })).await;
    let mut config = crate::common::config();
    config.rates.messages_per_user = 3;
    nodes.owner.rooms.reconfigure(config);
    let load = async {
        sleep(SECOND / 10).await;
        let mut ann = nodes.client("ann").await;
        let bob = nodes.owner.rest().with("roomkeeper-user", "bob");
        for _ in 0..5 {
            drop(ann.call("publish", publish("~ann:a")).await);
            bob.post("/v1/rooms/b/messages", json!({ "messages": [{ "id": uuid(), "data": 1 }] })).await;
        }
    };
    let (activity, ()) = tokio::join!(nodes.exchange.activity(SECOND, String::new()), load);
    let counts = |tallies: &[Tally]| tallies.iter().map(|it| json!([it.name, it.count])).collect::<Value>();
    assert_eq!(counts(&activity.rooms), json!([["~ann:a", 2], ["b", 3]]), "Ann has most of the bytes");
    assert_eq!(counts(&activity.users), json!([["ann", 2], ["bob", 3]]));
    assert_eq!(counts(&activity.limited), json!([["ann", 3], ["bob", 2]]));
    assert_eq!(activity.limited[1].reason.as_deref(), Some("messages per second of one user: at most 3"));
    let listed = nodes.exchange.list().await.own_rooms;
    assert_eq!((listed[0].subject.as_str(), listed[0].usage.unwrap().bytes), ("~ann:", 2 * SIZE));
}

#[tokio::test(start_paused = true)]
async fn unsent_uploads_count_as_stored_with_the_bytes_that_have_arrived() {
    let nodes = Limited::start("user:ann", json!({ "bytes": 1_500 })).await;
    let mut ann = crate::files::User::named(&nodes.other.url, "ann");
    ann.room = "~ann:a";
    let id = uuid();
    let second = uuid();
    let bytes = "x".repeat(1_000);
    for id in [&id, &second] {
        assert_eq!(ann.create(id, 1_000).await.status, 201, "an empty upload takes no space");
    }
    assert_eq!(ann.patch(&id, 0, &bytes).await.status, 204);
    assert_eq!(ann.patch(&second, 0, &bytes).await.code(), "too_large");
    assert_eq!(ann.create(&uuid(), 1_000).await.code(), "too_large");
    assert_eq!(ann.create(&id, 1_000).await.status, 201, "a retry passes");
}

fn batch(room: &str, count: usize) -> Value {
    let messages: Vec<_> = (0..count).map(|n| json!({ "id": uuid(), "data": n })).collect();
    json!({ "room": room, "messages": messages })
}

#[tokio::test(start_paused = true)]
async fn forbidden_batch_costs_its_sender_and_a_stored_one_the_customer() {
    let nodes = Limited::start("prefix:a", json!({ "messages_per_second": 10 })).await;
    let mut ann = nodes.client("ann").await;
    crate::grants::create(&mut ann, "a").await;
    sleep(SECOND).await;
    for (number, way) in Way::ALL.into_iter().enumerate() {
        let mut eve = way.open(&nodes.owner, &nodes.other, "a", &format!("eve{number}")).await;
        assert_eq!(eve.code("grant", json!({ "room": "a", "user": "kim" })).await, "forbidden", "{way:?}");
        assert_eq!(eve.code("publish", batch("a", 100)).await, "forbidden", "{way:?}");
        let error = eve.call("publish", batch("a", 1)).await.unwrap_err();
        assert!(error["message"].as_str().unwrap().starts_with("a limit is reached;"), "{error}");
    }
    let eve = crate::grants::rest(&nodes.other, "eve");
    for code in ["forbidden", "rate_limited"] {
        assert_eq!(eve.post("/v1/rooms/a/messages", batch("a", 100)).await.code(), code);
    }
    ann.ok("publish", batch("a", 100)).await;
    sleep(5 * SECOND).await;
    assert_eq!(nodes.client("bob").await.code("publish", publish("ab")).await, "rate_limited");
}

#[tokio::test(start_paused = true)]
async fn member_who_has_used_up_the_customers_rate_can_be_restricted() {
    let nodes = Limited::start("prefix:a", json!({ "messages_per_second": 10 })).await;
    let mut ann = nodes.client("ann").await;
    ann.ok("create", json!({ "room": "a", "members": [{ "user": "eve" }] })).await;
    sleep(SECOND).await;
    nodes.client("eve").await.ok("publish", batch("a", 100)).await;
    assert_eq!(ann.code("describe", json!({ "room": "a", "receipts": true })).await, "rate_limited");
    ann.ok("restrict", json!({ "room": "a", "user": "eve", "until": 4_000_000_000_000_u64 })).await;
}

#[tokio::test(start_paused = true)]
async fn stranger_does_not_learn_that_a_customer_is_full() {
    let nodes = Limited::start("prefix:a", json!({ "bytes": 2 * SIZE })).await;
    let mut ann = nodes.client("ann").await;
    crate::grants::create(&mut ann, "a").await;
    fill(&mut ann, "a").await;
    assert_eq!(nodes.client("eve").await.code("publish", publish("a")).await, "forbidden");
}

#[tokio::test(start_paused = true)]
async fn publish_in_a_check_holds_no_space_and_causes_no_debt() {
    let nodes = Limited::start("prefix:a", json!({ "bytes": 2 * SIZE, "messages_per_second": 2 })).await;
    let mut moderator = Moderator::of(&[&nodes.owner], "a");
    let mut ann = nodes.client("ann").await;
    ann.send("publish", batch("a", 30)).await;
    let waiting = moderator.request().await;
    sleep(SECOND * 6 / 10).await;
    nodes.client("bob").await.ok("publish", publish("ab")).await;
    waiting.answer(200, &json!({ "results": vec![json!({ "ok": true }); 30] }).to_string());
    assert_eq!(ann.reply().await["error"]["code"], "too_large");
    nodes.client("bob").await.ok("publish", publish("ab")).await;
}

#[tokio::test(start_paused = true)]
async fn batch_with_an_unknown_outcome_costs_only_its_sender() {
    let nodes = Limited::start("prefix:a", json!({ "messages_per_second": 10 })).await;
    let shard = nodes.cluster.shard_of("a");
    let eve = crate::grants::rest(&nodes.owner, "eve");
    nodes.cluster.set_log(shard, Log::LosesAnswers);
    assert_eq!(eve.post("/v1/rooms/a/messages", batch("a", 100)).await.code(), "unavailable");
    nodes.cluster.set_log(shard, Log::Works);
    assert_eq!(eve.post("/v1/rooms/a/messages", batch("a", 1)).await.code(), "rate_limited");
    nodes.client("ann").await.ok("publish", publish("a")).await;
}
