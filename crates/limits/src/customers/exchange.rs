//! What nodes ask each other about customers. Questions and answers are JSON.
//!
//! A node asks only about accounts that its own commands use, so an idle limit causes no traffic.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_cluster::{BackupHandler, Node};
use roomkeeper_types::{NodeId, ShardId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use super::LocalNode;
use super::account::{Findings, Stored};
use super::rules::AccountId;
use super::{activity, listing, stored};

/// Longest wait for a node's answer, beyond the time that the question itself takes.
const ASK_TIMEOUT: Duration = Duration::from_millis(1_200);
/// The pause between two rounds.
const ROUND_PAUSE: Duration = Duration::from_millis(50);
/// How often idle accounts are forgotten, and the sizes for the metrics are measured.
const MAINTAIN_EVERY: Duration = Duration::from_secs(5);

/// Each node's answer, or why it has none.
pub type Answers<T> = Vec<(NodeId, Result<T, String>)>;

/// The nodes of the cluster.
pub trait Nodes: Send + Sync + 'static {
    /// How many there are.
    fn count(&self) -> usize;

    /// Passes a question to the [`Exchange`] of every node, including this one.
    fn ask_all(&self, question: Bytes, timeout: Duration) -> BoxFuture<'_, Answers<Bytes>>;
}

impl Nodes for Node {
    fn count(&self) -> usize {
        self.node_count()
    }

