//! The claim: **the settings in `[gateway.room_defaults]` reach the rooms of a real node.**

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::probe::Http;
use roomkeeper_types::MessageId;
use serde_json::json;

const SETTINGS: [(&str, &str); 3] = [
    ("ROOMKEEPER_GATEWAY_ROOM_DEFAULTS_RETAIN", "1h"),
    ("ROOMKEEPER_GATEWAY_ROOM_DEFAULTS_RETAIN_MESSAGES", "3"),
    ("ROOMKEEPER_GATEWAY_ROOM_DEFAULTS_MAX_MEMBERS", "40"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_room_has_the_configured_options() {
    let cluster = Cluster::start_with_settings(Setup::plain(1), &SETTINGS).await.unwrap();
    let http = Http::new(cluster.url(0)).unwrap();
    let publish = json!({ "messages": [{ "id": MessageId::generate().to_string(), "data": 1 }] });
    assert_eq!(http.post("/v1/rooms/a/messages", &publish).await.unwrap().status, 200);
    let options =
        json!({ "retain_ms": 3_600_000, "retain_messages": 3, "presence": true, "max_members": 40 });
    assert_eq!(http.get("/v1/rooms/a").await.unwrap().body["options"], options);
}
