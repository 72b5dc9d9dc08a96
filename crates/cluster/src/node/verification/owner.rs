//! The owner's part: it verifies the shards that are due, one at a time, and has damaged replicas replaced.

use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use roomkeeper_consensus::Member;
use roomkeeper_net::shared_tick;
use roomkeeper_room::Table;
use roomkeeper_types::{LogPosition, NodeId, ShardId};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::Stored;
use super::record::{Damage, Findings, Record, Verdict, next_turn};
use super::replica::{PAUSE_FACTOR, PAUSE_MAX, STEP_BYTES};
use crate::node::{Node, Shared};
use crate::peer::message::{Answer, Request};
use crate::peer::verification::{Digest, HashRequest, Hashed};
use crate::shard::local::LocalShard;
use crate::shard::ownership::Ownership;

/// Between two checks whether a shard is due.
pub(super) const TICK: Duration = Duration::from_secs(1);
/// A node schedules the shards that have no record only after this time, so a new cluster first does its other work.
pub(super) const SCHEDULE_AFTER: Duration = Duration::from_secs(600);
/// After this time a pass saves its progress, and the node's other shards get their turn.
pub(super) const SLICE: Duration = Duration::from_secs(60);
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(5);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// Progress is saved only within these tables. They hold most bytes, and their keys name no user or room, which an erasure would
/// have to remove from meta.
const RESUMABLE: [Table; 4] = [Table::Message, Table::Id, Table::Tree, Table::Piece];

struct Verifier {
    node: Node,
    started: Instant,
    next_step: Instant,
}

/// Runs until the node stops.
pub(crate) async fn verify_replicas(shared: Arc<Shared>) {
    shared.await_served_meta().await;
    let mut verifier = Verifier { node: Node { shared }, started: Instant::now(), next_step: Instant::now() };
    loop {
        shared_tick(TICK).await;
        let mut has_failed = false;
        for ownership in verifier.node.shared.table.held() {
            verifier.node.shared.hand_over_if_differing(ownership.shard()).await;
            if let Err(why) = verifier.visit(&ownership).await {
                tracing::debug!(shard = %ownership.shard(), why, "the verification waits");
                has_failed = true;
            }
        }
        if has_failed {
            sleep(RETRY_PAUSE).await;
        }
    }
}

impl Verifier {
    /// Does one slice of the shard's pass, if that is due. An operator's request meanwhile replaces the record, and voids the slice.
    async fn visit(&mut self, ownership: &Ownership) -> Result<(), String> {
        let shard = ownership.shard();
        let now = self.node.clock().now();
        // In this order, because a request changes the nodes' records first.
        let Stored { bytes, record: before } = self.node.shared.stored_verification(shard);
        let Some(in_files) = self.node.shared.file_damage_of(shard) else { return Ok(()) };
        let is_member =
            |replica| self.node.shared.meta.state().shard(shard).is_some_and(|it| it.has(replica));
        let record = match before.clone() {
            Some(mut record) if record.is_due(now, is_member) || record.lacks_any(&in_files) => {
                record.obstacle = self.advance(ownership, &mut record, in_files).await.err();
                record
            }
            None if self.started.elapsed() >= SCHEDULE_AFTER => {
                Record::new(self.node.identity().cluster, next_turn(shard, self.node.shards(), now))
            }
            Some(_) | None => return Ok(()),
        };
        if before.as_ref() != Some(&record) {
            self.node.save_verification(shard, bytes, &record).await.map_err(|error| error.to_string())?;
        }
        record.obstacle.map_or(Ok(()), Err)
    }

    async fn advance(
        &mut self,
        ownership: &Ownership,
        record: &mut Record,
        in_files: Vec<Damage>,
    ) -> Result<(), String> {
        // Operators soon see that an obstacle is gone.
        let slice_end = Instant::now() + if record.obstacle.is_some() { Duration::ZERO } else { SLICE };
        let mut from = record.from.clone();
        let mut findings = record.findings.clone();
        in_files.into_iter().for_each(|damage| findings.add_damage(damage));
        loop {
            let step = self.step(ownership, &from).await?;
            let differing = findings.differing.len();
            let next = findings.add(&step.answers);
            if findings.differing.len() > differing {
                let shard = ownership.shard();
                let from_table = from.first();
                tracing::error!(%shard, at = %step.barrier, from_table, "the replicas' rows differ");
            }
            let Some(next) = next else {
                return self.finish(ownership.shard(), record, findings, &step).await;
            };
            from = next;
            if RESUMABLE.iter().any(|table| from.first() == Some(&table.byte())) {
                record.from.clone_from(&from);
                record.findings.clone_from(&findings);
                if Instant::now() >= slice_end {
                    return Ok(());
                }
            }
        }
    }

