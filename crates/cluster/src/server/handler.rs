//! Answers other nodes.

use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_consensus::PeerHandler;
use roomkeeper_meta::{CertificateOrder, MetaCommand, MetaReply, MetaState, Refusal};
use roomkeeper_planner::Report;
use roomkeeper_telemetry::{Event, EventKind};
use roomkeeper_types::{MessageId, NodeId, ReplicaId};
use serde::Serialize;

use crate::membership::addresses::unreached;
use crate::membership::url_check::{URL_TIMEOUT, visit};
use crate::meta::MetaError;
use crate::node::Shared;
use crate::node::backups::BackupHandler;
use crate::node::fences::Fenced;
use crate::peer::message::{Answer, Fact, JoinRequest, Request};
use crate::peer::records::LeaderRecords;

/// What consensus asks of the node above it. Made before the node, which it does not keep alive.
#[derive(Default)]
pub(crate) struct Handler {
    node: OnceLock<Weak<Shared>>,
}

impl Handler {
    /// Once, when the node was made.
    pub(crate) fn attach(&self, node: &Arc<Shared>) {
        if self.node.set(Arc::downgrade(node)).is_err() {
            tracing::error!("the peer handler was attached twice");
        }
    }

    fn node(&self) -> Option<Arc<Shared>> {
        self.node.get()?.upgrade()
    }
}

impl PeerHandler for Handler {
    fn handle(&self, from: Option<NodeId>, body: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let node = self.node();
        Box::pin(async move {
            let Some(node) = node else {
                return Ok(Answer::Later("the node is starting or stopping".to_owned()).encode());
            };
            let request = Request::decode(&body).map_err(|error| format!("unreadable message: {error}"))?;
            match from {
                Some(from) => node.answer_member(from, request).await,
                None => node.answer_anybody(request).await,
            }
            .map(|answer| answer.encode())
        })
    }

    fn address(&self, node: NodeId) -> Option<String> {
        let shared = self.node()?;
        // What meta says of this node may be of its last start, or of a copy.
        if node == shared.identity.node {
            Some(shared.contacts.spec.peer.clone())
        } else {
            shared.contacts.address(node)
        }
    }

    fn farewell(&self) -> Bytes {
        Answer::Removed.encode()
    }

    fn is_upgrade_finished(&self) -> bool {
        self.node().is_some_and(|node| node.meta.state().is_upgrade_finished())
    }

    fn has_room(&self) -> bool {
        self.node().is_none_or(|node| !node.space.is_starved())
    }
}

impl Shared {
    async fn answer_anybody(&self, request: Request) -> Result<Answer, String> {
        match request {
            Request::WhoAreYou => Ok(self.me()),
            Request::Join(join) => self.let_in(join).await,
            Request::Introduce { cluster, node, address } => {
                self.contacts.welcome(cluster, node, &address).await
            }
            Request::AreYou(nonce) if self.nonce == Some(nonce) => Ok(Answer::Done),
            Request::AreYou(_) => Ok(self.me()),
            Request::AmIIn { node, meta } => Ok(self.membership(node, meta)),
            Request::Visit(url) => Ok(Answer::Visited(visit(&url, &self.contacts.roots, URL_TIMEOUT).await)),
            Request::Heard => {
                Ok(Answer::Heard { nodes: self.heard_nodes(), leader: self.contacts.meta_leader() })
            }
            Request::Version => Ok(Answer::Version(self.version())),
            _ => Err("only members may ask this".to_owned()),
        }
    }

