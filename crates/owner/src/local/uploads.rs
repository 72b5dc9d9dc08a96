//! The owner's part of uploads. The log checks the uploader's grant for each step that adds something.

use roomkeeper_auth::Identity;
use roomkeeper_host::file_wire::{Answer, NewObject, Parcel, Request, Step, UploadState};
use roomkeeper_host::metrics::Limit;
use roomkeeper_host::{View, errors};
use roomkeeper_identity::check_uploader;
use roomkeeper_limits::customers::Reservation;
use roomkeeper_protocol::{Cause, Error};
use roomkeeper_room::row::FileRow;
use roomkeeper_room::{
    Act, Command, NewUpload, Outcome, Piece, PieceContent, Refusal, Upload, UploadError, UploadLimits,
    UploadStep, read,
};
use roomkeeper_types::{FILES_MAX, FileId, LifeId, THUMBNAIL_BYTES_MAX};
use tokio::time::Instant;

use super::LocalRoom;
use super::write::unexpected;
use crate::file_place::FilePlace;

/// The unattached uploads of one user in one shard, and their embedded bytes.
const UPLOADS_PER_USER: u32 = 100;
const EMBEDDED_BYTES_PER_USER: u64 = 100 << 20;

/// One upload of one client.
#[derive(Clone, Copy)]
struct Target<'i> {
    identity: &'i Identity,
    life: Option<LifeId>,
    id: FileId,
}

impl LocalRoom {
    /// Runs a step of an upload or a download.
    pub(crate) async fn run_file_step(
        &self,
        identity: &Identity,
        request: Parcel<Request>,
        deadline: Instant,
    ) -> Result<Parcel<Answer>, Error> {
        let Parcel { head: Request { life, step }, bytes } = request;
        let may_create = matches!(step, Step::Begin { .. }) && life.is_none();
        let target = |id| self.target(identity, life, id, may_create);
        let answer = match step {
            Step::Status(file) => Answer::Upload(self.upload_status(target(file).await?).await?),
            Step::Begin { file, size } => {
                Answer::Upload(self.begin_upload(target(file).await?, size, deadline).await?)
            }
            Step::Append { file, position, object } => {
                let content = match object {
                    Some(NewObject { name, size }) => PieceContent::Object { name, size },
                    None => PieceContent::Embedded(bytes),
                };
                Answer::Upload(
                    self.append_piece(target(file).await?, Piece { position, content }, deadline).await?,
                )
            }
            Step::Drop(file) => {
                self.drop_upload(target(file).await?, deadline).await.map(|()| Answer::Dropped)?
            }
            Step::Read(read) => return self.read_file(identity, life, read, deadline).await,
            Step::Links { files, holder } => Answer::Links(self.links(identity, life, files, &holder).await?),
        };
        Ok(Parcel::bare(answer))
    }

