//! Deletes a room and brings it back, while its owner is killed during each. The room must come back with all that was acked.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rand::RngExt;
use roomkeeper_client::Draft;
use roomkeeper_client::protocol::Data;
use roomkeeper_types::{MessageId, RoomName};
use tokio::time::{Instant, sleep};

use super::Step;
use crate::cluster::Cluster;
use crate::nemesis::{Attack, Field, Kill, Target};

/// Rooms that came back whole.
pub(super) const UNDELETED: &str = "undeleted";

/// An undelete searches these in three pages.
const BATCHES: usize = 25;
const BATCH_MESSAGES: usize = 100;
const DOWNTIME: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(100);
const LIMIT: Duration = Duration::from_secs(120);

pub(super) fn step() -> Step {
    Step::act("undelete", |field| Box::pin(delete_and_undelete(field)))
}

async fn delete_and_undelete(field: &mut Field) -> Result<String> {
    let name = format!("undelete-{:08x}", field.rng.random::<u32>());
    let room: RoomName = name.parse()?;
    field.cluster.wait_owners_settled().await?;
    field.cluster.operate(&["room", "keep-deleted", "on"]).await?;
    fill(field, &room).await?;
    field.cluster.operate(&["room", "commit", &name, "reader", "7"]).await?;
    let before = content(&field.cluster, &name).await?.context("the new room does not exist")?;
    let owner = field.cluster.owner_of(&room).await?;

    let delete = ["room", "delete", &name, "--yes"];
    let deletion = kill_during(field, owner, &delete, 100).await?;
    repeat_until(&field.cluster, &delete, &name, false).await?;
    let undelete = ["room", "undelete", &name];
    let undeletion = kill_during(field, owner, &undelete, 200).await?;
    let after = repeat_until(&field.cluster, &undelete, &name, true).await?;

    ensure!(after == Some(before), "{room} came back with other messages or cursors");
    field.recorder.count(UNDELETED, 1);
    Ok(format!("{room}: {deletion}; {undeletion}"))
}

async fn fill(field: &mut Field, room: &RoomName) -> Result<()> {
    let handle = field.cluster.client().room(room.clone());
    for _ in 0..BATCHES {
        let message = |_| {
            let id = MessageId(field.rng.random());
            let text = format!("\"{}\"", id.to_string().repeat(28));
            Draft::message(Data::Json(text.into())).with_id(id)
        };
        let messages = (0..BATCH_MESSAGES).map(message).collect();
        handle.publish(messages).await.with_context(|| format!("cannot fill {room}"))?;
    }
    Ok(())
}

/// Kills a node at most `delay_ms_max` after a command has started. Returns what the command says, whether or not it succeeds.
async fn kill_during(field: &mut Field, node: usize, args: &[&str], delay_ms_max: u64) -> Result<String> {
    let running = tokio::spawn(field.cluster.prepare_roomkeeper(args)?);
    sleep(Duration::from_millis(field.rng.random_range(0..=delay_ms_max))).await;
    let attack = Attack::begin(Box::new(Kill(Target::Node(node))), field).await?;
    sleep(DOWNTIME).await;
    attack.end(field).await?;
    let (_, said) = running.await??;
    field.cluster.wait_owners_settled().await?;
    Ok(said)
}

/// Repeats a command until the room exists, or does not, as an operator would after an unknown outcome. Returns its content then.
async fn repeat_until(
    cluster: &Cluster,
    args: &[&str],
    name: &str,
    exists: bool,
) -> Result<Option<Vec<String>>> {
    let deadline = Instant::now() + LIMIT;
    loop {
        let found = content(cluster, name).await;
        if found.as_ref().is_ok_and(|found| found.is_some() == exists) {
            return found;
        }
        let (_, said) = cluster.roomkeeper(args).await?;
        ensure!(Instant::now() < deadline, "`roomkeeper {}` has no effect: {said}", args.join(" "));
        sleep(PAUSE).await;
    }
}

/// The lines of a room's export without the header, which names its life. `None`: the room does not exist.
async fn content(cluster: &Cluster, name: &str) -> Result<Option<Vec<String>>> {
    let (code, said) = cluster.roomkeeper(&["room", "export", name]).await?;
    match code {
        0 => Ok(Some(said.lines().skip(1).map(str::to_owned).collect())),
        _ if said.contains("does not exist") => Ok(None),
        _ => bail!("cannot export {name}: {}", said.lines().last().unwrap_or_default()),
    }
}