    async fn answer_member(&self, from: NodeId, request: Request) -> Result<Answer, String> {
        if self.meta.state().was_removed(from) {
            return Ok(Answer::Removed);
        }
        if let Request::Introduce { address, .. } = &request
            && self.contacts.is_connected_to(from, address).await
        {
            return Ok(Answer::Peers(self.contacts.peers()));
        }
        match request {
            Request::WhoAreYou
            | Request::Join(_)
            | Request::AmIIn { .. }
            | Request::AreYou(_)
            | Request::Introduce { .. }
            | Request::Unused
            | Request::Version
            | Request::Visit(_)
            | Request::Heard
            | Request::Reads
            | Request::ReadsSecrets
            | Request::ReadsRevocations
            | Request::ReadsCertificates => self.answer_anybody(request).await,
            Request::Operate(operation) => {
                let operated = self.operate_here(operation).await;
                Ok(operated.map_or_else(|error| self.no_reply(error), |refused| Answer::Operated { refused }))
            }
            Request::Settings | Request::Report => Ok(self.describe(&request).await),
            Request::Announce(facts) => {
                self.learn(&facts);
                Ok(Answer::Facts(Vec::new()))
            }
            Request::Digest(facts) => {
                self.learn(&facts);
                Ok(Answer::Facts(self.table.better_than(&facts)))
            }
            Request::Propose(command) => {
                may_propose(from, &command, &self.meta.state())?;
                if let Ok(MetaCommand::UpdateNode { node, spec }) = MetaCommand::decode(&command)
                    && self.contacts.address(node).as_ref() != Some(&spec.peer)
                    && let Err(why) = self.contacts.find(node, &spec.peer).await
                {
                    return Ok(Answer::Later(unreached(self.identity.node, node, &spec.peer, why)));
                }
                let reply = self.meta.propose_here(command).await;
                Ok(reply.map_or_else(|error| self.no_reply(error), |reply| Answer::Reply(reply.encode())))
            }
            Request::Accuse(accusation) => {
                self.leadership.failover.nudge(accusation.suspect);
                Ok(Answer::VoterReports(self.leadership.testify(&accusation).await))
            }
            Request::TakeOver { group, replica, epoch } => {
                Ok(self.leadership.take_over_for(from, (group, replica, epoch)).await)
            }
            Request::Standings(groups) => Ok(Answer::Standings(self.leadership.standings(&groups).await)),
            Request::Campaign { group, replica, epoch } => {
                self.leadership.campaign(group, replica, epoch).await;
                Ok(Answer::Done)
            }
            Request::Positions(positions) => {
                self.quarantine.memory.remember(&positions);
                Ok(Answer::Done)
            }
            Request::Load(report) => {
                match Report::decode(&report) {
                    Ok(report) => self.loads.learn(from, report),
                    Err(error) => {
                        tracing::debug!(%from, %error, "a node's load report is unreadable")
                    }
                }
                Ok(Answer::Done)
            }
            Request::Locate(inquiry) => Ok(self.answer_inquiry(&inquiry).await),
            Request::Copies(replicas) => Ok(Answer::Copies(self.find_copies(&replicas).await)),
            Request::Events { after } => tell(&self.events.after(after)),
            Request::AppLines { app, after } => tell(&self.app_log.after(app.as_ref(), after)),
            Request::ChangeApp(order) => {
                let reply = self.meta.propose_here(MetaCommand::App(order).encode()).await;
                Ok(reply.map_or_else(|error| self.no_reply(error), |reply| Answer::Reply(reply.encode())))
            }
            Request::FenceApp { app, at, shards } => {
                Ok(Answer::Fenced(self.fence_owned(Fenced::App(&app), at, &shards).await))
            }
            Request::FenceReadOnly { at, shards } => {
                Ok(Answer::Fenced(self.fence_owned(Fenced::ReadOnly, at, &shards).await))
            }
            Request::Folders { shard, prefix, from } => {
                let page = self.read_folders(shard, prefix, from).await;
                Ok(page.map_or_else(Answer::Later, |page| Answer::Folders {
                    names: page.names,
                    next: page.next,
                }))
            }
            Request::AwaitApp { app, version } => match self.apps.wait_for(&app, version).await {
                true => Ok(Answer::Done),
                false => Ok(Answer::Later(format!("{app} {version} has not arrived"))),
            },
            Request::Revoked(revocations) => {
                self.published.learn_revocations(revocations);
                Ok(Answer::Done)
            }
            Request::RevokedSince(version) => {
                let known = self.published.revocations.borrow().clone();
                Ok(if known.version() > version { Answer::Revoked(known) } else { Answer::Done })
            }
            Request::Certify(order) => {
                may_certify(from, &order)?;
                let reply = self.meta.propose_here(MetaCommand::Certify(order).encode()).await;
                Ok(reply.map_or_else(|error| self.no_reply(error), |reply| Answer::Reply(reply.encode())))
            }
            Request::Recall { meta, replicas } => {
                Ok(Answer::Recalled(self.quarantine.recall(meta, &replicas)))
            }
            Request::Members(replicas) => Ok(Answer::Members(self.quarantine.members_of(&replicas))),
            Request::Backup(request) => Ok(delegate(self.backups.handler.get(), request).await),
            Request::UserExport(request) => Ok(delegate(self.backups.user_exports.get(), request).await),
            Request::Trash(request) => Ok(delegate(self.backups.trash.get(), request).await),
            Request::Usage(question) => Ok(delegate(self.backups.usage.get(), question).await),
            Request::Stream { id, cancels } => Ok(match self.streams.find(MessageId(id), cancels) {
                true => Answer::Done,
                false => Answer::Later("the stream is not open here".to_owned()),
            }),
            Request::LargestRooms { from, limit } => {
                Ok(self.read_sizes(from, limit).await.map_or_else(Answer::Later, Answer::LargestRooms))
            }
            Request::HashRows(request) => {
                Ok(self.hash_rows(request).await.map_or_else(Answer::Later, Answer::Hashed))
            }
            Request::ReportDamage { shard, replica, reason } => Ok(self
                .report_damage(shard, replica, reason)
                .await
                .map_or_else(Answer::Later, |()| Answer::Done)),
            Request::Progress(table) => {
                Ok(self.progress.of(table).map_or_else(Answer::Later, Answer::Events))
            }
            Request::FreshState => {
                let state = self.meta.fresh_here().await;
                Ok(state.map_or_else(|error| self.no_reply(error), |state| self.fresh_answer(&state)))
            }
        }
    }

