//! Data that is lost, damaged, old, or cannot be written.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use roomkeeper_types::NodeId;
use tokio::time::sleep;

use super::{Done, ENDED, Field, Nemesis, Target};
use crate::check::POWER_CUT;
use crate::disk::Tracer;
use crate::disk::wreck::{Damage, Part, copy_folder, damage};
use crate::guard::Guard;

/// Kills a node and empties its disk; in the end it joins under its old addresses. It has to be a new node: its
/// old self had voted.
#[derive(Debug, Clone, Copy)]
pub struct Wipe(pub Target);

impl Nemesis for Wipe {
    fn name(&self) -> &'static str {
        "wipe"
    }

    fn target(&self) -> Target {
        self.0
    }

    fn begin<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            let node = *nodes.first().context("no node")?;
            field.cluster.wait_whole().await?;
            field.cluster.kill9(node).await?;
            field.recorder.count("kills", 1);
            Ok(String::new())
        })
    }

    fn end<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            let node = *nodes.first().context("no node")?;
            let old = start_wiped(field, node).await?;
            Ok(format!("joined again; {old} removed"))
        })
    }
}

/// Starts a node whose data is not what it should be. A node that refuses is wiped and joins as a new one.
pub(super) async fn start_damaged(field: &mut Field, node: usize) -> Result<String> {
    let Err(error) = field.cluster.start_node(node).await else {
        return Ok("started".to_owned());
    };
    if field.cluster.take_ended(node)?.is_none() {
        return Err(error.context("a node with damaged data neither serves nor stops"));
    }
    field.recorder.count("refused_to_start", 1);
    let old = start_wiped(field, node).await?;
    Ok(format!("refused to start; wiped, joined as a new node, {old} removed"))
}

/// Empties a dead node's disk, lets it join as a new node and removes the old one, as an operator does.
async fn start_wiped(field: &mut Field, node: usize) -> Result<NodeId> {
    let old = field.cluster.node_id(node).await?;
    field.cluster.wipe(node)?;
    field.cluster.start_node(node).await.context("cannot join after it was wiped")?;
    field.cluster.remove_node(old, true).await?;
    field.cluster.wait_moved_off(old).await?;
    Ok(old)
}

/// Kills a node, damages one of its files, and starts it again in the end. It has to notice: to refuse, or to
/// give the replica up and get another one from its peers. Where it refuses to start, it is wiped and joins as a
/// new node, as an operator would do.
#[derive(Debug, Clone, Copy)]
pub struct Corrupt {
    /// Which node.
    pub target: Target,
    /// Which file.
    pub part: Part,
    /// What is done to it.
    pub damage: Damage,
}

impl Nemesis for Corrupt {
    fn name(&self) -> &'static str {
        "corrupt"
    }

    fn target(&self) -> Target {
        self.target
    }

    fn begin<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            let node = *nodes.first().context("no node")?;
            field.cluster.kill9(node).await?;
            let data = field.cluster.data_dir(node);
            let file = damage(&data, self.part, self.damage, &mut field.rng)?;
            let shown = file.strip_prefix(&data).unwrap_or(&file);
            Ok(format!("{:?} of {}", self.damage, shown.display()))
        })
    }

    fn end<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            let node = *nodes.first().context("no node")?;
            start_damaged(field, node).await
        })
    }
}

/// Puts a node's data aside at the beginning and back in its place in the end: what it voted for and acked in
/// between it has forgotten, and every file is sound.
#[derive(Debug)]
pub struct OldCopy {
    target: Target,
    copy: Option<PathBuf>,
}

impl OldCopy {
    /// Of one node.
    #[must_use]
    pub const fn new(target: Target) -> Self {
        Self { target, copy: None }
    }
}

