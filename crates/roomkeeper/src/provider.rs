//! Talking to OpenID Connect providers.

use std::sync::Arc;
use std::time::Duration;

use reqwest::header::{AUTHORIZATION, HeaderValue};
use reqwest::redirect::Policy;
use reqwest::{Client, RequestBuilder, Response};
use roomkeeper_client::Roots;
use roomkeeper_identity::{AUTHORIZATION_FIELD, Fetch};
use roomkeeper_tls::explain;
use serde_json::{Map, Value};

use crate::cli::http;

/// Longest answer of a provider. A key takes less than 4 KiB with its certificates.
const ANSWER_BYTES_MAX: usize = 256 << 10;
/// Longest time that a provider's keys or discovery document may take. Clients do not wait so long.
const DOCUMENT_MAX: Duration = Duration::from_secs(25);
/// Longest time that the answer to a form may take. A person waits for it.
const FORM_MAX: Duration = Duration::from_secs(10);

/// An HTTP client, and what operators call the authorities that it trusts.
type Trusting = (Client, &'static str);

/// Asks providers, whose certificates must be from an authority that the system trusts, or one of `private`. Redirects are not followed:
/// they could lead to where others listen.
pub(crate) fn fetch(private: Option<&Roots>) -> Fetch {
    let trusting = |roots: &Roots, name| match http(roots).redirect(Policy::none()).build() {
        Ok(client) => Ok((client, name)),
        Err(error) => Err(error.to_string()),
    };
    let system =
        trusting(&Roots::default(), "those that this system trusts (SSL_CERT_FILE; tls.ca adds others)");
    let private = private.map(|roots| trusting(roots, "those in tls.ca"));
    let clients: Result<Arc<[Trusting]>, String> = private.into_iter().chain([system]).collect();
    Arc::new(move |url, form| {
        let clients = clients.clone();
        Box::pin(async move { read(&clients?, &url, form).await.map_err(|error| format!("{url}: {error}")) })
    })
}

/// Why a server did not answer. Says nothing of what was sent. `trusted`: the authorities by which its certificate is checked.
pub(crate) fn words(error: reqwest::Error, trusted: &str) -> String {
    let error = error.without_url();
    explain(&error, trusted).unwrap_or_else(|| format!("{:#}", anyhow::Error::new(error)))
}

fn request(client: &Client, url: &str, form: Option<Map<String, Value>>) -> Result<RequestBuilder, String> {
    let Some(mut form) = form else { return Ok(client.get(url).timeout(DOCUMENT_MAX)) };
    let mut request = client.post(url).timeout(FORM_MAX);
    if let Some(Value::String(credentials)) = form.remove(AUTHORIZATION_FIELD) {
        let mut credentials = HeaderValue::try_from(credentials).map_err(|error| error.to_string())?;
        credentials.set_sensitive(true);
        request = request.header(AUTHORIZATION, credentials);
    }
    Ok(request.form(&form))
}

/// Sends a request with the first client that accepts the server's certificate. The others have sent nothing.
async fn send(clients: &[Trusting], url: &str, form: Option<Map<String, Value>>) -> Result<Response, String> {
    let mut refusals = Vec::new();
    for (client, trusted) in clients {
        match request(client, url, form.clone())?.send().await {
            Ok(answer) => return Ok(answer),
            Err(error) if error.is_connect() && explain(&error, trusted).is_some() => {
                refusals.push(words(error, trusted))
            }
            Err(error) => return Err(words(error, trusted)),
        }
    }
    refusals.dedup();
    Err(refusals.join("; "))
}

async fn read(clients: &[Trusting], url: &str, form: Option<Map<String, Value>>) -> Result<Vec<u8>, String> {
    let is_form = form.is_some();
    let mut answer = send(clients, url, form).await?;
    let status = answer.status();
    if status.is_redirection() {
        return Err(format!("answered {status}, and redirects are not followed"));
    }
    let is_refusal = is_form && status.is_client_error();
    if !status.is_success() && !is_refusal {
        return Err(format!("answered {status}"));
    }
    let words = |error| words(error, "those that this node trusts");
    let mut document = Vec::new();
    while let Some(part) = answer.chunk().await.map_err(words)? {
        document.extend_from_slice(&part);
        if document.len() > ANSWER_BYTES_MAX {
            return Err(format!("is longer than {ANSWER_BYTES_MAX} bytes"));
        }
    }
    Ok(document)
}
