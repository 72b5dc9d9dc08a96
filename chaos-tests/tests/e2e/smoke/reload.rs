//! The claim: **SIGHUP applies new limits, quotas, keys and the log filter; a configuration with a mistake changes nothing.**

use std::time::{SystemTime, UNIX_EPOCH};

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::probe::{Http, Socket, socket_url};
use chaos_tests::scratch::Scratch;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use roomkeeper_auth::{Claims, SigningKey};
use roomkeeper_types::MessageId;
use serde_json::json;

use crate::lost_majority::until_said;

const KEY: &str = "not a secret: a key of a test of reloading";

fn token(key: &str) -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let scopes = json!([{ "rooms": "*", "actions": ["publish", "create"] }]);
    let claims: Claims = serde_json::from_value(
        json!({ "sub": "ann", "exp": now + 3_600, "scopes": scopes, "cluster_role": "viewer" }),
    )
    .unwrap();
    SigningKey::read(KEY).unwrap().sign(&key.parse().unwrap(), &claims).unwrap()
}

fn bearer(key: &str) -> String {
    format!("Bearer {}", token(key))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sighup_applies_a_valid_configuration_and_no_other() {
    let scratch = Scratch::new().unwrap();
    let file = scratch.path().join("roomkeeper.toml");
    let write = |key: &str, rest: &str| {
        std::fs::write(&file, format!("auth.keys = ['{key} HS256 env:KEY']\n{rest}")).unwrap();
    };
    write("old", "");
    let settings = [("ROOMKEEPER_CONFIG", file.to_str().unwrap()), ("KEY", KEY)];
    let mut cluster = Cluster::start_with_settings(Setup::plain(1), &settings).await.unwrap();
    let (node, url) = (Pid::from_raw(cluster.pid(0).unwrap()), cluster.url(0));
    let (old, new) = (token("old"), token("new"));
    let message = |data: &str| json!([{ "id": MessageId::generate().to_string(), "data": data }]);
    let publish = async |key: &str, room: &str, data: &str| {
        let http = Http::new(&url).unwrap().with_text("authorization", &bearer(key));
        http.post(&format!("/v1/rooms/{room}/messages"), &json!({ "messages": message(data) })).await.unwrap()
    };
    let mut socket =
        Socket::open(&socket_url(&url, "/v1/ws"), &[("authorization", &bearer("old"))]).await.unwrap();

    write("new", "gateway.limits.max_message = 0");
    kill(node, Signal::SIGHUP).unwrap();
    until_said(
        &cluster,
        &["doctor", "--token", &old],
        1,
        &["was not reloaded", "gateway.limits.max_message"],
    )
    .await;
    assert_eq!(publish("new", "a", "text").await.code(), "unauthorized");
    socket.ok("publish", json!({ "room": "a", "messages": message("text") })).await.unwrap();

    write(
        "new",
        "gateway.limits.max_message = 10\nquotas.rooms_per_user = 1\nlog.filter = 'error'\nweight = 2",
    );
    kill(node, Signal::SIGHUP).unwrap();
    until_said(&cluster, &["doctor", "--token", &new], 1, &["restart the node to apply weight"]).await;
    until_said(&cluster, &["config", "show", "log.filter", "--token", &new], 0, &["file", "\"error\""]).await;
    until_said(&cluster, &["config", "show", "weight", "--token", &new], 0, &["default"]).await;
    socket.rest().await.unwrap();
    assert_eq!(publish("old", "a", "text").await.code(), "unauthorized");
    assert_eq!(publish("new", "a", "text").await.status, 200);
    assert_eq!(publish("new", "a", "a longer text").await.code(), "too_large");
    // The quota counts by shard, so one of these shares a shard with another.
    let mut refusals = Vec::new();
    for room in 0..chaos_tests::cluster::SHARDS {
        refusals.push(publish("new", &format!("room{room}"), "text").await.status);
    }
    assert!(refusals.iter().any(|status| *status != 200), "{refusals:?}");

    cluster.stop(0).await.unwrap();
    let log = std::fs::read_to_string(cluster.log(0)).unwrap();
    assert!(log.contains("was not reloaded") && !log.contains("stopping"), "{log}");
}
