//! Who may run an app, and in whose name.

use std::time::Duration;

use http::Method;
use serde_json::json;

use super::{nodes, now, open, rest, scope, token, token_until};

const WHO: &str = "
    import { app } from 'roomkeeper:app';
    export default app({ session: {}, on: { who: (_, { from }) => from } });";

/// Users may do everything in their own rooms, and an app may tell any room.
#[tokio::test(start_paused = true)]
async fn room_gets_an_app_only_from_a_user_who_may_create_all_rooms_of_that_app() {
    let (cluster, owner, other) = nodes().await;
    cluster.deploy("admin", WHO);
    let create = json!({ "room": "~eve:eve", "app": "admin" });
    for scopes in [json!([]), scope("admin:eve", &["create"]), scope("admin:*", &["publish"])] {
        let eve = token("eve", scopes);
        assert_eq!(open(&other, "/v1/ws", &eve).await.code("create", create.clone()).await, "forbidden");
        let put =
            rest(&owner, Some(&eve)).send(Method::PUT, "/v1/rooms/~eve:eve", r#"{"app":"admin"}"#).await;
        assert_eq!(put.code(), "forbidden");
    }
    open(&other, "/v1/ws", &token("eve", scope("admin:*", &["create"]))).await.ok("create", create).await;
    let mut ann = open(&other, "/v1/ws", &token("ann", scope("admin:ann", &["create"]))).await;
    ann.ok("create", json!({ "room": "admin:ann", "app": "admin" })).await;
}

#[tokio::test(start_paused = true)]
async fn token_of_a_session_proves_its_user_only_to_that_app_and_until_the_users_token_expires() {
    let (cluster, _owner, node) = nodes().await;
    cluster.deploy("shop", WHO);
    cluster.deploy("bank", WHO);
    let post =
        async |token: &str, path: &str| rest(&node, Some(token)).post(path, json!({ "type": "who" })).await;
    let begin = async |token: &str| {
        let begun = post(token, "/v1/sessions/shop").await.body;
        assert_eq!(begun["answer"], "ann", "{begun}");
        begun["token"].as_str().unwrap().to_owned()
    };
    let is_stranger = async |token: &str, path: &str| {
        post(token, path).await.body["answer"].as_str().unwrap().starts_with("visitor-")
    };
    assert!(is_stranger(&begin(&token("ann", json!([]))).await, "/v1/sessions/bank").await);

    let expires = now() + 4;
    let renewed = begin(&begin(&token_until("ann", json!([]), expires)).await).await;
    while now() <= expires {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(post(&renewed, "/v1/session").await.body["answer"], "ann", "the session itself goes on");
    assert!(is_stranger(&renewed, "/v1/sessions/shop").await);
    rest(&node, Some(&renewed)).delete("/v1/session").await;
    assert_eq!(post(&renewed, "/v1/session?else=new").await.code(), "gone");
}
