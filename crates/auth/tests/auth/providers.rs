//! Tokens of OpenID Connect providers, several at once.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use roomkeeper_auth::{
    Action, Invalid, KeyId, Provider, PublishedKeys, Role, SigningKey, Unverified, Verifier, VerifyingKey,
};
use roomkeeper_types::Timestamp;
use serde_json::{Value, json};

const ED: &str = include_str!("keys/ed.pem");
const EC: &str = include_str!("keys/ec.pem");
const RSA: &str = include_str!("keys/rsa.pem");
const SECRET: &str = "0123456789abcdef0123456789abcdef";

/// Seconds: when the tokens of these tests are looked at.
const NOW: u64 = 1_800_000_000;

const CORP: &str = "https://login.corp.example/realms/corp";
const GOOGLE: &str = "https://accounts.google.com";

fn key(algorithm: Algorithm) -> EncodingKey {
    match algorithm {
        Algorithm::EdDSA => EncodingKey::from_ed_pem(ED.as_bytes()).unwrap(),
        Algorithm::ES256 => EncodingKey::from_ec_pem(EC.as_bytes()).unwrap(),
        _ => EncodingKey::from_rsa_pem(RSA.as_bytes()).unwrap(),
    }
}

/// What a provider publishes that signs by this algorithm, in a key of this name.
fn published(algorithm: Algorithm, kid: &str) -> PublishedKeys {
    let mut jwk = Jwk::from_encoding_key(&key(algorithm), algorithm).unwrap();
    jwk.common.key_id = Some(kid.to_owned());
    PublishedKeys::read(json!({ "keys": [jwk] }).to_string().as_bytes()).unwrap()
}

fn provider(config: Value) -> Provider {
    Provider::new(serde_json::from_value(config).unwrap()).unwrap()
}

fn corp(more: Value) -> Provider {
    let mut config = json!({
        "name": "corp", "url": CORP, "audience": "rooms",
        "rules": [
            { "when": { "groups": "staff" }, "rooms": "team.{groups}.*", "actions": ["publish", "subscribe"] },
            { "when": { "groups": "ops" }, "cluster_role": "operator" },
            { "when": { "groups": "root" }, "cluster_role": "admin" },
        ],
    });
    config.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    provider(config)
}

fn google() -> Provider {
    provider(json!({
        "name": "google", "url": GOOGLE, "client_id": "app.google", "device_client_id": "tv.google",
        "rules": [{ "rooms": "lobby", "actions": "all" }],
    }))
}

/// Both providers and a key of our own. Corp signs by ES256, Google by RS256, both with a key named `k`.
fn verifier(corp: Provider) -> Verifier {
    let own = VerifyingKey::read(roomkeeper_auth::Algorithm::Hs256, SECRET).unwrap();
    let verifier = Verifier::new([("k".parse().unwrap(), own)], None, None).unwrap();
    let verifier = verifier.with_providers(vec![corp, google()]).unwrap();
    verifier.with_keys(0, published(Algorithm::ES256, "k")).with_keys(1, published(Algorithm::RS256, "k"))
}

fn token(algorithm: Algorithm, claims: &Value) -> String {
    let header = Header { kid: Some("k".to_owned()), ..Header::new(algorithm) };
    encode(&header, claims, &key(algorithm)).unwrap()
}

fn of_corp(more: Value) -> String {
    let mut claims = json!({ "iss": CORP, "aud": ["account", "rooms"], "sub": "ann", "exp": NOW + 60 });
    claims.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    token(Algorithm::ES256, &claims)
}

fn why(verifier: &Verifier, token: &str) -> Unverified {
    let Invalid(why) = verifier.verify(token, Timestamp(NOW * 1_000)).unwrap_err();
    why
}

