//! Whether a provider's token is for this cluster, and not for another application of the same provider.

use serde_json::{Map, Value};

use crate::ProviderConfig;
use crate::rule::texts;

/// Claims that name the client to which a token was issued: OpenID Connect's, RFC 9068's (also Cognito's), Okta's, and that of Entra's
/// version 1.
const ISSUED_TO: [&str; 4] = ["azp", "client_id", "cid", "appid"];

/// Checks the audience of a token with these claims.
///
/// A token for an API in `audience` may be issued to any client. A token that only names a sign-in client must also be issued to one
/// (OpenID Connect Core 1.0, section 3.1.3.7): Keycloak adds a client to the `aud` of every application's tokens if the user has a role on it.
///
/// # Errors
/// The token is for another audience. The text names the claim, for operators.
pub(crate) fn check(config: &ProviderConfig, said: &Map<String, Value>) -> Result<(), String> {
    let among = |names: &[&str], name: &str| names.contains(&name);
    let clients =
        [&config.client_id, &config.device_client_id].into_iter().flatten().chain(&config.clients.0);
    let clients: Vec<&str> = clients.map(String::as_str).collect();
    let configured: Vec<&str> = config.audience.0.iter().map(String::as_str).collect();
    let accepted = if configured.is_empty() { &clients } else { &configured };
    let is_ours = |name: &str| among(&clients, name) || among(&configured, name);

    // Cognito's access tokens have no `aud`.
    let is_of_cognito =
        !said.contains_key("aud") && said.get("token_use").is_some_and(|kind| kind == "access");
    let claim = if is_of_cognito { "client_id" } else { "aud" };
    let audience = texts(said, claim);
    if !audience.iter().any(|name| among(accepted, name)) {
        return Err(format!("{claim} is {audience:?}, expected one of {accepted:?}"));
    }
    let names_api = audience.iter().any(|name| among(&configured, name) && !among(&clients, name));
    // Entra calls an app's API by the app's client id. Only its access tokens have these claims.
    let is_for_entra_api =
        !configured.is_empty() && ["azpacr", "appidacr"].iter().any(|claim| said.contains_key(*claim));
    if names_api || is_for_entra_api {
        return Ok(());
    }

    let issued_to = ISSUED_TO.iter().find_map(|claim| Some((claim, said.get(*claim)?.as_str()?)));
    match (issued_to, audience.iter().find(|name| !is_ours(name))) {
        (Some((claim, client)), _) if !is_ours(client) => Err(format!(
            "it was issued to the client {client:?} ({claim}): if that application is yours, list it in clients"
        )),
        (Some(_), Some(other)) if configured.is_empty() => Err(format!(
            "aud also names {other:?}: to accept further audiences in tokens of your clients, set audience to {clients:?}"
        )),
        (None, Some(other)) => {
            Err(format!("aud also names {other:?}, and no azp says which client it was issued to"))
        }
        _ => Ok(()),
    }
}
