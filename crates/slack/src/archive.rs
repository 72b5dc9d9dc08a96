//! Reads the JSON files of a ZIP archive without unpacking it, and within bounds that hold whatever the archive claims.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, BufReader, Read};

use flate2::read::DeflateDecoder;
use rawzip::{CompressionMethod, FileReader, RECOMMENDED_BUFFER_SIZE, ZipArchive, ZipArchiveEntryWayfinder};
use serde::Deserializer as _;
use serde::de::{SeqAccess, Visitor};
use serde_json::value::RawValue;

/// Most files of an archive. The index takes about 50 bytes for each.
const FILES_MAX: u64 = 2_000_000;
/// Most bytes of all folders' names.
const NAMES_BYTES_MAX: usize = 16 << 20;
/// Largest JSON file, unpacked.
const FILE_BYTES_MAX: u64 = 1 << 30;
/// Largest message, user or channel.
const ELEMENT_BYTES_MAX: usize = 8 << 20;
/// Exports shrink to between a fifth and a thirtieth. An archive may unpack to this many times its size, or to [`SMALL_BYTES`].
const RATIO_MAX: u64 = 300;
const SMALL_BYTES: u64 = 64 << 20;

/// The files that describe a workspace.
const LISTS: [&str; 6] =
    ["users.json", "org_users.json", "channels.json", "groups.json", "dms.json", "mpims.json"];

/// Why an export, or one of its conversations, cannot be converted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The archive has no readable directory.
    #[error("it is no ZIP archive, or is cut short: download it again ({0})")]
    NotAnArchive(rawzip::Error),
    /// It exceeds a bound.
    #[error("it is too large: {0}")]
    TooLarge(String),
    /// It lacks the lists of conversations.
    #[error("it is no export of Slack: it has no channels.json, groups.json, dms.json or mpims.json")]
    NotAnExport,
    /// The bytes of a file are not those that were packed, or cannot be unpacked.
    #[error("{file} cannot be unpacked: {reason}")]
    Damaged {
        /// Its path in the archive.
        file: String,
        /// What is wrong.
        reason: String,
    },
    /// A file is intact, but has other content than Slack writes.
    #[error("{file} is not as Slack writes it: {reason}")]
    Malformed {
        /// Its path in the archive.
        file: String,
        /// What is wrong.
        reason: String,
    },
    /// Reading the archive, fetching a file or writing the result has failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// A file in the archive.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry {
    place: ZipArchiveEntryWayfinder,
    is_deflated: bool,
}

/// The date in the name of a file with one day's messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Date {
    year: u16,
    month: u8,
    day: u8,
}

impl Date {
    fn of_file(name: &str) -> Option<Self> {
        let mut parts = name.strip_suffix(".json")?.splitn(3, '-');
        Some(Self {
            year: parts.next()?.parse().ok()?,
            month: parts.next()?.parse().ok()?,
            day: parts.next()?.parse().ok()?,
        })
    }

    /// A time in Unix seconds that precedes this day in every time zone, by less than a week.
    pub(crate) fn earliest_second(self) -> u64 {
        let years = u64::from(self.year.saturating_sub(1970));
        let days =
            years * 365 + years / 4 + u64::from(self.month.saturating_sub(1)) * 61 / 2 + u64::from(self.day);
        days.saturating_sub(5) * 24 * 60 * 60
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04}-{:02}-{:02}", self.year, self.month, self.day)
    }
}

