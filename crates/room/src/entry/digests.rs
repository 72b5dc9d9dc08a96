//! A message's digest, whose layout is a stored format. An entry carries its digests from format 7 on, so that only the owner hashes the data.
//!
//! ```text
//! digests   digest (16) …     one for each message of each publish, in their order, behind the last command
//! ```

use bytes::{BufMut, Bytes};
use roomkeeper_types::{UserId, Via};

use crate::entry::command::{Batch, Command, Payload, PayloadKind, Publish, Rules};
use crate::entry::wire::{Reader, Reason, WriteExt};

/// Longest head: a hash of 32 bytes, an id and numbers of 58, and a name of 256 with its length.
const HEAD_MAX: usize = 346;

/// BLAKE3 of the head that `put` writes, the data, and what stands behind them. The data are not copied.
pub(crate) fn hash(put: impl FnOnce(&mut &mut [u8]), data: &[u8], behind: &[u8]) -> blake3::Hash {
    let mut head = [0; HEAD_MAX];
    let mut free = &mut head[..];
    put(&mut free);
    let len = HEAD_MAX - free.len();
    if data.is_empty() && behind.is_empty() {
        // Needs no hasher, whose state has 2 KiB.
        return blake3::hash(&head[..len]);
    }
    blake3::Hasher::new().update(&head[..len]).update(data).update(behind).finalize()
}

/// What tells two messages under one id apart: sender, kind and data. `sent` is not part of it: a client that
/// sends a message again may stamp it again.
///
/// The first 16 bytes of BLAKE3 of `from: len u8, text │ kind u8 │ data`. A message that no client published has
/// `0 │ via u8` before that: no client's name has the length 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Digest(pub [u8; 16]);

impl Digest {
    /// Replaces the digest of a redacted message whose sender is unknown. Any retry of it is a duplicate.
    pub const UNKNOWN: Self = Self([0xff; 16]);

    /// Replaces the digest of a message that was redacted. No valid payload has it.
    #[must_use]
    pub fn of_redacted(sender: (&UserId, Via)) -> Self {
        Self::of(sender, &Payload { kind: PayloadKind::Extended, bytes: Bytes::new() })
    }

    /// The digest of a message as it is stored, which may be without its content.
    #[must_use]
    pub fn of_stored(sender: (&UserId, Via), payload: &Payload) -> Self {
        match payload.attributes().is_some_and(|attributes| attributes.is_redacted) {
            true => Self::of_redacted(sender),
            false => Self::of(sender, payload),
        }
    }

    /// The digest of a message.
    pub(crate) fn of((from, via): (&UserId, Via), payload: &Payload) -> Self {
        let head = |head: &mut &mut [u8]| {
            if via != Via::Client {
                head.put_u8(0);
                head.put_via(via);
            }
            head.put_name(from.as_str());
            head.put_u8(payload.kind.code());
        };
        let mut digest = [0; 16];
        digest.copy_from_slice(&hash(head, &payload.bytes, &[]).as_bytes()[..16]);
        Self(digest)
    }
}

impl Command {
    /// How many bytes the command's digests add to an encoded batch of format 7, exactly.
    #[must_use]
    pub fn digests_len(&self) -> usize {
        self.digest_count() * size_of::<Digest>()
    }

    pub(crate) fn digest_count(&self) -> usize {
        self.publish().map_or(0, |publish| publish.messages.len())
    }

    /// Hashes the messages of a publish.
    pub(crate) fn digests(&self) -> impl Iterator<Item = Digest> {
        self.publish().into_iter().flat_map(|publish| {
            publish.messages.iter().map(|new| Digest::of((&publish.from, publish.via), &new.payload))
        })
    }

    fn publish(&self) -> Option<&Publish> {
        if let Self::Publish(publish) = self { Some(publish) } else { None }
    }
}

impl Batch {
    /// Whether the encoded batch ends with its [digests](Self::digests).
    pub(crate) fn carries_digests(&self) -> bool {
        self.rules >= Rules::Format7
    }

    /// Hashes the messages of all publishes.
    pub(crate) fn digests(&self) -> impl Iterator<Item = Digest> {
        self.commands.iter().flat_map(Command::digests)
    }

    /// Reads the digests that follow the commands, or computes them for an entry of an earlier format.
    pub(crate) fn read_digests(&self, entry: &mut Reader<'_>) -> Result<Vec<Digest>, Reason> {
        if !self.carries_digests() {
            return Ok(self.digests().collect());
        }
        let count = self.commands.iter().map(Command::digest_count).sum();
        let mut digests = Vec::with_capacity(count);
        for _ in 0..count {
            digests.push(Digest(entry.array()?));
        }
        Ok(digests)
    }
}