#[test]
fn token_of_each_provider_is_checked_by_its_own_keys_rules_and_audience() {
    let verifier = verifier(corp(json!({})));
    let verify = |token: &str| verifier.verify(token, Timestamp(NOW * 1_000)).unwrap();
    let ann = verify(&of_corp(json!({ "groups": ["staff", "ops", "a*b"] })));
    assert_eq!((ann.user().as_str(), ann.role()), ("corp.ann", Some(Role::Operator)));
    assert_eq!(ann.token().unwrap().issuer.as_deref(), Some("corp"));
    assert!(ann.allows(Action::Publish, &"team.staff.news".parse().unwrap()));
    assert!(ann.allows(Action::Publish, &"~corp.ann:notes".parse().unwrap()));
    for (action, room) in
        [(Action::Delete, "team.staff.news"), (Action::Publish, "lobby"), (Action::Publish, "team.aab.x")]
    {
        assert!(!ann.allows(action, &room.parse().unwrap()), "{room}");
    }
    // An ID token, whose audience is the client.
    for (issuer, client) in [(GOOGLE, "app.google"), ("accounts.google.com", "tv.google")] {
        let claims = json!({ "iss": issuer, "aud": client, "sub": "ann", "exp": NOW + 60, "nonce": "x" });
        let ann = verify(&token(Algorithm::RS256, &claims));
        assert_eq!((ann.user().as_str(), ann.role()), ("google.ann", None));
        assert!(ann.allows(Action::Create, &"lobby".parse().unwrap()));
    }
    // What a provider calls scopes is not what we call so.
    let claims = json!({ "scopes": [{ "rooms": "*", "actions": ["publish"] }], "cluster_role": "admin" });
    let ann = verify(&of_corp(claims));
    assert_eq!((ann.role(), ann.allows(Action::Publish, &"lobby".parse().unwrap())), (None, false));
}

#[test]
fn token_by_our_own_key_is_checked_beside_those_of_providers() {
    let claims = serde_json::from_value(json!({ "sub": "bob", "exp": NOW + 60, "iss": "us" })).unwrap();
    let id: KeyId = "k".parse().unwrap();
    let token = SigningKey::read(SECRET).unwrap().sign(&id, &claims).unwrap();
    let verifier = verifier(corp(json!({})));
    let bob = verifier.verify(&token, Timestamp(NOW * 1_000)).unwrap();
    assert_eq!((bob.user().as_str(), bob.token().unwrap().issuer.as_deref()), ("bob", Some("auth.keys")));
    let none = Verifier::new([], None, None).unwrap().with_providers(vec![google()]).unwrap();
    assert_eq!(why(&none, &token), Unverified::Issuer);
}

#[test]
fn token_that_no_provider_made_for_this_cluster_is_refused_for_its_reason() {
    let verifier = verifier(corp(json!({})));
    let google = json!({ "iss": GOOGLE, "aud": "app.google", "sub": "ann", "exp": NOW + 60 });
    let with = |claims: &Value, name: &str, value: Value| {
        let mut claims = claims.clone();
        claims[name] = value;
        claims
    };
    let table = [
        ("Corp's key, Google's name", token(Algorithm::ES256, &google), Unverified::Algorithm),
        (
            "our key, Google's name",
            encode(
                &Header { kid: Some("k".into()), ..Header::new(Algorithm::HS256) },
                &google,
                &EncodingKey::from_secret(SECRET.as_bytes()).unwrap(),
            )
            .unwrap(),
            Unverified::Algorithm,
        ),
        (
            "another client",
            token(Algorithm::RS256, &with(&google, "aud", "other.google".into())),
            Unverified::Audience,
        ),
        ("no audience", of_corp(json!({ "aud": [] })), Unverified::Audience),
        ("the other provider's audience", of_corp(json!({ "aud": "app.google" })), Unverified::Audience),
        (
            "unknown issuer",
            of_corp(json!({ "iss": "https://login.corp.example/realms/corp/" })),
            Unverified::Algorithm,
        ),
        ("expired", of_corp(json!({ "exp": NOW })), Unverified::Expired),
        ("not yet", of_corp(json!({ "nbf": NOW + 60 })), Unverified::NotYet),
        ("a logout token", of_corp(json!({ "events": {} })), Unverified::Kind),
        ("no user", of_corp(json!({ "sub": null })), Unverified::User),
        ("two users", of_corp(json!({ "sub": ["ann", "bob"] })), Unverified::Claims),
        ("too long a name", of_corp(json!({ "sub": "a".repeat(128) })), Unverified::User),
    ];
    for (name, token, reason) in table {
        assert_eq!(why(&verifier, &token), reason, "{name}");
    }
    let many: Vec<_> = (0..50).map(|n| n.to_string()).chain(["staff".to_owned()]).collect();
    assert_eq!(why(&verifier, &of_corp(json!({ "groups": many }))), Unverified::TooManyScopes);
}

