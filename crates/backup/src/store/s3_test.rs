//! A bucket, STS and a metadata service, all played by one server on loopback.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::{Credentials, Place, Repository, path};

fn response(status: u16, body: &str) -> String {
    format!("HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}

fn page(name: &str, more: &str) -> String {
    let object =
        format!("<Key>packs/{name}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified>");
    response(200, &format!("<ListBucketResult><Contents>{object}</Contents>{more}</ListBucketResult>"))
}

fn refusal(status: u16, code: &str, message: &str) -> String {
    response(status, &format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>"))
}

/// A place whose server sends these responses in turn, and returns the heads of the requests.
async fn bucket(credentials: Credentials, responses: Vec<String>) -> (Repository, JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token, "pod-token").unwrap();
    let environment = |name: &str| match name {
        "AWS_ACCESS_KEY_ID" | "AWS_SECRET_ACCESS_KEY" | "AWS_ROLE_ARN" => Some("test\r\n".to_owned()),
        "AWS_WEB_IDENTITY_TOKEN_FILE" => Some(token.path().display().to_string()),
        "AWS_ENDPOINT_URL" | "AWS_ENDPOINT_URL_STS" | "AWS_EC2_METADATA_SERVICE_ENDPOINT" => {
            Some(endpoint.clone())
        }
        _ => None,
    };
    let tls = roomkeeper_tls::Roots::anybody().client_config();
    let http = reqwest::Client::builder().no_proxy().tls_backend_preconfigured(tls);
    let repository =
        "s3://b".parse::<Place>().unwrap().open_in(environment, None, credentials, http).unwrap();
    let serving = tokio::spawn(async move {
        let _token = token;
        let mut heads = Vec::new();
        for response in responses {
            let (mut socket, _) = listener.accept().await.unwrap();
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                head.push(socket.read_u8().await.unwrap().into());
            }
            heads.push(head);
            socket.write_all(response.as_bytes()).await.unwrap();
        }
        heads
    });
    (repository, serving)
}

#[tokio::test]
async fn list_is_paged_and_retried_and_a_refusal_is_told_in_the_servers_words() {
    let last = page("b", "");
    // More than the quick retries.
    let mut responses = vec![refusal(503, "SlowDown", ""); 3];
    responses.extend([
        page("a", "<NextContinuationToken>more</NextContinuationToken>"),
        last[..last.len() - 9].to_owned(),
        last,
        refusal(403, "AccessDenied", "not yours"),
    ]);
    let (repository, _) = bucket(Credentials::Keys, responses).await;
    let listed = repository.objects_in("packs").await.unwrap();
    assert!(listed.len() == 2 && listed.contains_key("a") && listed.contains_key("b"));
    let refused = repository.objects_in("packs").await.unwrap_err();
    assert_eq!(refused.to_string(), "cannot list s3://b/packs: AccessDenied: not yours");
}

#[tokio::test]
async fn bucket_with_object_lock_gets_checksums_from_its_first_refusal_on() {
    let stored = response(200, "").replace("connection", "etag: 1\r\nx-amz-version-id: v\r\nconnection");
    let responses = vec![refusal(400, "InvalidRequest", "Content-MD5 is missing"), stored.clone(), stored];
    let (repository, heads) = bucket(Credentials::Keys, responses).await;
    for name in ["a", "b"] {
        repository.put(&path("locks", name), "".into()).await.unwrap();
    }
    let checksums = heads.await.unwrap().into_iter().map(|head| head.contains("x-amz-checksum-sha256:"));
    assert_eq!(Vec::from_iter(checksums), [false, true, true]);
    assert!(repository.keeps_versions());
}

#[tokio::test]
async fn chosen_role_signs_the_requests_although_keys_are_set() {
    let granted = "<R><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>role</AccessKeyId><SecretAccessKey>s</SecretAccessKey>\
                   <SessionToken>t</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult></R>";
    let of_machine =
        r#"{"AccessKeyId":"role","SecretAccessKey":"s","Token":"t","Expiration":"2999-01-01T00:00:00Z"}"#;
    for (credentials, bodies, first) in [
        (Credentials::WebIdentity, vec![granted], "WebIdentityToken=pod-token"),
        (Credentials::Instance, vec!["session", "backups", of_machine], "PUT /latest/api/token"),
    ] {
        let responses = bodies.iter().map(|body| response(200, body)).chain([page("a", "")]);
        let (repository, heads) = bucket(credentials, responses.collect()).await;
        repository.objects_in("packs").await.unwrap();
        let heads = heads.await.unwrap();
        assert!(heads[0].contains(first) && heads[bodies.len()].contains("Credential=role/"), "{heads:?}");
    }
}
