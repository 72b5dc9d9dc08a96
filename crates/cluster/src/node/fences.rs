//! Writes the fence of a deployed app, or of the read-only mode, into every shard. Each later owner has that entry, even if it has missed
//! the change in meta.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use roomkeeper_room::{AppFence, Command, Outcome, ReadOnlyFence};
use roomkeeper_types::{AppName, LogPosition, NodeId, ShardId};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use crate::node::Shared;
use crate::peer::message::{Answer, Request};
use crate::shard::completion::Completion;
use crate::shard::ownership::Ownership;

/// Long enough for a failover.
const TIMEOUT: Duration = Duration::from_secs(5);
const COMMIT_TIMEOUT: Duration = Duration::from_millis(1_500);
const ASK_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The change in meta that owners must not miss.
#[derive(Clone, Copy)]
pub(crate) enum Fenced<'a> {
    App(&'a AppName),
    ReadOnly,
}

impl Fenced<'_> {
    fn command(self, at: LogPosition) -> Command {
        match self {
            Self::App(app) => Command::FenceApp(AppFence { app: app.clone(), at }),
            Self::ReadOnly => Command::FenceReadOnly(ReadOnlyFence(at)),
        }
    }

    fn request(self, at: LogPosition, shards: BTreeSet<ShardId>) -> Request {
        match self {
            Self::App(app) => Request::FenceApp { app: app.clone(), at, shards },
            Self::ReadOnly => Request::FenceReadOnly { at, shards },
        }
    }
}

impl Shared {
    /// Fences a change that meta has committed. The error says what is missing.
    pub(super) async fn fence(&self, change: Fenced<'_>) -> Result<(), String> {
        let deadline = Instant::now() + TIMEOUT;
        let (state, leader) =
            self.meta.fresh_with_records(deadline).await.map_err(|error| error.to_string())?;
        let at = leader.applied.max(self.meta.applied()).ok_or("meta has applied nothing")?;
        // The owner of any other shard will have applied a later entry of meta.
        let served =
            state.shards().filter(|(_, record)| record.bootstrapped && !state.awaits_initial_nodes());
        let mut left: BTreeSet<ShardId> = served.map(|(shard, _)| shard).collect();
        loop {
            let mut answers: FuturesUnordered<_> =
                state.nodes.keys().map(|node| self.fence_at(*node, change, at, left.clone())).collect();
            while !left.is_empty()
                && let Some(fenced) = answers.next().await
            {
                left.retain(|shard| !fenced.contains(shard));
            }
            let Some(first) = left.first() else { return Ok(()) };
            if Instant::now() >= deadline {
                return Err(format!("no owner of the shard {first} has confirmed it"));
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Returns the shards that the node has confirmed. The caller asks again for the others.
    async fn fence_at(
        &self,
        node: NodeId,
        change: Fenced<'_>,
        at: LogPosition,
        shards: BTreeSet<ShardId>,
    ) -> Vec<ShardId> {
        if node == self.identity.node {
            return self.fence_owned(change, at, &shards).await;
        }
        let request = change.request(at, shards).encode();
        match self.consensus.ask(node, request, ASK_TIMEOUT).await.map(|answer| Answer::decode(&answer)) {
            Ok(Ok(Answer::Fenced(shards))) => shards,
            Ok(_) | Err(_) => Vec::new(),
        }
    }

    /// Submits the fence to those of the shards that this node owns. Returns those that have committed it.
    pub(crate) async fn fence_owned(
        &self,
        change: Fenced<'_>,
        at: LogPosition,
        shards: &BTreeSet<ShardId>,
    ) -> Vec<ShardId> {
        let mut owned = self.table.held();
        owned.retain(|owned| shards.contains(&owned.shard()));
        let commits = owned.into_iter().map(|owned| commit(owned, change.command(at)));
        join_all(commits).await.into_iter().flatten().collect()
    }
}

async fn commit(owned: Ownership, fence: Command) -> Option<ShardId> {
    let (sender, outcome) = oneshot::channel();
    let submitted = async {
        owned.submit(fence, Completion::new(move |outcome| drop(sender.send(outcome)))).await;
        outcome.await
    };
    matches!(timeout(COMMIT_TIMEOUT, submitted).await, Ok(Ok(Ok(Outcome::Swept)))).then(|| owned.shard())
}
