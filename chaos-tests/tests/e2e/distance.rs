//! Nodes that are far apart. The claims: the default settings work with 150 ms of round trip and jitter, and beyond the stated
//! limit `status` names the cause.

use std::time::Duration;

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::net::Distance;

use crate::lost_majority::until_said;

const SEED: u64 = 1;

fn round_trip(ms: u64) -> Distance {
    Distance { round_trip: Duration::from_millis(ms), jitter: Duration::from_millis(15), loss: 0.0 }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root"]
async fn three_regions_work_with_the_default_settings_and_longer_links_are_named() {
    println!("seed {SEED}");
    let setup = Setup { bridged: true, ..Setup::plain(3).with_production_timers() };
    let mut cluster = Cluster::not_started(setup).unwrap();
    cluster.net_mut().set_distance(round_trip(150), SEED).unwrap();
    (0..3).for_each(|k| cluster.start_unready(k).unwrap());
    until_said(&cluster, &["status"], 0, &["healthy: 3 of 3"]).await;
    until_said(&cluster, &["room", "publish", "hello", "first"], 0, &[]).await;
    until_said(&cluster, &["token", "revoke", "--user", "ann"], 0, &[]).await;

    cluster.kill9(0).await.unwrap();
    until_said(&cluster, &["status"], 1, &["degraded: 2 of 3 nodes ready", "shards are served"]).await;
    until_said(&cluster, &["token", "revoke", "--user", "bob"], 0, &[]).await;
    cluster.kill9_at_once(&[1, 2]).await.unwrap();
    (0..3).for_each(|k| cluster.start_unready(k).unwrap());
    until_said(&cluster, &["status"], 0, &["healthy: 3 of 3"]).await;

    cluster.net_mut().set_distance(round_trip(400), SEED).unwrap();
    until_said(&cluster, &["status"], 1, &["round trip to n"]).await;
}
