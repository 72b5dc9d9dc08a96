//! Meta's state machine. It stores the state in one row and apps, secrets and revocations in others, and keeps all in memory.

use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_auth::Revocations;
use roomkeeper_consensus::versioned::DecodeError;
use roomkeeper_consensus::{Committed, Machine, Reply, Run};
use roomkeeper_rows::{Rows, RowsError, Write};
use roomkeeper_storage::ReplicaStore;
use roomkeeper_types::{AppVersion, Apps, LogPosition, RemovedApps};
use tokio::sync::watch;

use crate::apps::{AppChange, AppRefusal, Deployments};
use crate::certificates::Certificates;
use crate::command::{MetaCommand, MetaReply, Refusal};
use crate::format::Format;
use crate::proof_keys::{self, ProofKey};
use crate::records::{Records, read_records};
use crate::revocations;
use crate::secrets::{self, SessionSecret};
use crate::state::MetaState;

/// Key of the state's row. Table 0x00 is the consensus adapter's, 0x02 and 0x03 are those of apps, 0x04 of secrets, 0x05 of
/// revocations, 0x06 of certificates, 0x08 of proof keys, 0x09 of records.
pub(crate) const STATE_KEY: &[u8] = &[0x01];

/// An entry that this node cannot carry out. The replica stops: going on would lose what the entry says.
#[derive(Debug, thiserror::Error)]
#[error("meta's entry {at} is unreadable: {source}")]
struct UnreadableEntry {
    at: LogPosition,
    source: DecodeError,
}

/// Meta's state machine.
pub struct MetaMachine {
    state: MetaState,
    apps: Arc<Deployments>,
    secrets: Arc<Vec<SessionSecret>>,
    revocations: Arc<Revocations>,
    proof_keys: Arc<Vec<ProofKey>>,
    certificates: Arc<Certificates>,
    records: Arc<Records>,
    /// Shown to this node when it is in the rows.
    shown: watch::Sender<Arc<MetaState>>,
    published: Arc<Published>,
}

/// The tables that meta keeps beside its state, as far as this node has applied them. Not `Debug`: records hold secrets.
#[derive(Default)]
pub struct Published {
    /// With all versions.
    pub all: watch::Sender<Arc<Deployments>>,
    /// What was removed. An app that moves between this and `latest` is briefly in both, and never in neither.
    pub removed: watch::Sender<Arc<RemovedApps>>,
    /// What runs. Set before `all`.
    pub latest: watch::Sender<Arc<Apps>>,
    /// What the tokens of sessions are sealed with, oldest first. Empty: still with the founder's key.
    pub secrets: watch::Sender<Arc<Vec<SessionSecret>>>,
    /// Which tokens are revoked. Another node may have told it sooner than meta's log.
    pub revocations: watch::Sender<Arc<Revocations>>,
    /// What checkpoints are signed with, oldest first.
    pub proof_keys: watch::Sender<Arc<Vec<ProofKey>>>,
    /// What is known of the nodes' certificates.
    pub certificates: watch::Sender<Arc<Certificates>>,
    /// The records. Those of meta's leader stand in while a node that has just started is behind.
    pub records: watch::Sender<Arc<Records>>,
    /// This node's own records meanwhile. Its lock orders all changes of `records`.
    withheld_records: watch::Sender<Option<Arc<Records>>>,
}

impl Published {
    fn show(&self, apps: Arc<Deployments>) {
        let (latest, removed) = (Arc::new(apps.latest()), Arc::new(apps.removed()));
        self.removed.send_modify(|known| Arc::make_mut(known).extend(RemovedApps::clone(&removed)));
        self.latest.send_replace(latest);
        self.removed.send_replace(removed);
        // Last, because a deploy returns when it is here.
        self.all.send_replace(apps);
    }

    fn show_records(&self, records: Arc<Records>) {
        self.withheld_records.send_modify(|withheld| match withheld {
            Some(own) => *own = records,
            None => drop(self.records.send_replace(records)),
        });
    }

    /// Shows these records instead of the applied ones. `None` ends that.
    pub fn override_records(&self, newer: Option<Records>) {
        self.withheld_records.send_modify(|withheld| {
            let own = withheld.take().unwrap_or_else(|| self.records.borrow().clone());
            *withheld = newer.is_some().then(|| own.clone());
            self.records.send_replace(newer.map_or(own, Arc::new));
        });
    }