    async fn target<'i>(
        &self,
        identity: &'i Identity,
        life: Option<LifeId>,
        id: FileId,
        may_create: bool,
    ) -> Result<Target<'i>, Error> {
        check_uploader(identity, &self.name)?;
        Ok(Target { identity, life: self.confine(identity, life, may_create).await?, id })
    }

    /// It checks all that the log would, so that a node stores no object in S3 for a client that may not upload.
    async fn upload_status(&self, target: Target<'_>) -> Result<UploadState, Error> {
        let Target { identity, life, id } = target;
        let view = self.current_view().await?;
        let life = self.permitted_in(&view, identity, Act::Write, life).await?;
        let user = identity.user().clone();
        let file = self.read(&view, move |view| read::upload(view, life, &user, id)).await?;
        file.map(|file| UploadState::new(life, file)).ok_or_else(|| errors::upload(UploadError::Unknown(id)))
    }

    async fn begin_upload(
        &self,
        target: Target<'_>,
        size: u64,
        deadline: Instant,
    ) -> Result<UploadState, Error> {
        let FilePlace { key, folder } = self.rooms.new_file_place(self.owned.shard());
        let limits = self.upload_limits();
        // A repeated creation stores nothing, so no limit may refuse it.
        let reservation = if self.find_upload(target).await?.is_some() {
            Reservation::default()
        } else if self.rooms.lacks_file_store() {
            return Err(errors::no_file_store());
        } else if size > limits.file_bytes {
            return Err(errors::upload(UploadError::TooLarge { max: limits.file_bytes }));
        } else {
            if folder.is_none() && size > 0 {
                self.check_disk()?;
            }
            self.admit_upload(target.identity, size).await?
        };
        let create = match target.life {
            Some(_) => None,
            None => self.options_for_upload(target.identity).await?,
        };
        // As after a join, the room's name decides its app.
        let new = NewUpload { size, key, folder, limits, create, placed: self.is_placed(), app: None };
        uploaded(self.submit_upload(target, UploadStep::Begin(new), deadline, reservation, ()).await?)
    }

    async fn find_upload(&self, target: Target<'_>) -> Result<Option<FileRow>, Error> {
        let view = self.current_view().await?;
        let Some(life) = self.find_in(&view, target.life).await?.map(|room| room.life) else {
            return Ok(None);
        };
        let user = target.identity.user().clone();
        let id = target.id;
        self.read(&view, move |view| read::upload(view, life, &user, id)).await
    }

    fn upload_limits(&self) -> UploadLimits {
        let file_bytes = self.rooms.max_file_bytes();
        let largest_message = FILES_MAX as u64 * (file_bytes + THUMBNAIL_BYTES_MAX);
        UploadLimits {
            file_bytes,
            uploads_per_user: UPLOADS_PER_USER,
            embedded_bytes_per_user: EMBEDDED_BYTES_PER_USER.max(largest_message),
            embedded_bytes_per_shard: self.rooms.config().files.shard_max_bytes,
        }
    }

    /// Refuses embedded bytes while the disk of one of the shard's replicas is nearly full.
    pub fn check_disk(&self) -> Result<(), Error> {
        let Some(node) = self.rooms.host.replica_without_upload_space(self.owned.shard(), 0) else {
            return Ok(());
        };
        self.rooms.metrics.limited(Limit::UploadDisk);
        let text = format!(
            "the disk of {node} is nearly full, so the room takes no files: an operator has to free space, or set files.place"
        );
        Err(Error::caused_by(Cause::DiskFull, text))
    }

    /// Refuses an embedded piece that would take its shard beyond the limit. The pieces in flight may exceed it.
    async fn check_shard(&self, target: Target<'_>, piece: &Piece) -> Result<(), Error> {
        let max = self.rooms.config().files.shard_max_bytes;
        let used = self.read(&self.owned.view(), read::embedded_bytes::<View>).await?;
        if used + piece.size() <= max {
            return Ok(());
        }
        match self.find_upload(target).await? {
            Some(file) if !file.is_reserved && piece.position == file.received => {
                Err(errors::upload(UploadError::ShardFull { max }))
            }
            // The log adds nothing to the count.
            Some(_) | None => Ok(()),
        }
    }

    async fn append_piece(
        &self,
        target: Target<'_>,
        piece: Piece,
        deadline: Instant,
    ) -> Result<UploadState, Error> {
        self.wait_until_paid(target.identity, deadline).await?;
        let position = piece.position;
        let size = piece.size();
        let is_stored = async {
            self.find_upload(target).await.map(|file| file.is_some_and(|it| position < it.received))
        };
        let reservation = self.admit_upload_piece(target.identity, size, is_stored).await?;
        let permit = match &piece.content {
            PieceContent::Embedded(bytes) => {
                self.check_disk()?;
                Some(
                    self.rooms
                        .limiter
                        .admit_piece(self.owned.shard(), target.identity.user(), bytes.len())
                        .await?,
                )
            }
            PieceContent::Object { .. } => None,
        };
        if permit.is_some() {
            self.check_shard(target, &piece).await?;
        }
        let object = matches!(piece.content, PieceContent::Object { .. }).then(|| piece.clone());
        let outcome =
            self.submit_upload(target, UploadStep::Append(piece), deadline, reservation, permit).await?;
        if matches!(outcome, Outcome::Uploaded { duplicate: false, .. }) {
            self.rooms.customers.note_upload(&self.name, target.identity.user(), size);
        }
        if let Outcome::Uploaded { life, duplicate: true, .. } = outcome
            && let Some(object) = object
        {
            self.check_named(target, life, object).await?;
        }
        uploaded(outcome)
    }

    /// The log cannot tell a repeated object from one that lost to a concurrent request. Refusing the latter makes its sender delete it.
    async fn check_named(&self, target: Target<'_>, life: LifeId, object: Piece) -> Result<(), Error> {
        let view = self.current_view().await?;
        let user = target.identity.user().clone();
        let id = target.id;
        let refusal = self
            .read(&view, move |view| {
                let Some(file) = read::upload(view, life, &user, id)? else {
                    return Ok(Some(UploadError::Unknown(id)));
                };
                let is_named = read::pieces(view, life, &file, object.position, 1)?.contains(&object);
                Ok((!is_named).then_some(UploadError::Gap { received: file.received }))
            })
            .await?;
        refusal.map(errors::upload).map_or(Ok(()), Err)
    }

    async fn drop_upload(&self, target: Target<'_>, deadline: Instant) -> Result<(), Error> {
        match self.submit_upload(target, UploadStep::Drop, deadline, Reservation::default(), ()).await? {
            Outcome::UploadDropped { existed: true } => Ok(()),
            Outcome::UploadDropped { existed: false } => Err(errors::upload(UploadError::Unknown(target.id))),
            other => Err(unexpected(&other)),
        }
    }

    /// Keeps `held` until the log has decided.
    async fn submit_upload(
        &self,
        target: Target<'_>,
        step: UploadStep,
        deadline: Instant,
        reservation: Reservation,
        held: impl Send + 'static,
    ) -> Result<Outcome, Error> {
        let upload = Upload {
            room: self.name.clone(),
            life: target.life,
            from: target.identity.user().clone(),
            is_exempt: self.is_exempt(target.identity),
            id: target.id,
            step,
        };
        match self.submit_until(Command::Upload(Box::new(upload)), deadline, reservation, held).await? {
            Outcome::Refused(Refusal::NotFound) if target.life.is_none() => {
                Err(self.missing_for(target.identity))
            }
            Outcome::Refused(refusal) => Err(self.refused(&refusal)),
            outcome => Ok(outcome),
        }
    }
}

fn uploaded(outcome: Outcome) -> Result<UploadState, Error> {
    match outcome {
        Outcome::Uploaded { life, file, .. } => Ok(UploadState::new(life, *file)),
        other => Err(unexpected(&other)),
    }
}
