//! Checks the files and pieces of an import, and writes their rows. No limit of the shard refuses them.

use roomkeeper_types::FileId;

use super::attach::check_size;
use super::pieces::check_new_file;
use crate::Rows;
use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::Run;
use crate::apply::{Refusal, Stop};
use crate::entry::command::file::Piece;
use crate::row::{FileRow, FileState};
use crate::transfer::FileRecord;

impl OpenRoom {
    /// Refuses a staged room whose last file lacks bytes.
    pub(crate) fn check_files_complete(&self) -> Result<(), Refusal> {
        match self.row.files {
            Some(tallies) if tallies.upload_bytes > 0 => {
                Err(Refusal::Malformed("a file lacks some of its bytes: its pieces must follow it directly"))
            }
            Some(_) | None => Ok(()),
        }
    }

    pub(crate) fn import_file<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        record: FileRecord,
    ) -> Result<(), Stop> {
        let FileRecord { id, offset, size, key, folder } = record;
        self.check_files_complete()?;
        check_new_file(size, folder.as_deref(), u64::MAX)?;
        let not_described = Refusal::Malformed("no earlier message at the file's offset describes it");
        if !(self.row.first..self.row.next).contains(&offset) {
            return Err(not_described.into());
        }
        let message = self.item(run, offset)?;
        let attachment = message.payload.attachment(id).ok_or(not_described)?;
        check_size(&attachment, id, size)?;
        if self.file(run, id)?.is_some() {
            return Err(Refusal::Malformed("an earlier file has the same id").into());
        }
        let file = FileRow {
            uploader: message.from,
            number: self.next_file_number(),
            size,
            received: 0,
            pieces: 0,
            key,
            folder,
            state: FileState::Attached(offset),
            is_reserved: true,
        };
        self.row.bytes += size;
        self.file_tallies().upload_bytes += size;
        Ok(self.add_file(run, id, &file)?)
    }

    pub(crate) fn import_piece<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        id: FileId,
        piece: &Piece,
    ) -> Result<(), Stop> {
        let mut file = self.file(run, id)?.ok_or(Refusal::Malformed("a piece must follow its file"))?;
        self.add_piece(run, &mut file, piece)?;
        self.put_file(run, id, &file);
        Ok(self.uncount_upload_bytes(piece.size())?)
    }
}
