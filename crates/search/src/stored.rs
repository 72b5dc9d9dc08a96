//! The stored form of a room's filters: immutable **segments**, and a **manifest** that lists the valid ones.
//!
//! ```text
//! segment    (coverage │ words u64 │ word u64 …) …                                                    little-endian
//! manifest   checksum u64 │ anchor: offset u64, epoch u64, time u64, id (16) │ (coverage │ checksum u64) …
//! coverage   oldest u64 │ newest u64 │ time u64
//! ```
//!
//! Checksums are xxh3, seeded with [`VERSION`]. Files of other versions therefore look damaged, and are built again.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut};
use roomkeeper_types::{Epoch, MessageId, Offset, Timestamp};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::Filter;

/// A fingerprint of the folding, the grams and this layout. A test computes it, so new Unicode data cannot go unnoticed.
/// Change that test's sample when filters get other parts of a message.
const VERSION: u64 = 0xe35e_e51d_3c14_ab05;

/// Consecutive offsets of a room that share one filter.
pub const SPAN_ITEMS: u64 = 64;
/// Consecutive offsets whose filters share one file.
pub const SEGMENT_ITEMS: u64 = 64 * SPAN_ITEMS;

/// The first offset of the span that contains this one.
#[must_use]
pub fn span_start(offset: Offset) -> Offset {
    Offset(offset.get() - offset.get() % SPAN_ITEMS)
}

/// The first offset of the segment that contains this one.
#[must_use]
pub fn segment_start(offset: Offset) -> Offset {
    Offset(offset.get() - offset.get() % SEGMENT_ITEMS)
}

/// The messages whose text a span or a segment may hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Coverage {
    /// Its first item, or an earlier message that one of its items edits.
    pub oldest: Offset,
    /// Its last item. A room's last span and segment may not be full.
    pub newest: Offset,
    /// The time of that item, which saves a read for most positions.
    pub time: Timestamp,
}

/// The filter of a span's retained items.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Span {
    /// Its messages.
    pub coverage: Coverage,
    /// Their grams.
    pub filter: Filter,
}

/// By [`span_start`].
pub type Spans = BTreeMap<Offset, Span>;

/// Describes a file of spans. It lacks those with too much text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Segment {
    /// Its messages.
    pub coverage: Coverage,
    /// Of the file.
    pub checksum: u64,
}

/// By [`segment_start`].
pub type Segments = BTreeMap<Offset, Segment>;

/// Identifies an item. An epoch has one owner, so two logs with the same anchor have the same items before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Anchor {
    /// The item's offset.
    pub offset: Offset,
    /// The epoch that stored it.
    pub epoch: Epoch,
    /// Its time.
    pub time: Timestamp,
    /// Its id.
    pub id: MessageId,
}

/// The segments that no item up to the anchor has outdated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Manifest {
    /// The last item that was checked.
    pub anchor: Anchor,
    /// Those segments.
    pub segments: Segments,
}

impl Coverage {
    fn put(&self, bytes: &mut Vec<u8>) {
        bytes.put_u64_le(self.oldest.get());
        bytes.put_u64_le(self.newest.get());
        bytes.put_u64_le(self.time.millis());
    }

    fn take(bytes: &mut &[u8]) -> Option<Self> {
        Some(Self {
            oldest: Offset(take_number(bytes)?),
            newest: Offset(take_number(bytes)?),
            time: Timestamp(take_number(bytes)?),
        })
    }
}

impl Segment {
    /// Returns the segment of these spans, and its file.
    #[must_use]
    pub fn encode(coverage: Coverage, spans: &Spans) -> (Self, Vec<u8>) {
        let mut bytes = Vec::new();
        for span in spans.values() {
            span.coverage.put(&mut bytes);
            bytes.put_u64_le(span.filter.words.len() as u64);
            for word in &span.filter.words {
                bytes.put_u64_le(*word);
            }
        }
        (Self { coverage, checksum: checksum(&bytes) }, bytes)
    }

    /// `None` unless the bytes are this segment's file.
    #[must_use]
    pub fn decode(&self, mut bytes: &[u8]) -> Option<Spans> {
        if checksum(bytes) != self.checksum {
            return None;
        }
        let mut spans = Spans::new();
        while !bytes.is_empty() {
            let coverage = Coverage::take(&mut bytes)?;
            let count = usize::try_from(take_number(&mut bytes)?).ok().filter(|count| *count > 0)?;
            let (words, _) = bytes.split_off(..count.checked_mul(8)?)?.as_chunks::<8>();
            let filter = Filter { words: words.iter().copied().map(u64::from_le_bytes).collect() };
            spans.insert(span_start(coverage.newest), Span { coverage, filter });
        }
        Some(spans)
    }
}

