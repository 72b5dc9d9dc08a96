//! Copies of rooms on disk, to show offline. A copy that is lost or damaged is loaded from the server again.
//!
//! One file for each room and user: a line about the room, then its newest messages as the protocol writes a page of history.
//!
//! A room's files are named by a hash of its name, and numbered without gaps. Only the first line tells whose a file is, because the
//! device may know a user by name, by token or by both.

use std::collections::HashSet;
use std::fs;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};

use roomkeeper_protocol::{CommandKind, HistoryOk, Reply, decode_reply_json, encode_reply_json};
use roomkeeper_types::{Access, MessageId, Offset, RoomName};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::{Log, Retention};
use crate::LogItem;
use crate::item::all;
use crate::outbox::{Identity, KnownLife, Shared};

/// Items kept of each room, the newest ones.
pub(super) const KEPT: usize = 1_000;

/// The first offset that the file of this log has room for.
pub(super) fn oldest_kept(log: &Log) -> Offset {
    Offset(log.last().unwrap_or_default().get().saturating_sub(KEPT as u64)).next()
}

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

impl About {
    /// A copy that names no reader is that of `first`.
    fn is_of(&self, room: &RoomName, user: &Identity, first: &Identity) -> bool {
        self.room == *room && user.owns(self.reader.as_ref().unwrap_or(first))
    }
}

/// Reads a room's copy; `None` if there is none that `user` can use.
pub(super) fn read(
    folder: &Path,
    room: &RoomName,
    user: &Identity,
    first: &Identity,
) -> Option<(About, Vec<LogItem>)> {
    let paths = own_paths(folder, room, user, first).ok()?;
    let copies = paths.iter().filter_map(|path| parse(fs::read(path).ok()?));
    copies
        .filter(|(about, _)| about.is_of(room, user, first))
        .max_by_key(|(_, items)| items.last().map(|item| item.offset))
}

fn parse(text: Vec<u8>) -> Option<(About, Vec<LogItem>)> {
    let end = text.iter().position(|byte| *byte == b'\n')?;
    let about = serde_json::from_slice(&text[..end]).ok()?;
    match decode_reply_json(CommandKind::History, &bytes::Bytes::from(text).slice(end + 1..)) {
        Ok(Reply::History(page)) => Some((about, all(page.items))),
        _ => None,
    }
}

/// Writes the user's copy of a room. A crash may lose it.
pub(super) fn write(
    folder: &Path,
    about: &About,
    items: Vec<LogItem>,
    user: &Identity,
    first: &Identity,
) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    let room = &about.room;
    match &own_paths(folder, room, user, first)?[..] {
        [] => write_file(&path(folder, room, count_files(folder, room)?), about, items),
        [path, others @ ..] => write_file(path, about, items).and_then(|()| remove(folder, room, others)),
    }
}

fn write_file(path: &Path, about: &About, items: Vec<LogItem>) -> io::Result<()> {
    let next = items.last().map_or(Offset::FIRST, |item| item.offset.next());
    let items = all(items);
    let mut text = serde_json::to_vec(about)?;
    text.push(b'\n');
    text.extend_from_slice(&encode_reply_json(&Reply::History(HistoryOk { items, next, more_held: false })));
    // The next write replaces what a crash leaves here.
    let new = path.with_extension("new");
    fs::write(&new, text).and_then(|()| fs::rename(&new, path)).inspect_err(|_| drop(fs::remove_file(&new)))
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
        remove(folder, &room, &own_paths(folder, &room, &user, &first)?)?;
        if about.life.has(Access::Token) {
            Ok(())
        } else {
            write_life(folder, room, about.life, &user, &first)
        }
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

/// Stores a room's life, unless the user has a copy of the room.
pub(crate) async fn remember_life(outbox: &Shared, generation: u64, room: &RoomName, life: KnownLife) {
    let Some((user, first)) = outbox.identities(generation) else { return };
    let room = room.clone();
    let remember = move |folder: &Path| {
        let has_copy = !own_paths(folder, &room, &user, &first)?.is_empty();
        if has_copy { Ok(()) } else { write_life(folder, room, life, &user, &first) }
    };
    with_folder(outbox, remember).await;
}

/// Writes a copy without messages.
fn write_life(
    folder: &Path,
    room: RoomName,
    life: KnownLife,
    user: &Identity,
    first: &Identity,
) -> io::Result<()> {
    let about = About {
        room,
        life: life.or_successor(),
        retention: Retention::default(),
        read: Offset(0),
        is_read_unsent: false,
        acked: None,
        reader: Some(user.clone()),
        knows_kinds: true,
    };
    write(folder, &about, Vec::new(), user, first)
}

/// The rooms that have a copy, of any user.
pub(super) fn rooms(folder: &Path) -> io::Result<HashSet<RoomName>> {
    if !folder.try_exists()? {
        return Ok(HashSet::new());
    }
    let mut rooms = HashSet::new();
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
        if let Err(error) = expire_file(&path) {
            tracing::warn!(path = %path.display(), %error, "cannot remove expired messages");
        }
    }
    Ok(())
}

fn expire_file(path: &Path) -> io::Result<()> {
    if path.extension().is_some_and(|extension| extension == "new") {
        // A crash has left it.
        return fs::remove_file(path);
    }
    if serde_json::from_slice(&first_line(path)?).is_ok_and(|it: Retention| it.retain_ms.is_some())
        && let Some((about, mut items)) = parse(fs::read(path)?)
        && let Some(last) = items.iter().rposition(|item| about.retention.has_expired(item))
    {
        write_file(path, &about, items.split_off(last + 1))?;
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

/// The room's files that the user may replace, in order: their own, and damaged ones. A user has several if the device has learned
/// late that two tokens are theirs.
fn own_paths(folder: &Path, room: &RoomName, user: &Identity, first: &Identity) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for number in 0..count_files(folder, room)? {
        let path = path(folder, room, number);
        let about = serde_json::from_slice::<About>(&first_line(&path)?).ok();
        if about.is_none_or(|about| about.is_of(room, user, first)) {
            paths.push(path);
        }
    }
    Ok(paths)
}

/// Removes these files of a room, which are in order. The room's last file fills each gap.
fn remove(folder: &Path, room: &RoomName, paths: &[PathBuf]) -> io::Result<()> {
    for (removed, number) in paths.iter().rev().zip((0..count_files(folder, room)?).rev()) {
        let last = path(folder, room, number);
        if last == *removed { fs::remove_file(removed) } else { fs::rename(last, removed) }?;
    }
    Ok(())
}

fn count_files(folder: &Path, room: &RoomName) -> io::Result<usize> {
    let mut count = 0;
    while path(folder, room, count).try_exists()? {
        count += 1;
    }
    Ok(count)
}

/// Names of rooms differ in ways that not every file system tells apart. The first file has the name that every release reads.
fn path(folder: &Path, room: &RoomName, number: usize) -> PathBuf {
    let hash = xxh3_64(room.as_str().as_bytes());
    folder.join(if number == 0 { format!("{hash:016x}.json") } else { format!("{hash:016x}-{number}.json") })
}
