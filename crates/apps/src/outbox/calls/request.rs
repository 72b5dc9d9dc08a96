//! Sends a call's request, retries it, and reads the response.

use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use roomkeeper_outbound::retry::{Backoff, RETRY_AFTER_MAX, is_transient};
use roomkeeper_types::AppName;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::super::Outbox;
use super::caller::{Caller, Stored};
use super::events::{Decoder, EventTooLarge, Part};
use super::intent::{Ending, Intent, body_of, json_len};
use super::service::{PostError, Response};
use crate::metrics::CallOutcome;

/// No attempt begins later than this after the first, apart from the delays that the service asks for.
const RETRY_FOR: Duration = Duration::from_secs(60);
const BACKOFF: Backoff = Backoff { first: Duration::from_millis(500), max: Duration::from_secs(16) };
/// Longest wait for a whole response, for the next chunk of a stream, or for the room to take a delta.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// Longest time and most bytes of a stream.
const STREAM_TIMEOUT: Duration = Duration::from_secs(600);
const STREAM_BYTES_MAX: usize = 16 << 20;
/// Text that arrives within this time after a delta shares the next one.
const DELTA_EVERY: Duration = Duration::from_millis(50);

/// A call whose request this owner sends.
pub(super) struct Request<'a> {
    caller: &'a Caller,
    intent: &'a Intent,
    cancelled: &'a CancellationToken,
    /// Whether the service may have received this call before, from this owner or a former one.
    may_be_repeat: bool,
    /// The streamed text so far, and its bytes as JSON.
    text: String,
    text_bytes: usize,
    /// The deltas that are stored, and the bytes of `text` that they have.
    deltas: u32,
    stored_bytes: usize,
}

impl<'a> Request<'a> {
    pub(super) fn new(caller: &'a Caller, intent: &'a Intent, cancelled: &'a CancellationToken) -> Self {
        Self {
            caller,
            intent,
            cancelled,
            may_be_repeat: caller.is_inherited,
            text: String::new(),
            text_bytes: 0,
            deltas: 0,
            stored_bytes: 0,
        }
    }

    /// Returns how the call ended, and the text of its deltas.
    pub(super) async fn run(mut self, app: &AppName) -> (Ending, String) {
        let (Ok(ending) | Err(ending)) = self.retry(app).await;
        (ending, self.text)
    }

