//! `roomkeeper login` and `logout`: the OAuth 2.0 Device Authorization Grant (RFC 8628). Requests go through the cluster's
//! nodes, because some providers require a client secret that only the nodes have.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use roomkeeper_client::{Client, ClientConfig, Roots, TokenSource};
use serde::Deserialize;
use serde_json::json;
use tokio::time::Instant;

use crate::cli::ConnectArgs;
use crate::cli::credentials::{Granted, Login, Store, TokenKind, ask, trimmed};
use crate::cli::print::harmless;

/// Pause between two questions whether the user has signed in, where the provider names none.
const POLL_EVERY: u64 = 5;

/// Flags of `login`.
#[derive(Debug, Args)]
pub(crate) struct LoginArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    /// The provider to use, if the cluster has several
    #[arg(long, value_name = "NAME")]
    provider: Option<String>,
}

/// A provider, as nodes tell it at `/v1/sign-in`.
#[derive(Debug, Deserialize)]
struct Provider {
    name: String,
    token: TokenKind,
    device_authorization_endpoint: Option<String>,
}

/// What a provider asks the user to do.
#[derive(Debug, Deserialize)]
struct Device {
    device_code: String,
    user_code: String,
    /// Google calls it otherwise.
    #[serde(alias = "verification_url")]
    verification_uri: String,
    verification_uri_complete: Option<String>,
    /// Seconds between two questions, and for which the code is good.
    #[serde(default)]
    interval: Option<u64>,
    expires_in: u64,
}

/// Signs in.
pub(crate) async fn run(args: LoginArgs) -> Result<()> {
    #[derive(Deserialize)]
    struct SignIns {
        providers: Vec<Provider>,
    }
    let LoginArgs { connect, provider } = args;
    let (urls, roots) = (&connect.urls, connect.roots());
    let SignIns { providers } = ask(urls, &roots, "", None).await??;
    let Provider { name, token: kind, device_authorization_endpoint } =
        choose(providers, provider.as_deref())?;
    ensure!(
        device_authorization_endpoint.is_some(),
        "{name} offers no sign-in for programs without a browser (device flow): pass a token in ROOMKEEPER_TOKEN"
    );
    let device = ask(urls, &roots, &format!("/{name}/device"), Some(&json!({}))).await?;
    let device: Device = device.with_context(|| format!("cannot start the sign-in with {name}"))?;
    let page = harmless(device.verification_uri_complete.as_ref().unwrap_or(&device.verification_uri));
    println!("Open {page}\nand confirm the code {}", harmless(&device.user_code));

    let mut login = Login {
        urls: urls.iter().map(|url| trimmed(url)).collect(),
        provider: Some(name.clone()),
        kind,
        token: String::new(),
        expires: 0,
        refresh_token: None,
    };
    let granted = wait_for_tokens(&login, &roots, &device).await?;
    login.take(granted)?;
    // Whether the cluster accepts the token too; and its other nodes may have it as well.
    let token = Some(TokenSource::from(login.token.as_str()));
    let map = Client::new(ClientConfig { token, ..connect.config() })?.cluster_map().await;
    let map = map.context("the cluster rejected the provider's token: see the node's log for the reason")?;
    login.urls.extend(map.nodes.iter().map(|node| trimmed(&node.url)));
    login.urls.sort();
    login.urls.dedup();
    let mut store = Store::open()?;
    store.logins.retain(|other| !other.is_for(&login.urls));
    store.logins.push(login);
    store.save()?;
    println!("Signed in at {name}. `roomkeeper logout` forgets the token.");
    Ok(())
}

/// Forgets the tokens for the cluster with these URLs.
pub(crate) fn forget(urls: &[String]) -> Result<()> {
    let mut store = Store::open()?;
    let before = store.logins.len();
    store.logins.retain(|login| !login.is_for(urls));
    ensure!(store.logins.len() < before, "nobody is signed in at {}", urls.join(", "));
    store.save()?;
    println!("Signed out.");
    Ok(())
}

fn choose(providers: Vec<Provider>, name: Option<&str>) -> Result<Provider> {
    let names: Vec<_> = providers.iter().map(|provider| provider.name.clone()).collect();
    let names = names.join(", ");
    let mut fitting = providers.into_iter().filter(|provider| name.is_none_or(|name| provider.name == name));
    match (fitting.next(), fitting.next()) {
        (Some(one), None) => Ok(one),
        (Some(_), Some(_)) => bail!("--provider: expected one of {names}"),
        (None, _) if names.is_empty() => bail!(
            "this cluster has no provider to sign in at, or none that answers: auth.providers needs one with a client_id"
        ),
        (None, _) => bail!("--provider: unknown provider {}: choose from {names}", name.unwrap_or_default()),
    }
}

async fn wait_for_tokens(login: &Login, roots: &Roots, device: &Device) -> Result<Granted> {
    let mut pause = device.interval.unwrap_or(POLL_EVERY).max(1);
    let end = Instant::now() + Duration::from_secs(device.expires_in);
    loop {
        tokio::time::sleep(Duration::from_secs(pause)).await;
        let grant = "urn:ietf:params:oauth:grant-type:device_code";
        match login.ask(roots, json!({ "grant_type": grant, "device_code": device.device_code })).await {
            // The user may be confirming it meanwhile (RFC 8628, section 3.5).
            Err(_) if Instant::now() < end => pause += 5,
            Err(error) => return Err(error),
            Ok(Ok(granted)) => return Ok(granted),
            Ok(Err(refusal)) => match refusal.error.as_str() {
                "authorization_pending" => {}
                "slow_down" => pause += 5,
                "expired_token" => bail!("the code was not confirmed in time"),
                "access_denied" => bail!("the sign-in was refused"),
                _ => bail!("the sign-in failed: {refusal}"),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn provider(name: &str) -> Provider {
        serde_json::from_value(serde_json::json!({
            "name": name, "token": "id_token", "issuer": "https://a.example",
        }))
        .unwrap()
    }

    #[test]
    fn provider_needs_a_name_only_among_several() {
        let choose = |names: &[&str], name: Option<&str>| {
            let chosen = choose(names.iter().map(|name| provider(name)).collect(), name);
            chosen.map(|provider| provider.name).map_err(|error| error.to_string())
        };
        assert_eq!(choose(&["corp"], None), Ok("corp".to_owned()));
        assert_eq!(choose(&["corp", "google"], Some("google")), Ok("google".to_owned()));
        assert!(choose(&["corp", "google"], None).unwrap_err().contains("one of corp, google"));
        assert!(
            choose(&["corp"], Some("google"))
                .unwrap_err()
                .contains("unknown provider google: choose from corp")
        );
        assert!(choose(&[], None).unwrap_err().contains("auth.providers"));
    }
}
