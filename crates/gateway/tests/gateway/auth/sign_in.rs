//! Tokens that people get of a provider through a node, which alone knows the client's secret.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD as BASE64};
use roomkeeper_auth::{Provider, Verifier, Vouching};
use roomkeeper_identity::{AUTHORIZATION_FIELD, Access, Fetch};
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};

use super::{SECRET, rest};
use crate::common::{Cluster, Served, config};

const ISSUER: &str = "https://id.example";

/// A provider that keeps what it is sent.
#[derive(Default)]
struct Fake {
    /// Whether it says that it knows PKCE.
    lists_pkce: bool,
    /// Its `token_endpoint_auth_methods_supported`.
    methods: Value,
    /// The field without which it refuses a client.
    demands: Option<&'static str>,
    /// What it answers to forms; `null`: nothing.
    answer: Mutex<Value>,
    forms: Mutex<Vec<(String, Map<String, Value>)>>,
}

impl Fake {
    fn answer(&self, url: String, form: Option<Map<String, Value>>) -> Result<Value, String> {
        if let Some(form) = form {
            let is_refused = self.demands.is_some_and(|field| !form.contains_key(field));
            self.forms.lock().unwrap().push((url, form));
            if is_refused {
                return Ok(json!({ "error": "invalid_client" }));
            }
            let answer = self.answer.lock().unwrap().clone();
            return if answer.is_null() { Err("away".to_owned()) } else { Ok(answer) };
        }
        if url.ends_with("/keys") {
            let x = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";
            return Ok(json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "kid": "k", "x": x }] }));
        }
        let mut metadata = json!({
            "issuer": ISSUER, "jwks_uri": format!("{ISSUER}/keys"), "token_endpoint": format!("{ISSUER}/token"),
            "device_authorization_endpoint": format!("{ISSUER}/device"), "token_endpoint_auth_methods_supported": self.methods,
        });
        if self.lists_pkce {
            metadata["code_challenge_methods_supported"] = json!(["plain", "S256"]);
        }
        Ok(metadata)
    }

    /// The form that it was sent last, and where.
    fn last(&self) -> (String, Value) {
        let (url, form) = self.forms.lock().unwrap().pop().unwrap();
        (url, form.into())
    }
}

/// A node whose provider is called `google`, with a client for browsers and one for devices.
async fn node(fake: &Arc<Fake>) -> Served {
    let provider = json!({
        "name": "google", "url": ISSUER, "client_id": "web", "client_secret": "web's secret",
        "device_client_id": "tv", "device_client_secret": "tv's secret",
    });
    let provider = Provider::new(serde_json::from_value(provider).unwrap()).unwrap();
    let provider = provider.with_secrets(|place| Ok(place.to_owned())).unwrap();
    let tokens = Verifier::new([], None, None).unwrap().with_providers(vec![provider]).unwrap();
    let fake = fake.clone();
    let fetch: Fetch = Arc::new(move |url, form| {
        let answer = fake.answer(url, form).map(|answer| answer.to_string().into_bytes());
        Box::pin(async move { answer })
    });
    let access = Access::open(Vouching::new(SECRET).unwrap());
    let access = access.with_tokens(tokens, true, Duration::from_secs(5)).with_fetch(fetch);
    Served::guarded(&Cluster::new(4), config(), access).await
}

fn code(verifier: &str) -> Value {
    let redirect_uri = "https://node1.example/";
    json!({ "grant_type": "authorization_code", "code": "c", "redirect_uri": redirect_uri, "code_verifier": verifier })
}

#[tokio::test(start_paused = true)]
async fn node_adds_the_secret_of_the_client_and_passes_the_answer_on() {
    let fake = Arc::new(Fake { lists_pkce: true, ..Fake::default() });
    let served = node(&fake).await;
    let node = rest(&served, None);
    let granted = json!({ "id_token": "a.b.c", "refresh_token": "r", "expires_in": 60 });
    *fake.answer.lock().unwrap() = granted.clone();
    let listed = node.get("/v1/sign-in").await;
    assert!(!listed.body.to_string().contains("secret"), "{}", listed.body);
    let listed = &listed.body["providers"][0];
    assert_eq!((&listed["client_id"], &listed["pkce"]), (&json!("web"), &json!(true)));

    let device = "urn:ietf:params:oauth:grant-type:device_code";
    let refresh = json!({ "grant_type": "refresh_token", "refresh_token": "r" });
    for (path, request, client) in [
        ("token", code("v"), "web"),
        ("token", refresh.clone(), "web"),
        ("device/token", refresh, "tv"),
        ("device/token", json!({ "grant_type": device, "device_code": "d" }), "tv"),
    ] {
        let answer = node.post(&format!("/v1/sign-in/google/{path}"), request.clone()).await;
        assert_eq!((answer.status.as_u16(), &answer.body), (200, &granted));
        assert_eq!(answer.header("cache-control"), "no-store");
        let mut expected = request;
        (expected["client_id"], expected["client_secret"]) =
            (client.into(), format!("{client}'s secret").into());
        assert_eq!(fake.last(), (format!("{ISSUER}/token"), expected));
    }
    assert_eq!(node.post("/v1/sign-in/google/device", json!({})).await.status, 200);
    let expected = json!({ "client_id": "tv", "client_secret": "tv's secret", "scope": "openid" });
    assert_eq!(fake.last(), (format!("{ISSUER}/device"), expected));
}

