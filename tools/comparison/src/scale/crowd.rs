//! A crowd: members in child processes, because one process may open too few sockets.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::member::{Counts, Plan};
use crate::servers::bound_command;

const MEMBERS_PER_PROCESS: usize = 17_000;
const WAIT_MAX: Duration = Duration::from_secs(180);
const POLL: Duration = Duration::from_millis(20);

/// Dropping it ends its processes.
#[derive(Default)]
pub(super) struct Crowd {
    counts: Vec<watch::Receiver<Counts>>,
    processes: JoinSet<Result<!>>,
}

impl Crowd {
    /// Adds members, and waits until they are in their rooms.
    pub(super) async fn add(&mut self, plan: &Plan) -> Result<()> {
        for first in plan.members.clone().step_by(MEMBERS_PER_PROCESS) {
            let part =
                Plan { members: first..plan.members.end.min(first + MEMBERS_PER_PROCESS), ..plan.clone() };
            let mut command = Command::from(bound_command(&std::env::current_exe()?));
            command.arg("--members").arg(serde_json::to_string(&part)?).env("TOKIO_WORKER_THREADS", "1");
            let mut child = command.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
            let (report, counts) = watch::channel(Counts::default());
            self.counts.push(counts);
            self.processes.spawn(async move {
                let mut lines =
                    BufReader::new(child.stdout.take().context("the output is not piped")?).lines();
                while let Some(line) = lines.next_line().await? {
                    report.send_replace(serde_json::from_str(&line)?);
                }
                bail!("members ended with {}", child.wait().await?)
            });
        }
        self.wait_until(|counts| counts.joined == plan.members.end * plan.rooms_each).await
    }

    pub(super) fn counts(&self) -> Counts {
        let sum = |count: fn(Counts) -> usize| self.counts.iter().map(|counts| count(*counts.borrow())).sum();
        Counts {
            joined: sum(|counts| counts.joined),
            messages: sum(|counts| counts.messages),
            signals: sum(|counts| counts.signals),
            disconnects: sum(|counts| counts.disconnects),
            reconnects: sum(|counts| counts.reconnects),
        }
    }

    pub(super) async fn wait_until(&mut self, is_reached: impl Fn(Counts) -> bool) -> Result<()> {
        let began = Instant::now();
        while !is_reached(self.counts()) {
            ensure!(
                began.elapsed() < WAIT_MAX,
                "after {WAIT_MAX:?}, the members only have {:?}",
                self.counts()
            );
            tokio::select! {
                () = sleep(POLL) => {}
                Some(ended) = self.processes.join_next() => ended??,
            }
        }
        Ok(())
    }
}
