//! Applies what happens to files: uploads, their attachment to messages, and their removal.
//!
//! A file is one row, and pieces that are numbered from 0. So applying finds all of them without a scan. Its bytes count as they
//! arrive, unless it [is reserved](FileRow::is_reserved). Each count changes only together with the file's row:
//!
//! - the room's `upload_bytes` before it is attached, and the room's `bytes` afterwards;
//! - its uploader's list of unattached uploads in the shard, which has its whole size;
//! - the embedded bytes of the room and of the shard, or the room's `object_bytes` if it has a folder.

mod appended;
mod attach;
mod pieces;
mod remove;
mod staged;
mod upload;

use roomkeeper_types::{FileId, LifeId, Timestamp, UserId};

use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::Run;
use crate::entry::due::{Due, DueKind};
use crate::row::{
    FileRow, FileTallies, ListedUpload, decode_file_bytes, decode_uploads, encode_file_bytes, encode_uploads,
};
use crate::tables::keys;
use crate::{Rows, RowsError};

impl OpenRoom {
    /// Reads nothing in a room that never had files.
    fn file<R: Rows>(&self, run: &mut Run<'_, R>, id: FileId) -> Result<Option<FileRow>, RowsError> {
        if self.row.files.is_none() {
            return Ok(None);
        }
        let key = keys::file(self.life, id);
        run.get(&key)?.map(|value| FileRow::decode(&key, &value)).transpose()
    }

    fn put_file<R: Rows>(&self, run: &mut Run<'_, R>, id: FileId, file: &FileRow) {
        run.put(keys::file(self.life, id), file.encode());
    }

    fn file_tallies(&mut self) -> &mut FileTallies {
        self.changed = true;
        self.row.files.get_or_insert_default()
    }

    /// Stores and counts a file without bytes. It must have the room's [next number](Self::next_file_number).
    fn add_file<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        id: FileId,
        file: &FileRow,
    ) -> Result<(), RowsError> {
        self.file_tallies().next_number += 1;
        self.put_file(run, id, file);
        self.count_file_bytes(run, file, file.counted_bytes())
    }

    /// Adds bytes of a file to the counts of its place.
    fn count_file_bytes<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        file: &FileRow,
        bytes: u64,
    ) -> Result<(), RowsError> {
        if file.folder.is_some() {
            self.file_tallies().object_bytes += bytes;
            return Ok(());
        }
        self.file_tallies().embedded_bytes += bytes;
        run.reserve_embedded(bytes)
    }

    fn next_file_number(&self) -> u64 {
        self.row.files.map_or(0, |tallies| tallies.next_number)
    }

    fn uncount_upload_bytes(&mut self, bytes: u64) -> Result<(), RowsError> {
        let key = keys::room(self.life);
        subtract(&mut self.file_tallies().upload_bytes, bytes, &key)
    }

    /// Takes an upload out of the counts and the due table, because it is attached or removed.
    fn end_upload<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        id: FileId,
        file: &FileRow,
        due: Timestamp,
    ) -> Result<(), RowsError> {
        run.delete_due(self.upload_due(id, file, due));
        run.unlist_upload(&file.uploader, self.life, id)?;
        self.uncount_upload_bytes(file.received)
    }

    fn upload_due(&self, id: FileId, file: &FileRow, time: Timestamp) -> Due {
        Due { time, life: self.life, what: DueKind::Upload(file.uploader.clone(), id) }
    }
}

impl<R: Rows> Run<'_, R> {
    /// A user's unattached uploads in the shard. Those of a deleted room stay listed until their dues are swept.
    fn uploads(&mut self, user: &UserId) -> Result<Vec<ListedUpload>, RowsError> {
        let key = keys::uploads(user);
        decode_uploads(&key, self.get(&key)?)
    }

    fn put_uploads(&mut self, user: &UserId, uploads: &[ListedUpload]) {
        match uploads {
            [] => self.delete(keys::uploads(user)),
            _ => self.put(keys::uploads(user), encode_uploads(uploads)),
        }
    }

    fn unlist_upload(&mut self, user: &UserId, life: LifeId, id: FileId) -> Result<(), RowsError> {
        let mut uploads = self.uploads(user)?;
        uploads.retain(|upload| (upload.life, upload.id) != (life, id));
        self.put_uploads(user, &uploads);
        Ok(())
    }

    fn embedded_bytes(&mut self) -> Result<u64, RowsError> {
        decode_file_bytes(keys::FILE_BYTES, self.get(keys::FILE_BYTES)?)
    }

    fn reserve_embedded(&mut self, bytes: u64) -> Result<(), RowsError> {
        if bytes > 0 {
            let sum = self.embedded_bytes()? + bytes;
            self.put(keys::FILE_BYTES.to_vec(), encode_file_bytes(sum));
        }
        Ok(())
    }

    fn release_embedded(&mut self, bytes: u64) -> Result<(), RowsError> {
        if bytes == 0 {
            return Ok(());
        }
        let mut sum = self.embedded_bytes()?;
        subtract(&mut sum, bytes, keys::FILE_BYTES)?;
        match sum {
            0 => self.delete(keys::FILE_BYTES.to_vec()),
            _ => self.put(keys::FILE_BYTES.to_vec(), encode_file_bytes(sum)),
        }
        Ok(())
    }
}

/// Lowers a counter of the row under `key`.
fn subtract(counter: &mut u64, bytes: u64, key: &[u8]) -> Result<(), RowsError> {
    let left = counter.checked_sub(bytes);
    *counter = left.ok_or_else(|| RowsError::corrupt(key, "a counter of files is below actual usage"))?;
    Ok(())
}
