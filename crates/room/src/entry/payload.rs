//! Payloads that carry attributes beside their content: replies, edits, redactions, and changes of grants.
//!
//! ```text
//! kind u8 │ flags u8 │ ref? (16) │ user? │ actions u8 │ the part's index u32, if indexed │ mentions, if it has any
//!   │ files, if it has any │ the content's kind u8 │ content …
//!
//! flags       1 quiet + 2 redacted + 4 × step of a stream + 16 indexed + 32 in its thread + 64 has mentions + 128 has files
//! mentions    all flag │ count u32 │ user …
//! files       count u32 │ attachment …      see `entry/codec/file.rs`
//! ```
//!
//! The flags from 16 on need format 5. Applying removes a part's index.
//!
//! Entries, rows, holds and hashes treat these bytes as they treat any payload, so a plain message pays nothing for them.

use bytes::BufMut;
use roomkeeper_types::{
    Attachment, Attributes, FileId, ItemKind, ItemRole, MENTIONS_MAX, Mentions, StreamStep, Via,
};

use super::codec::file::{put_attachments, read_attachments};
use super::command::{Payload, PayloadKind};
use super::wire::{Reader, Reason, WriteExt};

/// Most parts of a stream before its end: a redaction rewrites them all. Replicas agree on it: never change it.
pub const PARTS_MAX: usize = 4_096;
/// Most bytes of those parts, which one page must hold. Replicas agree on it: never change it.
pub const STREAM_BYTES_MAX: usize = 1 << 20;

const QUIET: u8 = 1;
const REDACTED: u8 = 2;
const STEP: u8 = 4;
const STEP_BITS: u8 = 3 * STEP;
const INDEXED: u8 = 16;
const IN_THREAD: u8 = 32;
const HAS_MENTIONS: u8 = 64;
const HAS_FILES: u8 = 128;

/// Bytes of the shortest mentioned user.
const USER_MIN: usize = 2;

impl Payload {
    /// A payload with these attributes. `content` has none of its own.
    #[must_use]
    pub fn with(attributes: &Attributes, content: Self) -> Self {
        if *attributes == Attributes::default() {
            return content;
        }
        let mut out = Vec::with_capacity(24 + content.bytes.len());
        // `check` refuses a kind that is not stored.
        let kind = ItemKind::STORED.iter().position(|kind| *kind == attributes.kind);
        out.put_u8(kind.map_or(u8::MAX, |kind| kind as u8));
        let step = attributes.stream.map_or(0, |step| step as u8 + 1);
        let flags = u8::from(attributes.is_quiet) * QUIET
            + u8::from(attributes.is_redacted) * REDACTED
            + u8::from(attributes.part_index.is_some()) * INDEXED
            + u8::from(attributes.in_thread) * IN_THREAD
            + u8::from(attributes.mentions.is_some()) * HAS_MENTIONS
            + u8::from(attributes.files.is_some()) * HAS_FILES;
        out.put_u8(flags + step * STEP);
        out.put_option(attributes.reference, |out, id| out.put_slice(&id.0));
        out.put_option(attributes.user.as_ref(), |out, user| out.put_name(user.as_str()));
        out.put_u8(attributes.actions.bits());
        if let Some(index) = attributes.part_index {
            out.put_u32(index);
        }
        if let Some(mentions) = &attributes.mentions {
            out.put_flag(mentions.all);
            out.put_list(&mentions.users, |out, user| out.put_name(user.as_str()));
        }
        if let Some(files) = &attributes.files {
            put_attachments(&mut out, files);
        }
        out.put_u8(content.kind.code());
        out.put_slice(&content.bytes);
        Self { kind: PayloadKind::Extended, bytes: out.into() }
    }

    /// The attributes, unless it is a plain message, and the content. Applying and reading rows refuse malformed payloads;
    /// any other malformed one has the kind [`ItemKind::Unknown`] and no content.
    #[must_use]
    pub fn split(&self) -> (Option<Box<Attributes>>, Self) {
        if self.kind != PayloadKind::Extended {
            return (None, self.clone());
        }
        let (attributes, content) = self.read().unwrap_or_else(|_| {
            let mut unknown = Attributes::default();
            unknown.kind = ItemKind::Unknown;
            (unknown, Self::withheld())
        });
        (Some(Box::new(attributes)), content)
    }

    /// The attributes, unless it is a plain message.
    #[must_use]
    pub fn attributes(&self) -> Option<Box<Attributes>> {
        if self.kind == PayloadKind::Extended { self.split().0 } else { None }
    }

