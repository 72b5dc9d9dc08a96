//! How a browser may treat a file. The console keeps tokens on this origin, so no upload may ever run as a page.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use roomkeeper_types::MEDIA_TYPE_DEFAULT;

/// The headers of every response. Without `allow-same-origin`, audio that is opened in a tab does not load.
pub(super) const ALWAYS: &[(&str, &str)] = &[
    ("x-content-type-options", "nosniff"),
    ("content-security-policy", "default-src 'none'; media-src 'self'; sandbox allow-same-origin"),
    ("cache-control", "private, no-cache"),
    ("referrer-policy", "no-referrer"),
    // For pages with `Cross-Origin-Embedder-Policy`. A ticket or a header authorises a download, never a cookie.
    ("cross-origin-resource-policy", "cross-origin"),
];

/// The types that browsers show, and that cannot have a script. The TypeScript SDK has the same list for its `blob:` URLs.
const INLINE: [&str; 18] = [
    "image/png",
    "image/jpeg",
    "image/gif",
    "image/webp",
    "image/avif",
    "audio/mpeg",
    "audio/mp4",
    "audio/aac",
    "audio/ogg",
    "audio/wav",
    "audio/webm",
    "audio/flac",
    "audio/x-m4a",
    "audio/x-wav",
    "video/mp4",
    "video/webm",
    "video/ogg",
    "video/quicktime",
];

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_');

/// The name and the type with which a file is served.
pub(super) struct Content<'n> {
    name: &'n str,
    /// `None`: it is only offered for saving.
    inline_type: Option<&'static str>,
}

impl<'n> Content<'n> {
    pub(super) fn of_file(name: &'n str, stated_type: &str) -> Self {
        Self { name, inline_type: INLINE.into_iter().find(|known| known.eq_ignore_ascii_case(stated_type)) }
    }

    /// A message states neither a name nor a type for a thumbnail.
    pub(super) fn of_thumbnail(bytes: &[u8]) -> Self {
        let (name, inline_type) = match bytes {
            [0x89, b'P', b'N', b'G', b'\r', b'\n', 0x1a, b'\n', ..] => ("thumbnail.png", Some("image/png")),
            [0xff, 0xd8, 0xff, ..] => ("thumbnail.jpg", Some("image/jpeg")),
            [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => {
                ("thumbnail.webp", Some("image/webp"))
            }
            _ => ("thumbnail", None),
        };
        Self { name, inline_type }
    }

    pub(super) fn media_type(&self) -> &'static str {
        self.inline_type.unwrap_or(MEDIA_TYPE_DEFAULT)
    }

    /// The header `Content-Disposition` (RFC 6266). Its plain `filename` is for programs that know no `filename*`, such as curl.
    pub(super) fn disposition(&self, is_to_save: bool) -> String {
        let kind = if is_to_save || self.inline_type.is_none() { "attachment" } else { "inline" };
        let is_unsafe = |character: char| !character.is_ascii_alphanumeric() && !" .-".contains(character);
        let plain = self.name.replace(is_unsafe, "_");
        format!("{kind}; filename=\"{plain}\"; filename*=UTF-8''{}", utf8_percent_encode(self.name, ESCAPED))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_types_are_shown() {
        let photo = Content::of_file("a.png", "Image/PNG");
        assert_eq!(photo.media_type(), "image/png");
        assert!(photo.disposition(false).starts_with("inline;"));
        assert!(photo.disposition(true).starts_with("attachment;"));
        for stated in ["image/svg+xml", "text/html", "application/pdf", "text/plain"] {
            let content = Content::of_file("a", stated);
            assert_eq!(content.media_type(), MEDIA_TYPE_DEFAULT);
            assert!(content.disposition(false).starts_with("attachment;"));
        }
    }

    #[test]
    fn name_cannot_leave_its_parameter() {
        let disposition = Content::of_file("a\"; b=%ü.txt", "text/plain").disposition(false);
        assert_eq!(
            disposition,
            "attachment; filename=\"a__ b___.txt\"; filename*=UTF-8''a%22%3B%20b%3D%25%C3%BC.txt"
        );
    }

    #[test]
    fn thumbnail_has_the_type_of_its_first_bytes() {
        let kind = |bytes: &[u8]| Content::of_thumbnail(bytes).media_type();
        assert_eq!(kind(b"\x89PNG\r\n\x1a\n."), "image/png");
        assert_eq!(kind(b"\xff\xd8\xff\xe0"), "image/jpeg");
        assert_eq!(kind(b"RIFF....WEBPVP8"), "image/webp");
        assert_eq!(kind(b"<svg>"), MEDIA_TYPE_DEFAULT);
        assert_eq!(kind(b""), MEDIA_TYPE_DEFAULT);
    }
}
