//! Attaches uploads to the messages of a publish.

use std::collections::BTreeSet;

use roomkeeper_types::{Attachment, FileId, THUMBNAIL_BYTES_MAX, Via};

use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::{Run, Slot};
use crate::apply::{Applier, Refusal, Stop};
use crate::entry::command::Publish;
use crate::entry::command::file::UploadError;
use crate::item::Item;
use crate::row::{FileRow, FileState};
use crate::tables::keys;
use crate::{Rows, RowsError};

impl<R: Rows> Applier<'_, R> {
    /// Checks that the sender can attach all uploads that a publish names. Changes nothing, and reads nothing for a publish without files.
    pub(crate) fn check_files(&mut self, slot: Slot, publish: &Publish) -> Result<(), Stop> {
        let mut named = BTreeSet::new();
        let mut bytes = 0;
        let retain_bytes = self.overlay.room(slot).and_then(|room| room.row.options.retain_bytes);
        for (index, new) in (0..).zip(&publish.messages) {
            for attachment in new.payload.files() {
                for id in attachment.ids() {
                    if !named.insert(id) {
                        return Err(Refusal::Malformed("files: a publish names each upload once").into());
                    }
                    let file = self.overlay.open(slot).map(|(room, run)| room.file(run, id)).transpose()?;
                    let is_own = |file: &FileRow| file.uploader == publish.from && publish.via == Via::Client;
                    let refused = |error: UploadError| Refusal::Attachment { index, id: new.id, error };
                    bytes += check_upload(&attachment, id, file.flatten().filter(is_own)).map_err(refused)?;
                    check_retention(bytes, retain_bytes).map_err(refused)?;
                }
            }
        }
        Ok(())
    }
}

/// Checks that a room can keep files of this total size.
pub(super) fn check_retention(bytes: u64, retain_bytes: Option<u64>) -> Result<(), UploadError> {
    match retain_bytes {
        Some(max) if bytes > max => Err(UploadError::AboveRetention { max }),
        Some(_) | None => Ok(()),
    }
}

/// Returns the upload's size.
fn check_upload(attachment: &Attachment, id: FileId, own: Option<FileRow>) -> Result<u64, UploadError> {
    let FileRow { size, received, state, .. } = own.ok_or(UploadError::Unknown(id))?;
    match state {
        FileState::Attached(_) => Err(UploadError::Attached(id)),
        FileState::Unattached { .. } if received < size => {
            Err(UploadError::Incomplete { file: id, received, size })
        }
        FileState::Unattached { .. } => check_size(attachment, id, size).map(|()| size),
    }
}

/// Checks the size of an attachment's file, or of its thumbnail.
pub(super) fn check_size(attachment: &Attachment, id: FileId, size: u64) -> Result<(), UploadError> {
    if id == attachment.id && size != attachment.size {
        Err(UploadError::OtherSize { file: id, size })
    } else if id != attachment.id && size > THUMBNAIL_BYTES_MAX {
        Err(UploadError::LargeThumbnail(id))
    } else {
        Ok(())
    }
}

impl OpenRoom {
    /// Attaches the [checked](Applier::check_files) uploads of items that were just appended. Call it before retention.
    pub(crate) fn attach_files<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        items: &[Item],
    ) -> Result<(), RowsError> {
        for item in items {
            for id in item.payload.files().iter().flat_map(Attachment::ids) {
                let missing = RowsError::missing(&keys::file(self.life, id));
                let mut file = self.file(run, id)?.ok_or(missing)?;
                if let FileState::Unattached { due, .. } = file.state {
                    self.end_upload(run, id, &file, due)?;
                    self.row.bytes += file.size;
                    file.state = FileState::Attached(item.offset);
                    self.put_file(run, id, &file);
                }
                run.meter.count(1, 0)?;
            }
        }
        Ok(())
    }
}
