//! Elects leaders for groups that have none to suspect: after all nodes have restarted, or after a campaign has failed.
//!
//! In both cases some voter knows no leader: the restarted leader, or the candidate. That voter asks the others for their standings, and
//! tells the [nominee](super::nomination) to campaign.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use roomkeeper_consensus::{Group, GroupId, Member, Role};
use roomkeeper_types::{Epoch, NodeId, ReplicaId};
use tokio::time::{Instant, sleep, timeout};

use crate::failover::Reason;
use crate::failover::accuse::{READ_TIMEOUT, ROUND_MAX};
use crate::failover::leadership::Leadership;
use crate::failover::nomination::{Campaigns, Nominee, nominate};
use crate::peer::message::{Answer, Request};
use crate::peer::payload::Standing;

/// Pause before a round. Most elections end sooner, and cost no request.
const QUICK_PAUSE: Duration = Duration::from_millis(50);
/// After this many rounds, the groups probably lack a majority.
const QUICK_ROUNDS: usize = 100;
const SLOW_PAUSE: Duration = Duration::from_millis(250);

/// Groups with their voters.
type Voters = BTreeMap<GroupId, Vec<Member>>;

/// Runs rounds whenever a voter of this node knows no leader, until the node stops.
pub(crate) async fn elect_missing_leaders(leadership: Arc<Leadership>) {
    loop {
        leadership.failover.leaderless.notified().await;
        let mut campaigns = BTreeMap::<GroupId, Campaigns>::new();
        for round in 0.. {
            sleep(if round < QUICK_ROUNDS { QUICK_PAUSE } else { SLOW_PAUSE }).await;
            let groups = leadership.leaderless_groups();
            if groups.is_empty() {
                break;
            }
            campaigns.retain(|group, _| groups.contains_key(group));
            let mut requests = Vec::new();
            let standings = leadership.collect_standings(&groups).await;
            for (group, voters) in groups {
                let nominee = standings.get(&group).and_then(|standings| nominate(&voters, standings));
                if let Some(nominee) = campaigns.entry(group).or_default().round(nominee, Instant::now()) {
                    requests.push(leadership.request_campaign(group, nominee));
                }
            }
            join_all(requests).await;
        }
    }
}

impl Leadership {
    /// The groups in which this node votes and knows no leader. A shard's first election belongs to its bootstrap.
    fn leaderless_groups(&self) -> Voters {
        let state = self.meta.state();
        let leaderless = |group: Group| {
            let status = group.status();
            let votes = status.voters.iter().any(|voter| voter.replica == group.replica());
            let is_bootstrapped = match group.id() {
                GroupId::Meta => true,
                GroupId::Shard(shard) => state.shard(shard).is_some_and(|record| record.bootstrapped),
            };
            (status.leader.is_none() && votes && is_bootstrapped).then(|| (group.id(), status.voters))
        };
        self.groups().filter_map(leaderless).collect()
    }

    /// Asks all voters of these groups at once, with one request for each node.
    async fn collect_standings(&self, groups: &Voters) -> BTreeMap<GroupId, BTreeMap<NodeId, Standing>> {
        let ids: Vec<_> = groups.keys().copied().collect();
        let nodes: BTreeSet<_> = groups.values().flatten().map(|voter| voter.node).collect();
        let answers = join_all(nodes.iter().map(|node| self.ask_standings(*node, &ids))).await;
        let mut standings = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (node, answer) in nodes.into_iter().zip(answers) {
            for (group, standing) in answer {
                standings.entry(group).or_default().insert(node, standing);
            }
        }
        standings
    }

    async fn ask_standings(&self, node: NodeId, groups: &[GroupId]) -> Vec<(GroupId, Standing)> {
        if node == self.me {
            return self.standings(groups).await;
        }
        let answer = self.consensus.ask(node, Request::Standings(groups.to_vec()).encode(), ROUND_MAX).await;
        match answer.map(|bytes| Answer::decode(&bytes)) {
            Ok(Ok(Answer::Standings(standings))) => standings,
            answer => {
                tracing::debug!(%node, ?answer, "a voter has not reported its standings");
                Vec::new()
            }
        }
    }

    /// The standings of this node's replicas.
    pub(crate) async fn standings(&self, groups: &[GroupId]) -> Vec<(GroupId, Standing)> {
        let standings = groups.iter().map(|id| async move { Some((*id, self.standing(*id).await?)) });
        join_all(standings).await.into_iter().flatten().collect()
    }

    async fn standing(&self, id: GroupId) -> Option<Standing> {
        let group = self.group(id)?;
        let last = timeout(READ_TIMEOUT, group.last_position()).await.ok()?.ok()?;
        let status = group.status();
        let is_placed_here = match id {
            GroupId::Meta => true,
            GroupId::Shard(shard) => {
                self.meta.state().shard(shard).is_some_and(|record| record.preferred == self.me)
            }
        };
        Some(Standing {
            replica: group.replica(),
            epoch: status.epoch,
            last,
            leader: status
                .leader
                .map(|leader| leader.node)
                .filter(|node| self.pings.suspicion(*node).is_none() || self.pings.is_throttled(*node)),
            is_fit: self.pings.is_well(self.me),
            is_preferred: is_placed_here && !self.pings.is_throttled(self.me) && !self.space.is_full(),
        })
    }

    async fn request_campaign(&self, group: GroupId, Nominee { node, standing, .. }: Nominee) {
        let Standing { replica, epoch, .. } = standing;
        if node == self.me {
            return self.campaign(group, replica, epoch).await;
        }
        let request = Request::Campaign { group, replica, epoch }.encode();
        if let Err(error) = self.consensus.ask(node, request, ROUND_MAX).await {
            tracing::debug!(%group, %node, %error, "a nominee has not answered");
        }
    }

    /// Lets this node's replica campaign, unless it has left the epoch. So several requests cause one campaign.
    pub(crate) async fn campaign(&self, group: GroupId, replica: ReplicaId, epoch: Epoch) {
        let is_nominee = |local: &Group| {
            let status = local.status();
            local.replica() == replica && status.epoch == epoch && status.role != Role::Leader
        };
        let Some(local) = self.group(group).filter(is_nominee) else { return };
        if let GroupId::Shard(shard) = group {
            let text = "elected: a majority knew no owner".to_owned();
            self.failover.set_reason(shard, Reason { text, since: Instant::now(), is_hand_over: false });
        }
        // It waits for the disk, and must not hold up the rounds of other groups.
        let result = timeout(ROUND_MAX, local.take_over(epoch)).await;
        tracing::debug!(%group, %epoch, ?result, "nominated for a campaign");
    }
}
