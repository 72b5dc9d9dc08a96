//! Asks the other voters of a suspect's groups whether they still hear it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use roomkeeper_consensus::{Group, GroupId, Role, Status};
use roomkeeper_detector::{Cause, Suspicion, VoterReport};
use roomkeeper_types::{Epoch, NodeId};
use tokio::time::timeout;

use crate::failover::leadership::Leadership;
use crate::peer::message::{Answer, Request};
use crate::peer::payload::Accusation;

/// Answers that come later than this are not waited for.
pub(super) const ROUND_MAX: Duration = Duration::from_millis(300);
/// A replica that does not say in this time where its log ends has nothing to say: its disk may hang.
pub(super) const READ_TIMEOUT: Duration = Duration::from_millis(50);

/// A group that the suspect led, as this node's replica knows it.
pub(crate) struct Led {
    pub(crate) group: Group,
    pub(crate) epoch: Epoch,
    pub(crate) status: Status,
}

impl Leadership {
    /// Groups that the node leads as far as this node's replicas know, and in which they vote.
    pub(crate) fn led_by(&self, suspect: NodeId) -> Vec<Led> {
        let led = self.groups().filter_map(|group| {
            let status = group.status();
            let led = status.leader.is_some_and(|leader| leader.node == suspect);
            let votes = status.voters.iter().any(|voter| voter.replica == group.replica());
            (led && votes && status.role != Role::Leader).then(|| Led { epoch: status.epoch, group, status })
        });
        led.collect()
    }

    /// What this node's replicas say.
    pub(crate) async fn testify(&self, accusation: &Accusation) -> Vec<(GroupId, VoterReport)> {
        let opinion = self.pings.opinion(accusation.suspect);
        let fit = self.pings.is_well(self.me);
        let groups = accusation.groups.iter().filter_map(|id| self.group(*id));
        let said = groups.map(|group| async move {
            let last = timeout(READ_TIMEOUT, group.last_position()).await.ok()?.ok()?;
            let status = group.status();
            let (replica, epoch) = (group.replica(), status.epoch);
            Some((group.id(), VoterReport { replica, opinion, epoch, last, fit, throttled: false }))
        });
        join_all(said).await.into_iter().flatten().collect()
    }

    /// Asks all other voters of these groups at once, and this node itself. Ends when all have answered, or time
    /// is up.
    pub(crate) async fn hear_voters(
        &self,
        Suspicion { node: suspect, cause, .. }: Suspicion,
        led: &[Led],
    ) -> BTreeMap<GroupId, BTreeMap<NodeId, VoterReport>> {
        let me = self.me;
        let groups: Vec<GroupId> = led.iter().map(|led| led.group.id()).collect();
        let voters = led.iter().flat_map(|led| &led.status.voters).map(|voter| voter.node);
        let witnesses: BTreeSet<NodeId> = voters.filter(|node| *node != me && *node != suspect).collect();
        let accusation = Accusation { suspect, groups };
        let mut heard: BTreeMap<GroupId, BTreeMap<NodeId, VoterReport>> = BTreeMap::new();
        let mut take = |node: NodeId, said: Vec<(GroupId, VoterReport)>| {
            let throttled = self.pings.is_throttled(node);
            for (group, report) in said {
                // Nothing is gained if one throttled node takes over from another one.
                let fit = report.fit && !(throttled && cause == Cause::Throttled);
                heard.entry(group).or_default().insert(node, VoterReport { fit, throttled, ..report });
            }
        };
        let request = Request::Accuse(accusation.clone()).encode();
        let mut answers: FuturesUnordered<_> = witnesses
            .into_iter()
            .map(|node| {
                let request = request.clone();
                async move { (node, self.consensus.ask(node, request, ROUND_MAX).await) }
            })
            .collect();
        take(me, self.testify(&accusation).await);
        while let Some((node, answer)) = answers.next().await {
            match answer.map(|bytes| Answer::decode(&bytes)) {
                Ok(Ok(Answer::VoterReports(said))) => take(node, said),
                Ok(Ok(other)) => tracing::debug!(%node, ?other, "unexpected answer to an accusation"),
                Ok(Err(error)) => tracing::warn!(%node, %error, "the answer to an accusation is unreadable"),
                Err(error) => tracing::debug!(%node, %error, "an accusation was not answered"),
            }
        }
        heard
    }
}
