//! Turns JSON decoding errors into messages that name the field, the expected value and the actual one.
//!
//! Serde's errors do not name the field and speak of Rust's types. So the text is read again by a reader that keeps track
//! of where it is: only clients that send nonsense wait for it.

use std::borrow::Cow;
use std::collections::HashMap;

use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use serde_path_to_error::Segment;

use crate::codec::excerpt;
use crate::command::{EDIT, REDACT};
use crate::{CommandKind, Error};

/// The command whose values no error repeats: they may be a token.
const SECRET: &str = "hello";

/// What serde calls the values that are expected, and what they are to a client.
const WORDS: [(&str, &str); 7] = [
    ("a string", "text"),
    ("a boolean", "true or false"),
    ("a sequence", "an array"),
    ("u64", "a whole number, 0 or more"),
    ("u32", "a whole number, 0 to 4294967295"),
    ("a nonzero u32", "a whole number from 1 to 4294967295"),
    ("string or map", "text"),
];

/// Explains why `text`, an object called `name`, is no `T`.
pub(super) fn explain<T: DeserializeOwned>(text: &str, name: &str) -> Error {
    Error::bad_request(match Failure::of::<T>(text) {
        Some(failure) => failure.describe(text, name),
        None => format!("{name}: expected another object"),
    })
}

struct Failure {
    path: Vec<Segment>,
    /// In serde's words.
    message: String,
}

impl Failure {
    fn of<T: DeserializeOwned>(text: &str) -> Option<Self> {
        let failure = Self::first::<T>(text)?;
        let missing =
            failure.message.strip_prefix("missing field `").and_then(|field| field.strip_suffix('`'));
        let Some(field) = missing else { return Some(failure) };
        // Serde does not say what it expects there, but does if the field is `null`.
        let object = value(text, &failure.path)?;
        let begin = object.as_ptr().addr() - text.as_ptr().addr() + 1;
        let comma = if object[1..].trim_start().starts_with('}') { "" } else { "," };
        let with_null = format!("{}\"{field}\":null{comma}{}", &text[..begin], &text[begin..]);
        let message = match Self::first::<T>(&with_null) {
            Some(failure) if failure.message.contains(", expected ") => failure.message,
            _ => "null, expected any JSON value, or data_b64".to_owned(),
        };
        let path = failure.path.into_iter().chain([Segment::Map { key: field.to_owned() }]).collect();
        Some(Self { path, message })
    }

    fn first<T: DeserializeOwned>(text: &str) -> Option<Self> {
        let read = serde_path_to_error::deserialize::<_, T>(&mut serde_json::Deserializer::from_str(text));
        let error = read.err()?;
        let path = error.path().iter().cloned().collect();
        let error = error.into_inner();
        let position = format!(" at line {} column {}", error.line(), error.column());
        let message = error.to_string();
        Some(Self { path, message: message.strip_suffix(&position).unwrap_or(&message).to_owned() })
    }

    fn describe(&self, text: &str, name: &str) -> String {
        // The path within the command.
        let path = match self.path.as_slice() {
            [Segment::Map { key }, rest @ ..] if !rest.is_empty() && is_command(key) => rest,
            path => path,
        };
        let mut place = String::new();
        for segment in path {
            let dot = if place.is_empty() || matches!(segment, Segment::Seq { .. }) { "" } else { "." };
            place = format!("{place}{dot}{segment}");
        }
        let (problem, expected) = match self.message.rsplit_once(", expected ") {
            Some((problem, expected)) => (problem, expected),
            // What serde_json says of a number in the place of an enum's name.
            None if self.message == "expected value" => ("", "a string"),
            None if place.is_empty() => return self.message.clone(),
            None => return format!("{place}: {}", self.message),
        };
        if place.is_empty() {
            name.clone_into(&mut place);
        }
        if let Some(field) = problem.strip_prefix("unknown field ") {
            let (field, expected) = (field.trim_matches('`'), expected.replace('`', ""));
            // The path lacks the field if the object has inline parts.
            return match self.path.last() {
                Some(Segment::Map { key }) if key == field => format!("{place}: expected {expected}"),
                _ => format!("{place}: unknown field {:?}, expected {expected}", excerpt(field)),
            };
        }
        let words = WORDS.into_iter().find(|(serde, _)| *serde == expected);
        let expected = words.map_or_else(|| expected.replace('`', "\""), |(_, words)| words.to_owned());
        let is_secret = matches!(self.path.first(), Some(Segment::Map { key }) if key == SECRET);
        match value(text, &self.path) {
            _ if is_secret => format!("{place}: expected {expected}"),
            None | Some("null") => format!("{place}: expected {expected}, got nothing"),
            Some(value) => format!("{place}: expected {expected}, got {}", excerpt(value)),
        }
    }
}

fn is_command(name: &str) -> bool {
    CommandKind::from_name(name).is_some() || [EDIT, REDACT].contains(&name)
}

/// The text of the value at the path.
fn value<'a>(text: &'a str, path: &[Segment]) -> Option<&'a str> {
    path.iter().try_fold(text.trim(), |text, segment| {
        let value = match segment {
            Segment::Seq { index } => *serde_json::from_str::<Vec<&RawValue>>(text).ok()?.get(*index)?,
            Segment::Map { key } | Segment::Enum { variant: key } => {
                serde_json::from_str::<HashMap<Cow<'_, str>, &RawValue>>(text).ok()?.remove(key.as_str())?
            }
            Segment::Unknown => return None,
        };
        Some(value.get())
    })
}
