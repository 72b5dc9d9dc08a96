//! The format: one number for everything that nodes store and send to each other (`docs/upgrades.md`).
//!
//! Meta agrees on the cluster's format. Code that writes something new first checks that [`MetaState::format`] allows it, so a
//! release can run beside the one before it, and make way for it again, until an operator finishes the upgrade.
//!
//! [`MetaState::format`]: crate::MetaState::format

use std::fs::{self, File};
use std::path::Path;
use std::{fmt, io};

use serde::{Deserialize, Serialize};

/// The newest format that this code reads. New clusters begin with it.
pub const NEWEST_FORMAT: u32 = 8;

/// [`NEWEST_FORMAT`] as a [`Format`].
pub const FORMAT: Format = Format(NEWEST_FORMAT);

/// A format's number. Format 2 is stored and sent as 1, because its release did so.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "u32", into = "u32")]
pub struct Format(pub u32);

impl From<u32> for Format {
    fn from(stored: u32) -> Self {
        Self(stored.max(Self::UNMARKED.0))
    }
}

impl From<Format> for u32 {
    fn from(format: Format) -> Self {
        if format == Format::UNMARKED { 1 } else { format.0 }
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A data directory names its format with an empty file. The number is in the file's name because the releases of formats 1 and 2
/// refuse a directory with an unknown file, and print that name, before they open a database.
const MARKER: (&str, &str) = ("needs-roomkeeper-format-", "-or-newer");

impl Format {
    /// The newest format whose directories have no marker.
    pub const UNMARKED: Self = Self(2);
    /// The format that a cluster of format 1 goes to at once, as it has no way back.
    pub const AFTER_1: Self = Self(3);

    /// Refuses a format that this code cannot read. `what` has that format.
    pub fn check(self, what: impl fmt::Display) -> Result<(), TooOld> {
        if self > FORMAT { Err(TooOld { what: what.to_string(), format: self.0 }) } else { Ok(()) }
    }

    /// The format that a marker with this file name stands for.
    pub fn of_marker(name: &str) -> Option<Self> {
        name.strip_prefix(MARKER.0)?.strip_suffix(MARKER.1)?.parse().ok().map(Self)
    }

    fn marker(self) -> String {
        format!("{}{self}{}", MARKER.0, MARKER.1)
    }

    /// The format of a data directory. Blocks.
    pub fn of_directory(dir: &Path) -> io::Result<Self> {
        fs::read_dir(dir)?.try_fold(Self::UNMARKED, |newest, entry| {
            Ok(Self::of_marker(&entry?.file_name().to_string_lossy()).map_or(newest, |it| it.max(newest)))
        })
    }

    /// Marks a directory that has an older format, durably. Blocks.
    pub fn mark(self, dir: &Path) -> io::Result<()> {
        let marker = dir.join(self.marker());
        match Self::of_directory(dir)? {
            Self::UNMARKED => File::create(marker)?.sync_all()?,
            former => fs::rename(dir.join(former.marker()), marker)?,
        }
        File::open(dir)?.sync_all()
    }
}

/// This binary is older than its data directory or its cluster.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{what} has format {format}, but this roomkeeper reads formats up to {NEWEST_FORMAT}: install a newer release"
)]
pub struct TooOld {
    what: String,
    format: u32,
}

#[cfg(test)]
mod tests {
    use super::*;
    use roomkeeper_consensus::versioned::{decode, encode};

    #[test]
    fn format_2_is_stored_as_its_release_stored_it() {
        for (format, bytes) in [(Format(2), b"\x01\x01"), (Format(3), b"\x01\x03")] {
            assert_eq!(encode(1, &format), &bytes[..]);
            assert_eq!(decode(1, bytes), Ok(format));
        }
    }

    #[test]
    fn directory_has_one_marker() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(Format::of_directory(dir.path()).unwrap(), Format::UNMARKED);
        for format in [Format(3), Format(4)] {
            format.mark(dir.path()).unwrap();
            assert_eq!(Format::of_directory(dir.path()).unwrap(), format);
            assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
        }
    }
}
