//! Uploads, downloads and links, and what becomes of the files of a redacted message.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use roomkeeper_client::protocol::{Codec, ErrorCode, From};
use roomkeeper_client::types::{Attachment, Attributes, FileId, MessageId};
use roomkeeper_client::{Client, Download, Draft, Error, NewFile, TokenSource};
use tempfile::TempDir;

use crate::edits::{on_disk, redact, shows, text};
use crate::outbox::online;
use crate::support::{FakeCluster, PATIENCE, config_without_timeouts, open, room, token_for};

const MIB: usize = 1 << 20;

async fn cluster_with_files() -> FakeCluster {
    let cluster = FakeCluster::start(2).await;
    cluster.serve_files();
    cluster
}

/// Bytes that differ when they are shifted by a power of two.
fn content(size: usize) -> Vec<u8> {
    let pattern: Vec<u8> = (0..251).collect();
    let mut content = pattern.repeat(size.div_ceil(pattern.len()));
    content.truncate(size);
    content
}

pub(crate) fn attachment(name: &str) -> Attachment {
    NewFile::from_bytes(name, "abc").attachment().clone()
}

fn store(cluster: &FakeCluster, size: usize) -> FileId {
    let id = FileId::generate();
    cluster.files().uploads.insert(id, content(size));
    id
}

async fn read_all(mut download: Download) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    while let Some(chunk) = download.next_chunk().await? {
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}

#[tokio::test]
async fn upload_is_sent_in_pieces_and_resumes_where_it_broke_off() {
    let cluster = cluster_with_files().await;
    cluster.files().cuts = 1;
    let (client, _) = open(&cluster, |_| {});
    let sent = Arc::new(AtomicU64::new(0));
    let reported = sent.clone();
    let mut file = NewFile::from_bytes("a.bin", content(7 * MIB))
        .on_progress(move |bytes| reported.store(bytes, Ordering::SeqCst));
    let uploaded = client.upload(&room(), &mut file).await.unwrap();
    assert_eq!(sent.load(Ordering::SeqCst), uploaded.size);
    let is_whole = cluster.files().uploads[&uploaded.id] == content(7 * MIB);
    assert!(is_whole);

    client.upload(&room(), &mut file).await.unwrap();
    assert_eq!(
        cluster.files().requests,
        ["POST", "PATCH 0", "HEAD", "PATCH 2097152", "PATCH 6291456", "POST"]
    );
}

#[tokio::test]
async fn samples_of_all_sdks_lose_their_location() {
    let cluster = cluster_with_files().await;
    let (client, _) = open(&cluster, |_| {});
    let media = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../clients/media");
    let names: Vec<_> =
        fs::read_dir(media.join("taken")).unwrap().map(|it| it.unwrap().file_name()).collect();
    assert!(!names.is_empty());
    for name in names {
        let mut file = NewFile::open(media.join("taken").join(&name)).await.unwrap();
        let may_keep = name.to_string_lossy().starts_with("may-keep-");
        assert_eq!(file.may_keep_location().await.unwrap(), may_keep, "{name:?}");
        let uploaded = client.upload(&room(), &mut file).await.unwrap();
        let expected = fs::read(media.join("overwritten").join(&name)).unwrap();
        let is_expected = cluster.files().uploads[&uploaded.id] == expected;
        assert!(is_expected, "{name:?}");
    }
}

#[tokio::test]
async fn upload_outlasts_its_token() {
    let cluster = cluster_with_files().await;
    cluster.ask_for_token(&token_for("ann", 1), PATIENCE);
    let calls = AtomicU32::new(0);
    // The third request is the first piece.
    let source = move || {
        let is_expired = (2..4).contains(&calls.fetch_add(1, Ordering::SeqCst));
        std::future::ready(Ok::<String, Error>(token_for("ann", u32::from(!is_expired))))
    };
    let (client, _) = open(&cluster, |config| config.token = Some(TokenSource::fresh(source)));
    let uploaded = client.upload(&room(), &mut NewFile::from_bytes("a", "abc")).await.unwrap();
    assert_eq!(cluster.files().uploads[&uploaded.id], b"abc");
}

#[tokio::test]
async fn publish_uploads_again_what_the_room_has_lost() {
    for codec in Codec::ALL {
        let cluster = cluster_with_files().await;
        cluster.files().loses_uploads = true;
        let (_, handle) = open(&cluster, |config| config.codec = codec);
        let mut files = [NewFile::from_bytes("a.png", "abc"), NewFile::from_bytes("empty", "")];
        handle
            .publish_with_files(MessageId::generate(), Draft::message(text("a")), &mut files)
            .await
            .unwrap();
        assert_eq!(cluster.files().requests, ["POST", "PATCH 0", "POST"].repeat(2));
        let log = handle.history(From::Beginning, 10).await.unwrap().items;
        assert_eq!(log[0].files(), files.map(|file| file.attachment().clone()));
    }
}

