//! Checks and stores the pieces of uploads and of imported files.

use bytes::Bytes;

use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::Run;
use crate::apply::{Refusal, Stop};
use crate::entry::command::file::{
    APPEND_BYTES_MAX, OBJECT_BYTES_MAX, PIECE_BYTES, PIECES_MAX, Piece, PieceContent, UploadError,
};
use crate::row::{FileRow, decode_piece, encode_piece};
use crate::tables::keys;
use crate::{Rows, RowsError};

/// S3's limit for the name of an object.
const NAME_BYTES_MAX: usize = 1_024;
/// The objects that a file may have beyond one for each [`PIECE_BYTES`], for requests that break off. Replicas agree on it: never
/// change it.
const SPARE_OBJECTS: u64 = 64;

/// Every download fetches each object, so a small file may have only a few.
fn objects_max(size: u64) -> u64 {
    (size / PIECE_BYTES as u64 + SPARE_OBJECTS).min(PIECES_MAX.into())
}

/// Checks that a file has at most `max` bytes, and fits into its pieces.
pub(super) fn check_new_file(size: u64, folder: Option<&str>, max: u64) -> Result<(), Stop> {
    if folder.is_some_and(|folder| !(1..NAME_BYTES_MAX).contains(&folder.len())) {
        return Err(Refusal::Malformed("the name of a file's folder has 1 to 1,023 bytes").into());
    }
    let piece_bytes = if folder.is_some() { u64::from(OBJECT_BYTES_MAX) } else { PIECE_BYTES as u64 };
    let max = max.min(piece_bytes * u64::from(PIECES_MAX));
    if size > max { Err(UploadError::TooLarge { max }.into()) } else { Ok(()) }
}

fn check_piece(file: &FileRow, piece: &Piece) -> Result<(), Stop> {
    let (is_well_formed, is_in_place) = match &piece.content {
        PieceContent::Embedded(bytes) => {
            ((1..=APPEND_BYTES_MAX).contains(&bytes.len()), file.folder.is_none())
        }
        PieceContent::Object { name, size } => {
            let rest = file.folder.as_deref().and_then(|folder| name.strip_prefix(folder));
            let is_well_formed = (1..=OBJECT_BYTES_MAX).contains(size) && name.len() <= NAME_BYTES_MAX;
            (is_well_formed, rest.is_some_and(|rest| rest.starts_with('/')))
        }
    };
    if !is_well_formed {
        Err(Refusal::Malformed("a piece has 1 byte to 1 MiB, or names an object of 1 byte to 4 MiB").into())
    } else if piece.position != file.received {
        Err(UploadError::Gap { received: file.received }.into())
    } else if file.received + piece.size() > file.size {
        Err(UploadError::BeyondEnd { size: file.size }.into())
    } else if !is_in_place {
        Err(UploadError::OtherPlace.into())
    } else if file.folder.is_some() && u64::from(file.pieces) >= objects_max(file.size) {
        Err(UploadError::TooManyPieces.into())
    } else {
        Ok(())
    }
}

impl OpenRoom {
    /// Adds a piece at the end of a file, or changes nothing. The caller stores the file's row.
    pub(super) fn add_piece<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        file: &mut FileRow,
        piece: &Piece,
    ) -> Result<(), Stop> {
        check_piece(file, piece)?;
        let PieceContent::Embedded(bytes) = &piece.content else {
            self.push_piece(run, file, piece);
            return Ok(());
        };
        let bytes = match self.pop_short_piece(run, file)? {
            Some(tail) => Bytes::from([&tail[..], &bytes[..]].concat()),
            None => bytes.clone(),
        };
        for chunk in bytes.chunks(PIECE_BYTES) {
            let content = PieceContent::Embedded(bytes.slice_ref(chunk));
            let piece = Piece { position: file.received, content };
            self.push_piece(run, file, &piece);
        }
        Ok(())
    }

    fn push_piece<R: Rows>(&self, run: &mut Run<'_, R>, file: &mut FileRow, piece: &Piece) {
        run.put(keys::piece(self.life, file.number, file.pieces), encode_piece(piece));
        file.pieces += 1;
        file.received += piece.size();
    }

    /// Takes an embedded file's last piece off its end, unless that piece is full. The caller overwrites its row.
    fn pop_short_piece<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        file: &mut FileRow,
    ) -> Result<Option<Bytes>, RowsError> {
        if file.received.is_multiple_of(PIECE_BYTES as u64) {
            return Ok(None);
        }
        let key = keys::piece(self.life, file.number, file.pieces - 1);
        let Piece { position, content: PieceContent::Embedded(tail) } = decode_piece(&key, run.get(&key)?)?
        else {
            return Err(RowsError::corrupt(&key, "an embedded file has an object"));
        };
        // It is read and written again, however few bytes the sender adds.
        run.meter.count(1, 2 * tail.len())?;
        file.pieces -= 1;
        file.received = position;
        Ok(Some(tail))
    }
}