    /// `Err` ends the call, as `Ok` does.
    async fn retry(&mut self, app: &AppName) -> Result<Ending, Ending> {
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
            let delay = BACKOFF.delay(failures, Some(asked));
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
            if matches!(self.caller.stored().await, Stored::Ended) {
                return Ok(Ending::new(CallOutcome::Cancelled));
            }
        }
    }

    /// Sends the request once. Also returns the least pause before the next attempt, if there may be one.
    async fn attempt(&mut self, app: &AppName, until: Instant) -> Result<(Ending, Option<Duration>), Ending> {
        let Intent { id, service: name, request, stream, .. } = self.intent;
        let Outbox { calls, rooms, .. } = &*self.caller.outbox;
        if rooms.host.has_format_2() {
            let why = "calls need format 3: run `roomkeeper upgrade finish`";
            return Err(Ending::failed(CallOutcome::NotConfigured, why));
        }
        let service = self.unless_cancelled(calls.find(app, name)).await??;
        let _slot = self.unless_cancelled(calls.slot(name, until)).await??;
        if *stream && self.deltas == 0 {
            self.store_delta().await?;
        }
        let (deadline, json) = (Instant::now() + RESPONSE_TIMEOUT, Bytes::from(request.get().to_owned()));
        let unreachable = |why| Ok((Ending::failed(CallOutcome::Unreachable, why), Some(Duration::ZERO)));
        let posted = self.unless_cancelled(timeout_at(deadline, service.post(*id, json))).await?;
        let is_repeat = self.may_be_repeat;
        self.may_be_repeat |= !matches!(posted, Ok(Err(PostError::Unsent(_))));
        let response = match posted {
            Ok(Ok(response)) => response,
            // The service may have begun to answer, so only the app may ask again.
            Ok(Err(PostError::Unanswered(why))) if *stream => return Err(interrupted(why)),
            Ok(Err(PostError::Unanswered(why) | PostError::Unsent(why))) => return unreachable(why),
            Err(_) => return Err(timed_out("no response", RESPONSE_TIMEOUT)),
        };
        let (status, is_success) = (response.status, (200..300).contains(&response.status));
        // A service answers 409 while it works on an earlier request with the same key (IETF draft on Idempotency-Key, "Error Scenarios").
        let is_in_progress = status == 409 && (is_repeat || response.retry_after.is_some());
        let retry_after =
            (is_transient(status) || is_in_progress).then(|| response.retry_after.unwrap_or_default());
        let ending = if *stream && is_success && response.is_event_stream {
            let ended = self.read_stream(response).await;
            let stored = if self.stored_bytes < self.text.len() { self.store_delta().await } else { Ok(()) };
            ended.and(stored).err().unwrap_or_else(|| Ending::new(CallOutcome::Ok))
        } else {
            let read = self.unless_cancelled(timeout_at(deadline, self.read_body(response))).await?;
            match read.unwrap_or_else(|_| Err(timed_out("no whole response", RESPONSE_TIMEOUT))) {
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
            bytes.extend_from_slice(&chunk.map_err(interrupted)?);
            if bytes.len() > budget {
                return Err(too_large("the response", budget));
            }
        }
        let body = body_of(&bytes);
        if json_len(&body) > budget {
            return Err(too_large("the response", budget));
        }
        Ok(Ending { body: Some(body), ..Ending::new(CallOutcome::Ok) })
    }

    /// Stores the stream's text as deltas, except for the last part.
    async fn read_stream(&mut self, mut response: Response) -> Result<(), Ending> {
        let (mut decoder, mut bytes, mut is_finished) = (Decoder::default(), 0, false);
        let (end, mut next_delta) = (Instant::now() + STREAM_TIMEOUT, Instant::now());
        loop {
            let chunk = tokio::select! {
                biased;
                () = self.cancelled.cancelled() => return Err(Ending::new(CallOutcome::Cancelled)),
                () = sleep_until(end) => return Err(timed_out("no end of the stream", STREAM_TIMEOUT)),
                () = sleep_until(next_delta), if self.stored_bytes < self.text.len() => {
                    self.store_delta().await?;
                    // From now, so that text which arrived during a slow commit is read before the next one.
                    next_delta = Instant::now() + DELTA_EVERY;
                    continue;
                }
                chunk = timeout(RESPONSE_TIMEOUT, response.body.next()) => chunk,
            };
            let chunk = match chunk {
                Ok(Some(Ok(chunk))) => chunk,
                _ if is_finished => return Ok(()),
                Ok(Some(Err(why))) => return Err(interrupted(why)),
                Ok(None) => return Err(interrupted("the stream ended without [DONE] or a finish_reason")),
                Err(_) => return Err(timed_out("no event", RESPONSE_TIMEOUT)),
            };
            bytes += chunk.len();
            if bytes > STREAM_BYTES_MAX {
                return Err(too_large("the stream", STREAM_BYTES_MAX));
            }
            let parts = decoder.push(&chunk).map_err(|EventTooLarge(max)| too_large("an event", max))?;
            for part in parts {
                match part {
                    Part::Text(text) => self.add_text(&text)?,
                    Part::Finished => is_finished = true,
                    Part::Done => return Ok(()),
                    Part::Error(error) => {
                        return Err(interrupted(format!("the service reports {error:.500}")));
                    }
                }
            }
        }
    }

    fn add_text(&mut self, text: &str) -> Result<(), Ending> {
        // Without the quotes.
        self.text_bytes += json_len(text) - 2;
        if self.text_bytes > self.intent.budget() {
            return Err(too_large("the text", self.intent.budget()));
        }
        self.text.push_str(text);
        Ok(())
    }

    /// Drops the new text if it fails. Never cancelled, so that the result has exactly the text of the deltas.
    async fn store_delta(&mut self) -> Result<(), Ending> {
        let (text, until) = (&self.text[self.stored_bytes..], Instant::now() + RESPONSE_TIMEOUT);
        if let Err(failure) = self.caller.send_delta(self.intent.id, self.deltas, text, until).await {
            self.text.truncate(self.stored_bytes);
            return Err(interrupted(format!("the room takes no delta: {}", failure.error)));
        }
        (self.deltas, self.stored_bytes) = (self.deltas + 1, self.text.len());
        Ok(())
    }

    async fn unless_cancelled<T>(&self, work: impl Future<Output = T>) -> Result<T, Ending> {
        self.cancelled.run_until_cancelled(work).await.ok_or_else(|| Ending::new(CallOutcome::Cancelled))
    }
}

/// A redirect often repeats the URL's query, and a refusal the key. Readers of the room see a result's body.
fn may_quote_credentials(status: u16) -> bool {
    matches!(status, 300..=399 | 401 | 403 | 407)
}

fn interrupted(why: impl Into<String>) -> Ending {
    Ending::failed(CallOutcome::Interrupted, why)
}

fn timed_out(what: &str, limit: Duration) -> Ending {
    Ending::failed(CallOutcome::Timeout, format!("{what} within {} s", limit.as_secs()))
}

fn too_large(what: &str, max: usize) -> Ending {
    Ending::failed(CallOutcome::TooLarge, format!("{what} has more than {max} bytes"))
}
