//! Power cuts at each step of a change of members and of a recovery. After each, only a majority of the voters returns.
//!
//! A step is recognised by the line that a node logs for it. The nodes that stay down return at the beginning of the next step,
//! so the runner has seen acks in every room without them.

use std::fs::File;
use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rand::rngs::StdRng;
use roomkeeper_client::ShardEntry;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::Step;
use crate::check::POWER_CUT;
use crate::cluster::READY_LIMIT;
use crate::machine::Machine;
use crate::nemesis::{Drain, Field, Target};

/// The nodes' default filter, and the line for a joint membership.
pub(super) const LOG_FILTER: &str = "info,openraft=error,roomkeeper_consensus::membership=debug";

/// Words that all appear in the line that a node logs at a step. Those after a `!` must not appear.
type Mark = &'static [&'static str];

const JOINED: Mark = &["joined the cluster at"];
const LEARNER_PROPOSED: Mark = &["changing a shard's members", "change=Learn("];
const JOINT_PROPOSED: Mark = &["changing a shard's members", "change=Vote("];
const JOINT_COMMITTED: Mark = &["committed a joint membership"];
const META_JOINT_COMMITTED: Mark = &["committed a joint membership", "group=meta"];
const SHARD_JOINT_COMMITTED: Mark = &["committed a joint membership", "!group=meta"];
/// Former voters are dropped once the final configuration is committed.
const FINAL_COMMITTED: Mark = &["changing a shard's members", "change=Forget("];
const REMOVED: Mark = &["an operator removed it"];
const COPY_INHERITED: Mark = &["a new group begins with the copy"];
const META_RECOVERED: Mark = &["meta goes on from this node's copy"];
const RECOVERY_ORDERED: Mark = &["an operator recovered it from the copy"];
const SHARD_RECOVERED: Mark = &["kind=Repair", "shard=\"s", "recovered from this node's copy"];

/// Between two looks at the logs. A step lasts at least for one sync and one round trip.
const LOOK: Duration = Duration::from_micros(200);
/// Before an operator repeats a command that failed.
const RETRY: Duration = Duration::from_millis(100);

/// Node 2 dies and node 3 replaces it. Nodes 0 and 1 are the only majority of both the old and the new voters.
pub(super) fn replacement(_: &mut StdRng, _: &Machine) -> Vec<Step> {
    let moving = |mark| {
        Step::act("cut_in_move", move |field| {
            Box::pin(async move {
                cut_at(field, &[3], &[], mark).await?;
                serve_with(field, &[0, 1]).await
            })
        })
    };
    vec![
        // A clean stop flushes the rows, which from then on name the former voters.
        Step::new(Drain(Target::Node(1)), Duration::ZERO),
        Step::act("cut_in_join", |field| {
            Box::pin(async move {
                lose(field, 2).await?;
                let new = field.cluster.place_successor(2)?;
                cut_at(field, &[new], &[], JOINED).await?;
                serve_with(field, &[0, 1]).await
            })
        }),
        Step::act("cut_in_removal", |field| {
            Box::pin(async move {
                let dead = id(field, 2).await?;
                field.cluster.start_node(3).await?;
                cut_at(field, &[], &["node", "remove", &dead, "--force"], META_JOINT_COMMITTED).await?;
                serve_with(field, &[0, 1]).await
            })
        }),
        moving(LEARNER_PROPOSED),
        moving(JOINT_PROPOSED),
        moving(SHARD_JOINT_COMMITTED),
        moving(FINAL_COMMITTED),
        cut_when_whole(&[1, 3]),
        all_return(),
    ]
}

