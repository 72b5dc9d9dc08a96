//! Asks a check's service, and decides what a failure means.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use roomkeeper_apps::{PostError, Service};
use roomkeeper_fair::{FairSemaphore, KeyedSemaphore, user_slots_max};
use roomkeeper_owner::{Check, CheckAnswer};
use roomkeeper_room::NewMessage;
use roomkeeper_telemetry::Job;
use roomkeeper_types::{MessageId, RoomName, UserId};
use tokio::time::{Instant, timeout};

use super::definition::{CheckDefinition, OnFailure};
use super::metrics::{CheckMetrics, MessageOutcome, RequestOutcome};
use super::wire;

/// Requests that one check has in flight on one node.
const REQUESTS_MAX: u32 = 128;
/// What the sender reads if a failure refuses its message.
const FAILURE_REASON: &str = "the message could not be checked";

/// A check that a service answers.
pub struct ServiceCheck {
    definition: CheckDefinition,
    service: Result<Arc<dyn Service>, String>,
    slots: FairSemaphore<UserId>,
    sender_slots: KeyedSemaphore<UserId>,
    metrics: CheckMetrics,
    job: Job,
}

/// A request without a usable response.
struct Failure {
    outcome: RequestOutcome,
    /// For operators. It has no credentials and no content.
    why: String,
}

impl ServiceCheck {
    /// If `service` is an error, no message passes, whatever `on_failure` says. `job` takes the reports on its requests.
    #[must_use]
    pub fn new(
        definition: CheckDefinition,
        service: Result<Arc<dyn Service>, String>,
        metrics: CheckMetrics,
        job: Job,
    ) -> Self {
        let slots = FairSemaphore::new(REQUESTS_MAX);
        let sender_slots = KeyedSemaphore::new(user_slots_max(REQUESTS_MAX));
        Self { definition, service, slots, sender_slots, metrics, job }
    }

    async fn decide(&self, room: &RoomName, from: &UserId, messages: &[NewMessage]) -> CheckAnswer {
        // Outside the timeout: a sender's own flood is no failure of the service, and must not make its messages pass unchecked.
        let _sender_slot = self.sender_slots.acquire(from.clone(), 1).await;
        let timeout_ms = self.definition.timeout_ms;
        let begun = Instant::now();
        let answered = timeout(Duration::from_millis(timeout_ms), self.request(room, from, messages)).await;
        self.metrics.duration.observe(begun.elapsed());
        self.job.observe(begun.elapsed());
        match answered {
            Ok(Ok(reasons)) => self.succeed(reasons),
            Ok(Err(failure)) => self.fail(failure, messages.len()),
            Err(_) => {
                let why = format!("the service gave no answer within {timeout_ms} ms");
                self.fail(Failure { outcome: RequestOutcome::Timeout, why }, messages.len())
            }
        }
    }

    async fn request(
        &self,
        room: &RoomName,
        from: &UserId,
        messages: &[NewMessage],
    ) -> Result<Vec<Option<String>>, Failure> {
        let not_configured =
            |why: &String| Failure { outcome: RequestOutcome::NotConfigured, why: why.clone() };
        let unreachable = |why: String| Failure { outcome: RequestOutcome::Unreachable, why };
        let malformed = |why: String| Failure { outcome: RequestOutcome::Malformed, why };
        let service = self.service.as_ref().map_err(not_configured)?;
        let _slot = self.slots.acquire(from, 1).await;
        // A new key each time, because a retry may share its request with other messages.
        let mut response = match service.post(MessageId::generate(), wire::encode(room, from, messages)).await
        {
            Ok(response) => response,
            Err(PostError::Unsent(why) | PostError::Unanswered(why)) => return Err(unreachable(why)),
        };
        if response.status != 200 {
            let why = format!("the service answered with status {}, not 200", response.status);
            return Err(Failure { outcome: RequestOutcome::Status, why });
        }
        let bytes_max = wire::response_bytes_max(messages.len());
        let mut body = Vec::new();
        while let Some(chunk) = response.body.next().await {
            let chunk = chunk.map_err(unreachable)?;
            if body.len() + chunk.len() > bytes_max {
                return Err(malformed(format!("the response exceeds {bytes_max} bytes")));
            }
            body.extend_from_slice(&chunk);
        }
        wire::decode(&body, messages.len()).map_err(malformed)
    }

    fn succeed(&self, reasons: Vec<Option<String>>) -> CheckAnswer {
        let refused = reasons.iter().flatten().count();
        self.job.succeed();
        self.metrics.requests.of(RequestOutcome::Ok).inc();
        self.metrics.messages.of(MessageOutcome::Refused).inc_by(refused as u64);
        self.metrics.messages.of(MessageOutcome::Accepted).inc_by((reasons.len() - refused) as u64);
        CheckAnswer::Reasons(reasons)
    }

    fn fail(&self, failure: Failure, messages: usize) -> CheckAnswer {
        let policy = if self.service.is_ok() { self.definition.on_failure } else { OnFailure::Retry };
        let (outcome, answer) = match policy {
            OnFailure::Retry => (MessageOutcome::Failed, CheckAnswer::Unavailable),
            OnFailure::Accept => (MessageOutcome::Unchecked, CheckAnswer::Reasons(vec![None; messages])),
            OnFailure::Refuse => (
                MessageOutcome::Failed,
                CheckAnswer::Reasons(vec![Some(FAILURE_REASON.to_owned()); messages]),
            ),
        };
        self.metrics.requests.of(failure.outcome).inc();
        self.metrics.messages.of(outcome).inc_by(messages as u64);
        self.job.fail(failure.why);
        answer
    }
}

impl Check for ServiceCheck {
    fn covers(&self, room: &RoomName) -> bool {
        self.definition.covers(room)
    }

    fn ask<'a>(
        &'a self,
        room: &'a RoomName,
        from: &'a UserId,
        messages: &'a [NewMessage],
    ) -> BoxFuture<'a, CheckAnswer> {
        Box::pin(self.decide(room, from, messages))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures::future::join_all;
    use futures::stream;
    use roomkeeper_apps::Response;
    use roomkeeper_telemetry::{JobKind, JobRegistry};
    use serde_json::json;
    use tokio::time::sleep;

    use super::*;

    const ANSWER_TIME: Duration = Duration::from_millis(1_500);

    struct SlowService;

    impl Service for SlowService {
        fn post(&self, _key: MessageId, _json: Bytes) -> BoxFuture<'_, Result<Response, PostError>> {
            Box::pin(async {
                sleep(ANSWER_TIME).await;
                let body = stream::iter([Ok(Bytes::from(r#"{"results": []}"#))]).boxed();
                Ok(Response { status: 200, retry_after: None, is_event_stream: false, body })
            })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn flood_of_one_sender_delays_no_other_and_makes_no_request_fail() {
        let definition = serde_json::from_value(json!({ "rooms": ["*"], "service": "slow" })).unwrap();
        let job = JobRegistry::default().job(JobKind::Check, "spam");
        let check = ServiceCheck::new(definition, Ok(Arc::new(SlowService)), CheckMetrics::default(), job);
        let began = Instant::now();
        let ask = async |from: &str| {
            let answer = check.ask(&"a".parse().unwrap(), &from.parse().unwrap(), &[]).await;
            assert_eq!(answer, CheckAnswer::Reasons(Vec::new()), "{from}");
            began.elapsed()
        };
        let times = join_all(["eve"; 500].into_iter().chain(["ann"]).map(ask)).await;
        assert_eq!(times.last(), Some(&ANSWER_TIME));
    }
}
