//! The commands that copy users' block lists to every shard. All need format 8.

use bytes::Bytes;
use roomkeeper_types::{RoomName, UserId};

/// Bytes of a user's hash.
pub(crate) const USER_HASH_LEN: usize = 16;

/// A step in copying block lists. `apply/access/blocks.rs` explains their order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Blocks {
    /// Store these copies, except where the shard has a newer one.
    Store(Vec<BlockCopy>),
    /// Forget the pending changes with these versions, because every shard has them.
    Delivered(Vec<u64>),
    /// Treat these lists as changed, because they were written before format 8.
    Migrate {
        /// The rooms of the lists.
        rooms: Vec<RoomName>,
        /// Whether the shard has no further ones.
        is_last: bool,
    },
}

/// One user's list at one time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockCopy {
    /// Whose list it is.
    pub user: UserId,
    /// Grows with each change of the list.
    pub version: u64,
    /// Whom the user has blocked.
    pub list: BlockList,
}

/// The users whom one user has blocked. It holds their sorted hashes, so that no copy has a name to erase. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BlockList(pub(crate) Bytes);

impl BlockList {
    /// Whether it has no user.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether this user is blocked.
    #[must_use]
    pub fn contains(&self, user: &UserId) -> bool {
        let (hashes, _) = self.0.as_chunks::<USER_HASH_LEN>();
        !self.is_empty() && hashes.binary_search(&user_hash(user)).is_ok()
    }
}

impl<'u> FromIterator<&'u UserId> for BlockList {
    fn from_iter<I: IntoIterator<Item = &'u UserId>>(users: I) -> Self {
        let mut hashes: Vec<_> = users.into_iter().map(user_hash).collect();
        hashes.sort_unstable();
        hashes.dedup();
        Self(hashes.into_flattened().into())
    }
}

/// The first bytes of BLAKE3 of the name. Part of the stored format.
pub(crate) fn user_hash(user: &UserId) -> [u8; USER_HASH_LEN] {
    *blake3::hash(user.as_str().as_bytes()).as_bytes().first_chunk().expect("a hash has 32 bytes")
}
