//! Overwrites coordinates in EXIF, XMP and MP4. Coded pixels can contain a short signature by chance, so an eraser changes
//! nothing before it has recognized the structure around it.

use memchr::memmem;

/// Takes the position of its signature. Returns `None` if a location may remain.
type Eraser = fn(&mut [u8], usize) -> Option<()>;

const UNREADABLE: Eraser = |_, _| None;

pub(super) const ERASERS: &[(&[u8], Eraser)] = &[
    (b"II*\0", erase_exif),
    (b"MM\0*", erase_exif),
    (b"Latitude", erase_property),
    (b"Longitude", erase_property),
    // DJI's spelling.
    (b"Longtitude", erase_property),
    (b"GPSAltitude", erase_property),
    (b"GPSCoordinates", erase_property),
    (b"\xa9xyz", erase_box),
    // A video has further places for a location.
    (b"\0\0\0lmvhd", UNREADABLE),
    (b"\0\0\0xmvhd", UNREADABLE),
    // These are compressed, or encoded as text.
    (b"Raw profile type exif", UNREADABLE),
    (b"Raw profile type APP1", UNREADABLE),
    (b"Raw profile type xmp", UNREADABLE),
    (b"iTXtXML:com.adobe.xmp\0\x01", UNREADABLE),
    (b"zTXtXML:com.adobe.xmp", UNREADABLE),
    (b"rdf+xml\0deflate", UNREADABLE),
    (b"GImage:Data", UNREADABLE),
    // A thermal camera's own records.
    (b"FLIR\0\x01\0", UNREADABLE),
    // Coordinates in a caption or a keyword: Mapillary's, other JSON, and geotags.
    (b"MAPLatitude", UNREADABLE),
    (b"atitude\":", UNREADABLE),
    (b"geo:lat", UNREADABLE),
];

const ENTRY_BYTES: usize = 12;
const ENTRIES_MAX: usize = 256;
const GPS_POINTER: usize = 0x8825;
/// Latitude and longitude of the camera and of the subject, and the area's name.
const POSITION_TAGS: [usize; 5] = [2, 4, 20, 22, 28];
/// The size of one value, by its type.
const TYPE_BYTES: [usize; 13] = [0, 1, 1, 2, 4, 8, 1, 1, 2, 4, 8, 4, 8];
/// Bounds a value. Where EXIF has no known end, it also bounds the distance from the directory.
const VALUE_BYTES_MAX: usize = 1024;
const NAME_BYTES_MAX: usize = 64;

pub(super) fn big_endian(bytes: &[u8]) -> usize {
    bytes.iter().fold(0, |number, &byte| (number << 8) | usize::from(byte))
}

fn little_endian(bytes: &[u8]) -> usize {
    bytes.iter().rfold(0, |number, &byte| (number << 8) | usize::from(byte))
}

/// EXIF is a TIFF header and directories: a count (2 bytes), entries, and a link (4).
struct Exif<'a> {
    bytes: &'a mut [u8],
    decode: fn(&[u8]) -> usize,
    has_known_end: bool,
}

struct Entry {
    tag: usize,
    kind: usize,
    count: usize,
    /// An offset, if the value has more than 4 bytes.
    value: usize,
}

impl Exif<'_> {
    fn number(&self, at: usize, length: usize) -> Option<usize> {
        self.bytes.get(at..)?.get(..length).map(self.decode)
    }

    fn entries(&self, directory: usize) -> Option<Vec<Entry>> {
        let count = self.number(directory, 2).filter(|&count| count <= ENTRIES_MAX)?;
        let table = self.bytes[directory + 2..].get(..count * ENTRY_BYTES)?;
        let decode = self.decode;
        let entry = |bytes: &[u8]| Entry {
            tag: decode(&bytes[..2]),
            kind: decode(&bytes[2..4]),
            count: decode(&bytes[4..8]),
            value: decode(&bytes[8..]),
        };
        Some(table.chunks(ENTRY_BYTES).map(entry).collect())
    }

    /// The entries of the picture and of its thumbnail.
    fn top_entries(&self) -> Option<Vec<Entry>> {
        let first = self.number(4, 4)?;
        let mut entries = self.entries(first)?;
        let second = self.number(first + 2 + entries.len() * ENTRY_BYTES, 4);
        entries.extend(second.and_then(|second| self.entries(second)).unwrap_or_default());
        Some(entries)
    }

    /// Zeros are a valid empty directory.
    fn erase_gps(&mut self, directory: usize) -> Option<()> {
        let entries = self.entries(directory)?;
        if !entries.iter().any(|entry| POSITION_TAGS.contains(&entry.tag)) {
            return Some(());
        }
        self.bytes[directory..][..2 + entries.len() * ENTRY_BYTES].fill(0);
        let failures = entries.iter().filter(|entry| self.erase_value(directory, entry).is_none()).count();
        (failures == 0).then_some(())
    }

    fn erase_value(&mut self, directory: usize, entry: &Entry) -> Option<()> {
        let length = TYPE_BYTES.get(entry.kind)?.checked_mul(entry.count)?;
        if length <= 4 {
            return Some(());
        }
        let is_inside = self.has_known_end || entry.value.abs_diff(directory) <= VALUE_BYTES_MAX;
        let value = self.bytes.get_mut(entry.value..)?.get_mut(..length)?;
        (is_inside && entry.value >= 8 && length <= VALUE_BYTES_MAX).then(|| value.fill(0))
    }
}

