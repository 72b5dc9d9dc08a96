//! The owner's part of downloads and links. Each step has a new view, so a slow reader outlasts no revocation and delays no scrub.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use roomkeeper_auth::{Action, Identity, LinkHolder};
use roomkeeper_host::file_wire::{Answer, FileInfo, Parcel, READ_BYTES, Read, StoredObject};
use roomkeeper_host::{View, errors};
use roomkeeper_identity::forbidden;
use roomkeeper_limits::{Bill, Payer};
use roomkeeper_protocol::{Error, ErrorCode, LinksOk};
use roomkeeper_room::read::{self, AttachedFile};
use roomkeeper_room::row::FileRow;
use roomkeeper_room::{FileKey, PIECE_BYTES, Piece, PieceContent, RowsError};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{Attachment, FileId, LifeId, Offset};
use tokio::time::Instant;

use super::LocalRoom;

/// Either one allows a download.
const ACTIONS: [Action; 2] = [Action::History, Action::Subscribe];

/// The messages whose files a client may read.
#[derive(Clone, Copy)]
struct Readable {
    life: LifeId,
    first: Offset,
}

impl Readable {
    fn file(self, view: &View, id: FileId) -> Result<Option<AttachedFile>, RowsError> {
        let file = read::file(view, self.life, id)?;
        Ok(file.filter(|file| file.offset >= self.first || sabotage::is(Bug::DownloadIgnoresSince)))
    }
}

impl LocalRoom {
    /// Makes links for `holder` to the files that `identity` may read. Both are the same client.
    pub(super) async fn links(
        &self,
        identity: &Identity,
        life: Option<LifeId>,
        files: Vec<FileId>,
        holder: &LinkHolder,
    ) -> Result<LinksOk, Error> {
        let bill = self.rooms.limiter.work.admit_read(Payer::of(identity)).await?;
        let view = bill.meter(self.current_view().await?);
        let readable = self.readable(&view, identity, life).await?;
        let read_keys = move || {
            let mut keys: BTreeMap<FileId, FileKey> = BTreeMap::new();
            for id in files {
                keys.extend(readable.file(&view, id)?.map(|file| (id, file.row.key)));
            }
            Ok(keys)
        };
        let room = self.name.in_path();
        let mut links = BTreeMap::new();
        for (id, key) in self.wait_for_rows(read_keys).await? {
            let ticket = holder.ticket(&key.0, readable.life).map_err(|error| {
                tracing::error!(%error, "a ticket cannot be sealed");
                Error::new(ErrorCode::Internal, "the server could not make a link")
            })?;
            links.insert(id, format!("v1/rooms/{room}/files/{id}?ticket={ticket}"));
        }
        Ok(LinksOk { links, expires: holder.expires() })
    }

    /// Describes a file, and reads the start of a range of it.
    pub(super) async fn read_file(
        &self,
        identity: &Identity,
        life: Option<LifeId>,
        asked: Read,
        deadline: Instant,
    ) -> Result<Parcel<Answer>, Error> {
        let Read { file: id, ticket, range } = asked;
        let reader = match ticket {
            Some(ticket) => self.verify(self.holder_of(id, &ticket).await?, range.is_none()).await?,
            None => identity.clone(),
        };
        // Every later view has all that was acked before.
        drop(self.current_view().await?);
        if range.is_some() {
            // A refusal would cut the download short.
            self.wait_until_paid(&reader, deadline).await?;
        }
        let bill = self.rooms.limiter.work.bill(vec![Payer::of(&reader)]);
        // A file's pieces would evict the rows of chats from the cache.
        let view = bill.meter(if range.is_some() { self.owned.uncached_view() } else { self.owned.view() });
        let readable = self.readable(&view, &reader, life).await?;
        let file = self.read(&view, move |view| readable.file(view, id)).await?;
        let AttachedFile { row, offset, attachment, is_thumbnail } =
            file.ok_or_else(|| errors::no_file(id))?;
        let Attachment { name, media_type, .. } = attachment;
        let info = Box::new(FileInfo {
            reader: reader.user().clone(),
            life: readable.life,
            offset,
            size: row.size,
            name,
            media_type,
            is_thumbnail,
            is_embedded: row.folder.is_none(),
        });
        let (object, bytes) = match range {
            Some(range) => {
                self.wait_for_rows(move || read_start(&view, &bill, readable.life, &row, range)).await?
            }
            None => (None, Bytes::new()),
        };
        Ok(Parcel { head: Answer::File { info, object }, bytes })
    }

    async fn readable(
        &self,
        view: &View,
        identity: &Identity,
        life: Option<LifeId>,
    ) -> Result<Readable, Error> {
        if !identity.sees(&self.name) {
            return Err(forbidden(&self.name));
        }
        let room = self.readable_in(view, identity, &ACTIONS, life).await?.info;
        Ok(Readable { life: room.life, first: room.first })
    }

    /// A ticket that does not open proves nothing, so its sender learns neither of the room nor of the file.
    ///
    /// Anybody can send one, so no other replica is asked. An owner has applied every file for which a link exists.
    async fn holder_of(&self, id: FileId, ticket: &str) -> Result<LinkHolder, Error> {
        let refusal = || if self.owned.is_current() { errors::no_file(id) } else { errors::no_owner() };
        let view = self.owned.view();
        let life = self.find_in(&view, None).await?.ok_or_else(refusal)?.life;
        let file = self.read(&view, move |view| read::file(view, life, id)).await?;
        file.and_then(|file| LinkHolder::of_ticket(ticket, &file.row.key.0, life)).ok_or_else(refusal)
    }

    /// A link expires no later than its tokens. That counts only for a request's first step, so it cuts no download short.
    async fn verify(&self, holder: LinkHolder, is_first_step: bool) -> Result<Identity, Error> {
        let access = &self.rooms.access;
        let ended = || {
            Error::new(
                ErrorCode::Unauthorized,
                "the link has expired, or its token was revoked: get a new one",
            )
        };
        if is_first_step && access.now() >= holder.expires() {
            return Err(ended());
        }
        access.find_keys_of_verified(holder.tokens()).await?;
        holder.verified(|identity| access.may_continue(identity)).ok_or_else(ended)
    }
}

/// The object that has the range's first byte, or else up to [`READ_BYTES`] from there on, which may exceed the range.
fn read_start(
    view: &View,
    bill: &Bill,
    life: LifeId,
    file: &FileRow,
    range: Range<u64>,
) -> Result<(Option<StoredObject>, Bytes), RowsError> {
    let piece_bytes = PIECE_BYTES as u64;
    let whole_pieces =
        range.end.div_ceil(piece_bytes).saturating_sub(range.start / piece_bytes) * piece_bytes;
    let max_bytes = if file.folder.is_none() { whole_pieces.min(READ_BYTES) as usize } else { 0 };
    let mut bytes = BytesMut::with_capacity(max_bytes);
    for Piece { position, content } in read::pieces(view, life, file, range.start, max_bytes)? {
        match content {
            PieceContent::Object { name, size } => {
                // The reader's node fetches and decrypts all of it, however short the range is.
                bill.add(size.into());
                return Ok((Some(StoredObject { name, key: file.key.0, position }), Bytes::new()));
            }
            PieceContent::Embedded(piece) => {
                bytes.extend_from_slice(&piece[range.start.saturating_sub(position) as usize..]);
            }
        }
    }
    Ok((None, bytes.freeze()))
}
