//! Assembles tool calls from their fragments.

use roomkeeper_types::MessageId;
use serde::Serialize;
use serde_json::Value;

use super::super::intent::escaped_len;

/// Upper bound of what a call's field names, a generated id and empty arguments add to a result.
const CALL_BYTES: usize = 80;

/// An entry of a result's `toolCalls`.
#[derive(Default, Serialize)]
pub(super) struct ToolCall {
    /// The number by which later fragments name the call.
    #[serde(skip)]
    index: Option<u64>,
    id: String,
    name: String,
    /// JSON text, as the model wrote it.
    arguments: String,
    /// Gemini's `thoughtSignature`, which the next request must repeat.
    #[serde(skip_serializing_if = "String::is_empty")]
    signature: String,
}

/// What one event says about a call.
#[derive(Default)]
pub(super) struct Fragment<'a> {
    pub(super) index: Option<u64>,
    pub(super) id: Option<&'a str>,
    pub(super) name: Option<&'a str>,
    /// The next part of their text, or all of them as an object.
    pub(super) arguments: Option<&'a Value>,
    pub(super) signature: Option<&'a str>,
}

#[derive(Default)]
pub(super) struct ToolCalls {
    calls: Vec<ToolCall>,
    bytes: usize,
}

impl ToolCalls {
    /// Begins a call.
    pub(super) fn begin(&mut self, fragment: &Fragment) {
        self.calls.push(ToolCall { index: fragment.index, ..ToolCall::default() });
        self.bytes += CALL_BYTES;
        self.extend(fragment);
    }

    /// Continues the latest call with the fragment's index and id. Returns whether there is one.
    pub(super) fn extend(&mut self, fragment: &Fragment) -> bool {
        let id = fragment.id.unwrap_or_default();
        // Some servers give all calls one index. Others give each fragment a new id, but only the first a name.
        let may_begin = !id.is_empty() && fragment.name.is_some_and(|name| !name.is_empty());
        let Some(call) = self.calls.iter_mut().rfind(|call| call.index == fragment.index) else {
            return false;
        };
        if may_begin && !call.id.is_empty() && call.id != id {
            return false;
        }
        for (field, value) in [
            (&mut call.id, fragment.id),
            (&mut call.name, fragment.name),
            (&mut call.signature, fragment.signature),
        ] {
            if let Some(value) = value.filter(|_| field.is_empty()) {
                self.bytes += escaped_len(value);
                field.push_str(value);
            }
        }
        let arguments = match fragment.arguments {
            None | Some(Value::Null) => "",
            Some(Value::String(text)) => text,
            Some(object) => &object.to_string(),
        };
        self.bytes += escaped_len(arguments);
        call.arguments.push_str(arguments);
        true
    }

    /// An upper bound of their bytes as JSON.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The calls in order, each with an id and arguments. Generated ids differ between the answers of a chat.
    pub(super) fn finish(mut self, answer: MessageId) -> Vec<ToolCall> {
        for (number, call) in self.calls.iter_mut().enumerate() {
            if call.id.is_empty() {
                call.id = format!("call_{:.8}_{number}", answer.to_string());
            }
            if call.arguments.is_empty() {
                call.arguments.push_str("{}");
            }
        }
        self.calls
    }
}
