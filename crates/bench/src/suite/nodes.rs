//! Reads the nodes' CPU and memory use from `/metrics`.

use std::ops::Sub;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::future::try_join_all;
use roomkeeper_client::types::NodeId;
use serde::Serialize;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::Target;

/// How often nodes are asked for their memory.
const PEAK_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often a node is asked whether its rows are on disk.
const FLUSH_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Nodes write out what is older than a minute, and look every five seconds.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(180);

/// The cluster's nodes.
pub(super) struct Nodes {
    http: reqwest::Client,
    /// Where each one tells its figures.
    urls: Vec<(NodeId, String)>,
}

/// Figures of one node.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reading {
    pub(super) node: NodeId,
    pub(super) at: Instant,
    /// What its process has had of a core so far, in seconds.
    pub(super) cpu: f64,
    /// Memory of its process, in bytes.
    pub(super) resident: u64,
    /// Memory of the processes that run apps for it, in bytes.
    pub(super) workers: u64,
    unflushed: u64,
    /// Heartbeats answered so far.
    pub(super) heartbeats: u64,
    /// Pages of logs read so far for subscribers that were behind.
    pub(super) log_pages: u64,
    /// Messages handed to sockets so far.
    pub(super) delivered: u64,
}

impl Nodes {
    /// The nodes of a cluster.
    ///
    /// # Errors
    /// A node advertises no admin address.
    pub(super) fn of(target: &Target) -> Result<Self> {
        let urls = target.map.nodes.iter().map(|node| {
            let admin = node.admin.as_ref();
            let admin = admin.with_context(|| format!("node {} advertises no admin address", node.node))?;
            Ok((node.node, (target.metrics_url)(admin)))
        });
        Ok(Self { http: target.admin.clone(), urls: urls.collect::<Result<_>>()? })
    }

    /// Their figures now, in the order of their ids.
    ///
    /// # Errors
    /// An admin listener cannot be reached (they are on loopback unless told otherwise), or says something else.
    pub(super) async fn read(&self) -> Result<Vec<Reading>> {
        try_join_all(self.urls.iter().map(|(node, url)| async move {
            let text = async { self.http.get(url).send().await?.error_for_status()?.text().await };
            let text = text.await.with_context(|| format!("cannot read the metrics of node {node}"))?;
            reading(*node, &text).with_context(|| format!("invalid metrics at {url}"))
        }))
        .await
    }

    /// The nodes' figures, once all that they have applied is on disk.
    ///
    /// # Errors
    /// As of [`Nodes::read`]; something writes all the time.
    pub(super) async fn read_flushed(&self) -> Result<Vec<Reading>> {
        let end = Instant::now() + FLUSH_TIMEOUT;
        loop {
            let readings = self.read().await?;
            if readings.iter().all(|reading| reading.unflushed == 0) {
                return Ok(readings);
            }
            if Instant::now() >= end {
                bail!(
                    "the nodes still have unflushed data after {FLUSH_TIMEOUT:?}: are other clients writing to the cluster?"
                );
            }
            sleep(FLUSH_POLL_INTERVAL).await;
        }
    }
}

fn reading(node: NodeId, text: &str) -> Result<Reading> {
    let whole = |name| Ok::<_, anyhow::Error>(sample(text, name)? as u64);
    Ok(Reading {
        node,
        at: Instant::now(),
        cpu: sample(text, "process_cpu_seconds_total")?,
        resident: whole("process_resident_memory_bytes")?,
        workers: whole("roomkeeper_app_workers_resident_memory_bytes")?,
        unflushed: whole("roomkeeper_unflushed_bytes")?,
        heartbeats: whole("roomkeeper_gateway_commands_total{command=\"heartbeat\",code=\"ok\"}")?,
        log_pages: whole("roomkeeper_gateway_log_pages_total")?,
        delivered: whole("roomkeeper_gateway_messages_delivered_total")?,
    })
}

/// The value of a sample in the Prometheus text format.
fn sample(text: &str, name: &str) -> Result<f64> {
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value
        .with_context(|| format!("{name} is missing"))?
        .parse()
        .with_context(|| format!("{name} is not a number"))
}

