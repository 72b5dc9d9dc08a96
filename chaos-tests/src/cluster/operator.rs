//! What an operator does to the cluster, by the commands an operator has.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use roomkeeper_client::ShardEntry;
use roomkeeper_types::NodeId;
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

use super::Cluster;
use crate::binary;
use crate::guard::{marker, processes::MARKER};

/// How long moving everything off a node may take.
const DRAIN_LIMIT: Duration = Duration::from_secs(90);
/// How long replicas may take to be built anew and to catch up.
const WHOLE_LIMIT: Duration = Duration::from_secs(60);
const REMOVE_LIMIT: Duration = Duration::from_secs(20);
const LOOK: Duration = Duration::from_millis(200);

impl Cluster {
    /// What the cluster calls node `k`: of several that ever had its address, the newest.
    ///
    /// # Errors
    /// No other node answers, or none knows it.
    pub async fn node_id(&self, k: usize) -> Result<NodeId> {
        let (mut newest, url) = (None, self.url(k));
        for asked in (0..self.size()).filter(|asked| self.runs(*asked)) {
            let Ok(map) = self.map(asked).await else { continue };
            newest = map.nodes.iter().filter(|node| node.url == url).map(|node| node.node).max().max(newest);
        }
        newest.with_context(|| format!("no node knows node {k}"))
    }

    /// Moves everything off a running node: `roomkeeper node drain --wait`.
    ///
    /// # Errors
    /// It is refused, or takes too long.
    pub async fn drain_node(&self, node: NodeId) -> Result<()> {
        self.command(&["node", "drain", &node.0.to_string(), "--wait"], DRAIN_LIMIT).await
    }

    /// Takes a node out of the cluster for good: `roomkeeper node remove`. `force` gives up what it still holds.
    ///
    /// # Errors
    /// It is refused.
    pub async fn remove_node(&self, node: NodeId, force: bool) -> Result<()> {
        let (node, mut args) = (node.0.to_string(), vec!["node", "remove"]);
        args.push(&node);
        args.extend(force.then_some("--force"));
        self.command(&args, REMOVE_LIMIT).await
    }

    /// Waits until no shard has a replica on a node any more: removing it only begins that.
    ///
    /// # Errors
    /// Some still have.
    pub async fn wait_moved_off(&self, node: NodeId) -> Result<()> {
        let end = Instant::now() + DRAIN_LIMIT;
        loop {
            let map = self.any_map().await?;
            let holds = |shard: &&ShardEntry| shard.replicas.iter().any(|replica| replica.node == node);
            let left = map.shards.iter().filter(holds).count();
            if left == 0 {
                return Ok(());
            }
            ensure!(
                Instant::now() < end,
                "{left} shards still have a replica on {node} after {DRAIN_LIMIT:?}"
            );
            sleep(LOOK).await;
        }
    }

    /// Waits until `roomkeeper status` calls the cluster healthy: every shard has its owner, and every replica is
    /// there and has caught up. What takes a node's data away for good has to wait for this, or it may be the
    /// second copy of something that is lost.
    ///
    /// # Errors
    /// It is still not; what `status` says last.
    pub async fn wait_whole(&self) -> Result<()> {
        let end = Instant::now() + WHOLE_LIMIT;
        loop {
            match self.command(&["status"], REMOVE_LIMIT).await {
                Ok(()) => return Ok(()),
                Err(error) if has_only_failed_requests(&error.to_string()) => return Ok(()),
                Err(error) if Instant::now() >= end => {
                    return Err(error.context(format!("the cluster is not whole after {WHOLE_LIMIT:?}")));
                }
                Err(_) => sleep(LOOK).await,
            }
        }
    }

    /// Runs a command of `roomkeeper` that has to succeed.
    pub(crate) async fn operate(&self, args: &[&str]) -> Result<()> {
        self.command(args, WHOLE_LIMIT).await
    }

    async fn command(&self, args: &[&str], limit: Duration) -> Result<()> {
        let (code, said) = timeout(limit, self.roomkeeper(args))
            .await
            .with_context(|| format!("`roomkeeper {}` takes longer than {limit:?}", args.join(" ")))??;
        ensure!(code == 0, "`roomkeeper {}`: exit code {code}: {said}", args.join(" "));
        Ok(())
    }

    /// Runs `roomkeeper` as an operator who knows the running nodes, the cluster's secret and its credentials for S3: its exit
    /// code, and what it says.
    ///
    /// # Errors
    /// It cannot be run, or was killed.
    pub async fn roomkeeper(&self, args: &[&str]) -> Result<(i32, String)> {
        self.prepare_roomkeeper(args)?.await
    }

    /// Like `roomkeeper`, but the future does not borrow the cluster, so that nodes can be killed meanwhile.
    pub(crate) fn prepare_roomkeeper(
        &self,
        args: &[&str],
    ) -> Result<impl Future<Output = Result<(i32, String)>> + use<>> {
        let running = (0..self.size()).filter(|k| self.runs(*k)).map(|k| self.url(k));
        let mut command = Command::new(binary::roomkeeper()?);
        binary::remove_inherited_settings(command.as_std_mut());
        command.args(args).env("ROOMKEEPER_URL", running.collect::<Vec<_>>().join(","));
        command
            .env("ROOMKEEPER_TOKEN", crate::admission::token()?)
            .env("ROOMKEEPER_CLUSTER_SECRET", &self.secret);
        command.envs(self.settings.iter().filter(|(name, _)| name.starts_with("AWS_")).cloned());
        command.env(MARKER, marker()?).stdin(Stdio::null()).kill_on_drop(true);
        Ok(async move {
            let output = command.output().await?;
            let said = [output.stdout, output.stderr].concat();
            let code = output.status.code().with_context(|| format!("{}", output.status))?;
            Ok((code, String::from_utf8_lossy(&said).trim().to_owned()))
        })
    }
}

/// Whether nothing else degrades the cluster. `status` shows failed requests for a while after a fault has healed.
///
/// Its summary ends with the pointer to the warnings only if all nodes are ready, no shard has a problem, and no gap degrades the cluster.
fn has_only_failed_requests(status: &str) -> bool {
    let warnings: Vec<&str> = status.lines().filter_map(node_warning).collect();
    let is_failed_request = |warning: &&str| {
        warning.split_once(' ').is_some_and(|(_command, rest)| rest.starts_with("requests are failing ("))
    };
    status.ends_with("; see the warnings above")
        && !warnings.is_empty()
        && warnings.iter().all(is_failed_request)
}

/// The text of a line such as `WARNING: n2: text`.
fn node_warning(line: &str) -> Option<&str> {
    let (node, text) = line.strip_prefix("WARNING: n")?.split_once(": ")?;
    node.parse::<u64>().is_ok().then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_requests_excuse_nothing_else() {
        const FAILING: &str = "WARNING: n1: `publish` requests are failing (3 in the last 5 min): no owner";
        const WHOLE: &str = "degraded: 3 of 3 nodes ready; see the warnings above";
        let accepts = |lines: &[&str]| has_only_failed_requests(&lines.join("\n"));
        assert!(accepts(&[FAILING, WHOLE]));
        assert!(accepts(&[FAILING, "WARNING: no token is needed at n1 (auth.keys): everyone", WHOLE]));
        assert!(!accepts(&[WHOLE]));
        assert!(!accepts(&[FAILING, "WARNING: n2: its disk is full, so requests are failing", WHOLE]));
        assert!(!accepts(&[FAILING, "degraded: 2 of 3 nodes ready"]));
        assert!(!accepts(&[FAILING, &format!("{WHOLE}; one failure could stop it")]));
    }
}
