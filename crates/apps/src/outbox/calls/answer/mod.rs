//! Reads a model's answer from the events of a stream. Each event's shape selects its provider's module.
//!
//! Content that a result cannot carry is named in its `skipped`.

mod anthropic;
mod chat_completions;
mod finish;
mod gemini;
mod ollama;
mod responses;
#[cfg(test)]
mod tests;
mod tools;

use std::collections::BTreeSet;
use std::mem::take;

use roomkeeper_types::MessageId;
use serde::Serialize;
use serde_json::Value;

use super::events::Event;
use super::exact::{parse_lossy, quote_objects};
use super::intent::Ending;
use tools::{ToolCall, ToolCalls};

pub(super) use finish::FinishReason;
pub(super) use ollama::{is_event as is_ollama_event, is_failed_stream as is_failed_ollama_stream};

/// Names in `skipped`, and the bytes of a name that the service chose. They fit the 1 KiB that a result has beyond its budget.
const SKIPPED_MAX: usize = 8;
const NAME_BYTES_MAX: usize = 40;

/// Where providers may send a tool's arguments as an object instead of its text.
const ARGUMENTS: [&[&str]; 5] = [
    &["candidates", "content", "parts", "functionCall", "args"],
    &["choices", "delta", "tool_calls", "function", "arguments"],
    &["content_block", "input"],
    &["message", "content", "input"],
    &["message", "tool_calls", "function", "arguments"],
];

const REASONING: &str = "reasoning";
const UNKNOWN: &str = "unknown";

/// What a result says about an answer, apart from its text.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Details {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) finish_reason: Option<FinishReason>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tool_calls: Vec<ToolCall>,
    #[serde(skip_serializing_if = "Option::is_none")]
    usage: Option<Usage>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    skipped: BTreeSet<String>,
    /// Whether raw events of an unknown format ended with `[DONE]`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    done: bool,
}

/// Input includes cached tokens, and output includes reasoning.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Usage {
    input_tokens: u64,
    output_tokens: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Provider {
    Anthropic,
    ChatCompletions,
    Gemini,
    Ollama,
    Responses,
}

impl Provider {
    fn of(event: &Value) -> Option<Self> {
        match event {
            _ if chat_completions::is_event(event) => Some(Self::ChatCompletions),
            _ if responses::is_event(event) => Some(Self::Responses),
            _ if anthropic::is_event(event) => Some(Self::Anthropic),
            _ if gemini::is_event(event) => Some(Self::Gemini),
            _ if ollama::is_event(event) => Some(Self::Ollama),
            _ => None,
        }
    }

    fn read(self, event: &Value, answer: &mut Answer) {
        match self {
            Self::Anthropic => anthropic::read(event, answer),
            Self::ChatCompletions => chat_completions::read(event, answer),
            Self::Gemini => gemini::read(event, answer),
            Self::Ollama => ollama::read(event, answer),
            Self::Responses => responses::read(event, answer),
        }
    }
}

/// An answer, as far as it has arrived.
#[derive(Default)]
pub(super) struct Answer {
    /// Whether the room stores the events, so that any shape is acceptable.
    keeps_events: bool,
    provider: Option<Provider>,
    /// Whether any event was a JSON object.
    has_objects: bool,
    /// The text of the current event.
    text: String,
    tools: ToolCalls,
    details: Details,
    /// Why the stream has failed, for the app's log.
    error: Option<String>,
    /// Whether the service has sent its last event.
    is_over: bool,
}

impl Answer {
    pub(super) fn new(keeps_events: bool) -> Self {
        Self { keeps_events, ..Self::default() }
    }

    /// Reads the next event, and returns the text that it adds.
    pub(super) fn read(&mut self, event: &Event) -> String {
        let data = event.data.trim_ascii();
        match parse_lossy(data) {
            _ if event.name == b"error" => self.fail(&String::from_utf8_lossy(data).into()),
            _ if is_done(event) => {
                self.is_over = true;
                self.details.done = self.keeps_events && self.provider.is_none();
            }
            _ if data.is_empty() || event.name == b"ping" => {}
            Ok(mut event) => {
                for path in ARGUMENTS {
                    quote_objects(&mut event, data, path);
                }
                self.read_json(&event);
            }
            // A stream of plain text.
            Err(_) if self.keeps_events && !self.has_objects => {}
            Err(error) if data.starts_with(b"{") => {
                self.error = Some(format!("an event is not valid JSON: {error}"));
            }
            Err(_) => self.skip(UNKNOWN),
        }
        take(&mut self.text)
    }

