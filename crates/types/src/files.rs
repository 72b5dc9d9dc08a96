//! How a message describes its files. `docs/files.md` has the rules.

use serde::ser::SerializeStruct;
use serde::{Deserialize, Serialize, Serializer};

use crate::FileId;

/// Most files of one message.
pub const FILES_MAX: usize = 10;
/// Largest thumbnail, in bytes.
pub const THUMBNAIL_BYTES_MAX: u64 = 256 * 1024;
/// Most files of one `links`.
pub const LINKS_MAX: usize = 100;
/// The media type of a file that has no other.
pub const MEDIA_TYPE_DEFAULT: &str = "application/octet-stream";

const NAME_BYTES_MAX: usize = 255;
const MEDIA_TYPE_BYTES_MAX: usize = 127;
/// A longer ending, with its dot, does not count as an extension.
const EXTENSION_BYTES_MAX: usize = 32;
/// The largest whole number that JavaScript reads exactly.
const SIZE_MAX: u64 = (1 << 53) - 1;

/// A file of a message. JSON leaves out absent fields.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Attachment {
    /// The upload that holds its bytes.
    pub id: FileId,
    /// Its name, without a path: see [`clean_file_name`].
    pub name: String,
    /// `type`: its media type as the sender states it, for example `image/png`.
    #[serde(rename = "type", default = "default_media_type")]
    pub media_type: String,
    /// Its length in bytes.
    pub size: u64,
    /// The width of a picture in pixels, as the sender states it.
    pub width: Option<u32>,
    /// The height of a picture in pixels, as the sender states it.
    pub height: Option<u32>,
    /// Another upload of the sender, of at most [`THUMBNAIL_BYTES_MAX`], that shows the file.
    pub thumbnail: Option<FileId>,
}

fn default_media_type() -> String {
    MEDIA_TYPE_DEFAULT.to_owned()
}

impl Attachment {
    /// Checks the description, without looking at the upload.
    ///
    /// # Errors
    /// The first rule that it breaks, as a sentence that starts with the field's name.
    pub fn check(&self) -> Result<(), &'static str> {
        if self.name.is_empty() || self.name.len() > NAME_BYTES_MAX {
            Err("name must have 1 to 255 bytes")
        } else if self.name.contains(is_separator) || is_directory(&self.name) {
            Err("name must not be a path: it has no / or \\, and is not . or ..")
        } else if self.name.contains(is_control) {
            Err("name must not have control characters, line breaks or bidirectional overrides")
        } else if !is_media_type(&self.media_type) {
            Err("type must be a media type of at most 127 bytes without parameters, for example image/png")
        } else if self.size > SIZE_MAX {
            Err("size must be less than 2^53")
        } else if self.thumbnail == Some(self.id) {
            Err("thumbnail must be another upload than the file")
        } else {
            Ok(())
        }
    }

    /// The uploads that it attaches: the file, then its thumbnail.
    pub fn ids(&self) -> impl Iterator<Item = FileId> + use<> {
        [self.id].into_iter().chain(self.thumbnail)
    }

    /// Approximate bytes that the description takes in memory.
    #[must_use]
    pub fn description_bytes(&self) -> usize {
        size_of::<Self>() + self.name.len() + self.media_type.len()
    }
}

impl Serialize for Attachment {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // A binary format has no field names, so it needs every field.
        let is_binary = !serializer.is_human_readable();
        let has_width = is_binary || self.width.is_some();
        let has_height = is_binary || self.height.is_some();
        let has_thumbnail = is_binary || self.thumbnail.is_some();
        let count = 4 + usize::from(has_width) + usize::from(has_height) + usize::from(has_thumbnail);
        let mut fields = serializer.serialize_struct("Attachment", count)?;
        fields.serialize_field("id", &self.id)?;
        fields.serialize_field("name", &self.name)?;
        fields.serialize_field("type", &self.media_type)?;
        fields.serialize_field("size", &self.size)?;
        if has_width {
            fields.serialize_field("width", &self.width)?;
        }
        if has_height {
            fields.serialize_field("height", &self.height)?;
        }
        if has_thumbnail {
            fields.serialize_field("thumbnail", &self.thumbnail)?;
        }
        fields.end()
    }
}

