//! Reads an export that arrives in pieces.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_platform::text::Lines;
use roomkeeper_room::transfer::{Header, Record};
use roomkeeper_types::{Ancestor, GrantStart, Offset, Origin, RoomName, Timestamp};
use serde::Deserialize;

use crate::lines::{Line, VERSION};
use crate::removals::AsOf;
use crate::times;

/// Largest record: a publish has at most 4 MiB.
const RECORD_MAX: usize = 4_400 << 10;
/// Longest line: escapes double the size of a record.
const LINE_MAX: usize = 10 << 20;

/// Why an export cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct Error {
    /// Counted from 1.
    pub line: usize,
    /// What is wrong there.
    pub reason: String,
}

/// What an export consists of, in this order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Part {
    /// The first line.
    Header(Header),
    /// Any number of these.
    Record(Record),
    /// The input has ended, and nothing is missing.
    End {
        /// How many messages there were.
        messages: u64,
    },
}

/// Input that is not parsed yet. [`Lines`] cannot wait for more, so it reads only while the longest line is here, or all the rest.
#[derive(Default)]
struct Buffer {
    bytes: VecDeque<u8>,
    has_ended: bool,
}

impl Buffer {
    fn needs_more(&self, wanted: usize) -> bool {
        !self.has_ended && self.bytes.len() < wanted
    }
}

/// The reading end of a [`Buffer`].
struct Input(Arc<Mutex<Buffer>>);

impl Read for Input {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let mut buffer = self.0.lock();
        if buffer.needs_more(1) {
            return Err(io::Error::other(format!("it is longer than {} MiB", LINE_MAX >> 20)));
        }
        buffer.bytes.read(out)
    }
}

/// Checks the syntax of an export, and that it is complete. Whether its records fit together is decided when they are applied.
pub struct Reader {
    buffer: Arc<Mutex<Buffer>>,
    lines: Lines<Input>,
    line: usize,
    room: Option<RoomName>,
    as_of: Option<AsOf>,
    /// The header's `first` and `next`.
    offsets: Option<(Offset, Offset)>,
    lineage: Vec<Ancestor>,
    /// False if a release may have written the file.
    is_generated: bool,
    /// The time of the last message that was read.
    time: Timestamp,
    unsorted_line: Option<usize>,
    records: u64,
    messages: u64,
    has_trailer: bool,
}

impl Default for Reader {
    fn default() -> Self {
        let buffer = Arc::<Mutex<Buffer>>::default();
        let lines = Lines::new(Input(buffer.clone()));
        Self {
            buffer,
            lines,
            line: 0,
            room: None,
            as_of: None,
            offsets: None,
            lineage: Vec::new(),
            is_generated: false,
            time: Timestamp(0),
            unsorted_line: None,
            records: 0,
            messages: 0,
            has_trailer: false,
        }
    }
}

impl Reader {
    /// Takes more input; `None` at its end.
    pub fn feed(&mut self, input: Option<&[u8]>) {
        let mut buffer = self.buffer.lock();
        match input {
            Some(bytes) => buffer.bytes.extend(bytes),
            None => buffer.has_ended = true,
        }
    }

    /// The number of the last line that was read.
    #[must_use]
    pub fn line(&self) -> usize {
        self.line
    }

    /// The room that the header names, once it is read. A generated file may have any text there.
    #[must_use]
    pub fn room(&self) -> Option<&RoomName> {
        self.room.as_ref()
    }

    /// The history that the imported room continues, once the header is read. Empty for version 1.
    #[must_use]
    pub fn lineage(&self) -> &[Ancestor] {
        &self.lineage
    }

    /// When the export was made, if its header says so.
    #[must_use]
    pub fn as_of(&self) -> Option<&AsOf> {
        self.as_of.as_ref()
    }

    /// Whether the file is from another system: no release writes such a header.
    #[must_use]
    pub fn is_generated(&self) -> bool {
        self.is_generated
    }

    /// The first line so far whose message is older than the one before it. Only a file that a release may have written is read past it.
    #[must_use]
    pub fn unsorted_line(&self) -> Option<usize> {
        self.unsorted_line
    }

    /// The next part. `None`: call [`Reader::feed`] first.
    ///
    /// # Errors
    /// The input is no export, is of a newer release, or is damaged or incomplete.
    pub fn read(&mut self) -> Result<Option<Part>, Error> {
        self.next_part().map_err(|reason| Error { line: self.line.max(1), reason })
    }

