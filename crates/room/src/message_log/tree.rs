//! The Merkle tree of a room with proofs, as RFC 6962 has it: its leaves are the room's messages, in the order of their
//! offsets.
//!
//! Each message has a row with the hashes of the complete subtrees that end with it. These never change. So the root of any
//! size that the room ever had, and each proof for it, takes about one row per level, and messages that are trimmed can still be
//! proven.

use std::collections::{BTreeMap, HashMap};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use roomkeeper_types::{Attachment, Attributes, ItemKind, LifeId, Mentions, Offset, RoomName, UserId, Via};
use sha2::{Digest, Sha256};

use super::{TreeRow, keys};
use crate::entry::command::PayloadKind;
use crate::item::Item;
use crate::tables::lineage::original_life;
use crate::tables::write_buffer::WriteBuffer;
use crate::{Rows, RowsError};

/// SHA-256 of a leaf or of two subtrees.
pub type TreeHash = [u8; 32];

/// A message as the tree has it: one line of JSON, without a line break at its end.
///
/// These are the fields that readers see, in the order in which they see them, behind the room and its [`original_life`]. Line
/// breaks within the data, which mean nothing in JSON, are spaces. A stored format: never change it.
#[must_use]
pub fn leaf(room: &RoomName, life: LifeId, item: &Item) -> Vec<u8> {
    let Item { offset, epoch, id, from, time, sent, payload, via } = item;
    let from = escaped(from);
    let (offset, epoch, time) = (offset.get(), epoch.get(), time.millis());
    let mut line = format!(
        r#"{{"room":"{room}","life":"{life}","offset":{offset},"epoch":{epoch},"id":"{id}","from":"{from}","time":{time}"#
    );
    if let Some(sent) = sent {
        line.push_str(&format!(r#","sent":{}"#, sent.millis()));
    }
    line.push_str(match via {
        Via::Client => "",
        Via::Room => r#","via":"room""#,
        Via::Timer => r#","via":"timer""#,
    });
    let (attributes, payload) = payload.split();
    let field =
        if attributes.as_ref().is_some_and(|it| it.kind == ItemKind::Edit) { "content" } else { "data" };
    line.extend(attributes.as_deref().map(attribute_fields));
    let mut line = line.into_bytes();
    match payload.kind {
        PayloadKind::Json => {
            line.extend_from_slice(format!(r#","{field}":"#).as_bytes());
            let in_line = |byte: &u8| if matches!(byte, b'\n' | b'\r') { b' ' } else { *byte };
            line.extend(payload.bytes.iter().map(in_line));
        }
        PayloadKind::Binary => {
            line.extend_from_slice(format!(r#","{field}_b64":""#).as_bytes());
            line.extend_from_slice(STANDARD.encode(&payload.bytes).as_bytes());
            line.push(b'"');
        }
        PayloadKind::Withheld | PayloadKind::Extended => {}
    }
    line.push(b'}');
    line
}

fn attribute_fields(attributes: &Attributes) -> String {
    let Attributes { kind, reference, is_quiet, stream, user, actions, mentions, in_thread, .. } = attributes;
    let names: Vec<_> = actions.iter().map(|action| format!(r#""{action}""#)).collect();
    let fields = [
        (*kind != ItemKind::Message).then(|| format!(r#","kind":"{}""#, kind.name())),
        reference.map(|id| format!(r#","ref":"{id}""#)),
        is_quiet.then(|| r#","unread":false"#.to_owned()),
        stream.map(|step| format!(r#","stream":"{}""#, step.name())),
        user.as_ref().map(|user| format!(r#","user":"{}""#, escaped(user))),
        (!names.is_empty()).then(|| format!(r#","actions":[{}]"#, names.join(","))),
        mentions.as_ref().map(mentions_field),
        in_thread.then(|| r#","thread":true"#.to_owned()),
        attributes.files.as_deref().map(files_field),
    ];
    fields.into_iter().flatten().collect()
}

fn mentions_field(mentions: &Mentions) -> String {
    let users: Vec<_> = mentions.users.iter().map(|user| format!(r#""{}""#, escaped(user))).collect();
    let parts = [
        (!users.is_empty()).then(|| format!(r#""users":[{}]"#, users.join(","))),
        mentions.all.then(|| r#""all":true"#.to_owned()),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    format!(r#","mentions":{{{}}}"#, parts.join(","))
}

fn files_field(files: &[Attachment]) -> String {
    let object = |file: &Attachment| {
        let Attachment { id, name, media_type, size, width, height, thumbnail } = file;
        let name = serde_json::Value::from(name.as_str());
        let fields = [
            Some(format!(r#""id":"{id}","name":{name},"type":"{media_type}","size":{size}"#)),
            width.map(|width| format!(r#","width":{width}"#)),
            height.map(|height| format!(r#","height":{height}"#)),
            thumbnail.map(|id| format!(r#","thumbnail":"{id}""#)),
        ];
        format!("{{{}}}", fields.into_iter().flatten().collect::<String>())
    };
    format!(r#","files":[{}]"#, files.iter().map(object).collect::<Vec<_>>().join(","))
}

/// A name as JSON text. Names have no control characters.
fn escaped(user: &UserId) -> String {
    user.as_str().replace('\\', r"\\").replace('"', r#"\""#)
}

fn leaf_hash(leaf: &[u8]) -> TreeHash {
    Sha256::new().chain_update([0]).chain_update(leaf).finalize().into()
}

fn node_hash(left: &TreeHash, right: &TreeHash) -> TreeHash {
    Sha256::new().chain_update([1]).chain_update(left).chain_update(right).finalize().into()
}

/// Extends a room's tree during a run.
#[derive(Default)]
pub(super) struct TreeWriter {
    /// The last complete subtree of each level that the run made.
    subtrees: BTreeMap<u32, TreeHash>,
    /// The life that the leaves name, once the run has read it.
    original: Option<LifeId>,
}

impl TreeWriter {
    /// Adds a message's leaf and the subtrees that it completes. Reads one row for each level on which the run has made no
    /// subtree yet.
    pub(super) fn add_leaf<R: Rows>(
        &mut self,
        rows: &R,
        writes: &mut WriteBuffer,
        (room, life): (&RoomName, LifeId),
        item: &Item,
    ) -> Result<(), RowsError> {
        let original = self.original.map_or_else(|| original_life(rows, life), Ok)?;
        self.original = Some(original);
        self.add_hash(rows, writes, (life, item.offset), leaf_hash(&leaf(room, original, item)))
    }

    /// Like `add_leaf`, for the hash of a leaf.
    pub(super) fn add_hash<R: Rows>(
        &mut self,
        rows: &R,
        writes: &mut WriteBuffer,
        (life, at): (LifeId, Offset),
        mut hash: TreeHash,
    ) -> Result<(), RowsError> {
        let (offset, levels) = (at.get(), at.get().trailing_zeros());
        let mut completed = vec![hash];
        for level in 0..levels {
            // The left sibling ends where the subtree that was just completed begins.
            let left_end = Offset(offset - (1 << level));
            let left = match self.subtrees.get(&level) {
                Some(left) => *left,
                None => pick(&keys::tree(life, left_end), &row(rows, life, left_end)?, level)?,
            };
            hash = node_hash(&left, &hash);
            completed.push(hash);
        }
        self.subtrees.insert(levels, hash);
        writes.put(keys::tree(life, at), TreeRow(completed).encode());
        Ok(())
    }
}

fn row<R: Rows>(rows: &R, life: LifeId, offset: Offset) -> Result<TreeRow, RowsError> {
    let key = keys::tree(life, offset);
    let value = rows.get(&key)?.ok_or_else(|| RowsError::missing(&key))?;
    TreeRow::decode(&key, offset, &value)
}

fn pick(key: &[u8], row: &TreeRow, level: u32) -> Result<TreeHash, RowsError> {
    row.0
        .get(level as usize)
        .copied()
        .ok_or_else(|| RowsError::corrupt(key, "no subtree of this level ends here"))
}

/// The tree of a life, as it was when the room had its first `size` messages. Reads each row once.
pub struct Tree<'r, R> {
    rows: &'r R,
    life: LifeId,
    size: u64,
    read: HashMap<u64, TreeRow>,
}

impl<'r, R: Rows> Tree<'r, R> {
    /// `size`: at most as many messages as the room has had, trimmed ones included.
    #[must_use]
    pub fn new(rows: &'r R, life: LifeId, size: u64) -> Self {
        Self { rows, life, size, read: HashMap::new() }
    }

    /// The root hash (RFC 6962, 2.1).
    ///
    /// # Errors
    /// The rows could not be read, or the room has no proofs.
    pub fn root(&mut self) -> Result<TreeHash, RowsError> {
        if self.size == 0 { Ok(Sha256::digest(b"").into()) } else { self.range(0, self.size) }
    }

    /// Proves that the message at `offset`, from 1 to the size, is in the tree (2.1.1). Empty for any other offset.
    ///
    /// # Errors
    /// As [`Tree::root`].
    pub fn inclusion(&mut self, offset: Offset) -> Result<Vec<TreeHash>, RowsError> {
        let mut proof = Vec::new();
        let (mut from, mut to) = (0, self.size);
        // From the root down, which is the opposite of a proof's order.
        while (1..=self.size).contains(&offset.get()) && to - from > 1 {
            let middle = middle(from, to);
            if offset.get() <= middle {
                proof.push(self.range(middle, to)?);
                to = middle;
            } else {
                proof.push(self.range(from, middle)?);
                from = middle;
            }
        }
        proof.reverse();
        Ok(proof)
    }

    /// Proves that the tree begins with all messages of the tree of size `before`, from 1 to the size (2.1.2). Empty for any
    /// other one.
    ///
    /// # Errors
    /// As [`Tree::root`].
    pub fn consistency(&mut self, before: u64) -> Result<Vec<TreeHash>, RowsError> {
        let mut proof = Vec::new();
        let (mut from, mut to) = (0, self.size);
        if !(1..=self.size).contains(&before) {
            return Ok(proof);
        }
        while before < to {
            let middle = middle(from, to);
            if before <= middle {
                proof.push(self.range(middle, to)?);
                to = middle;
            } else {
                proof.push(self.range(from, middle)?);
                from = middle;
            }
        }
        // Otherwise it is the former root, which the verifier knows.
        if from > 0 {
            proof.push(self.range(from, to)?);
        }
        proof.reverse();
        Ok(proof)
    }

    /// The hash of the leaves from `from` (inclusive, from 0) to `to` (exclusive), which are a subtree.
    fn range(&mut self, from: u64, to: u64) -> Result<TreeHash, RowsError> {
        let level = (to - from).ilog2();
        let middle = from + (1 << level);
        let left = self.complete(middle, level)?;
        if middle == to { Ok(left) } else { Ok(node_hash(&left, &self.range(middle, to)?)) }
    }

    fn complete(&mut self, last: u64, level: u32) -> Result<TreeHash, RowsError> {
        if !self.read.contains_key(&last) {
            self.read.insert(last, row(self.rows, self.life, Offset(last))?);
        }
        pick(&keys::tree(self.life, Offset(last)), &self.read[&last], level)
    }
}

/// Where a subtree of at least two leaves is divided: its left part has the largest power of two that is less than all.
fn middle(from: u64, to: u64) -> u64 {
    from + (1 << (to - from - 1).ilog2())
}
