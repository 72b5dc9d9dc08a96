//! A set of users in 16 bytes, as a Bloom filter with one hash.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use roomkeeper_types::UserId;

/// With 40 users, it also seems to contain a quarter of all others.
#[derive(Default)]
pub(super) struct UserFilter(u128);

impl UserFilter {
    pub(super) fn add(&mut self, user: &UserId) {
        self.0 |= bit_of(user);
    }

    pub(super) fn may_contain(&self, user: &UserId) -> bool {
        self.0 & bit_of(user) != 0
    }
}

fn bit_of(user: &UserId) -> u128 {
    1 << (BuildHasherDefault::<DefaultHasher>::default().hash_one(user) % u64::from(u128::BITS))
}