/// Makes a valid [name](Attachment::name) from any text. It keeps the last segment of a path, replaces control
/// characters by `_`, and shortens a long name before its extension. If nothing is left, the name is `file`.
#[must_use]
pub fn clean_file_name(name: &str) -> String {
    let segment = name.rsplit(is_separator).next().unwrap_or(name);
    if segment.is_empty() || is_directory(segment) {
        return "file".to_owned();
    }
    let name = segment.replace(is_control, "_");
    if name.len() <= NAME_BYTES_MAX {
        return name;
    }
    let dot = name.rfind('.').filter(|dot| name.len() - dot <= EXTENSION_BYTES_MAX);
    let (stem, extension) = name.split_at(dot.unwrap_or(name.len()));
    let mut end = NAME_BYTES_MAX - extension.len();
    while !stem.is_char_boundary(end) {
        end -= 1;
    }
    [&stem[..end], extension].concat()
}

fn is_separator(character: char) -> bool {
    matches!(character, '/' | '\\')
}

fn is_directory(name: &str) -> bool {
    matches!(name, "." | "..")
}

/// True for control characters, line separators, and the characters that can make `gnp.exe` read as `exe.png`.
fn is_control(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Whether the text is two tokens of RFC 9110 with a slash between them.
fn is_media_type(text: &str) -> bool {
    let is_token = |part: &str| {
        !part.is_empty()
            && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte))
    };
    text.len() <= MEDIA_TYPE_BYTES_MAX
        && text.split_once('/').is_some_and(|(kind, subtype)| is_token(kind) && is_token(subtype))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Attributes;

    fn named(name: &str) -> Attachment {
        Attachment {
            id: FileId([1; 16]),
            name: name.to_owned(),
            media_type: default_media_type(),
            size: 0,
            width: None,
            height: None,
            thumbnail: None,
        }
    }

    #[test]
    fn refused_names_are_valid_after_cleaning() {
        let long_name = format!("{}.jpg", "é".repeat(200));
        let short_name = format!("{}.jpg", "é".repeat(125));
        let long_ending = format!("a.{}", "b".repeat(300));
        for (name, cleaned) in [
            ("", "file"),
            (".", "file"),
            ("..", "file"),
            ("photos/", "file"),
            ("../../a.txt", "a.txt"),
            ("C:\\photos\\a.png", "a.png"),
            ("a\r\nb\u{7f}\u{85}\u{2028}", "a__b___"),
            ("a\u{202e}gnp\u{2066}.exe", "a_gnp_.exe"),
            (long_name.as_str(), short_name.as_str()),
            (long_ending.as_str(), &long_ending[..255]),
        ] {
            assert!(named(name).check().is_err(), "{name:?}");
            assert_eq!(clean_file_name(name), cleaned);
            assert_eq!(named(cleaned).check(), Ok(()));
        }
    }

    #[test]
    fn cleaning_keeps_a_valid_name() {
        let longest = "a".repeat(255);
        for name in [".profile", "...", "a \"b\"; c.txt", "写真.png", longest.as_str()] {
            assert_eq!(named(name).check(), Ok(()));
            assert_eq!(clean_file_name(name), name);
        }
    }

    #[test]
    fn type_is_two_tokens() {
        let is_valid = |text: &str| Attachment { media_type: text.to_owned(), ..named("a") }.check().is_ok();
        assert!(is_valid("image/svg+xml"));
        assert!(is_valid(&format!("a/{}", "b".repeat(125))));
        assert!(!is_valid(&format!("a/{}", "b".repeat(126))));
        for text in ["", "image", "image/", "/png", "a/b/c", "text/plain; charset=utf-8", "a/b\n", "a/é"] {
            assert!(!is_valid(text), "{text:?}");
        }
    }

    #[test]
    fn json_leaves_out_absent_fields_and_defaults_the_type() {
        let id = FileId([1; 16]);
        let read: Attachment =
            serde_json::from_str(&format!(r#"{{"id":"{id}","name":"a","size":0}}"#)).unwrap();
        assert_eq!(read, named("a"));
        assert_eq!(
            serde_json::to_string(&read).unwrap(),
            format!(r#"{{"id":"{id}","name":"a","type":"application/octet-stream","size":0}}"#)
        );
    }

    #[test]
    fn empty_list_leaves_a_message_plain() {
        assert_eq!(Attributes::default().with_files(Vec::new()).boxed(), None);
    }
}
