//! The files of filters. Only the indexer writes them, and all calls block.
//!
//! ```text
//! LIFE/manifest    the room's valid segments
//! LIFE/CHECKSUM    a segment
//! ```
//!
//! Nothing is synced. Any file may be missing, torn or old: its checksum and the manifest's anchor show that, and searches then read
//! the messages.

use std::collections::HashSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fs, io};

use roomkeeper_room::RowsError;
use roomkeeper_room::read::{self, RoomInfo};
use roomkeeper_search::{Anchor, Manifest, Segment, Segments, Spans};
use roomkeeper_types::{LifeId, Offset};

use super::span::Reader;

const MANIFEST: &str = "manifest";
/// Fewer items are read about as quickly as a room's files.
pub(super) const STORED_ITEMS_MIN: u64 = 256;

pub(super) struct FilterStore {
    pub(super) folder: PathBuf,
}

impl FilterStore {
    pub(super) fn rooms(&self) -> io::Result<Vec<LifeId>> {
        Ok(names_in(&self.folder)?.iter().filter_map(|name| name.to_str()?.parse().ok()).collect())
    }

    /// The room's manifest without its trimmed segments, if the reader's log continues the one that it describes.
    pub(super) fn valid_manifest(&self, reader: &Reader<'_>) -> Result<Option<Manifest>, RowsError> {
        let Some(mut manifest) = self.manifest(reader.room.life) else { return Ok(None) };
        manifest.segments.retain(|_, segment| segment.coverage.oldest >= reader.room.first);
        Ok((anchor_at(reader, manifest.anchor.offset)? == Some(manifest.anchor)).then_some(manifest))
    }

    pub(super) fn manifest(&self, life: LifeId) -> Option<Manifest> {
        Manifest::decode(&read_file(&self.folder_of(life).join(MANIFEST))?)
    }

    /// Deletes a damaged file, so that the indexer builds it again.
    pub(super) fn spans(&self, life: LifeId, segment: &Segment) -> Option<Spans> {
        let path = self.folder_of(life).join(name_of(segment));
        let spans = segment.decode(&read_file(&path)?);
        if spans.is_none()
            && let Err(error) = if_present(fs::remove_file(&path))
        {
            tracing::warn!(path = %path.display(), %error, "cannot delete damaged search filters");
        }
        spans
    }

    pub(super) fn write_segment(&self, life: LifeId, segment: &Segment, bytes: &[u8]) -> io::Result<()> {
        self.write(life, name_of(segment), bytes)
    }

    pub(super) fn write_manifest(&self, life: LifeId, manifest: &Manifest) -> io::Result<()> {
        self.write(life, MANIFEST.into(), &manifest.encode())
    }

    /// Deletes the room's files that are not listed, and drops the listed segments that have no file.
    pub(super) fn reconcile(&self, life: LifeId, segments: &mut Segments) -> io::Result<()> {
        let folder = self.folder_of(life);
        let present = names_in(&folder)?;
        segments.retain(|_, segment| present.contains(&name_of(segment)));
        let listed: HashSet<OsString> = segments.values().map(name_of).chain([MANIFEST.into()]).collect();
        for name in present.difference(&listed) {
            if_present(fs::remove_file(folder.join(name)))?;
        }
        Ok(())
    }

    pub(super) fn remove(&self, life: LifeId) -> io::Result<()> {
        if_present(fs::remove_dir_all(self.folder_of(life))).map(drop)
    }

    fn write(&self, life: LifeId, name: OsString, bytes: &[u8]) -> io::Result<()> {
        let folder = self.folder_of(life);
        let next = folder.join("next");
        fs::create_dir_all(&folder)?;
        fs::write(&next, bytes)?;
        fs::rename(next, folder.join(name))
    }

    fn folder_of(&self, life: LifeId) -> PathBuf {
        self.folder.join(life.to_string())
    }
}

/// `None` unless the room retains an item at this offset.
pub(super) fn anchor_at(reader: &Reader<'_>, offset: Offset) -> Result<Option<Anchor>, RowsError> {
    let items = read::history(reader.rows, reader.room.life, offset, offset, 1, usize::MAX)?;
    Ok(items.first().map(|item| Anchor { offset, epoch: item.epoch, time: item.time, id: item.id }))
}

/// How many of the room's items these segments cover.
pub(super) fn covered_items(segments: &Segments, room: &RoomInfo) -> u64 {
    let counts = segments.iter().map(|(start, segment)| {
        segment.coverage.newest.next().get().saturating_sub(room.first.max(*start).get())
    });
    counts.sum()
}

fn name_of(segment: &Segment) -> OsString {
    format!("{:016x}", segment.checksum).into()
}

fn names_in(folder: &Path) -> io::Result<HashSet<OsString>> {
    let entries = if_present(fs::read_dir(folder))?;
    entries.into_iter().flatten().map(|entry| entry.map(|entry| entry.file_name())).collect()
}

fn read_file(path: &Path) -> Option<Vec<u8>> {
    if_present(fs::read(path)).unwrap_or_else(|error| {
        // Every search would repeat a warning. The indexer warns about a folder that it cannot use.
        tracing::debug!(path = %path.display(), %error, "cannot read search filters");
        None
    })
}

fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
