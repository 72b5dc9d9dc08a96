//! Copies of rooms on disk, to show offline. A copy that is lost or damaged is loaded from the server again.
//!
//! One file for each room, named by a hash of its name: a line about the room, then its newest messages as the protocol writes
//! a page of history.

use std::fs;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};

use roomkeeper_protocol::{CommandKind, HistoryOk, Reply, decode_reply_json, encode_reply_json};
use roomkeeper_types::{Access, MessageId, Offset, RoomName};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::Retention;
use crate::LogItem;
use crate::item::all;
use crate::outbox::{Identity, KnownLife, Shared};

/// Messages kept of each room, the newest ones.
pub(super) const KEPT: usize = 1_000;

/// What is known of a room apart from its messages.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct About {
    pub(super) room: RoomName,
    #[serde(flatten)]
    pub(super) life: KnownLife,
    #[serde(flatten)]
    pub(super) retention: Retention,
    pub(super) read: Offset,
    /// Whether the server may lack `read`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_read_unsent: bool,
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
    let (about, items) = parse(fs::read(path(folder, room)).ok()?)?;
    (about.room == *room && user.owns(about.reader.as_ref().unwrap_or(first))).then_some((about, items))
}

fn parse(text: Vec<u8>) -> Option<(About, Vec<LogItem>)> {
    let end = text.iter().position(|byte| *byte == b'\n')?;
    let about = serde_json::from_slice(&text[..end]).ok()?;
    match decode_reply_json(CommandKind::History, &bytes::Bytes::from(text).slice(end + 1..)) {
        Ok(Reply::History(page)) => Some((about, all(page.items))),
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

/// Deletes the copy of a room that belongs to this generation's user; with `containing`, only if it has content of that message.
/// The life of a room that may be private stays.
pub(crate) async fn delete_copy(
    outbox: &Shared,
    generation: u64,
    room: &RoomName,
    containing: Option<MessageId>,
) {
    let Some((user, first)) = outbox.identities(generation) else { return };
    let room = room.clone();
    let delete = move |folder: &Path| {
        let Some((about, items)) = read(folder, &room, &user, &first) else { return Ok(()) };
        if containing.is_some_and(|id| {
            items.iter().all(|item| item.id != id && item.attributes.content_of() != Some(id))
        }) {
            return Ok(());
        }
        // Removing works on a full disk too.
        fs::remove_file(path(folder, &room))?;
        if about.life.has(Access::Token) { Ok(()) } else { write_life(folder, room, about.life, user) }
    };
    with_folder(outbox, delete).await;
}

/// The life in the copy of this generation's user.
pub(crate) async fn recall_life(outbox: &Shared, generation: u64, room: &RoomName) -> Option<KnownLife> {
    let (user, first) = outbox.identities(generation)?;
    let room = room.clone();
    let (about, _) = with_folder(outbox, move |folder| Ok(read(folder, &room, &user, &first))).await??;
    Some(about.life)
}

/// Stores a room's life, unless the room has a copy.
pub(crate) async fn remember_life(outbox: &Shared, generation: u64, room: &RoomName, life: KnownLife) {
    let Some((user, _)) = outbox.identities(generation) else { return };
    let room = room.clone();
    let remember = move |folder: &Path| {
        if path(folder, &room).try_exists()? { Ok(()) } else { write_life(folder, room, life, user) }
    };
    with_folder(outbox, remember).await;
}

/// Writes a copy without messages.
fn write_life(folder: &Path, room: RoomName, life: KnownLife, reader: Identity) -> io::Result<()> {
    let about = About {
        room,
        life: life.or_successor(),
        retention: Retention::default(),
        read: Offset(0),
        is_read_unsent: false,
        acked: None,
        reader: Some(reader),
        knows_kinds: true,
    };
    write(folder, &about, Vec::new())
}

/// The rooms that have a copy, of any user.
pub(super) fn rooms(folder: &Path) -> io::Result<Vec<RoomName>> {
    if !folder.try_exists()? {
        return Ok(Vec::new());
    }
    let mut rooms = Vec::new();
    for entry in fs::read_dir(folder)? {
        let line = first_line(&entry?.path())?;
        rooms.extend(serde_json::from_slice(&line).ok().map(|about: About| about.room));
    }
    Ok(rooms)
}

fn first_line(path: &Path) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    BufReader::new(fs::File::open(path)?).read_until(b'\n', &mut line)?;
    Ok(line)
}

/// Removes the expired messages from the copies of all users.
pub(super) fn expire(folder: &Path) -> io::Result<()> {
    if !folder.try_exists()? {
        return Ok(());
    }
    for entry in fs::read_dir(folder)?.collect::<io::Result<Vec<_>>>()? {
        let path = entry.path();
        if let Err(error) = expire_file(folder, &path) {
            tracing::warn!(path = %path.display(), %error, "cannot remove expired messages");
        }
    }
    Ok(())
}

fn expire_file(folder: &Path, path: &Path) -> io::Result<()> {
    if path.extension().is_some_and(|extension| extension == "new") {
        // A crash has left it.
        return fs::remove_file(path);
    }
    if serde_json::from_slice(&first_line(path)?).is_ok_and(|it: Retention| it.retain_ms.is_some())
        && let Some((about, mut items)) = parse(fs::read(path)?)
        && let Some(last) = items.iter().rposition(|item| about.retention.has_expired(item))
    {
        write(folder, &about, items.split_off(last + 1))?;
    }
    Ok(())
}

/// Works on the folder of copies, while no other task does. `None`: there is no folder, or the work failed and was logged.
pub(super) async fn with_folder<T: Send + 'static>(
    outbox: &Shared,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Option<T> {
    let folder = outbox.history()?;
    let turn = outbox.cache_lock.clone().lock_owned().await;
    let work = move || {
        let _turn = turn;
        work(&folder)
    };
    let result = tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| Err(error.into()));
    result.inspect_err(|error| tracing::warn!(%error, "cannot update the copies of rooms")).ok()
}

/// Names of rooms differ in ways that not every file system tells apart.
fn path(folder: &Path, room: &RoomName) -> PathBuf {
    folder.join(format!("{:016x}.json", xxh3_64(room.as_str().as_bytes())))
}
