//! Attaches uploads to the messages of a publish.

use std::collections::BTreeSet;

use roomkeeper_types::{Attachment, FileId, THUMBNAIL_BYTES_MAX, Via};

use crate::apply::{Applier, Stop};
use crate::open::OpenRoom;
use crate::overlay::{Run, Slot};
use crate::row::{FileRow, FileState};
use crate::{Item, Publish, Refusal, Rows, RowsError, UploadError, keys};

impl<R: Rows> Applier<'_, R> {
    /// Checks that the sender can attach all uploads that a publish names. Changes nothing, and reads nothing for a publish without files.
    pub(crate) fn check_files(&mut self, slot: Slot, publish: &Publish) -> Result<(), Stop> {
        let mut named = BTreeSet::new();
        for (index, new) in (0..).zip(&publish.messages) {
            for attachment in new.payload.files() {
                for id in attachment.ids() {
                    if !named.insert(id) {
                        return Err(Refusal::Malformed("files: a publish names each upload once").into());
                    }
                    let file = self.overlay.open(slot).map(|(room, run)| room.file(run, id)).transpose()?;
                    let is_own = |file: &FileRow| file.uploader == publish.from && publish.via == Via::Client;
                    check_upload(&attachment, id, file.flatten().filter(is_own))
                        .map_err(|error| Refusal::Attachment { index, id: new.id, error })?;
                }
            }
        }
        Ok(())
    }
}

fn check_upload(attachment: &Attachment, id: FileId, own: Option<FileRow>) -> Result<(), UploadError> {
    let FileRow { size, received, state, .. } = own.ok_or(UploadError::Unknown(id))?;
    match state {
        FileState::Attached(_) => Err(UploadError::Attached(id)),
        FileState::Unattached { .. } if received < size => {
            Err(UploadError::Incomplete { file: id, received, size })
        }
        FileState::Unattached { .. } => check_size(attachment, id, size),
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
