//! Merges the text and events of a streamed answer into deltas, and stores them.

use std::mem::take;
use std::sync::atomic::Ordering;
use std::time::Duration;

use roomkeeper_protocol::ErrorCode;
use roomkeeper_room::PARTS_MAX;
use roomkeeper_types::{Attributes, StreamStep};
use tokio::time::Instant;

use super::caller::{Caller, Delta, Written};
use super::intent::{Ending, Intent, escaped_len};
use super::raw::RawEvent;
use crate::metrics::CallOutcome;

/// Longest wait for the room to take a delta.
const STORE_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause between a stream's first deltas.
const PAUSE: Duration = Duration::from_millis(50);
/// Bytes of a delta's text and events as JSON, so that it fits a message.
const DELTA_BYTES_MAX: usize = 63 << 10;

/// The deltas of a call that no earlier owner has begun.
pub(super) struct Deltas<'a> {
    caller: &'a Caller,
    intent: &'a Intent,
    /// What the stored deltas have, and their number.
    written: Written,
    count: u32,
    /// The content of the next delta, its bytes as JSON, and its earliest time.
    text: String,
    events: Vec<RawEvent>,
    bytes: usize,
    due: Instant,
}

impl<'a> Deltas<'a> {
    pub(super) fn new(caller: &'a Caller, intent: &'a Intent) -> Self {
        Self {
            caller,
            intent,
            written: Written { text: String::new(), is_stream: intent.stream },
            count: 0,
            text: String::new(),
            events: Vec::new(),
            bytes: 0,
            due: Instant::now(),
        }
    }

    /// Stores the first delta, unless that is done.
    pub(super) async fn open(&mut self) -> Result<(), Ending> {
        if self.count == 0 {
            self.store(Some(STORE_TIMEOUT)).await?;
            self.caller.is_streaming.store(self.written.is_stream, Ordering::Release);
        }
        Ok(())
    }

    /// Adds to the next delta. Stores a full one first.
    pub(super) async fn add(&mut self, text: &str, event: Option<RawEvent>) -> Result<(), Ending> {
        let text_bytes = escaped_len(text);
        let event_bytes = event.as_ref().map_or(0, |event| event.bytes() + 1);
        let bytes = text_bytes + event_bytes;
        if bytes > DELTA_BYTES_MAX {
            return Err(Ending::too_large("an event", DELTA_BYTES_MAX));
        }
        if self.bytes + bytes > DELTA_BYTES_MAX {
            self.flush().await?;
        }
        self.text.push_str(text);
        let joined = self.events.last_mut().zip(event.as_ref()).and_then(|(last, event)| last.join(event));
        if joined.is_none() {
            self.events.extend(event);
        }
        self.bytes += text_bytes + joined.unwrap_or(event_bytes);
        Ok(())
    }

    /// When to flush, if the next delta has content.
    pub(super) fn due(&self) -> Option<Instant> {
        (self.bytes > 0).then_some(self.due)
    }

    /// Stores the next delta, if it has content. Never cancel this, so that the result has exactly the text of the deltas.
    pub(super) async fn flush(&mut self) -> Result<(), Ending> {
        if self.bytes > 0 {
            self.store(Some(STORE_TIMEOUT)).await?;
            // From now, so that text which arrived during a slow commit is read before the next one.
            self.due = Instant::now() + pause_after(self.count);
        }
        Ok(())
    }

    /// Opens the stream of a call that failed before its request, so that readers see the failure.
    pub(super) async fn finish(mut self) -> Written {
        if self.written.is_stream && self.count == 0 {
            self.written.is_stream = self.store(None).await.is_ok();
        }
        self.written
    }

    /// Drops the delta's content if it fails.
    async fn store(&mut self, timeout: Option<Duration>) -> Result<(), Ending> {
        let events = self.events.drain(..).map(RawEvent::into_json).collect();
        let delta = Delta { call: self.intent.id, text: take(&mut self.text), events };
        self.bytes = 0;
        let until = timeout.map(|timeout| Instant::now() + timeout);
        if let Err(failure) = self.caller.send_delta(self.count, &delta, self.attributes(), until).await {
            let outcome = match failure.error.code {
                ErrorCode::TooLarge => CallOutcome::TooLarge,
                // The answer was redacted, so the app must not repeat it.
                ErrorCode::Gone => {
                    self.written.text.clear();
                    CallOutcome::Cancelled
                }
                _ => CallOutcome::Interrupted,
            };
            let ending = Ending::failed(outcome, format!("the room takes no delta: {}", failure.error));
            return Err(Ending { is_by_room: true, ..ending });
        }
        self.count += 1;
        self.written.text.push_str(&delta.text);
        Ok(())
    }

    fn attributes(&self) -> Attributes {
        let (reference, step) = match (self.written.is_stream, self.count) {
            // With a `ref`, the delta would be a reaction.
            (false, _) => (None, None),
            (true, 0) => (self.intent.reference, Some(StreamStep::Open)),
            (true, _) => (Some(self.caller.stream_id()), Some(StreamStep::Part)),
        };
        Attributes::of_message(reference, true).in_stream(step)
    }
}

/// Grows with each eighth of the parts that a stream may have, so that they last for the longest stream.
fn pause_after(deltas: u32) -> Duration {
    PAUSE * (1 + deltas / (PARTS_MAX as u32 / 8))
}

#[cfg(test)]
mod tests {
    use super::super::stream::STREAM_TIMEOUT;
    use super::*;

    #[test]
    fn parts_last_for_the_longest_stream() {
        // A tenth remains for full deltas, which do not wait.
        let pauses = (1..PARTS_MAX as u32 * 9 / 10).map(pause_after);
        assert!(pauses.sum::<Duration>() > STREAM_TIMEOUT);
    }
}
