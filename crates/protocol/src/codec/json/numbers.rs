//! Whole numbers as Lua, PHP and Dart write them: `2.0`, `2e0`.
//!
//! Serde takes those for fractions. So a text that does not read is rewritten and read again, and other clients pay nothing.

use std::fmt::Write;

use roomkeeper_types::json::whole_number;
use serde::de::{DeserializeOwned, IgnoredAny};

/// Fields whose values are the user's, and stay byte for byte.
const OPAQUE: [&str; 3] = ["data", "args", "meta"];

/// The text with its whole numbers as integers. `None`: it has no other spelling of one, or is not JSON.
pub(super) fn with_integers(text: &str) -> Option<String> {
    let (mut out, mut copied, mut at) = (String::new(), 0, 0);
    // The keys in a heartbeat are rooms, and it has no opaque fields.
    let (mut depth, mut is_heartbeat) = (0_usize, false);
    while let Some(&byte) = text.as_bytes().get(at) {
        let rest = text.get(at..)?;
        at += match byte {
            b'"' => {
                let (key, len) = first_value::<String>(rest)?;
                let value = rest[len..].trim_start().strip_prefix(':');
                is_heartbeat |= depth == 1 && key == "heartbeat" && value.is_some();
                match value.filter(|_| !is_heartbeat && OPAQUE.contains(&key.as_str())) {
                    Some(value) => rest.len() - value.len() + first_value::<IgnoredAny>(value)?.1,
                    None => len,
                }
            }
            b'-' | b'0'..=b'9' => {
                let len = rest
                    .find(|c| !matches!(c, '0'..='9' | '-' | '+' | '.' | 'e' | 'E'))
                    .unwrap_or(rest.len());
                if let Some(whole) =
                    whole_number(&rest[..len]).filter(|_| rest[..len].contains(['.', 'e', 'E']))
                {
                    write!(out, "{}{whole}", &text[copied..at]).ok()?;
                    copied = at + len;
                }
                len
            }
            b'{' | b'}' => {
                depth = if byte == b'{' { depth + 1 } else { depth.checked_sub(1)? };
                1
            }
            _ => 1,
        };
    }
    (copied > 0).then(|| out + &text[copied..])
}

/// The value that the text begins with, and where it ends.
fn first_value<T: DeserializeOwned>(text: &str) -> Option<(T, usize)> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter();
    Some((values.next()?.ok()?, values.byte_offset()))
}
