//! Embedded files. The claims: **after a redaction and a scrub, no node's files have a file's content, name or key; a backup restores a
//! file; and operators see a shard fill up.**

use std::path::{Path, PathBuf};
use std::time::Duration;

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::probe::text_at;
use chaos_tests::scratch::Scratch;
use tokio::time::{sleep, timeout};

use super::File;
use crate::erasure::{OTHER, SECRET, files_where, run};
use crate::lost_majority::until_said;

const NAME: &str = "name-of-the-secret-file.txt";

fn position(bytes: &[u8], part: &[u8]) -> Option<usize> {
    bytes.windows(part.len()).position(|window| window == part)
}

fn files_with_any(dir: &Path, parts: &[&[u8]]) -> Vec<PathBuf> {
    files_where(dir, &mut |bytes| parts.iter().any(|part| position(bytes, part).is_some()))
}

/// Reads the key from the row of a complete file with one piece, where it follows the size, the received bytes and the number of pieces.
fn find_key(dir: &Path, size: usize) -> Vec<u8> {
    let size = (size as u64).to_be_bytes();
    let counts = [size.as_slice(), size.as_slice(), 1_u32.to_be_bytes().as_slice()].concat();
    let mut key = None;
    files_where(dir, &mut |bytes| {
        let found = position(bytes, &counts).and_then(|at| bytes[at + counts.len()..].get(..32));
        key = key.take().or(found.map(<[u8]>::to_vec));
        key.is_some()
    });
    key.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn redacted_file_leaves_no_content_name_or_key_on_any_node() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let secret = File::send(&cluster, "chat", NAME, SECRET.repeat(20).into_bytes()).await;
    let other = File::send(&cluster, "chat", "other.txt", OTHER.repeat(20).into_bytes()).await;
    cluster.wait_whole().await.unwrap();

    // A stopping node flushes its rows.
    cluster.change_settings(&[("ROOMKEEPER_DISK_SCRUB_INTERVAL", "3s")], true);
    let mut key = Vec::new();
    for node in 0..3 {
        cluster.stop(node).await.unwrap();
        key = find_key(&cluster.data_dir(node).join("data"), secret.bytes.len());
        for folder in ["data", "log"] {
            for part in [SECRET.as_bytes(), NAME.as_bytes(), key.as_slice()] {
                let files = files_with_any(&cluster.data_dir(node).join(folder), &[part]);
                assert!(!files.is_empty(), "the search misses {part:?} in {folder} of node {node}");
            }
        }
        cluster.start_node(node).await.unwrap();
    }

    secret.redact(&cluster).await;
    assert_eq!(secret.download(&cluster, 1, None).await.0, 404);
    let dirs: Vec<PathBuf> = (0..3).map(|node| cluster.data_dir(node)).collect();
    let left = || -> Vec<PathBuf> {
        let parts = [SECRET.as_bytes(), NAME.as_bytes(), key.as_slice()];
        dirs.iter().flat_map(|dir| files_with_any(dir, &parts)).collect()
    };
    let scrubbed = async {
        while !left().is_empty() {
            sleep(Duration::from_millis(500)).await;
        }
    };
    assert!(timeout(Duration::from_secs(120), scrubbed).await.is_ok(), "{:?}", left());
    other.assert_whole(&cluster, 2).await;
    for node in 0..3 {
        cluster.stop(node).await.unwrap();
    }
    assert_eq!(left(), Vec::<PathBuf>::new());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_restores_a_file_and_operators_see_that_it_fills_its_shard() {
    let cluster = Cluster::start(1).await.unwrap();
    let scratch = Scratch::new().unwrap();
    let backups = scratch.path().to_str().unwrap();
    let file = File::send(&cluster, "chat", "notes.txt", (0..85_000).map(|_| rand::random()).collect()).await;
    run(&cluster, &["backup", "create", backups]).await;
    drop(cluster);

    let settings = [("ROOMKEEPER_FILES_SHARD_MAX_BYTES", "100000")];
    let restored = Cluster::start_restored(Setup::plain(1), backups, &settings).await.unwrap();
    file.assert_whole(&restored, 0).await;
    until_said(&restored, &["files", "status"], 0, &["embedded", "85%"]).await;
    until_said(&restored, &["doctor"], 1, &["Embedded files take 85%", "Set files.place"]).await;
    let metrics = text_at(&format!("http://{}/metrics", restored.addresses(0).admin)).await.unwrap();
    assert!(metrics.contains("\nroomkeeper_files_embedded_bytes 85000\n"), "{metrics}");
}
