//! `roomkeeper token explain`: what a node makes of a token, rule by rule.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use roomkeeper_auth::{Invalid, Peek, Provider};
use roomkeeper_client::types::Token;
use roomkeeper_identity::ask_provider;

use super::inspect::{granted, tell};
use super::now;
use crate::cli::input;
use crate::cli::trouble::{FINE, NO};
use crate::provider::fetch;
use crate::serve::load_with_environment;
use crate::token_keys::known_ring;

/// Flags of `token explain`.
#[derive(Debug, Args)]
pub(super) struct ExplainArgs {
    /// The token
    #[arg(env = "ROOMKEEPER_TOKEN", hide_env_values = true, value_parser = input::token)]
    token: Token,
    /// The node's configuration file. ROOMKEEPER_ environment variables also apply
    #[arg(long, env = "ROOMKEEPER_CONFIG", value_name = "FILE", value_parser = input::path())]
    config: Option<PathBuf>,
}

/// Prints who made the token, what each rule grants it, and whether it is valid. Exit code 1: it is not.
pub(super) async fn run(args: ExplainArgs) -> Result<u8> {
    let token = args.token.secret();
    let config = load_with_environment(args.config.as_deref(), Vec::new())?;
    let Some(mut verifier) = config.auth.with_ring(&known_ring(&config)?).load()? else {
        println!(
            "this configuration has neither auth.keys nor auth.providers: nodes that use it ignore tokens"
        );
        return Ok(NO);
    };
    let peek = match Peek::at(token) {
        Ok(peek) => peek,
        Err(why) => {
            println!("not valid: {why}");
            return Ok(NO);
        }
    };
    println!("claims     {}", serde_json::to_string(&peek.claims)?);
    match verifier.provider_of(token) {
        None => {
            println!("made by    none of auth.providers: checked with auth.keys, and its own scopes count")
        }
        Some(at) => {
            let provider = verifier.providers()[at].clone();
            println!("made by    {} ({})", provider.config().name, provider.config().url);
            tell_rules(&provider, &peek);
            if let Some(warning) = provider.warning() {
                println!("warning    {warning}");
            }
            let private = config.tls.ca.as_ref().map(|_| config.roots()).transpose()?;
            match ask_provider(&fetch(private.as_ref()), &provider.config().url).await {
                Ok((_, keys)) => verifier = verifier.with_keys(at, keys),
                Err(error) => println!("keys       cannot be fetched: {error}"),
            }
        }
    }
    match verifier.claims(token, now()) {
        Ok(claims) => {
            tell(&claims, &peek);
            println!("\nvalid");
            Ok(FINE)
        }
        Err(Invalid(why)) => {
            println!("\nnot valid: {}", verifier.describe(token, why));
            Ok(NO)
        }
    }
}

fn tell_rules(provider: &Provider, peek: &Peek) {
    for (at, verdict) in provider.explain(&peek.claims).into_iter().enumerate() {
        let mut grants: Vec<String> = verdict.scopes.iter().map(granted).collect();
        grants.extend(verdict.role.map(|role| format!("{role} of the cluster")));
        let words = match verdict.obstacle {
            Some(obstacle) => format!("does not apply: {obstacle}"),
            None if grants.is_empty() => {
                "applies, but a claim in its rooms is missing or too long".to_owned()
            }
            None => format!("applies: {}", grants.join("; ")),
        };
        println!("rule {:<5} {words}", at + 1);
    }
}
