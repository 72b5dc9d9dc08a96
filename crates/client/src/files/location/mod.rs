//! Overwrites the coordinates in a picture or a recording. No byte moves, so an upload keeps its size and can resume at any offset.
//!
//! The Python SDK has the same rules. `vectors.txt` tests both, and the samples in `clients/media` test all SDKs.

mod erase;
mod movie;
mod picture;
#[cfg(test)]
mod tests;

use std::ops::Range;

use movie::MovieScan;
use picture::PictureScan;

/// The first bytes of a file, which tell its format.
pub(super) const HEAD_BYTES: usize = 64;

#[derive(Clone, Copy, PartialEq)]
enum Format {
    /// JPEG, WebP, HEIF or AVIF.
    Photo,
    /// Its chunks have checksums.
    Png,
    /// It is only examined: the lengths of its blocks may be in the middle of its XMP.
    Gif,
    /// MP4, MOV or M4A.
    Movie,
    /// TIFF and raw photos, JPEG XL, JPEG 2000, AVI, Matroska.
    OtherMedia,
    Unknown,
}

impl Format {
    fn of(head: &[u8]) -> Self {
        let has = |at: usize, signatures: &[&[u8]]| {
            head.get(at..).is_some_and(|rest| signatures.iter().any(|signature| rest.starts_with(signature)))
        };
        let is_riff = |form: &[u8]| has(0, &[b"RIFF"]) && has(8, &[form]);
        let has_brand =
            |brands: &[&[u8]]| has(4, &[b"ftyp"]) && (8..HEAD_BYTES).step_by(4).any(|at| has(at, brands));
        if has(0, &[b"\xff\xd8\xff"]) || is_riff(b"WEBP") || has_brand(&[b"avif", b"heic", b"heix", b"mif1"])
        {
            Self::Photo
        } else if has(0, &[b"\x89PNG\r\n"]) {
            Self::Png
        } else if has(0, &[b"GIF87a", b"GIF89a"]) {
            Self::Gif
        } else if has(0, &[b"II*\0", b"IIU\0", b"IIRO", b"IIRS", b"MM\0*", b"FUJIFILM", b"\x1aE\xdf\xa3"])
            || has(4, &[b"JXL ", b"jP  ", b"ftypcrx "])
            || has_brand(&[b"avis", b"msf1"])
            || is_riff(b"AVI ")
        {
            Self::OtherMedia
        } else if has(4, &[b"ftyp", b"moov", b"mdat"]) || has(0, &[b"\0\0\0\x08wide"]) {
            Self::Movie
        } else {
            Self::Unknown
        }
    }
}

/// Finds what to overwrite in a file. It asks for the bytes that it needs.
pub(super) struct Scan(Kind);

enum Kind {
    Picture(PictureScan),
    Movie(MovieScan),
    /// The file is sent as it is.
    Unexamined(Format),
}

impl Scan {
    pub(super) fn new(head: &[u8], size: u64) -> Self {
        Self(match Format::of(head) {
            format @ (Format::Photo | Format::Png | Format::Gif) => {
                Kind::Picture(PictureScan::new(format, size))
            }
            Format::Movie => Kind::Movie(MovieScan::new(size)),
            format @ (Format::OtherMedia | Format::Unknown) => Kind::Unexamined(format),
        })
    }

    /// The bytes that [`Self::feed`] takes next, until the scan ends.
    pub(super) fn next_read(&self) -> Option<Range<u64>> {
        match &self.0 {
            Kind::Picture(scan) => scan.next_read(),
            Kind::Movie(scan) => scan.next_read(),
            Kind::Unexamined(_) => None,
        }
    }

    pub(super) fn feed(&mut self, bytes: Vec<u8>) {
        match &mut self.0 {
            Kind::Picture(scan) => scan.feed(bytes),
            Kind::Movie(scan) => scan.feed(&bytes),
            Kind::Unexamined(_) => {}
        }
    }

    /// Removes the location from a piece of the file that begins at `offset`.
    pub(super) fn apply(&self, offset: u64, piece: &mut [u8]) {
        match &self.0 {
            Kind::Picture(scan) => scan.apply(offset, piece),
            Kind::Movie(scan) => scan.apply(offset, piece),
            Kind::Unexamined(_) => {}
        }
    }

    pub(super) fn may_keep_location(&self, media_type: &str, is_original: bool) -> bool {
        let is_any = |prefixes: [&str; 2]| prefixes.iter().any(|prefix| media_type.starts_with(prefix));
        match &self.0 {
            Kind::Picture(scan) => is_original || scan.may_keep_location(),
            Kind::Movie(scan) => is_original || scan.may_keep_location(),
            Kind::Unexamined(Format::Unknown) => {
                is_any(["image/", "video/"]) && !is_any(["image/svg", "image/bmp"])
            }
            Kind::Unexamined(_) => true,
        }
    }
}
