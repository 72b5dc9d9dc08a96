//! `roomkeeper token inspect`: prints the claims of a token and checks its validity.

use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use roomkeeper_auth::{Claims, Invalid, KeyId, Peek, Scope, ScopeActions, Verifier, VerifyingKey};
use roomkeeper_client::types::{Timestamp, Token};
use serde_json::Value;

use super::{now, parse_source};
use crate::cli::trouble::{FINE, NO};
use crate::cli::{input, print};
use crate::config::KeySource;

/// Flags of `token inspect`.
#[derive(Debug, Args)]
pub(super) struct InspectArgs {
    /// The token
    #[arg(env = "ROOMKEEPER_TOKEN", hide_env_values = true, value_parser = input::token)]
    token: Token,
    /// The key that verifies the signature (a PEM public key or a secret), as a file name or env:VARIABLE
    #[arg(long, value_name = "FILE|env:VARIABLE", value_parser = parse_source)]
    pub(super) key: Option<KeySource>,
}

/// Prints the token's claims and whether it is valid. Returns exit code 1 for an invalid token.
pub(super) fn inspect(args: InspectArgs) -> Result<u8> {
    let token = args.token.secret();
    let peek = match Peek::at(token) {
        Ok(peek) => peek,
        Err(why) => {
            println!("not valid: {why}");
            return Ok(NO);
        }
    };
    println!("algorithm  {}", peek.algorithm);
    println!(
        "key (kid)  {}",
        peek.key.as_deref().unwrap_or("none: no node can tell which key it is signed with")
    );
    println!("claims     {}", serde_json::to_string(&peek.claims)?);
    let verdict = match &args.key {
        None => judge_unsigned(&peek),
        Some(source) => {
            let text = source.read().map_err(anyhow::Error::msg)?;
            let key = VerifyingKey::guess(&text).with_context(|| source.to_string())?;
            judge(token, &peek, key)
        }
    };
    if let Ok(claims) = peek.claims() {
        tell(&claims, &peek);
    }
    println!("\n{}", verdict.words);
    Ok(if verdict.is_good { FINE } else { NO })
}

struct Verdict {
    is_good: bool,
    words: String,
}

fn judge_unsigned(peek: &Peek) -> Verdict {
    let not_checked = "its signature was not checked: pass --key to check it";
    match peek.claims() {
        Err(error) => Verdict { is_good: false, words: format!("not valid: {error}; {not_checked}") },
        Ok(claims) if now() >= claims.expires() => {
            Verdict { is_good: false, words: format!("not valid: it has expired (exp); {not_checked}") }
        }
        Ok(_) => Verdict { is_good: true, words: format!("not expired; {not_checked}") },
    }
}

/// Verifies the token as a node would that has only this key, and expects the token's own audience.
fn judge(token: &str, peek: &Peek, key: VerifyingKey) -> Verdict {
    let no = |words: String| Verdict { is_good: false, words: format!("not valid: {words}") };
    let id: KeyId = match peek.key.as_deref().map(str::parse) {
        None => return no("it names no key (kid)".to_owned()),
        Some(Err(error)) => return no(format!("kid: {error}")),
        Some(Ok(id)) => id,
    };
    let audience = match peek.claims.get("aud") {
        Some(Value::String(name)) => Some(name.clone()),
        Some(Value::Array(names)) => names.first().and_then(Value::as_str).map(str::to_owned),
        _ => None,
    };
    let verifier = match Verifier::new([(id, key)], None, audience) {
        Ok(verifier) => verifier,
        Err(error) => return no(error.to_string()),
    };
    match verifier.claims(token, now()) {
        Ok(_) => Verdict { is_good: true, words: "valid".to_owned() },
        Err(Invalid(why)) => match peek.claims() {
            Err(error) => no(format!("{why}: {error}")),
            Ok(_) => no(why.to_string()),
        },
    }
}

/// Prints the token's user, expiry, permissions and role in words.
pub(super) fn tell(claims: &Claims, peek: &Peek) {
    println!("user       {}, who may use its own rooms ~{}:…", claims.sub, claims.sub);
    println!("expires    {}", moment(claims.expires()));
    for scope in &claims.scopes {
        println!("may        {}", granted(scope));
    }
    if let Some(role) = claims.cluster_role {
        println!("role       {role} of the cluster");
    }
    let unknown = unknown_actions(peek);
    if !unknown.is_empty() {
        println!(
            "unknown    {}: these actions are unknown to this release and grant nothing",
            unknown.join(", ")
        );
    }
}

/// Describes a scope, such as `publish, subscribe in team.*`.
pub(super) fn granted(scope: &Scope) -> String {
    let names: Vec<&str> = scope.actions.names().collect();
    let names = if names.is_empty() { "nothing".to_owned() } else { names.join(", ") };
    format!("{names} in {}", scope.rooms)
}

fn moment(time: Timestamp) -> String {
    let at = print::time(time.millis());
    let left = time.millis().abs_diff(now().millis()) / 1_000;
    let left = humantime::format_duration(Duration::from_secs(left));
    if time > now() { format!("{at}, in {left}") } else { format!("{at}, {left} ago") }
}

fn unknown_actions(peek: &Peek) -> Vec<String> {
    let scopes = peek.claims.get("scopes").and_then(Value::as_array).into_iter().flatten();
    let actions = scopes.filter_map(|scope| scope.get("actions")?.as_array()).flatten();
    let names = actions.filter_map(Value::as_str).filter(|name| ScopeActions::of_name(name).is_none());
    names.map(str::to_owned).collect()
}
