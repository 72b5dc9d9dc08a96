//! The HTTP client.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use reqwest::header::CONTENT_TYPE;
use reqwest::{NoProxy, RequestBuilder, redirect};
use roomkeeper_tls::{Roots, explain};
use tokio::sync::OnceCell;
use tokio::task::spawn_blocking;

use crate::endpoint::Endpoint;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Below the 5 s after which Node.js and others close an idle connection: a request sent at that moment would fail.
const IDLE_TIMEOUT: Duration = Duration::from_secs(4);

/// A forward proxy.
#[derive(Debug, Clone)]
pub struct Proxy {
    /// Its URL, with a user and password if it needs them.
    pub url: Endpoint,
    /// Domains, addresses and networks that are reached directly.
    pub except: Vec<String>,
}

/// Follows no redirects, and ignores the environment's proxies. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Client {
    proxy: Option<Proxy>,
    /// Built for the first request, because that reads the system's certificate authorities.
    built: Arc<OnceCell<reqwest::Client>>,
}

impl Client {
    /// Without a proxy, it connects directly.
    #[must_use]
    pub fn new(proxy: Option<Proxy>) -> Self {
        Self { proxy, built: Arc::default() }
    }

    /// Begins a request that posts JSON.
    ///
    /// # Errors
    /// The client cannot be built.
    pub async fn post(&self, url: &Endpoint) -> Result<RequestBuilder, String> {
        let building = || async {
            let proxy = self.proxy.clone();
            let built = spawn_blocking(move || build(proxy)).await.map_err(|error| error.to_string())?;
            built.map_err(|error| format!("there is no HTTP client: {}", error.without_url()))
        };
        let client = self.built.get_or_try_init(building).await?;
        Ok(client.post(url.0.clone()).header(CONTENT_TYPE, "application/json"))
    }
}

fn build(proxy: Option<Proxy>) -> reqwest::Result<reqwest::Client> {
    let mut builder = reqwest::Client::builder().no_proxy();
    if let Some(Proxy { url, except }) = proxy {
        builder =
            builder.proxy(reqwest::Proxy::all(url.0)?.no_proxy(NoProxy::from_string(&except.join(","))));
    }
    builder
        .redirect(redirect::Policy::none())
        .connect_timeout(CONNECT_TIMEOUT)
        .pool_idle_timeout(IDLE_TIMEOUT)
        .user_agent(concat!("roomkeeper/", env!("CARGO_PKG_VERSION")))
        .tls_backend_preconfigured(Roots::default().client_config())
        .build()
}

/// The root cause, such as "cannot connect: Connection refused".
pub fn describe(error: &reqwest::Error) -> String {
    let causes = std::iter::successors(Some(error as &dyn Error), |error| (*error).source());
    let cause = explain(error, "those that the node's system trusts, or SSL_CERT_FILE names")
        .or_else(|| causes.last().map(ToString::to_string))
        .unwrap_or_default();
    format!("{}: {cause}", if error.is_connect() { "cannot connect" } else { "the connection failed" })
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    async fn head_of_request(listener: &TcpListener) -> String {
        let (mut socket, _) = listener.accept().await.unwrap();
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(socket.read_u8().await.unwrap().into());
        }
        socket.write_all(b"HTTP/1.1 403 -\r\ncontent-length: 0\r\n\r\n").await.unwrap();
        head
    }

    #[tokio::test]
    async fn request_takes_the_proxy_unless_its_host_is_excepted() {
        // It plays both the proxy and the service.
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        for (scheme, except, start) in
            [("http", "", "POST http://"), ("https", "", "CONNECT "), ("http", "127.0.0.0/8", "POST /a")]
        {
            let url = format!("http://ann:key@{address}").parse().unwrap();
            let client = Client::new(Some(Proxy { url, except: vec![except.to_owned()] }));
            let request = client.post(&format!("{scheme}://{address}/a").parse().unwrap()).await.unwrap();
            let (_, head) = tokio::join!(request.send(), head_of_request(&listener));
            assert!(head.starts_with(start), "{head}");
            assert_eq!(head.contains("Basic YW5uOmtleQ=="), except.is_empty(), "{head}");
        }
    }
}