    fn read_json(&mut self, event: &Value) {
        self.has_objects |= event.is_object();
        let provider = Provider::of(event);
        if let Some(provider) = provider {
            self.provider = Some(provider);
            provider.read(event, self);
        }
        if has_content(&event["error"]) {
            self.fail(&event["error"]);
        } else if event["type"] == "error" {
            self.fail(event);
        } else if provider.is_none() && event["type"] != "ping" {
            self.skip(UNKNOWN);
        }
    }

    /// Whether no further event can change the answer.
    pub(super) fn is_over(&self) -> bool {
        self.is_over || self.error.is_some()
    }

    /// Bytes that the tool calls add to the result.
    pub(super) fn tool_bytes(&self) -> usize {
        self.tools.bytes()
    }

    /// Judges the answer after its last event. `body`: whether the response broke off, which is harmless after a finish reason.
    ///
    /// # Errors
    /// The answer is not whole.
    pub(super) fn check(&self, body: Result<(), Ending>) -> Result<(), Ending> {
        if let Some(error) = &self.error {
            return Err(Ending::interrupted(error));
        }
        if let Some(reason) = &self.details.finish_reason {
            return reason.check();
        }
        body?;
        match self.provider {
            None if self.keeps_events => Ok(()),
            None if !self.details.skipped.is_empty() => Err(Ending::interrupted(
                "the events are not those of OpenAI, Anthropic, Gemini or Ollama: use stream: \"events\"",
            )),
            // Some compatible servers send only `[DONE]`.
            None | Some(Provider::ChatCompletions) if self.is_over => Ok(()),
            _ => Err(Ending::interrupted("the stream ended without a finish reason")),
        }
    }

    /// Only a whole answer has tool calls, so that no app runs a tool with half its arguments.
    pub(super) fn into_details(mut self, call: MessageId, is_whole: bool) -> Details {
        let calls = take(&mut self.tools).finish(call);
        if !calls.is_empty() {
            if is_whole {
                // Most providers say `stop` here.
                self.details.finish_reason = Some(FinishReason::ToolCalls);
                self.details.tool_calls = calls;
            } else {
                self.skip("tool_calls");
            }
        }
        self.details
    }

    fn add_text(&mut self, text: &Value) {
        match text {
            Value::String(text) => self.text.push_str(text),
            other => self.skip_content(UNKNOWN, other),
        }
    }

    fn add_refusal(&mut self, text: &Value) {
        if has_content(text) {
            self.add_text(text);
            self.finish(FinishReason::Refusal);
        }
    }

    /// A later `stop` does not make a cut answer whole.
    fn finish(&mut self, reason: impl Into<Option<FinishReason>>) {
        if let Some(reason) = reason.into()
            && self.details.finish_reason.as_ref().is_none_or(|earlier| earlier.check().is_ok())
        {
            self.details.finish_reason = Some(reason);
        }
    }

    fn fail(&mut self, error: &Value) {
        self.finish(FinishReason::Error);
        self.error = Some(format!("the service reports {:.500}", error.to_string()));
    }

    /// Sums these fields of `counts`. Providers send running totals, and may omit fields that they sent earlier.
    fn count_tokens(&mut self, counts: &Value, input: &[&str], output: &[&str]) {
        let sum = |names: &[&str]| {
            names.iter().filter_map(|name| counts[name].as_u64()).reduce(u64::saturating_add)
        };
        let (input, output) = (sum(input), sum(output));
        if input.or(output).is_some() {
            let usage = self.details.usage.get_or_insert_default();
            usage.input_tokens = usage.input_tokens.max(input.unwrap_or(0));
            usage.output_tokens = usage.output_tokens.max(output.unwrap_or(0));
        }
    }

    fn skip(&mut self, kind: &str) {
        if !self.keeps_events && self.details.skipped.len() < SKIPPED_MAX {
            self.details.skipped.insert(short_name(kind));
        }
    }

    fn skip_content(&mut self, kind: &str, content: &Value) {
        if has_content(content) {
            self.skip(kind);
        }
    }
}

/// Whether this is `[DONE]`, with which many services end a stream.
pub(super) fn is_done(event: &Event) -> bool {
    event.data.trim_ascii() == b"[DONE]"
}

fn has_content(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => false,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        _ => true,
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The fields of an object that have content.
fn fields(object: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let all = object.as_object().into_iter().flatten();
    all.filter(|(_, value)| has_content(value)).map(|(name, value)| (name.as_str(), value))
}

fn type_of(object: &Value) -> &str {
    object["type"].as_str().unwrap_or(UNKNOWN)
}

/// Whether this is the first of the alternative answers that a request can ask for.
fn is_first(choice: &Value) -> bool {
    choice["index"].as_u64().unwrap_or(0) == 0
}

fn short_name(name: &str) -> String {
    name.chars().take(NAME_BYTES_MAX).map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect()
}
