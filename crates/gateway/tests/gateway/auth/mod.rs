//! Tokens: who may do what, where it is asked, and for how long.

mod apps;
mod audit;
mod blocks;
mod centrifuge;
mod centrifuge_api;
mod conversations;
mod files;
mod grants;
mod life;
mod limits;
mod lists;
mod manage;
mod matrix;
mod members;
mod membership;
mod narrower;
mod notifications;
mod plain_http;
mod privileged;
mod providers;
mod relays;
mod revoked;
mod sign_in;
mod sockets;

use std::time::Duration;

use roomkeeper_auth::{Algorithm, SigningKey, Verifier, VerifyingKey, Vouching};
use roomkeeper_host::config::GatewayConfig;
use roomkeeper_identity::Access;
use serde_json::{Value, json};

use crate::common::{Client, Cluster, Rest, Served, config};

pub(crate) const KEY: &str = "0123456789abcdef0123456789abcdef";
const SECRET: &str = "what the nodes of these tests share";

fn now() -> u64 {
    crate::common::now().millis() / 1_000
}

fn sign(claims: Value) -> String {
    let claims = serde_json::from_value(claims).unwrap();
    SigningKey::read(KEY).unwrap().sign(&"k".parse().unwrap(), &claims).unwrap()
}

/// A token of this user with these scopes, that runs out at this time, in seconds.
fn token_until(user: &str, scopes: Value, exp: u64) -> String {
    sign(json!({ "sub": user, "exp": exp, "scopes": scopes }))
}

fn token(user: &str, scopes: Value) -> String {
    token_until(user, scopes, now() + 600)
}

/// One scope.
fn scope(rooms: &str, actions: &[&str]) -> Value {
    json!([{ "rooms": rooms, "actions": actions }])
}

const EVERYTHING: [&str; 7] = ["publish", "subscribe", "history", "create", "delete", "presence", "manage"];

/// A token that may do everything with all shared rooms. Its role lets it create open rooms by using them.
fn master(user: &str) -> String {
    let scopes = scope("*", &EVERYTHING);
    sign(json!({ "sub": user, "exp": now() + 600, "scopes": scopes, "cluster_role": "viewer" }))
}

/// The same without a role.
fn backend(user: &str) -> String {
    token(user, scope("*", &EVERYTHING))
}

/// A token without scopes, and with this role in the cluster.
pub(crate) fn token_with_role(role: Option<&str>) -> String {
    sign(json!({ "sub": "ann", "exp": now() + 600, "cluster_role": role }))
}

pub(crate) fn bearer(token: &str) -> String {
    format!("Bearer {token}")
}

/// What nodes ask for that want tokens.
pub(crate) fn asking() -> Access {
    asking_within(Duration::from_secs(5))
}

fn asking_within(timeout: Duration) -> Access {
    let key = VerifyingKey::read(Algorithm::Hs256, KEY).unwrap();
    let tokens = Verifier::new([("k".parse().unwrap(), key)], None, None).unwrap();
    Access::open(Vouching::new(SECRET).unwrap()).with_tokens(tokens, true, timeout)
}

/// Two nodes that ask for tokens, of which the first owns everything.
async fn nodes() -> (Cluster, Served, Served) {
    nodes_asking_within(Duration::from_secs(5)).await
}

async fn nodes_asking_within(timeout: Duration) -> (Cluster, Served, Served) {
    nodes_with(config(), timeout).await
}

async fn nodes_with(config: GatewayConfig, timeout: Duration) -> (Cluster, Served, Served) {
    let cluster = Cluster::new(4);
    let first = Served::guarded(&cluster, config.clone(), asking_within(timeout)).await;
    let second = Served::guarded(&cluster, config, asking_within(timeout)).await;
    cluster.set_owner_of_all(first.id());
    (cluster, first, second)
}

fn rest(node: &Served, token: Option<&str>) -> Rest {
    match token {
        Some(token) => node.rest().with("authorization", bearer(token)),
        None => node.rest(),
    }
}

/// A socket whose handshake brings the token.
async fn open(node: &Served, path: &str, token: &str) -> Client {
    Client::open(&node.url, path, &[("authorization", &bearer(token))]).await
}
