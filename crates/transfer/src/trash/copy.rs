//! Brings a room back under a new life: exports it, imports that export, and then purges it. The copy must leave every replica its upload
//! reserve, below which deleted rooms are purged.

use std::sync::Arc;

use futures::StreamExt;
use roomkeeper_auth::{Identity, Role};
use roomkeeper_cluster::read_only;
use roomkeeper_host::Owned;
use roomkeeper_host::errors::LOG_TARGET;
use roomkeeper_limits::customers::counted_bytes;
use roomkeeper_owner::{LocalRoom, Rooms};
use roomkeeper_protocol::{Cause, Error, ErrorCode};
use roomkeeper_room::DeletedRoom;
use roomkeeper_room::trash::TrashedRoom;
use roomkeeper_types::{LifeId, RoomName, ShardId, UserId};
use tokio::time::Instant;

use super::shard::{submit, submit_purge};
use super::wire::{TrashError, Undeleted};
use super::{RETRY_TIME, WRITES_PER_BYTE};
use crate::export::export_trashed;
use crate::import::{GrantSource, Import};

pub(super) async fn undelete(
    rooms: Arc<Rooms>,
    owned: Owned,
    TrashedRoom { life, row, .. }: &TrashedRoom,
    name: RoomName,
    by: UserId,
) -> Result<Undeleted, TrashError> {
    let shard = rooms.host().locate(&name, Instant::now() + RETRY_TIME).await;
    let shard = shard.map_err(|error| TrashError::Unavailable(error.to_string()))?;
    // Without S3, the copy embeds all files.
    let stored = if rooms.file_store().is_some() { row.shard_bytes() } else { row.stored_bytes() };
    let bytes = counted_bytes(stored, row.messages).saturating_mul(WRITES_PER_BYTE);
    check_space(&rooms, shard, bytes).map_err(explain)?;

    let back = copy(&rooms, &owned, *life, (name, shard), by).await.map_err(explain)?;
    if let Err(error) = submit_purge(&owned, vec![*life]).await {
        tracing::warn!(target: LOG_TARGET, %life, %error, "an undeleted room also stays among the deleted ones, until it expires");
    }
    if back.room == row.name
        && back.life.shard != life.shard
        && let Err(error) = withdraw_deletion(&rooms, &owned, *life).await
    {
        tracing::warn!(target: LOG_TARGET, %life, %error, "webhooks may still report the deletion of an undeleted room");
    }
    Ok(back)
}

async fn copy(
    rooms: &Arc<Rooms>,
    owned: &Owned,
    life: LifeId,
    (name, shard): (RoomName, ShardId),
    by: UserId,
) -> Result<Undeleted, Error> {
    let source = LocalRoom::new(rooms.clone(), owned.clone(), name.clone());
    let checked = rooms.clone();
    // Other writes may take the space meanwhile.
    let while_it_fits = move |page| check_space(&checked, shard, 0).and(page);
    let mut export = export_trashed(&source, life).await?.map(while_it_fits).boxed();
    let import = Import {
        rooms: rooms.clone(),
        room: name,
        replace: false,
        append: false,
        // Also under another name, so that no revocation is undone.
        grants: Some(GrantSource::Current),
        is_undelete: true,
        identity: Identity::of_node(by).with_role(Some(Role::Admin)),
        from: None,
    };
    let imported = import.run(&mut export).await?;
    Ok(Undeleted { room: imported.room, life: imported.life, messages: imported.messages })
}

fn check_space(rooms: &Rooms, shard: ShardId, bytes: u64) -> Result<(), Error> {
    let Some(node) = rooms.host().replica_without_upload_space(shard, bytes) else { return Ok(()) };
    let reason = format!(
        "a copy does not fit above the upload reserve of node {node}. The deleted room is still kept: free some space, or undelete it under its own name, which usually needs none"
    );
    Err(Error::new(ErrorCode::TooLarge, reason))
}

/// Drops the undelivered deletion of a room that has returned in another shard, because its name was placed there meanwhile. Webhooks
/// notice a return only within one shard (`webhooks/returned.rs`).
async fn withdraw_deletion(rooms: &Rooms, owned: &Owned, life: LifeId) -> Result<(), TrashError> {
    let view = owned.view();
    match rooms.read_rows(move || DeletedRoom::removal_for_all(&view, life)).await? {
        Some(removal) => submit(owned, removal).await.map(drop),
        None => Ok(()),
    }
}

/// A copy is not retried, because it begins from nothing.
fn explain(error: Error) -> TrashError {
    match error.code {
        ErrorCode::AlreadyExists => TrashError::name_taken(),
        _ if error.cause == Some(Cause::ReadOnly) => TrashError::Refused(read_only::NOTICE.to_owned()),
        code if code.is_unknown() => TrashError::Refused(format!(
            "the undelete was interrupted: {}. Unless the room is back, run it again",
            error.message
        )),
        _ => TrashError::not_undeleted(&error.message),
    }
}
