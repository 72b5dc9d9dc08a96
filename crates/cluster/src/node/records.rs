//! Cluster-wide records, and each node's progress with the work that they describe.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use parking_lot::Mutex;
use roomkeeper_meta::{MetaCommand, MetaReply, RecordRefusal, RecordTable, Records, Refusal, SetRecord};
use roomkeeper_types::NodeId;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::error::OperateError;
use crate::meta::MetaError;
use crate::node::{Node, Shared};
use crate::peer::message::{Answer, Request};
use crate::peer::records::LeaderRecords;
use crate::shard::meta_view::DeletionReporters;

/// Longest wait for meta's leader.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Longest wait until this node has applied a change, and for another node's progress.
const SPREAD: Duration = Duration::from_secs(2);
/// Between two looks at whether this node's copy of meta has caught up.
const BEHIND_PAUSE: Duration = Duration::from_millis(20);

type Describe = Arc<dyn Fn() -> Bytes + Send + Sync>;

/// The functions of [`Node::serve_progress`].
#[derive(Default)]
pub(crate) struct Progress(Mutex<BTreeMap<RecordTable, Describe>>);

impl Progress {
    pub(crate) fn of(&self, table: RecordTable) -> Result<Bytes, String> {
        let describe = self.0.lock().get(&table).cloned();
        describe.map(|describe| describe()).ok_or_else(|| "the node is starting".to_owned())
    }
}

/// Follows the records of some tables.
pub struct RecordWatch {
    all: watch::Receiver<Arc<Records>>,
    tables: &'static [RecordTable],
    taken: Option<Arc<Records>>,
}

impl RecordWatch {
    /// The records of the tables, at the first call and whenever they have changed since the last one.
    pub fn take_change(&mut self) -> Option<Arc<Records>> {
        let all = self.all.borrow_and_update().clone();
        let watched = all.iter().filter(|((table, _), _)| self.tables.contains(table));
        if self.taken.as_ref().is_some_and(|taken| taken.iter().eq(watched.clone())) {
            return None;
        }
        self.taken = Some(Arc::new(watched.map(|(id, record)| (id.clone(), record.clone())).collect()));
        self.taken.clone()
    }

    /// Waits for [`RecordWatch::take_change`]. `None`: the node is gone. Cancel-safe.
    pub async fn next_change(&mut self) -> Option<Arc<Records>> {
        loop {
            match self.take_change() {
                Some(records) => return Some(records),
                None => self.all.changed().await.ok()?,
            }
        }
    }
}

impl Shared {
    /// See [`Node::members`].
    pub(crate) fn members(&self) -> Option<Vec<NodeId>> {
        let state = self.meta.state();
        state.nodes.contains_key(&self.identity.node).then(|| state.nodes.keys().copied().collect())
    }

    /// Shows the leader's records until this node has applied as much of meta's log.
    pub(crate) fn adopt_records(&self, leader: LeaderRecords) {
        let applied = leader.applied;
        if self.meta.applied() < applied {
            let published = self.published.clone();
            let own = Records::clone(&published.records.borrow());
            published.override_records(Some(leader.update(own)));
            let meta = self.meta.clone();
            self.tasks.spawn_loop(async move {
                while meta.applied() < applied {
                    sleep(BEHIND_PAUSE).await;
                }
                published.override_records(None);
            });
        }
        self.has_heard_leader.send_replace(true);
    }
}

impl Node {
    /// The records as far as this node knows them, and each change. Values may hold secrets: never log them.
    #[must_use]
    pub fn records(&self) -> watch::Receiver<Arc<Records>> {
        self.shared.published.records.subscribe()
    }

    /// Follows these tables of them.
    #[must_use]
    pub fn watch_records(&self, tables: &'static [RecordTable]) -> RecordWatch {
        RecordWatch { all: self.records(), tables, taken: None }
    }

    /// Waits until the records, except erasures and verifications, include the changes from before this node's start. No shard opens earlier.
    pub async fn wait_for_records(&self) {
        // `self` holds the sender, so the wait cannot fail.
        drop(self.shared.has_heard_leader.subscribe().wait_for(|has_heard| *has_heard).await);
    }

