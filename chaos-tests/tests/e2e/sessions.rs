//! Sessions of an app on real nodes. The claims: **a session's token survives a restart**, and is valid only in its own
//! cluster; the commands that replace its key or remove its app do what they say.

use chaos_tests::cluster::Cluster;
use chaos_tests::probe::Http;
use roomkeeper_types::RoomName;
use serde_json::json;

async fn deploy(cluster: &Cluster) {
    let (code, said) = cluster.roomkeeper(&["app", "deploy", "../examples/apps/shop.ts"]).await.unwrap();
    assert_eq!(code, 0, "{said}");
}

/// Without any token.
fn stranger(cluster: &Cluster, node: usize) -> Http {
    Http::new(cluster.url(node)).unwrap()
}

fn visitor(cluster: &Cluster, node: usize, token: &str) -> Http {
    stranger(cluster, node).with_text("authorization", &format!("Bearer {token}"))
}

async fn begin(cluster: &Cluster, node: usize) -> (RoomName, String) {
    let login = json!({ "type": "login", "user": "ann" });
    let begun = stranger(cluster, node).post("/v1/sessions/shop", &login).await.unwrap();
    assert_eq!((begun.status, &begun.body["answer"]), (201, &json!("hello, ann")), "{}", begun.body);
    (begun.body["room"].as_str().unwrap().parse().unwrap(), begun.body["token"].as_str().unwrap().to_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_of_a_session_survives_a_restart_and_no_change() {
    let mut cluster = Cluster::start(1).await.unwrap();
    deploy(&cluster).await;
    let (_, token) = begin(&cluster, 0).await;
    cluster.kill9(0).await.unwrap();
    cluster.start_node(0).await.unwrap();
    let event = json!({ "type": "add", "item": "tea" });
    let answer = visitor(&cluster, 0, &token).post("/v1/session", &event).await.unwrap();
    assert_eq!(answer.status, 200, "{}", answer.body);

    let last = token.len() - 10;
    let other = if &token[last..=last] == "A" { "B" } else { "A" };
    let changed = format!("{}{other}{}", &token[..last], &token[last + 1..]);
    let refused = visitor(&cluster, 0, &changed).post("/v1/session", &event).await.unwrap();
    assert_eq!((refused.status, refused.code()), (401, "unauthorized"));

    // Another key ends no session, unless that is asked for.
    let (room, token) = begin(&cluster, 0).await;
    let path = format!("/v1/session?id={}", roomkeeper_types::MessageId::generate());
    for (flags, status) in [(&[][..], 200), (&["--end-sessions"], 403)] {
        let (code, said) = cluster.roomkeeper(&[&["app", "rotate-key"], flags].concat()).await.unwrap();
        assert_eq!(code, 0, "{said}");
        let used = visitor(&cluster, 0, &token).post(&path, &event).await.unwrap();
        assert_eq!(used.status, status, "{room}: {}", used.body);
    }
    let (_, token) = begin(&cluster, 0).await;
    let elsewhere = Cluster::start(1).await.unwrap();
    deploy(&elsewhere).await;
    let refused = visitor(&elsewhere, 0, &token).post("/v1/session", &event).await.unwrap();
    assert_eq!((refused.status, refused.code()), (403, "forbidden"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn app_with_rooms_is_removed_only_by_force() {
    let cluster = Cluster::start(1).await.unwrap();
    deploy(&cluster).await;
    let (room, token) = begin(&cluster, 0).await;
    let (code, said) = cluster.roomkeeper(&["app", "remove", "shop"]).await.unwrap();
    assert!(code == 1 && said.contains(&format!("shop has rooms, such as {room}")), "{code}: {said}");
    let (code, said) = cluster.roomkeeper(&["app", "remove", "shop", "--force"]).await.unwrap();
    assert!(code == 0 && said.contains("shop is removed"), "{code}: {said}");
    let event = json!({ "type": "add", "item": "tea" });
    let refused = visitor(&cluster, 0, &token).post("/v1/session", &event).await.unwrap();
    assert_eq!(refused.code(), "unavailable", "{}", refused.body);
    let refused = stranger(&cluster, 0).post("/v1/sessions/shop", &event).await.unwrap();
    assert_eq!(refused.code(), "not_found", "{}", refused.body);
    let (code, said) = cluster.roomkeeper(&["app", "rollback", "shop"]).await.unwrap();
    assert!(code == 0 && said == "shop v3 runs", "{code}: {said}");
    begin(&cluster, 0).await;
}