#[tokio::test(start_paused = true)]
async fn stranger_gets_nothing_for_the_secret_alone() {
    let fake = Arc::new(Fake::default());
    let served = node(&fake).await;
    let node = rest(&served, None);
    *fake.answer.lock().unwrap() = json!({ "access_token": "a" });
    let token = "/v1/sign-in/google/token";
    for (path, request, code) in [
        (token, json!({ "grant_type": "client_credentials" }), "bad_request"),
        (token, json!({ "grant_type": "refresh_token" }), "bad_request"),
        (token, code(&"v".repeat(16 << 10)), "too_large"),
        ("/v1/sign-in/corp/token", code("v"), "not_found"),
        ("/v1/sign-in/corp/device", json!({}), "not_found"),
    ] {
        assert_eq!(node.post(path, request).await.code(), code, "{path}");
    }
    assert!(fake.forms.lock().unwrap().is_empty());

    *fake.answer.lock().unwrap() = json!({ "error": "invalid_grant" });
    let refused = node.post(token, code("v")).await;
    assert_eq!((refused.status.as_u16(), &refused.body["error"]), (400, &json!("invalid_grant")));
    *fake.answer.lock().unwrap() = Value::Null;
    assert_eq!(node.post(token, code("v")).await.code(), "unavailable");
}

/// Codes stand in URLs, where others may find them.
#[tokio::test(start_paused = true)]
async fn code_of_a_provider_without_pkce_is_of_use_only_to_those_who_began_the_sign_in() {
    let fake = Arc::new(Fake::default());
    let served = node(&fake).await;
    let node = rest(&served, None);
    assert_eq!(node.get("/v1/sign-in").await.body["providers"][0]["pkce"], false);
    let proof = BASE64.encode(Sha256::digest("v"));
    for (nonce, verifier, status) in
        [(json!(proof), "v", 200), (json!(proof), "w", 400), (Value::Null, "v", 200)]
    {
        let mut claims = json!({ "sub": "ann" });
        if !nonce.is_null() {
            claims["nonce"] = nonce;
        }
        let token = [json!({ "alg": "EdDSA" }), claims].map(|part| BASE64.encode(part.to_string()));
        *fake.answer.lock().unwrap() = json!({ "id_token": format!("{}.AAAA", token.join(".")) });
        let answer = node.post("/v1/sign-in/google/token", code(verifier)).await;
        assert_eq!(answer.status, status, "{}", answer.body);
        assert_eq!(answer.body.get("id_token").is_some(), status == 200);
        let (_, form) = fake.last();
        assert_eq!((form.get("code_verifier"), &form["code"]), (None, &json!("c")));
    }
}

#[tokio::test(start_paused = true)]
async fn secret_goes_by_basic_where_the_provider_lists_or_demands_that() {
    let (basic, post) = ("client_secret_basic", "client_secret_post");
    for (methods, mistakes) in [(json!([basic]), 0), (json!([basic, post]), 1), (Value::Null, 1)] {
        let fake = Arc::new(Fake { methods, demands: Some(AUTHORIZATION_FIELD), ..Fake::default() });
        *fake.answer.lock().unwrap() = json!({ "access_token": "a" });
        let served = node(&fake).await;
        let node = rest(&served, None);
        let refresh = json!({ "grant_type": "refresh_token", "refresh_token": "r" });
        for _ in 0..2 {
            assert_eq!(node.post("/v1/sign-in/google/token", refresh.clone()).await.status, 200);
        }
        assert_eq!(fake.forms.lock().unwrap().len(), 2 + mistakes, "the method is remembered");
        let mut expected = refresh;
        expected[AUTHORIZATION_FIELD] = format!("Basic {}", STANDARD.encode("web:web%27s+secret")).into();
        assert_eq!(fake.last().1, expected);

        assert_eq!(node.post("/v1/sign-in/google/device", json!({})).await.status, 200);
        let credentials = format!("Basic {}", STANDARD.encode("tv:tv%27s+secret"));
        assert_eq!(
            fake.last().1,
            json!({ "client_id": "tv", "scope": "openid", AUTHORIZATION_FIELD: credentials })
        );
    }
}