    /// Whether it has mentions, or stays in its thread. Reads only the flags.
    pub(crate) fn has_mentions_or_thread(&self) -> bool {
        self.kind == PayloadKind::Extended
            && self.bytes.get(1).is_some_and(|flags| flags & (HAS_MENTIONS | IN_THREAD) != 0)
    }

    /// Whether it describes files. Reads only the flags.
    #[must_use]
    pub fn has_files(&self) -> bool {
        self.kind == PayloadKind::Extended && self.bytes.get(1).is_some_and(|flags| flags & HAS_FILES != 0)
    }

    /// The files that it describes.
    #[must_use]
    pub fn files(&self) -> Vec<Attachment> {
        let attributes = if self.has_files() { self.attributes() } else { None };
        attributes.and_then(|attributes| attributes.files).unwrap_or_default()
    }

    /// The attachment that has this file or thumbnail.
    pub(crate) fn attachment(&self, id: FileId) -> Option<Attachment> {
        self.files().into_iter().find(|attachment| attachment.ids().any(|named| named == id))
    }

    /// A copy of the attributes without the content. Mentions and files count as content.
    #[must_use]
    pub fn without_content(&self, is_redacted: bool) -> Self {
        let mut attributes = self.attributes().map(|boxed| *boxed).unwrap_or_default();
        attributes.is_redacted |= is_redacted;
        attributes.mentions = None;
        attributes.files = None;
        Self::with(&attributes, Self::withheld())
    }

    /// Checks that the attributes are readable, and have the fields of their kind.
    ///
    /// # Errors
    /// What is wrong with them.
    pub fn check(&self) -> Result<(), &'static str> {
        if self.kind == PayloadKind::Extended { self.read().map(drop) } else { Ok(()) }
    }

    fn read(&self) -> Result<(Attributes, Self), Reason> {
        let (mut parts, mut read) = (Reader::new(&self.bytes), Attributes::default());
        read.kind = *ItemKind::STORED.get(usize::from(parts.u8()?)).ok_or("the item's kind is unknown")?;
        let flags = parts.u8()?;
        (read.is_quiet, read.is_redacted) = (flags & QUIET != 0, flags & REDACTED != 0);
        read.in_thread = flags & IN_THREAD != 0;
        read.stream =
            usize::from((flags & STEP_BITS) / STEP).checked_sub(1).map(|step| StreamStep::ALL[step]);
        (read.reference, read.user) = (parts.option(Reader::message_id)?, parts.option(Reader::user)?);
        read.actions = parts.actions()?;
        read.part_index = (flags & INDEXED != 0).then(|| parts.u32()).transpose()?;
        read.mentions = (flags & HAS_MENTIONS != 0).then(|| read_mentions(&mut parts)).transpose()?;
        read.files = (flags & HAS_FILES != 0).then(|| read_attachments(&mut parts)).transpose()?;
        let content = Self { kind: parts.kind()?, bytes: self.bytes.slice_ref(parts.bytes(parts.left())?) };

        let has_content = content.kind != PayloadKind::Withheld;
        let fits_kind = match read.kind {
            ItemKind::Message => read.user.is_none() && read != Attributes::default(),
            ItemKind::Edit => read.user.is_none() && read.reference.is_some(),
            ItemKind::Redaction => read.user.is_none() && read.reference.is_some() && !has_content,
            _ => read.user.is_some() && read.reference.is_none() && !has_content,
        };
        let may_notify = read.kind == ItemKind::Message && !read.is_quiet && !read.is_part();
        let is_valid = fits_kind
            && (read.mentions.is_none() || (may_notify && !read.is_redacted))
            && (read.files.is_none()
                || (read.role(Via::Client, true) == ItemRole::Message && !read.is_redacted))
            && (!read.in_thread || (may_notify && read.reference.is_some()))
            && (read.stream.is_none() || read.kind == ItemKind::Message)
            && (!read.is_part() || (read.reference.is_some() && content.kind != PayloadKind::Binary))
            && (read.part_index.is_none() || read.is_part())
            && content.kind != PayloadKind::Extended
            && !(read.is_redacted && has_content)
            && (read.kind == ItemKind::Grant) != read.actions.is_empty();
        if is_valid { Ok((read, content)) } else { Err("the item's fields do not fit its kind") }
    }
}

fn read_mentions(parts: &mut Reader<'_>) -> Result<Mentions, Reason> {
    let mentions = Mentions { all: parts.flag()?, users: parts.list(USER_MIN, Reader::user)? };
    if mentions.is_empty() || mentions.users.len() > MENTIONS_MAX {
        return Err("mentions: expected all, or 1 to 50 users");
    }
    Ok(mentions)
}
