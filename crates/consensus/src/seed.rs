//! Starts a new group from rows that a backup held.

use std::io;

use bytes::Bytes;
use roomkeeper_rows::{Rows, Write};
use roomkeeper_storage::{LogEngine, ReplicaStore};
use roomkeeper_types::LogPosition;

use crate::inherit::members_of;
use crate::machine::{APPLIED_KEY, applied_in};
use crate::raft_types::{StoredMembership, Vote, log_id, position};
use crate::{Member, disk_threads, format};

/// The first key that belongs to a group's machine. Rows before it belong to this crate.
pub const FIRST_MACHINE_KEY: &[u8] = &[0x01];

/// The last entry that these rows hold.
///
/// # Errors
/// The rows cannot be read.
pub fn applied_position(rows: &impl Rows) -> io::Result<LogPosition> {
    Ok(applied_in(rows)?.0.as_ref().map(position).unwrap_or_default())
}

/// Makes `member` the only member of a new group, whose log continues after `at`, and syncs its `rows`. The replica must be new, and
/// must not run.
///
/// # Errors
/// The disk failed.
pub async fn seed_group(
    log: &LogEngine,
    rows: ReplicaStore,
    member: Member,
    at: LogPosition,
) -> io::Result<()> {
    let last = log_id(at.epoch.get(), at.index.get());
    let row = format::encode_applied(Some(&last), &StoredMembership::new(Some(last), members_of(member)?))?;
    let sync = move || {
        // After a flush, the store has room for the write.
        rows.flush()?;
        rows.write(&[Write::Put(Bytes::from_static(APPLIED_KEY), row)])?;
        rows.flush()
    };
    disk_threads::run(sync).await??;
    let log = log.group(member.replica)?;
    log.purge(at.index, format::encode_log_id(&last)).await?;
    let vote = Vote::new(at.epoch.next().get(), member.replica.0);
    Ok(log.save_vote(format::encode_vote(&vote)).await?)
}
