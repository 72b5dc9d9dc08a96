//! Pages and streams show nothing from before a grant.

use serde_json::{Value, json};

use super::{column, create_team, rest, socket};
use crate::common::{Client, two_nodes, uuid};

async fn publish(client: &mut Client, messages: Value) {
    client.ok("publish", json!({ "room": "team", "messages": messages })).await;
}

#[tokio::test(start_paused = true)]
async fn hidden_message_looks_unknown_and_its_parts_have_no_data() {
    let (_cluster, first, second) = two_nodes().await;
    let mut ann = create_team(&first).await;
    let hidden = uuid();
    let opening = json!({ "id": hidden, "stream": "open", "data": "secret" });
    publish(&mut ann, json!([opening, { "id": uuid(), "ref": hidden, "data": "secret" }])).await;
    ann.ok("grant", json!({ "room": "team", "user": "bob", "since": "now" })).await;
    publish(&mut ann, json!([{ "id": uuid(), "ref": hidden, "data": "later" }])).await;

    for node in [&first, &second] {
        let mut bob = socket(node, "bob").await;
        bob.ok("join", json!({ "room": "team" })).await;
        publish(&mut ann, json!([{ "id": uuid(), "ref": hidden, "stream": "part", "data": "secret" }])).await;
        let part = bob.messages(1).await.remove(0);
        assert_eq!(
            (&part["stream"], &part["unread"], part.get("data")),
            (&json!("part"), &json!(false), None)
        );

        let http = rest(node, "bob");
        let get = async |query: &str| http.get(&format!("/v1/rooms/team/messages?{query}")).await.body;
        assert!(
            !get("from=3").await["items"].as_array().unwrap().iter().any(|item| item["data"] == "secret")
        );
        for query in [
            "current=true&last=9",
            "time=0&direction=around",
            "current=true&from=1",
            &format!("ref={hidden}"),
        ] {
            let page = get(query).await;
            assert_eq!(column(page["items"].as_array().unwrap(), "data"), json!(["later"]), "{query}");
            assert_eq!(page.get("previous"), None);
        }
        let refusal = get(&format!("id={hidden}")).await;
        assert_eq!(refusal["error"]["code"], "not_found");
        assert_eq!(refusal, get(&format!("id={}", uuid())).await);
    }
    let mut far = Client::open_proto(&second.url, "/v1/ws?user=ann").await;
    let page = far.ok("history", json!({ "room": "team", "from": { "id": hidden }, "only": "roots" })).await;
    let items = page["items"].as_array().unwrap();
    assert_eq!(column(items, "parts"), json!([["secret", "secret"]]));
    assert_eq!((column(items, "replies"), column(items, "progress")), (json!([2]), json!(["streaming"])));
}
