//! Begins, continues and drops uploads.

use roomkeeper_types::{FileId, THUMBNAIL_BYTES_MAX, Timestamp, UserId, Via};

use super::attach::check_retention;
use super::pieces::check_new_file;
use crate::apply::access::rights::Act;
use crate::apply::removal::retention::after;
use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::{Run, Slot, Stamp};
use crate::apply::{Applier, Outcome, Refusal, Stop, check_life, created_with};
use crate::entry::authority::Authority;
use crate::entry::command::Rules;
use crate::entry::command::file::{
    FileKey, NewUpload, Piece, UPLOAD_IDLE_MS, Upload, UploadError, UploadStep,
};
use crate::entry::quotas::QuotaError;
use crate::row::{FileRow, FileState, ListedUpload, RoomApp};
use crate::{Rows, RowsError};

impl<R: Rows> Applier<'_, R> {
    pub(crate) fn upload(&mut self, stamp: Stamp, upload: &Upload) -> Result<Outcome, Stop> {
        if upload.room.is_audit() {
            return Err(Refusal::Malformed("the audit log has no files").into());
        }
        let placed = matches!(&upload.step, UploadStep::Begin(new) if new.placed);
        let slot = self.enter(&upload.room, placed)?;
        let Some((room, run)) = self.overlay.open(slot) else {
            return match &upload.step {
                UploadStep::Begin(new) => self.begin_in_new_room(slot, upload, new, stamp),
                UploadStep::Append(_) | UploadStep::Drop => Err(Refusal::NotFound.into()),
            };
        };
        check_life(upload.life, room.life)?;
        if !matches!(upload.step, UploadStep::Drop) {
            let authority = Authority::exempt_if(upload.is_exempt);
            room.rights(run, &upload.from, authority, stamp.time)?.check(Act::Write)?;
        }
        let found = room.file(run, upload.id)?;
        let is_id_used = found.is_some();
        match (&upload.step, found.filter(|file| file.uploader == upload.from)) {
            (UploadStep::Begin(new), Some(file)) if file.size == new.size => {
                Ok(Outcome::Uploaded { life: room.life, file: Box::new(file), duplicate: true })
            }
            (UploadStep::Begin(_), _) if is_id_used => Err(UploadError::IdInUse(upload.id).into()),
            (UploadStep::Begin(new), _) => {
                run.admit_upload(&upload.from, new, room.row.options.retain_bytes)?;
                room.begin_upload(run, upload, new, stamp.time)
            }
            (UploadStep::Append(piece), Some(file)) => {
                room.continue_upload(run, upload.id, file, piece, stamp.time)
            }
            (UploadStep::Append(_), None) => Err(UploadError::Unknown(upload.id).into()),
            (UploadStep::Drop, Some(FileRow { state: FileState::Attached(_), .. })) => {
                Err(UploadError::Attached(upload.id).into())
            }
            (UploadStep::Drop, Some(file)) => {
                room.remove_file(run, upload.id, &file)?;
                Ok(Outcome::UploadDropped { existed: true })
            }
            (UploadStep::Drop, None) => Ok(Outcome::UploadDropped { existed: false }),
        }
    }

    /// Creates the room as a publish would, and only together with the upload.
    fn begin_in_new_room(
        &mut self,
        slot: Slot,
        upload: &Upload,
        new: &NewUpload,
        stamp: Stamp,
    ) -> Result<Outcome, Stop> {
        let options = created_with(upload.life, new.create)?;
        self.overlay.run().check_implicit_creation(&upload.room, &upload.from, options)?;
        self.overlay.admit_room(&upload.from)?;
        self.overlay.run().admit_upload(&upload.from, new, options.retain_bytes)?;
        let names = (&upload.room, &upload.from, Via::Client);
        let (room, run) = self.overlay.open_or_create(slot, names, options, stamp);
        room.row.app = new.app.clone().map(RoomApp::new);
        room.begin_upload(run, upload, new, stamp.time)
    }
}

impl<R: Rows> Run<'_, R> {
    /// Checks a new upload against its limits.
    fn admit_upload(
        &mut self,
        user: &UserId,
        new: &NewUpload,
        retain_bytes: Option<u64>,
    ) -> Result<(), Stop> {
        let limits = new.limits;
        check_new_file(new.size, new.folder.as_deref(), limits.file_bytes)?;
        check_retention(new.size, retain_bytes)?;
        let uploads = self.uploads(user)?;
        if uploads.len() >= limits.uploads_per_user as usize {
            return Err(Refusal::Quota(QuotaError::Uploads(user.clone(), limits.uploads_per_user)).into());
        }
        if new.folder.is_some() || new.size == 0 {
            return Ok(());
        }
        let sizes = || uploads.iter().map(|upload| upload.embedded_bytes).chain([new.size]);
        let sum: u64 = sizes().sum();
        let beside_largest = sum - sizes().max().unwrap_or_default();
        if sum > limits.embedded_bytes_per_user && beside_largest > THUMBNAIL_BYTES_MAX {
            let error = QuotaError::UploadBytes(user.clone(), limits.embedded_bytes_per_user);
            return Err(Refusal::Quota(error).into());
        }
        if self.embedded_bytes()? + new.size > limits.embedded_bytes_per_shard {
            return Err(UploadError::ShardFull { max: limits.embedded_bytes_per_shard }.into());
        }
        Ok(())
    }
}

impl OpenRoom {
    fn begin_upload<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        upload: &Upload,
        new: &NewUpload,
        now: Timestamp,
    ) -> Result<Outcome, Stop> {
        let file =
            self.add_upload(run, (upload.id, &upload.from), (new.size, new.key, new.folder.clone()), now)?;
        Ok(Outcome::Uploaded { life: self.life, file: Box::new(file), duplicate: false })
    }

    pub(super) fn add_upload<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        (id, uploader): (FileId, &UserId),
        (size, key, folder): (u64, FileKey, Option<String>),
        now: Timestamp,
    ) -> Result<FileRow, RowsError> {
        let due = after(now, UPLOAD_IDLE_MS);
        let file = FileRow {
            uploader: uploader.clone(),
            number: self.next_file_number(),
            size,
            received: 0,
            pieces: 0,
            key,
            folder,
            state: FileState::Unattached { touched: now, due },
            is_reserved: run.rules < Rules::Format6,
        };
        self.add_file(run, id, &file)?;
        run.put_due(self.upload_due(id, &file, due));
        let mut uploads = run.uploads(uploader)?;
        let embedded_bytes = if file.folder.is_none() { file.size } else { 0 };
        uploads.push(ListedUpload { life: self.life, id, embedded_bytes });
        run.put_uploads(uploader, &uploads);
        Ok(file)
    }

    /// The upload's due stays where it is, and moves when it is swept.
    pub(super) fn continue_upload<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        id: FileId,
        mut file: FileRow,
        piece: &Piece,
        now: Timestamp,
    ) -> Result<Outcome, Stop> {
        let duplicate = piece.position < file.received;
        if !duplicate {
            self.add_piece(run, &mut file, piece)?;
            self.file_tallies().upload_bytes += piece.size();
            if !file.is_reserved {
                self.count_file_bytes(run, &file, piece.size())?;
            }
            if let FileState::Unattached { touched, .. } = &mut file.state {
                *touched = now;
            }
            self.put_file(run, id, &file);
        }
        Ok(Outcome::Uploaded { life: self.life, file: Box::new(file), duplicate })
    }
}

impl From<UploadError> for Stop {
    fn from(error: UploadError) -> Self {
        Self::Refused(Refusal::Upload(error))
    }
}
