//! Snapshots in pieces: sent one at a time on the bulk lane, put together in files, installed at the last one.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use roomkeeper_storage::SnapshotFiles;
use tokio::fs::File;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::{Link, PeerError};
use crate::GroupId;
use crate::raft_types::{SnapshotMeta, Types, Vote};
use crate::registry::Local;
use crate::snapshot::{SnapshotData, TempFiles, transfer_dir};
use crate::wire::{self, Body, pb};

/// Data of one piece.
const PIECE: usize = 1 << 20;
/// A piece is written to a file: that takes milliseconds, or the disk is in trouble.
const PIECE_TIMEOUT: Duration = Duration::from_secs(10);
/// The last piece is answered when the snapshot is installed.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(60);
/// A transfer without a piece for this long was abandoned by its sender.
const IDLE_MAX: Duration = Duration::from_secs(120);

/// Sends a snapshot's files; returns the receiver's vote.
pub(crate) async fn send(
    link: &Arc<Link>,
    group: GroupId,
    to: u64,
    vote: &Vote,
    meta: &SnapshotMeta,
    files: &SnapshotFiles,
) -> Result<Vote, PeerError> {
    let broken = |error: io::Error| PeerError::Refused("the local disk".to_owned(), error.to_string());
    let transfer = link.next_call();
    let mut first = pb::Snapshot { transfer, ..Default::default() };
    wire::snapshot_head(&mut first, vote, meta).map_err(broken)?;
    ask(link, group, to, first, PIECE_TIMEOUT).await?;
    for (number, path) in (0..).zip(&files.files) {
        let mut file = File::open(path).await.map_err(broken)?;
        loop {
            let mut data = Vec::with_capacity(PIECE);
            (&mut file).take(PIECE as u64).read_to_end(&mut data).await.map_err(broken)?;
            if data.is_empty() {
                break;
            }
            let piece = pb::Snapshot { transfer, file: number, data: data.into(), ..Default::default() };
            ask(link, group, to, piece, PIECE_TIMEOUT).await?;
        }
    }
    let last = pb::Snapshot { transfer, last_piece: true, ..Default::default() };
    let vote = ask(link, group, to, last, INSTALL_TIMEOUT).await?.vote;
    wire::vote_in(vote).map_err(|error| PeerError::Refused("the receiver".to_owned(), error.to_string()))
}

async fn ask(
    link: &Arc<Link>,
    group: GroupId,
    to: u64,
    piece: pb::Snapshot,
    timeout: Duration,
) -> Result<pb::Snapshotted, PeerError> {
    match link.ask(group, to, Body::Snapshot(piece), timeout).await? {
        Body::Snapshotted(answer) => Ok(answer),
        _ => Err(PeerError::Refused("the receiver".to_owned(), "not an answer to a snapshot".to_owned())),
    }
}

/// Snapshots that arrive on one pipe. An unfinished one is deleted with the pipe, or when it is abandoned.
pub(super) struct Incoming {
    scratch: Arc<Path>,
    transfers: Arc<Transfers>,
}

type Transfers = Mutex<HashMap<u64, Transfer>>;

struct Transfer {
    vote: Vote,
    meta: SnapshotMeta,
    /// Owns the folder: dropped unfinished, it takes the files along.
    files: TempFiles,
    dir: PathBuf,
    open: Option<(u32, File)>,
    paths: Vec<PathBuf>,
    last_piece_at: Instant,
}

impl Incoming {
    pub(super) fn new(scratch: Arc<Path>) -> Self {
        Self { scratch, transfers: Arc::default() }
    }

    /// Takes a piece. At the last one: the vote with which Raft answered the whole snapshot.
    pub(super) async fn take(&self, local: &Local, piece: pb::Snapshot) -> io::Result<Option<Vote>> {
        // One transfer at a time per pipe moves: the bulk lane has one snapshot per group at most, and the
        // sender waits for each answer.
        let mut transfers = self.transfers.lock().await;
        if piece.vote.is_some() {
            let (vote, meta) = wire::snapshot_head_in(&piece)?;
            let dir = transfer_dir(&self.scratch);
            tokio::fs::create_dir_all(&dir).await?;
            let files = TempFiles::new(dir.clone(), SnapshotFiles { files: Vec::new() });
            let last_piece_at = Instant::now();
            let transfer = Transfer { vote, meta, files, dir, open: None, paths: Vec::new(), last_piece_at };
            transfers.insert(piece.transfer, transfer);
            tokio::spawn(delete_when_abandoned(Arc::downgrade(&self.transfers), piece.transfer));
            return Ok(None);
        }
        if piece.last_piece {
            let transfer = transfers.remove(&piece.transfer).ok_or_else(unknown)?;
            drop(transfers);
            return transfer.install(local).await.map(Some);
        }
        let transfer = transfers.get_mut(&piece.transfer).ok_or_else(unknown)?;
        let written = transfer.write(piece.file, piece.data).await;
        transfer.last_piece_at = Instant::now();
        if written.is_err() {
            // Its sender starts over. What is there takes up room, which may be what is missing.
            transfers.remove(&piece.transfer);
        }
        written.map(|()| None)
    }
}

/// A leader that steps down stops sending but keeps its pipe. The files may hold content that is redacted later.
async fn delete_when_abandoned(transfers: Weak<Transfers>, id: u64) {
    loop {
        tokio::time::sleep(IDLE_MAX).await;
        let Some(transfers) = transfers.upgrade() else { return };
        let mut transfers = transfers.lock().await;
        if transfers.get(&id).is_none_or(|transfer| transfer.last_piece_at.elapsed() >= IDLE_MAX) {
            transfers.remove(&id);
            return;
        }
    }
}

fn unknown() -> io::Error {
    io::Error::other("a snapshot chunk arrived without its header")
}

impl Transfer {
    async fn write(&mut self, number: u32, data: Bytes) -> io::Result<()> {
        if self.open.as_ref().is_none_or(|(open, _)| *open != number) {
            self.close().await?;
            let path = self.dir.join(format!("{number:06}.sst"));
            self.open = Some((number, File::create_new(&path).await?));
            self.paths.push(path);
        }
        match &mut self.open {
            Some((_, file)) => file.write_all(&data).await,
            None => Ok(()),
        }
    }

    async fn close(&mut self) -> io::Result<()> {
        if let Some((_, mut file)) = self.open.take() {
            file.flush().await?;
            file.sync_all().await?;
        }
        Ok(())
    }

    async fn install(mut self, local: &Local) -> io::Result<Vote> {
        self.close().await?;
        self.files.set_files(std::mem::take(&mut self.paths));
        let snapshot = openraft::alias::SnapshotOf::<Types, _> {
            meta: self.meta,
            snapshot: SnapshotData::Received(self.files),
        };
        let answer = local.raft.install_full_snapshot(self.vote, snapshot).await;
        Ok(answer.map_err(io::Error::other)?.vote)
    }
}
