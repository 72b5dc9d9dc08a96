//! Rooms whose messages can be proven.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ct_merkle::{ConsistencyProof, InclusionProof, RootHash};
use http::{Method, StatusCode};
use roomkeeper_auth::{Note, NoteKey};
use serde_json::{Value, json};
use sha2::Sha256;

use crate::common::{Rest, one_node, uuid};

fn hashes(proof: &Value) -> Vec<u8> {
    let hash = |hash: &Value| STANDARD.decode(hash.as_str().unwrap()).unwrap();
    proof.as_array().unwrap().iter().flat_map(hash).collect()
}

/// The room's checkpoint, signed with the key that the node names.
async fn checkpoint(rest: &Rest) -> RootHash<Sha256> {
    let answer = rest.get("/v1/rooms/a/checkpoint").await;
    assert_eq!((answer.status, answer.header("content-type")), (StatusCode::OK, "text/plain; charset=utf-8"));
    let keys = rest.get("/v1/proof-keys").await.body;
    let key: NoteKey = keys["keys"][0].as_str().unwrap().parse().unwrap();
    let note = Note::read(answer.body.as_str().unwrap()).unwrap();
    assert!(matches!(note.check(&key), Ok(Some(_))), "{note:?}");
    let checkpoint = note.checkpoint().unwrap();
    let life = rest.get("/v1/rooms/a").await.body["life"].take();
    assert_eq!(checkpoint.origin, format!("{}/a/{}", key.name(), life.as_str().unwrap()));
    RootHash::new(checkpoint.root.into(), checkpoint.size)
}

