//! Reads the text of an answer from server-sent events, as OpenAI-compatible servers send them.

use serde_json::Value;

/// Bytes of one event.
const EVENT_BYTES_MAX: usize = 256 << 10;

/// What an event says.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Part {
    Text(String),
    /// The answer is complete, though events may follow.
    Finished,
    /// No event follows.
    Done,
    /// The service reports this error.
    Error(String),
}

/// An event has more than these bytes.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct EventTooLarge(pub(super) usize);

/// Splits chunks into events.
#[derive(Default)]
pub(super) struct Decoder {
    /// The incomplete last line.
    line: Vec<u8>,
    /// The data of the incomplete last event.
    data: Vec<u8>,
    /// Whether the last byte was a carriage return.
    is_after_cr: bool,
}

impl Decoder {
    /// Returns what the events that end in this chunk say. Skips events of other shapes.
    pub(super) fn push(&mut self, chunk: &[u8]) -> Result<Vec<Part>, EventTooLarge> {
        let mut parts = Vec::new();
        for &byte in chunk {
            match (byte, std::mem::replace(&mut self.is_after_cr, byte == b'\r')) {
                (b'\n', true) => {}
                (b'\n' | b'\r', _) => self.end_line(&mut parts),
                _ if self.line.len() + self.data.len() >= EVENT_BYTES_MAX => {
                    return Err(EventTooLarge(EVENT_BYTES_MAX));
                }
                _ => self.line.push(byte),
            }
        }
        Ok(parts)
    }

    fn end_line(&mut self, parts: &mut Vec<Part>) {
        if self.line.is_empty() {
            read_event(self.data.trim_ascii(), parts);
            self.data.clear();
        } else if let Some(data) = self.line.strip_prefix(b"data:") {
            self.data.extend_from_slice(data);
            self.data.push(b'\n');
        }
        self.line.clear();
    }
}

fn read_event(data: &[u8], parts: &mut Vec<Part>) {
    if data == b"[DONE]" {
        return parts.push(Part::Done);
    }
    let Ok(event) = serde_json::from_slice::<Value>(data) else { return };
    let choice = &event["choices"][0];
    parts.extend(choice["delta"]["content"].as_str().map(|text| Part::Text(text.to_owned())));
    if !event["error"].is_null() {
        parts.push(Part::Error(event["error"].to_string()));
    } else if choice["finish_reason"].is_string() {
        parts.push(Part::Finished);
    }
}
