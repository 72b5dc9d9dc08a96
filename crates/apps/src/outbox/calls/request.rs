//! Sends a call's request, retries it, and reads the response.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::poll_immediate;
use roomkeeper_net::{Backoff, Jitter};
use roomkeeper_outbound::retry::{RETRY_AFTER_MAX, is_transient};
use roomkeeper_types::AppName;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

use super::super::Outbox;
use super::caller::{Caller, Written};
use super::deltas::Deltas;
use super::exact::json_or_text;
use super::intent::{Ending, Intent, json_len};
use super::service::{PostError, Response};
use super::stream::{Reader, detect};
use crate::metrics::CallOutcome;

/// No attempt begins later than this after the first, apart from the delays that the service asks for.
const RETRY_FOR: Duration = Duration::from_secs(60);
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(16), Jitter::Half);
/// Longest wait for a whole response, or for a stream to begin.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// A call whose request this owner sends.
pub(super) struct Request<'a> {
    caller: &'a Caller,
    intent: &'a Intent,
    cancelled: &'a CancellationToken,
    /// Whether the service may have received this call before, from this owner or a former one.
    may_be_repeat: bool,
    deltas: Deltas<'a>,
}

impl<'a> Request<'a> {
    pub(super) fn new(caller: &'a Caller, intent: &'a Intent, cancelled: &'a CancellationToken) -> Self {
        Self {
            caller,
            intent,
            cancelled,
            may_be_repeat: caller.is_inherited,
            deltas: Deltas::new(caller, intent),
        }
    }

    /// Returns how the call ended, and what its deltas have.
    pub(super) async fn run(mut self, app: &AppName) -> (Ending, Written) {
        let (Ok(ending) | Err(ending)) = self.retry(app).await;
        (ending, self.deltas.finish().await)
    }

    /// `Err` ends the call, as `Ok` does.
    async fn retry(&mut self, app: &AppName) -> Result<Ending, Ending> {
        let mut resumed = pin!(self.caller.outbox.calls.resumed());
        if poll_immediate(&mut resumed).await.is_none() {
            self.unless_cancelled(resumed).await?;
            if self.caller.has_ended(self.intent.id, 0).await {
                return Ok(Ending::new(CallOutcome::Cancelled));
            }
        }
        let mut until = Instant::now() + RETRY_FOR;
        let latest = until + RETRY_AFTER_MAX;
        let mut failures = 0;
        loop {
            let (ending, retry_after) =
                self.attempt(app, until).await.unwrap_or_else(|ending| (ending, None));
            self.caller.outbox.calls.report(&self.intent.service, &ending);
            let Some(asked) = retry_after.filter(|asked| *asked <= RETRY_AFTER_MAX) else {
                return Ok(ending);
            };
            until = latest.min(until + asked);
            let delay = BACKOFF.pause_after(failures).max(asked);
            if Instant::now() + delay > until {
                return Ok(ending);
            }
            if failures == 0 {
                let (service, reason) = (&self.intent.service, ending.reason.unwrap_or_default());
                self.caller.log(format!(
                    "call({service:?}) is tried again for up to {} s: {reason}",
                    RETRY_FOR.as_secs()
                ));
            }
            failures += 1;
            self.unless_cancelled(sleep(delay)).await?;
            if self.caller.has_ended(self.intent.id, failures).await {
                return Ok(Ending::new(CallOutcome::Cancelled));
            }
        }
    }

