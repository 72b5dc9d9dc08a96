//! The content of files: a block of random bytes, repeated. The block is too long for any server's compression to notice that.

use std::sync::LazyLock;

use anyhow::{Result, ensure};

pub(crate) const MIB: usize = 1 << 20;
const BLOCK_BYTES: usize = 4 * MIB;

static BLOCK: LazyLock<Vec<u8>> =
    LazyLock::new(|| (0..BLOCK_BYTES / 16).flat_map(|_| rand::random::<u128>().to_le_bytes()).collect());

#[derive(Debug, Clone, Copy)]
pub(crate) struct File {
    /// Selects its node, room and user.
    pub(crate) number: usize,
    pub(crate) size: usize,
    block: &'static [u8],
}

impl File {
    pub(crate) fn new(number: usize, size: usize) -> Self {
        Self { number, size, block: BLOCK.as_slice() }
    }

    /// The content in pieces of `length`, which must divide 4 MiB, each with its position.
    pub(crate) fn pieces(self, length: usize) -> impl Iterator<Item = (usize, &'static [u8])> {
        let Self { size, block, .. } = self;
        (0..size).step_by(length).map(move |at| (at, &block[at % BLOCK_BYTES..][..length.min(size - at)]))
    }

    /// Checks that the content has these bytes at `position`, and moves that behind them.
    pub(crate) fn check(self, position: &mut usize, mut bytes: &[u8]) -> Result<()> {
        ensure!(*position + bytes.len() <= self.size, "a download is longer than its file");
        while !bytes.is_empty() {
            let expected = &self.block[*position % BLOCK_BYTES..];
            let (part, rest) = bytes.split_at(bytes.len().min(expected.len()));
            ensure!(expected.starts_with(part), "a download differs from its file after {position} bytes");
            *position += part.len();
            bytes = rest;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_content_passes_the_check_wherever_it_is_cut() {
        let file = File::new(0, BLOCK_BYTES + 100);
        let content = file.pieces(MIB).map(|(_, piece)| piece).collect::<Vec<_>>().concat();
        let mut position = 0;
        for part in content.chunks(3 * MIB) {
            file.check(&mut position, part).unwrap();
        }
        assert_eq!(position, file.size);
        assert!(file.check(&mut position, &content[100..101]).is_err());
        assert!(file.check(&mut 1, &content[..100]).is_err());
    }
}
