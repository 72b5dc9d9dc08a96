//! Stores the files of history that is appended to a live room. Each is an upload of the room itself until its message follows, so no
//! reader sees half of a file, and the files of an abandoned import expire.

use roomkeeper_types::{Attachment, FileId, Timestamp, UserId};

use super::attach::check_size;
use super::pieces::check_new_file;
use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::Run;
use crate::apply::{Refusal, Stop};
use crate::entry::command::file::Piece;
use crate::item::Item;
use crate::row::{FileRow, FileState};
use crate::transfer::FileRecord;
use crate::{Rows, RowsError};

impl OpenRoom {
    /// Replaces what an earlier import has left of the file. A file that a message or a user has stays.
    pub(crate) fn begin_imported_upload<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        FileRecord { id, size, key, folder, .. }: FileRecord,
        now: Timestamp,
    ) -> Result<(), Stop> {
        check_new_file(size, folder.as_deref(), u64::MAX)?;
        if let Some(abandoned) = self.imported_upload(run, id)?.filter(|file| file.key != key) {
            self.remove_file(run, id, &abandoned)?;
        }
        if self.file(run, id)?.is_none() {
            let uploader = UserId::from(&self.row.name);
            self.add_upload(run, (id, &uploader), (size, key, folder), now)?;
        }
        Ok(())
    }

    pub(crate) fn continue_imported_upload<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        id: FileId,
        piece: &Piece,
        now: Timestamp,
    ) -> Result<(), Stop> {
        match self.imported_upload(run, id)? {
            Some(file) => self.continue_upload(run, id, file, piece, now).map(drop),
            None => Ok(()),
        }
    }

    /// Attaches the uploads of an item that is about to be appended, or changes nothing. Its other files keep only their descriptions.
    pub(crate) fn attach_imported_uploads<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        item: &Item,
    ) -> Result<(), Stop> {
        let attachments = item.payload.files();
        for attachment in &attachments {
            for id in attachment.ids() {
                let Some(file) = self.imported_upload(run, id)? else { continue };
                if file.received < file.size {
                    return Err(Refusal::Malformed("a file of the message lacks some of its bytes").into());
                }
                check_size(attachment, id, file.size)?;
            }
        }
        for id in attachments.iter().flat_map(Attachment::ids) {
            if let Some(file @ FileRow { state: FileState::Unattached { due, .. }, .. }) =
                self.imported_upload(run, id)?
            {
                self.end_upload(run, id, &file, due)?;
                self.row.bytes += file.size;
                let state = FileState::Attached(item.offset);
                self.put_file(run, id, &FileRow { uploader: item.from.clone(), state, ..file });
            }
        }
        Ok(())
    }

    /// Removes the uploads of an item that is skipped.
    pub(crate) fn drop_imported_uploads<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        item: &Item,
    ) -> Result<(), RowsError> {
        for id in item.payload.files().iter().flat_map(Attachment::ids) {
            if let Some(file) = self.imported_upload(run, id)? {
                self.remove_file(run, id, &file)?;
            }
        }
        Ok(())
    }

    fn imported_upload<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        id: FileId,
    ) -> Result<Option<FileRow>, RowsError> {
        Ok(self.file(run, id)?.filter(|file| {
            matches!(file.state, FileState::Unattached { .. })
                && file.uploader.as_str() == self.row.name.as_str()
        }))
    }
}
