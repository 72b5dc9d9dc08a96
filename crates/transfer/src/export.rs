//! Exports a room at its owner.

use bytes::Bytes;
use futures::{Stream, TryStreamExt, future, stream};
use roomkeeper_export::removals::AsOf;
use roomkeeper_export::{Segment, Spool, Writer};
use roomkeeper_host::{View, errors};
use roomkeeper_owner::LocalRoom;
use roomkeeper_protocol::Error;
use roomkeeper_room::transfer::Records;
use roomkeeper_room::{RowsError, trash};
use roomkeeper_types::LifeId;
use tokio::task::spawn_blocking;

use crate::export_files::read_for_export;

/// Bytes of rows that an export reads at a time.
const PAGE_BYTES: usize = 256 << 10;
/// Bytes that an export reads ahead while it fetches files from S3.
const SPOOL_BYTES: usize = 64 << 20;

/// The room's export, as of one moment that includes everything acked before the call. The stream fails if the room moves
/// before its rows are read, or a file cannot be read from S3.
///
/// # Errors
/// `not_found`, `recreated`; `unavailable`, …
pub async fn export(
    room: &LocalRoom,
    life: Option<LifeId>,
) -> Result<impl Stream<Item = Result<Bytes, Error>> + Send + use<>, Error> {
    let time = room.rooms.host().clock().now();
    let (view, name) = (room.current_view().await?, room.name.clone());
    room.find_in(&view, life).await?;
    let writer = room.read(&view, move |view| Writer::open(view, &name)).await?;
    let mut writer = writer.ok_or_else(|| errors::not_found(&room.name))?;
    // Only then, so that other rooms give the same export until they change.
    if writer.needs_date() {
        writer.set_as_of(AsOf::new(time));
    }
    Ok(pages_of(room, writer, view))
}

/// The export of a room in the trash of this shard, whatever its name was.
pub(crate) async fn export_trashed(
    room: &LocalRoom,
    life: LifeId,
) -> Result<impl Stream<Item = Result<Bytes, Error>> + Send + use<>, Error> {
    let time = room.rooms.host().clock().now();
    let view = room.current_view().await?;
    let open = move |view: &View| {
        let trashed = trash::find(view, life)?;
        trashed.map(|trashed| Writer::of(view, Records::of(life, trashed.row))).transpose()
    };
    let mut writer = room.read(&view, open).await?.ok_or_else(|| errors::not_found(&room.name))?;
    // The erasures that have finished by now have reached it.
    writer.set_as_of(AsOf::new(time));
    Ok(pages_of(room, writer, view))
}

fn pages_of(
    room: &LocalRoom,
    writer: Writer,
    view: View,
) -> impl Stream<Item = Result<Bytes, Error>> + Send + use<> {
    let room = room.clone();
    let pages = stream::try_unfold(Spool::new(writer, view, SPOOL_BYTES), move |mut spool| {
        let room = room.clone();
        async move {
            while spool.needs_read() {
                spool = room.wait_for_rows(move || spool.read(PAGE_BYTES).map(|()| spool)).await?;
            }
            let Some(segment) = spool.pop() else { return Ok(None) };
            lines_of(&room, segment).await.map(|lines| Some((lines, spool)))
        }
    });
    pages.try_filter(|page| future::ready(!page.is_empty()))
}

async fn lines_of(room: &LocalRoom, segment: Segment) -> Result<Bytes, Error> {
    match segment {
        Segment::Lines(lines) => Ok(lines),
        Segment::Object(piece) => {
            let bytes = read_for_export(&room.rooms, &piece).await?;
            // Encoding reads no rows, so it needs neither a reader's turn nor the deadline for a disk that hangs.
            let encoded = spawn_blocking(move || piece.lines(&bytes)).await;
            let lines = encoded.unwrap_or_else(|stopped| Err(RowsError::Io(stopped.into())));
            lines.map_err(|error| errors::unreadable(&error))
        }
    }
}