#[tokio::test(start_paused = true)]
async fn message_is_proven_as_readers_see_it_also_when_it_is_trimmed() {
    let (cluster, node) = one_node().await;
    cluster.enable_proofs();
    let rest = node.rest().with("roomkeeper-user", r#"a"nn"#);
    let options = json!({ "options": { "proofs": true, "retain_messages": 2 } }).to_string();
    assert_eq!(rest.send(Method::PUT, "/v1/rooms/a", &options).await.status, StatusCode::CREATED);
    assert_eq!(rest.get("/v1/rooms/a").await.body["options"]["proofs"], true);
    assert_eq!(checkpoint(&rest).await.num_leaves(), 0);
    assert_eq!(rest.get("/v1/rooms/a/proofs").await.body["items"], json!([]));

    let first = json!({ "messages": [{ "id": uuid(), "data": "first", "sent": 5 }] });
    rest.post("/v1/rooms/a/messages", first).await;
    let before = checkpoint(&rest).await;
    let first = rest.get("/v1/rooms/a/proofs").await.body["items"][0]["message"].take();
    let more = json!({ "messages": [{ "id": uuid(), "data": { "n": [1.0, null] } }, { "id": uuid(), "data_b64": "AAE=" }] });
    rest.post("/v1/rooms/a/messages", more).await;

    let root = checkpoint(&rest).await;
    let kept = rest.get("/v1/rooms/a/proofs").await.body["items"].take();
    let trimmed = rest.get("/v1/rooms/a/proofs?from=1").await.body["items"].take();
    assert_eq!((kept[0]["offset"].as_u64(), trimmed[0]["offset"].as_u64()), (Some(2), Some(1)));
    assert_eq!((trimmed.as_array().unwrap().len(), &trimmed[0]["message"]), (1, &Value::Null));
    for (index, message, proof) in
        [(0, &first, &trimmed[0]), (1, &kept[0]["message"], &kept[0]), (2, &kept[1]["message"], &kept[1])]
    {
        let proof = InclusionProof::try_from_bytes(hashes(&proof["proof"])).unwrap();
        let message = message.as_str().unwrap();
        assert!(root.verify_inclusion(&message, index, &proof).is_ok(), "{message}");
        let changed = message.replace("a", "b");
        assert!(root.verify_inclusion(&changed, index, &proof).is_err());
    }
    let seen = rest.get("/v1/rooms/a/messages").await.body;
    for (item, proven) in seen["items"].as_array().unwrap().iter().zip(kept.as_array().unwrap()) {
        let mut message: Value = serde_json::from_str(proven["message"].as_str().unwrap()).unwrap();
        let fields = message.as_object_mut().unwrap();
        assert_eq!(fields.remove("room"), Some(json!("a")));
        assert!(fields.remove("life").is_some());
        assert_eq!(message, *item);
    }

    let proof = rest.get("/v1/rooms/a/consistency?from=1&to=3").await.body;
    let proof = ConsistencyProof::try_from_bytes(hashes(&proof["proof"])).unwrap();
    assert!(root.verify_consistency(&before, &proof).is_ok());
}

#[tokio::test(start_paused = true)]
async fn room_has_proofs_only_where_an_operator_has_enabled_them() {
    let (cluster, node) = one_node().await;
    let rest = node.rest();
    let options = json!({ "options": { "proofs": true } }).to_string();
    let refused = rest.send(Method::PUT, "/v1/rooms/a", &options).await;
    assert_eq!((refused.status, refused.code()), (StatusCode::BAD_REQUEST, "bad_request"));
    assert!(refused.body.to_string().contains("`roomkeeper audit enable-proofs`"), "{}", refused.body);
    assert_eq!(rest.get("/v1/proof-keys").await.body, json!({ "keys": [] }));
    assert_eq!(rest.get("/v1/rooms/a").await.code(), "not_found");
    cluster.enable_proofs();
    assert_eq!(rest.send(Method::PUT, "/v1/rooms/a", &options).await.status, StatusCode::CREATED);
}

#[tokio::test(start_paused = true)]
async fn proof_that_there_cannot_be_is_a_bad_request() {
    let (cluster, node) = one_node().await;
    cluster.enable_proofs();
    let rest = node.rest();
    rest.put("/v1/rooms/plain").await;
    for what in ["checkpoint", "proofs", "consistency?from=1"] {
        let refused = rest.get(&format!("/v1/rooms/plain/{what}")).await;
        assert_eq!((refused.status, refused.code()), (StatusCode::BAD_REQUEST, "bad_request"), "{what}");
        assert_eq!(rest.get(&format!("/v1/rooms/none/{what}")).await.code(), "not_found");
    }
    rest.send(Method::PUT, "/v1/rooms/a", r#"{"options": {"proofs": true}}"#).await;
    assert_eq!(rest.get("/v1/rooms/a/consistency?from=1").await.code(), "bad_request");
    rest.post("/v1/rooms/a/messages", json!({ "messages": [{ "id": uuid(), "data": 1 }] })).await;
    for wrong in
        ["proofs?size=2", "proofs?size=0", "consistency?from=2", "consistency?from=1&to=2", "consistency"]
    {
        assert_eq!(rest.get(&format!("/v1/rooms/a/{wrong}")).await.code(), "bad_request", "{wrong}");
    }
    assert_eq!(rest.get("/v1/rooms/a/proofs?from=2").await.body["items"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn proof_covers_the_descriptions_of_files() {
    let (cluster, node) = one_node().await;
    cluster.enable_proofs();
    let mut ann = crate::files::User::named(&node.url, "ann");
    ann.room = "a";
    let rest = ann.rest();
    rest.send(Method::PUT, "/v1/rooms/a", &json!({ "options": { "proofs": true } }).to_string()).await;
    let id = ann.send("x").await;
    let proven = rest.get("/v1/rooms/a/proofs").await.body["items"][0].take();
    let message = proven["message"].as_str().unwrap();
    assert_eq!(
        serde_json::from_str::<Value>(message).unwrap()["files"],
        json!([crate::files::photo(&id, 1)])
    );
    let proof = InclusionProof::try_from_bytes(hashes(&proven["proof"])).unwrap();
    assert!(checkpoint(&rest).await.verify_inclusion(&message, 0, &proof).is_ok(), "{message}");
}