/// What a node's process took of a core between two readings.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct CpuShare {
    node: NodeId,
    percent_of_a_core: f64,
}

/// What each node took of a core between two readings of all.
pub(super) fn cpu_shares(before: &[Reading], after: &[Reading]) -> Vec<CpuShare> {
    let share = |(before, after): (&Reading, &Reading)| {
        let (cpu, time) = (after.cpu - before.cpu, (after.at - before.at).as_secs_f64());
        CpuShare { node: after.node, percent_of_a_core: 100.0 * cpu / time }
    };
    before.iter().zip(after).map(share).collect()
}

/// All nodes' shares together.
pub(super) fn sum(shares: &[CpuShare]) -> f64 {
    shares.iter().map(|share| share.percent_of_a_core).sum()
}

/// Shares in words.
pub(super) fn tell(shares: &[CpuShare]) -> String {
    let each = shares.iter().map(|share| format!("{} {:.2} %", share.node, share.percent_of_a_core));
    format!("{:.2} % of a core ({})", sum(shares), each.collect::<Vec<_>>().join(", "))
}

/// How far something that nodes count went on between two readings, over all of them.
pub(super) fn grown<T>(before: &[Reading], after: &[Reading], count: impl Fn(&Reading) -> T) -> T
where
    T: Sub<Output = T> + std::iter::Sum,
{
    after.iter().map(&count).sum::<T>() - before.iter().map(&count).sum::<T>()
}

/// Watches how much memory the nodes take.
pub(super) struct Peak {
    enough: oneshot::Sender<()>,
    watching: JoinHandle<Result<u64>>,
}

impl Peak {
    pub(super) fn watch(nodes: Arc<Nodes>) -> Self {
        let (enough, mut stop) = oneshot::channel();
        let watching = tokio::spawn(async move {
            let mut peak = 0;
            loop {
                let most = nodes.read().await?.iter().map(|reading| reading.resident).max();
                peak = most.unwrap_or_default().max(peak);
                tokio::select! {
                    () = sleep(PEAK_POLL_INTERVAL) => {}
                    _ = &mut stop => return Ok(peak),
                }
            }
        });
        Self { enough, watching }
    }

    /// The most that one of them took at any look.
    ///
    /// # Errors
    /// One did not say.
    pub(super) async fn end(self) -> Result<u64> {
        drop(self.enough);
        self.watching.await?
    }
}

/// Bytes as MiB.
pub(super) fn mib(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

#[cfg(test)]
mod tests {
    use super::*;

    const METRICS: &str = "\
        # HELP process_cpu_seconds_total Time\n\
        process_cpu_seconds_total 12.5\n\
        process_resident_memory_bytes 2097152\n\
        roomkeeper_app_workers_resident_memory_bytes 4096\n\
        roomkeeper_unflushed_bytes 0\n\
        roomkeeper_gateway_log_pages_total 7\n\
        roomkeeper_gateway_messages_delivered_total 900\n\
        roomkeeper_gateway_commands_total{command=\"heartbeat\",code=\"bad_request\"} 1\n\
        roomkeeper_gateway_commands_total{command=\"heartbeat\",code=\"ok\"} 40\n";

    #[test]
    fn reading_of_a_node_has_its_figures() {
        let found = reading(NodeId(1), METRICS).unwrap();
        assert_eq!((found.resident, found.workers, found.unflushed), (2 << 20, 4096, 0));
        assert_eq!((found.heartbeats, found.log_pages, found.delivered), (40, 7, 900));
        assert!(reading(NodeId(1), &METRICS.replace("process_cpu", "other")).is_err());
    }

    #[test]
    fn cpu_share_is_of_the_time_between_the_readings() {
        let before = reading(NodeId(1), METRICS).unwrap();
        let after = Reading { cpu: 13.0, at: before.at + Duration::from_secs(10), heartbeats: 50, ..before };
        let shares = cpu_shares(&[before], &[after]);
        assert!((sum(&shares) - 5.0).abs() < 1e-9);
        assert_eq!(tell(&shares), format!("5.00 % of a core ({} 5.00 %)", NodeId(1)));
        assert_eq!(grown(&[before], &[after], |reading| reading.heartbeats), 10);
    }
}