#[tokio::test]
async fn reopened_file_keeps_its_id_only_with_the_same_message_place_and_bytes() {
    let cluster = cluster_with_files().await;
    let (_, handle) = open(&cluster, |_| {});
    let first = MessageId::generate();
    let second = MessageId::generate();
    for (id, bytes, uploads) in [(first, "abc", 2), (first, "abc", 2), (first, "abd", 3), (second, "abc", 5)]
    {
        let mut files = [NewFile::from_bytes("a", "abc"), NewFile::from_bytes("a", bytes)];
        handle.publish_with_files(id, Draft::message(text("a")), &mut files).await.unwrap();
        assert_eq!(cluster.files().uploads.len(), uploads);
    }
}

#[tokio::test]
async fn message_that_cannot_have_files_uploads_nothing() {
    let cluster = cluster_with_files().await;
    let (_, handle) = open(&cluster, |_| {});
    let edit = Draft::edit(MessageId::generate(), text("a"));
    let mut files = [NewFile::from_bytes("a", "abc")];
    let error = handle.publish_with_files(MessageId::generate(), edit, &mut files).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::BadRequest));
    assert!(cluster.files().requests.is_empty());
}

#[tokio::test]
async fn download_resumes_with_or_without_ranges() {
    for (ignores_ranges, resumed) in [(false, "GET 500"), (true, "GET 0")] {
        let cluster = cluster_with_files().await;
        let id = store(&cluster, 1_000);
        cluster.files().cuts = 1;
        cluster.files().ignores_ranges = ignores_ranges;
        let (client, _) = open(&cluster, |_| {});
        let download = client.download(&room(), id).await.unwrap();
        assert_eq!(download.size(), Some(1_000));
        assert_eq!(read_all(download).await.unwrap(), content(1_000));
        assert_eq!(cluster.files().requests, ["GET 0", resumed]);
    }
}

#[tokio::test]
async fn download_outlasts_its_token() {
    let cluster = cluster_with_files().await;
    let id = store(&cluster, 1_000);
    cluster.files().cuts = 1;
    cluster.ask_for_token(&token_for("ann", 1), PATIENCE);
    let calls = AtomicU32::new(0);
    // The third request asks for the rest.
    let source = move || {
        let is_expired = calls.fetch_add(1, Ordering::SeqCst) == 2;
        std::future::ready(Ok::<String, Error>(token_for("ann", u32::from(!is_expired))))
    };
    let (client, _) = open(&cluster, |config| config.token = Some(TokenSource::fresh(source)));
    assert_eq!(read_all(client.download(&room(), id).await.unwrap()).await.unwrap(), content(1_000));
    assert_eq!(cluster.files().requests, ["GET 0", "GET 500"]);
}

#[tokio::test]
async fn download_never_joins_two_files() {
    let cluster = cluster_with_files().await;
    let id = store(&cluster, 1_000);
    cluster.files().cuts = 1;
    let (client, _) = open(&cluster, |_| {});
    let download = client.download(&room(), id).await.unwrap();
    cluster.files().uploads.insert(id, content(2_000));
    let error = read_all(download).await.unwrap_err();
    assert!(error.to_string().contains("replaced"), "{error}");
}

#[tokio::test]
async fn link_keeps_the_path_of_a_proxy() {
    let cluster = cluster_with_files().await;
    let base = format!("{}/rk", cluster.urls()[0]);
    let client = Client::new(config_without_timeouts(vec![base.clone()])).unwrap();
    let id = FileId::generate();
    let links = client.links(&room(), vec![id]).await.unwrap();
    assert_eq!(links.urls[&id], format!("{base}/v1/rooms/general/files/{id}?ticket=t"));
}

#[tokio::test]
async fn copy_of_a_timeline_keeps_files_until_their_message_is_redacted() {
    let cluster = cluster_with_files().await;
    let folder = TempDir::new().unwrap();
    let with_file = |name: &str| Attributes::default().with_files(vec![attachment(name)]);
    cluster.append("bob", with_file("kept.png"), text("a"));
    let removed = cluster.append("bob", with_file("secret.png"), text("b"));
    let outbox = online(&cluster, folder.path()).await;
    let timeline = outbox.timeline(&room());
    shows(&timeline, "a b").await;
    redact(&cluster, removed);
    shows(&timeline, "a -").await;
    outbox.close().await.unwrap();
    let copy = on_disk(folder.path());
    assert!(copy.contains("kept.png") && !copy.contains("secret.png"), "{copy}");
}

#[tokio::test]
async fn outbox_refuses_files_instead_of_dropping_them() {
    let cluster = cluster_with_files().await;
    let folder = TempDir::new().unwrap();
    let outbox = online(&cluster, folder.path()).await;
    let draft = Draft::message(text("a")).with_files([attachment("a")]);
    let error = outbox.submit(&room(), vec![draft]).unwrap_err();
    assert!(error.to_string().contains("publish_with_files"), "{error}");
    assert!(outbox.view().messages.is_empty());
}
