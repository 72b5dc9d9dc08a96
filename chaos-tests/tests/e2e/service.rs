//! A node under a service manager. The claims: SIGHUP does not end it, and it starts on a full disk by giving up its ballast.

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::disk::DiskKind;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::lost_majority::until_said;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_outlives_sighup() {
    let mut cluster = Cluster::start(1).await.unwrap();
    kill(Pid::from_raw(cluster.pid(0).unwrap()), Signal::SIGHUP).unwrap();
    until_said(&cluster, &["room", "publish", "hello", "after"], 0, &[]).await;
    cluster.stop(0).await.unwrap();
    assert!(std::fs::read_to_string(cluster.log(0)).unwrap().contains("SIGHUP is ignored"));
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
