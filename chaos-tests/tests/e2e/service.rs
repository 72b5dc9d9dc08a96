//! A node under a service manager. The claims: a log that cannot be written does not end it, and it starts on a full disk by giving up its ballast.

use std::process::Stdio;
use std::time::Duration;

use chaos_tests::cluster::{Cluster, READY_LIMIT, Setup};
use chaos_tests::disk::DiskKind;
use chaos_tests::ports::Reserved;
use chaos_tests::probe::Http;

use crate::lost_majority::until_said;

#[tokio::test]
async fn node_serves_although_its_log_cannot_be_written() {
    let (folder, addresses) = (tempfile::tempdir().unwrap(), Reserved::new().unwrap().addresses);
    let mut node = tokio::process::Command::new(chaos_tests::binary::roomkeeper().unwrap())
        .args(["serve", "--until-stdin-closes", "--bootstrap"])
        .arg(format!("--data-dir={}", folder.path().display()))
        .arg(format!("--listen={}", addresses.client))
        .arg(format!("--listen-peer={}", addresses.peer))
        .arg(format!("--listen-admin={}", addresses.admin))
        .env_clear()
        .stdin(Stdio::piped())
        .stderr(std::fs::File::create("/dev/full").unwrap())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let http = Http::new(format!("http://{}", addresses.client)).unwrap();
    let ready = async {
        while !http.get("/readyz").await.is_ok_and(|answer| answer.status == 200) {
            assert_eq!(node.try_wait().unwrap(), None);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(READY_LIMIT, ready).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root"]
async fn node_starts_on_a_full_disk() {
    let setup = Setup { disk: DiskKind::Image { mib: 1_024 }, ..Setup::plain(1) };
    let mut cluster = Cluster::start_with(setup).await.unwrap();
    until_said(&cluster, &["room", "publish", "hello", "before"], 0, &[]).await;
    cluster.kill9(0).await.unwrap();
    assert!(cluster.data_dir(0).join("ballast").exists());
    let _filler = cluster.disk(0).image().unwrap().fill().unwrap();
    cluster.start_unready(0).unwrap();
    until_said(&cluster, &["room", "list"], 0, &["hello"]).await;
}
