//! The state machine trait, and its adapter to openraft over a replica's store.

use std::any::Any;
use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use futures::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use parking_lot::Mutex;
use roomkeeper_rows::keys::read_message_key;
use roomkeeper_rows::{Rows, RowsError, Write};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_storage::{Error as StorageError, ReplicaStore, Throttle, from_memory};
use roomkeeper_types::{Epoch, LogPosition, Offset};
use tokio::sync::watch;

use crate::barrier::{LastBarrier, is_barrier};
use crate::disk_threads;
use crate::format;
use crate::log_store::LogStore;
use crate::raft_types::{LogId, Payload, SnapshotMeta, StoredMembership, Types, position};
use crate::snapshot::{SnapshotData, export};
use crate::write_retry::WriteRetry;

/// Key of a group's own row: what is applied. Table 0x00 is the adapter's; machines write other tables.
pub(crate) const APPLIED_KEY: &[u8] = &[0x00, 0x01];

/// Most entries applied in one atomic write.
const RUN_ENTRIES: usize = 64;
/// A run ends once its entries have this size before compression, which bounds its memory.
const RUN_BYTES: usize = 1 << 20;

/// Larger runs are applied on a disk thread at once. With hundreds of ids, one lookup usually needs the disk, and the run would
/// begin again.
const INLINE_BYTES_MAX: usize = 32 << 10;
/// More rows than this are written on a disk thread, too.
const INLINE_WRITES_MAX: usize = 2_048;

/// One committed entry. `payload` is `None` for Raft's own entries (blank, membership), and for barriers.
#[derive(Debug, Clone)]
pub struct Committed {
    /// Its place in the group's log.
    pub at: LogPosition,
    /// The command as it was proposed.
    pub payload: Option<Bytes>,
}

/// A machine's answer to the proposer of an entry. Never sent or stored.
#[derive(Debug)]
pub enum Reply {
    /// Raft's own entries.
    None,
    /// Of a type that only the machine and its proposers know (shards).
    Value(Box<dyn Any + Send + Sync>),
    /// Encoded by the machine (meta).
    Bytes(Bytes),
}

impl Reply {
    /// Wraps a machine's own type.
    pub fn value(value: impl Any + Send + Sync) -> Self {
        Self::Value(Box::new(value))
    }

    /// The inverse of [`Reply::value`]; `None` for a reply of another type.
    #[must_use]
    pub fn into_value<T: Any>(self) -> Option<T> {
        match self {
            Self::Value(value) => value.downcast().ok().map(|value| *value),
            Self::None | Self::Bytes(_) => None,
        }
    }
}

/// What a run of entries did.
pub struct Run {
    /// Written in one atomic step together with the group's applied row.
    pub writes: Vec<Write>,
    /// One per entry, in order.
    pub replies: Vec<Reply>,
    /// Called on the apply task after the writes are visible and before the replies are sent.
    pub after: Option<Box<dyn FnOnce() + Send>>,
}

/// A replicated state machine over a replica's rows. One call at a time; it must not block on anything but the store.
///
/// - Rows that are not in memory are an error ([`RowsError::NotInMemory`]) to be passed on. The same entries are then
///   applied again, so that nothing may have changed before all rows are read.
/// - Within [`from_memory`] it runs on Raft's runtime. There it returns the same error instead of doing much work.
/// - The same entries yield the same writes and replies on every replica: no clock, randomness, local
///   configuration or map order.
/// - An error means that rows could not be read: it takes the replica down. Bad input of one user is a reply.
/// - Keys of the writes do not begin with 0x00, except those of [`mark_for_scrub`](crate::mark_for_scrub) and its like.
pub trait Machine: Send + 'static {
    /// Called before the first `apply` and after a snapshot was installed: drop what is cached, read again.
    fn restore(&mut self, store: &ReplicaStore) -> Result<(), RowsError>;

    /// Applies a run of entries, in order.
    fn apply(&mut self, store: &ReplicaStore, entries: &[Committed]) -> Result<Run, RowsError>;

    /// The size of a command before compression, which decides where and how soon it is applied.
    fn plain_len(&self, payload: &[u8]) -> usize {
        payload.len()
    }
}

