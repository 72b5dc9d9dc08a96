//! Splits input into lines, and converts them to UTF-8.

use std::collections::VecDeque;
use std::io::{self, BufRead, Read};

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";
/// Blank lines are held back until text follows them. A longer run of them counts as content.
const BLANK_LINES_MAX: usize = 1_000;
/// Longest line, in bytes. The largest message has 4 MiB, before escapes and UTF-16.
pub(crate) const LINE_MAX: u64 = 32 << 20;

/// A line without its end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// Counted from 1, as editors do.
    pub number: usize,
    /// UTF-8, unless the input has an 8-bit encoding such as Latin-1: those bytes are unchanged.
    pub bytes: Vec<u8>,
}

impl Line {
    /// The line as text.
    ///
    /// # Errors
    /// It is not UTF-8.
    pub fn into_text(self) -> io::Result<String> {
        String::from_utf8(self.bytes).map_err(|_| invalid(self.number, "is not UTF-8 text"))
    }

    /// Whether it has nothing but blanks.
    #[must_use]
    pub fn is_blank(&self) -> bool {
        self.bytes.trim_ascii().is_empty()
    }
}

fn invalid(number: usize, fault: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("line {number} {fault}: save the file as UTF-8"))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Encoding {
    Utf8,
    Utf16Le,
    Utf16Be,
}

impl Encoding {
    /// Detects it by the byte order mark, or by the zeros of two ASCII characters in UTF-16.
    fn detect(start: &[u8]) -> io::Result<Self> {
        match start {
            [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Err(invalid(1, "is UTF-32")),
            [0xff, 0xfe, ..] | [1..=0x7f, 0, 1..=0x7f, 0, ..] | [1..=0x7f, 0, b'\n'] => Ok(Self::Utf16Le),
            [0xfe, 0xff, ..] | [0, 1..=0x7f, 0, 1..=0x7f, ..] | [0, b'\n'] => Ok(Self::Utf16Be),
            _ => Ok(Self::Utf8),
        }
    }

    fn line_feed(self) -> &'static [u8] {
        match self {
            Self::Utf8 => b"\n",
            Self::Utf16Le => b"\n\0",
            Self::Utf16Be => b"\0\n",
        }
    }

    /// `None`: it is damaged UTF-16.
    fn to_utf8(self, bytes: Vec<u8>) -> Option<Vec<u8>> {
        let unit = match self {
            Self::Utf8 => return Some(bytes),
            Self::Utf16Le => u16::from_le_bytes,
            Self::Utf16Be => u16::from_be_bytes,
        };
        let (pairs, []) = bytes.as_chunks::<2>() else { return None };
        let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
        text.ok().map(String::into_bytes)
    }
}

/// The lines of an input, without the blank lines behind its last text. A line with text is returned as soon as its end has arrived.
#[derive(Debug)]
pub struct Lines<R> {
    input: R,
    /// `None` before the first line.
    encoding: Option<Encoding>,
    /// Lines read so far.
    count: usize,
    has_text: bool,
    has_ended: bool,
    ready: VecDeque<Line>,
}

impl<R: BufRead> Lines<R> {
    /// Reads nothing yet.
    pub fn new(input: R) -> Self {
        Self { input, encoding: None, count: 0, has_text: false, has_ended: false, ready: VecDeque::new() }
    }

    /// The input, to add to it.
    pub fn get_mut(&mut self) -> &mut R {
        &mut self.input
    }

    /// Reads up to the next line feed or the end of the input, in UTF-8.
    fn read_to_line_feed(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let mut input = self.input.by_ref().take(LINE_MAX + 1);
        input.read_until(b'\n', &mut bytes)?;
        let encoding = self.encoding.map_or_else(|| Encoding::detect(&bytes), Ok)?;
        self.encoding = Some(encoding);
        // In UTF-16 the byte 0x0a may be half of any character.
        let line_feed = encoding.line_feed();
        loop {
            let read = match bytes.len().is_multiple_of(2) {
                _ if encoding == Encoding::Utf8 => break,
                true if bytes.is_empty() || bytes.ends_with(line_feed) => break,
                true => input.read_until(b'\n', &mut bytes)?,
                false => input.by_ref().take(1).read_to_end(&mut bytes)?,
            };
            if read == 0 {
                break;
            }
        }
        if input.limit() == 0 {
            let fault = format!("line {} is longer than {} MiB", self.count + 1, LINE_MAX >> 20);
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, fault));
        }
        encoding.to_utf8(bytes).ok_or_else(|| invalid(self.count + 1, "is damaged UTF-16"))
    }

    /// Reads until there is a line to return, or the input ends.
    fn fill(&mut self) -> io::Result<()> {
        while !self.has_ended {
            let bytes = self.read_to_line_feed()?;
            match bytes.strip_suffix(b"\n") {
                Some(line) => self.push(line),
                None => {
                    self.has_ended = true;
                    let is_all = self.count == 0;
                    let lines = bytes.split_inclusive(|byte| is_all && *byte == b'\r');
                    lines.filter(|line| *line != UTF8_MARK).for_each(|line| self.push(line));
                    while self.has_text && self.ready.back().is_some_and(Line::is_blank) {
                        self.ready.pop_back();
                    }
                }
            }
            let is_held = self.has_text && self.ready.back().is_some_and(Line::is_blank);
            if !is_held || self.ready.len() > BLANK_LINES_MAX {
                break;
            }
        }
        Ok(())
    }

    fn push(&mut self, mut bytes: &[u8]) {
        while let Some(rest) = bytes.strip_prefix(UTF8_MARK).or_else(|| bytes.strip_suffix(b"\r")) {
            bytes = rest;
        }
        self.count += 1;
        let line = Line { number: self.count, bytes: bytes.to_vec() };
        self.has_text |= !line.is_blank();
        self.ready.push_back(line);
    }
}

impl<R: BufRead> Iterator for Lines<R> {
    type Item = io::Result<Line>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.ready.is_empty()
            && let Err(error) = self.fill()
        {
            self.has_ended = true;
            self.ready.clear();
            return Some(Err(error));
        }
        self.ready.pop_front().map(Ok)
    }
}