/// The claim would else make anybody anybody.
#[test]
fn provider_cannot_speak_for_another_ones_users() {
    let verifier = verifier(corp(json!({ "plain_names": true, "user": "preferred_username" })));
    let user = |name: &str| {
        let token = of_corp(json!({ "preferred_username": name }));
        verifier
            .verify(&token, Timestamp(NOW * 1_000))
            .map(|who| who.user().to_string())
            .map_err(|Invalid(why)| why)
    };
    assert_eq!(user("ann"), Ok("ann".to_owned()));
    assert_eq!(user("googler"), Ok("googler".to_owned()));
    assert_eq!(user("google.ann"), Err(Unverified::User));

    let refused = |other: Value| {
        let mut config = json!({ "name": "b", "url": "https://b.example", "client_id": "c" });
        config.as_object_mut().unwrap().extend(other.as_object().unwrap().clone());
        let both = vec![corp(json!({ "plain_names": true })), provider(config)];
        Verifier::new([], None, None)
            .unwrap()
            .with_providers(both)
            .map(drop)
            .map_err(|error| error.to_string())
    };
    assert_eq!(refused(json!({})), Ok(()));
    assert_eq!(refused(json!({ "name": "corp" })), Err("corp and corp have the same name".to_owned()));
    assert!(refused(json!({ "url": CORP })).unwrap_err().contains("the same url"));
    assert!(refused(json!({ "plain_names": true })).unwrap_err().contains("plain_names"));
}

#[test]
fn provider_changes_its_key() {
    let verifier =
        Verifier::new([], None, None).unwrap().with_providers(vec![google(), corp(json!({}))]).unwrap();
    let token = of_corp(json!({}));
    assert_eq!((verifier.lacks_key_of(&token), why(&verifier, &token)), (Some(1), Unverified::KeysAway));
    let verifier = verifier.with_keys(1, published(Algorithm::ES256, "former"));
    assert_eq!((verifier.lacks_key_of(&token), why(&verifier, &token)), (Some(1), Unverified::UnknownKey));
    let verifier = verifier.with_keys(1, published(Algorithm::ES256, "k"));
    assert_eq!(verifier.lacks_key_of(&token), None);
    assert!(verifier.verify(&token, Timestamp(NOW * 1_000)).is_ok());
    for foreign in ["", "a.b.c", &token_of_others()] {
        assert_eq!(verifier.lacks_key_of(foreign), None);
    }
}

fn token_of_others() -> String {
    token(Algorithm::RS256, &json!({ "iss": "https://other.example", "sub": "ann", "exp": NOW + 60 }))
}

