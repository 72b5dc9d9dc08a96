//! Shards move away from an overloaded node, and nodes are killed right afterwards.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use rand::rngs::StdRng;
use roomkeeper_client::message;
use roomkeeper_client::protocol::Data;
use roomkeeper_types::RoomName;
use tokio::time::{Instant, sleep};

use super::Step;
use crate::machine::Machine;
use crate::nemesis::{Field, Kill, Target};

const SETTINGS: &[(&str, &str)] = &[
    ("ROOMKEEPER_PLACEMENT_BALANCE", "true"),
    ("ROOMKEEPER_PLACEMENT_BALANCE_AFTER", "1s"),
    ("ROOMKEEPER_PLACEMENT_BALANCE_LOAD_MIN", "20"),
];
/// Enough for some in every shard.
const ROOMS: usize = 60;
const BATCH: usize = 10;
const PAUSE: Duration = Duration::from_millis(200);
const MOVE_LIMIT: Duration = Duration::from_secs(120);

pub(super) fn steps(_: &mut StdRng, _: &Machine) -> Vec<Step> {
    let overload = || Step::act("overload_node", |field| Box::pin(overload_until_move(field)));
    vec![
        Step::act("enable_balancing", |field| Box::pin(enable(field))),
        overload(),
        Step::new(Kill(Target::Owner), PAUSE),
        overload(),
        Step::new(Kill(Target::All), PAUSE),
    ]
}

async fn enable(field: &mut Field) -> Result<String> {
    field.cluster.add_settings(SETTINGS);
    for k in 0..field.cluster.size() {
        field.cluster.stop(k).await?;
        field.restart().await?;
    }
    Ok("on every node".to_owned())
}

/// Publishes to the rooms of the node that has most, until meta's leader plans a move.
async fn overload_until_move(field: &mut Field) -> Result<String> {
    field.cluster.wait_owners_settled().await?;
    let mut by_owner = vec![Vec::new(); field.cluster.size()];
    for number in 0..ROOMS {
        let name: RoomName = format!("busy-{number}").parse()?;
        let room = field.cluster.client().room(name.clone());
        room.publish(vec![message(Data::Binary(vec![0].into()))]).await?;
        by_owner[field.cluster.owner_of(&name).await?].push(room);
    }
    let rooms = by_owner.into_iter().max_by_key(Vec::len).unwrap_or_default();
    let moves_before = planned_moves(field)?;
    let began = Instant::now();
    while planned_moves(field)? == moves_before {
        ensure!(began.elapsed() < MOVE_LIMIT, "no shard has moved after {MOVE_LIMIT:?}");
        let batch = || (0..BATCH).map(|_| message(Data::Binary(vec![0].into()))).collect();
        try_join_all(rooms.iter().map(|room| room.publish(batch()))).await?;
        sleep(PAUSE).await;
    }
    field.recorder.count("moves_by_load", 1);
    Ok(format!("with {} rooms; a shard moved after {:.0?}", rooms.len(), began.elapsed()))
}

fn planned_moves(field: &Field) -> Result<usize> {
    let count = |k| Ok(std::fs::read_to_string(field.cluster.log(k))?.matches("planned, because").count());
    (0..field.cluster.size()).map(count).sum()
}
