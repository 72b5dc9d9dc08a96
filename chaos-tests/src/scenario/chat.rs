//! The settings of the chat load, and the faults of the scenario `chat`.

use std::time::Duration;

use anyhow::{Context, Result};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use tokio::time::sleep;

use super::Step;
use crate::check::counts::REBUILT_OWNERS;
use crate::machine::{Machine, Need};
use crate::nemesis::{Attack, Field, Kill, Partition, Shape, Target};
use crate::workload::{ChatFocus, begin_burst, read_chat_room, shard_of};

/// A scrub purges a shard's Raft log up to its last redaction, so a replica that has missed one needs a snapshot.
const SCRUB_SETTING: (&str, &str) = ("ROOMKEEPER_DISK_SCRUB_INTERVAL", "4s");
/// Tried in turn, until one has been long enough for a redaction and the next scrub.
const ABSENCES: [Duration; 3] = [Duration::from_secs(8), Duration::from_secs(16), Duration::from_secs(32)];
/// Of the other kills.
const DOWNTIME: Duration = Duration::from_millis(1_500);

/// The setting that the nodes need for a chat load.
pub(super) fn setting(focus: ChatFocus) -> (&'static str, &'static str) {
    match focus {
        ChatFocus::Backends => SCRUB_SETTING,
        ChatFocus::Readers => ("ROOMKEEPER_CENTRIFUGE_ENABLED", "true"),
    }
}

pub(super) fn steps(_: &mut StdRng, machine: &Machine) -> Vec<Step> {
    let kill = |target| Step::act("burst", move |field| Box::pin(kill_during_burst(field, target)));
    let mut steps = vec![kill(Target::Owner)];
    if machine.refuses(&[Need::Partitions]).is_none() {
        let cut = |target| Step::new(Partition::new(target, Shape::Isolate), Duration::from_secs(4));
        steps.extend([cut(Target::Owner), cut(Target::Follower)]);
    }
    steps.extend([
        Step::act("rebuild", |field| Box::pin(rebuild(field))),
        kill(Target::All),
        kill(Target::Owner),
    ]);
    steps
}

/// Kills a room's owner, alone or with all nodes, while it stores the results of many calls.
async fn kill_during_burst(field: &mut Field, target: Target) -> Result<String> {
    let room = field.rooms.choose(&mut field.rng).context("there is no room with load")?.clone();
    field.cluster.wait_owners_settled().await?;
    // Now, because asking could take longer than the burst lasts.
    let target =
        if target == Target::Owner { Target::Node(field.cluster.owner_of(&room).await?) } else { target };
    begin_burst(&field.recorder, &field.cluster.urls(), &room).await?;
    let attack = Attack::begin(Box::new(Kill(target)), field).await?;
    sleep(DOWNTIME).await;
    attack.end(field).await?;
    Ok(format!("in the shard of {room}"))
}

async fn rebuild(field: &mut Field) -> Result<String> {
    for absence in ABSENCES {
        if let Some(rebuilt) = try_rebuild(field, absence).await? {
            field.recorder.count(REBUILT_OWNERS, 1);
            return Ok(rebuilt);
        }
    }
    Ok("no owner came back from a snapshot".to_owned())
}

/// Kills a room's owner, whose replica keeps content that is redacted meanwhile. Reads the room once that node owns it again.
/// `None`: the node needed no snapshot, or does not own the room.
async fn try_rebuild(field: &mut Field, absence: Duration) -> Result<Option<String>> {
    let room = field.rooms.choose(&mut field.rng).context("there is no room with load")?.clone();
    field.cluster.wait_owners_settled().await?;
    let node = field.cluster.owner_of(&room).await?;
    let lengths = (0..field.cluster.size()).map(|k| field.log_length(k)).collect::<Result<Vec<_>>>()?;
    let attack = Attack::begin(Box::new(Kill(Target::Node(node))), field).await?;
    sleep(absence).await;
    attack.end(field).await?;
    field.cluster.wait_owners_settled().await?;
    read_chat_room(&field.recorder, &field.cluster.urls(), &room).await?;
    let (line, mut has_snapshot) = (format!("sending a snapshot group={} ", shard_of(&room)), false);
    for (k, length) in lengths.into_iter().enumerate() {
        has_snapshot |= field.has_said(k, length, &line)?;
    }
    let is_owner = field.cluster.owner_of(&room).await? == node;
    Ok((has_snapshot && is_owner).then(|| format!("{room} on node {node}")))
}
