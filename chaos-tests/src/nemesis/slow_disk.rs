//! Disks that are slow, and disks that hang.

use std::future::ready;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt};
use rand::RngExt;
use reqwest::redirect::Policy;
use roomkeeper_client::NewRoom;
use roomkeeper_types::{RoomName, ShardCount, ShardId};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::{Done, Field, Nemesis, Target};
use crate::disk::{Frozen, Slowed};

/// Limits the writes of nodes' disks: at 10 a second one sync takes about 110 ms.
#[derive(Debug)]
pub struct SlowDisk {
    target: Target,
    writes_per_second: u32,
    slowed: Vec<Slowed>,
}

impl SlowDisk {
    /// Sets the number of writes a second.
    #[must_use]
    pub const fn new(target: Target, writes_per_second: u32) -> Self {
        Self { target, writes_per_second, slowed: Vec::new() }
    }
}

impl Nemesis for SlowDisk {
    fn name(&self) -> &'static str {
        "slow_disk"
    }

    fn target(&self) -> Target {
        self.target
    }

    fn begin<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            for k in nodes {
                self.slowed.push(Slowed::new(field.cluster.disk(*k).image()?, self.writes_per_second)?);
            }
            Ok(format!("{} writes/s", self.writes_per_second))
        })
    }

    fn end<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            self.slowed.drain(..).try_for_each(Slowed::lift)?;
            back(field, nodes).await
        })
    }
}

/// Freezes nodes' disks: every write waits until the end, and so does `kill -9`.
#[derive(Debug)]
pub struct FrozenDisk {
    target: Target,
    frozen: Vec<Frozen>,
}

impl FrozenDisk {
    /// Of these nodes.
    #[must_use]
    pub const fn new(target: Target) -> Self {
        Self { target, frozen: Vec::new() }
    }
}

impl Nemesis for FrozenDisk {
    fn name(&self) -> &'static str {
        "frozen_disk"
    }

    fn target(&self) -> Target {
        self.target
    }

    fn begin<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            for k in nodes {
                self.frozen.push(Frozen::new(field.cluster.disk(*k).image()?)?);
            }
            Ok(String::new())
        })
    }

    fn end<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            self.frozen.drain(..).try_for_each(Frozen::thaw)?;
            back(field, nodes).await
        })
    }
}

/// Makes the reads of nodes' disks hang, while clients ask for what the nodes have only there.
#[derive(Debug)]
pub struct HungReads {
    target: Target,
    slowed: Vec<Slowed>,
    /// Lengths of the nodes' logs at the beginning.
    logs: Vec<u64>,
    /// Clients that ask.
    asking: JoinSet<()>,
}

/// Rooms that nobody has used since a node was started. With names as long as theirs their rows fill many blocks of one
/// shard, of which the node has only the first in memory.
const COLD_ROOMS: usize = 300;
/// Clients ask for one room in this many, so that each is in another block.
const ASKED_EVERY: usize = 12;
/// Longest that a node may take to answer a client while its reads hang.
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);
/// Longest that a node may take to own something again after it was started.
const OWNS_WITHIN: Duration = Duration::from_secs(30);
/// Count of nodes that answered nobody while their reads hung.
pub const SILENT: &str = "silent_nodes";
/// What a node says whose disk does not answer.
const NOTICED: &str = "the disk hangs";

impl HungReads {
    /// Of these nodes.
    #[must_use]
    pub fn new(target: Target) -> Self {
        Self { target, slowed: Vec::new(), logs: Vec::new(), asking: JoinSet::new() }
    }

    /// Makes rooms of one shard.
    async fn make_cold_rooms(field: &mut Field) -> Result<Vec<RoomName>> {
        let map = field.cluster.client().cluster_map().await?;
        let shards = u32::try_from(map.shards.len()).ok().and_then(ShardCount::new).context("no shards")?;
        let mut rooms: Vec<RoomName> = Vec::new();
        while rooms.len() < COLD_ROOMS {
            let room: RoomName = format!("{:x<112}{:016x}", "cold-", field.rng.random::<u64>()).parse()?;
            if room.hash_shard(shards) == ShardId(0) {
                rooms.push(room);
            }
        }
        let making = rooms.clone().into_iter().map(|room| {
            let client = field.cluster.client().clone();
            async move { client.room(room).create_with(NewRoom::default()).await }
        });
        futures::stream::iter(making).buffer_unordered(16).try_for_each(|_| ready(Ok(()))).await?;
        Ok(rooms)
    }

    /// Starts a node anew: what it had in memory is on its disk only then. Waits until it owns something again.
    async fn cool(field: &mut Field, k: usize) -> Result<()> {
        field.cluster.stop(k).await?;
        field.cluster.start_node(k).await?;
        let begun = Instant::now();
        loop {
            let map = field.cluster.map(k).await?;
            if map
                .shards
                .iter()
                .any(|entry| entry.owner.is_some_and(|owner| field.cluster.index_of(&map, owner) == Some(k)))
            {
                return Ok(());
            }
            ensure!(begun.elapsed() < OWNS_WITHIN, "node {k} owns nothing after {OWNS_WITHIN:?}");
            sleep(Duration::from_millis(100)).await;
        }
    }
}

impl Nemesis for HungReads {
    fn name(&self) -> &'static str {
        "hung_reads"
    }

    fn target(&self) -> Target {
        self.target
    }

    fn begin<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            let rooms = Self::make_cold_rooms(field).await?;
            for k in nodes {
                Self::cool(field, *k).await?;
                self.logs.push(field.log_length(*k)?);
                self.slowed.push(Slowed::reads_hang(field.cluster.disk(*k).image()?)?);
                // The SDK would ask the rooms' owners.
                let client = crate::probe::http().redirect(Policy::none()).build()?;
                for room in rooms.iter().step_by(ASKED_EVERY) {
                    let asking = client.get(format!("{}/v1/rooms/{room}", field.cluster.url(*k))).send();
                    // What comes of it is nobody's business: the load is what has to be served.
                    self.asking.spawn(async move { drop(asking.await) });
                }
            }
            Ok(String::new())
        })
    }

    fn end<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            self.asking.shutdown().await;
            let (mut noticed, mut silent) = (0, 0);
            for (k, begun) in nodes.iter().zip(self.logs.drain(..)) {
                noticed += u64::from(field.has_said(*k, begun, NOTICED)?);
                silent +=
                    u64::from(!matches!(timeout(ANSWERS_WITHIN, field.cluster.map(*k)).await, Ok(Ok(_))));
            }
            field.recorder.count("hung_reads_noticed", noticed);
            field.recorder.count(SILENT, silent);
            self.slowed.drain(..).try_for_each(Slowed::lift)?;
            back(field, nodes).await
        })
    }
}

/// A node may rather stop than go on with a disk like that; it is started again then.
async fn back(field: &mut Field, nodes: &[usize]) -> anyhow::Result<String> {
    let ended = field.ended(nodes)?;
    if ended.is_empty() {
        return Ok("fast again".to_owned());
    }
    field.restart().await?;
    Ok(format!("fast again; {ended:?} had ended by themselves and were started again"))
}
