//! Calls from apps to services (`docs/calls.md`).
//!
//! A call is an event that its room tells the address [`ReservedName::Calls`]. Its row stays in the outbox until the room has stored the result, so
//! a new owner finds it. Each call has its own task, outside the outbox's passes: a slow service delays no other event. The row and the
//! result are in one shard, so backups need not pause calls.
//!
//! `schedule` starts the tasks, `request` talks to the service, and `caller` to the room. `stream` reads a streamed response:
//! `events` splits it, `answer` interprets the events, and `deltas` stores their content, with `raw` for the events themselves.

mod answer;
mod caller;
mod deltas;
mod events;
mod exact;
mod intent;
mod raw;
mod request;
mod schedule;
mod service;
mod stream;

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_outbound::retry::is_transient;
use roomkeeper_room::row::TellRow;
use roomkeeper_types::{AppName, ReservedName};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout_at};

use super::RETRY;
use crate::metrics::CallOutcome;
use answer::FinishReason;
use intent::Ending;

pub(super) use schedule::{Schedule, Skipped};
pub use service::{PostError, Response, Service, Services};

/// Requests that a node has open at one service.
const REQUESTS_MAX: usize = 256;

pub(super) fn is_call(tell: &TellRow) -> bool {
    tell.to.as_str() == ReservedName::Calls.as_str()
}

/// What the calls of all shards share.
pub(super) struct Calls {
    services: Option<Arc<dyn Services>>,
    /// By the name of a service that exists, or did.
    slots: Mutex<HashMap<String, Arc<Semaphore>>>,
}

impl Calls {
    pub(super) fn new(services: Option<Arc<dyn Services>>) -> Self {
        Self { services, slots: Mutex::default() }
    }

    async fn resumed(&self) {
        if let Some(services) = &self.services {
            services.resumed().await;
        }
    }

    async fn find(&self, app: &AppName, name: &str) -> Result<Arc<dyn Service>, Ending> {
        let not_configured = |why| Ending::failed(CallOutcome::NotConfigured, why);
        let services =
            self.services.as_ref().ok_or_else(|| not_configured("this node has no services".into()))?;
        if let Ok(service) = services.find(app, name) {
            return Ok(service);
        }
        // Another node may have added it a moment ago.
        sleep(RETRY).await;
        services.find(app, name).map_err(not_configured)
    }

    /// Tells operators how an attempt ended. A service that refuses one request for its content works.
    fn report(&self, service: &str, ending: &Ending) {
        let has_failed = match ending.outcome {
            CallOutcome::Cancelled => return,
            CallOutcome::Ok | CallOutcome::TooLarge => false,
            CallOutcome::Interrupted if ending.is_by_room => false,
            CallOutcome::Status => ending
                .status
                .is_some_and(|status| is_transient(status) || matches!(status, 300..=399 | 401 | 403..=407)),
            CallOutcome::Unreachable
            | CallOutcome::NotConfigured
            | CallOutcome::TooManyCalls
            | CallOutcome::Timeout => true,
            CallOutcome::Interrupted => {
                let reason = ending.details.as_ref().and_then(|details| details.finish_reason.as_ref());
                reason.is_none_or(|reason| *reason == FinishReason::Error)
            }
        };
        let Some(job) = self.services.as_ref().map(|services| services.job(service)) else { return };
        match has_failed {
            true => job.fail(ending.reason.as_deref().unwrap_or_default()),
            false => job.succeed(),
        }
    }

    async fn slot(&self, service: &str, until: Instant) -> Result<OwnedSemaphorePermit, Ending> {
        let new = || Arc::new(Semaphore::new(REQUESTS_MAX));
        let slots = self.slots.lock().entry(service.to_owned()).or_insert_with(new).clone();
        timeout_at(until, slots.acquire_owned()).await.ok().and_then(Result::ok).ok_or_else(|| {
            let why = format!("the node has had {REQUESTS_MAX} open requests to this service for too long");
            Ending::failed(CallOutcome::TooManyCalls, why)
        })
    }
}