    fn next_part(&mut self) -> Result<Option<Part>, String> {
        loop {
            if self.buffer.lock().needs_more(LINE_MAX) {
                return Ok(None);
            }
            let Some(line) = self.lines.next() else { return self.end().map(Some) };
            self.line += 1;
            let line = line.map_err(|error| error.to_string())?;
            if !line.is_blank()
                && let Some(part) = self.parse(&line.bytes)?
            {
                return Ok(Some(part));
            }
        }
    }

    fn end(&self) -> Result<Part, String> {
        match (self.offsets, self.has_trailer) {
            (None, _) => {
                Err("the input is empty: expected the output of `roomkeeper room export`".to_owned())
            }
            (_, false) => Err("the export is cut short after this line: export or copy it again".to_owned()),
            (_, true) => Ok(Part::End { messages: self.messages }),
        }
    }

    fn check_time(&mut self, time: Timestamp) -> Result<(), String> {
        if self.is_generated {
            times::check(self.time, time)?;
        }
        if time < self.time && self.unsorted_line.is_none() {
            self.unsorted_line = Some(self.line);
        }
        self.time = time;
        Ok(())
    }

    fn parse(&mut self, text: &[u8]) -> Result<Option<Part>, String> {
        if self.has_trailer {
            return Err("the export has ended before this line: a file holds one room".to_owned());
        }
        if self.offsets.is_none() {
            check_version(text)?;
        }
        let line = serde_json::from_slice(text).map_err(|error| match error.is_eof() {
            true => "it is cut short: export or copy the file again".to_owned(),
            false => error.to_string().replace(" at line 1 column ", " at column "),
        })?;
        match (line, self.offsets) {
            (Line::Export(line), None) => {
                self.lineage = line.lineage()?;
                // From version 2 on, nodes always write a lineage.
                self.is_generated = line.version > 1 && self.lineage.is_empty();
                if self.is_generated {
                    check_access(text)?;
                }
                self.as_of.clone_from(&line.as_of);
                self.room = line.room.parse().ok();
                let (next, header) = (line.next, line.into_header());
                self.offsets = Some((header.first, next));
                Ok(Some(Part::Header(header)))
            }
            (Line::End { records }, Some((first, next))) => {
                if records != self.records {
                    return Err(format!(
                        "the export should have {records} records, but has {}",
                        self.records
                    ));
                }
                if next.get().checked_sub(first.get()) != Some(self.messages) {
                    return Err(format!(
                        "{} messages do not fit first and next of the header",
                        self.messages
                    ));
                }
                self.has_trailer = true;
                Ok(None)
            }
            (line, _) => {
                let mut record = line.into_record()?;
                if let Record::Grant { since: GrantStart::At { offset, origin: origin @ None }, .. } =
                    &mut record
                {
                    *origin =
                        self.lineage.first().map(|exported| Origin { life: exported.life, offset: *offset });
                }
                if record.size() > RECORD_MAX {
                    return Err("it holds more than 4 MiB of data".to_owned());
                }
                if let Record::Message(item) = &record {
                    self.check_time(item.time)?;
                }
                self.records += 1;
                self.messages += u64::from(matches!(record, Record::Message(_)));
                Ok(Some(Part::Record(record)))
            }
        }
    }
}

/// A generated file must state its access, because a forgotten one would open a conversation to every user.
fn check_access(header: &[u8]) -> Result<(), String> {
    let header: serde_json::Value = serde_json::from_slice(header).map_err(|error| error.to_string())?;
    match header.pointer("/export/options/access") {
        Some(_) => Ok(()),
        None => Err(
            r#"options.access: expected "granted" for a private room, or "token" for one that is open to every token that names it"#
                .to_owned(),
        ),
    }
}

/// Every version begins with `{"export":{"version":N`.
fn check_version(text: &[u8]) -> Result<(), String> {
    #[derive(Deserialize)]
    struct First {
        export: Versioned,
    }
    #[derive(Deserialize)]
    struct Versioned {
        version: serde_json::Value,
    }
    let Ok(First { export: Versioned { version } }) = serde_json::from_slice(text) else {
        return Err(
            "it is not the header of an export: expected the output of `roomkeeper room export`".to_owned()
        );
    };
    match version.as_u64() {
        Some(1..=VERSION) => Ok(()),
        Some(0) | None => Err(format!(
            "version: expected an integer from 1 to {VERSION}, without quotes or a decimal point"
        )),
        Some(version) => Err(format!(
            "the export has version {version}, and this release reads versions up to {VERSION}: upgrade the cluster"
        )),
    }
}
