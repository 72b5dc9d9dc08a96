//! Gives each file of an import a new key, and copies its bytes to the place of new files. So no two rooms share a folder.

use bytes::BytesMut;
use roomkeeper_host::errors;
use roomkeeper_owner::{FilePlace, Rooms};
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_room::transfer::{FileRecord, Record};
use roomkeeper_room::{APPEND_BYTES_MAX, FileKey, OBJECT_BYTES_MAX, PIECE_BYTES, Piece, PieceContent};
use roomkeeper_types::{FileId, ShardId};

use super::removals::Numbered;

/// Converts the records of one import, in their order. It buffers the bytes of one object and one line at most.
pub(crate) struct FileCopier<'a> {
    rooms: &'a Rooms,
    /// The shard of the staged room.
    shard: ShardId,
    /// The latest file.
    current: Option<Current>,
}

struct Current {
    id: FileId,
    size: u64,
    key: FileKey,
    /// `None`: its bytes are embedded.
    folder: Option<String>,
    /// Its bytes that have left the buffer.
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
            PieceContent::Embedded(bytes) if !(1..=APPEND_BYTES_MAX).contains(&bytes.len()) => {
                Err("a piece has 1 byte to 1 MiB".to_owned())
            }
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

    /// Whether the buffer has `piece_bytes`, or the end of the file.
    fn has_piece(&self, piece_bytes: usize) -> bool {
        self.buffer.len() >= piece_bytes || (!self.buffer.is_empty() && self.received() == self.size)
    }

    /// Only whole pieces, because applying rewrites a short one with each addition.
    fn take_embedded(&mut self) -> Option<Record> {
        if self.folder.is_some() || !self.has_piece(PIECE_BYTES) {
            return None;
        }
        let size = self.buffer.len().min(PIECE_BYTES);
        let content = PieceContent::Embedded(self.buffer.split_to(size).freeze());
        let piece = Piece { position: self.stored, content };
        self.stored += size as u64;
        Some(Record::Piece(self.id, piece))
    }
}

impl<'a> FileCopier<'a> {
    pub(crate) fn new(rooms: &'a Rooms, shard: ShardId) -> Self {
        Self { rooms, shard, current: None }
    }

    /// Returns the record to stage, or `None` for a piece, which it buffers. Applying refuses a file that stays incomplete.
    pub(crate) fn convert(&mut self, (line, record): Numbered) -> Result<Option<Numbered>, Error> {
        let invalid = |reason: &str| Error::bad_request(format!("line {line}: {reason}"));
        let record = match record {
            Record::File(_) if self.rooms.lacks_file_store() => return Err(errors::no_file_store()),
            Record::File(FileRecord { id, offset, size, .. }) => {
                let FilePlace { key, folder } = self.rooms.new_file_place(self.shard);
                self.current = Some(Current {
                    id,
                    size,
                    key,
                    folder: folder.clone(),
                    stored: 0,
                    buffer: BytesMut::new(),
                });
                Record::File(FileRecord { id, offset, size, key, folder })
            }
            Record::Piece(id, piece) => match &mut self.current {
                Some(file) if file.id == id => {
                    return file.append(&piece).map(|()| None).map_err(|reason| invalid(&reason));
                }
                Some(_) | None => return Err(invalid("a piece must follow its file")),
            },
            other => other,
        };
        Ok(Some((line, record)))
    }

    /// The next embedded piece, if the buffer fills one or has the end of its file.
    pub(crate) fn take_embedded(&mut self) -> Option<Record> {
        self.current.as_mut()?.take_embedded()
    }

    /// Whether the buffer fills an object, or has the end of a file that goes to S3.
    pub(crate) fn has_object(&self) -> bool {
        self.current
            .as_ref()
            .is_some_and(|file| file.folder.is_some() && file.has_piece(OBJECT_BYTES_MAX as usize))
    }

    /// Stores that object, and returns the record that names it. Stage its file first: a sweep removes the folders that no row names.
    pub(crate) async fn store_object(&mut self) -> Result<Record, Error> {
        let folder = self.current.as_ref().and_then(|file| file.folder.clone());
        let (Some(file), Some(folder), Some(store)) = (&mut self.current, folder, self.rooms.file_store())
        else {
            return Err(Error::new(ErrorCode::Internal, "the import has no object to store"));
        };
        let size = file.buffer.len().min(OBJECT_BYTES_MAX as usize);
        let bytes = file.buffer.split_to(size).freeze();
        let position = file.stored;
        let name = store.put(&folder, &file.key.0, position, bytes).await.map_err(|error| {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_embedded_pieces_are_staged_as_whole_ones() {
        let bytes: Vec<u8> = (0..2 * PIECE_BYTES + 5).map(|place| (place % 251) as u8).collect();
        let id = FileId([1; 16]);
        let size = bytes.len() as u64;
        let pieces = |length: usize| -> Vec<Piece> {
            let chunks = (0_u64..).step_by(length).zip(bytes.chunks(length));
            chunks
                .map(|(position, chunk)| Piece {
                    position,
                    content: PieceContent::Embedded(chunk.to_vec().into()),
                })
                .collect()
        };
        let whole: Vec<Record> =
            pieces(PIECE_BYTES).into_iter().map(|piece| Record::Piece(id, piece)).collect();
        for length in [7, PIECE_BYTES + 1, bytes.len()] {
            let mut file =
                Current { id, size, key: FileKey([7; 32]), folder: None, stored: 0, buffer: BytesMut::new() };
            let mut staged = Vec::new();
            for piece in pieces(length) {
                file.append(&piece).unwrap();
                staged.extend(std::iter::from_fn(|| file.take_embedded()));
            }
            assert!(staged == whole, "pieces of {length} bytes");
        }
    }
}
