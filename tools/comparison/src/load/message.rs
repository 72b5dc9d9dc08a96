//! The ids and payloads of messages.
//!
//! ```text
//! sender (1 hex digit) │ sequence (8 hex digits) │ chat text
//! ```

use std::time::SystemTime;

use anyhow::{Context, Result};
use uuid::{Builder, Uuid};

use super::Ids;
use crate::text::Text;

/// The most publishers that a room with subscribers can have.
pub(super) const SENDERS_MAX: usize = 16;
const STAMP_SIZE: usize = 9;

/// Identifies a message within its room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Stamp {
    pub(super) sender: usize,
    pub(super) sequence: u64,
}

impl Stamp {
    /// Replaces `payload` with this stamp and text: one line, or `size` bytes in all.
    pub(super) fn write(self, text: &Text, size: Option<usize>, payload: &mut Vec<u8>) {
        let stamp = (self.sender as u64) << 32 | self.sequence;
        payload.clear();
        payload.extend(
            (0..STAMP_SIZE).rev().map(|digit| b"0123456789abcdef"[(stamp >> (4 * digit) & 15) as usize]),
        );
        payload.extend(text.pick(size.map(|size| size - STAMP_SIZE)));
    }

    pub(super) fn read(payload: &[u8]) -> Result<Self> {
        let append = |stamp: u64, digit: &u8| Some(stamp << 4 | u64::from(char::from(*digit).to_digit(16)?));
        let stamp = payload.get(..STAMP_SIZE).and_then(|digits| digits.iter().try_fold(0, append));
        let stamp = stamp.with_context(|| format!("nobody sent the delivery {}", payload.escape_ascii()))?;
        Ok(Self { sender: (stamp >> 32) as usize, sequence: stamp & u64::from(u32::MAX) })
    }
}

/// A new id. `counter` is the connection's: it starts at a random value, and orders the ids of one millisecond.
pub(super) fn new_id(ids: Ids, counter: u64) -> Uuid {
    match ids {
        Ids::Random => Builder::from_random_bytes(rand::random::<u128>().to_le_bytes()).into_uuid(),
        Ids::TimeOrdered => {
            let millis = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
            let mut tail = [0; 10];
            tail[2..].copy_from_slice(&counter.to_be_bytes());
            Builder::from_unix_timestamp_millis(millis, &tail).into_uuid()
        }
    }
}
