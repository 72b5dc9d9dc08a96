//! Finds the coordinates in a picture by the signatures of its metadata. They are the same in every container, and in the pictures
//! that a phone embeds or appends.

use std::ops::Range;

use memchr::memmem;

use super::Format;
use super::erase::{ERASERS, big_endian};

pub(super) const WINDOW_BYTES: usize = 2 << 20;
/// An eraser sees at least this much on each side of its signature.
pub(super) const MARGIN_BYTES: usize = 256 << 10;
const PATCH_BYTES: usize = 1024;
/// A scan gives up beyond this many patches, or signatures and chunks of metadata. A photo has a few dozen.
pub(super) const FINDS_MAX: usize = 1024;

struct Patch {
    offset: u64,
    bytes: Vec<u8>,
}

/// Reads a picture once, a window at a time, and keeps the parts that it has changed.
pub(super) struct PictureScan {
    format: Format,
    size: u64,
    offset: u64,
    finds: usize,
    patches: Vec<Patch>,
    is_incomplete: bool,
}

impl PictureScan {
    pub(super) fn new(format: Format, size: u64) -> Self {
        let offset = if format == Format::Png { 8 } else { 0 };
        Self { format, size, offset, finds: 0, patches: Vec::new(), is_incomplete: false }
    }

    /// The next window, until the scan ends.
    pub(super) fn next_read(&self) -> Option<Range<u64>> {
        (self.offset < self.size && !self.has_given_up())
            .then(|| self.offset..self.size.min(self.offset + WINDOW_BYTES as u64))
    }

    pub(super) fn feed(&mut self, mut window: Vec<u8>) {
        self.apply(self.offset, &mut window);
        let before = window.clone();
        let step = if self.format == Format::Png {
            self.erase_in_chunks(&mut window)
        } else {
            let is_last = self.offset + window.len() as u64 == self.size;
            let start = if self.offset == 0 { 0 } else { MARGIN_BYTES };
            let end = if is_last { window.len() } else { WINDOW_BYTES - MARGIN_BYTES };
            self.erase(&mut window, start..end);
            if is_last { end } else { end - MARGIN_BYTES }
        };
        for (index, (old, new)) in before.chunks(PATCH_BYTES).zip(window.chunks(PATCH_BYTES)).enumerate() {
            if old != new {
                let offset = self.offset + (index * PATCH_BYTES) as u64;
                self.patches.push(Patch { offset, bytes: new.to_vec() });
            }
        }
        self.offset += step as u64;
    }

    /// Removes the location from a piece of the file that begins at `offset`.
    pub(super) fn apply(&self, offset: u64, piece: &mut [u8]) {
        if self.format == Format::Gif {
            return;
        }
        for patch in &self.patches {
            let start = offset.max(patch.offset);
            let end = (offset + piece.len() as u64).min(patch.offset + patch.bytes.len() as u64);
            for at in start..end {
                piece[(at - offset) as usize] = patch.bytes[(at - patch.offset) as usize];
            }
        }
    }

    pub(super) fn may_keep_location(&self) -> bool {
        self.is_incomplete || self.has_given_up() || (self.format == Format::Gif && !self.patches.is_empty())
    }

    fn has_given_up(&self) -> bool {
        self.finds.max(self.patches.len()) > FINDS_MAX
    }

    /// Runs the eraser of each signature that begins in `starts`.
    fn erase(&mut self, bytes: &mut [u8], starts: Range<usize>) {
        for (signature, eraser) in ERASERS {
            let mut from = starts.start;
            while let Some(at) = memmem::find(&bytes[from..], signature).map(|found| from + found)
                && at < starts.end
                && !self.has_given_up()
            {
                self.finds += 1;
                self.is_incomplete |= eraser(bytes, at).is_none();
                from = at + 1;
            }
        }
    }

    /// A PNG's chunk is a big-endian length (4 bytes), a type (4), the content, and a CRC (4) of type and content. Returns where
    /// the next window begins in this one.
    fn erase_in_chunks(&mut self, window: &mut [u8]) -> usize {
        let mut at = 0;
        while let Some(header) = window.get(at..).and_then(|rest| rest.get(..8))
            && !self.has_given_up()
        {
            let end = (at + 12).saturating_add(big_endian(&header[..4]));
            let kind = &header[4..];
            if !kind.iter().all(u8::is_ascii_alphabetic) {
                self.is_incomplete = true;
                return end.max(window.len());
            }
            if matches!(kind, b"eXIf" | b"exIf" | b"tEXt" | b"iTXt" | b"zTXt" | b"caBX") {
                match window.get_mut(at + 4..end) {
                    Some(chunk) => self.erase_in_chunk(chunk),
                    None if at > 0 => break,
                    None => self.is_incomplete = true,
                }
            }
            at = end;
        }
        if at == 0 { window.len() } else { at }
    }

    fn erase_in_chunk(&mut self, chunk: &mut [u8]) {
        self.finds += 1;
        let (body, checksum) = chunk.split_at_mut(chunk.len() - 4);
        let before = body.to_vec();
        // ImageMagick copies each field of EXIF to a chunk of text. Decoders skip the private type that replaces it.
        if body[4..].starts_with(b"exif:GPS")
            && !body[4..].starts_with(b"exif:GPSInfo")
            && !body[4..].starts_with(b"exif:GPSVersion")
        {
            body.fill(0);
            body[..4].copy_from_slice(b"voId");
        }
        self.erase(body, 0..before.len());
        if *body != before {
            checksum.copy_from_slice(&crc32(body).to_be_bytes());
        }
    }
}

fn crc32(bytes: &[u8]) -> u32 {
    let shift = |crc: u32, _| (crc >> 1) ^ ((crc & 1) * 0xedb8_8320);
    !bytes.iter().fold(!0, |crc, &byte| (0..8).fold(crc ^ u32::from(byte), shift))
}
