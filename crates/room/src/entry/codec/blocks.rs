//! The layout of the commands that copy block lists, behind the command's number.
//!
//! ```text
//! blocks    1 │ count u32 │ copy …                      store
//!           2 │ count u32 │ version u64 …               delivered
//!           3 │ count u32 │ room … │ last flag          migrate
//! copy      user │ version u64 │ list
//! list      count u32 │ hash of a user (16) …, ascending
//! ```

use bytes::{BufMut, Bytes};

use crate::entry::command::blocks::{BlockCopy, BlockList, Blocks, USER_HASH_LEN};
use crate::entry::wire::{Reader, Reason, WriteExt};

const STORE: u8 = 1;
const DELIVERED: u8 = 2;
const MIGRATE: u8 = 3;
/// Bytes of the smallest copy.
const COPY_MIN: usize = 14;

impl Blocks {
    pub(crate) fn encoded_len(&self) -> usize {
        let elements = match self {
            Self::Store(copies) => copies.iter().map(BlockCopy::encoded_len).sum(),
            Self::Delivered(versions) => 8 * versions.len(),
            Self::Migrate { rooms, .. } => {
                1 + rooms.iter().map(|room| 1 + room.as_str().len()).sum::<usize>()
            }
        };
        1 + 4 + elements
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        match self {
            Self::Store(copies) => {
                out.put_u8(STORE);
                out.put_list(copies, |out, copy| copy.put(out));
            }
            Self::Delivered(versions) => {
                out.put_u8(DELIVERED);
                out.put_list(versions, |out, version| out.put_u64(*version));
            }
            Self::Migrate { rooms, is_last } => {
                out.put_u8(MIGRATE);
                out.put_list(rooms, |out, room| out.put_name(room.as_str()));
                out.put_flag(*is_last);
            }
        }
    }

    pub(crate) fn read(entry: &mut Reader<'_>) -> Result<Self, Reason> {
        match entry.u8()? {
            STORE => Ok(Self::Store(entry.list(COPY_MIN, BlockCopy::read)?)),
            DELIVERED => Ok(Self::Delivered(entry.list(8, Reader::u64)?)),
            MIGRATE => Ok(Self::Migrate { rooms: entry.list(2, Reader::room)?, is_last: entry.flag()? }),
            _ => Err("the step of copying blocks is unknown"),
        }
    }
}

impl BlockCopy {
    /// Encodes copies for another node.
    #[must_use]
    pub fn encode_all(copies: &[Self]) -> Bytes {
        let mut out = Vec::new();
        out.put_list(copies, |out, copy| copy.put(out));
        out.into()
    }

    /// Reads what [`BlockCopy::encode_all`] has written.
    ///
    /// # Errors
    /// What is wrong with the bytes.
    pub fn decode_all(bytes: &[u8]) -> Result<Vec<Self>, &'static str> {
        let mut reader = Reader::new(bytes);
        let copies = reader.list(COPY_MIN, Self::read)?;
        reader.end().map(|()| copies)
    }

    /// How many bytes it adds to a command.
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        1 + self.user.as_str().len() + 8 + 4 + self.list.0.len()
    }

    fn put(&self, out: &mut Vec<u8>) {
        out.put_name(self.user.as_str());
        out.put_u64(self.version);
        out.put_u32((self.list.0.len() / USER_HASH_LEN) as u32);
        out.put_slice(&self.list.0);
    }

    fn read(entry: &mut Reader<'_>) -> Result<Self, Reason> {
        let user = entry.user()?;
        let version = entry.u64()?;
        let hashes = entry.list(USER_HASH_LEN, Reader::array::<USER_HASH_LEN>)?;
        Ok(Self { user, version, list: BlockList(hashes.into_flattened().into()) })
    }
}
