//! Copies of rooms on disk, to show offline. A copy that is lost or damaged is loaded from the server again.
//!
//! One file for each room, named by a hash of its name: a line about the room, then its newest messages as the protocol writes
//! a page of history.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use roomkeeper_protocol::{CommandKind, HistoryOk, Reply, decode_reply_json, encode_reply_json};
use roomkeeper_types::{LifeId, MessageId, Offset, RoomName};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::LogItem;
use crate::outbox::{Identity, Shared};
use crate::protocol::message::all;

/// Messages kept of each room, the newest ones.
pub(super) const KEPT: usize = 1_000;

/// What is known of a room apart from its messages.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct About {
    pub(super) room: RoomName,
    pub(super) life: LifeId,
    pub(super) read: Offset,
    /// The first own message that the server has stored, but not delivered to this client. Such messages are last, and their
    /// time is this machine's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) acked: Option<Offset>,
    /// Who was shown these messages. Earlier releases did not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) reader: Option<Identity>,
    /// Whether edits and redactions were applied. Earlier releases kept them as messages without content.
    #[serde(default)]
    pub(super) knows_kinds: bool,
}

/// Reads a room's copy; `None` if there is none that `user` can use. A copy that names no reader is that of `first`.
pub(super) fn read(
    folder: &Path,
    room: &RoomName,
    user: &Identity,
    first: &Identity,
) -> Option<(About, Vec<LogItem>)> {
    let text = fs::read(path(folder, room)).ok()?;
    let end = text.iter().position(|byte| *byte == b'\n')?;
    let about: About = serde_json::from_slice(&text[..end]).ok()?;
    if !user.owns(about.reader.as_ref().unwrap_or(first)) {
        return None;
    }
    let page = bytes::Bytes::from(text).slice(end + 1..);
    match decode_reply_json(CommandKind::History, &page) {
        Ok(Reply::History(page)) if about.room == *room => Some((about, all(page.items))),
        _ => None,
    }
}

/// Writes a room's copy. A crash may lose it.
pub(super) fn write(folder: &Path, about: &About, items: Vec<LogItem>) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    let next = items.last().map_or(Offset::FIRST, |item| item.offset.next());
    let items = all(items);
    let mut text = serde_json::to_vec(about)?;
    text.push(b'\n');
    text.extend_from_slice(&encode_reply_json(&Reply::History(HistoryOk { items, next, more_held: false })));
    let path = path(folder, &about.room);
    // The next write replaces what a crash leaves here.
    let new = path.with_extension("new");
    fs::write(&new, text).and_then(|()| fs::rename(&new, &path)).inspect_err(|_| drop(fs::remove_file(&new)))
}

/// Deletes the copy of a room that belongs to this generation's user; with `containing`, only if it has that message.
pub(in crate::outbox) async fn delete_copy(
    outbox: &Shared,
    generation: u64,
    room: &RoomName,
    containing: Option<MessageId>,
) {
    let turn = outbox.copies.clone().lock_owned().await;
    let Some((user, first)) = outbox.identities(generation) else { return };
    let (folder, name) = (outbox.history(), room.clone());
    let work = move || {
        let _turn = turn;
        let Some((_, items)) = read(&folder, &name, &user, &first) else { return Ok(()) };
        let is_affected = containing.is_none_or(|id| items.iter().any(|item| item.id == id));
        if is_affected { fs::remove_file(path(&folder, &name)) } else { Ok(()) }
    };
    if let Err(error) = tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| Err(error.into())) {
        tracing::warn!(%room, %error, "the copy on disk was not deleted");
    }
}

/// Names of rooms differ in ways that not every file system tells apart.
fn path(folder: &Path, room: &RoomName) -> PathBuf {
    folder.join(format!("{:016x}.json", xxh3_64(room.as_str().as_bytes())))
}
