//! The limits for files, and the schedule of their removal from S3.

use std::time::Duration;

use roomkeeper_room::{OBJECT_BYTES_MAX, PIECE_BYTES, PIECES_MAX};

const EMBEDDED_FILE_BYTES: u64 = 25 << 20;
const S3_FILE_BYTES: u64 = 2 << 30;
const DAY: Duration = Duration::from_secs(24 * 3_600);

/// The settings of the section `files` that rooms use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileSettings {
    /// Most bytes of a file. `None`: 25 MiB, or 2 GiB with S3.
    pub max_bytes: Option<u64>,
    /// Most bytes of embedded files in one shard.
    pub shard_max_bytes: u64,
    /// How long the objects of a removed file stay in S3, for backups that name them.
    pub keep_removed: Duration,
    /// How often a shard's owner looks for such objects.
    pub sweep_every: Duration,
}

impl Default for FileSettings {
    fn default() -> Self {
        Self { max_bytes: None, shard_max_bytes: 2 << 30, keep_removed: 14 * DAY, sweep_every: DAY }
    }
}

impl FileSettings {
    /// The most bytes that a new file may have, which must also fit into its pieces.
    #[must_use]
    pub fn file_bytes(&self, is_in_s3: bool) -> u64 {
        let default = if is_in_s3 { S3_FILE_BYTES } else { EMBEDDED_FILE_BYTES };
        let piece_bytes = if is_in_s3 { u64::from(OBJECT_BYTES_MAX) } else { PIECE_BYTES as u64 };
        self.max_bytes.unwrap_or(default).min(piece_bytes * u64::from(PIECES_MAX))
    }
}
