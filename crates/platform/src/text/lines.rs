//! Splits input into lines, and converts them to UTF-8.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read};

use encoding_rs_io::{DecodeReaderBytes, DecodeReaderBytesBuilder};

const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";
/// Blank lines are held back until text follows them. A longer run of them counts as content.
const BLANK_LINES_MAX: usize = 1_000;
/// Longest line, in bytes. The largest message has 4 MiB, before escapes.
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
        String::from_utf8(self.bytes).map_err(|_| {
            let fault = format!("line {} is not UTF-8 text: save the file as UTF-8", self.number);
            io::Error::new(io::ErrorKind::InvalidData, fault)
        })
    }

    /// Whether it has nothing but blanks.
    #[must_use]
    pub fn is_blank(&self) -> bool {
        self.bytes.trim_ascii().is_empty()
    }
}

/// The lines of an input, without the blank lines behind its last text. A line with text is returned as soon as its end has arrived.
#[derive(Debug)]
pub struct Lines<R> {
    input: BufReader<DecodeReaderBytes<R, Vec<u8>>>,
    /// Lines read so far.
    count: usize,
    has_text: bool,
    has_ended: bool,
    ready: VecDeque<Line>,
}

impl<R: Read> Lines<R> {
    /// Reads nothing yet.
    pub fn new(input: R) -> Self {
        let input = BufReader::new(DecodeReaderBytesBuilder::new().utf8_passthru(true).build(input));
        Self { input, count: 0, has_text: false, has_ended: false, ready: VecDeque::new() }
    }

    /// Reads up to the next line feed or the end of the input, in UTF-8.
    fn read_to_line_feed(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let mut input = self.input.by_ref().take(LINE_MAX + 1);
        input.read_until(b'\n', &mut bytes)?;
        if input.limit() == 0 {
            let fault = format!("line {} is longer than {} MiB", self.count + 1, LINE_MAX >> 20);
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, fault));
        }
        Ok(bytes)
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

impl<R: Read> Iterator for Lines<R> {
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