/// What a replica has applied, in memory.
#[derive(Clone, Default)]
struct Applied {
    last: Option<LogId>,
    /// Shared, because each run of entries works on a copy of this.
    membership: Arc<StoredMembership>,
}

/// openraft's state machine: a [`Machine`] and the applied row.
///
/// Rows are not on disk when `apply` returns: the raft log is their write-ahead log. So nothing is reported as
/// a snapshot, and hence nothing purged, that was not flushed before.
pub(crate) struct MachineAdapter {
    machine: Arc<Mutex<Box<dyn Machine>>>,
    store: ReplicaStore,
    log: LogStore,
    scratch: Arc<Path>,
    write_retry: WriteRetry,
    throttle: Throttle,
    applied: Applied,
    /// What is known to be on disk: the newest snapshot that openraft may count on.
    flushed: Arc<Mutex<Option<SnapshotMeta>>>,
    /// Epoch of the last entry applied, for ownership.
    epoch: watch::Sender<Epoch>,
    pub(crate) last_barrier: Arc<LastBarrier>,
}

impl MachineAdapter {
    /// Opens the machine on the store's rows. `epoch` changes when an entry of another term is applied. Blocks.
    pub(crate) fn open(
        mut machine: Box<dyn Machine>,
        store: ReplicaStore,
        log: LogStore,
        scratch: Arc<Path>,
        write_retry: WriteRetry,
        epoch: watch::Sender<Epoch>,
    ) -> io::Result<Self> {
        machine.restore(&store).map_err(io::Error::other)?;
        let applied = read_applied(&store)?;
        // What a freshly opened store holds came from disk.
        let flushed = applied.last.is_some().then(|| applied.meta());
        epoch.send_replace(applied.epoch());
        Ok(Self {
            machine: Arc::new(Mutex::new(machine)),
            store,
            log,
            scratch,
            write_retry,
            throttle: Throttle::default(),
            applied,
            flushed: Arc::new(Mutex::new(flushed)),
            epoch,
            last_barrier: Arc::default(),
        })
    }

    /// The last entry that the rows hold.
    pub(crate) fn applied(&self) -> Option<LogId> {
        self.applied.last
    }

    /// Has the machine apply entries: on this thread if they are small and all rows are in memory, as they nearly always are.
    async fn run_machine(&self, entries: Vec<Committed>, bytes: usize) -> io::Result<Run> {
        if bytes <= INLINE_BYTES_MAX {
            match from_memory(|| self.machine.lock().apply(&self.store, &entries)) {
                Err(RowsError::NotInMemory) => {}
                run => return run.map_err(io::Error::other),
            }
        }
        let (machine, store) = (self.machine.clone(), self.store.clone());
        let run = disk_threads::run(move || machine.lock().apply(&store, &entries)).await?;
        run.map_err(io::Error::other)
    }

    /// How many of these entries the next run has. It ends with a barrier, or when it is full.
    fn run_len(&self, entries: &[EntryResponder<Types>]) -> usize {
        let (machine, mut bytes) = (self.machine.lock(), 0);
        let last = entries.iter().position(|(entry, _)| {
            if let EntryPayload::Normal(Payload::Loaded(payload)) = &entry.payload {
                bytes += machine.plain_len(payload);
            }
            is_barrier(entry) || bytes >= RUN_BYTES
        });
        last.map_or(entries.len(), |place| place + 1)
    }

