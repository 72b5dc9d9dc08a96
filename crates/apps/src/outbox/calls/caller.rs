//! The room that made a call: what it has stored of the call, and how deltas and the result reach it.
//!
//! The result has the id of the call's row, and each delta an id derived from that. No client can foresee these ids, and every owner
//! finds the same ones. The first delta has no text: it records that the request may have been sent.
//!
//! From format 4 on, the first delta opens a stream, the others are its parts, and the result ends it.
//!
//! Only an owner stores the first delta. If it then hands its shard over, it goes on as an ordinary publisher until the call ends.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use roomkeeper_auth::Identity;
use roomkeeper_host::{Owned, View};
use roomkeeper_owner::publish_of;
use roomkeeper_protocol::{ErrorCode, Publish};
use roomkeeper_relay::Failure;
use roomkeeper_room::{RowsError, read};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{AppName, Attributes, LifeId, MessageId, ReservedName, RoomName, StreamStep, Via};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::time::{Instant, sleep, timeout};

use super::super::Outbox;
use super::intent::json;
use crate::owner::{publish_as_owner, publish_at_any_owner};

/// Shortest pause after the app has failed at a result. Each attempt costs the worker's time.
const APP_RETRY: Duration = Duration::from_secs(1);
/// The number of the delta that ends a stream in place of a refused result, whose id the room goes on refusing.
const CLOSING_DELTA: u32 = u32::MAX;
/// The number of a former owner's probe before the result. Those before its retries count down from here.
const LAST_PROBE: u32 = CLOSING_DELTA - 1;

/// A message with the next part of a streamed answer.
#[derive(Serialize, Deserialize)]
#[serde(tag = "type", rename = "delta")]
pub(super) struct Delta {
    pub(super) call: MessageId,
    pub(super) text: String,
    #[serde(skip_deserializing, skip_serializing_if = "Vec::is_empty")]
    pub(super) events: Vec<Box<RawValue>>,
}

/// What the stored deltas of a call have.
#[derive(Default)]
pub(super) struct Written {
    pub(super) text: String,
    /// Whether they form a stream, which the result must end.
    pub(super) is_stream: bool,
}

/// What a room has stored of a call.
pub(super) enum Stored {
    /// Nothing, so its app may send the request.
    Nothing(AppName),
    /// An earlier owner stored deltas.
    Begun(Written),
    /// The result, or the room was deleted.
    Ended,
}

/// One call's room, under one ownership. The methods retry until that ownership ends, so drop their futures at [`Caller::abandoned`].
pub(super) struct Caller {
    pub(super) outbox: Arc<Outbox>,
    pub(super) owned: Owned,
    pub(super) room: RoomName,
    /// `None`: the room was deleted.
    pub(super) app: Option<AppName>,
    pub(super) life: LifeId,
    /// The id of the call's row.
    pub(super) id: MessageId,
    /// Whether the call may be older than this ownership.
    pub(super) is_inherited: bool,
    /// Whether this owner has stored the first delta, and reads the answer.
    pub(super) is_streaming: AtomicBool,
}

impl Caller {
    /// Resolves when this node must give the call up.
    pub(super) async fn abandoned(&self) {
        self.owned.lost().await;
        if self.outlasts_ownership() {
            std::future::pending::<()>().await;
        }
    }

    fn outlasts_ownership(&self) -> bool {
        self.is_streaming.load(Ordering::Acquire) && self.owned.was_handed_over()
    }

    /// Runs work that needs the ownership. `None`: the shard was handed over, and the call goes on here.
    pub(super) async fn while_owned<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let handed_over = async {
            self.owned.lost().await;
            if !self.outlasts_ownership() {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            () = handed_over => None,
            output = work => Some(output),
        }
    }

    /// Reads after a quorum has confirmed the ownership, so a former owner sends nothing more.
    pub(super) async fn stored(&self) -> Stored {
        let (life, id) = (self.life, self.id);
        self.read(move |rows| read_stored(rows, life, id)).await
    }

    /// Whether the streamed answer of this call has been redacted.
    pub(super) async fn is_redacted(&self, call: MessageId) -> bool {
        let (life, id) = (self.life, self.stream_id());
        match self.while_owned(self.read(move |rows| read::message(rows, life, id))).await {
            Some(first) => first.is_some_and(|item| item.attributes().is_redacted),
            None => {
                self.probe(call, LAST_PROBE).await.is_err_and(|failure| failure.error.code == ErrorCode::Gone)
            }
        }
    }

    /// Whether the room has a result or is deleted, after this many failed attempts.
    pub(super) async fn has_ended(&self, call: MessageId, failures: u32) -> bool {
        match self.while_owned(self.stored()).await {
            Some(stored) => matches!(stored, Stored::Ended),
            None => self.probe(call, LAST_PROBE - failures).await.is_err(),
        }
    }

    /// Stores an empty delta. A former owner cannot read the room, but learns from a refusal that the stream takes no more.
    async fn probe(&self, call: MessageId, number: u32) -> Result<(), Failure> {
        self.send_empty(call, number, StreamStep::Part).await
    }

    async fn send_empty(&self, call: MessageId, number: u32, step: StreamStep) -> Result<(), Failure> {
        let delta = Delta { call, text: String::new(), events: Vec::new() };
        let attributes = Attributes::of_message(Some(self.stream_id()), true).in_stream(Some(step));
        self.send_delta(number, &delta, attributes, None).await
    }