    /// The records that this node has applied, also while others stand in for them.
    pub fn applied_records(&self) -> Arc<Records> {
        let withheld = self.withheld_records.borrow();
        withheld.clone().unwrap_or_else(|| self.records.borrow().clone())
    }

    /// Shows a list of revocations, unless a newer one is known.
    pub fn learn_revocations(&self, revocations: Arc<Revocations>) {
        self.revocations.send_if_modified(|known| {
            let is_newer = revocations.version() > known.version();
            if is_newer {
                *known = revocations;
            }
            is_newer
        });
    }
}

impl MetaMachine {
    /// An empty machine that publishes each applied change.
    pub fn new(shown: watch::Sender<Arc<MetaState>>, published: Arc<Published>) -> Self {
        let (state, apps, secrets, revocations, proof_keys, certificates, records) = Default::default();
        Self { state, apps, secrets, revocations, proof_keys, certificates, records, shown, published }
    }
}

impl Machine for MetaMachine {
    fn restore(&mut self, store: &ReplicaStore) -> Result<(), RowsError> {
        self.state = read_state(store)?;
        check_format(&self.state)?;
        self.apps = Arc::new(Deployments::read(store)?);
        self.secrets = Arc::new(secrets::read(store)?);
        self.revocations = Arc::new(revocations::read(store)?);
        self.proof_keys = Arc::new(proof_keys::read(store)?);
        self.certificates = Arc::new(Certificates::read(store)?);
        self.records = Arc::new(read_records(store)?);
        self.shown.send_replace(Arc::new(self.state.clone()));
        self.published.show_records(self.records.clone());
        self.published.certificates.send_replace(self.certificates.clone());
        self.published.secrets.send_replace(self.secrets.clone());
        self.published.learn_revocations(self.revocations.clone());
        self.published.proof_keys.send_replace(self.proof_keys.clone());
        self.published.show(self.apps.clone());
        Ok(())
    }

    fn apply(&mut self, _store: &ReplicaStore, entries: &[Committed]) -> Result<Run, RowsError> {
        let mut replies = Vec::with_capacity(entries.len());
        let (mut changed, apps_before, secrets_before) = (false, self.apps.clone(), self.secrets.clone());
        let revoked_before = self.revocations.version();
        let proof_keys_before = self.proof_keys.clone();
        let certificates_before = self.certificates.clone();
        let mut record_writes = Vec::new();
        for Committed { at, payload } in entries {
            let Some(payload) = payload else {
                replies.push(Reply::None);
                continue;
            };
            let command = match self.state.read_entry(payload) {
                Ok(Ok(command)) => command,
                Ok(Err(refusal)) => {
                    replies.push(Reply::Bytes(MetaReply::Refused(refusal).encode()));
                    continue;
                }
                Err(source) => return Err(RowsError::Io(Box::new(UnreadableEntry { at: *at, source }))),
            };
            let reply = match command {
                // Format 2 has no reserved names, and its nodes refuse this order.
                MetaCommand::App(order)
                    if order.change == AppChange::Restore(AppVersion(0))
                        && self.state.format() == Format::UNMARKED =>
                {
                    MetaReply::Refused(Refusal::App(AppRefusal::UnknownApp(order.app)))
                }
                MetaCommand::App(order) => Arc::make_mut(&mut self.apps).apply(order),
                MetaCommand::RotateSecret(order) => match self.state.founded {
                    Some(founded) => {
                        secrets::rotate(Arc::make_mut(&mut self.secrets), founded.relay_key, order)
                    }
                    None => MetaReply::Refused(Refusal::NotFounded),
                },
                MetaCommand::Revoke(order) => {
                    revocations::change(Arc::make_mut(&mut self.revocations), order, self.state.format())
                }
                MetaCommand::NewProofKey(order) => {
                    proof_keys::add(Arc::make_mut(&mut self.proof_keys), order);
                    MetaReply::Done
                }
                MetaCommand::Certify(order) => {
                    Arc::make_mut(&mut self.certificates).apply(&self.state, order)
                }
                MetaCommand::SetRecord(order) => {
                    order.apply(Arc::make_mut(&mut self.records), &mut record_writes)
                }
                command => {
                    changed = true;
                    let reply = self.state.apply(command);
                    check_format(&self.state)?;
                    reply
                }
            };
            replies.push(Reply::Bytes(reply.encode()));
        }
        let mut writes = match Arc::ptr_eq(&self.apps, &apps_before) {
            true => Vec::new(),
            false => self.apps.writes_since(&apps_before),
        };
        let apps = (!writes.is_empty()).then(|| self.apps.clone());
        let secrets = (self.secrets != secrets_before).then(|| self.secrets.clone());
        writes.extend(secrets.as_deref().map(|secrets| secrets::write(secrets)));
        let revoked = (self.revocations.version() != revoked_before).then(|| self.revocations.clone());
        writes.extend(revoked.as_deref().map(revocations::write));
        let proof_keys = (self.proof_keys != proof_keys_before).then(|| self.proof_keys.clone());
        writes.extend(proof_keys.as_deref().map(|keys| proof_keys::write(keys)));
        let certificates = (self.certificates != certificates_before).then(|| self.certificates.clone());
        writes.extend(certificates.as_deref().map(Certificates::write));
        let records = (!record_writes.is_empty()).then(|| self.records.clone());
        writes.extend(record_writes);
        let state = changed.then(|| Arc::new(self.state.clone()));
        writes.extend(state.as_ref().map(|state| Write::Put(Bytes::from_static(STATE_KEY), state.encode())));
        let (shown, published) = (self.shown.clone(), self.published.clone());
        let after = move || {
            if let Some(state) = state {
                shown.send_replace(state);
            }
            if let Some(secrets) = secrets {
                published.secrets.send_replace(secrets);
            }
            if let Some(revoked) = revoked {
                published.learn_revocations(revoked);
            }
            if let Some(keys) = proof_keys {
                published.proof_keys.send_replace(keys);
            }
            if let Some(certificates) = certificates {
                published.certificates.send_replace(certificates);
            }
            if let Some(records) = records {
                published.show_records(records);
            }
            if let Some(apps) = apps {
                published.show(apps);
            }
        };
        Ok(Run { writes, replies, after: Some(Box::new(after)) })
    }
}