    /// Only the last entry may be a barrier.
    async fn apply_run(&mut self, run: Vec<EntryResponder<Types>>) -> io::Result<()> {
        let mut applied = self.applied.clone();
        let mut committed = Vec::with_capacity(run.len());
        let mut responders = Vec::with_capacity(run.len());
        let mut barrier = None;
        for (entry, responder) in run {
            // A snapshot may hold more than its sender's Raft knew: its entries come again and are no news.
            if applied.last.is_some_and(|last| entry.log_id.index <= last.index) {
                if let Some(responder) = responder {
                    responder.send(Reply::None);
                }
                continue;
            }
            applied.last = Some(entry.log_id);
            barrier = is_barrier(&entry).then(|| position(&entry.log_id));
            let payload = match entry.payload {
                EntryPayload::Blank => None,
                EntryPayload::Normal(_) if barrier.is_some() => None,
                EntryPayload::Normal(payload) => Some(payload.into_bytes()?),
                EntryPayload::Membership(membership) => {
                    applied.membership = Arc::new(StoredMembership::new(Some(entry.log_id), membership));
                    None
                }
            };
            committed.push(Committed { at: position(&entry.log_id), payload });
            responders.push(responder);
        }
        if committed.is_empty() {
            return Ok(());
        }
        let bytes = plain_bytes(&**self.machine.lock(), &committed);
        // An owner proposes its next batch when this one is applied, so the delay reaches the publishers.
        self.throttle.admit(&self.store, bytes).await?;
        let Run { mut writes, mut replies, after } = self.run_machine(committed, bytes).await?;
        assert_eq!(replies.len(), responders.len(), "a machine answers every entry");
        if sabotage::is(Bug::FollowerLosesValue) && responders.iter().all(Option::is_none) {
            writes.retain(|write| !is_first_message(write));
        }

        let row = format::encode_applied(applied.last.as_ref(), &applied.membership)?;
        writes.push(Write::Put(Bytes::from_static(APPLIED_KEY), row));
        let writes = Arc::new(writes);
        self.write_retry.retry(|| write(&self.store, &writes)).await?;
        self.applied = applied;
        if let Some((at, reply)) = barrier.zip(replies.last_mut()) {
            self.last_barrier.set(at, self.store.view());
            *reply = Reply::value(at);
        }
        if let Some(after) = after {
            after();
        }
        let epoch = self.applied.epoch();
        self.epoch.send_if_modified(|known| std::mem::replace(known, epoch) != epoch);
        for (responder, reply) in responders.into_iter().zip(replies) {
            if let Some(responder) = responder {
                responder.send(reply);
            }
        }
        Ok(())
    }
}

fn is_first_message(write: &Write) -> bool {
    matches!(write, Write::Insert(key, _) if read_message_key(key).is_some_and(|(_, offset)| offset == Offset::FIRST))
}

fn plain_bytes(machine: &dyn Machine, entries: &[Committed]) -> usize {
    entries.iter().flat_map(|entry| &entry.payload).map(|payload| machine.plain_len(payload)).sum()
}

/// Writes rows: on this thread, unless they are many or that had to wait for the disk.
async fn write(store: &ReplicaStore, writes: &Arc<Vec<Write>>) -> Result<(), StorageError> {
    if writes.len() <= INLINE_WRITES_MAX {
        match from_memory(|| store.write(writes)) {
            Err(StorageError::NotInMemory) => {}
            written => return written,
        }
    }
    let (store, writes) = (store.clone(), writes.clone());
    let written = disk_threads::run(move || store.write(&writes)).await;
    written
        .unwrap_or_else(|error| Err(StorageError::Io { action: "writing rows", reason: error.to_string() }))
}

impl Applied {
    fn epoch(&self) -> Epoch {
        self.last.map_or(Epoch(0), |last| Epoch(last.leader_id.term))
    }

    fn meta(&self) -> SnapshotMeta {
        SnapshotMeta { last_log_id: self.last, last_membership: StoredMembership::clone(&self.membership) }
    }
}