/// The length of the EXIF that follows, by the header of a JPEG's segment, or of a PNG's or WebP's chunk.
fn stated_length(before: &[u8]) -> Option<usize> {
    let header = before.strip_suffix(b"Exif\0\0").unwrap_or(before);
    let length = match *header {
        [.., 0xff, 0xe1, a, b] => big_endian(&[a, b]).saturating_sub(2),
        [.., b'E', b'X', b'I', b'F', a, b, c, d] => little_endian(&[a, b, c, d]),
        // The bytes end with the chunk.
        [b'e', b'X', b'I', b'f'] => usize::MAX,
        _ => return None,
    };
    Some(length.saturating_sub(before.len() - header.len()))
}

fn erase_exif(bytes: &mut [u8], at: usize) -> Option<()> {
    let (before, rest) = bytes.split_at_mut(at);
    let stated = stated_length(before);
    let length = rest.len().min(stated.unwrap_or(usize::MAX));
    let decode = if rest[0] == b'I' { little_endian } else { big_endian };
    let mut exif = Exif { bytes: &mut rest[..length], decode, has_known_end: stated.is_some() };
    let Some(entries) = exif.top_entries() else {
        let is_chance = stated.is_none() && !before.ends_with(b"Exif\0\0");
        return is_chance.then_some(());
    };
    for entry in entries.iter().filter(|entry| entry.tag == GPS_POINTER).take(2) {
        exif.erase_gps(entry.value)?;
    }
    Some(())
}

/// Blanks ` prefix:name="value"` or `<prefix:name>value</prefix:name>`. Other XMP stays: it describes gain maps and panoramas.
fn erase_property(bytes: &mut [u8], at: usize) -> Option<()> {
    let is_name = |byte: &&u8| byte.is_ascii_alphanumeric() || b":-_".contains(byte);
    let start = at - bytes[..at].iter().rev().take(NAME_BYTES_MAX).take_while(is_name).count();
    let end = at + bytes[at..].iter().take(NAME_BYTES_MAX).take_while(is_name).count();
    if !bytes[start..at].contains(&b':') {
        return Some(());
    }
    let rest = &bytes[end..bytes.len().min(end + VALUE_BYTES_MAX)];
    let span = match bytes[..start].last()? {
        b'<' => {
            let closing = [b"</", &bytes[start..end], b">"].concat();
            let closing: &[u8] = if rest.trim_ascii_start().starts_with(b"/>") { b"/>" } else { &closing };
            start - 1..end + memmem::find(rest, closing)? + closing.len()
        }
        b' ' | b'\t' | b'\r' | b'\n' => {
            let quoted = rest.trim_ascii_start().strip_prefix(b"=")?.trim_ascii_start();
            let [quote @ (b'"' | b'\''), value @ ..] = quoted else { return None };
            start..end + rest.len() - value.len() + memchr::memchr(*quote, value)? + 1
        }
        _ => return None,
    };
    // The header of a JPEG's next segment can interrupt long XMP.
    let property = &mut bytes[span];
    (!property.contains(&0xff)).then(|| property.fill(b' '))
}

/// Frees the box in which Android stores a video's position: its length (4 bytes), type (4), text length (2), language (2), text.
fn erase_box(bytes: &mut [u8], at: usize) -> Option<()> {
    let header = bytes.get(at.checked_sub(4)?..at + 6)?;
    let length = big_endian(&header[..4]);
    if length == big_endian(&header[8..]) + 12 {
        bytes.get_mut(at..at + length - 4)?.fill(0);
        bytes[at..at + 4].copy_from_slice(b"free");
    }
    Some(())
}
