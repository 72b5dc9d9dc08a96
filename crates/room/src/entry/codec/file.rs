//! The layouts of files in log entries, payloads and rows.
//!
//! ```text
//! upload        life? │ from │ exempt flag │ file id (16) │ step      behind the command's number and room
//! step          1 │ size u64 │ key (32) │ folder? │ limits │ options? │ placed flag │ app?      begin
//!               2 │ piece                                                                      append
//!               3                                                                              drop
//! limits        file bytes u64 │ uploads u32 │ user's bytes u64 │ shard's bytes u64
//! piece         position u64 │ 0 │ len u64, bytes      or position u64 │ 1 │ size u32 │ name
//! attachment    file id (16) │ name │ type │ size u64 │ width: u32? │ height: u32? │ thumbnail: file id?
//!
//! folder, name, type    len u64, UTF-8
//! ```

use bytes::{BufMut, Bytes};
use roomkeeper_types::{Attachment, FILES_MAX, FileId, LifeId};

use crate::entry::command::file::{
    FileKey, NewUpload, Piece, PieceContent, Upload, UploadLimits, UploadStep,
};
use crate::entry::wire::{Reader, Reason, WriteExt, option_len, options_len};

const BEGIN: u8 = 1;
const APPEND: u8 = 2;
const DROP: u8 = 3;

const EMBEDDED: u8 = 0;
const OBJECT: u8 = 1;

const LIMITS_LEN: usize = 28;
/// Bytes of an attachment with empty texts.
const ATTACHMENT_MIN: usize = 43;

impl Upload {
    pub(crate) fn encoded_len(&self) -> usize {
        let step = match &self.step {
            UploadStep::Begin(new) => new.encoded_len(),
            UploadStep::Append(piece) => piece.encoded_len(),
            UploadStep::Drop => 0,
        };
        option_len(self.life, LifeId::LEN) + 1 + self.from.as_str().len() + 1 + size_of::<FileId>() + 1 + step
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        out.put_option(self.life, WriteExt::put_life);
        out.put_name(self.from.as_str());
        out.put_flag(self.is_exempt);
        out.put_slice(&self.id.0);
        match &self.step {
            UploadStep::Begin(new) => {
                out.put_u8(BEGIN);
                new.put(out);
            }
            UploadStep::Append(piece) => {
                out.put_u8(APPEND);
                piece.put(out);
            }
            UploadStep::Drop => out.put_u8(DROP),
        }
    }

    /// Embedded bytes are a slice of `whole`, the bytes that `entry` reads.
    pub(crate) fn read(entry: &mut Reader<'_>, whole: &Bytes) -> Result<Self, Reason> {
        Ok(Self {
            room: entry.room()?,
            life: entry.option(Reader::life)?,
            from: entry.user()?,
            is_exempt: entry.flag()?,
            id: entry.file_id()?,
            step: match entry.u8()? {
                BEGIN => UploadStep::Begin(NewUpload::read(entry)?),
                APPEND => UploadStep::Append(Piece::read(entry, whole)?),
                DROP => UploadStep::Drop,
                _ => return Err("unknown step of an upload"),
            },
        })
    }
}

impl NewUpload {
    fn encoded_len(&self) -> usize {
        let folder = 1 + self.folder.as_ref().map_or(0, |folder| 8 + folder.len());
        let create = 1 + self.create.as_ref().map_or(0, options_len);
        let app = 1 + self.app.as_ref().map_or(0, |app| 1 + app.as_str().len());
        8 + size_of::<FileKey>() + folder + LIMITS_LEN + create + 1 + app
    }

    fn put(&self, out: &mut Vec<u8>) {
        out.put_u64(self.size);
        out.put_slice(&self.key.0);
        put_folder(out, self.folder.as_deref());
        out.put_u64(self.limits.file_bytes);
        out.put_u32(self.limits.uploads_per_user);
        out.put_u64(self.limits.embedded_bytes_per_user);
        out.put_u64(self.limits.embedded_bytes_per_shard);
        out.put_option(self.create.as_ref(), WriteExt::put_options);
        out.put_flag(self.placed);
        out.put_option(self.app.as_ref(), |out, app| out.put_name(app.as_str()));
    }

    fn read(entry: &mut Reader<'_>) -> Result<Self, Reason> {
        Ok(Self {
            size: entry.u64()?,
            key: FileKey(entry.array()?),
            folder: entry.option(Reader::string)?,
            limits: UploadLimits {
                file_bytes: entry.u64()?,
                uploads_per_user: entry.u32()?,
                embedded_bytes_per_user: entry.u64()?,
                embedded_bytes_per_shard: entry.u64()?,
            },
            create: entry.option(Reader::options)?,
            placed: entry.flag()?,
            app: entry.option(Reader::app)?,
        })
    }
}

impl Piece {
    pub(crate) fn encoded_len(&self) -> usize {
        let content = match &self.content {
            PieceContent::Embedded(bytes) => 8 + bytes.len(),
            PieceContent::Object { name, .. } => 4 + 8 + name.len(),
        };
        8 + 1 + content
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        out.put_u64(self.position);
        match &self.content {
            PieceContent::Embedded(bytes) => {
                out.put_u8(EMBEDDED);
                out.put_long_bytes(bytes);
            }
            PieceContent::Object { name, size } => {
                out.put_u8(OBJECT);
                out.put_u32(*size);
                out.put_long_bytes(name.as_bytes());
            }
        }
    }

    /// Embedded bytes are a slice of `whole`, the bytes that `parts` reads.
    pub(crate) fn read(parts: &mut Reader<'_>, whole: &Bytes) -> Result<Self, Reason> {
        let position = parts.u64()?;
        let content = match parts.u8()? {
            EMBEDDED => PieceContent::Embedded(parts.text(whole)?),
            OBJECT => PieceContent::Object { size: parts.u32()?, name: parts.string()? },
            _ => return Err("unknown kind of piece"),
        };
        Ok(Self { position, content })
    }
}

pub(crate) fn put_folder(out: &mut Vec<u8>, folder: Option<&str>) {
    out.put_option(folder, |out, folder| out.put_long_bytes(folder.as_bytes()));
}

pub(crate) fn put_attachments(out: &mut Vec<u8>, files: &[Attachment]) {
    out.put_list(files, |out, file| {
        out.put_slice(&file.id.0);
        out.put_long_bytes(file.name.as_bytes());
        out.put_long_bytes(file.media_type.as_bytes());
        out.put_u64(file.size);
        out.put_option(file.width, BufMut::put_u32);
        out.put_option(file.height, BufMut::put_u32);
        out.put_option(file.thumbnail, |out, id| out.put_slice(&id.0));
    });
}

pub(crate) fn read_attachments(parts: &mut Reader<'_>) -> Result<Vec<Attachment>, Reason> {
    let files = parts.list(ATTACHMENT_MIN, |parts| {
        let file = Attachment {
            id: parts.file_id()?,
            name: parts.string()?,
            media_type: parts.string()?,
            size: parts.u64()?,
            width: parts.option(Reader::u32)?,
            height: parts.option(Reader::u32)?,
            thumbnail: parts.option(Reader::file_id)?,
        };
        file.check().map(|()| file)
    })?;
    if (1..=FILES_MAX).contains(&files.len()) { Ok(files) } else { Err("files: expected 1 to 10") }
}