impl Nemesis for OldCopy {
    fn name(&self) -> &'static str {
        "old_copy"
    }

    fn target(&self) -> Target {
        self.target
    }

    fn begin<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            let node = *nodes.first().context("no node")?;
            let copy = field.cluster.aside().join(format!("old{node}"));
            if copy.exists() {
                fs::remove_dir_all(&copy)?;
            }
            // Files of a running database change while they are copied.
            field.cluster.kill9(node).await?;
            copy_folder(&field.cluster.data_dir(node), &copy)?;
            field.cluster.start_node(node).await?;
            self.copy = Some(copy);
            Ok("put aside".to_owned())
        })
    }

    fn end<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            let node = *nodes.first().context("no node")?;
            let copy = self.copy.take().context("nothing was put aside")?;
            field.cluster.kill9(node).await?;
            field.cluster.disk(node).wipe()?;
            copy_folder(&copy, &field.cluster.data_dir(node))?;
            fs::remove_dir_all(&copy)?;
            start_damaged(field, node).await
        })
    }
}

/// Folder of a node's raft logs in its data directory.
const LOGS: &str = "log";
/// Where they are meanwhile, among what the cluster has put aside.
const ASIDE: &str = "lost-log";
/// How long A and B write.
const WITHOUT_C: Duration = Duration::from_secs(2);
/// How long B and C have to start and to write, if they can.
const WITHOUT_A: Duration = Duration::from_secs(7);

/// The choreography. In the end A is started, and B gets its logs back if it refused to be without them.
#[derive(Debug, Clone, Copy)]
pub struct LostLog;

impl Nemesis for LostLog {
    fn name(&self) -> &'static str {
        "lost_log"
    }

    fn target(&self) -> Target {
        Target::All
    }

    fn begin<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            ensure!(nodes.len() == 3, "the choreography is for three nodes");
            let [a, b, c] = [nodes[0], nodes[1], nodes[2]];
            field.cluster.kill9(c).await?;
            sleep(WITHOUT_C).await;
            field.cluster.kill9_at_once(&[a, b]).await?;
            let logs = field.cluster.data_dir(b).join(LOGS);
            let aside = field.cluster.aside().join(ASIDE);
            fs::rename(&logs, &aside).with_context(|| format!("cannot take {} away", logs.display()))?;
            field.cluster.start_unready(c)?;
            field.cluster.start_unready(b)?;
            sleep(WITHOUT_A).await;
            Ok(format!("node {b} lost its logs"))
        })
    }

    fn end<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            let (a, b) = (nodes[0], nodes[1]);
            let refused = field.cluster.take_ended(b)?.is_some();
            let (logs, aside) = (field.cluster.data_dir(b).join(LOGS), field.cluster.aside().join(ASIDE));
            if refused {
                field.recorder.count("refused_to_start", 1);
                if logs.exists() {
                    fs::remove_dir_all(&logs)?;
                }
                fs::rename(&aside, &logs).context("cannot give the logs back")?;
            } else {
                fs::remove_dir_all(&aside)?;
            }
            field.cluster.start_unready(a)?;
            field.restart().await?;
            Ok(if refused { "it refused, and got its logs back" } else { "it went on without them" }
                .to_owned())
        })
    }
}

/// How long the owner goes on by itself: less than it takes to notice.
const ALONE: Duration = Duration::from_millis(400);
/// How long the others have to start and to write before the former owner comes back.
const WITHOUT: Duration = Duration::from_secs(4);

/// Kills everybody but an owner, then the owner, and starts the others; the owner is started again in the end.
#[derive(Debug, Clone, Copy)]
pub struct LostQuorum;

impl Nemesis for LostQuorum {
    fn name(&self) -> &'static str {
        "lost_quorum"
    }

    fn target(&self) -> Target {
        Target::Owner
    }

    fn begin<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            let others: Vec<usize> = (0..field.cluster.size()).filter(|k| !nodes.contains(k)).collect();
            field.cluster.kill9_at_once(&others).await?;
            sleep(ALONE).await;
            field.cluster.kill9_at_once(nodes).await?;
            others.iter().try_for_each(|k| field.cluster.start_unready(*k))?;
            sleep(WITHOUT).await;
            Ok(format!("killed after {others:?}"))
        })
    }

    fn end<'a>(&'a mut self, field: &'a mut Field, _: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            field.restart().await?;
            Ok("started again".to_owned())
        })
    }
}

