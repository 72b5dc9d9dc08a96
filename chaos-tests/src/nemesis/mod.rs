//! Faults: each a value that begins, lasts, and ends.
//!
//! A [`Nemesis`] does one thing to some nodes and undoes it; [`Attack`] chooses the nodes by seed, notes begin and
//! end in the history and sees that what was begun is ended. What a nemesis holds (cut links, a filler, a frozen
//! disk) it holds through guards, so that it is undone even where the run fails in between.

mod act;
mod clients;
mod data;
mod deploy;
mod nodes;
mod partition;
mod slow_disk;

use std::fs;
use std::time::{Duration, Instant};

pub use act::Act;
use anyhow::{Context, Result, ensure};
pub use clients::{ReconnectStorm, SlowSubscribers};
pub use data::{Corrupt, DiskFull, FailingSync, LostLog, LostQuorum, OldCopy, PowerOff, Wipe};
pub use deploy::Deploy;
use futures::future::BoxFuture;
pub use nodes::{Drain, JoinAndLeave, Kill, Means, Pause, PauseKill, Replace, Throttle};
pub use partition::{Partition, Shape};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use roomkeeper_types::RoomName;
pub use slow_disk::{FrozenDisk, HungReads, SILENT, SlowDisk};
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::history::{Id, Recorder};
use crate::process::log_tail;

/// What a step of a nemesis comes to: something for people.
pub type Done<'a> = BoxFuture<'a, Result<String>>;

/// A fault.
pub trait Nemesis: Send {
    /// Its name in histories: `kill`, `partition`, …
    fn name(&self) -> &'static str;

    /// Whom it is done to.
    fn target(&self) -> Target;

    /// Does it to these nodes.
    fn begin<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a>;

    /// Undoes it. From then on the cluster may be expected to recover.
    fn end<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a>;
}

/// A nemesis at work.
pub struct Attack {
    nemesis: Box<dyn Nemesis>,
    nodes: Vec<usize>,
    fault: Id,
}

impl Attack {
    /// Chooses the nodes and begins.
    ///
    /// # Errors
    /// There are no such nodes, or the fault cannot be injected.
    pub async fn begin(mut nemesis: Box<dyn Nemesis>, field: &mut Field) -> Result<Self> {
        let name = nemesis.name();
        let nodes = nemesis.target().pick(field).await.with_context(|| format!("no target for {name}"))?;
        let fault = field.recorder.fault_begin(name, &nodes, format!("{:?}", nemesis.target()));
        let said = nemesis.begin(field, &nodes).await;
        let said = said.with_context(|| format!("cannot begin {name} of {nodes:?}"))?;
        field.say(format!("{name} {nodes:?} {said}"));
        Ok(Self { nemesis, nodes, fault })
    }

    /// Ends it.
    ///
    /// # Errors
    /// It cannot be undone, or a node does not come back.
    pub async fn end(mut self, field: &mut Field) -> Result<()> {
        let name = self.nemesis.name();
        let said = self.nemesis.end(field, &self.nodes).await;
        let said = said.with_context(|| format!("cannot end {name} of {:?}", self.nodes))?;
        field.say(format!("{name} {:?} over {said}", self.nodes));
        field.recorder.fault_end(self.fault, said);
        Ok(())
    }
}

/// Whom a fault is done to. Of several choices the seed decides.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// The owner of one of the rooms with load.
    Owner,
    /// The node that owns such a room when all nodes are healthy.
    PreferredOwner,
    /// A node that does not own that room.
    Follower,
    /// Any one.
    One,
    /// One more than half of all, the owner of a room among them.
    Majority,
    /// All.
    All,
    /// This one.
    Node(usize),
    /// None: the fault is done by clients.
    Nobody,
}

