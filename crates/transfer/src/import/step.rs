//! The owner's part of an import.

use bytes::Bytes;
use roomkeeper_export::removals::{Answer, Query};
use roomkeeper_owner::{LocalRoom, unexpected};
use roomkeeper_protocol::Error;
use roomkeeper_room::row::RoomRow;
use roomkeeper_room::transfer::{Record, Step};
use roomkeeper_room::{
    Command, Import, Outcome, Piece, PieceContent, Refusal, Rows, RowsError, UploadError, count_staged, keys,
    read,
};
use roomkeeper_types::{LifeId, RoomName};
use serde::{Deserialize, Serialize};

/// The outcome of a step of an import. Nodes send it to each other.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StepOutcome {
    /// The step is done, in the room of this life.
    Staged(LifeId),
    /// A record is invalid. A staged room is gone, and a live one keeps the records before it.
    Discarded {
        /// The record's place in the step, from 0.
        index: usize,
        /// What is wrong with it.
        reason: String,
    },
}

/// Tells an import what the room has removed, including everything acked before the call.
///
/// # Errors
/// `unavailable`, …
pub async fn answer_import(room: &LocalRoom, query: Query) -> Result<Answer, Error> {
    let view = room.current_view().await?;
    let name = room.name.clone();
    room.wait_for_rows(move || query.answer(&view, &name)).await
}

/// Proposes an encoded [`Step`].
///
/// # Errors
/// `already_exists`; `bad_request`: the step is invalid; `unavailable`, …
pub async fn import_step(room: &LocalRoom, step: Bytes) -> Result<StepOutcome, Error> {
    admit_imported_files(room, &step).await?;
    match room
        .submit(Command::Import(Import { room: room.name.clone(), placed: room.is_placed(), step }))
        .await?
    {
        Outcome::Staged { life } => Ok(StepOutcome::Staged(life)),
        Outcome::Discarded { index, reason } => Ok(StepOutcome::Discarded { index, reason }),
        other => Err(unexpected(&other)),
    }
}

/// Refuses embedded files that do not fit into the shard or onto the disk. Applying an import checks no limit.
async fn admit_imported_files(room: &LocalRoom, step: &Bytes) -> Result<(), Error> {
    // Applying refuses a step that cannot be decoded.
    let (staged, records) = match Step::decode(step) {
        Ok(Step::Add { life, before, records }) => (Some((life, before)), records),
        Ok(Step::Append { records, .. }) => (None, records),
        Ok(_) | Err(_) => return Ok(()),
    };
    let bytes = new_embedded_bytes(&records);
    if bytes == 0 && !records.iter().any(is_embedded_piece) {
        return Ok(());
    }
    let view = room.current_view().await?;
    // A repeated step stores nothing, and its files are counted already.
    if let Some((life, before)) = staged
        && room.read(&view, move |view| count_staged(view, life)).await? > before
    {
        return Ok(());
    }
    room.check_disk()?;
    let name = room.name.clone();
    let used = room
        .read(&view, move |view| match staged {
            Some(_) => embedded_bytes_besides(view, &name),
            None => read::embedded_bytes(view),
        })
        .await?;
    let max = room.rooms.config().files.shard_max_bytes;
    if bytes > 0 && used.saturating_add(bytes) > max {
        return Err(room.refused(&Refusal::Upload(UploadError::ShardFull { max })));
    }
    Ok(())
}

fn is_embedded_piece(record: &Record) -> bool {
    matches!(record, Record::Piece(_, Piece { content: PieceContent::Embedded(_), .. }))
}

/// The sizes of the embedded files that begin in a step.
fn new_embedded_bytes(records: &[Record]) -> u64 {
    let sizes = records.iter().filter_map(|record| match record {
        Record::File(file) if file.folder.is_none() => Some(file.size),
        _ => None,
    });
    sizes.fold(0, u64::saturating_add)
}

/// The shard's embedded bytes without those of the room `name`, which an import of that name deletes if it succeeds.
fn embedded_bytes_besides(rows: &impl Rows, name: &RoomName) -> Result<u64, RowsError> {
    let all = read::embedded_bytes(rows)?;
    let Some(room) = read::room(rows, name)? else { return Ok(all) };
    let key = keys::room(room.life);
    let row = rows.get(&key)?.map(|value| RoomRow::decode(&key, &value)).transpose()?;
    Ok(all.saturating_sub(row.and_then(|row| row.files).map_or(0, |files| files.embedded_bytes)))
}