impl Manifest {
    /// Its file.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        bytes.put_u64_le(self.anchor.offset.get());
        bytes.put_u64_le(self.anchor.epoch.get());
        bytes.put_u64_le(self.anchor.time.millis());
        bytes.put_slice(&self.anchor.id.0);
        for segment in self.segments.values() {
            segment.coverage.put(&mut bytes);
            bytes.put_u64_le(segment.checksum);
        }
        [&checksum(&bytes).to_le_bytes()[..], &bytes[..]].concat()
    }

    /// `None` if the file is damaged, or of another version.
    #[must_use]
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        if take_number(&mut bytes)? != checksum(bytes) {
            return None;
        }
        let anchor = Anchor {
            offset: Offset(take_number(&mut bytes)?),
            epoch: Epoch(take_number(&mut bytes)?),
            time: Timestamp(take_number(&mut bytes)?),
            id: MessageId(bytes.split_off(..16)?.try_into().ok()?),
        };
        let mut segments = Segments::new();
        while !bytes.is_empty() {
            let coverage = Coverage::take(&mut bytes)?;
            let checksum = take_number(&mut bytes)?;
            segments.insert(segment_start(coverage.newest), Segment { coverage, checksum });
        }
        Some(Self { anchor, segments })
    }
}

fn take_number(bytes: &mut &[u8]) -> Option<u64> {
    bytes.try_get_u64_le().ok()
}

fn checksum(bytes: &[u8]) -> u64 {
    xxh3_64_with_seed(bytes, VERSION)
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;
    use crate::{FilterBuilder, Text};

    const COVERAGE: Coverage = Coverage { oldest: Offset(3), newest: Offset(127), time: Timestamp(9) };

    fn spans_of(original: &str) -> Spans {
        let mut text = Text::default();
        text.add(br#"{"any": ["Lunch at 12:30"]}"#);
        text.add_file(original);
        let mut builder = FilterBuilder::default();
        builder.add(&"ann".parse().unwrap(), &text);
        Spans::from([(Offset(64), Span { coverage: COVERAGE, filter: builder.build().unwrap() })])
    }

    fn manifest_of(segment: Segment) -> Manifest {
        let anchor =
            Anchor { offset: Offset(130), epoch: Epoch(2), time: Timestamp(11), id: MessageId([7; 16]) };
        Manifest { anchor, segments: Segments::from([(Offset(0), segment)]) }
    }

    fn damaged(file: &[u8]) -> impl Iterator<Item = Vec<u8>> {
        (0..file.len()).flat_map(move |at| {
            let mut flipped = file.to_vec();
            flipped[at] ^= 1;
            [flipped, file[..at].to_vec()]
        })
    }

    #[test]
    fn files_are_read_back_unless_they_are_cut_or_damaged() {
        let spans = spans_of("soup");
        let (segment, file) = Segment::encode(COVERAGE, &spans);
        assert_eq!(segment.decode(&file), Some(spans));
        assert!(damaged(&file).all(|file| segment.decode(&file).is_none()));

        let manifest = manifest_of(segment);
        let file = manifest.encode();
        assert_eq!(Manifest::decode(&file), Some(manifest));
        assert!(damaged(&file).all(|file| Manifest::decode(&file).is_none()));
    }

    #[test]
    fn version_changes_with_the_rules() {
        let characters = ('\0'..'\u{34000}').chain('\u{e0000}'..'\u{e0200}');
        let sample: String =
            characters.flat_map(|c| [c, c]).chain(" café й\u{301}од ёлка كَتَبَ שָׁלוֹם".chars()).collect();
        let (_, mut bytes) = Segment::encode(COVERAGE, &spans_of(&sample));
        bytes.extend(&manifest_of(Segment { coverage: COVERAGE, checksum: 1 }).encode()[8..]);
        bytes.extend([SPAN_ITEMS, SEGMENT_ITEMS].into_iter().flat_map(u64::to_le_bytes));
        let fingerprint = xxh3_64(&bytes);
        assert_eq!(
            VERSION, fingerprint,
            "stored filters would hide messages: set VERSION to {fingerprint:#x}"
        );
    }
}