    /// Has every replica hash its rows from a key on. Fails unless all answer.
    async fn step(&mut self, ownership: &Ownership, from: &[u8]) -> Result<Step, String> {
        sleep_until(self.next_step).await;
        let shared = &self.node.shared;
        let shard = ownership.shard();
        let local =
            shared.shards.get(shard).filter(|_| ownership.is_current()).ok_or("its owner is changing")?;
        let status = local.group.status();
        let members = [&status.voters[..], &status.learners].concat();
        if let Some(silent) = members.iter().find(|member| !shared.pings.is_alive(member.node)) {
            return Err(format!("{} does not answer", silent.node));
        }
        if status.joint || shared.meta.state().shard(shard).is_none_or(|record| record.plan.is_some()) {
            return Err("its replicas are moving".to_owned());
        }
        if shared.space.is_full() {
            return Err("its owner's disk is full".to_owned());
        }

        let proposed = Instant::now();
        let barrier = timeout(shared.tuning.answer_timeout, commit_barrier(ownership, &local)).await;
        let barrier = barrier.map_err(|_| "its log does not advance")??;
        let commit_time = proposed.elapsed();
        let hash = |member: &Member| {
            let request = HashRequest { shard, replica: member.replica, barrier, from: from.to_vec() };
            shared.hash_at(member.node, request)
        };
        let hashed = try_join_all(members.iter().map(hash)).await?;

        let is_full = |it: &Hashed| it.digest.as_ref().is_ok_and(|digest| digest.bytes >= STEP_BYTES);
        let for_log = if hashed.iter().any(is_full) { commit_time * PAUSE_FACTOR } else { Duration::ZERO };
        let pause = hashed.iter().map(|it| it.pause).fold(for_log, Duration::max);
        self.next_step = Instant::now() + pause.min(PAUSE_MAX);
        let answers = members.into_iter().zip(hashed.into_iter().map(|it| it.digest)).collect();
        Ok(Step { barrier, voters: status.voters, answers })
    }

    /// Damage is replaced only now, when the other replicas are known to be intact, and have just answered the `last` step.
    async fn finish(
        &self,
        shard: ShardId,
        record: &mut Record,
        mut findings: Findings,
        last: &Step,
    ) -> Result<(), String> {
        let shared = &self.node.shared;
        findings.damaged.retain(|damage| last.answers.iter().any(|(member, _)| *member == damage.member));
        let is_replaced = findings.allows_replacing(&last.voters);
        if is_replaced {
            shared.replace_damaged(shard, &findings, &last.voters).await?;
        }
        let finished = self.node.clock().now();
        let verdict = Verdict { pass: record.pass, finished, findings, is_replaced };
        match verdict.describe() {
            Some(problem) => tracing::error!(%shard, problem, "replicas have failed their verification"),
            None => tracing::info!(%shard, bytes = verdict.findings.bytes, "replicas verified"),
        }
        record.last = Some(verdict);
        record.begin_pass(next_turn(shard, self.node.shards(), finished));
        Ok(())
    }
}

/// The answers of all replicas to one step.
struct Step {
    barrier: LogPosition,
    voters: Vec<Member>,
    answers: Vec<(Member, Result<Digest, String>)>,
}

/// Takes the batcher's turn, because a hand-over relies on the log standing still.
async fn commit_barrier(ownership: &Ownership, local: &LocalShard) -> Result<LogPosition, String> {
    let _turn = ownership.quiet().await;
    local.group.propose_barrier(ownership.epoch()).await.map_err(|_| "its owner is changing".to_owned())
}

impl Shared {
    async fn hash_at(&self, node: NodeId, request: HashRequest) -> Result<Hashed, String> {
        if node == self.identity.node {
            return self.hash_rows(request).await.map_err(|why| format!("{node}: {why}"));
        }
        match self.ask_replica(node, Request::HashRows(request)).await? {
            Answer::Hashed(hashed) => Ok(hashed),
            _ => Err(format!("{node} sent an unexpected answer")),
        }
    }

    /// Clients read an owner's rows, and backups and new replicas copy them. Without a majority, every replica differs, and the owner stays.
    async fn hand_over_if_differing(&self, shard: ShardId) {
        let differing = self.differing_replicas(shard);
        let own =
            self.shards.get(shard).filter(|own| differing.iter().any(|it| it.replica == own.group.replica()));
        let Some(own) = own else { return };
        for heir in own.group.status().voters.iter().filter(|voter| !differing.contains(voter)) {
            match self.leadership.hand_over(shard, heir.node, "the owner's rows differ").await {
                Ok(()) => return,
                Err(error) => tracing::debug!(%shard, %error, "an owner whose rows differ stays for now"),
            }
        }
    }

    async fn replace_damaged(
        &self,
        shard: ShardId,
        findings: &Findings,
        voters: &[Member],
    ) -> Result<(), String> {
        for damage in &findings.damaged {
            let Member { replica, node } = damage.member;
            let reason = damage.reason.clone();
            if node != self.identity.node {
                match self.ask_replica(node, Request::ReportDamage { shard, replica, reason }).await? {
                    Answer::Done => continue,
                    _ => return Err(format!("{node} sent an unexpected answer")),
                }
            }
            if let Some(heir) = voters.iter().find(|voter| !findings.is_damaged(**voter))
                && let Err(error) =
                    self.leadership.hand_over(shard, heir.node, "the owner's replica is damaged").await
            {
                tracing::warn!(%shard, %error, "a damaged owner leaves without a hand-over");
            }
            self.report_damage(shard, replica, reason).await?;
        }
        Ok(())
    }

    async fn ask_replica(&self, node: NodeId, request: Request) -> Result<Answer, String> {
        let asked = self.consensus.ask_bulk(node, request.encode(), ANSWER_TIMEOUT).await;
        let answer = asked.map_err(|error| format!("{node} does not answer: {error}"))?;
        match Answer::decode(&answer).map_err(|error| format!("{node}: {error}"))? {
            Answer::Later(why) => Err(format!("{node}: {why}")),
            answer => Ok(answer),
        }
    }
}