#[test]
fn provider_that_makes_no_sense_is_refused_by_its_name_and_rule() {
    let usual = json!({ "name": "corp", "url": CORP, "client_id": "c" });
    for (name, value, expected) in [
        ("name", json!("Corp"), "Corp: name: expected 1 to 32"),
        (
            "url",
            json!("http://login.corp.example"),
            "corp: url: \"http://login.corp.example\": expected https://",
        ),
        ("client_id", json!(null), "corp: expected audience or client_id"),
        (
            "rules",
            json!([{ "cluster_role": "admin" }, { "rooms": "a", "actions": "x" }]),
            "corp: rule 2: actions: \"x\"",
        ),
    ] {
        let mut config = usual.clone();
        config[name] = value;
        let error = Provider::new(serde_json::from_value(config).unwrap()).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn rules_are_explained_one_by_one() {
    let corp = corp(json!({}));
    let verdicts = corp.explain(json!({ "groups": ["staff"] }).as_object().unwrap());
    assert_eq!(verdicts[0].scopes[0].rooms.as_str(), "team.staff.*");
    assert_eq!(verdicts[1].obstacle.as_deref(), Some("groups is staff, expected ops"));
    assert_eq!(
        corp.explain(&serde_json::Map::new())[0].obstacle.as_deref(),
        Some("groups is missing, expected staff")
    );
}

/// What becomes of a token of Corp with these claims, where the client `web` signs people in: its user, or why not.
fn outcome(settings: &Value, mut claims: Value) -> Result<String, String> {
    let mut config = json!({ "name": "corp", "url": CORP, "client_id": "web", "device_client_id": "tv" });
    config.as_object_mut().unwrap().extend(settings.as_object().unwrap().clone());
    for (name, value) in [("iss", json!(CORP)), ("sub", json!("ann")), ("exp", json!(NOW + 60))] {
        claims.as_object_mut().unwrap().entry(name).or_insert(value);
    }
    let (verifier, token) = (verifier(provider(config)), token(Algorithm::ES256, &claims));
    match verifier.verify(&token, Timestamp(NOW * 1_000)) {
        Ok(identity) => Ok(identity.user().to_string()),
        Err(Invalid(why)) => Err(verifier.describe(&token, why)),
    }
}

#[test]
fn token_that_was_issued_to_another_client_is_refused() {
    let (unset, client) = (json!({}), json!({ "audience": "web" }));
    let (both, api) = (json!({ "audience": ["web", "rooms"] }), json!({ "audience": "rooms" }));
    let apps = json!({ "clients": ["app"] });
    let keycloak = json!({ "aud": ["web", "account"], "azp": "wiki", "typ": "Bearer", "scope": "openid" });
    let cognito = |client: &str| json!({ "token_use": "access", "client_id": client });
    let entra = json!({ "aud": "web", "azp": "page", "azpacr": "0", "scp": "chat" });
    for (settings, claims, reason) in [
        (&unset, keycloak.clone(), r#"issued to the client "wiki" (azp)"#),
        (&client, keycloak.clone(), r#"issued to the client "wiki" (azp)"#),
        (&both, keycloak, r#"issued to the client "wiki" (azp)"#),
        (&apps, json!({ "aud": ["app", "account"], "azp": "wiki" }), "(azp)"),
        (&client, json!({ "aud": "web", "client_id": "wiki", "scp": ["chat"] }), "(client_id)"),
        (&unset, json!({ "aud": "web", "azp": "wiki" }), "(azp)"),
        (&unset, json!({ "aud": "web", "client_id": "wiki" }), "(client_id)"),
        (&unset, json!({ "aud": "web", "cid": "wiki" }), "(cid)"),
        (&unset, entra.clone(), "(azp)"),
        (&unset, json!({ "aud": ["web", "project"], "azp": "web" }), r#"set audience to ["web", "tv"]"#),
        (&client, json!({ "aud": ["web", "wiki"] }), "no azp"),
        (&unset, cognito("wiki"), r#"client_id is ["wiki"]"#),
        (&api, cognito("web"), r#"expected one of ["rooms"]"#),
        (&unset, json!({ "client_id": "web" }), "aud is []"),
        (&unset, json!({ "token_use": "access", "client_id": "web", "aud": "mail" }), r#"aud is ["mail"]"#),
    ] {
        let error = outcome(settings, claims.clone()).unwrap_err();
        assert!(error.contains("another audience") && error.contains(reason), "{settings} {claims}: {error}");
    }
    let platforms = json!({ "audience": ["web", "android"] });
    for (settings, claims) in [
        (&unset, json!({ "aud": ["web", "tv"], "azp": "tv" })),
        (&unset, cognito("web")),
        (&apps, json!({ "aud": "app", "azp": "app" })),
        (&platforms, cognito("android")),
        (&platforms, json!({ "aud": "web", "azp": "android" })),
        (&client, json!({ "aud": ["web", "project"], "azp": "web" })),
        (&client, entra),
        (&both, json!({ "aud": ["rooms", "account"], "azp": "wiki" })),
    ] {
        assert_eq!(outcome(settings, claims.clone()).as_deref(), Ok("corp.ann"), "{settings} {claims}");
    }
}

/// Okta's access tokens have the login in `sub` and the id in `uid`; its ID tokens have the id in `sub`.
#[test]
fn first_present_claim_names_the_user() {
    let settings = json!({ "audience": ["web", "api://default"], "user": "uid or sub" });
    let access = json!({ "aud": "api://default", "cid": "web", "sub": "ann@example.com", "uid": "00u1" });
    let id = json!({ "aud": "web", "sub": "00u1" });
    for claims in [access, id.clone()] {
        assert_eq!(outcome(&settings, claims).as_deref(), Ok("corp.00u1"));
    }
    assert!(outcome(&json!({ "user": "uid" }), id).unwrap_err().ends_with("uid is []"));

    let warning =
        |user: &str| corp(json!({ "url": "https://a.okta.com/oauth2/default", "user": user })).warning();
    assert!(warning("sub").unwrap().contains("uid or sub"));
    assert_eq!((warning("uid"), corp(json!({})).warning()), (None, None));
}

#[test]
fn providers_token_has_room_for_200_groups() {
    let with_groups = |count: u32| {
        let groups: Vec<_> = (0..count).map(|n| format!("{n:036}")).collect();
        outcome(&json!({}), json!({ "aud": "web", "groups": groups, "others": "x".repeat(2_000) }))
    };
    assert_eq!(with_groups(200).as_deref(), Ok("corp.ann"));
    assert!(with_groups(300).unwrap_err().contains("16384"));
}

#[test]
fn malformed_claim_of_a_provider_is_named() {
    let error = outcome(&json!({}), json!({ "aud": "web", "exp": "soon", "scopes": "its own" })).unwrap_err();
    assert!(error.contains(": exp: invalid type"), "{error}");
}

#[test]
fn set_without_a_usable_key_withdraws_the_former_ones() {
    let (verifier, token) = (verifier(corp(json!({}))), of_corp(json!({})));
    let ann = verifier.verify(&token, Timestamp(NOW * 1_000)).unwrap();
    assert!(!verifier.is_withdrawn(ann.token().unwrap()));
    let other_algorithm = Jwk::from_encoding_key(&key(Algorithm::PS256), Algorithm::PS256).unwrap();
    for keys in [json!([]), json!(null), json!([other_algorithm])] {
        let keys = PublishedKeys::read(json!({ "keys": keys }).to_string().as_bytes()).unwrap();
        let verifier = verifier.with_keys(0, keys);
        assert_eq!(why(&verifier, &token), Unverified::UnknownKey);
        assert!(verifier.is_withdrawn(ann.token().unwrap()));
    }
}

#[test]
fn key_is_read_with_padding_the_standard_alphabet_and_leading_zeros() {
    for (algorithm, zeros) in
        [(Algorithm::RS256, 0), (Algorithm::RS256, 1), (Algorithm::ES256, 0), (Algorithm::ES256, 1)]
    {
        let mut jwk = json!(Jwk::from_encoding_key(&key(algorithm), algorithm).unwrap());
        jwk["kid"] = "k".into();
        for name in ["n", "e", "x", "y"] {
            if let Some(Value::String(text)) = jwk.get_mut(name) {
                *text = STANDARD.encode([vec![0; zeros], URL_SAFE_NO_PAD.decode(&text).unwrap()].concat());
            }
        }
        let keys = PublishedKeys::read(json!({ "keys": [jwk] }).to_string().as_bytes()).unwrap();
        let token = token(algorithm, &json!({ "iss": CORP, "aud": "rooms", "sub": "ann", "exp": NOW + 60 }));
        let verified = verifier(corp(json!({}))).with_keys(0, keys).verify(&token, Timestamp(NOW * 1_000));
        assert!(verified.is_ok(), "{jwk}: {verified:?}");
    }
}
