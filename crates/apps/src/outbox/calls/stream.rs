//! Reads a streamed response into deltas, within the limits of time and size.

use std::mem::take;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use super::answer::{Answer, is_done, is_failed_ollama_stream, is_ollama_event};
use super::deltas::Deltas;
use super::events::{BYTE_ORDER_MARK, Decoder, Event, EventTooLarge};
use super::exact::parse_lossy;
use super::intent::{Ending, Intent, escaped_len};
use super::raw::RawEvent;
use super::service::Response;
use crate::metrics::CallOutcome;

/// Longest wait for the next chunk.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(60);
/// Longest time and most bytes of a response.
pub(super) const STREAM_TIMEOUT: Duration = Duration::from_secs(600);
const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// Returns the response with its whole body, and whether that is a stream.
///
/// Lines of JSON are recognised by their content: they have no agreed media type, and those of services other than Ollama are a `body`
/// unless the app asks for events.
pub(super) async fn detect(mut response: Response, intent: &Intent) -> Result<(Response, bool), Ending> {
    if response.is_event_stream {
        return Ok((response, true));
    }
    let (mut body, mut head) = (response.body.fuse(), Vec::new());
    let (mut first_line, mut is_stream) = (None, false);
    while !is_stream && head.len() <= intent.budget() {
        let Some(chunk) = body.next().await.transpose().map_err(Ending::interrupted)? else { break };
        let mut rest = &chunk[..];
        if first_line.is_none()
            && let Some(end) = chunk.iter().position(|byte| *byte == b'\n')
        {
            let line = [&head[..], &chunk[..end]].concat();
            first_line =
                Some(parse_lossy(line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&line)).unwrap_or_default());
            rest = &chunk[end..];
        }
        is_stream = first_line.as_ref().is_some_and(|line| {
            is_ollama_event(line) || (intent.events && line.is_object() && !rest.trim_ascii().is_empty())
        });
        head.extend_from_slice(&chunk);
    }
    is_stream |= head.len() <= intent.budget() && is_failed_ollama_stream(&head);
    // The last line may lack its end.
    let line_end = is_stream.then(|| Ok(Bytes::from_static(b"\n")));
    response.body = stream::iter([Ok(Bytes::from(head))]).chain(body).chain(stream::iter(line_end)).boxed();
    Ok((response, is_stream))
}

/// Reads one response.
pub(super) struct Reader<'a, 'call> {
    intent: &'a Intent,
    deltas: &'a mut Deltas<'call>,
    answer: Answer,
    /// Bytes of all text so far, as JSON.
    text_bytes: usize,
}

impl<'a, 'call> Reader<'a, 'call> {
    pub(super) fn new(intent: &'a Intent, deltas: &'a mut Deltas<'call>) -> Self {
        Self { intent, deltas, answer: Answer::new(intent.events), text_bytes: 0 }
    }

    /// Stores the response as deltas, and returns how it ended.
    pub(super) async fn run(mut self, response: Response, cancelled: &CancellationToken) -> Ending {
        let read = self.read(response, cancelled).await;
        let ended = read.and(self.deltas.flush().await);
        let details = Some(Box::new(self.answer.into_details(self.intent.id, ended.is_ok())));
        Ending { details, ..ended.err().unwrap_or_else(|| Ending::new(CallOutcome::Ok)) }
    }

    async fn read(&mut self, mut response: Response, cancelled: &CancellationToken) -> Result<(), Ending> {
        let (mut decoder, mut bytes, end) = (Decoder::default(), 0, Instant::now() + STREAM_TIMEOUT);
        decoder.is_json_lines = !response.is_event_stream;
        let body = 'body: loop {
            let due = self.deltas.due();
            let chunk = tokio::select! {
                biased;
                () = cancelled.cancelled() => return Err(Ending::new(CallOutcome::Cancelled)),
                () = sleep_until(end) => return Err(Ending::timed_out("no end of the stream", STREAM_TIMEOUT)),
                () = sleep_until(due.unwrap_or(end)) => {
                    self.deltas.flush().await?;
                    continue;
                }
                chunk = timeout(CHUNK_TIMEOUT, response.body.next()) => chunk,
            };
            let chunk = match chunk {
                Ok(Some(Ok(chunk))) => chunk,
                Ok(Some(Err(why))) => break Err(Ending::interrupted(why)),
                Ok(None) if decoder.is_within_event => {
                    break Err(Ending::interrupted("the stream ended within an event"));
                }
                Ok(None) => break Ok(()),
                Err(_) => break Err(Ending::timed_out("no event", CHUNK_TIMEOUT)),
            };
            bytes += chunk.len();
            if bytes > RESPONSE_BYTES_MAX {
                return Err(Ending::too_large("the stream", RESPONSE_BYTES_MAX));
            }
            for event in
                decoder.push(&chunk).map_err(|EventTooLarge(max)| Ending::too_large("an event", max))?
            {
                self.add(&event).await?;
                if self.answer.is_over() {
                    break 'body Ok(());
                }
            }
        };
        self.answer.check(body)
    }

    async fn add(&mut self, event: &Event) -> Result<(), Ending> {
        let mut text = self.answer.read(event);
        self.text_bytes += escaped_len(&text);
        if self.text_bytes + self.answer.tool_bytes() > self.intent.budget() {
            return Err(Ending::too_large("the answer", self.intent.budget()));
        }
        if !self.intent.events || is_done(event) {
            return self.deltas.add(&text, None).await;
        }
        for piece in RawEvent::of(event).split() {
            self.deltas.add(&take(&mut text), Some(piece)).await?;
        }
        Ok(())
    }
}