    fn fresh_answer(&self, state: &MetaState) -> Answer {
        let records = self.published.records.borrow().clone();
        Answer::StateAndRecords {
            state: state.encode(),
            records: LeaderRecords::new(&records, self.meta.applied()),
        }
    }

    fn membership(&self, node: NodeId, meta: ReplicaId) -> Answer {
        let state = self.meta.state();
        match state.nodes.get(&node) {
            _ if state.was_removed(node) => Answer::Removed,
            Some(record) if record.meta_replica > meta => {
                Answer::Renewed { meta: record.meta_replica, peers: self.contacts.peers() }
            }
            _ => Answer::Done,
        }
    }

    async fn let_in(&self, join: JoinRequest) -> Result<Answer, String> {
        let JoinRequest { nonce, format, node } = join;
        let peer = node.peer.clone();
        if let Some(elsewhere) = self.other_leader() {
            return Ok(elsewhere);
        }
        if let Err(why) = self.contacts.dial_back(&peer, nonce).await {
            return Ok(Answer::Later(why));
        }
        if let Err(why) = self.contacts.is_reached_by(&peer).await {
            return Ok(Answer::Later(why));
        }
        let known = self.meta.state().node_with(nonce);
        if let Some(node) = known.filter(|node| self.consensus.incarnations().is_connected(*node)) {
            return Err(format!(
                "{node} joined with a copy of this data directory and is running: start with an empty one"
            ));
        }
        match self.meta.propose_here(MetaCommand::Join { nonce, format, node }.encode()).await {
            Ok(MetaReply::Joined(joined)) => {
                if known.is_none() {
                    let event = Event::new(EventKind::Membership, format!("joined the cluster at {peer}"));
                    self.events.record(Event { to: Some(joined.node), ..event });
                }
                Ok(Answer::Granted { joined, peers: self.contacts.peers() })
            }
            // The node offers its newest format first.
            Ok(MetaReply::Refused(refusal @ Refusal::Format { cluster, .. })) if cluster < format => {
                Ok(Answer::Refused(refusal))
            }
            Ok(MetaReply::Refused(refusal)) => {
                tracing::warn!(peer, reason = %refusal, "rejected a node's request to join");
                Ok(Answer::Refused(refusal))
            }
            Ok(MetaReply::Done | MetaReply::Renewed(_) | MetaReply::Deployed(_)) => {
                Err("unexpected reply from meta".to_owned())
            }
            Err(error) => Ok(self.no_reply(error)),
        }
    }

