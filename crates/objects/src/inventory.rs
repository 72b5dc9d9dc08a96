//! Confirms many objects by listing them, which takes one request for a thousand.

use std::collections::HashSet;
use std::hash::BuildHasher;

use crate::error::Error;
use crate::seal::OVERHEAD_BYTES;
use crate::store::{FileStore, parse_name};
use crate::sweep::Listing;

/// They take about 40 MB.
const OBJECTS_MAX: usize = 3_000_000;

/// Objects that are known to exist. It may be incomplete, so ask [`FileStore::size`] about the others.
#[derive(Default)]
pub struct Inventory {
    prefixes: HashSet<String>,
    /// Of each object's name and size.
    hashes: HashSet<u64>,
}

impl Inventory {
    /// Adds the objects below a prefix, once.
    ///
    /// # Errors
    /// S3 is unavailable.
    pub async fn add(&mut self, store: &FileStore, prefix: &str) -> Result<(), Error> {
        if !self.prefixes.insert(prefix.to_owned()) {
            return Ok(());
        }
        let mut listing = Listing::new(store, &parse_name(prefix)?);
        while self.hashes.len() < OBJECTS_MAX {
            let object = match listing.next_object().await {
                Ok(Some(object)) => object,
                // The credentials may allow only reads.
                Ok(None) | Err(Error::Refused { .. }) => break,
                Err(error) => return Err(error),
            };
            self.hashes.insert(self.hash_of(object.location.as_ref(), object.size));
        }
        Ok(())
    }

    /// Whether the object was listed, with a piece of this size.
    #[must_use]
    pub fn has(&self, object: &str, piece_bytes: u64) -> bool {
        self.hashes.contains(&self.hash_of(object, piece_bytes + OVERHEAD_BYTES as u64))
    }

    fn hash_of(&self, object: &str, bytes: u64) -> u64 {
        self.hashes.hasher().hash_one((object, bytes))
    }
}
