//! Pieces in memory, and the failures of a scripted bucket on loopback.

use std::time::Duration;

use bytes::Bytes;
use object_store::ObjectStoreExt;
use object_store::path::Path;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::{Credentials, Error, FileStore, Inventory, PIECE_BYTES_MAX, S3Place};

const KEY: [u8; 32] = [7; 32];
const TEXT: &[u8] = b"a secret photo";

async fn read_raw(store: &FileStore, object: &str) -> Bytes {
    store.bucket.objects.get(&Path::from(object)).await.unwrap().bytes().await.unwrap()
}

#[tokio::test]
async fn piece_of_any_allowed_size_comes_back() {
    let store = FileStore::in_memory();
    // Nodes call the store from spawned tasks.
    let task = tokio::spawn(async move {
        for length in [0, 1, PIECE_BYTES_MAX] {
            let piece = Bytes::from(vec![1_u8; length]);
            let object = store.put("c/0/f", &KEY, 9, piece.clone()).await.unwrap();
            assert!(object.starts_with("c/0/f/"), "{object}");
            assert_eq!(store.get(&object, &KEY, 9).await.unwrap(), piece);
            assert_eq!(store.size(&object).await.unwrap(), length as u64);

            store.discard(&object).await;
            assert_eq!(store.size(&object).await, Err(Error::Missing(format!("memory/{object}"))));
            assert!(store.get(&object, &KEY, 9).await.unwrap_err().is_lost());
        }
    });
    task.await.unwrap();
}

#[tokio::test]
async fn object_opens_only_unchanged_with_its_key_name_and_position() {
    let store = FileStore::in_memory();
    let object = store.put("f", &KEY, 0, Bytes::from_static(TEXT)).await.unwrap();
    let again = store.put("f", &KEY, 0, Bytes::from_static(TEXT)).await.unwrap();
    let sealed = read_raw(&store, &object).await;
    assert!(!String::from_utf8_lossy(&sealed).contains("secret"));
    assert_ne!(sealed.slice(..13), read_raw(&store, &again).await.slice(..13), "the nonce is repeated");

    let is_damaged = |result: Result<Bytes, Error>| matches!(result, Err(Error::Damaged { .. }));
    assert!(is_damaged(store.get(&object, &[8; 32], 0).await));
    assert!(is_damaged(store.get(&object, &KEY, 1).await));
    store.write(&Path::from(again.as_str()), sealed.clone()).await.unwrap();
    assert!(is_damaged(store.get(&again, &KEY, 0).await));
    for at in 0..sealed.len() {
        let mut changed = sealed.to_vec();
        changed[at] ^= 1;
        for bytes in [Bytes::from(changed), sealed.slice(..at)] {
            store.write(&Path::from(object.as_str()), bytes).await.unwrap();
            assert!(is_damaged(store.get(&object, &KEY, 0).await), "{at}");
        }
    }
}

#[tokio::test]
async fn oversized_piece_and_name_that_would_be_listed_differently_are_refused() {
    let store = FileStore::in_memory();
    let oversized = Bytes::from(vec![0_u8; PIECE_BYTES_MAX + 1]);
    assert!(matches!(store.put("f", &KEY, 0, oversized).await, Err(Error::Input(_))));
    for folder in ["", "/a", "a/", "a//b", "a/../b", "a#b"] {
        assert!(
            matches!(store.put(folder, &KEY, 0, Bytes::from_static(TEXT)).await, Err(Error::Input(_))),
            "{folder}"
        );
    }
}

fn open(environment: impl Fn(&str) -> Option<String>) -> Result<FileStore, Error> {
    let tls = roomkeeper_tls::Roots::anybody().client_config();
    let http = reqwest::Client::builder().no_proxy().tls_backend_preconfigured(tls);
    FileStore::open_in(
        environment,
        &"s3://b/p".parse::<S3Place>().unwrap(),
        Credentials::Keys,
        "files.credentials",
        http,
    )
}

#[test]
fn error_names_the_setting_for_files() {
    let error = open(|_| None).unwrap_err().to_string();
    assert!(error.starts_with("s3://b/p: set ") && error.ends_with("with files.credentials"), "{error}");
    assert_eq!("/var/files".parse::<S3Place>().unwrap_err(), "expected s3://BUCKET/PREFIX");
}

fn response(status: u16, code: &str) -> String {
    let body = format!("<Error><Code>{code}</Code><Message>scripted</Message></Error>");
    let length = body.len();
    format!("HTTP/1.1 {status} -\r\netag: 1\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}")
}