fn read_applied<R: Rows>(rows: &R) -> io::Result<Applied> {
    match rows.get(APPLIED_KEY).map_err(io::Error::other)? {
        Some(bytes) => {
            let (last, membership) = format::decode_applied(bytes)?;
            Ok(Applied { last, membership: Arc::new(membership) })
        }
        None => Ok(Applied::default()),
    }
}

/// The last entry that a store's rows hold, and the group's members then.
pub(crate) fn applied_in<R: Rows>(rows: &R) -> io::Result<(Option<LogId>, StoredMembership)> {
    read_applied(rows).map(|applied| (applied.last, Arc::unwrap_or_clone(applied.membership)))
}

/// What a view of a store holds, for the snapshot made of it.
pub(crate) fn snapshot_meta<R: Rows>(rows: &R) -> io::Result<SnapshotMeta> {
    read_applied(rows).map(|applied| applied.meta())
}

impl RaftStateMachine<Types> for MachineAdapter {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Flusher;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.applied.last, StoredMembership::clone(&self.applied.membership)))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        let mut chunks = entries.ready_chunks(RUN_ENTRIES);
        while let Some(chunk) = chunks.next().await {
            let mut run: Vec<_> = chunk.into_iter().collect::<io::Result<_>>()?;
            while !run.is_empty() {
                let complete = self.log.load_commands(&mut run).await?;
                let rest = run.split_off(self.run_len(&run[..complete]));
                self.apply_run(run).await?;
                run = rest;
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Flusher {
        // Called between two runs: the store has all that is applied now.
        Flusher {
            store: self.store.clone(),
            write_retry: self.write_retry.clone(),
            meta: self.applied.meta(),
            flushed: self.flushed.clone(),
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> io::Result<()> {
        let files = match snapshot {
            SnapshotData::Received(files) => files,
            SnapshotData::Local(other) => {
                let scratch = self.scratch.clone();
                disk_threads::run(move || export(&other, &scratch)).await??.1
            }
        };
        let (store, files) = (self.store.clone(), Arc::new(files));
        let install = move || store.install(files.files());
        self.write_retry.retry_blocking("installing a snapshot", install).await?;
        let (machine, store) = (self.machine.clone(), self.store.clone());
        let restore = move || {
            machine.lock().restore(&store).map_err(io::Error::other)?;
            read_applied(&store)
        };
        self.applied = disk_threads::run(restore).await??;
        if self.applied.last < meta.last_log_id {
            let (found, told) = (&self.applied.last, &meta.last_log_id);
            return Err(io::Error::other(format!("snapshot holds {found:?} only, its sender said {told:?}")));
        }
        *self.flushed.lock() = Some(self.applied.meta());
        self.epoch.send_replace(self.applied.epoch());
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> io::Result<Option<openraft::alias::SnapshotOf<Types, SnapshotData>>> {
        let meta = self.flushed.lock().clone();
        let data = || SnapshotData::Local(self.store.clone());
        Ok(meta.map(|meta| openraft::alias::SnapshotOf::<Types, _> { meta, snapshot: data() }))
    }
}

/// Builds a snapshot by flushing the rows. Files are written only when a peer needs them.
pub(crate) struct Flusher {
    store: ReplicaStore,
    write_retry: WriteRetry,
    meta: SnapshotMeta,
    flushed: Arc<Mutex<Option<SnapshotMeta>>>,
}

impl RaftSnapshotBuilder<Types> for Flusher {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<openraft::alias::SnapshotOf<Types, SnapshotData>> {
        let store = self.store.clone();
        self.write_retry.retry_blocking("flushing rows", move || store.flush()).await?;
        let mut flushed = self.flushed.lock();
        if flushed.as_ref().is_none_or(|known| known.last_log_id < self.meta.last_log_id) {
            *flushed = Some(self.meta.clone());
        }
        let snapshot = SnapshotData::Local(self.store.clone());
        Ok(openraft::alias::SnapshotOf::<Types, _> { meta: self.meta.clone(), snapshot })
    }
}