    /// Waits until [`Node::records`] includes every change that had finished before the call, on whichever node. Call it before
    /// an operator's change reads them. A node that lags for ten seconds goes on, because [`Node::set_record`] refuses old values.
    ///
    /// # Errors
    /// [`OperateError::Unavailable`]: meta has no leader.
    pub async fn catch_up_records(&self) -> Result<(), OperateError> {
        let meta = &self.shared.meta;
        let deadline = Instant::now() + TIMEOUT;
        let fresh = meta.fresh_with_records(deadline).await;
        let (_, leader) = fresh.map_err(|error| OperateError::Unavailable(error.to_string()))?;
        while meta.applied() < leader.applied && Instant::now() < deadline {
            sleep(BEHIND_PAUSE).await;
        }
        Ok(())
    }

    /// Sets a record to `value` if it has the `expected` value; `None` means absent. Returns whether it has `value` now, so a
    /// repetition succeeds too. Waits up to two seconds for [`Node::records`] to show the outcome.
    ///
    /// # Errors
    /// [`OperateError`]: the upgrade to the table's format is not finished, or a limit is exceeded.
    pub async fn set_record(
        &self,
        table: RecordTable,
        key: String,
        expected: Option<Bytes>,
        value: Option<Bytes>,
    ) -> Result<bool, OperateError> {
        let (meta, deadline) = (&self.shared.meta, Instant::now() + TIMEOUT);
        let unavailable = |error: MetaError| OperateError::Unavailable(error.to_string());
        let since = table.since();
        if meta.state().format() < since && meta.fresh(deadline).await.map_err(unavailable)?.format() < since
        {
            let why = format!(
                "{table} need format {since}: upgrade every node, then run `roomkeeper upgrade finish`"
            );
            return Err(OperateError::Refused(why));
        }
        let id = (table, key.clone());
        let order = SetRecord { table, key, expected: expected.clone(), value: value.clone() };
        order.check_size().map_err(|refusal| OperateError::Refused(refusal.to_string()))?;
        let is_set =
            match meta.propose(&MetaCommand::SetRecord(order), deadline).await.map_err(unavailable)? {
                MetaReply::Done => true,
                MetaReply::Refused(Refusal::Record(RecordRefusal::OtherValue)) => false,
                MetaReply::Refused(refusal) => return Err(OperateError::Refused(refusal.to_string())),
                reply => {
                    return Err(OperateError::Unavailable(format!("unexpected reply from meta: {reply:?}")));
                }
            };
        let is_shown = |records: &Arc<Records>| {
            let present = records.get(&id);
            present == value.as_ref() || present != expected.as_ref()
        };
        // The outcome stands even if this node lags.
        let _ = timeout(SPREAD, self.records().wait_for(is_shown)).await;
        Ok(is_set)
    }

    /// From now on, a deleted room leaves a [`DeletedRoom`](roomkeeper_room::DeletedRoom) for each cursor that `reporters` returns.
    pub fn report_deletions_to(&self, reporters: DeletionReporters) {
        self.shared.meta_view.reporters.get_or_init(|| reporters);
    }

    /// Answers [`Node::progress_of_all`] for a table with `describe`, which must be quick and must not hold the node.
    pub fn serve_progress(&self, table: RecordTable, describe: impl Fn() -> Bytes + Send + Sync + 'static) {
        self.shared.progress.0.lock().insert(table, Arc::new(describe));
    }

    /// All nodes, in order. `None` until this node's copy of meta lists the node itself: it may lack others too, although
    /// [`Node::records`] already shows the leader's records.
    #[must_use]
    pub fn members(&self) -> Option<Vec<NodeId>> {
        self.shared.members()
    }

    /// Asks every node for its progress with a table's records, for two seconds at most.
    pub async fn progress_of_all(&self, table: RecordTable) -> Vec<(NodeId, Result<Bytes, String>)> {
        let Some(nodes) = self.members() else {
            return vec![(self.identity().node, Err("it does not know the other nodes yet".to_owned()))];
        };
        join_all(nodes.into_iter().map(|node| async move { (node, self.progress_of(node, table).await) }))
            .await
    }

    /// Asks one node for its progress with a table's records.
    ///
    /// # Errors
    /// Why it did not answer.
    pub async fn progress_of(&self, node: NodeId, table: RecordTable) -> Result<Bytes, String> {
        if node == self.identity().node {
            return self.shared.progress.of(table);
        }
        let asked = self.shared.consensus.ask(node, Request::Progress(table).encode(), SPREAD).await;
        match Answer::decode(&asked.map_err(|error| error.to_string())?).map_err(|error| error.to_string())? {
            Answer::Events(progress) => Ok(progress),
            Answer::Later(why) => Err(why),
            _ => Err("it sent an unexpected answer".to_owned()),
        }
    }
}
