//! Finds the strings in a message's JSON.
//!
//! The reader is our own, because `serde_json` refuses some JSON that rooms store: deep nesting, huge numbers and half characters.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::BTreeMap;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::fold::fold;

/// The string values of one message, and the names of its files.
#[derive(Debug, Default)]
pub struct Text<'j> {
    pub(crate) values: Vec<Value<'j>>,
    /// They belong to no field, and count in every search.
    pub(crate) file_names: Vec<Value<'j>>,
}

#[derive(Debug)]
pub(crate) struct Value<'j> {
    pub(crate) field: Field,
    pub(crate) original: Cow<'j, str>,
    folded: OnceCell<String>,
}

impl<'j> Text<'j> {
    /// Adds the strings of a JSON value.
    pub fn add(&mut self, json: &'j [u8]) {
        visit_strings(json, |field, original| self.push(field, original));
    }

    /// Adds a stream's parts. They may split words, so the strings of each field are joined.
    pub fn add_parts<'p>(&mut self, parts: impl IntoIterator<Item = &'p [u8]>) {
        let mut joined = BTreeMap::<Field, String>::new();
        for part in parts {
            visit_strings(part, |field, piece| joined.entry(field).or_default().push_str(&piece));
        }
        for (field, original) in joined {
            self.push(field, Cow::Owned(original));
        }
    }

    /// Adds one of the message's files.
    pub fn add_file(&mut self, name: &'j str) {
        self.file_names.push(Value { field: Field::ROOT, original: name.into(), folded: OnceCell::new() });
    }

    fn push(&mut self, field: Field, original: Cow<'j, str>) {
        self.values.push(Value { field, original, folded: OnceCell::new() });
    }
}

impl Value<'_> {
    pub(crate) fn folded(&self) -> &str {
        self.folded.get_or_init(|| fold(&self.original))
    }
}

/// The hash of a JSON pointer. Unlike the pointer's text, it costs the same at every depth.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Field(u64);

impl Field {
    const ROOT: Self = Self(0);

    /// `None` unless it is a pointer of RFC 6901.
    pub(crate) fn parse(pointer: &str) -> Option<Self> {
        let mut keys = pointer.split('/');
        let descend = |parent: Self, key: &str| parent.member(&key.replace("~1", "/").replace("~0", "~"));
        (keys.next() == Some("")).then(|| keys.fold(Self::ROOT, descend))
    }

    /// A pointer does not say whether a number is a key or an index.
    fn member(self, key: &str) -> Self {
        match key.parse::<u64>() {
            Ok(index) => self.element(index),
            Err(_) => Self(xxh3_64_with_seed(key.as_bytes(), self.0)),
        }
    }

    fn element(self, index: u64) -> Self {
        Self(xxh3_64_with_seed(&index.to_le_bytes(), !self.0))
    }
}

/// An object or array that has not ended yet.
enum Container {
    Object(Field),
    Array { field: Field, index: u64 },
}

/// Visits each string value of valid JSON. Other input gives arbitrary strings.
fn visit_strings<'j>(json: &'j [u8], mut visit: impl FnMut(Field, Cow<'j, str>)) {
    let mut containers = Vec::new();
    let mut field = Field::ROOT;
    let mut expects_key = false;
    let mut rest = json;
    while let Some(&byte) = rest.first() {
        let len = if byte == b'"' { quoted_len(rest) } else { Some(1) };
        let Some((token, after)) = len.and_then(|len| rest.split_at_checked(len)) else { return };
        rest = after;
        match byte {
            b'"' if expects_key => field = field.member(&unquote(token)),
            b'"' => visit(field, unquote(token)),
            b':' => expects_key = false,
            b'{' => {
                containers.push(Container::Object(field));
                expects_key = true;
            }
            b'[' => {
                containers.push(Container::Array { field, index: 0 });
                field = field.element(0);
            }
            b',' => match containers.last_mut() {
                Some(Container::Object(object)) => {
                    field = *object;
                    expects_key = true;
                }
                Some(Container::Array { field: array, index }) => {
                    *index += 1;
                    field = array.element(*index);
                }
                None => return,
            },
            b'}' | b']' => {
                containers.pop();
                expects_key = false;
            }
            _ => {}
        }
    }
}

/// The length of the string at the start of `json`, with both quotes.
fn quoted_len(json: &[u8]) -> Option<usize> {
    let mut at = 1;
    loop {
        at += memchr::memchr2(b'"', b'\\', json.get(at..)?)?;
        if json[at] == b'"' {
            return Some(at + 1);
        }
        at += 2;
    }
}

fn unquote(quoted: &[u8]) -> Cow<'_, str> {
    let inner = &quoted[1..quoted.len() - 1];
    // Read as bytes, a string may have half characters.
    if memchr::memchr(b'\\', inner).is_some()
        && let Ok(unescaped) = serde_json::from_slice::<Bytes>(quoted)
    {
        return Cow::Owned(String::from_utf8_lossy(&unescaped).into_owned());
    }
    // The strict check is much faster than the lossy one.
    str::from_utf8(inner).map_or_else(|_| String::from_utf8_lossy(inner), Cow::Borrowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at<'t>(text: &'t Text<'_>, pointer: &str) -> Vec<&'t str> {
        let field = Field::parse(pointer).unwrap();
        text.values.iter().filter(|value| value.field == field).map(|value| &*value.original).collect()
    }

    #[test]
    fn strings_are_found_by_their_pointers() {
        let json = br#"{"n": 1e999, "e": {}, "a/b~": "x", "list": [{}, "y", {"t": "\"z\" \\"}], "t\u0065xt": "\u4e0a"}"#;
        let mut text = Text::default();
        text.add(json);
        assert_eq!(text.values.len(), 4, "keys are not values");
        assert_eq!(at(&text, "/a~1b~0"), ["x"]);
        assert_eq!(at(&text, "/list/1"), ["y"]);
        assert_eq!(at(&text, "/list/2/t"), ["\"z\" \\"]);
        assert_eq!(at(&text, "/text"), ["上"]);
        assert_eq!(Field::parse("text"), None);
    }

    #[test]
    fn half_characters_and_deep_nesting_hide_nothing() {
        let json = format!(r#"{{"deep": {}{}, "text": "cut \ud83d"}}"#, "[".repeat(999), "]".repeat(999));
        let mut text = Text::default();
        text.add(json.as_bytes());
        assert!(at(&text, "/text")[0].starts_with("cut \u{fffd}"));
    }

    #[test]
    fn parts_are_joined_by_field() {
        let parts = [r#"{"text": "dep"}"#, r#""a""#, r#"{"n": "1", "text": "loy"}"#, r#""b""#];
        let mut text = Text::default();
        text.add_parts(parts.map(str::as_bytes));
        assert_eq!(at(&text, "/text"), ["deploy"]);
        assert_eq!(at(&text, ""), ["ab"]);
    }

    #[test]
    fn cut_json_has_no_more_strings_than_the_whole() {
        let json = r#"{"a": ["\u00e9\\", {"b": "é"}]}"#.as_bytes();
        for end in 0..json.len() {
            let mut text = Text::default();
            text.add(&json[..end]);
            assert!(text.values.len() <= 2);
        }
    }
}
