//! Nodes that are far apart. The claims: the default settings work with 150 ms of round trip and jitter, and beyond the stated
//! limit `status` names the cause.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use chaos_tests::cluster::{Cluster, Setup};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep_until};

use crate::lost_majority::until_said;

/// Added to the delay of each direction, at most.
const JITTER_MS: u64 = 15;
const SEED: u64 = 1;

/// Listens in front of a peer port, and delays all bytes by half the round trip in each direction.
async fn delayed(peer: SocketAddr, round_trip_ms: Arc<AtomicU64>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((near, _)) = listener.accept().await {
            let round_trip_ms = round_trip_ms.clone();
            tokio::spawn(async move {
                // TCP's handshake.
                tokio::time::sleep(Duration::from_millis(round_trip_ms.load(Ordering::Relaxed))).await;
                let Ok(far) = TcpStream::connect(peer).await else { return };
                let [(near_in, near_out), (far_in, far_out)] = [near, far].map(|tcp| {
                    tcp.set_nodelay(true).unwrap();
                    tcp.into_split()
                });
                tokio::join!(pass(near_in, far_out, &round_trip_ms), pass(far_in, near_out, &round_trip_ms));
            });
        }
    });
    address
}

async fn pass(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, round_trip_ms: &AtomicU64) {
    let (sent, mut arriving) = tokio::sync::mpsc::channel(4_096);
    let reading = async move {
        let (mut bytes, mut random) = (vec![0; 64 << 10], StdRng::seed_from_u64(SEED));
        while let Ok(read @ 1..) = from.read(&mut bytes).await {
            let delay = round_trip_ms.load(Ordering::Relaxed) / 2 + random.random_range(0..=JITTER_MS);
            if sent
                .send((Instant::now() + Duration::from_millis(delay), bytes[..read].to_vec()))
                .await
                .is_err()
            {
                return;
            }
        }
    };
    let writing = async move {
        while let Some((due, bytes)) = arriving.recv().await {
            sleep_until(due).await;
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(reading, writing);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_regions_work_with_the_default_settings_and_longer_links_are_named() {
    println!("seed {SEED}");
    let round_trip_ms = Arc::new(AtomicU64::new(150));
    let mut cluster = Cluster::not_started(Setup::plain(3).with_production_timers()).unwrap();
    let mut addresses = Vec::new();
    for k in 0..3 {
        addresses.push(delayed(cluster.addresses(k).peer, round_trip_ms.clone()).await);
    }
    let start = |cluster: &mut Cluster, k: usize| {
        cluster.start_unready_with(k, &[("ROOMKEEPER_ADVERTISE_PEER", &addresses[k])]).unwrap();
    };
    (0..3).for_each(|k| start(&mut cluster, k));
    until_said(&cluster, &["status"], 0, &["healthy: 3 of 3"]).await;
    until_said(&cluster, &["room", "publish", "hello", "first"], 0, &[]).await;
    until_said(&cluster, &["token", "revoke", "--user", "ann"], 0, &[]).await;

    cluster.kill9(0).await.unwrap();
    until_said(&cluster, &["status"], 1, &["degraded: 2 of 3 nodes ready", "shards are served"]).await;
    until_said(&cluster, &["token", "revoke", "--user", "bob"], 0, &[]).await;
    cluster.kill9_at_once(&[1, 2]).await.unwrap();
    (0..3).for_each(|k| start(&mut cluster, k));
    until_said(&cluster, &["status"], 0, &["healthy: 3 of 3"]).await;

    round_trip_ms.store(400, Ordering::Relaxed);
    until_said(&cluster, &["status"], 1, &["round trip to n"]).await;
}