/// Fills the disks of nodes; frees them in the end. Nodes have to recover by themselves then.
#[derive(Debug)]
pub struct DiskFull {
    target: Target,
    fillers: Vec<Guard>,
    /// Lengths of the nodes' logs at the beginning.
    logs: Vec<u64>,
}

/// A node that does not survive its full disk has ended by then.
const STOP_WITHIN: Duration = Duration::from_secs(2);

/// What a node says that refuses writes.
const NOTICED: &str = "the disk is full: ";

impl DiskFull {
    /// Of these nodes.
    #[must_use]
    pub const fn new(target: Target) -> Self {
        Self { target, fillers: Vec::new(), logs: Vec::new() }
    }
}

impl Nemesis for DiskFull {
    fn name(&self) -> &'static str {
        "disk_full"
    }

    fn target(&self) -> Target {
        self.target
    }

    fn begin<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            for k in nodes {
                self.logs.push(field.log_length(*k)?);
                self.fillers.push(field.cluster.disk(*k).image()?.fill()?);
            }
            Ok(String::new())
        })
    }

    fn end<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            // A database has room set aside, and may get through the whole fault on it: that shows nothing.
            let mut noticed = 0;
            for (k, begun) in nodes.iter().zip(self.logs.drain(..)) {
                noticed += u64::from(field.has_said(*k, begun, NOTICED)?);
            }
            field.recorder.count("disk_full_noticed", noticed);
            self.fillers.drain(..).try_for_each(Guard::undo)?;
            // They should have stayed; what stops because of the fault does so within a moment.
            sleep(STOP_WITHIN).await;
            let ended = field.ended(nodes)?;
            if !ended.is_empty() {
                field.recorder.count(ENDED, ended.len() as u64);
                field.restart().await?;
            }
            Ok(format!("noticed by {noticed}; there is room again; ended by themselves: {ended:?}"))
        })
    }
}

/// How long a node may go on after a failed sync, beside other programs that want the processor.
const END_LIMIT: Duration = Duration::from_secs(60);

/// Makes every sync of a node fail with EIO, from the first on. The node has to stop: what it had written may be
/// lost although a second sync would succeed.
#[derive(Debug)]
pub struct FailingSync {
    target: Target,
    tracer: Option<Tracer>,
}

impl FailingSync {
    /// Of one node.
    #[must_use]
    pub const fn new(target: Target) -> Self {
        Self { target, tracer: None }
    }
}

impl Nemesis for FailingSync {
    fn name(&self) -> &'static str {
        "failing_sync"
    }

    fn target(&self) -> Target {
        self.target
    }

    fn begin<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            let node = *nodes.first().context("no node")?;
            self.tracer = Some(Tracer::fail_syncs(field.cluster.pid(node)?)?);
            let ended = field.ended_within(nodes, END_LIMIT).await?;
            let (_, after) = ended.with_context(|| format!("still runs after {END_LIMIT:?}"))?;
            field.recorder.count("stopped_on_eio", 1);
            Ok(format!("ended by itself after {after:?}"))
        })
    }

    fn end<'a>(&'a mut self, field: &'a mut Field, _: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            self.tracer = None;
            field.restart().await?;
            Ok("syncs work again".to_owned())
        })
    }
}

/// Cuts the power of nodes at once; it comes back, and they are started, in the end.
#[derive(Debug, Clone, Copy)]
pub struct PowerOff(pub Target);

impl Nemesis for PowerOff {
    fn name(&self) -> &'static str {
        POWER_CUT
    }

    fn target(&self) -> Target {
        self.0
    }

    fn begin<'a>(&'a mut self, field: &'a mut Field, nodes: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            let cut = field.cluster.cut_power(nodes).await?;
            field.recorder.count("bytes_dropped", cut.bytes_dropped);
            Ok(format!("{} bytes dropped", cut.bytes_dropped))
        })
    }

    fn end<'a>(&'a mut self, field: &'a mut Field, _: &'a [usize]) -> Done<'a> {
        Box::pin(async move {
            field.restart().await?;
            Ok("power is back".to_owned())
        })
    }
}
