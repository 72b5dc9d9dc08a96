//! A replica needs a snapshot while its shard is written to, and its node has a slow link.

use std::time::Duration;

use anyhow::{Result, ensure};
use rand::RngExt;
use rand::rngs::StdRng;
use roomkeeper_client::message;
use roomkeeper_client::protocol::Data;
use roomkeeper_types::{RoomName, TransferPhase};
use tokio::time::{Instant, sleep};

use super::Step;
use crate::machine::Machine;
use crate::nemesis::Field;
use crate::workload::shard_of;

/// A MiB takes longer than the keep-alives between nodes wait.
const LINK_BYTES_PER_SECOND: u32 = 350_000;
const MESSAGE_BYTES: usize = 50_000;
/// On the scenario's small disks, a shard's log keeps less than 2 MB. These messages exceed that, and so do the ones that are
/// written during the transfer.
const MISSED_MESSAGES: usize = 160;
/// About a third of the link's speed.
const WRITE_PAUSE: Duration = Duration::from_millis(450);
const REBUILD_LIMIT: Duration = Duration::from_secs(150);

pub(super) fn steps(_: &mut StdRng, _: &Machine) -> Vec<Step> {
    vec![Step::act("slow_rebuild", |field| Box::pin(rebuild(field)))]
}

async fn rebuild(field: &mut Field) -> Result<String> {
    let name: RoomName = "bulk".parse()?;
    let shard = shard_of(&name);
    let room = field.cluster.client().room(name.clone());
    let write = async |rng: &mut StdRng| {
        let noise: Vec<u8> = (0..MESSAGE_BYTES).map(|_| rng.random()).collect();
        room.publish(vec![message(Data::Binary(noise.into()))]).await
    };
    write(&mut field.rng).await?;
    field.cluster.wait_owners_settled().await?;
    let owner = field.cluster.owner_of(&name).await?;
    let follower = field.cluster.other_than_owner_of(&name).await?;
    field.cluster.kill9(follower).await?;
    for _ in 0..MISSED_MESSAGES {
        write(&mut field.rng).await?;
        // The owner checks its log once a second.
        sleep(WRITE_PAUSE / 10).await;
    }

    field.cluster.net().limit_rate(follower, Some(LINK_BYTES_PER_SECOND))?;
    field.cluster.start_unready(follower)?;
    let began = Instant::now();
    let mut has_caught_up = false;
    while !has_caught_up && began.elapsed() < REBUILD_LIMIT {
        write(&mut field.rng).await?;
        sleep(WRITE_PAUSE).await;
        let report = field.cluster.client().report_of(&field.cluster.url(owner), None).await?;
        let sending = report.transfers.iter().filter(|transfer| transfer.phase == TransferPhase::Sending);
        field.recorder.count("progress_reports", sending.count() as u64);
        let replicas = &report.map.shards[shard.0 as usize].replicas;
        has_caught_up = replicas.iter().all(|replica| replica.lag.is_some_and(|lag| lag <= 1));
    }
    field.cluster.net().limit_rate(follower, None)?;

    let log = std::fs::read_to_string(field.cluster.log(owner))?;
    let snapshots = log.matches(&format!("sending a snapshot group={shard} ")).count();
    field.recorder.count("snapshots", snapshots as u64);
    ensure!(
        has_caught_up,
        "node {follower} is still behind after {REBUILD_LIMIT:?} and {snapshots} snapshots"
    );
    field.cluster.wait_whole().await?;
    Ok(format!("of {shard} on node {follower}, in {:.0?}", began.elapsed()))
}