fn open_at(listener: &TcpListener) -> FileStore {
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let store = open(|name| match name {
        "AWS_ACCESS_KEY_ID" | "AWS_SECRET_ACCESS_KEY" => Some("test".to_owned()),
        "AWS_ENDPOINT_URL" => Some(endpoint.clone()),
        _ => None,
    });
    store.unwrap()
}

/// A store whose server sends these responses in turn, and returns the heads of the requests.
async fn scripted(responses: Vec<String>) -> (FileStore, JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let store = open_at(&listener);
    let serving = tokio::spawn(async move {
        let mut heads = Vec::new();
        for response in responses {
            let mut socket = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                assert_ne!(socket.read_line(&mut head).await.unwrap(), 0);
            }
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
            let mut body = vec![0_u8; length.map_or(0, |length| length.parse::<usize>().unwrap())];
            socket.read_exact(&mut body).await.unwrap();
            socket.write_all(response.as_bytes()).await.unwrap();
            heads.push(head);
        }
        heads
    });
    (store, serving)
}

#[tokio::test]
async fn outage_and_refusal_are_not_taken_for_a_lost_object() {
    // The first request and its quick retries.
    let mut responses = vec![response(503, "SlowDown"); 3];
    responses.extend([
        response(403, "AccessDenied"),
        response(404, "NoSuchBucket"),
        response(404, "NoSuchKey"),
    ]);
    let (store, _serving) = scripted(responses).await;
    for (text, is_lost) in [
        ("s3://b/p is unavailable: SlowDown: scripted", false),
        ("cannot read s3://b/p/f/o: AccessDenied: scripted", false),
        ("cannot read s3://b/p/f/o: NoSuchBucket: scripted", false),
        ("s3://b/p/f/o is missing", true),
    ] {
        let error = store.get("f/o", &KEY, 0).await.unwrap_err();
        assert_eq!(error.to_string(), text);
        assert_eq!(error.is_lost(), is_lost, "{error}");
    }
}

#[tokio::test]
async fn large_piece_reaches_a_bucket_that_demands_checksums() {
    let responses = vec![response(400, "Content-MD5 is missing"), response(200, ""), response(200, "")];
    let (store, serving) = scripted(responses).await;
    for position in [0, 100_000] {
        store.put("f", &KEY, position, Bytes::from(vec![0_u8; 100_000])).await.unwrap();
    }
    let heads = serving.await.unwrap();
    assert!(heads[0].starts_with("PUT /b/p/f/"), "{heads:?}");
    let checksums: Vec<bool> = heads.iter().map(|head| head.contains("x-amz-checksum-sha256:")).collect();
    assert_eq!(checksums, [false, true, true]);
}

#[tokio::test(start_paused = true)]
async fn frozen_storage_is_unavailable() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let result = open_at(&listener).get("f/o", &KEY, 0).await;
    assert!(matches!(result, Err(Error::Unavailable { .. })), "{result:?}");
}

#[tokio::test]
async fn inventory_has_the_objects_below_its_prefixes_with_their_sizes() {
    let store = FileStore::in_memory();
    let listed = store.put("c/0/f", &KEY, 0, "abc".into()).await.unwrap();
    let other = store.put("c/1/f", &KEY, 0, "abc".into()).await.unwrap();
    let mut inventory = Inventory::default();
    inventory.add(&store, "c/0").await.unwrap();
    assert!(inventory.has(&listed, 3) && !inventory.has(&listed, 2) && !inventory.has(&other, 3));
}

#[tokio::test]
async fn cluster_runs_while_its_heartbeat_lasts() {
    let store = FileStore::in_memory();
    assert!(store.cluster_folder("a").await.unwrap().is_empty);
    store.put("a/0/f", &KEY, 0, "abc".into()).await.unwrap();
    let folder = store.cluster_folder("a").await.unwrap();
    assert!(!folder.is_empty && folder.heartbeat.is_none());

    let lease = Duration::from_secs(9);
    let time =
        store.write_heartbeat("a", crate::Lease { length: lease, is_provisional: false }).await.unwrap();
    let folder = store.cluster_folder("a").await.unwrap();
    assert_eq!(folder.heartbeat.unwrap().remaining(time), Some(lease));
    assert_eq!(folder.heartbeat.unwrap().remaining(time + 2 * lease), None);
}
