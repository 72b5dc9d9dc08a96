//! The digests that an entry carries from format 7 on, so that only the owner hashes a message's data.
//!
//! ```text
//! digests   digest (16) …     one for each message of each publish, in their order, behind the last command
//! ```

use crate::entry::command::{Batch, Command, Publish, Rules};
use crate::entry::wire::{Reader, Reason};
use crate::hash::Digest;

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
