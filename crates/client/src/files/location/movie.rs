//! Finds the boxes of an MP4, MOV or M4A file that hold a location. It reads headers and metadata, and no frames.
//!
//! A box is a big-endian length (4 bytes), a type (4), and content. The length 1 means that the real one follows in 8 bytes, and 0
//! that the box ends with its parent. An erased box becomes a `free` one with zeros, so the offsets of the frames stay valid.

use std::ops::Range;

use memchr::memmem;

type Kind = [u8; 4];

/// Stands for the parent of the outermost boxes.
const FILE: Kind = *b"file";
const HEADER_BYTES_MAX: u64 = 16;
/// A scan gives up beyond this many boxes. A recording has about 50, and two more for each fragment.
const BOXES_MAX: usize = 16_384;
/// How much metadata a scan searches in all.
const SEARCH_BYTES_MAX: u64 = 16 << 20;

const LOCATIONS: [&[u8]; 10] = [
    b"\xa9xyz",
    b"loci\0\0\0\0",
    // The keys of ffmpeg and of Apple.
    b"mdtalocation",
    b".location",
    // XMP, and Sony's XML.
    b"Latitude",
    b"GPSCoordinates",
    // The pointer to the GPS directory in the EXIF of a cover.
    b"\x88\x25\0\x04\0\0\0\x01",
    b"\x25\x88\x04\0\x01\0\0\0",
    // A dashcam's log.
    b"$GPRMC",
    b"$GNRMC",
];

/// A box of which the header has been read.
struct Atom {
    kind: Kind,
    start: u64,
    content: Range<u64>,
}

/// Walks through the boxes, one read at a time.
pub(super) struct MovieScan {
    offset: u64,
    /// The boxes around `offset` with their ends, the innermost last. Empty when the scan has ended.
    parents: Vec<(Kind, u64)>,
    /// The box whose content is read next.
    examined: Option<Atom>,
    erased: Vec<Atom>,
    boxes: usize,
    searched_bytes: u64,
    /// Whether the current track has pictures, sound or time codes.
    is_plain_track: bool,
    has_index: bool,
    is_incomplete: bool,
}

impl MovieScan {
    pub(super) fn new(size: u64) -> Self {
        Self {
            offset: 0,
            parents: vec![(FILE, size)],
            examined: None,
            erased: Vec::new(),
            boxes: 0,
            searched_bytes: 0,
            is_plain_track: false,
            has_index: false,
            is_incomplete: false,
        }
    }

    /// The bytes that [`Self::feed`] takes next, until the scan ends.
    pub(super) fn next_read(&self) -> Option<Range<u64>> {
        match &self.examined {
            Some(atom) => Some(atom.content.clone()),
            None => self.parents.last().map(|&(_, end)| self.offset..end.min(self.offset + HEADER_BYTES_MAX)),
        }
    }

    pub(super) fn feed(&mut self, bytes: &[u8]) {
        match self.examined.take() {
            Some(atom) => self.examine(atom, bytes),
            None => self.read_header(bytes),
        }
        // QuickTime ends some lists with four zeros.
        while let Some((_, end)) = self.parents.pop_if(|(_, end)| *end - self.offset < 8) {
            self.offset = end;
        }
    }

    /// Removes the location from a piece of the file that begins at `offset`.
    pub(super) fn apply(&self, offset: u64, piece: &mut [u8]) {
        let end = offset + piece.len() as u64;
        let place = |at: u64| (at.clamp(offset, end) - offset) as usize;
        for atom in &self.erased {
            piece[place(atom.content.start)..place(atom.content.end)].fill(0);
            for (at, byte) in (atom.start + 4..).zip(*b"free").filter(|(at, _)| (offset..end).contains(at)) {
                piece[place(at)] = byte;
            }
        }
    }

    pub(super) fn may_keep_location(&self) -> bool {
        self.is_incomplete || !self.has_index
    }

    fn read_header(&mut self, header: &[u8]) {
        let Some(&(parent, parent_end)) = self.parents.last() else { return };
        let start = self.offset;
        let room = parent_end - start;
        self.boxes += 1;
        let Some((kind, header_bytes, length)) =
            parse_header(header, room).filter(|_| self.boxes <= BOXES_MAX)
        else {
            self.is_incomplete = true;
            self.offset = parent_end;
            return;
        };
        self.is_incomplete |= length > room;
        self.offset = start + length.min(room);
        self.visit(parent, Atom { kind, start, content: start + header_bytes..self.offset });
    }

    fn visit(&mut self, parent: Kind, atom: Atom) {
        match (&parent, &atom.kind) {
            (b"udta", b"\xa9xyz") | (&FILE | b"moov", b"uuid") => self.erased.push(atom),
            (b"udta", [0xa9, ..] | b"name" | b"titl" | b"auth" | b"cprt" | b"kind" | b"chpl" | b"XMP_")
            | (_, b"meta" | b"free" | b"skip")
            | (b"trak", b"uuid")
            | (b"mdia", b"hdlr") => self.read_content(atom),
            // Cameras keep coordinates in boxes of their own design.
            (b"udta", _) => self.erased.push(atom),
            (b"stbl", b"stsd") if !self.is_plain_track => self.read_content(atom),
            (&FILE, b"moov")
            | (b"moov", b"trak")
            | (b"trak", b"mdia")
            | (b"mdia", b"minf")
            | (b"minf", b"stbl")
            | (_, b"udta") => {
                self.has_index |= atom.kind == *b"moov";
                self.offset = atom.content.start;
                self.parents.push((atom.kind, atom.content.end));
            }
            (&FILE, b"ftyp" | b"mdat" | b"wide" | b"moof" | b"mfra" | b"sidx" | b"styp")
            | (b"moov", b"mvhd" | b"iods" | b"mvex") => {}
            _ => self.is_incomplete |= parent == FILE || parent == *b"moov",
        }
    }

    fn read_content(&mut self, atom: Atom) {
        let searched_bytes = self.searched_bytes + (atom.content.end - atom.content.start);
        if searched_bytes > SEARCH_BYTES_MAX {
            self.is_incomplete = true;
        } else {
            self.searched_bytes = searched_bytes;
            self.examined = Some(atom);
        }
    }

    fn examine(&mut self, atom: Atom, content: &[u8]) {
        let has_location = LOCATIONS.iter().any(|signature| memmem::find(content, signature).is_some());
        match &atom.kind {
            b"hdlr" => self.is_plain_track = matches!(content.get(8..12), Some(b"vide" | b"soun" | b"tmcd")),
            // Any other track may record a route. Only Apple's format names what it records.
            b"stsd" => self.is_incomplete |= has_location || !matches!(content.get(12..16), Some(b"mebx")),
            _ if has_location => self.erased.push(atom),
            _ => {}
        }
    }
}

/// Returns a box's type, the length of its header, and its whole length. `room` is what remains of its parent.
fn parse_header(header: &[u8], room: u64) -> Option<(Kind, u64, u64)> {
    let (length, rest) = header.split_first_chunk::<4>()?;
    let (kind, rest) = rest.split_first_chunk::<4>()?;
    let (header_bytes, length) = match u32::from_be_bytes(*length) {
        0 => (8, room),
        1 => (16, u64::from_be_bytes(*rest.first_chunk::<8>()?)),
        length => (8, u64::from(length)),
    };
    (length >= header_bytes).then_some((*kind, header_bytes, length))
}
