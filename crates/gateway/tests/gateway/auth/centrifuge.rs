//! The tokens of Centrifuge's clients, and the key of its API.

use std::time::Duration;

use roomkeeper_auth::{Algorithm, KeyRing, Subject, Verifier, VerifyingKey};
use roomkeeper_host::config::GatewayConfig;
use serde_json::{Value, json};

use super::{asking, master, nodes, nodes_asking_within, nodes_with, now, open, rest};
use crate::common::{API_KEY, Centrifuge, Cluster, Served, config, uuid};

fn subscribe(channel: &str, claims: Value) -> Value {
    json!({ "channel": channel, "token": Centrifuge::token(claims) })
}

#[tokio::test(start_paused = true)]
async fn connection_needs_a_valid_connection_token_in_time() {
    let (cluster, node, _) = nodes_asking_within(Duration::from_secs(1)).await;
    let theirs =
        Centrifuge::token(json!({ "sub": "ann", "scopes": [{ "rooms": "*", "actions": ["subscribe"] }] }));
    let of_channel = Centrifuge::token(json!({ "sub": "ann", "channel": "a" }));
    let forged = format!("{}.{}", theirs.rsplit_once('.').unwrap().0, of_channel.rsplit_once('.').unwrap().1);
    for token in ["", "x", &forged, &of_channel] {
        let mut client = Centrifuge::open(&node).await;
        client.client.send("connect", json!({ "token": token })).await;
        assert_eq!(client.next().await, Err(3500), "{token}");
    }
    assert_eq!(Centrifuge::open(&node).await.next().await, Err(3502));
    assert_eq!(rest(&node, Some(&theirs)).get("/v1/rooms").await.status, 401);

    let mut client = Centrifuge::open(&node).await;
    let expired = Centrifuge::token(json!({ "sub": "ann", "exp": now() }));
    assert_eq!(client.code("connect", json!({ "token": expired })).await, 109);
    client.ok("connect", json!({ "token": theirs })).await;
    assert_eq!(client.code("subscribe", json!({ "channel": "a" })).await, 103);
    assert_eq!(client.ok("refresh", json!({ "token": master("ann") })).await["expires"], true);
    client.ok("subscribe", json!({ "channel": "a" })).await;
    cluster.revoke(Subject::User("ann".into()), None);
    assert_eq!(client.next().await, Err(3005));
}