/// Four nodes are drained in turn. Any three are a majority of every group, and just a majority where the fourth votes.
pub(super) fn drain(_: &mut StdRng, _: &Machine) -> Vec<Step> {
    let drain = |k: usize, mark| {
        Step::act("cut_in_drain", move |field| {
            Box::pin(async move {
                field.restart().await?;
                field.cluster.operate(&["node", "drain", "--undo", &id(field, k - 1).await?]).await?;
                field.cluster.operate(&["node", "drain", &id(field, k).await?]).await?;
                cut_at(field, &[], &[], mark).await?;
                serve_with(field, &[k, (k + 2) % 4, (k + 3) % 4]).await
            })
        })
    };
    vec![
        Step::act("cut_in_drain", |field| {
            Box::pin(async move {
                field.cluster.wait_whole().await?;
                let founder = id(field, 0).await?;
                cut_at(field, &[], &["node", "drain", &founder], META_JOINT_COMMITTED).await?;
                serve_with(field, &[0, 2, 3]).await
            })
        }),
        drain(1, LEARNER_PROPOSED),
        drain(2, SHARD_JOINT_COMMITTED),
        drain(3, FINAL_COMMITTED),
        Step::act("cut_in_removal", |field| {
            Box::pin(async move {
                field.restart().await?;
                let node = field.cluster.node_id(3).await?;
                field.cluster.drain_node(node).await?;
                field.cluster.retire(3).await?;
                cut_at(field, &[], &["node", "remove", &node.0.to_string()], REMOVED).await?;
                serve_with(field, &[0, 2]).await
            })
        }),
        all_return(),
    ]
}

/// Nodes 1 and 2 lose their disks, the cluster is recovered from node 0, and they join as new nodes.
pub(super) fn recovery(_: &mut StdRng, _: &Machine) -> Vec<Step> {
    vec![
        // Every ack from here on needs node 0, so the recovery may lose none.
        Step::act("lose", |field| Box::pin(lose(field, 2))),
        Step::act("cut_in_recovery", |field| Box::pin(recover(field))),
        Step::act("cut_in_growth", |field| {
            Box::pin(async move {
                field.cluster.start_node(1).await?;
                let has_two = |shard: &ShardEntry| shard.replicas.len() == 2 && shard.moving_to.is_none();
                field.cluster.wait_for_shards("is not on both nodes", has_two).await?;
                cut_at(field, &[2], &[], JOINT_COMMITTED).await?;
                serve_with(field, &[0, 1]).await
            })
        }),
        cut_when_whole(&[1, 2]),
        all_return(),
    ]
}

async fn recover(field: &mut Field) -> Result<String> {
    let lost = format!("--lost={},{}", id(field, 1).await?, id(field, 2).await?);
    cut(field, &[0, 1], "before the recovery").await?;
    for k in [1, 2] {
        field.cluster.wipe(k)?;
    }
    let data = format!("--data-dir={}", field.cluster.data_dir(0).display());
    field.cluster.operate(&["recover", "meta", &data, &lost, "--yes"]).await?;
    cut(field, &[0], "after `recover meta`").await?;
    cut_at(field, &[0], &[], COPY_INHERITED).await?;
    cut_at(field, &[0], &[], META_RECOVERED).await?;
    cut_at(field, &[0], &["recover", "shards", "--yes"], RECOVERY_ORDERED).await?;
    cut_at(field, &[0], &[], COPY_INHERITED).await?;
    cut_at(field, &[0], &[], SHARD_RECOVERED).await?;
    serve_with(field, &[0]).await
}

/// A node dies for good.
async fn lose(field: &mut Field, k: usize) -> Result<String> {
    field.cluster.wait_whole().await?;
    field.cluster.kill9(k).await?;
    field.cluster.retire(k).await?;
    Ok(format!("node {k}"))
}

/// Lets the change complete and cuts the power at once. Only `majority` returns.
fn cut_when_whole(majority: &'static [usize]) -> Step {
    Step::act("cut_after_change", move |field| {
        Box::pin(async move {
            field.restart().await?;
            field.cluster.wait_at_rest().await?;
            cut(field, &field.cluster.running(), "after the change").await?;
            serve_with(field, majority).await
        })
    })
}

