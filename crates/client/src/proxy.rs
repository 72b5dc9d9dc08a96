//! Which requests go through the HTTP proxy that the environment names.

use reqwest::{ClientBuilder, NoProxy, Proxy};

/// This machine, in the syntax of `NO_PROXY`. Plain HTTP is allowed there, so a proxy could read tokens and forge keys.
const LOOPBACK: &str = "localhost,localhost.,127.0.0.0/8,::1,::ffff:127.0.0.0/104,0.0.0.0,::";

/// An HTTP client that obeys `HTTP_PROXY`, `HTTPS_PROXY`, `ALL_PROXY` and `NO_PROXY`, but reaches loopback addresses directly.
/// Public for the command line only.
#[doc(hidden)]
pub fn http_builder() -> ClientBuilder {
    builder(LOOPBACK, |name| std::env::var(name).or_else(|_| std::env::var(name.to_lowercase())).ok())
}

fn builder(direct: &str, variable: impl Fn(&str) -> Option<String>) -> ClientBuilder {
    let builder = reqwest::Client::builder().no_proxy();
    // In a CGI program, a request's header `Proxy` sets `HTTP_PROXY`.
    if variable("REQUEST_METHOD").is_some() {
        return builder;
    }
    let direct = NoProxy::from_string(&format!("{direct},{}", variable("NO_PROXY").unwrap_or_default()));
    // The first that fits a request is used. Like reqwest's default, this skips a variable that has no URL.
    let proxies = [
        variable("HTTP_PROXY").map(Proxy::http),
        variable("HTTPS_PROXY").map(Proxy::https),
        variable("ALL_PROXY").map(Proxy::all),
    ];
    let proxies = proxies.into_iter().flatten().filter_map(Result::ok);
    proxies.fold(builder, |builder, proxy| builder.proxy(proxy.no_proxy(direct.clone())))
}

#[cfg(test)]
mod tests {
    use roomkeeper_tls::Roots;
    use tokio::net::TcpListener;

    use super::*;

    /// Whether a request for a server on loopback connects to the proxy that `name` names. Only `direct` is exempt.
    async fn is_proxied(direct: &str, name: &str, no_proxy: &str, scheme: &str, host: &str) -> bool {
        let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let variables = [(name, proxy.local_addr().unwrap().to_string()), ("NO_PROXY", no_proxy.to_owned())];
        let variable =
            |name: &str| variables.iter().find(|(set, _)| *set == name).map(|(_, value)| value.clone());
        let client = builder(direct, variable).tls_backend_preconfigured(Roots::default().client_config());
        let url = format!("{scheme}://{host}:{}", server.local_addr().unwrap().port());
        tokio::select! {
            _ = proxy.accept() => true,
            _ = server.accept() => false,
            answer = client.build().unwrap().get(url).send() => panic!("nobody answers: {answer:?}"),
        }
    }

    #[tokio::test]
    async fn proxy_of_the_environment_is_used_except_for_loopback() {
        for (name, scheme) in [("HTTP_PROXY", "http"), ("HTTPS_PROXY", "https"), ("ALL_PROXY", "http")] {
            for host in ["127.0.0.1", "127.1", "localhost", "LocalHost"] {
                assert!(!is_proxied(LOOPBACK, name, "", scheme, host).await, "{name} {host}");
                assert!(is_proxied("", name, "", scheme, host).await, "{name} {host}");
            }
            assert!(!is_proxied("", name, "localhost", scheme, "localhost").await, "{name}");
        }
        assert!(!is_proxied("", "HTTPS_PROXY", "", "http", "127.0.0.1").await);
    }
}
