//! A node that may open hardly any more files refuses writes, serves reads, and takes writes again when it may.
//! The limit is the process's, so the test runs this program again for itself alone.

use std::process::Command;

use crate::common::*;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use roomkeeper_cluster::SubmitError;
use roomkeeper_room::{Outcome, read};

/// Fewer than a node wants to have left.
const LEFT: u64 = 40;
/// Set in the process that has the limit.
const ALONE: &str = "ROOMKEEPER_CLUSTER_FEW_FILES";
const TEST: &str = "few_files::node_short_of_files_refuses_writes_and_serves_reads_until_it_may_open_more";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_short_of_files_refuses_writes_and_serves_reads_until_it_may_open_more() {
    if std::env::var_os(ALONE).is_some() {
        return run_short_of_files().await;
    }
    let mut alone = Command::new(std::env::current_exe().unwrap());
    alone.args(["--exact", TEST, "--nocapture"]).env(ALONE, "");
    let output = tokio::task::block_in_place(|| alone.output().unwrap());
    let told = [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned());
    assert!(output.status.success() && told[0].contains("1 passed"), "{}", told.concat());
}

async fn run_short_of_files() {
    let (mut site, room) = (one().await, rooms(1).remove(0));
    let node = site.node();
    publish_for_sure(&[node], &room, "first").await;
    let ownership = owner(&[node], node.shard_of(&room)).unwrap();

    let (limit, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    let open = std::fs::read_dir("/proc/self/fd").unwrap().count() as u64;
    setrlimit(Resource::RLIMIT_NOFILE, open + LEFT, hard).unwrap();
    until(|| match node.counts().disk_full {
        true => Ok(()),
        false => Err("it takes writes".to_owned()),
    })
    .await;
    let refused = submit(&ownership, publish(&room, message("second"))).await;
    assert_eq!(refused.unwrap_err(), SubmitError::DiskFull);
    assert!(read::room(&ownership.read().await.unwrap(), &room).unwrap().is_some());
    until_told(&site, "raise its limit").await;

    setrlimit(Resource::RLIMIT_NOFILE, limit, hard).unwrap();
    until(|| match node.counts().disk_full {
        true => Err("it refuses writes".to_owned()),
        false => Ok(()),
    })
    .await;
    let stored = submit(&ownership, publish(&room, message("second"))).await.unwrap();
    assert!(matches!(stored, Outcome::Published { .. }), "{stored:?}");
    drop(ownership);
    site.stop().await;
}