/// Stops the replica of a node that went back to an older release just as the upgrade was finished.
fn check_format(state: &MetaState) -> Result<(), RowsError> {
    state.format().check("the cluster").map_err(|error| RowsError::Io(Box::new(error)))
}

/// The state in these rows; the default where none was applied.
pub fn read_state<R: Rows>(rows: &R) -> Result<MetaState, RowsError> {
    match rows.get(STATE_KEY)? {
        Some(row) => MetaState::decode(&row).map_err(|error| RowsError::Io(Box::new(error))),
        None => Ok(MetaState::default()),
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_types::{AppCode, AppName};

    use super::*;
    use crate::{AppChange, AppOrder};

    #[test]
    fn applied_records_are_withheld_while_newer_ones_stand_in() {
        let version =
            |key: &str| Records::from([((crate::RecordTable::Limits, key.to_owned()), Bytes::new())]);
        let published = Published::default();
        published.override_records(Some(version("2")));
        for applied in ["1", "3"] {
            published.show_records(Arc::new(version(applied)));
            assert_eq!(**published.records.borrow(), version("2"));
        }
        published.override_records(None);
        assert_eq!(**published.records.borrow(), version("3"));
        published.show_records(Arc::new(version("4")));
        assert_eq!(**published.records.borrow(), version("4"));
    }

    /// A new room of an app that is in neither list would store its events unchecked.
    #[test]
    fn app_that_comes_back_counts_as_removed_until_it_runs() {
        let (published, app) = (Published::default(), "clock".parse::<AppName>().unwrap());
        let mut deployments = Deployments::default();
        let mut after = |change| {
            deployments.apply(AppOrder { app: app.clone(), change, by: "ann".into(), at_ms: 1 });
            Arc::new(deployments.clone())
        };
        let code = AppCode { entry: "a.ts".into(), files: [("a.ts".into(), "a".into())].into() };
        after(AppChange::Deploy(code.clone()));
        published.show(after(AppChange::Remove));

        let (back, removed) = (after(AppChange::Deploy(code)), published.removed.subscribe());
        std::thread::scope(|scope| {
            // Holds up the change of this list.
            let latest = published.latest.borrow();
            scope.spawn(|| published.show(back));
            while !removed.has_changed().unwrap() {
                std::thread::yield_now();
            }
            assert!(!latest.contains_key(&app) && removed.borrow().contains_key(&app));
        });
        assert!(published.latest.borrow().contains_key(&app) && removed.borrow().is_empty());
    }
}
