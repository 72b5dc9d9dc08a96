//! Gives each file of an import a new key, and copies its bytes to the place of new files. So no two rooms share a folder.

use bytes::BytesMut;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_room::transfer::{FileRecord, Record};
use roomkeeper_room::{FileKey, OBJECT_BYTES_MAX, Piece, PieceContent};
use roomkeeper_types::{FileId, ShardId};

use crate::files::FilePlace;
use crate::import_removals::Numbered;
use crate::rooms::Rooms;

/// Converts the records of one import, in their order. It buffers the bytes of one object and one line at most.
pub(crate) struct FileCopier<'a> {
    rooms: &'a Rooms,
    /// The shard of the staged room.
    shard: ShardId,
    /// The latest file, if it goes to S3.
    current: Option<Current>,
}

struct Current {
    id: FileId,
    size: u64,
    key: FileKey,
    folder: String,
    /// Its bytes that are in objects.
    stored: u64,
    /// The bytes after those.
    buffer: BytesMut,
}

impl Current {
    fn received(&self) -> u64 {
        self.stored + self.buffer.len() as u64
    }

    fn append(&mut self, piece: &Piece) -> Result<(), String> {
        match &piece.content {
            PieceContent::Embedded(_) if piece.position != self.received() => {
                Err(format!("position: expected {}", self.received()))
            }
            PieceContent::Embedded(_) if piece.size() > self.size - self.received() => {
                Err(format!("the piece ends behind the file's {} bytes", self.size))
            }
            PieceContent::Embedded(bytes) => {
                self.buffer.extend_from_slice(bytes);
                Ok(())
            }
            PieceContent::Object { .. } => Err("a piece must have its bytes".to_owned()),
        }
    }
}

impl<'a> FileCopier<'a> {
    pub(crate) fn new(rooms: &'a Rooms, shard: ShardId) -> Self {
        Self { rooms, shard, current: None }
    }

    /// Returns the record to stage, or `None` for a piece that waits for its object. Applying refuses a file that stays incomplete.
    pub(crate) fn convert(&mut self, (line, record): Numbered) -> Result<Option<Numbered>, Error> {
        let invalid = |reason: &str| Error::bad_request(format!("line {line}: {reason}"));
        let record = match record {
            Record::Message(item) if item.payload.has_files() && !self.rooms.host.has_format_5() => {
                return Err(invalid(
                    "files need format 5: an operator has to run `roomkeeper upgrade finish`",
                ));
            }
            Record::File(FileRecord { id, offset, size, .. }) => {
                let FilePlace { key, folder } = self.rooms.new_file_place(self.shard);
                let begin = |folder| Current { id, size, key, folder, stored: 0, buffer: BytesMut::new() };
                self.current = folder.clone().map(begin);
                Record::File(FileRecord { id, offset, size, key, folder })
            }
            Record::Piece(id, piece) => match &mut self.current {
                Some(file) if file.id == id => {
                    return file.append(&piece).map(|()| None).map_err(|reason| invalid(&reason));
                }
                Some(_) => return Err(invalid("a piece must follow its file")),
                None => Record::Piece(id, piece),
            },
            other => other,
        };
        Ok(Some((line, record)))
    }

    /// Whether the buffer fills an object, or has the end of its file.
    pub(crate) fn has_object(&self) -> bool {
        self.current.as_ref().is_some_and(|file| {
            let is_full = file.buffer.len() >= OBJECT_BYTES_MAX as usize;
            is_full || (!file.buffer.is_empty() && file.received() == file.size)
        })
    }

    /// Stores that object, and returns the record that names it. Stage its file first: a sweep removes the folders that no row names.
    pub(crate) async fn store_object(&mut self) -> Result<Record, Error> {
        let (Some(file), Some(store)) = (&mut self.current, self.rooms.file_store()) else {
            return Err(Error::new(ErrorCode::Internal, "the import has no object to store"));
        };
        let size = file.buffer.len().min(OBJECT_BYTES_MAX as usize);
        let bytes = file.buffer.split_to(size).freeze();
        let position = file.stored;
        let name = store.put(&file.folder, &file.key.0, position, bytes).await.map_err(|error| {
            let text = format!("nothing was imported, because file {} cannot be stored: {error}", file.id);
            Error::new(ErrorCode::Unavailable, text)
        })?;
        file.stored += size as u64;
        Ok(Record::Piece(
            file.id,
            Piece { position, content: PieceContent::Object { name, size: size as u32 } },
        ))
    }
}
