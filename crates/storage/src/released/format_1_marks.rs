//! Checks log marks of format 1.

use xxhash_rust::xxh3::xxh3_64;

use crate::rocks::VALUE_VERSION;

/// Whether `digest` is that of a log entry in a mark of format 1. The stored bytes are the same today, but their first
/// byte was the store's version then, and the digest left it out.
pub(crate) fn is_entry_digest(entry: &[u8], digest: u64) -> bool {
    matches!(entry, [VALUE_VERSION, rest @ ..] if xxh3_64(rest) == digest)
}
