//! The entries of a delta's `events`.
//!
//! The AI SDK wraps each token in an event that is many times its size. Such events are joined, so that long answers fit a stream.

use std::ops::Range;

use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use super::events::Event;
use super::exact::{json_or_text, parse_lossy};

/// Characters in each piece of a long text. A piece fits a delta even if all of them need an escape.
const PIECE_CHARS: usize = 8 << 10;

/// An event, as the room stores it.
pub(super) struct RawEvent {
    json: String,
    /// In an event of the AI SDK that adds text: where that text is, between its quotes.
    text: Option<Range<usize>>,
}

impl RawEvent {
    /// The event's data, with its name unless the data's `type` repeats that.
    pub(super) fn of(event: &Event) -> Self {
        let name = String::from_utf8_lossy(&event.name);
        // Within a delta, its `events` and the object with the name.
        let data = json_or_text(&event.data, 3).to_string();
        let repeats_name = || parse_lossy(&event.data).is_ok_and(|data| data["type"] == *name);
        if name.is_empty() || name == "message" || repeats_name() {
            Self { text: find_text(&data), json: data }
        } else {
            Self { json: format!(r#"{{"data":{data},"event":{}}}"#, Value::from(&*name)), text: None }
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.json.len()
    }

    /// Appends the text of an event that differs in nothing else. Returns the added bytes, or `None` if the two stay apart.
    pub(super) fn join(&mut self, next: &Self) -> Option<usize> {
        let own = self.text.as_mut()?;
        let added = next.text.clone()?;
        let is_alike = self.json[..own.start] == next.json[..added.start]
            && self.json[own.end..] == next.json[added.end..];
        if !is_alike {
            return None;
        }
        let added = &next.json[added];
        self.json.insert_str(own.end, added);
        own.end += added.len();
        Some(added.len())
    }

    /// Divides an event with a long text into several.
    pub(super) fn split(self) -> Vec<Self> {
        let Some(range) = self.text.clone().filter(|range| range.len() > PIECE_CHARS) else {
            return vec![self];
        };
        let Ok(text) = serde_json::from_str::<String>(&self.json[range.start - 1..=range.end]) else {
            return vec![self];
        };
        let piece = |chars: &[char]| {
            let quoted = Value::from(chars.iter().collect::<String>()).to_string();
            let escaped = &quoted[1..quoted.len() - 1];
            Self {
                json: [&self.json[..range.start], escaped, &self.json[range.end..]].concat(),
                text: Some(range.start..range.start + escaped.len()),
            }
        };
        let chars: Vec<char> = text.chars().collect();
        chars.chunks(PIECE_CHARS).map(piece).collect()
    }

    pub(super) fn into_json(self) -> Box<RawValue> {
        RawValue::from_string(self.json).expect("only the content of a string has changed")
    }
}

fn find_text(json: &str) -> Option<Range<usize>> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Chunk<'a> {
        #[serde(rename = "type")]
        kind: String,
        #[serde(borrow)]
        delta: Option<&'a RawValue>,
        #[serde(borrow)]
        input_text_delta: Option<&'a RawValue>,
    }
    let chunk: Chunk = serde_json::from_str(json).ok()?;
    let field = match chunk.kind.as_str() {
        "text-delta" | "reasoning-delta" => chunk.delta,
        "tool-input-delta" => chunk.input_text_delta,
        _ => None,
    };
    let text = field?.get().strip_prefix('"')?.strip_suffix('"')?;
    let start = text.as_ptr().addr() - json.as_ptr().addr();
    Some(start..start + text.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delta(id: &str, text: &str) -> RawEvent {
        let data = format!(r#"{{"type":"text-delta","id":"{id}","delta":"{text}","more":1}}"#);
        RawEvent::of(&Event { name: Vec::new(), data: data.into_bytes() })
    }

    #[test]
    fn events_are_joined_only_if_they_differ_in_their_text_alone() {
        let mut first = delta("a", "a");
        assert_eq!(first.join(&delta("a", r#"\"b"#)), Some(3));
        assert_eq!(first.join(&delta("b", "c")), None);
        assert_eq!(first.join(&delta("a", r"\ud83d")), None);
        assert_eq!(first.into_json().get(), delta("a", r#"a\"b"#).json);
    }

    #[test]
    fn pieces_of_a_long_text_add_up_to_it() {
        let text = r"😀\u0001".repeat(PIECE_CHARS + 1);
        let mut pieces = delta("a", &text).split().into_iter();
        let mut whole = pieces.next().unwrap();
        assert_eq!(pieces.filter_map(|piece| whole.join(&piece)).count(), 2);
        assert_eq!(whole.json, delta("a", &text).json);
    }
}
