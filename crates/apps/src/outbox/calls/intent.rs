//! The JSON of calls: what the library tells, and the event that returns. Keep it in step with clients/app/src/library.js.

use std::time::Duration;

use bytes::Bytes;
use roomkeeper_host::metrics::Label;
use roomkeeper_types::MessageId;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use super::answer::Details;
use crate::metrics::CallOutcome;

/// Bytes of a result's body, or text and tool calls, as JSON, with its type and context. The result then fits a message, and its text a row.
const RESULT_BYTES_MAX: usize = 63 << 10;

/// An event for the address of calls.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Order {
    Call(Intent),
    Cancel(MessageId),
}

/// A call, as its handler made it.
#[derive(Deserialize)]
pub(super) struct Intent {
    /// Known to the app, the service and readers of the room.
    pub(super) id: MessageId,
    pub(super) service: String,
    pub(super) request: Box<RawValue>,
    reply: String,
    #[serde(default, deserialize_with = "present")]
    context: Option<Box<RawValue>>,
    pub(super) stream: bool,
    /// `stream: "events"`. It is a separate field, so that an owner of an earlier release still reads the call.
    #[serde(default)]
    pub(super) events: bool,
    /// The message that the streamed answer replies to.
    #[serde(rename = "ref")]
    pub(super) reference: Option<MessageId>,
    /// 1, or one more than the depth of the call whose result made this one.
    pub(super) depth: u32,
}

/// Keeps `null` apart from a missing field.
fn present<'de, D: Deserializer<'de>>(field: D) -> Result<Option<Box<RawValue>>, D::Error> {
    Box::deserialize(field).map(Some)
}

/// How a call ended.
pub(super) struct Ending {
    pub(super) outcome: CallOutcome,
    pub(super) status: Option<u16>,
    pub(super) body: Option<Box<RawValue>>,
    /// Of a streamed response.
    pub(super) details: Option<Box<Details>>,
    /// For the app's log.
    pub(super) reason: Option<String>,
    /// The room has ended the call, through no fault of the service.
    pub(super) is_by_room: bool,
}

impl Ending {
    pub(super) fn new(outcome: CallOutcome) -> Self {
        Self { outcome, status: None, body: None, details: None, reason: None, is_by_room: false }
    }

    pub(super) fn failed(outcome: CallOutcome, reason: impl Into<String>) -> Self {
        Self { reason: Some(reason.into()), ..Self::new(outcome) }
    }

    pub(super) fn interrupted(why: impl Into<String>) -> Self {
        Self::failed(CallOutcome::Interrupted, why)
    }

    pub(super) fn timed_out(what: &str, limit: Duration) -> Self {
        Self::failed(CallOutcome::Timeout, format!("{what} within {} s", limit.as_secs()))
    }

    pub(super) fn too_large(what: &str, max: usize) -> Self {
        Self::failed(CallOutcome::TooLarge, format!("{what} has more than {max} bytes"))
    }
}

impl Intent {
    /// Bytes that the result has left for its body, text and tool calls.
    pub(super) fn budget(&self) -> usize {
        let context = self.context.as_ref().map_or(0, |context| context.get().len());
        RESULT_BYTES_MAX.saturating_sub(json_len(&self.reply) + context)
    }

    /// The result. `text`: that of a stream's deltas.
    pub(super) fn result(&self, ending: &Ending, text: &str) -> Bytes {
        #[derive(Serialize)]
        struct Event<'a> {
            #[serde(rename = "type")]
            kind: &'a str,
            call: MessageId,
            #[serde(skip_serializing_if = "Option::is_none")]
            context: Option<&'a RawValue>,
            ok: bool,
            #[serde(skip_serializing_if = "Option::is_none")]
            status: Option<u16>,
            #[serde(skip_serializing_if = "Option::is_none")]
            body: Option<&'a RawValue>,
            #[serde(skip_serializing_if = "Option::is_none")]
            text: Option<&'a str>,
            #[serde(skip_serializing_if = "Option::is_none")]
            error: Option<&'a str>,
            #[serde(flatten)]
            details: Option<&'a Details>,
            depth: u32,
        }
        let ok = ending.outcome == CallOutcome::Ok;
        json(&Event {
            kind: &self.reply,
            call: self.id,
            context: self.context.as_deref(),
            ok,
            status: ending.status,
            body: ending.body.as_deref(),
            text: self.stream.then_some(text),
            error: (!ok).then(|| ending.outcome.value()),
            details: ending.details.as_deref(),
            depth: self.depth,
        })
    }
}

pub(super) fn json(value: &(impl Serialize + ?Sized)) -> Bytes {
    serde_json::to_vec(value).expect("strings, numbers and JSON values are valid JSON").into()
}

pub(super) fn json_len(value: &(impl Serialize + ?Sized)) -> usize {
    json(value).len()
}

/// Bytes of a text as JSON, without the quotes.
pub(super) fn escaped_len(text: &str) -> usize {
    json_len(text) - 2
}
