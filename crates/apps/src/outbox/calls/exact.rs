//! Keeps a service's JSON as it was written. A [`Value`] sorts keys, and can change a number's last digits.

use std::collections::HashMap;

use roomkeeper_protocol::check_readable;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

/// The JSON of these bytes if a message can hold it, or else their text. `levels`: how deep it will be nested in that message.
pub(super) fn json_or_text(bytes: &[u8], levels: usize) -> Box<RawValue> {
    let is_readable = |json: &&RawValue| {
        let nested = format!("{}{json}{}", "[".repeat(levels), "]".repeat(levels));
        check_readable(nested.as_bytes()).is_ok()
    };
    let stored = match serde_json::from_slice::<&RawValue>(bytes).ok().filter(is_readable) {
        Some(json) => RawValue::from_string(without_blanks(json.get())),
        None => to_raw_value(&String::from_utf8_lossy(bytes)),
    };
    stored.expect("both are valid JSON")
}

/// Removes the white space between the tokens of valid JSON.
fn without_blanks(json: &str) -> String {
    let mut is_in_string = false;
    let mut is_escaped = false;
    let mut compact = json.to_owned();
    compact.retain(|c| {
        is_in_string ^= c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_in_string || !c.is_ascii_whitespace()
    });
    compact
}

/// Parses JSON, with U+FFFD for each half of a surrogate pair.
pub(super) fn parse_lossy(json: &[u8]) -> serde_json::Result<Value> {
    serde_json::from_slice(json).or_else(|_| serde_json::from_slice(&without_halves(json)))
}

fn without_halves(json: &[u8]) -> Vec<u8> {
    let unit = |at: usize| {
        let digits = json.get(at..at + 6)?.strip_prefix(b"\\u")?;
        u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
    };
    let mut mended = json.to_vec();
    let mut at = 0;
    while at < json.len() {
        at += match (unit(at), unit(at + 6)) {
            (Some(0xd800..=0xdbff), Some(0xdc00..=0xdfff)) => 12,
            (Some(0xd800..=0xdfff), _) => {
                mended[at..at + 6].copy_from_slice(b"\\ufffd");
                6
            }
            _ if json[at] == b'\\' => 2,
            _ => 1,
        };
    }
    mended
}

/// Replaces each object at `path` with its text in `json`, from which `value` was parsed. The path passes through arrays. Empty objects stay.
pub(super) fn quote_objects(value: &mut Value, json: &[u8], path: &[&str]) {
    if !has_object(value, path) {
        return;
    }
    match (value, path) {
        (Value::Array(items), _) => {
            let texts: Vec<&RawValue> = serde_json::from_slice(json).unwrap_or_default();
            for (item, text) in items.iter_mut().zip(texts) {
                quote_objects(item, text.get().as_bytes(), path);
            }
        }
        (Value::Object(fields), [name, rest @ ..]) => {
            let texts: HashMap<String, &RawValue> = serde_json::from_slice(json).unwrap_or_default();
            if let (Some(field), Some(text)) = (fields.get_mut(*name), texts.get(*name)) {
                quote_objects(field, text.get().as_bytes(), rest);
            }
        }
        (object, _) => *object = String::from_utf8_lossy(json).into(),
    }
}

fn has_object(value: &Value, path: &[&str]) -> bool {
    match (value, path) {
        (Value::Object(fields), []) => !fields.is_empty(),
        (_, []) => false,
        (Value::Array(items), _) => items.iter().any(|item| has_object(item, path)),
        (_, [name, rest @ ..]) => has_object(&value[*name], rest),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_keeps_its_spelling_unless_a_message_cannot_hold_it() {
        let stored = |text: &str| json_or_text(text.as_bytes(), 1).to_string();
        assert_eq!(
            stored(" {\"b\":90.28571428571429,\r\n\"a\":1.0}\n"),
            r#"{"b":90.28571428571429,"a":1.0}"#
        );
        assert_eq!(stored(r#"[ "\" \\", " " ]"#), r#"["\" \\"," "]"#);
        let deep = "[".repeat(64) + &"]".repeat(64);
        for text in [r#"["\ud83d"]"#, "1e999", deep.as_str(), "{", ""] {
            assert_eq!(stored(text), Value::from(text).to_string());
        }
    }

    #[test]
    fn only_halves_of_characters_are_replaced() {
        let parsed = parse_lossy(br#""\ud83d\ud83d\ude00\\ud83d\ude00""#).unwrap();
        assert_eq!(parsed, "\u{fffd}😀\\ud83d\u{fffd}");
    }
}
