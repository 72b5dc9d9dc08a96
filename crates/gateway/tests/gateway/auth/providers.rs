//! Tokens of a provider whose keys nodes have to fetch.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use roomkeeper_auth::{KeyPair, Provider, SigningKey, Verifier, Vouching};
use roomkeeper_identity::{Access, Fetch};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{SECRET, bearer, now, open, rest};
use crate::common::{Cluster, Served, config};

const ISSUER: &str = "https://corp.example";

/// The provider: the seed of the one key that it has, by which the key is also called. `None`: it is away.
type Corp = Arc<Mutex<Option<u8>>>;

fn pair(seed: u8) -> KeyPair {
    KeyPair::of_seed(&[seed; 32]).unwrap()
}

/// What it publishes.
fn answer(url: &str, seed: u8) -> Value {
    if url.ends_with("/.well-known/openid-configuration") {
        return json!({ "issuer": ISSUER, "jwks_uri": format!("{ISSUER}/keys"), "token_endpoint": format!("{ISSUER}/token") });
    }
    let pem = pair(seed).public_pem;
    let base64: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
    // The last 32 bytes of the file are the key.
    let der = STANDARD.decode(base64).unwrap();
    let x = URL_SAFE_NO_PAD.encode(&der[der.len() - 32..]);
    json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "kid": seed.to_string(), "x": x }] })
}

async fn node(cluster: &Cluster, corp: &Corp) -> Served {
    let corp = corp.clone();
    let fetch: Fetch = Arc::new(move |url, _| {
        let seed = *corp.lock().unwrap();
        let answer = seed.map(|seed| answer(&url, seed).to_string().into_bytes());
        Box::pin(async move { answer.ok_or_else(|| "away".to_owned()) })
    });
    node_fetching(cluster, fetch).await
}

async fn node_fetching(cluster: &Cluster, fetch: Fetch) -> Served {
    let provider = json!({
        "name": "corp", "url": ISSUER, "client_id": "rooms", "rules": [{ "rooms": "chat", "actions": ["publish", "create"] }],
    });
    let provider = Provider::new(serde_json::from_value(provider).unwrap()).unwrap();
    let tokens = Verifier::new([], None, None).unwrap().with_providers(vec![provider]).unwrap();
    let access = Access::open(Vouching::new(SECRET).unwrap());
    let access = access.with_tokens(tokens, true, Duration::from_secs(5)).with_fetch(fetch);
    Served::guarded(cluster, config(), access).await
}

fn token(seed: u8) -> String {
    let claims = json!({ "iss": ISSUER, "aud": "rooms", "sub": "ann", "exp": now() + 600 });
    let key = SigningKey::read(&pair(seed).private_pem).unwrap();
    key.sign(&seed.to_string().parse().unwrap(), &serde_json::from_value(claims).unwrap()).unwrap()
}

#[tokio::test(start_paused = true)]
async fn client_waits_for_the_key_of_its_token_wherever_it_brings_it() {
    let (cluster, corp) = (Cluster::new(4), Corp::default());
    let (owner, other) = (node(&cluster, &corp).await, node(&cluster, &corp).await);
    cluster.set_owner_of_all(owner.id());

    // Nothing is wrong with the token, so nobody is signed out.
    let mut client = other.client("/v1/ws").await;
    assert_eq!(client.code("hello", json!({ "token": token(1) })).await, "unavailable");
    assert_eq!(client.rest().await.2.0, Some(4301));
    let message = json!({ "messages": [{ "id": crate::common::uuid(), "data": 1 }] });
    let path = "/v1/rooms/chat/messages?route=proxy";
    assert_eq!(rest(&other, Some(&token(1))).post(path, message.clone()).await.code(), "unavailable");

    // Each of these is the first that names the key at its node; the owner asks for itself.
    *corp.lock().unwrap() = Some(1);
    let mut client = other.client("/v1/ws").await;
    assert_eq!(client.ok("hello", json!({ "token": token(1) })).await["user"], "corp.ann");
    assert_eq!(rest(&other, Some(&token(1))).post(path, message.clone()).await.status, 200);
    *corp.lock().unwrap() = Some(2);
    assert_eq!(rest(&other, Some(&token(2))).post(path, message).await.status, 200);
    let headers = [("authorization", bearer(&token(2)))];
    let mut client =
        crate::common::Client::open(&owner.url, "/v1/rooms/chat/ws", &[(headers[0].0, &headers[0].1)]).await;
    client.publish(None, json!(2)).await;
    assert_eq!(rest(&owner, Some(&token(1))).get("/v1/cluster").await.status, 401, "its key is withdrawn");
}

#[tokio::test(start_paused = true)]
async fn anybody_is_told_where_to_sign_in() {
    let (cluster, corp) = (Cluster::new(4), Corp::new(Mutex::new(Some(1))));
    let answer = rest(&node(&cluster, &corp).await, None).get("/v1/sign-in").await;
    let provider = &answer.body["providers"][0];
    let told = ["name", "issuer", "client_id", "scope", "token", "token_endpoint"]
        .map(|name| provider[name].as_str().unwrap());
    assert_eq!(told, ["corp", ISSUER, "rooms", "openid", "id_token", "https://corp.example/token"]);
}

#[tokio::test(start_paused = true)]
async fn keys_of_a_slow_provider_arrive_and_clients_are_told_to_try_again_meanwhile() {
    let corp = Corp::new(Mutex::new(Some(1)));
    let published = corp.clone();
    let fetch: Fetch = Arc::new(move |url, _| {
        let answer = answer(&url, published.lock().unwrap().unwrap());
        Box::pin(async move {
            sleep(Duration::from_secs(4)).await;
            Ok(answer.to_string().into_bytes())
        })
    });
    let node = node_fetching(&Cluster::new(4), fetch).await;
    for seed in [1, 2] {
        *corp.lock().unwrap() = Some(seed);
        let client = rest(&node, Some(&token(seed)));
        assert_eq!(client.get("/v1/cluster").await.code(), "unavailable", "key {seed}");
        sleep(Duration::from_secs(3)).await;
        assert_eq!(client.get("/v1/cluster").await.status, 200, "key {seed}");
    }
}

/// That holds even while the discovery document cannot be fetched.
#[tokio::test(start_paused = true)]
async fn withdrawn_key_is_refused_and_its_sockets_are_closed() {
    let corp = Corp::new(Mutex::new(Some(1)));
    let published = corp.clone();
    let fetch: Fetch = Arc::new(move |url, _| {
        let answer = match *published.lock().unwrap() {
            Some(seed) => Ok(answer(&url, seed)),
            None if url.ends_with("/keys") => Ok(json!({ "keys": [] })),
            None => Err("away".to_owned()),
        };
        Box::pin(async move { Ok(answer?.to_string().into_bytes()) })
    });
    let cluster = Cluster::new(4);
    let (owner, other) = (node_fetching(&cluster, fetch.clone()).await, node_fetching(&cluster, fetch).await);
    cluster.set_owner_of_all(owner.id());
    let path = "/v1/rooms/chat/ws?route=proxy";
    let clients = [open(&owner, path, &token(1)).await, open(&other, path, &token(1)).await];

    *corp.lock().unwrap() = None;
    for node in [&owner, &other] {
        // An unknown key makes the node ask before its time.
        for seed in [2, 1] {
            assert_eq!(rest(node, Some(&token(seed))).get("/v1/cluster").await.status, 401);
        }
    }
    for client in clients {
        assert_eq!(client.rest().await.2.0, Some(4500));
    }
}
