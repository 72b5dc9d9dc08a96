//! A Bloom filter of message ids, which the rooms of a shard share.

use roomkeeper_types::{LifeId, MessageId};
use xxhash_rust::xxh3::xxh3_64;

use super::keys;

/// All bits of an id are in one word, so a filter costs one cache miss. A full one takes about 1 in 200 new ids for known.
pub(super) const IDS_PER_WORD: usize = 4;
const BITS_PER_ID: u32 = 6;

/// The hash of an id and its room. A collision costs only a search.
#[derive(Clone, Copy)]
pub(super) struct IdHash(u64);

impl IdHash {
    pub(super) fn of(life: LifeId, id: MessageId) -> Self {
        Self(xxh3_64(&keys::id(life, id)))
    }
}

pub(super) struct Bloom {
    words: Box<[u64]>,
    ids: usize,
}

impl Bloom {
    pub(super) fn new(words: usize) -> Self {
        assert!(words.is_power_of_two());
        Self { words: vec![0; words].into(), ids: 0 }
    }

    pub(super) fn words(&self) -> usize {
        self.words.len()
    }

    /// A full filter still takes ids, but errs more often.
    pub(super) fn is_full(&self) -> bool {
        self.ids >= self.words.len() * IDS_PER_WORD
    }

    pub(super) fn add(&mut self, hash: IdHash) {
        let (word, bits) = self.place(hash);
        self.words[word] |= bits;
        self.ids += 1;
    }

    pub(super) fn lacks(&self, hash: IdHash) -> bool {
        let (word, bits) = self.place(hash);
        self.words[word] & bits != bits
    }

    /// The word of a hash, and its bits there.
    fn place(&self, IdHash(hash): IdHash) -> (usize, u64) {
        let bits = (0..BITS_PER_ID).fold(0, |bits, n| bits | 1 << (hash >> (6 * n) & 63));
        ((hash >> (6 * BITS_PER_ID)) as usize & (self.words.len() - 1), bits)
    }
}
