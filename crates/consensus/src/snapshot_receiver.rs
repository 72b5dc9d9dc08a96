//! Receives a snapshot: writes its pieces to files, and installs those at the last piece.
//!
//! A download belongs to the replica and outlives its connection. The sender repeats the piece whose answer it has missed.

use std::cmp::Ordering;
use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::Raft;
use openraft::alias::SnapshotOf;
use roomkeeper_types::NodeId;
use tokio::fs::File;
use tokio::io::AsyncWriteExt;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

use crate::LogRoom;
use crate::machine::MachineAdapter;
use crate::raft_types::{SnapshotMeta, Types, Vote};
use crate::snapshot::{SnapshotData, TempFiles};
use crate::wire::{self, pb};

/// A download without a piece for this long was abandoned by its sender.
const IDLE_MAX: Duration = Duration::from_secs(120);

/// Receives the snapshots of one replica. A new one replaces an unfinished one. Cheap to clone.
#[derive(Clone)]
pub(crate) struct SnapshotReceiver {
    scratch: Arc<Path>,
    log_room: watch::Receiver<LogRoom>,
    latest: Arc<Latest>,
}

type Latest = Mutex<Option<(TransferId, State)>>;

#[derive(Clone, Copy, PartialEq, Eq)]
struct TransferId {
    sender: NodeId,
    number: u64,
}

enum State {
    Downloading(Box<Download>),
    /// With Raft's answer.
    Installed(Vote),
}

struct Download {
    vote: Vote,
    meta: SnapshotMeta,
    files: TempFiles,
    open: Option<(u32, File)>,
    received_bytes: u64,
    last_piece_at: Instant,
}

impl SnapshotReceiver {
    pub(crate) fn new(scratch: Arc<Path>, log_room: watch::Receiver<LogRoom>) -> Self {
        Self { scratch, log_room, latest: Arc::default() }
    }

    /// Takes a piece. For the last one, returns the vote with which Raft answered the whole snapshot. An error deletes the files
    /// of the piece's download, because their space may be what is missing.
    pub(crate) async fn receive(
        &self,
        raft: &Raft<Types, MachineAdapter>,
        sender: NodeId,
        piece: pb::Snapshot,
        has_room: bool,
    ) -> io::Result<Option<Vote>> {
        let id = TransferId { sender, number: piece.transfer };
        let mut latest = self.latest.lock().await;
        let known = latest.take_if(|(known, _)| *known == id).map(|(_, state)| state);
        let missing_bytes = piece.total_bytes.saturating_sub(piece.position.unwrap_or_default());
        let fits = has_room && self.log_room.borrow().fits_snapshot(missing_bytes);
        if !fits && !piece.last_piece {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "the disk has no space for a snapshot"));
        }
        let state = match known {
            _ if piece.vote.is_some() => {
                tokio::spawn(delete_when_abandoned(Arc::downgrade(&self.latest), id));
                State::Downloading(Box::new(Download::begin(&self.scratch, &piece).await?))
            }
            None => return Err(io::Error::other("a piece of a snapshot arrived without its header")),
            Some(State::Downloading(download)) if piece.last_piece => {
                State::Installed(download.install(raft).await?)
            }
            Some(State::Downloading(mut download)) => {
                download.write(&piece).await?;
                State::Downloading(download)
            }
            Some(installed @ State::Installed(_)) => installed,
        };
        Ok(match latest.insert((id, state)) {
            (_, State::Downloading(_)) => None,
            (_, State::Installed(vote)) => Some(*vote),
        })
    }
}

/// A leader that steps down or dies just stops sending. The files may hold content that is redacted later.
async fn delete_when_abandoned(latest: Weak<Latest>, id: TransferId) {
    loop {
        tokio::time::sleep(IDLE_MAX).await;
        let Some(latest) = latest.upgrade() else { return };
        let mut latest = latest.lock().await;
        let idle = match &*latest {
            Some((known, State::Downloading(download))) if *known == id => download.last_piece_at.elapsed(),
            _ => return,
        };
        if idle >= IDLE_MAX {
            *latest = None;
            return;
        }
    }
}

impl Download {
    async fn begin(scratch: &Path, head: &pb::Snapshot) -> io::Result<Self> {
        let (vote, meta) = wire::snapshot_head_in(head)?;
        let files = TempFiles::below(scratch);
        tokio::fs::create_dir_all(files.dir()).await?;
        Ok(Self { vote, meta, files, open: None, received_bytes: 0, last_piece_at: Instant::now() })
    }

    async fn write(&mut self, piece: &pb::Snapshot) -> io::Result<()> {
        self.last_piece_at = Instant::now();
        let position =
            piece.position.ok_or_else(|| io::Error::other("a piece of a snapshot has no position"))?;
        match position.cmp(&self.received_bytes) {
            Ordering::Less => return Ok(()),
            Ordering::Equal => {}
            Ordering::Greater => return Err(io::Error::other("a piece of a snapshot is missing")),
        }
        let file = match &mut self.open {
            Some((number, file)) if *number == piece.file => file,
            _ => {
                self.close().await?;
                let file = File::create_new(self.files.add()).await?;
                &mut self.open.insert((piece.file, file)).1
            }
        };
        file.write_all(&piece.data).await?;
        self.received_bytes += piece.data.len() as u64;
        Ok(())
    }

    async fn close(&mut self) -> io::Result<()> {
        if let Some((_, mut file)) = self.open.take() {
            file.flush().await?;
            file.sync_all().await?;
        }
        Ok(())
    }

    async fn install(mut self, raft: &Raft<Types, MachineAdapter>) -> io::Result<Vote> {
        self.close().await?;
        let snapshot =
            SnapshotOf::<Types, _> { meta: self.meta, snapshot: SnapshotData::Received(self.files) };
        let answer = raft.install_full_snapshot(self.vote, snapshot).await;
        Ok(answer.map_err(io::Error::other)?.vote)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn repeated_piece_is_stored_once_and_a_gap_is_refused() {
        let scratch = tempfile::tempdir().unwrap();
        let mut head = pb::Snapshot::default();
        wire::snapshot_head(&mut head, &Vote::new_committed(1, 1), &SnapshotMeta::default()).unwrap();
        let mut download = Download::begin(scratch.path(), &head).await.unwrap();
        let piece =
            |position, data: &'static str| pb::Snapshot { position, data: data.into(), ..Default::default() };
        for (position, data) in [(Some(0), "ab"), (Some(0), "ab"), (Some(2), "c")] {
            download.write(&piece(position, data)).await.unwrap();
        }
        assert!(download.write(&piece(Some(5), "f")).await.is_err());
        assert!(download.write(&piece(None, "d")).await.is_err());
        download.close().await.unwrap();
        assert_eq!(std::fs::read(&download.files.files().files[0]).unwrap(), b"abc");
    }
}