/// What an archive has of an export. A folder's path is empty, or ends with a slash.
#[derive(Default)]
pub(crate) struct Index {
    /// The [`LISTS`], by folder and name.
    pub(crate) lists: BTreeMap<(String, &'static str), Entry>,
    /// The files with messages, by folder and oldest first.
    pub(crate) days: BTreeMap<String, Vec<(Date, Entry)>>,
}

pub(crate) struct Archive(ZipArchive<FileReader>);

impl Archive {
    /// Reads only the archive's directory.
    pub(crate) fn open(file: File) -> Result<(Self, Index), Error> {
        let unpacked_max = file.metadata()?.len().saturating_mul(RATIO_MAX).max(SMALL_BYTES);
        let mut buffer = vec![0; RECOMMENDED_BUFFER_SIZE];
        let zip = ZipArchive::from_file(file, &mut buffer).map_err(Error::NotAnArchive)?;
        let mut index = Index::default();
        let (mut files, mut unpacked, mut names_bytes) = (0, 0, 0);
        let mut headers = zip.entries(&mut buffer);
        while let Some(header) = headers.next_entry().map_err(Error::NotAnArchive)? {
            files += 1;
            if files > FILES_MAX || names_bytes > NAMES_BYTES_MAX {
                return Err(Error::TooLarge(format!(
                    "it has more than {FILES_MAX} files, or too many folders: export fewer days at a time"
                )));
            }
            // Slack writes UTF-8 without the flag that says so.
            let path = String::from_utf8_lossy(header.file_path().as_bytes()).replace('\\', "/");
            let (folder, name) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
            let (date, list) = (Date::of_file(name), LISTS.into_iter().find(|list| *list == name));
            if date.is_none() && list.is_none() {
                continue;
            }
            let is_deflated = header.compression_method() == CompressionMethod::DEFLATE;
            if header.flags().is_encrypted()
                || !(is_deflated || header.compression_method() == CompressionMethod::STORE)
            {
                let reason = "it is encrypted, or compressed in another way than Slack's: use the archive as Slack made it".to_owned();
                return Err(Error::Damaged { file: path, reason });
            }
            if header.uncompressed_size_hint() > FILE_BYTES_MAX {
                return Err(Error::TooLarge(format!("{path} unpacks to more than 1 GiB")));
            }
            unpacked += header.uncompressed_size_hint();
            if unpacked > unpacked_max {
                return Err(Error::TooLarge(format!(
                    "it unpacks to more than {RATIO_MAX} times its size, which no export does"
                )));
            }
            let entry = Entry { place: header.wayfinder(), is_deflated };
            if list.is_some() || !index.days.contains_key(folder) {
                names_bytes += size_of::<String>() + folder.len();
            }
            index.lists.extend(list.map(|list| ((folder.to_owned(), list), entry)));
            if let Some(date) = date {
                index.days.entry(folder.to_owned()).or_default().push((date, entry));
            }
        }
        for days in index.days.values_mut() {
            days.sort_by_key(|(date, _)| *date);
            days.shrink_to_fit();
        }
        Ok((Self(zip), index))
    }

    /// Visits the elements of a file that is one JSON array. It stops at the first error of `visit`.
    pub(crate) fn read_array(
        &self,
        (path, entry): (&str, Entry),
        visit: impl FnMut(&RawValue) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let damaged =
            |reason: &dyn fmt::Display| Error::Damaged { file: path.to_owned(), reason: reason.to_string() };
        let packed = self.0.get_entry(entry.place).map_err(|error| damaged(&error))?;
        let bytes: Box<dyn Read> = match entry.is_deflated {
            true => Box::new(DeflateDecoder::new(packed.reader())),
            false => Box::new(packed.reader()),
        };
        // It fails once a file exceeds the size that it claims.
        let mut bytes = packed.verifying_reader(bytes);
        let allowance = &Cell::new(ELEMENT_BYTES_MAX);
        let mut failure = None;
        let mut json =
            serde_json::Deserializer::from_reader(BufReader::new(Allowed { bytes: &mut bytes, allowance }));
        let read = json
            .deserialize_seq(Elements { visit, allowance, failure: &mut failure })
            .and_then(|()| json.end());
        drop(json);
        match (failure, read) {
            (Some(failure), _) => Err(failure),
            (None, Ok(())) => Ok(()),
            (None, Err(_)) if allowance.get() == 0 => Err(Error::TooLarge(format!(
                "{path} has an element of more than {} MiB",
                ELEMENT_BYTES_MAX >> 20
            ))),
            (None, Err(error)) if error.is_io() => Err(damaged(&error)),
            (None, Err(error)) => {
                // Only the checksum at the file's end tells damage from other content.
                io::copy(&mut bytes, &mut io::sink()).map_err(|error| damaged(&error))?;
                Err(Error::Malformed { file: path.to_owned(), reason: error.to_string() })
            }
        }
    }
}

/// A reader that fails when its allowance is spent.
struct Allowed<'a, R> {
    bytes: R,
    allowance: &'a Cell<usize>,
}

impl<R: Read> Read for Allowed<'_, R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.allowance.get() == 0 {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        let count = self.bytes.read(out)?;
        self.allowance.update(|left| left.saturating_sub(count));
        Ok(count)
    }
}

/// Visits an array, and renews the allowance for each element.
struct Elements<'a, F> {
    visit: F,
    allowance: &'a Cell<usize>,
    failure: &'a mut Option<Error>,
}

impl<'de, F: FnMut(&RawValue) -> Result<(), Error>> Visitor<'de> for Elements<'_, F> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut elements: A) -> Result<(), A::Error> {
        while let Some(element) = elements.next_element::<Box<RawValue>>()? {
            self.allowance.set(ELEMENT_BYTES_MAX);
            if let Err(failure) = (self.visit)(&element) {
                *self.failure = Some(failure);
                break;
            }
        }
        Ok(())
    }
}
