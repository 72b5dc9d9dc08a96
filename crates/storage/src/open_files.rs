//! Files that this process may still open.

use std::{fs, io};

use nix::sys::resource::{Resource, getrlimit};

/// With fewer left, writes are refused: what is left is for the databases, which open some files to end what they have
/// begun.
pub const RESERVE: u64 = 64;

/// How many more files this process may open. Blocks for a moment.
///
/// # Errors
/// The system does not say.
pub fn left() -> io::Result<u64> {
    let (limit, _) = getrlimit(Resource::RLIMIT_NOFILE)?;
    Ok(limit.saturating_sub(open()?))
}

/// Without Linux's `/proc` nobody knows, and 0 is as good as any number.
fn open() -> io::Result<u64> {
    const OPEN: &str = "/proc/self/fd";
    match fs::metadata(OPEN) {
        // The number of them since Linux 6.2, before that 0.
        Ok(folder) if folder.len() > 0 => Ok(folder.len()),
        Ok(_) => Ok(fs::read_dir(OPEN)?.count() as u64),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_file_is_one_that_is_left_no_more() {
        let before = left().unwrap();
        let files: Vec<_> = (0..100).map(|_| fs::File::open("/dev/null").unwrap()).collect();
        // Other tests of this process open and close some too.
        assert!(left().unwrap() + 50 < before);
        drop(files);
        assert!(left().unwrap() + 50 > before);
    }
}