    fn ask_all(&self, question: Bytes, timeout: Duration) -> BoxFuture<'_, Answers<Bytes>> {
        Box::pin(self.usage_of_all(question, timeout))
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Question {
    /// Answered with a [`Report`].
    Usage(Vec<Asked>),
    /// Answered with the prefixes of the own rooms that are nearest to their limits.
    BusyOwnRooms,
    /// Answered with an [`Activity`](super::Activity), after this time.
    Activity { during: Duration, prefix: String },
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Asked {
    pub(super) account: AccountId,
    pub(super) wants_bytes: bool,
}

impl Asked {
    fn prefix(&self) -> Option<&str> {
        self.account.prefix().filter(|_| self.wants_bytes)
    }
}

/// One node's part of some accounts.
#[derive(Serialize, Deserialize)]
pub(super) struct Report {
    /// The shards that the bytes cover.
    shards: Vec<ShardId>,
    /// In the order of the question.
    accounts: Vec<Figures>,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Figures {
    bytes: Option<u64>,
    demand: f64,
    pub(super) messages_per_second: f64,
    pub(super) refused: u64,
}

/// The reports of all nodes that have answered one question.
pub(super) struct Reports {
    reports: Vec<(NodeId, Report)>,
    shard_count: usize,
    /// One for each node that has not answered, unless the others own all shards.
    pub(super) errors: Vec<String>,
}

impl Reports {
    /// Each node's figures for the account at this place of the question.
    pub(super) fn figures(&self, index: usize) -> impl Iterator<Item = (NodeId, Figures)> {
        self.reports.iter().filter_map(move |(node, report)| Some((*node, *report.accounts.get(index)?)))
    }

    pub(super) fn stored(&self, index: usize) -> Stored {
        let (mut bytes, mut shards) = (0, 0);
        for (_, report) in &self.reports {
            if let Some(part) = report.accounts.get(index).and_then(|figures| figures.bytes) {
                bytes += part;
                shards += report.shards.len();
            }
        }
        Stored { bytes, is_complete: shards == self.shard_count }
    }
}

/// Asks the other nodes about this node's accounts, and answers their questions.
pub struct Exchange {
    pub(super) local: Arc<LocalNode>,
    nodes: Box<dyn Nodes>,
    /// Questions arrive on Raft's runtime, which must not work on them.
    runtime: Handle,
}

impl Exchange {
    /// Nothing is asked before [`Exchange::run`].
    ///
    /// # Panics
    /// Outside a tokio runtime.
    #[must_use]
    pub fn new(local: Arc<LocalNode>, nodes: impl Nodes) -> Arc<Self> {
        Arc::new(Self { local, nodes: Box::new(nodes), runtime: Handle::current() })
    }

    /// Keeps this node's accounts up to date. Never returns.
    pub async fn run(&self) {
        tokio::join!(self.maintain(), self.run_rounds());
    }

    async fn maintain(&self) {
        let customers = &self.local.customers;
        loop {
            customers.ledger.nodes.store(self.nodes.count() as u64, Ordering::Relaxed);
            customers.ledger.sweep(Instant::now());
            customers.sizes.sweep(Instant::now());
            let rules = customers.ledger.rules.load_full();
            let prefixes =
                rules.named().filter_map(|named| named.bytes.prefix().map(str::to_owned)).collect();
            stored::measure(&self.local, prefixes).await;
            sleep(MAINTAIN_EVERY).await;
        }
    }

    async fn run_rounds(&self) {
        let ledger = &self.local.customers.ledger;
        let me = self.local.host.identity().node;
        loop {
            let began = Instant::now();
            let round = ledger.begin_round(began);
            if round.is_empty() {
                ledger.due.notified().await;
                continue;
            }
            let asked = round.iter().map(|(bound, _)| Asked {
                account: bound.account.clone(),
                wants_bytes: bound.limit.bytes.is_some(),
            });
            let reports = self.ask_usage(asked.collect()).await;
            let findings = round.into_iter().enumerate().map(|(index, (bound, unmeasured))| {
                let others = reports.figures(index).filter(|(node, _)| *node != me);
                let demands = others.map(|(_, figures)| figures.demand).collect();
                let stored = bound.limit.bytes.map(|_| reports.stored(index));
                (bound.account, Findings { began, unmeasured, stored, demands })
            });
            ledger.end_round(findings.collect());
            sleep(ROUND_PAUSE).await;
        }
    }

    pub(super) async fn ask_usage(&self, asked: Vec<Asked>) -> Reports {
        let (mut reports, mut errors) = self.ask::<Report>(&Question::Usage(asked), Duration::ZERO).await;
        let mut covered = BTreeSet::new();
        for (_, report) in &mut reports {
            if report.shards.iter().any(|shard| covered.contains(shard)) {
                // A shard has moved between two answers, and must not count twice.
                report.accounts.iter_mut().for_each(|figures| figures.bytes = None);
            } else {
                covered.extend(report.shards.iter().copied());
            }
        }
        let shard_count = self.local.host.shards().get() as usize;
        if covered.len() == shard_count {
            errors.clear();
        }
        Reports { reports, shard_count, errors }
    }

    /// The answers, and an error for each node that has none. `takes` is the time that the question itself takes.
    pub(super) async fn ask<T: DeserializeOwned>(
        &self,
        question: &Question,
        takes: Duration,
    ) -> (Vec<(NodeId, T)>, Vec<String>) {
        let (mut answers, mut errors) = (Vec::new(), Vec::new());
        for (node, answer) in self.nodes.ask_all(encode(question), takes + ASK_TIMEOUT).await {
            let decode = |bytes: Bytes| {
                serde_json::from_slice::<Result<T, String>>(&bytes).map_err(|error| error.to_string())?
            };
            match answer.and_then(decode) {
                Ok(answer) => answers.push((node, answer)),
                Err(why) => errors.push(format!("the rooms of {node} are not counted: {why}")),
            }
        }
        (answers, errors)
    }
}

impl BackupHandler for Exchange {
    fn answer(&self, question: Bytes) -> BoxFuture<'_, Bytes> {
        let answering = self.runtime.spawn(answer(self.local.clone(), question));
        Box::pin(async { answering.await.unwrap_or_else(|error| failure(&error)) })
    }
}

/// Returns an encoded `Result`.
async fn answer(local: Arc<LocalNode>, question: Bytes) -> Bytes {
    match serde_json::from_slice(&question) {
        Ok(Question::Usage(asked)) => encode(&Ok::<_, String>(report(&local, &asked).await)),
        Ok(Question::BusyOwnRooms) => encode(&Ok::<_, String>(listing::busy_own_rooms(&local))),
        Ok(Question::Activity { during, prefix }) => encode(&activity::record(&local, during, prefix).await),
        Err(error) => failure(&error),
    }
}

async fn report(local: &LocalNode, asked: &[Asked]) -> Report {
    let prefixes = asked.iter().filter_map(Asked::prefix).map(str::to_owned).collect();
    let measured = stored::measure(local, prefixes).await;
    let now = Instant::now();
    let figures = |asked: &Asked| {
        let counted = local.customers.ledger.read(&asked.account, |account| Figures {
            bytes: None,
            demand: account.demand(now),
            messages_per_second: account.messages_per_second(now),
            refused: account.refused,
        });
        let bytes = asked.prefix().and_then(|prefix| measured.bytes.get(prefix).copied());
        Figures { bytes, ..counted.unwrap_or_default() }
    };
    Report { accounts: asked.iter().map(figures).collect(), shards: measured.shards }
}

fn encode(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("these types have no maps with structured keys").into()
}

fn failure(error: &dyn std::error::Error) -> Bytes {
    encode(&Err::<(), _>(error.to_string()))
}