    async fn read<T: Send + 'static>(
        &self,
        query: impl Fn(&View) -> Result<T, RowsError> + Copy + Send + Sync + 'static,
    ) -> T {
        loop {
            if let Ok(view) = self.owned.read().await {
                match self.outbox.rooms.reads().read(&view, query).await {
                    Ok(found) => return found,
                    Err(error) => tracing::error!(room = %self.room, %error, "rows are unreadable"),
                }
            }
            sleep(APP_RETRY).await;
        }
    }

    /// The id of the first delta.
    pub(super) fn stream_id(&self) -> MessageId {
        delta_id(self.id, 0)
    }

    /// Stores the delta of this number, from 0.
    ///
    /// # Errors
    /// The room was deleted, refuses messages, or is still unavailable after `until`.
    pub(super) async fn send_delta(
        &self,
        number: u32,
        delta: &Delta,
        attributes: Attributes,
        until: Option<Instant>,
    ) -> Result<(), Failure> {
        let publish = self.message(delta_id(self.id, number), json(delta), attributes);
        self.publish(&Identity::of_app(&self.room, Via::Room), &publish, until).await
    }

    /// Gives the result to the room's app. As for other events, a fault of the app is retried, since a deploy may fix it.
    pub(super) async fn send_result(&self, call: MessageId, result: Bytes, ends_stream: bool) {
        let from = Identity::of_app(&ReservedName::Calls.room(), Via::Room);
        let id = if sabotage::is(Bug::ResultStoredTwice) { MessageId(rand::random()) } else { self.id };
        // Unlike other parts, it is not quiet: released clients count an answer by its result.
        let mut attributes = Attributes::of_message(ends_stream.then(|| self.stream_id()), false);
        attributes.stream = ends_stream.then_some(StreamStep::End);
        let publish = self.message(id, result, attributes);
        let (begun, mut versions) = (Instant::now(), self.outbox.executor.versions());
        while let Err(failure) = self.publish(&from, &publish, None).await {
            // `conflict`: the room has another result under this id.
            if matches!(failure.error.code, ErrorCode::NotFound | ErrorCode::Recreated | ErrorCode::Conflict)
            {
                return;
            }
            let left = self.outbox.rooms.config().removed_app_grace.saturating_sub(begun.elapsed());
            if !failure.has_app_failed() || left.is_zero() {
                self.log(format!("the result of a call was dropped: {}", failure.error));
                if ends_stream {
                    self.end_without_result(call).await;
                }
                return;
            }
            self.log(format!("the result of a call is tried again for up to {} s", left.as_secs()));
            let _ = timeout(APP_RETRY.max(3 * begun.elapsed()).min(left), versions.changed()).await;
        }
    }

    /// Ends the stream with an empty delta, so that readers stop waiting. No later owner then sends a result.
    async fn end_without_result(&self, call: MessageId) {
        if let Err(failure) = self.send_empty(call, CLOSING_DELTA, StreamStep::End).await {
            self.log(format!("the answer of a call was not ended: {}", failure.error));
        }
    }

    fn message(&self, id: MessageId, data: Bytes, attributes: Attributes) -> Publish {
        let mut publish = publish_of([(id, data)], Some(self.life));
        publish.messages[0].attributes = attributes.boxed();
        publish
    }

    async fn publish(
        &self,
        from: &Identity,
        publish: &Publish,
        until: Option<Instant>,
    ) -> Result<(), Failure> {
        let (rooms, room) = (&self.outbox.rooms, &self.room);
        match self.while_owned(publish_as_owner(rooms, (&self.owned, room), from, publish, until)).await {
            Some(published) => published,
            None => publish_at_any_owner(rooms, room, from, publish, until).await,
        }
    }

    /// Writes to the log of the room's app.
    pub(super) fn log(&self, text: String) {
        match &self.app {
            Some(app) => self.outbox.executor.log(app, Some(&self.room), text),
            None => tracing::warn!(room = %self.room, text, "a call failed"),
        }
    }
}

fn read_stored(rows: &View, life: LifeId, id: MessageId) -> Result<Stored, RowsError> {
    let Some(app) = read::life(rows, life)?.and_then(|room| room.app) else { return Ok(Stored::Ended) };
    if read::knows(rows, life, id)? || read::knows(rows, life, delta_id(id, CLOSING_DELTA))? {
        return Ok(Stored::Ended);
    }
    let (mut written, mut count) = (Written::default(), 0);
    while read::knows(rows, life, delta_id(id, count))? {
        let item = read::message(rows, life, delta_id(id, count))?;
        // The call may have begun before format 4.
        let attributes = item.as_ref().and_then(|item| item.payload.attributes());
        written.is_stream |= attributes.is_some_and(|attributes| attributes.stream.is_some());
        // Trimmed and redacted deltas have no text.
        let content = item.map(|item| item.payload.split().1);
        let delta = content.and_then(|content| serde_json::from_slice::<Delta>(&content.bytes).ok());
        written.text.extend(delta.map(|delta| delta.text));
        count += 1;
    }
    Ok(if count == 0 { Stored::Nothing(app.name) } else { Stored::Begun(written) })
}

/// A UUID of version 8. Later releases must derive the same.
fn delta_id(call: MessageId, number: u32) -> MessageId {
    let mut id = [0; 16];
    blake3::Hasher::new().update(&call.0).update(&number.to_be_bytes()).finalize_xof().fill(&mut id);
    id[6] = 0x80 | id[6] & 0x0f;
    id[8] = 0x80 | id[8] & 0x3f;
    MessageId(id)
}
