//! The value of a block, which holds the rows of consecutive messages of one room. Entries carry compressed blocks, and the store keeps
//! both kinds.
//!
//! ```text
//! plain        1 │ body
//! compressed   2 │ the body's length u32 │ the body as an LZ4 block
//! body         length u32 │ message │ length u32 │ message │ …          big-endian
//! ```

use bytes::Bytes;

/// The most bytes of messages in a block, and of a compressed block's body. Reading or changing one message reads or rewrites them all.
pub const BYTES_MAX: usize = 16 << 10;
/// The bytes that a body adds to each message.
pub const LENGTH_BYTES: usize = size_of::<u32>();

const PLAIN: u8 = 1;
const COMPRESSED: u8 = 2;

/// What is wrong with a block.
pub type Reason = &'static str;

/// Appends to a body the message that `put` writes.
pub fn put_message(body: &mut Vec<u8>, put: impl FnOnce(&mut Vec<u8>)) {
    let start = body.len() + LENGTH_BYTES;
    body.resize(start, 0);
    put(body);
    let length = (body.len() - start) as u32;
    body[start - LENGTH_BYTES..start].copy_from_slice(&length.to_be_bytes());
}

/// Appends a plain block of these messages.
pub fn put_plain<'m>(out: &mut Vec<u8>, messages: impl Iterator<Item = &'m [u8]>) {
    out.push(PLAIN);
    messages.for_each(|message| put_message(out, |out| out.extend_from_slice(message)));
}

/// Appends a compressed block.
///
/// # Panics
/// If the body exceeds [`BYTES_MAX`].
pub fn put_compressed(out: &mut Vec<u8>, body: &[u8]) {
    assert!(body.len() <= BYTES_MAX, "no replica would read this block");
    out.push(COMPRESSED);
    out.extend_from_slice(&(body.len() as u32).to_be_bytes());
    // RocksDB's own compressor, which later finds nothing left to compress and skips ahead. Over the output of `lz4_flex` it takes five
    // times as long.
    let compressed = lz4::block::compress(body, None, false).expect("LZ4 refuses only gigabytes");
    out.extend_from_slice(&compressed);
}

/// The body of a block of either kind.
///
/// # Errors
/// The bytes are no block.
pub fn body(block: &[u8]) -> Result<Vec<u8>, Reason> {
    match block {
        [PLAIN, body @ ..] => Ok(body.to_vec()),
        _ => decompress(block),
    }
}

fn decompress(block: &[u8]) -> Result<Vec<u8>, Reason> {
    let rest = block.strip_prefix(&[COMPRESSED]).ok_or("a block's version is unknown")?;
    let (length, compressed) = rest.split_first_chunk().ok_or("a block is cut short")?;
    let length = u32::from_be_bytes(*length) as usize;
    if length > BYTES_MAX {
        return Err("a block is too large");
    }
    let body = lz4_flex::block::decompress(compressed, length).ok();
    body.filter(|body| body.len() == length).ok_or("a block cannot be decompressed")
}

/// The messages of a body, in order.
///
/// # Errors
/// The body has no message, or ends within one.
pub fn messages(mut body: &[u8]) -> Result<Vec<&[u8]>, Reason> {
    let messages: Vec<_> = std::iter::from_fn(|| take_message(&mut body)).collect();
    if messages.is_empty() || !body.is_empty() { Err("a block is cut short") } else { Ok(messages) }
}

fn take_message<'b>(body: &mut &'b [u8]) -> Option<&'b [u8]> {
    let (length, rest) = body.split_first_chunk()?;
    let (message, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
    *body = rest;
    Some(message)
}

/// A compressed block, together with the messages that it holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompressedBlock {
    value: Bytes,
    body: Bytes,
    count: usize,
}

impl CompressedBlock {
    /// Copies and decompresses a block, so that the result keeps no log entry in memory.
    ///
    /// # Errors
    /// The bytes are no compressed block.
    pub fn read(value: &[u8]) -> Result<Self, Reason> {
        let body = decompress(value)?;
        Ok(Self { count: messages(&body)?.len(), value: Bytes::copy_from_slice(value), body: body.into() })
    }

    /// The block as it is stored.
    #[must_use]
    pub fn value(&self) -> &[u8] {
        &self.value
    }

    /// The bytes that [its messages](Self::messages) are slices of.
    #[must_use]
    pub fn body(&self) -> &Bytes {
        &self.body
    }

    /// Its messages, of which there is at least one.
    pub fn messages(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        let mut body = &self.body[..];
        (0..self.count).map(move |_| take_message(&mut body).expect("the messages were counted"))
    }
}

/// Compares two parts of messages, without reading them if they are the same slice of a block.
#[must_use]
pub fn is_same(one: &[u8], other: &[u8]) -> bool {
    std::ptr::eq(one, other) || one == other
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_compressed_block_stays_readable() {
        let stored = b"\x02\0\0\0\x1e\x5a\0\0\0\x14a\x01\0\xb0aaaaa\0\0\0\x02bc";
        let block = CompressedBlock::read(stored).unwrap();
        assert!(block.messages().eq([&[b'a'; 20][..], b"bc"]));

        let mut written = Vec::new();
        put_compressed(&mut written, block.body());
        assert_eq!(body(&written).unwrap(), &block.body()[..]);
    }

    #[test]
    fn malformed_compressed_block_is_refused() {
        let malformed: [(&[u8], Reason); 7] = [
            (b"\x01\0\0\0\0", "a block's version is unknown"),
            (b"\x02\0\0", "a block is cut short"),
            (b"\x02\xff\0\0\0\x00", "a block is too large"),
            (b"\x02\0\0\0\x06\x50\0\0\0\x01a", "a block cannot be decompressed"),
            (b"\x02\0\0\0\x04\x50\0\0\0\x01a", "a block cannot be decompressed"),
            (b"\x02\0\0\0\x05\x50\0\0\0\x02a", "a block is cut short"),
            (b"\x02\0\0\0\0\x00", "a block is cut short"),
        ];
        for (value, reason) in malformed {
            assert_eq!(CompressedBlock::read(value), Err(reason), "{value:?}");
        }
    }
}
