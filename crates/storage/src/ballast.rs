//! A file that reserves space for when the disk fills up.
//!
//! A disk can fill up between two checks. Then the file is deleted, and Raft's votes, entries in flight and flushes of
//! both databases use its space. It is created again when there is enough.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;

/// The file, there or not.
#[derive(Debug, Clone)]
pub struct Ballast {
    path: PathBuf,
    bytes: u64,
}

impl Ballast {
    /// A file of `bytes` bytes; 0: none is kept.
    pub fn new(path: PathBuf, bytes: u64) -> Self {
        Self { path, bytes }
    }

    /// What deleting it brings.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Whether its room is taken.
    pub fn is_there(&self) -> bool {
        fs::metadata(&self.path).is_ok_and(|file| file.len() >= self.bytes)
    }

    /// Takes the room. Blocks.
    ///
    /// # Errors
    /// The disk has less space, or the file cannot be created; nothing of it remains then.
    pub fn make(&self) -> io::Result<()> {
        if self.bytes == 0 {
            return Ok(());
        }
        let file = File::options().create(true).append(true).open(&self.path)?;
        roomkeeper_platform::allocate(&file, self.bytes).inspect_err(|_| {
            // What the error says matters more than that a part of the file stays.
            drop(fs::remove_file(&self.path));
        })
    }

    /// Gives the room up. Blocks.
    ///
    /// # Errors
    /// The file cannot be deleted.
    pub fn drop_it(&self) -> io::Result<()> {
        match fs::remove_file(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ballast_takes_its_room_until_it_is_dropped() {
        let folder = tempfile::tempdir().unwrap();
        let ballast = Ballast::new(folder.path().join("ballast"), 1 << 20);
        assert!(!ballast.is_there());
        ballast.make().unwrap();
        assert!(ballast.is_there());
        let blocks =
            std::os::unix::fs::MetadataExt::blocks(&fs::metadata(folder.path().join("ballast")).unwrap());
        assert!(blocks * 512 >= 1 << 20, "{blocks} blocks");
        ballast.drop_it().unwrap();
        ballast.drop_it().unwrap();
        assert!(!ballast.is_there());
    }

    #[test]
    fn ballast_larger_than_the_disk_leaves_nothing_behind() {
        let folder = tempfile::tempdir().unwrap();
        let ballast = Ballast::new(folder.path().join("ballast"), 1 << 60);
        assert!(ballast.make().is_err());
        assert!(!folder.path().join("ballast").exists());
    }
}