    /// Sends the request once. Also returns the least pause before the next attempt, if there may be one.
    async fn attempt(&mut self, app: &AppName, until: Instant) -> Result<(Ending, Option<Duration>), Ending> {
        let Intent { id, service: name, request, stream, .. } = self.intent;
        let Outbox { calls, .. } = &*self.caller.outbox;
        let service = self.unless_cancelled(calls.find(app, name)).await??;
        let _slot = self.unless_cancelled(calls.slot(name, until)).await??;
        if *stream {
            self.deltas.open().await?;
        }
        let (deadline, json) = (Instant::now() + RESPONSE_TIMEOUT, Bytes::from(request.get().to_owned()));
        let unreachable = |why| Ok((Ending::failed(CallOutcome::Unreachable, why), Some(Duration::ZERO)));
        let posted = self.unless_cancelled(timeout_at(deadline, service.post(*id, json))).await?;
        let is_repeat = self.may_be_repeat;
        self.may_be_repeat |= !matches!(posted, Ok(Err(PostError::Unsent(_))));
        let response = match posted {
            Ok(Ok(response)) => response,
            // The service may have begun to answer, so only the app may ask again.
            Ok(Err(PostError::Unanswered(why))) if *stream => return Err(Ending::interrupted(why)),
            Ok(Err(PostError::Unanswered(why) | PostError::Unsent(why))) => return unreachable(why),
            Err(_) => return Err(Ending::timed_out("no response", RESPONSE_TIMEOUT)),
        };
        let (status, is_success) = (response.status, (200..300).contains(&response.status));
        // A service answers 409 while it works on an earlier request with the same key (IETF draft on Idempotency-Key, "Error Scenarios").
        let is_in_progress = status == 409 && (is_repeat || response.retry_after.is_some());
        let retry_after =
            (is_transient(status) || is_in_progress).then(|| response.retry_after.unwrap_or_default());
        let (response, is_stream) = if *stream && is_success {
            let detected = self.unless_cancelled(timeout_at(deadline, detect(response, self.intent))).await?;
            let detected =
                detected.unwrap_or_else(|_| Err(Ending::timed_out("no whole response", RESPONSE_TIMEOUT)));
            detected.map_err(|ending| Ending { status: Some(status), ..ending })?
        } else {
            (response, false)
        };
        let ending = if is_stream {
            Reader::new(self.intent, &mut self.deltas).run(response, self.cancelled).await
        } else {
            let read = self.unless_cancelled(timeout_at(deadline, self.read_body(response))).await?;
            match read.unwrap_or_else(|_| Err(Ending::timed_out("no whole response", RESPONSE_TIMEOUT))) {
                Ok(ending) if is_success => ending,
                Err(broken) if is_success && !stream && broken.outcome == CallOutcome::Interrupted => {
                    return unreachable(broken.reason.unwrap_or_default());
                }
                Err(ending) if is_success => ending,
                Ok(Ending { body, .. }) | Err(Ending { body, .. }) => {
                    let hint = match status {
                        300..=399 => ": redirects are not followed",
                        401 | 403 => ": check the key in the service's --header-file",
                        _ => "",
                    };
                    let body = body.filter(|_| !may_quote_credentials(status));
                    Ending { body, ..Ending::failed(CallOutcome::Status, format!("status {status}{hint}")) }
                }
            }
        };
        Ok((Ending { status: Some(status), ..ending }, retry_after))
    }

    async fn read_body(&self, mut response: Response) -> Result<Ending, Ending> {
        let (mut bytes, budget) = (Vec::new(), self.intent.budget());
        while let Some(chunk) = response.body.next().await {
            bytes.extend_from_slice(&chunk.map_err(Ending::interrupted)?);
            if bytes.len() > budget {
                return Err(Ending::too_large("the response", budget));
            }
        }
        let body = json_or_text(&bytes, 1);
        if json_len(&body) > budget {
            return Err(Ending::too_large("the response", budget));
        }
        Ok(Ending { body: Some(body), ..Ending::new(CallOutcome::Ok) })
    }

    async fn unless_cancelled<T>(&self, work: impl Future<Output = T>) -> Result<T, Ending> {
        self.cancelled.run_until_cancelled(work).await.ok_or_else(|| Ending::new(CallOutcome::Cancelled))
    }
}

/// A redirect often repeats the URL's query, and a refusal the key. Readers of the room see a result's body.
fn may_quote_credentials(status: u16) -> bool {
    matches!(status, 300..=399 | 401 | 403 | 407)
}
