//! Keeps this node's checks equal to the cluster's.

use std::sync::Arc;

use bytes::Bytes;
use prometheus_client::registry::Registry;
use roomkeeper_apps::Service;
use roomkeeper_cluster::{JobKind, JobRegistry, Node, RecordTable, Records, pause};
use roomkeeper_gateway::admin::Routes;
use roomkeeper_outbound::Client;
use roomkeeper_owner::{Check, Checks};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::admin;
use super::definition::{CheckDefinition, Definitions, TABLE, decode, record_in};
use super::metrics::CheckMetrics;
use super::service_check::ServiceCheck;
use crate::definition::Definition;
use crate::directory::{HttpService, Signer};

struct Follower {
    node: Node,
    checks: Arc<Checks>,
    client: Client,
    metrics: CheckMetrics,
    /// The record whose checks apply. Empty if there is none.
    applied: watch::Sender<Bytes>,
}

/// Applies the cluster's checks on this node until `stop`, and returns their routes for the admin port. Call it before the node serves
/// clients: their publishes then wait until it knows the checks.
pub fn start(
    node: Node,
    checks: Arc<Checks>,
    client: Client,
    registry: &mut Registry,
    stop: CancellationToken,
) -> Routes {
    checks.suspend();
    let metrics = CheckMetrics::default();
    metrics.register(registry);
    let (applied, shown) = watch::channel(Bytes::new());
    node.serve_progress(TABLE, move || shown.borrow().clone());
    let follower = Follower { node: node.clone(), checks, client, metrics, applied };
    tokio::spawn(stop.run_until_cancelled_owned(follower.run()));
    admin::routes(node)
}

impl Follower {
    async fn run(mut self) {
        self.node.wait_for_records().await;
        // A change of any other record must not replace the checks, whose limits would begin anew.
        let mut changes = self.node.watch_records(&[TABLE, RecordTable::Services, RecordTable::Pause]);
        while let Some(records) = changes.next_change().await {
            self.load(&records);
        }
    }

    fn load(&mut self, records: &Records) {
        let record = record_in(records);
        let jobs = self.node.jobs();
        let Some(definitions) = decode_and_report(record.as_deref(), jobs) else {
            return self.checks.suspend();
        };
        jobs.retain(JobKind::Check, |name| definitions.contains_key(name));
        let mut checks: Vec<Arc<dyn Check>> = Vec::with_capacity(definitions.len());
        for (name, definition) in definitions {
            let service = self.service(records, &definition);
            let job = jobs.job(JobKind::Check, &name);
            checks.push(Arc::new(ServiceCheck::new(definition, service, self.metrics.clone(), job)));
        }
        self.checks.replace(checks);
        self.applied.send_replace(record.unwrap_or_default());
    }

    fn service(&self, records: &Records, check: &CheckDefinition) -> Result<Arc<dyn Service>, String> {
        if pause::is_paused(records) {
            return Err(pause::NOTICE.to_owned());
        }
        let name = &check.service;
        let record = records.get(&(RecordTable::Services, name.to_owned()));
        let record = record.ok_or_else(|| format!("there is no service {name}"))?;
        let definition = Definition::decode(record).map_err(|why| format!("the service {name}: {why}"))?;
        let signer = check.secret.clone().map(|secret| Signer { secret, clock: self.node.clock().clone() });
        Ok(Arc::new(HttpService { definition, client: self.client.clone(), signer }))
    }
}

/// `None`: the record is unreadable. `doctor` and the metrics show that until a readable one replaces it.
fn decode_and_report(record: Option<&[u8]>, jobs: &JobRegistry) -> Option<Definitions> {
    let job = jobs.job(JobKind::LoadChecks, "");
    match decode(record) {
        Ok(definitions) => {
            job.remove();
            Some(definitions)
        }
        Err(why) => {
            tracing::error!(why, "the checks cannot be loaded");
            job.fail(why);
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreadable_record_is_a_failing_job_until_it_is_deleted() {
        let jobs = JobRegistry::default();
        assert_eq!(decode_and_report(Some(b"damaged".as_slice()), &jobs), None);
        let status = jobs.statuses().remove(0);
        assert_eq!(status.kind, JobKind::LoadChecks);
        assert!(status.error.unwrap().contains("no client can publish"));
        assert_eq!(decode_and_report(None, &jobs), Some(Definitions::new()));
        assert!(jobs.statuses().is_empty());
    }
}