#[tokio::test(start_paused = true)]
async fn expired_token_of_a_former_key_asks_for_a_new_token() {
    let (_cluster, node, _other) = nodes().await;
    let former = jsonwebtoken::EncodingKey::from_secret(b"a key that the nodes no longer have").unwrap();
    for kid in [None, Some("former".to_owned())] {
        let header = jsonwebtoken::Header { kid, ..jsonwebtoken::Header::default() };
        let sign = |claims: Value| jsonwebtoken::encode(&header, &claims, &former).unwrap();
        let mut client = Centrifuge::open(&node).await;
        let expired = sign(json!({ "sub": "ann", "exp": 1 }));
        assert_eq!(client.code("connect", json!({ "token": expired })).await, 109);
        client.ok("connect", json!({ "token": master("ann") })).await;
        for (exp, code) in [(1, 109), (now() + 3600, 103)] {
            let token = sign(json!({ "sub": "ann", "channel": "a", "exp": exp }));
            assert_eq!(client.code("subscribe", json!({ "channel": "a", "token": token })).await, code);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn unexpired_token_of_a_retired_key_asks_for_a_new_token() {
    let key = VerifyingKey::read(Algorithm::Hs256, "the key that replaces the retired one").unwrap();
    let restarted = Verifier::new([("k-2".parse().unwrap(), key)], None, None).unwrap();
    let access = asking();
    let mut ring = KeyRing::default();
    let both =
        [access.key_changes().unwrap().borrow().configured_keys(), restarted.configured_keys()].concat();
    ring.retire(&"k".parse().unwrap(), &both).unwrap();
    let access = access.with_tokens(restarted.clone(), true, Duration::from_secs(5));
    access.replace_configured_keys(restarted.with_ring(&ring));
    let cluster = Cluster::new(4);
    let node = Served::guarded(&cluster, config(), access).await;

    let mut client = Centrifuge::open(&node).await;
    assert_eq!(client.code("connect", json!({ "token": master("ann") })).await, 109);
}

#[tokio::test(start_paused = true)]
async fn subscription_token_opens_one_channel_until_it_expires_or_is_revoked() {
    let (cluster, _owner, other) = nodes().await;
    let mut ann = Centrifuge::connect(&other, "ann").await;
    for claims in [
        json!({ "sub": "bob", "channel": "a" }),
        json!({ "sub": "ann", "channel": "b" }),
        json!({ "sub": "ann" }),
    ] {
        assert_eq!(ann.code("subscribe", subscribe("a", claims)).await, 103);
    }
    assert_eq!(
        ann.code("subscribe", subscribe("#bob", json!({ "sub": "ann", "channel": "#bob" }))).await,
        103
    );
    for channel in ["a", "b"] {
        ann.ok(
            "subscribe",
            subscribe(channel, json!({ "sub": "ann", "channel": channel, "exp": now() + 2 })),
        )
        .await;
    }
    assert_eq!(ann.code("publish", json!({ "channel": "a", "data": 1 })).await, 103);
    ann.ok("sub_refresh", subscribe("b", json!({ "sub": "ann", "channel": "b", "jti": "j" }))).await;
    assert_eq!(ann.push("unsubscribe").await["code"], 2501);
    for room in ["a", "b"] {
        cluster.append(cluster.shard_of(room), room, json!(room));
    }
    assert_eq!(ann.push("pub").await["data"], "b");
    let stale = subscribe("b", json!({ "sub": "ann", "channel": "b", "exp": 1 }));
    let error = ann.call("sub_refresh", stale).await.unwrap_err();
    assert!(error["code"] == 109 && error["temporary"] == true, "{error}");
    cluster.revoke(Subject::Id("j".into()), None);
    assert_eq!(ann.push("unsubscribe").await["code"], 2501);
    assert_eq!(ann.code("subscribe", json!({ "channel": "b" })).await, 103);
}

#[tokio::test(start_paused = true)]
async fn reader_with_a_backlog_gets_nothing_once_its_subscription_token_is_revoked() {
    let (cluster, owner, other) = nodes().await;
    for (node, channel) in [(&owner, "a"), (&other, "b")] {
        let append = |data| cluster.append(cluster.shard_of(channel), channel, data);
        let mut ann = Centrifuge::connect(node, "ann").await;
        ann.ok("subscribe", subscribe(channel, json!({ "sub": "ann", "channel": channel, "jti": channel })))
            .await;
        // Nothing runs between these calls, so the socket wakes up to deliveries and the revocation at once.
        append(json!("before"));
        cluster.revoke(Subject::Id(channel.into()), None);
        append(json!("after"));
        assert_eq!(ann.push("unsubscribe").await["code"], 2501);
    }
}

#[tokio::test(start_paused = true)]
async fn subscriber_opens_a_channel_but_chooses_none_of_its_options() {
    let (_cluster, _owner, other) = nodes().await;
    let mut eve = Centrifuge::connect(&other, "eve").await;
    eve.ok("sub_refresh", subscribe("a", json!({ "sub": "eve", "channel": "a" }))).await;
    let create = |data: Value| json!({ "method": "create", "data": data });
    for data in [
        json!({ "room": "a", "options": { "access": "granted" } }),
        json!({ "room": "a", "options": { "retain_messages": 1 } }),
        json!({ "room": "a", "app": "clock" }),
    ] {
        assert_eq!(eve.code("rpc", create(data.clone())).await, 103, "{data}");
    }
    eve.ok("rpc", create(json!({ "room": "a" }))).await;
}

#[tokio::test(start_paused = true)]
async fn first_subscriber_does_not_become_the_manager_of_a_private_channel() {
    let config = GatewayConfig { granted_rooms: vec!["team".parse().unwrap()], ..config() };
    let (_cluster, owner, other) = nodes_with(config, Duration::from_secs(5)).await;
    for node in [&owner, &other] {
        for user in ["eve", ""] {
            let mut client = Centrifuge::connect(node, user).await;
            let request = subscribe("team", json!({ "sub": user, "channel": "team" }));
            assert_eq!(client.code("subscribe", request.clone()).await, 103, "{user}");
            client.ok("sub_refresh", request).await;
            let create = json!({ "method": "create", "data": { "room": "team" } });
            assert_eq!(client.code("rpc", create).await, 103, "{user}");
        }
        // Its connection token has scopes, but for another room.
        let token = super::token("eve", super::scope("other", &["create"]));
        let mut eve = Centrifuge::open(node).await;
        eve.ok("connect", json!({ "token": token })).await;
        let request = subscribe("team", json!({ "sub": "eve", "channel": "team" }));
        assert_eq!(eve.code("subscribe", request).await, 103);
    }
    assert_eq!(rest(&owner, Some(&master("ann"))).put("/v1/rooms/team").await.status, 201);
}

#[tokio::test(start_paused = true)]
async fn visitors_own_no_channel_and_change_no_message() {
    let (_cluster, _owner, other) = nodes().await;
    let mut visitor = Centrifuge::connect(&other, "").await;
    assert_eq!(visitor.code("publish", json!({ "channel": "x#anonymous", "data": 1 })).await, 103);
    let hold = json!({ "room": "a", "hold_ms": 1_000, "messages": [{ "id": uuid(), "data": 1 }] });
    let refused = visitor.call("rpc", json!({ "method": "publish", "data": hold })).await.unwrap_err();
    assert!(refused["message"].as_str().unwrap().contains("all visitors share"), "{refused}");

    // A token that names the user `anonymous` has the visitors' name too.
    let token = super::token("anonymous", super::scope("a", &["publish", "create"]));
    let mut namesake = open(&other, "/v1/ws", &token).await;
    let id = uuid();
    namesake
        .ok("publish", json!({ "room": "a", "messages": [{ "id": id, "data": 1, "stream": "open" }] }))
        .await;
    for (command, message) in [
        ("edit", json!({ "id": uuid(), "ref": id, "data": 2 })),
        ("redact", json!({ "id": uuid(), "ref": id })),
        ("publish", json!({ "id": uuid(), "ref": id, "data": 2, "stream": "part" })),
    ] {
        assert_eq!(namesake.code(command, json!({ "room": "a", "messages": [message] })).await, "forbidden");
    }
    let reply = json!({ "id": uuid(), "ref": id, "data": 2 });
    namesake.ok("publish", json!({ "room": "a", "messages": [reply] })).await;
}

#[tokio::test(start_paused = true)]
async fn subscription_tokens_are_refused_before_they_outgrow_a_voucher() {
    let (_cluster, _owner, other) = nodes().await;
    let mut ann = Centrifuge::connect(&other, "ann").await;
    for n in 0..100 {
        let channel = format!("{n:0>120}");
        if let Err(error) =
            ann.call("subscribe", subscribe(&channel, json!({ "sub": "ann", "channel": channel }))).await
        {
            assert!(error["code"] == 106 && n > 50, "{n}: {error}");
            return;
        }
    }
    panic!("there is no bound");
}

#[tokio::test(start_paused = true)]
async fn no_token_replaces_a_grant() {
    let (_cluster, owner, other) = nodes().await;
    let mut ann = open(&owner, "/v1/rooms/a/ws", &master("ann")).await;
    ann.ok("create", json!({ "options": { "access": "granted" } })).await;
    ann.ok("grant", json!({ "user": "bob" })).await;
    let request = subscribe("a", json!({ "sub": "bob", "channel": "a" }));
    let mut client_side = Centrifuge::connect(&other, "bob").await;
    client_side.ok("subscribe", request.clone()).await;
    let connect = json!({ "token": Centrifuge::token(json!({ "sub": "bob", "channels": ["a"] })) });
    let mut server_side = Centrifuge::open(&other).await;
    assert!(server_side.ok("connect", connect.clone()).await["subs"]["a"].is_object());
    ann.ok("revoke", json!({ "user": "bob" })).await;
    ann.publish(None, json!("private")).await;
    assert_eq!(client_side.push("unsubscribe").await["code"], 2500);
    assert_eq!(client_side.code("subscribe", request).await, 103);
    assert_eq!(server_side.push("unsubscribe").await["code"], 2000);
    assert!(Centrifuge::open(&other).await.ok("connect", connect).await["subs"].is_null());
}

#[tokio::test(start_paused = true)]
async fn api_key_publishes_once_to_any_channel_but_reads_no_personal_one() {
    let (_cluster, owner, other) = nodes().await;
    open(&owner, "/v1/rooms/a/ws", &master("ann"))
        .await
        .ok("create", json!({ "options": { "access": "granted" } }))
        .await;
    let body = json!({ "channels": ["a", "#bob", "audit#cluster"], "data": 1, "idempotency_key": "k" });
    assert_eq!(
        other.rest().with("x-api-key", "wrong").post("/api/broadcast", body.clone()).await.status,
        401
    );
    let api = other.rest().with("authorization", format!("apikey {API_KEY}"));
    for _ in 0..2 {
        let responses = &api.post("/api/broadcast", body.clone()).await.body["result"]["responses"];
        let seen = [
            &responses[0]["result"]["offset"],
            &responses[1]["result"]["offset"],
            &responses[2]["error"]["code"],
        ];
        assert_eq!(seen, [1, 1, 102], "{responses}");
    }
    let history = api.post("/api/history", json!({ "channel": "a", "limit": -1 })).await.body;
    assert_eq!(history["result"]["publications"][0]["data"], 1, "{history}");
    for (method, body, code) in [
        ("history", json!({ "channel": "#bob", "limit": 1 }), 103),
        ("presence", json!({ "channel": "#bob" }), 103),
        ("publish", json!({ "channel": "a", "data": 2, "idempotency_key": "k" }), 107),
        ("publish", json!({ "channel": "a", "data": 2, "skip_history": true }), 107),
        ("info", json!({}), 108),
    ] {
        assert_eq!(api.post(&format!("/api/{method}"), body).await.body["error"]["code"], code, "{method}");
    }
}
