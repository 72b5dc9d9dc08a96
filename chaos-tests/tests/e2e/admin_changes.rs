//! Admin requests behind a load balancer. The claim: a change builds on every finished change, whichever node took that one.

use chaos_tests::cluster::Cluster;
use chaos_tests::probe::Http;
use reqwest::Method;
use serde_json::{Value, json};

const NODES: usize = 3;

/// Each turn goes to the next node.
async fn send(cluster: &Cluster, turn: usize, method: &Method, path: &str, body: &Value) -> Value {
    let admin = Http::new(format!("http://{}", cluster.addresses(turn % NODES).admin)).unwrap();
    let admin = admin.with("roomkeeper-admin", "1").with("content-type", "application/json");
    let answer = admin.send(method.clone(), &format!("/v1/{path}"), body.to_string()).await.unwrap();
    assert!(answer.status < 300, "turn {turn}, {method} {path}: {}", answer.body);
    answer.body
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn change_keeps_the_setting_that_another_node_has_just_changed() {
    let cluster = Cluster::start(NODES).await.unwrap();
    for turn in 0..50 * NODES {
        let apps = json!([format!("bot{turn}")]);
        let service = json!({ "url": "http://127.0.0.1:9/unused", "apps": apps });
        send(&cluster, turn, &Method::PUT, "services/model", &service).await;
        let moved = json!({ "url": "http://127.0.0.1:9/moved", "replace": true });
        assert_eq!(send(&cluster, turn + 1, &Method::POST, "services/model", &moved).await["apps"], apps);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_change_sees_the_one_that_another_node_has_just_made() {
    let cluster = Cluster::start(NODES).await.unwrap();
    let url = "http://127.0.0.1:9/unused";
    let secret = "whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
    let changes = [
        (Method::PUT, "services/model", json!({ "url": url })),
        (Method::PUT, "services/model", json!({ "url": url, "apps": ["bot"] })),
        (Method::PUT, "checks/safety", json!({ "rooms": ["dm:*"], "service": "model" })),
        (Method::DELETE, "checks/safety", Value::Null),
        (Method::DELETE, "services/model", Value::Null),
        (Method::PUT, "limits/user:ann", json!({ "messages_per_second": 100 })),
        (Method::PUT, "limits/user:ann", json!({ "messages_per_second": 200 })),
        (Method::DELETE, "limits/user:ann", Value::Null),
        (Method::PUT, "webhooks/mirror", json!({ "rooms": ["dm:*"], "url": url, "secret": secret })),
        (Method::DELETE, "webhooks/mirror", Value::Null),
    ];
    // Each change reaches each node ten times.
    let requests = changes.iter().cycle().take(10 * NODES * changes.len());
    for (turn, (method, path, body)) in requests.enumerate() {
        send(&cluster, turn, method, path, body).await;
    }
}
