//! Sends a snapshot: exports the rows once, and sends the files in pieces that fit the link.
//!
//! Retries happen here and not in openraft. openraft credits the follower with the position that it read for its latest attempt,
//! so it would take the files of an earlier attempt for newer than they are.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_storage::ReplicaStore;
use tokio::fs::File;
use tokio::io::AsyncReadExt;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::{Instant, sleep};

use crate::followers::{STALL_MAX, SnapshotProgress};
use crate::network::Target;
use crate::peer::PeerError;
use crate::raft_types::{SnapshotMeta, Vote};
use crate::snapshot::{TempFiles, export};
use crate::wire::{self, Body, pb};
use crate::{GroupId, LogRoom, disk_threads};

/// The link notices a dead peer much earlier.
const PIECE_TIMEOUT: Duration = Duration::from_secs(60);
/// The receiver reads all files before it answers the last piece, at least this fast.
const INSTALL_BYTES_PER_SECOND_MIN: u64 = 1 << 20;
/// Before a piece is sent again.
const RESEND_PAUSE: Duration = Duration::from_millis(200);
/// Before the files are exported again, or sent again from their beginning.
const RESTART_PAUSE: Duration = Duration::from_secs(2);

/// Why an attempt has ended. openraft begins the next one.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SendError {
    #[error(transparent)]
    Peer(#[from] PeerError),
    #[error(transparent)]
    Local(#[from] io::Error),
    #[error("the disk has no space for a snapshot of {0} bytes")]
    NoSpace(u64),
    #[error("the log has moved on since the snapshot was requested")]
    Outdated,
}

/// Sends one replica's snapshots to one follower.
pub(crate) struct SnapshotSender {
    target: Target,
    scratch: Arc<Path>,
    log_room: watch::Receiver<LogRoom>,
    /// The turn that the previous attempt has waited for.
    turn: Option<OwnedSemaphorePermit>,
}

impl SnapshotSender {
    pub(crate) fn new(target: Target, scratch: Arc<Path>, log_room: watch::Receiver<LogRoom>) -> Self {
        Self { target, scratch, log_room, turn: None }
    }

    /// Sends rows that reach at least the index `base`, and returns the receiver's vote. May be cancelled.
    pub(crate) async fn send(
        &mut self,
        store: ReplicaStore,
        base: u64,
        vote: Vote,
    ) -> Result<Vote, SendError> {
        let turn = self.turn.take();
        // A heartbeat first: a replica that is down or in quarantine gets neither a turn nor an export.
        let heartbeat = pb::Append { vote: Some(wire::vote_out(&vote)), ..Default::default() };
        self.target.ask(Body::Append(heartbeat), PIECE_TIMEOUT).await?;

        let bytes = store.table_bytes().map_err(io::Error::from)?;
        if !self.log_room.borrow().fits_snapshot(bytes) {
            drop(turn);
            note(&self.target, SnapshotProgress::NoSpace);
            sleep(RESTART_PAUSE).await;
            return Err(SendError::NoSpace(bytes));
        }

        let mut attempt = Attempt { target: &self.target, installed: None };
        let turns = self.target.budget.snapshots.clone();
        let turn = turn.or_else(|| turns.clone().try_acquire_owned().ok());
        // A node needs meta before it opens any shard.
        let is_urgent = self.target.group == GroupId::Meta;
        if turn.is_none() && !is_urgent {
            note(&self.target, SnapshotProgress::Queued);
            self.turn = turns.acquire_owned().await.ok();
            return Err(SendError::Outdated);
        }

        note(&self.target, SnapshotProgress::Exporting { base });
        let only_export =
            if is_urgent { None } else { Some(self.target.budget.export.clone().lock_owned().await) };
        // The previous export may have taken the space.
        if !self.log_room.borrow().fits_snapshot(bytes) {
            return Err(SendError::NoSpace(bytes));
        }
        let scratch = self.scratch.clone();
        let exporting = disk_threads::run(move || {
            let _only_export = only_export;
            export(&store, &scratch)
        });
        let (meta, files) = match exporting.await.flatten() {
            Ok(exported) => exported,
            Err(error) => {
                sleep(RESTART_PAUSE).await;
                return Err(error.into());
            }
        };
        assert!(meta.last_log_id.map_or(0, |last| last.index) >= base, "rows never fall behind their flush");
        let mut upload = Upload::new(&self.target, base, &files).await?;
        let answer = upload.run(&vote, &meta).await?;
        attempt.installed = Some(base);
        Ok(answer)
    }
}

fn note(target: &Target, progress: SnapshotProgress) {
    target.followers.lock().note_snapshot(target.member, progress, Instant::now());
}

/// Records the end of an attempt, also of a cancelled one.
struct Attempt<'a> {
    target: &'a Target,
    installed: Option<u64>,
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        match self.installed {
            Some(base) => {
                self.target.followers.lock().note_installed(self.target.member, base, Instant::now())
            }
            None => note(self.target, SnapshotProgress::Failed),
        }
    }
}