impl Target {
    /// Chooses among the nodes that run.
    ///
    /// # Errors
    /// There are none such, or no owner is known.
    pub async fn pick(self, field: &mut Field) -> Result<Vec<usize>> {
        let mut running = field.cluster.running();
        ensure!(!running.is_empty(), "no node runs");
        Ok(match self {
            Self::Owner => vec![owner(field).await?],
            Self::PreferredOwner => {
                let room = choose_room(field)?;
                vec![field.cluster.preferred_owner_of(&room).await?]
            }
            Self::Follower => {
                let owner = owner(field).await?;
                running.retain(|k| *k != owner);
                running.choose(&mut field.rng).copied().into_iter().collect()
            }
            Self::One => running.choose(&mut field.rng).copied().into_iter().collect(),
            Self::Majority => {
                let owner = owner(field).await?;
                let count = running.len() / 2;
                running.retain(|k| *k != owner);
                running.shuffle(&mut field.rng);
                running.truncate(count);
                running.push(owner);
                running.sort_unstable();
                running
            }
            Self::All => running,
            Self::Node(k) => vec![k],
            Self::Nobody => Vec::new(),
        })
    }
}

async fn owner(field: &mut Field) -> Result<usize> {
    let room = choose_room(field)?;
    field.cluster.owner_of(&room).await
}

fn choose_room(field: &mut Field) -> Result<RoomName> {
    ensure!(!field.rooms.is_empty(), "there is no room with load");
    Ok(field.rooms[field.rng.random_range(0..field.rooms.len())].clone())
}

/// Count of nodes that ended though nothing entitled them to.
pub const ENDED: &str = "ended_by_themselves";

const POLL: Duration = Duration::from_millis(10);

/// A cluster under load, and what a nemesis needs beside it.
#[derive(Debug)]
pub struct Field {
    /// The cluster.
    pub cluster: Cluster,
    /// Decides everything random of the faults.
    pub rng: StdRng,
    /// Rooms with load: an owner is chosen as the owner of one of them.
    pub rooms: Vec<RoomName>,
    /// Where faults are noted.
    pub recorder: Recorder,
}

impl Field {
    /// Prints progress for people who watch the run.
    pub fn say(&self, what: impl AsRef<str>) {
        println!("  {:>10}  {}", self.recorder.now().to_string(), what.as_ref().trim_end());
    }

    /// Starts the nodes again that have ended by themselves where no fault entitled them to, and counts them as
    /// `ended_by_themselves`.
    ///
    /// # Errors
    /// As [`Field::restart`].
    pub async fn revive(&mut self) -> Result<()> {
        let all: Vec<usize> = (0..self.cluster.size()).collect();
        let ended = self.ended(&all)?;
        for k in &ended {
            self.say(format!(
                "node {k} had ended by itself; its log ends:\n{}",
                log_tail(self.cluster.log(*k), 5)
            ));
            self.recorder.count(ENDED, 1);
        }
        if ended.is_empty() { Ok(()) } else { self.restart().await }
    }

    /// Starts the nodes again that do not run, and waits until all are ready.
    ///
    /// # Errors
    /// One does not start, or is not ready in time.
    pub async fn restart(&mut self) -> Result<()> {
        self.cluster.start_all().await
    }

    /// How long a node's log is now.
    ///
    /// # Errors
    /// There is none.
    pub fn log_length(&self, k: usize) -> Result<u64> {
        Ok(fs::metadata(self.cluster.log(k))?.len())
    }

    /// Whether a node's log says something behind this length.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn has_said(&self, k: usize, length: u64, what: &str) -> Result<bool> {
        let log = fs::read(self.cluster.log(k))?;
        let new = log.get(usize::try_from(length)?..).unwrap_or_default();
        Ok(String::from_utf8_lossy(new).contains(what))
    }

    /// Waits until one of these nodes has ended by itself; which one, and after how long.
    ///
    /// # Errors
    /// The system does not say how it ended.
    pub async fn ended_within(
        &mut self,
        nodes: &[usize],
        limit: Duration,
    ) -> Result<Option<(usize, Duration)>> {
        let begun = Instant::now();
        while begun.elapsed() < limit {
            for k in nodes {
                if self.cluster.take_ended(*k)?.is_some() {
                    return Ok(Some((*k, begun.elapsed())));
                }
            }
            sleep(POLL).await;
        }
        Ok(None)
    }

    /// Of these nodes, the ones that have ended by themselves meanwhile.
    ///
    /// # Errors
    /// The system does not say how one ended.
    pub fn ended(&mut self, nodes: &[usize]) -> Result<Vec<usize>> {
        let mut ended = Vec::new();
        for k in nodes {
            if self.cluster.take_ended(*k)?.is_some() {
                ended.push(*k);
            }
        }
        Ok(ended)
    }
}
