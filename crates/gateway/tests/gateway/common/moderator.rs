//! The service of a check, in memory.

use std::sync::Arc;

use futures::channel::mpsc;
use futures::{FutureExt, StreamExt};
use roomkeeper_apps::Service;
use roomkeeper_owner::Check;
use roomkeeper_services::checks::{CheckMetrics, ServiceCheck};
use roomkeeper_telemetry::{JobKind, JobRegistry};
use serde_json::{Value, json};

use super::services::FakeServices;
use super::{PATIENCE, Posted, Served};

/// Receives the requests of its checks. The test answers them.
pub(crate) struct Moderator {
    service: FakeServices,
    requests: mpsc::UnboundedReceiver<Posted>,
    pub(crate) jobs: JobRegistry,
}

impl Moderator {
    pub(crate) fn new() -> Self {
        let (posted, requests) = mpsc::unbounded();
        let jobs = JobRegistry::default();
        Self { service: FakeServices(posted, jobs.clone()), requests, jobs }
    }

    /// One whose check is the only one of these nodes, for the rooms of this pattern.
    pub(crate) fn of(nodes: &[&Served], rooms: &str) -> Self {
        let moderator = Self::new();
        for node in nodes {
            node.rooms
                .checks()
                .replace(vec![moderator.check(json!({ "rooms": [rooms], "service": "fake" }))]);
        }
        moderator
    }

    /// A check with this definition. The service `missing` does not exist.
    pub(crate) fn check(&self, definition: Value) -> Arc<dyn Check> {
        let service: Result<Arc<dyn Service>, String> = if definition["service"] == "missing" {
            Err("there is no such service".to_owned())
        } else {
            Ok(Arc::new(self.service.clone()))
        };
        let definition = serde_json::from_value(definition).unwrap();
        let job = self.jobs.job(JobKind::Check, "test");
        Arc::new(ServiceCheck::new(definition, service, CheckMetrics::default(), job))
    }

    pub(crate) async fn request(&mut self) -> Posted {
        tokio::time::timeout(PATIENCE, self.requests.next()).await.expect("the check was not asked").unwrap()
    }

    /// Takes a request, if there is one.
    pub(crate) fn has_request(&mut self) -> bool {
        self.requests.next().now_or_never().is_some()
    }
}
