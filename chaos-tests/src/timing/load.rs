//! As much load as goes in, and nothing is done to the cluster: nobody may take a busy node for a dead one.

use std::time::Duration;

use anyhow::Result;
use roomkeeper_bench::publish::{FullSpeed, Payload, SIZE_MIN, Span};
use roomkeeper_client::{Client, ClientConfig};
use tokio::time::sleep;

use super::Row;
use crate::cluster::{Cluster, Setup};

const ROOMS: usize = 8;
/// Publishes under way of each room.
const WINDOW: usize = 512;
/// Placement may still be moving when the nodes are ready.
const SETTLE: Duration = Duration::from_secs(2);

pub(super) async fn run(setup: Setup, seconds: usize) -> Result<Vec<Row>> {
    let cluster = Cluster::start_with(setup).await?;
    sleep(SETTLE).await;
    let client = Client::new(ClientConfig { window: WINDOW, ..crate::admission::config(cluster.urls()) })?;
    let before = cluster.epochs().await?;
    let span = Span::after(Duration::ZERO, Duration::from_secs(seconds as u64));
    let speed = FullSpeed { payload: Payload::new(SIZE_MIN), window: WINDOW, batch: 1, span };
    let mut writers = Vec::new();
    for n in 0..ROOMS {
        let (room, speed) = (client.room(format!("load-{n}").parse()?), speed.clone());
        writers.push(tokio::spawn(async move { speed.publish(&room).await }));
    }
    let (mut acked, mut failed) = (0, 0);
    for writer in writers {
        match writer.await? {
            Ok(room) => acked += room.messages,
            Err(error) => {
                println!("  {error}");
                failed += 1;
            }
        }
    }
    let after = cluster.epochs().await?;
    let elections: u64 = after
        .iter()
        .map(|(shard, epoch)| epoch.0.saturating_sub(before.get(shard).map_or(epoch.0, |before| before.0)))
        .sum();
    println!("  {} acked/s", acked / seconds.max(1) as u64);
    Ok(vec![
        Row::Count {
            what: format!("elections in {seconds} s of full load"),
            count: elections,
            of: None,
            wanted: Some(0),
        },
        Row::Count {
            what: "rooms with a failed publish".to_owned(),
            count: failed,
            of: Some(ROOMS as u64),
            wanted: Some(0),
        },
    ])
}
