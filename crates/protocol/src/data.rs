//! Validates the JSON content of messages.

use bytes::Bytes;
use serde::de::IgnoredAny;

use crate::{Data, Error};

/// Deepest nesting of arrays and objects in a message's data. Parsers have limits of their own, from about 100 on.
const DEPTH_MAX: usize = 64;
/// Most characters of a number in a message's data.
const NUMBER_MAX: usize = 1_000;
/// A number without an exponent and with at most this many characters fits into a double.
const NUMBER_SURE: usize = 300;

impl Data {
    /// JSON content, checked: the UTF-8 text of exactly one JSON value. White space around it is refused,
    /// since JSON frames would not carry it and what is read would differ from what was sent.
    ///
    /// # Errors
    /// `bad_request` that says what is wrong with the text.
    pub fn json(text: impl Into<Bytes>) -> Result<Self, Error> {
        let bytes = text.into();
        let wrong = |why: &dyn std::fmt::Display| {
            Error::bad_request(format!("data: expected the text of exactly one JSON value: {why}"))
        };
        let text = std::str::from_utf8(&bytes).map_err(|e| wrong(&e))?;
        serde_json::from_str::<IgnoredAny>(text).map_err(|e| wrong(&e))?;
        if text.starts_with(is_json_space) || text.ends_with(is_json_space) {
            return Err(wrong(&"leading and trailing white space is not allowed"));
        }
        Ok(Self::Json(bytes))
    }

    /// JSON content: a text as a JSON string.
    #[must_use]
    pub fn json_string(text: &str) -> Self {
        Self::Json(serde_json::Value::from(text).to_string().into())
    }
}

impl Default for Data {
    /// `null`.
    fn default() -> Self {
        Self::Json(Bytes::from_static(b"null"))
    }
}

/// Checks that a consumer can read data, the text of one JSON value. A message that many parsers refuse would stop all
/// consumers of its room, again at each join. Of strings only the escapes are looked at, so this costs little.
///
/// # Errors
/// `bad_request`: it is nested more than 64 deep, has a number of more than 1,000 characters or beyond the range
/// of a double, or half a surrogate pair.
pub fn check_readable(text: &[u8]) -> Result<(), Error> {
    let (mut at, mut depth) = (0, 0_usize);
    while let Some(byte) = text.get(at) {
        match byte {
            b'"' => at = string_end(text, at + 1)?,
            b'[' | b'{' if depth == DEPTH_MAX => {
                let text = format!("data: expected arrays and objects nested at most {DEPTH_MAX} deep");
                return Err(Error::bad_request(text));
            }
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.saturating_sub(1),
            b'-' | b'0'..=b'9' => {
                let rest = &text[at..];
                let len = rest.iter().position(|byte| !is_of_number(*byte)).unwrap_or(rest.len());
                check_number(&rest[..len])?;
                at += len;
                continue;
            }
            _ => {}
        }
        at += 1;
    }
    Ok(())
}

/// Where the quote is that ends the string which begins at `at`.
///
/// # Errors
/// `bad_request`: an escape of the string is half a surrogate pair.
fn string_end(text: &[u8], mut at: usize) -> Result<usize, Error> {
    while let Some(found) = text.get(at..).and_then(|rest| memchr::memchr2(b'"', b'\\', rest)) {
        at += found;
        if text[at] == b'"' {
            return Ok(at);
        }
        at += match (utf16_escape(text, at), utf16_escape(text, at + 6)) {
            (Some(0xd800..=0xdbff), Some(0xdc00..=0xdfff)) => 12,
            (Some(0xd800..=0xdfff), _) => {
                return Err(Error::bad_request(
                    "data: expected surrogates in pairs, such as \\ud83d\\ude00, got one without the other; was a text cut \
                     within a character?",
                ));
            }
            // The character behind a backslash never ends the string.
            _ => 2,
        };
    }
    Ok(text.len())
}

/// What an escape `\uXXXX` at `at` stands for, if there is one.
fn utf16_escape(text: &[u8], at: usize) -> Option<u16> {
    let digits = text.get(at..at + 6)?.strip_prefix(b"\\u")?;
    u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
}

fn is_of_number(byte: u8) -> bool {
    matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E')
}

fn check_number(number: &[u8]) -> Result<(), Error> {
    if number.len() <= NUMBER_SURE && !number.iter().any(|byte| matches!(byte, b'e' | b'E')) {
        return Ok(());
    }
    if number.len() > NUMBER_MAX {
        let text = format!("data: expected numbers of at most {NUMBER_MAX} characters, got {}", number.len());
        return Err(Error::bad_request(text));
    }
    let value = std::str::from_utf8(number).ok().and_then(|number| number.parse::<f64>().ok());
    match value {
        Some(value) if value.is_finite() => Ok(()),
        _ => Err(Error::bad_request(
            "data: expected numbers within the range of a double, up to about 1.8e308",
        )),
    }
}

fn is_json_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n' | '\r')
}
