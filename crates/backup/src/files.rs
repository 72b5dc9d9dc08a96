//! Checks the objects of the files that a backup names in S3. Embedded files are rows like any others.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use roomkeeper_meta::{file_place, read_records};
use roomkeeper_objects::{FileStore, Inventory};
use roomkeeper_room::row::{FileRow, FileState, RoomRow};
use roomkeeper_room::{PieceContent, Rows, RowsError, Table, keys, read};
use roomkeeper_types::{FileId, LifeId, Offset, RoomName};

use crate::error::Error;
use crate::room::Shard;
use crate::store::{Manifest, Repository};

/// Files in one read of the backup.
const PAGE_FILES: usize = 1_000;
const CHECKS_AT_ONCE: usize = 16;
/// From this many files on, their shard's objects are listed instead of asked for one by one.
const LISTED_FILES_MIN: usize = 100;

/// The attached files that a backup names in S3.
#[derive(Debug, Default)]
pub struct CheckedFiles {
    /// How many there are.
    pub count: u64,
    /// The files with an object that is missing or has another size. Empty if no store was given.
    pub lost: Vec<FileId>,
    /// What is wrong with the first of those.
    pub first_loss: Option<String>,
}

struct StoredFile {
    life: LifeId,
    id: FileId,
    /// Its message's.
    offset: Offset,
    row: FileRow,
}

struct Loss {
    id: FileId,
    reason: String,
}

#[derive(Default)]
struct Page {
    files: Vec<StoredFile>,
    /// The first key of the next page.
    next: Option<Vec<u8>>,
}

impl Repository {
    /// The place of files that a backup has recorded. Backups before format 6 have none.
    ///
    /// # Errors
    /// The storage failed, or the backup is damaged.
    pub async fn file_place(&self, manifest: &Manifest) -> Result<Option<String>, Error> {
        self.rows_of(&manifest.meta).await?.read(|rows| file_place::read(&read_records(rows)?)).await
    }

    /// Counts a backup's files in S3, and asks `store` for the size of each of their objects.
    ///
    /// # Errors
    /// A storage failed, or the backup is damaged.
    pub async fn check_files(
        &self,
        manifest: &Manifest,
        store: Option<&FileStore>,
    ) -> Result<CheckedFiles, Error> {
        let mut checked = CheckedFiles::default();
        for part in &manifest.shards {
            checked.add(&self.rows_of(part).await?, Table::File.range(), store).await?;
        }
        Ok(checked)
    }

    /// Like `check_files`, for one room. A room that the backup lacks has no files.
    ///
    /// # Errors
    /// As [`Repository::check_files`].
    pub async fn check_files_of(
        &self,
        manifest: &Manifest,
        room: &RoomName,
        store: Option<&FileStore>,
    ) -> Result<CheckedFiles, Error> {
        let shard = self.shard_of(manifest, room).await?;
        let name = room.clone();
        let mut checked = CheckedFiles::default();
        if let Some(room) = shard.read(move |rows| read::room(rows, &name)).await? {
            checked.add(&shard, Table::File.of_life(room.life), store).await?;
        }
        Ok(checked)
    }
}

impl CheckedFiles {
    async fn add(
        &mut self,
        shard: &Arc<Shard>,
        range: Range<Vec<u8>>,
        store: Option<&FileStore>,
    ) -> Result<(), Error> {
        let mut inventory = Inventory::default();
        let mut next = Some(range.start);
        while let Some(from) = next {
            let to = range.end.clone();
            let page = shard.read(move |rows| read_page(rows, &from, &to)).await?;
            next = page.next;
            self.count += page.files.len() as u64;
            let Some(store) = store else { continue };
            if page.files.len() >= LISTED_FILES_MIN {
                for file in &page.files {
                    if let Some((prefix, _)) = file.row.folder.as_deref().unwrap_or_default().rsplit_once('/')
                    {
                        inventory.add(store, prefix).await?;
                    }
                }
            }
            let checks: Vec<_> =
                page.files.into_iter().map(|file| find_loss(shard, store, &inventory, file)).collect();
            let losses: Vec<Option<Loss>> =
                stream::iter(checks).buffered(CHECKS_AT_ONCE).try_collect().await?;
            for Loss { id, reason } in losses.into_iter().flatten() {
                self.lost.push(id);
                self.first_loss.get_or_insert(reason);
            }
        }
        Ok(())
    }
}

fn read_page(rows: &impl Rows, from: &[u8], to: &[u8]) -> Result<Page, RowsError> {
    let mut page = Page::default();
    let mut failure = None;
    rows.scan(from, to, &mut |key, value| {
        if page.files.len() == PAGE_FILES {
            page.next = Some(key.to_vec());
            return ControlFlow::Break(());
        }
        match attached_in_s3(key, value) {
            Ok(file) => page.files.extend(file),
            Err(error) => failure = Some(error),
        }
        if failure.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    failure.map_or(Ok(page), Err)
}

fn attached_in_s3(key: &[u8], value: &[u8]) -> Result<Option<StoredFile>, RowsError> {
    let row = FileRow::decode(key, value)?;
    let life = key.get(1..).and_then(|rest| rest.first_chunk()).copied().map(LifeId::from_bytes);
    let id = key.last_chunk().copied().map(FileId);
    let (life, id) = life.zip(id).ok_or_else(|| RowsError::corrupt(key, "invalid life or file id"))?;
    let FileState::Attached(offset) = row.state else { return Ok(None) };
    Ok(row.folder.is_some().then_some(StoredFile { life, id, offset, row }))
}

async fn find_loss(
    shard: &Arc<Shard>,
    store: &FileStore,
    inventory: &Inventory,
    file: StoredFile,
) -> Result<Option<Loss>, Error> {
    let StoredFile { life, id, offset, row } = file;
    // The rows of a file may outlast its message for a while.
    let room = shard.read(move |rows| read_room(rows, life)).await?;
    let Some(room) = room.filter(|room| room.first <= offset) else { return Ok(None) };
    let pieces = shard.read(move |rows| read::pieces(rows, life, &row, 0, usize::MAX)).await?;
    for piece in pieces {
        let PieceContent::Object { name, size } = piece.content else { continue };
        if inventory.has(&name, size.into()) {
            continue;
        }
        let reason = match store.size(&name).await {
            Ok(found) if found == u64::from(size) => continue,
            Ok(found) => format!("{name} holds {found} bytes instead of {size}"),
            Err(error) if error.is_lost() => error.to_string(),
            Err(error) => return Err(error.into()),
        };
        let reason = format!("{reason} (room {}, offset {})", room.name, offset.get());
        return Ok(Some(Loss { id, reason }));
    }
    Ok(None)
}

fn read_room(rows: &impl Rows, life: LifeId) -> Result<Option<RoomRow>, RowsError> {
    let key = keys::room(life);
    rows.get(&key)?.map(|value| RoomRow::decode(&key, &value)).transpose()
}
