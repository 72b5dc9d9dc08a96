//! A replica's **heap**: a second column family for blocks, messages and pieces of 4 KiB or more.
//!
//! Its keys only rise, and none is overwritten or deleted. So its tables never overlap, and RocksDB moves them down without
//! rewriting them. A value's row holds a **reference**. Once that row changes, the value is **dead**, and waits to be
//! [collected](super::collect). The **ledger** tracks this in rows that readers never see. Numbers are big-endian.
//!
//! ```text
//! heap            number u64                            → value
//!
//! reference       key of the row                        → ff │ number u64
//! counter         00 fe 00                              → the last number or stamp, u64
//! referrer        00 fe 01 │ key of a row │ number u64  → nothing
//! deleted range   00 fe 02 │ stamp u64 │ start          → end
//! dead value      00 fe 03 │ number u64                 → stamp u64
//! ```
//!
//! Every batch of a replica with a heap advances the counter. Its **stamp** is above all earlier numbers and stamps, and is the
//! number of its first value. Each value has either a referrer or a row as a dead value. A deleted range may hold any number of
//! references, so the collector looks them up among the referrers later.

use std::ffi::CStr;
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use rocksdb::compaction_filter::{CompactionFilter, Decision};
use rocksdb::compaction_filter_factory::{CompactionFilterContext, CompactionFilterFactory};
use roomkeeper_rows::keys::{is_piece_key, read_message_key};

use super::block;
use crate::Error;

/// Smaller values stay in their rows, where one read from the disk finds several.
pub(super) const VALUE_BYTES_MIN: usize = 4 << 10;

pub(super) const LEDGER: &[u8] = &[0x00, 0xfe];
pub(super) const COUNTER: &[u8] = &[0x00, 0xfe, 0x00];
pub(super) const REFERRERS: &[u8] = &[0x00, 0xfe, 0x01];
pub(super) const DELETED_RANGES: &[u8] = &[0x00, 0xfe, 0x02];
const DEAD_VALUES: &[u8] = &[0x00, 0xfe, 0x03];

/// Blocks, messages and pieces begin with a version, which is never this.
const REFERENCE_TAG: u8 = 0xff;

/// Whether a RocksDB row with this key may hold a reference.
pub(super) fn may_refer(key: &[u8]) -> bool {
    read_message_key(key).is_some() || block::is_key(key) || is_piece_key(key)
}

pub(super) fn reference(number: u64) -> [u8; 9] {
    let mut value = [REFERENCE_TAG; 9];
    value[1..].copy_from_slice(&number.to_be_bytes());
    value
}

/// The number that a RocksDB row refers to; `None` if the row holds its value.
pub(super) fn read_reference(key: &[u8], value: &[u8]) -> Option<u64> {
    let number = value.strip_prefix(&[REFERENCE_TAG])?.try_into().ok()?;
    may_refer(key).then_some(u64::from_be_bytes(number))
}

pub(super) fn referrer_key(key: &[u8], number: u64) -> Vec<u8> {
    [REFERRERS, key, &number.to_be_bytes()].concat()
}

pub(super) fn deleted_range_key(stamp: u64, start: &[u8]) -> Vec<u8> {
    [DELETED_RANGES, &stamp.to_be_bytes(), start].concat()
}

pub(super) fn dead_value_key(number: u64) -> Vec<u8> {
    [DEAD_VALUES, &number.to_be_bytes()].concat()
}

/// The number or stamp that a key or value ends with.
pub(super) fn last_number(bytes: &[u8]) -> Result<u64, Error> {
    let number = bytes.last_chunk().ok_or_else(|| Error::corrupt("a heap", "a number is cut short"))?;
    Ok(u64::from_be_bytes(*number))
}

/// What a heap keeps in memory.
pub(super) struct Heap {
    /// Of its column family.
    pub name: String,
    pub filter: DeadFilter,
    /// One collector at a time.
    pub collecting: Mutex<()>,
}

impl Heap {
    pub(super) fn new(name: String) -> Self {
        Self { name, filter: DeadFilter::default(), collecting: Mutex::default() }
    }
}

/// Makes a heap's compactions drop values. Tombstones would make a flushed table overlap all tables between them and the newest one.
#[derive(Clone, Default)]
pub(super) struct DeadFilter(Arc<RwLock<Vec<u64>>>);

impl DeadFilter {
    const NAME: &CStr = c"roomkeeper.dead-values";

    /// Replaces the sorted numbers to drop. A filter ignores snapshots and unflushed rows, so neither a view nor the flushed rows
    /// may refer to them.
    pub(super) fn set(&self, numbers: Vec<u64>) {
        *self.0.write() = numbers;
    }
}

impl CompactionFilter for DeadFilter {
    fn filter(&mut self, _level: u32, key: &[u8], _value: &[u8]) -> Decision {
        let is_dead = last_number(key).is_ok_and(|number| self.0.read().binary_search(&number).is_ok());
        if is_dead { Decision::Remove } else { Decision::Keep }
    }

    fn name(&self) -> &CStr {
        Self::NAME
    }
}

impl CompactionFilterFactory for DeadFilter {
    type Filter = Self;

    fn create(&mut self, _context: CompactionFilterContext) -> Self {
        self.clone()
    }

    fn name(&self) -> &CStr {
        Self::NAME
    }
}