/// The way of one export to its receiver.
struct Upload<'a> {
    target: &'a Target,
    base: u64,
    files: &'a TempFiles,
    total_bytes: u64,
    /// The most bytes that the receiver has ever had, and when it first had them.
    furthest_bytes: u64,
    furthest_at: Instant,
}

impl<'a> Upload<'a> {
    async fn new(target: &'a Target, base: u64, files: &'a TempFiles) -> io::Result<Self> {
        let mut total_bytes = 0;
        for path in &files.files().files {
            total_bytes += tokio::fs::metadata(path).await?.len();
        }
        Ok(Self { target, base, files, total_bytes, furthest_bytes: 0, furthest_at: Instant::now() })
    }

    /// Starts over with the same files if the receiver has lost its part of them, as after a restart.
    async fn run(&mut self, vote: &Vote, meta: &SnapshotMeta) -> Result<Vote, SendError> {
        let group = self.target.group;
        let replica = self.target.member.replica;
        tracing::info!(%group, %replica, bytes = self.total_bytes, log_index = self.base, "sending a snapshot");
        note(
            self.target,
            SnapshotProgress::Sending { base: self.base, sent_bytes: 0, total_bytes: self.total_bytes },
        );
        loop {
            match self.send_files(vote, meta).await {
                Err(SendError::Peer(error)) if self.furthest_at.elapsed() < STALL_MAX => {
                    tracing::warn!(%group, %replica, %error, "a snapshot is sent again from its beginning");
                    sleep(RESTART_PAUSE).await;
                }
                ended => return ended,
            }
        }
    }

    async fn send_files(&mut self, vote: &Vote, meta: &SnapshotMeta) -> Result<Vote, SendError> {
        let Self { target, base, files, total_bytes, .. } = *self;
        let blank = pb::Snapshot { transfer: target.link.next_call(), total_bytes, ..Default::default() };
        let mut head = blank.clone();
        wire::snapshot_head(&mut head, vote, meta)?;
        self.send_piece(head, PIECE_TIMEOUT).await?;
        let mut sent_bytes = 0;
        for (number, path) in (0..).zip(&files.files().files) {
            let mut file = File::open(path).await?;
            loop {
                note(target, SnapshotProgress::Sending { base, sent_bytes, total_bytes });
                let bytes_max = target.budget.window.piece_bytes();
                let mut data = Vec::with_capacity(bytes_max);
                let bytes = (&mut file).take(bytes_max as u64).read_to_end(&mut data).await?;
                if bytes == 0 {
                    break;
                }
                let piece = pb::Snapshot {
                    file: number,
                    data: data.into(),
                    position: Some(sent_bytes),
                    ..blank.clone()
                };
                let reservation = target.budget.window.reserve(bytes).await;
                self.send_piece(piece, PIECE_TIMEOUT).await?;
                reservation.acknowledge();
                sent_bytes += bytes as u64;
                if sent_bytes > self.furthest_bytes {
                    self.furthest_bytes = sent_bytes;
                    self.furthest_at = Instant::now();
                }
            }
        }
        note(target, SnapshotProgress::Installing { base, total_bytes });
        let timeout = PIECE_TIMEOUT + Duration::from_secs(total_bytes / INSTALL_BYTES_PER_SECOND_MIN);
        let installed = self.send_piece(pb::Snapshot { last_piece: true, ..blank }, timeout).await?;
        Ok(wire::vote_in(installed.vote)?)
    }

    /// Repeats a piece that got no answer. The receiver stores it only once.
    async fn send_piece(&self, piece: pb::Snapshot, timeout: Duration) -> Result<pb::Snapshotted, SendError> {
        let mut broken_since = None;
        loop {
            // After a scrub, this also deletes files with content that has been removed since the export.
            if !self.target.followers.lock().keeps_entries_after(Some(self.base)) {
                return Err(SendError::Outdated);
            }
            match self.target.ask(Body::Snapshot(piece.clone()), timeout).await {
                Ok(Body::Snapshotted(answer)) => return Ok(answer),
                Ok(_) => return Err(io::Error::other("the peer's answer does not fit a snapshot").into()),
                Err(error @ (PeerError::Unreachable(..) | PeerError::Timeout(..))) => {
                    if broken_since.get_or_insert_with(Instant::now).elapsed() >= STALL_MAX {
                        return Err(error.into());
                    }
                    sleep(RESEND_PAUSE).await;
                }
                Err(error @ PeerError::Refused(..)) => return Err(error.into()),
            }
        }
    }
}