    /// Where to ask instead, unless this node leads meta.
    fn other_leader(&self) -> Option<Answer> {
        let leader = self.meta.leader().filter(|leader| *leader != self.identity.node);
        (!self.meta.leads()).then(|| self.no_reply(MetaError::NotLeader(leader)))
    }

    fn me(&self) -> Answer {
        Answer::Me { cluster: self.identity.cluster, node: self.identity.node }
    }

    fn no_reply(&self, error: MetaError) -> Answer {
        match error {
            MetaError::NotLeader(leader) => {
                Answer::NotLeader { leader, address: leader.and_then(|node| self.contacts.address(node)) }
            }
            MetaError::Unknown(why) => Answer::Later(why),
        }
    }

    /// Takes over what is news.
    pub(crate) fn learn(&self, facts: &[Fact]) {
        for fact in facts {
            self.table.learn(*fact);
        }
    }
}

fn tell(events: &impl Serialize) -> Result<Answer, String> {
    match serde_json::to_vec(events) {
        Ok(events) => Ok(Answer::Events(events.into())),
        Err(error) => Err(format!("events cannot be written: {error}")),
    }
}

/// Nodes speak for their own certificates only.
fn may_certify(from: NodeId, order: &CertificateOrder) -> Result<(), String> {
    match order {
        CertificateOrder::Show { node, .. } if *node != from => Err(format!("{from} may not propose this")),
        CertificateOrder::Show { .. } | CertificateOrder::Redeem { .. } => Ok(()),
    }
}

async fn delegate(handler: Option<&Weak<dyn BackupHandler>>, request: Bytes) -> Answer {
    match handler.and_then(Weak::upgrade) {
        Some(handler) => Answer::Backup(handler.answer(request).await),
        None => Answer::Later("the node is starting or stopping".to_owned()),
    }
}

/// Members propose only records, and what follows from their own part; the rest is the meta leader's to decide.
fn may_propose(from: NodeId, command: &[u8], state: &MetaState) -> Result<(), String> {
    match MetaCommand::decode(command) {
        Ok(MetaCommand::UpdateNode { node, .. }) if node == from => Ok(()),
        Ok(MetaCommand::Born { .. } | MetaCommand::Finish { .. } | MetaCommand::Recovered { .. }) => Ok(()),
        Ok(MetaCommand::SetRecord(_)) => Ok(()),
        Ok(MetaCommand::Renew { replica }) if state.node_of(replica).is_none_or(|node| node == from) => {
            Ok(())
        }
        Ok(_) => Err(format!("{from} may not propose this")),
        Err(error) => Err(format!("unreadable command: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::{ClusterId, ShardCount};

    use super::*;
    use roomkeeper_meta::NodeSpec;

    #[test]
    fn forwarded_command_of_another_node_is_refused() {
        let spec = NodeSpec {
            peer: "a:1".into(),
            client_url: "http://a:2".into(),
            admin: None,
            zone: None,
            weight: 1,
        };
        let update = MetaCommand::UpdateNode { node: NodeId(2), spec: spec.clone() }.encode();
        let mut state = MetaState::default();
        let may = |from, command: &[u8], state: &MetaState| may_propose(NodeId(from), command, state).is_ok();
        assert!(may(2, &update, &state));
        assert!(!may(3, &update, &state));
        assert!(may(3, &MetaCommand::Born { replicas: vec![ReplicaId(5)] }.encode(), &state));
        assert!(!may(2, &MetaCommand::Place { table: vec![] }.encode(), &state));
        assert!(!may(2, b"nonsense", &state));

        let founded = MetaCommand::Bootstrap {
            cluster: ClusterId([1; 16]),
            format: roomkeeper_meta::FORMAT,
            shards: ShardCount::DEFAULT,
            relay_key: roomkeeper_meta::RelayKey([9; 32]),
            replicas: 3,
            initial_nodes: 1,
            founder: spec,
        };
        state.apply(founded);
        let renew = MetaCommand::Renew { replica: ReplicaId(1) }.encode();
        assert!(may(1, &renew, &state));
        assert!(!may(2, &renew, &state), "it is another node's");
    }
}
