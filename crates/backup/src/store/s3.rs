//! Reaches S3 through our own HTTP client. `object_store` signs requests, pages through lists, and retries. Objects are small enough
//! for a single request, so there are no multipart uploads to clean up.

use std::error::Error as _;
use std::time::Duration;

use async_trait::async_trait;
use http_body_util::BodyExt;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::{ClientOptions, RetryConfig};
use reqwest::Url;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// For one request, which carries up to a pack.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
const RETRIES_MAX: usize = 6;

/// Opens a bucket with the usual variables. Credentials must be given: no metadata service is asked for them.
pub(super) fn open(
    bucket: &str,
    http: reqwest::ClientBuilder,
    environment: impl Fn(&str) -> Option<String>,
) -> Result<AmazonS3, String> {
    let variable = |name: &str| {
        let value = environment(name)?;
        Some(roomkeeper_text::trim(&value).to_owned()).filter(|value| !value.is_empty())
    };
    // They become parts of a header or of a host name.
    let word = |name: &str| match variable(name) {
        Some(value) if !value.chars().all(|c| c.is_ascii_graphic()) => {
            Err(format!("{name} contains a space or a character that is not ASCII"))
        }
        value => Ok(value),
    };
    let Some((id, secret)) = word("AWS_ACCESS_KEY_ID")?.zip(variable("AWS_SECRET_ACCESS_KEY")) else {
        return Err("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY".to_owned());
    };
    let http = http.connect_timeout(CONNECT_TIMEOUT).timeout(REQUEST_TIMEOUT);
    let http = http.redirect(reqwest::redirect::Policy::none()).build().map_err(|error| error.to_string())?;
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_access_key_id(id)
        .with_secret_access_key(secret)
        .with_http_connector(Transport(http))
        .with_disable_bulk_delete(true)
        .with_retry(RetryConfig { max_retries: RETRIES_MAX, ..RetryConfig::default() });
    if let Some(token) = word("AWS_SESSION_TOKEN")? {
        builder = builder.with_token(token);
    }
    if let Some(region) = variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION")) {
        if !region.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c)) {
            return Err(format!("AWS_REGION: \"{region}\" is not a region, for example eu-west-1"));
        }
        builder = builder.with_region(region);
    }
    if let Some(endpoint) = variable("AWS_ENDPOINT_URL_S3").or_else(|| variable("AWS_ENDPOINT_URL")) {
        let url = Url::parse(&endpoint).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
        let wrong =
            || format!("AWS_ENDPOINT_URL: \"{endpoint}\" is not a URL, for example https://s3.example:9000");
        builder = builder.with_endpoint(url.ok_or_else(wrong)?);
    }
    builder.build().map_err(|error| error.to_string())
}

/// The words of the server or the system in an error, without the XML and the request around them.
pub(super) fn reason(error: &object_store::Error) -> String {
    let text = error.to_string();
    let within = |tag: &str| Some(text.split_once(&format!("<{tag}>"))?.1.split_once('<')?.0);
    match within("Code").zip(within("Message")) {
        Some((code, message)) => format!("{code}: {message}"),
        None => error.source().map_or(text.clone(), ToString::to_string),
    }
}

#[derive(Debug, Clone)]
struct Transport(reqwest::Client);

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Transport {
    /// Reads the whole response, so that one that breaks off is retried.
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let request = self.0.request(head.method, head.uri.to_string()).headers(head.headers).body(body);
        let answer = request.send().await.map_err(classify)?;
        let (status, headers) = (answer.status(), answer.headers().clone());
        let mut response = HttpResponse::new(answer.bytes().await.map_err(classify)?.into());
        (*response.status_mut(), *response.headers_mut()) = (status, headers);
        Ok(response)
    }
}

/// Keeps the innermost cause, such as "connection refused".
fn classify(error: reqwest::Error) -> HttpError {
    let kind = match &error {
        error if error.is_builder() => HttpErrorKind::Unknown,
        error if error.is_connect() => HttpErrorKind::Connect,
        error if error.is_timeout() => HttpErrorKind::Timeout,
        _ => HttpErrorKind::Interrupted,
    };
    let cause = std::iter::successors(error.source(), |cause| (*cause).source()).last();
    HttpError::new_boxed(kind, cause.map_or_else(|| error.to_string(), ToString::to_string).into())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;
    use crate::store::Repository;

    fn response(status: u16, body: &str) -> String {
        format!("HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len())
    }

    fn page(name: &str, more: &str) -> String {
        let object =
            format!("<Key>packs/{name}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified>");
        response(200, &format!("<ListBucketResult><Contents>{object}</Contents>{more}</ListBucketResult>"))
    }

    #[tokio::test]
    async fn list_is_paged_and_retried_and_a_refusal_is_told_in_the_servers_words() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let last = page("b", "");
        let responses = [
            response(503, "<Error><Code>SlowDown</Code></Error>"),
            page("a", "<NextContinuationToken>more</NextContinuationToken>"),
            last[..last.len() - 9].to_owned(),
            last,
            response(403, "<Error><Code>AccessDenied</Code><Message>not yours</Message></Error>"),
        ];
        tokio::spawn(async move {
            for response in responses {
                let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
                while !lines.next_line().await.unwrap().unwrap().is_empty() {}
                lines.get_mut().write_all(response.as_bytes()).await.unwrap();
            }
        });
        let environment = |name: &str| match name {
            "AWS_ACCESS_KEY_ID" | "AWS_SECRET_ACCESS_KEY" => Some("test\r\n".to_owned()),
            "AWS_ENDPOINT_URL" => Some(endpoint.clone()),
            _ => None,
        };
        let tls = roomkeeper_tls::Roots::anybody().client_config();
        let http = reqwest::Client::builder().no_proxy().tls_backend_preconfigured(tls);
        let repository =
            Repository::new(Arc::new(open("b", http, environment).unwrap()), "s3://b".to_owned(), None);
        let listed = repository.objects_in("packs").await.unwrap();
        assert!(listed.len() == 2 && listed.contains_key("a") && listed.contains_key("b"));
        let refused = repository.objects_in("packs").await.unwrap_err();
        assert_eq!(refused.to_string(), "cannot list s3://b/packs: AccessDenied: not yours");
    }
}