fn all_return() -> Step {
    Step::act("all_return", |field| {
        Box::pin(async move {
            field.restart().await?;
            field.cluster.wait_at_rest().await?;
            Ok(String::new())
        })
    })
}

/// A node's id, as commands take it.
async fn id(field: &Field, k: usize) -> Result<String> {
    Ok(field.cluster.node_id(k).await?.0.to_string())
}

async fn serve_with(field: &mut Field, majority: &[usize]) -> Result<String> {
    majority.iter().try_for_each(|k| field.cluster.start_unready(*k))?;
    field.cluster.wait_ready().await?;
    field.cluster.wait_served().await?;
    Ok(format!("nodes {majority:?} serve all shards"))
}

async fn cut(field: &mut Field, nodes: &[usize], when: &str) -> Result<()> {
    let fault = field.recorder.fault_begin(POWER_CUT, nodes, when);
    let cut = field.cluster.cut_power(nodes).await?;
    field.recorder.count("bytes_dropped", cut.bytes_dropped);
    field.recorder.fault_end(fault, "power is back");
    field.say(format!("power cut of {nodes:?} {when}"));
    Ok(())
}

/// Starts the nodes `start`, runs `command` unless it is empty, and cuts the power of all nodes when one of them logs `mark`.
async fn cut_at(field: &mut Field, start: &[usize], command: &[&str], mark: Mark) -> Result<()> {
    let mut nodes = field.cluster.running();
    nodes.extend(start);
    let mut watched = Vec::new();
    for k in &nodes {
        let mut log = File::options().create(true).append(true).read(true).open(field.cluster.log(*k))?;
        log.seek(SeekFrom::End(0))?;
        if start.contains(k) {
            field.cluster.start_unready(*k)?;
        }
        let pid = Pid::from_raw(field.cluster.pid(*k)?);
        watched.push(Watched { pid, log: BufReader::new(log), line: Vec::new() });
    }
    let (tell, told) = oneshot::channel();
    // A thread, because a task would wait behind the load.
    std::thread::spawn(move || {
        while !tell.is_closed() {
            if let Some(found) = suspend_at(&mut watched, mark).transpose() {
                return drop(tell.send(found));
            }
            std::thread::sleep(LOOK);
        }
    });
    let mut outcome = Ok(());
    let operating = async {
        while !command.is_empty() {
            outcome = field.cluster.operate(command).await;
            if outcome.is_ok() {
                break;
            }
            sleep(RETRY).await;
        }
        std::future::pending::<()>().await;
    };
    let line = tokio::select! {
        line = told => Some(line??),
        () = operating => None,
        () = sleep(READY_LIMIT) => None,
    };
    let line = line.with_context(|| format!("no node logs {mark:?}; {command:?}: {outcome:?}"))?;
    cut(field, &nodes, &format!("at: {line}")).await
}

/// A node and its log, with the line that it is writing.
struct Watched {
    pid: Pid,
    log: BufReader<File>,
    line: Vec<u8>,
}

/// Reads the new lines of all logs. At the first one with `mark`, suspends all nodes and returns it.
fn suspend_at(nodes: &mut [Watched], mark: Mark) -> Result<Option<String>> {
    let pids: Vec<Pid> = nodes.iter().map(|node| node.pid).collect();
    for Watched { pid, log, line } in nodes {
        while log.read_until(b'\n', line)? > 0 && line.ends_with(b"\n") {
            let line = String::from_utf8_lossy(&std::mem::take(line)).trim_end().to_owned();
            let fits = |words: &&str| line.contains(words.trim_start_matches('!')) != words.starts_with('!');
            if mark.iter().all(fits) {
                // The node that is about to take the next step comes first.
                [*pid].iter().chain(&pids).try_for_each(|pid| kill(*pid, Signal::SIGSTOP))?;
                return Ok(Some(line));
            }
        }
    }
    Ok(None)
}
