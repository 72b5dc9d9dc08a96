//! Saves an export on the operator's machine.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::Deserialize;
use tempfile::{NamedTempFile, TempPath};

/// More than an export's last line.
const TAIL_BYTES: usize = 4_096;

/// Receives an export. A regular file appears only once the export is complete, and only its owner may read it.
pub struct Download {
    out: Box<dyn Write + Send>,
    /// The temporary file, and the one that it replaces.
    rename: Option<(TempPath, PathBuf)>,
    tail: Vec<u8>,
}

/// The lines that can end an export.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum LastLine {
    End {},
    Error(String),
}

impl Download {
    /// Writes to `path`, or else to standard output.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn to(path: Option<&Path>) -> io::Result<Self> {
        let (out, rename): (Box<dyn Write + Send>, _) = match path {
            None => (Box::new(io::stdout()), None),
            // A pipe or device cannot be replaced.
            Some(path) if path.metadata().is_ok_and(|file| !file.is_file()) => {
                (Box::new(File::create(path)?), None)
            }
            Some(path) => {
                let target = path.canonicalize().or_else(|_| std::path::absolute(path))?;
                let (file, partial) = NamedTempFile::new_in(target.parent().unwrap_or(&target))?.into_parts();
                (Box::new(file), Some((partial, target)))
            }
        };
        Ok(Self { out, rename, tail: Vec::new() })
    }

    /// Writes the next bytes. Blocks.
    ///
    /// # Errors
    /// The write failed.
    pub fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.tail.extend_from_slice(bytes);
        self.tail.drain(..self.tail.len().saturating_sub(TAIL_BYTES));
        self.out.write_all(bytes)
    }

    /// Checks that the export has its last line, and gives the file its name.
    ///
    /// # Errors
    /// The export is incomplete, with the node's reason if it sent one; or a write failed.
    pub fn finish(mut self) -> io::Result<()> {
        self.out.flush()?;
        let incomplete =
            |why: &str| Err(io::Error::other(format!("the export is incomplete, run it again: {why}")));
        let line = self.tail.strip_suffix(b"\n").and_then(|lines| lines.rsplit(|byte| *byte == b'\n').next());
        match line.and_then(|line| serde_json::from_slice(line).ok()) {
            Some(LastLine::End {}) => {}
            Some(LastLine::Error(why)) => return incomplete(&why),
            None => return incomplete("the connection ended before the last line"),
        }
        let Some((partial, target)) = self.rename else { return Ok(()) };
        File::open(&partial)?.sync_all()?;
        Ok(partial.persist(target)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lines::Line;

    #[test]
    fn file_appears_only_with_the_whole_last_line() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("export");
        let download = |last: Line<'_>, cut: usize| {
            let mut bytes = [&[b' '; 2 * TAIL_BYTES][..], b"\n"].concat();
            last.write(&mut bytes).unwrap();
            let mut download = Download::to(Some(&path)).unwrap();
            bytes[..bytes.len() - cut].chunks(7).for_each(|piece| download.write(piece).unwrap());
            download.finish().map_err(|error| error.to_string())
        };
        assert!((1..30).all(|cut| download(Line::End { lines: 3 }, cut).is_err()));
        assert!(download(Line::Error("s3 is down"), 0).unwrap_err().ends_with("s3 is down"));
        assert_eq!(dir.path().read_dir().unwrap().count(), 0);
        assert_eq!((download(Line::End { lines: 3 }, 0), path.exists()), (Ok(()), true));
    }
}
