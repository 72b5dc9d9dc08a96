//! Splits a streamed response into events: server-sent events, or lines of JSON.

use std::mem::{replace, take};

/// Bytes of one event.
const EVENT_BYTES_MAX: usize = 256 << 10;
pub(super) const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// One event. Its name, its data or both are not empty.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Event {
    pub(super) name: Vec<u8>,
    pub(super) data: Vec<u8>,
}

/// An event has more than these bytes.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct EventTooLarge(pub(super) usize);

/// Splits chunks into events.
#[derive(Default)]
pub(super) struct Decoder {
    /// Whether each line is an event's data. Otherwise the input is server-sent events.
    pub(super) is_json_lines: bool,
    /// Whether the input so far ends within an event.
    pub(super) is_within_event: bool,
    /// The incomplete last line and event.
    line: Vec<u8>,
    event: Event,
    /// Whether the last byte was a carriage return.
    is_after_cr: bool,
}

impl Decoder {
    /// Returns the events that end in this chunk.
    pub(super) fn push(&mut self, chunk: &[u8]) -> Result<Vec<Event>, EventTooLarge> {
        let mut events = Vec::new();
        for &byte in chunk {
            match (byte, replace(&mut self.is_after_cr, byte == b'\r')) {
                (b'\n', true) => {}
                (b'\n' | b'\r', _) => events.extend(self.end_line()),
                _ if self.pending_bytes() >= EVENT_BYTES_MAX => return Err(EventTooLarge(EVENT_BYTES_MAX)),
                _ => self.line.push(byte),
            }
        }
        self.is_within_event = self.pending_bytes() > 0;
        Ok(events)
    }

    fn pending_bytes(&self) -> usize {
        self.line.len() + self.event.name.len() + self.event.data.len()
    }

    fn end_line(&mut self) -> Option<Event> {
        let line = self.line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&self.line);
        let ends_event = self.is_json_lines || line.is_empty();
        if let Some(data) = if self.is_json_lines { Some(line) } else { field(line, b"data") } {
            self.event.data.extend_from_slice(data);
            self.event.data.push(b'\n');
        } else if let Some(name) = field(line, b"event") {
            self.event.name = name.to_vec();
        }
        self.line.clear();
        let mut event = ends_event.then(|| take(&mut self.event))?;
        event.data.pop();
        (event != Event::default()).then_some(event)
    }
}

/// The line's value, if it sets this field.
fn field<'a>(line: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
    match line.strip_prefix(name)? {
        [b':', b' ', value @ ..] | [b':', value @ ..] | value @ [] => Some(value),
        _ => None,
    }
}
