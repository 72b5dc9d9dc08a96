//! Sends the heartbeats of all groups together.
//!
//! With openraft's own timer, every leader sends at a different phase. Here all leaders send at the same instant, so their requests
//! and answers share writes. [Idle shards](crate::idle) skip most of Raft's heartbeats, and share one **node heartbeat** to each peer instead.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use roomkeeper_net::next_shared_tick;
use roomkeeper_types::{Epoch, NodeId, ReplicaId};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::idle::Settled;
use crate::peer::{Lane, Link, Links, PeerHandler};
use crate::registry::{Local, Registry};
use crate::wire::{self, Body, pb};
use crate::{GroupId, Timing};

/// An idle shard sends at least one in this many heartbeats through Raft.
const TICKS_PER_PERIOD_MAX: u32 = 4;
/// The link notices a dead peer earlier.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The heartbeats of a node's leaders, until this is dropped.
pub(crate) struct Heartbeats {
    sender: Sender,
    /// One task for each timing, which all groups with that timing share.
    tasks: Mutex<(Vec<Timing>, JoinSet<()>)>,
}

#[derive(Clone)]
struct Sender {
    registry: Registry,
    links: Arc<Links>,
    handler: Arc<dyn PeerHandler>,
}

/// What a node heartbeat asks about one group.
struct Question {
    group: GroupId,
    leader: Arc<Local>,
    follower: ReplicaId,
    epoch: Epoch,
}

impl Heartbeats {
    pub(crate) fn new(registry: Registry, links: Arc<Links>, handler: Arc<dyn PeerHandler>) -> Self {
        Self { sender: Sender { registry, links, handler }, tasks: Mutex::default() }
    }

    /// Sends the heartbeats of all registered replicas with this timing, whenever they lead.
    pub(crate) fn start(&self, timing: Timing) {
        let (timings, tasks) = &mut *self.tasks.lock();
        if !timings.contains(&timing) {
            timings.push(timing);
            tasks.spawn(self.sender.clone().run(timing));
        }
    }
}

/// The time between an idle shard's Raft heartbeats. It leaves half of openraft's lease, after which a leader refuses writes.
fn idle_period(timing: Timing) -> Duration {
    let mut periods = (1..=TICKS_PER_PERIOD_MAX).rev().map(|ticks| timing.heartbeat * ticks);
    periods.find(|period| *period <= timing.election_max / 2).unwrap_or(timing.heartbeat)
}

impl Sender {
    async fn run(self, timing: Timing) {
        let period = idle_period(timing);
        loop {
            let (tick, period_end) = (next_shared_tick(timing.heartbeat), next_shared_tick(period));
            sleep_until(tick).await;
            let may_idle = tick < period_end && self.handler.is_upgrade_finished();
            for (node, questions) in self.beat(timing, may_idle.then_some(period)).await {
                // A slow peer delays no other.
                tokio::spawn(ask(self.links.to(node, Lane::Ping), questions));
            }
        }
    }

    /// Has Raft send the heartbeats of the groups that are not idle, and returns the others' questions for each node.
    /// Without an `idle_period`, no group counts as idle.
    async fn beat(&self, timing: Timing, idle_period: Option<Duration>) -> BTreeMap<NodeId, Vec<Question>> {
        let mut questions: BTreeMap<NodeId, Vec<Question>> = BTreeMap::new();
        for (group, local) in self.registry.matching(|local| local.timing == timing && local.raft.is_leader())
        {
            let settled = Settled::of(&local.raft.metrics().borrow_watched());
            let idle_period = idle_period.filter(|_| group != GroupId::Meta);
            let Some(idle) = local.idle.skip_heartbeat(settled, idle_period) else {
                if let Err(error) = local.raft.trigger().heartbeat().await {
                    tracing::trace!(replica = %local.replica, %error, "a stopped replica sends no heartbeat");
                }
                continue;
            };
            for voter in idle.other_voters {
                let question =
                    Question { group, leader: local.clone(), follower: voter.replica, epoch: idle.epoch };
                questions.entry(voter.node).or_default().push(question);
            }
        }
        questions
    }
}

/// Sends a node heartbeat, and tells each leader its answer.
async fn ask(link: Arc<Link>, questions: Vec<Question>) {
    let leadership = |question: &Question| pb::Leadership {
        group: wire::group_number(question.group),
        to: question.follower.0,
        term: question.epoch.0,
    };
    let heartbeat =
        Body::NodeHeartbeat(pb::NodeHeartbeat { groups: questions.iter().map(leadership).collect() });
    let sent = Instant::now();
    // After any failure, Raft's next heartbeat finds and reports the cause.
    let follows = match link.ask(GroupId::Meta, 0, heartbeat, ANSWER_TIMEOUT).await {
        Ok(Body::Following(following)) => following.follows,
        Ok(_) | Err(_) => Vec::new(),
    };
    for (place, question) in questions.iter().enumerate() {
        match follows.get(place) {
            Some(true) => question.leader.idle.note_confirmation(question.follower, question.epoch, sent),
            Some(false) | None => question.leader.idle.wake(),
        }
    }
}
