//! Files that this process may still open.

use std::io;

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

/// Where the system hides its list of them, 0 is as good as any number.
fn open() -> io::Result<u64> {
    match roomkeeper_platform::open_files() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        count => count,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_file_is_one_that_is_left_no_more() {
        let before = left().unwrap();
        let files: Vec<_> = (0..100).map(|_| std::fs::File::open("/dev/null").unwrap()).collect();
        // Other tests of this process open and close some too.
        assert!(left().unwrap() + 50 < before);
        drop(files);
        assert!(left().unwrap() + 50 > before);
    }
}
