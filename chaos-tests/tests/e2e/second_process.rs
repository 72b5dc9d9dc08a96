//! A node's data directory is copied, and the copy is started.
//!
//! The claim: **a majority never counts two processes of one node.** A copy that has taken the place of a paused
//! original keeps it: the original ends when it wakes, and nothing acked is lost, though both directories have gone on.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::ports::{Addresses, Reserved};
use chaos_tests::process::{Launch, Process};
use tokio::time::sleep;

use crate::trial::{LOAD_LIMIT, Trial};

const SOME: u64 = 20;
/// How long a process may take to find out that it is one too many.
const LIMIT: Duration = Duration::from_secs(60);
/// The exit code of a node that cannot go on.
const FAILED: i32 = 6;

/// Copies a folder with everything in it.
fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_dir(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), to).unwrap();
        }
    }
}

/// Starts a node of the cluster on a copy of its data, on other ports.
fn start_copy(cluster: &Cluster, data: &Path) -> (Process, Addresses) {
    let Addresses { client, peer, admin } = Reserved::new().unwrap().addresses;
    let args = [
        "serve".to_owned(),
        "--until-stdin-closes".to_owned(),
        format!("--data-dir={}", data.display()),
        format!("--listen={client}"),
        format!("--listen-peer={peer}"),
        format!("--listen-admin={admin}"),
        format!("--join={}", cluster.addresses(0).peer),
    ];
    let env = vec![("ROOMKEEPER_CLUSTER_SECRET".to_owned(), cluster.secret().to_owned())];
    let process = Process::start(&Launch { env, ..Launch::of(&args) }, &data.with_extension("log")).unwrap();
    (process, Addresses { client, peer, admin })
}

fn place_of_copy(cluster: &Cluster) -> PathBuf {
    cluster.aside().join("copy")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn original_that_wakes_after_its_copy_took_its_place_ends() {
    let mut trial = Trial::start_with("replaced", Setup::plain(3).with_production_timers(), 3, &[]).await;
    let copy = place_of_copy(&trial.cluster);
    trial.load.more_acks(SOME, LOAD_LIMIT).await.unwrap();
    let fault = trial.fault("copy", &[1], "paused, and replaced by a copy");
    trial.cluster.pause(1).unwrap();
    copy_dir(&trial.cluster.data_dir(1), &copy);
    let (mut process, addresses) = start_copy(&trial.cluster, &copy);
    let begun = Instant::now();
    while let Err(why) = trial.cluster.client().ready(&format!("http://{}", addresses.client)).await {
        assert_eq!(process.ended().unwrap(), None, "{}", process.log_tail(100));
        assert!(begun.elapsed() < LOAD_LIMIT, "{why}: {}", process.log_tail(100));
        sleep(Duration::from_millis(50)).await;
    }
    println!("the copy was ready after {:?}", begun.elapsed());
    trial.load.more_acks(SOME, LOAD_LIMIT).await.unwrap();

    trial.cluster.resume(1).unwrap();
    let woken = Instant::now();
    let status = loop {
        if let Some(status) = trial.cluster.take_ended(1).unwrap() {
            break status;
        }
        assert!(woken.elapsed() < LIMIT, "the original still runs");
        sleep(Duration::from_millis(50)).await;
    };
    println!("the original ended {:?} after it woke", woken.elapsed());
    assert_eq!(status.code(), Some(FAILED));
    trial.load.more_acks(SOME, LOAD_LIMIT).await.unwrap();

    // Back to the original directory, which lacks what its copy has acked since.
    process.terminate().unwrap();
    assert!(process.wait(LIMIT).await.unwrap().success(), "{}", process.log_tail(100));
    trial.cluster.start_node(1).await.unwrap();
    trial.undone(fault);
    trial.load.more_acks(SOME, LOAD_LIMIT).await.unwrap();
    trial.end().await;
}
