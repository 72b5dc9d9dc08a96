//! The outbox on disk: a folder that one process at a time uses.
//!
//! ```text
//! lock           locked while an outbox is open; empty
//! outbox.jsonl   one line for each write
//! history/       copies of what the server has, which may be deleted at any time (see `copy`)
//!
//! line  = checksum of what follows (xxh3, 16 hex digits), space, JSON, line feed
//! JSON  = {"format": 1 to 4, "users"?: {"first", "last"}} in the first line, then [change, …]
//! change = {"put": {"publish": {"room", "life"?, "messages"}, "user"?, "subject"?, "unknown_author"?, "written", "tried"?, "together"?,
//!          "may_be_stored"?, "ended"?, "destination"?, "attributes"?: [{"kind", "ref", "quiet", "stream"?, "part_index"?,
//!          "mentions"?, "thread"?}, … one for each message]}} | {"drop": id}
//! ```
//!
//! A file has the lowest format that its groups allow: 2 with `attributes`, 3 with `stream`, 4 with `mentions` or `thread`. Earlier
//! releases would send an edit as a new message, a part as a reaction, and a message without its mentions.
//!
//! A write is reported when it is synced. What a crash leaves of an unreported one is an incomplete last line, which is ignored.
//! Any other line that does not match its checksum is damage: the file is kept under another name, and the rest is used.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use roomkeeper_protocol::{Command, Data, NewMessage, Publish, RoomRef, encode_command_json};
use roomkeeper_types::{Attributes, ItemKind, Mentions, MessageId, StreamStep, Timestamp, UserId};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use xxhash_rust::xxh3::xxh3_64;

use super::KnownLife;
use super::identity::{Identity, Users};
use super::queue::{Ended, Group};
use crate::Draft;

/// The file is written anew when it is larger than this, and has doubled since the last time.
const COMPACT_BYTES_MIN: u64 = 1 << 20;
const FORMAT_PLAIN: u32 = 1;
const FORMAT_ATTRIBUTES: u32 = 2;
const FORMAT_STREAMS: u32 = 3;
const FORMAT_CONVERSATIONS: u32 = 4;

/// What is wrong with an outbox's folder.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// Another outbox is open there, in this process or another one.
    #[error("{}: another outbox uses this folder; close that one, or choose another folder", folder.display())]
    InUse {
        /// The folder.
        folder: PathBuf,
    },
    /// There is no space, or no quota, for unsent messages.
    #[error("{}: the disk is full, so unsent messages would be lost if this process ended now", folder.display())]
    Full {
        /// The folder.
        folder: PathBuf,
    },
    /// The folder cannot be read or written.
    #[error("{}: {source}", folder.display())]
    Unusable {
        /// The folder.
        folder: PathBuf,
        /// What the system says.
        source: Arc<io::Error>,
    },
    /// Some of what was written is not readable any more. The rest is used.
    #[error("{lines} lines of the outbox were damaged, and messages may be missing; the old file is {}", aside.display())]
    Damaged {
        /// Lines that do not match their checksum.
        lines: usize,
        /// A copy of the file as it was found.
        aside: PathBuf,
    },
    /// A later version of this crate wrote the folder.
    #[error("{}: format {format} is newer than this program; use the version that wrote it", folder.display())]
    Newer {
        /// The folder.
        folder: PathBuf,
        /// Its format.
        format: u32,
    },
}

impl StorageError {
    fn new(folder: &Path, source: io::Error) -> Self {
        let folder = folder.to_owned();
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::Full { folder },
            _ => Self::Unusable { folder, source: Arc::new(source) },
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Header {
    format: u32,
    #[serde(default)]
    users: Users,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Change {
    Put(Box<Saved>),
    Drop(MessageId),
}

/// A [`Group`]. Its messages are a publish command, as the protocol writes it.
#[derive(Serialize, Deserialize)]
struct Saved {
    publish: Box<RawValue>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    user: Option<UserId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    unknown_author: bool,
    written: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tried: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    together: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    may_be_stored: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ended: Option<Ended>,
    /// All that is known of the life that `publish` names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    destination: Option<KnownLife>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    attributes: Vec<SavedAttributes>,
}

#[derive(Serialize, Deserialize)]
struct SavedAttributes {
    kind: String,
    #[serde(rename = "ref")]
    reference: Option<MessageId>,
    quiet: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    stream: Option<StreamStep>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    part_index: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mentions: Option<Mentions>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    thread: bool,
}

impl SavedAttributes {
    fn of(message: &NewMessage) -> Self {
        let Attributes { kind, reference, is_quiet, stream, part_index, mentions, in_thread, .. } =
            Draft::of(message).attributes;
        let kind = kind.name().to_owned();
        Self { kind, reference, quiet: is_quiet, stream, part_index, mentions, thread: in_thread }
    }

    fn restore(self, message: &mut NewMessage) {
        let mut attributes = Attributes::of_message(self.reference, self.quiet).in_stream(self.stream);
        attributes.kind = ItemKind::from_name(&self.kind);
        if attributes.kind == ItemKind::Redaction {
            message.data = Data::Withheld;
        }
        let attributes = attributes.mentioning(self.mentions).staying_in_thread(self.thread);
        message.attributes = attributes.at_part_index(self.part_index).boxed();
    }
}

/// The lowest format that can hold the group.
fn format_of(group: &Group) -> u32 {
    let format = |message: &NewMessage| match message.attributes.as_deref() {
        None => FORMAT_PLAIN,
        Some(attributes) if attributes.mentions.is_some() || attributes.in_thread => FORMAT_CONVERSATIONS,
        Some(attributes) if attributes.stream.is_some() => FORMAT_STREAMS,
        Some(_) => FORMAT_ATTRIBUTES,
    };
    group.messages.iter().map(format).max().unwrap_or(FORMAT_PLAIN)
}

/// New versions of groups; `None`: it was stored or discarded.
pub(super) type Changes = Vec<(MessageId, Option<Arc<Group>>)>;

/// The open folder.
#[derive(Debug)]
pub(super) struct Journal {
    folder: PathBuf,
    /// `None` after a failure: what the file holds then is not known.
    file: Option<File>,
    size: u64,
    compact_at: u64,
    format: u32,
    /// Whether lines were added since the file was replaced. Only then can it have deleted groups.
    is_appended: bool,
    users: Users,
    _lock: File,
}

/// What a folder held.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) journal: Journal,
    pub(super) groups: Vec<Arc<Group>>,
    pub(super) damage: Option<StorageError>,
    /// Why nothing can be written for now.
    pub(super) failure: Option<StorageError>,
}

impl Journal {
    /// Opens the folder, and makes it where there is none.
    pub(super) fn open(folder: &Path) -> Result<Found, StorageError> {
        let unusable = |error| StorageError::new(folder, error);
        fs::create_dir_all(folder).map_err(unusable)?;
        let lock = File::create(folder.join("lock")).map_err(unusable)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(StorageError::InUse { folder: folder.to_owned() }),
            Err(TryLockError::Error(error)) => return Err(unusable(error)),
        }
        let users = Users::default();
        let mut journal = Self {
            folder: folder.to_owned(),
            file: None,
            size: 0,
            compact_at: 0,
            format: FORMAT_PLAIN,
            is_appended: false,
            users,
            _lock: lock,
        };
        let text = match fs::read(journal.path()) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            Err(error) => return Err(unusable(error)),
        };
        let (groups, damaged) = read(&text, folder, &mut journal.users)?;
        let damage = if damaged > 0 {
            let aside = free_name(&folder.join("damaged"));
            // A link takes no space, which there may not be.
            let kept = fs::hard_link(journal.path(), &aside);
            kept.or_else(|_| fs::copy(journal.path(), &aside).map(drop)).map_err(unusable)?;
            Some(StorageError::Damaged { lines: damaged, aside })
        } else {
            None
        };
        let groups: Vec<_> = groups.into_values().map(Arc::new).collect();
        // Without the incomplete last line that a crash has left.
        let failure = journal.replace(&groups).err();
        Ok(Found { journal, groups, damage, failure })
    }

    /// Who has used the folder.
    pub(super) fn users(&self) -> &Users {
        &self.users
    }

    /// They are in the file's first line, so a change makes the next write replace the file.
    pub(super) fn set_users(&mut self, users: &Users) {
        if self.users != *users {
            self.users = users.clone();
            self.file = None;
        }
    }

    /// Whether all groups have to be written instead of these changes. `must_purge`: no deleted group may stay in the file.
    pub(super) fn needs_all(&self, changes: &Changes, must_purge: bool) -> bool {
        let needs_format =
            changes.iter().any(|(_, group)| group.as_deref().map(format_of) > Some(self.format));
        let needs_purge = must_purge && (self.is_appended || !changes.is_empty());
        self.file.is_none() || self.size > self.compact_at || needs_format || needs_purge
    }

    /// Writes and syncs changes.
    pub(super) fn write(&mut self, changes: &Changes) -> Result<(), StorageError> {
        let mut text = Vec::new();
        add_line(
            &mut text,
            &changes.iter().map(|(id, group)| Change::new(*id, group.as_deref())).collect::<Vec<_>>(),
        );
        let Some(file) = &mut self.file else {
            return Err(StorageError::new(&self.folder, io::Error::other("the file is not open")));
        };
        if let Err(error) = file.write_all(&text).and_then(|()| file.sync_data()) {
            self.file = None;
            return Err(StorageError::new(&self.folder, error));
        }
        self.size += text.len() as u64;
        self.is_appended = true;
        Ok(())
    }

    /// Writes and syncs all groups into a new file, which takes the place of the old one.
    pub(super) fn replace(&mut self, groups: &[Arc<Group>]) -> Result<(), StorageError> {
        self.file = None;
        self.try_replace(groups).map_err(|error| StorageError::new(&self.folder, error))
    }

    fn try_replace(&mut self, groups: &[Arc<Group>]) -> io::Result<()> {
        let mut text = Vec::new();
        self.format = groups.iter().map(|group| format_of(group)).max().unwrap_or(FORMAT_PLAIN);
        add_line(&mut text, &Header { format: self.format, users: self.users.clone() });
        for group in groups {
            add_line(&mut text, &[Change::new(group.id(), Some(group))]);
        }
        let new = self.folder.join("outbox.new");
        let mut file = OpenOptions::new().write(true).create(true).truncate(true).open(&new)?;
        file.write_all(&text)?;
        file.sync_all()?;
        fs::rename(&new, self.path())?;
        sync_folder(&self.folder)?;
        self.size = text.len() as u64;
        self.compact_at = COMPACT_BYTES_MIN.max(2 * self.size);
        self.file = Some(file);
        self.is_appended = false;
        Ok(())
    }

    fn path(&self) -> PathBuf {
        self.folder.join("outbox.jsonl")
    }
}

/// Only where it can be done: Windows does not open folders, and syncs renames by itself.
fn sync_folder(folder: &Path) -> io::Result<()> {
    if cfg!(unix) { File::open(folder)?.sync_all() } else { Ok(()) }
}

fn free_name(base: &Path) -> PathBuf {
    let names = (1..).map(|n| base.with_extension(format!("{n}.jsonl")));
    names.into_iter().find(|path| !path.exists()).unwrap_or_else(|| base.to_owned())
}

impl Change {
    fn new(id: MessageId, group: Option<&Group>) -> Self {
        let Some(group) = group else { return Self::Drop(id) };
        let plain = |message: &NewMessage| {
            let data =
                if message.kind() == ItemKind::Redaction { Data::default() } else { message.data.clone() };
            NewMessage { id: message.id, data, sent: message.sent, attributes: None }
        };
        let attributes = match format_of(group) > FORMAT_PLAIN {
            true => group.messages.iter().map(SavedAttributes::of).collect(),
            false => Vec::new(),
        };
        let publish = Publish {
            room: RoomRef { room: Some(group.room.clone()), life: group.life.as_ref().map(|life| life.id) },
            messages: group.messages.iter().map(plain).collect(),
            expect: None,
            hold_ms: None,
            timeout_ms: None,
        };
        let text = encode_command_json(&Command::Publish(publish));
        let text = String::from_utf8(text.into()).expect("JSON is text: data was checked when it was sent");
        let publish = RawValue::from_string(text).expect("the codec writes JSON");
        let Group { author, written, tried, together, ended, .. } = group.clone();
        let Identity { user, subject, is_unknown: unknown_author } = author;
        Self::Put(Box::new(Saved {
            publish,
            user,
            subject,
            unknown_author,
            written,
            tried,
            together,
            may_be_stored: group.may_be_stored,
            ended,
            destination: group.life.clone(),
            attributes,
        }))
    }
}

impl Saved {
    fn read(self) -> Option<Group> {
        let publish: Publish = serde_json::from_str(self.publish.get()).ok()?;
        let RoomRef { room, life } = publish.room;
        let Self { user, subject, unknown_author, written, tried, together, ended, attributes, .. } = self;
        let (room, mut messages) = (room?, publish.messages);
        attributes.into_iter().zip(&mut messages).for_each(|(saved, message)| saved.restore(message));
        let group = Group {
            room,
            life: self.destination.or(life.map(KnownLife::from)),
            messages,
            author: Identity { user, subject, is_unknown: unknown_author },
            written,
            tried,
            may_be_stored: self.may_be_stored,
            together,
            ended,
        };
        (!group.messages.is_empty()).then_some(group)
    }
}

fn add_line<T: Serialize + ?Sized>(text: &mut Vec<u8>, value: &T) {
    let json = serde_json::to_vec(value).expect("ids, numbers, texts and raw JSON have a JSON form");
    text.extend_from_slice(format!("{:016x} ", xxh3_64(&json)).as_bytes());
    text.extend_from_slice(&json);
    text.push(b'\n');
}

/// The JSON of a line; `None` if it is damaged.
fn checked(line: &[u8]) -> Option<&str> {
    let (sum, json) = std::str::from_utf8(line).ok()?.split_once(' ')?;
    (u64::from_str_radix(sum, 16).ok()? == xxh3_64(json.as_bytes())).then_some(json)
}

/// The groups in a file, and how many of its lines are damaged. Fills in `users`.
fn read(
    text: &[u8],
    folder: &Path,
    users: &mut Users,
) -> Result<(BTreeMap<MessageId, Group>, usize), StorageError> {
    let (mut groups, mut damaged) = (BTreeMap::new(), 0);
    let complete = text.iter().rposition(|byte| *byte == b'\n').unwrap_or(0);
    for line in text[..complete].split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
        let Some(json) = checked(line) else {
            damaged += 1;
            continue;
        };
        let Ok(changes) = serde_json::from_str::<Vec<Change>>(json) else {
            match serde_json::from_str(json) {
                Ok(Header { format, .. }) if format > FORMAT_CONVERSATIONS => {
                    return Err(StorageError::Newer { folder: folder.to_owned(), format });
                }
                Ok(header) => *users = header.users,
                Err(_) => damaged += 1,
            }
            continue;
        };
        for change in changes {
            match change {
                Change::Drop(id) => drop(groups.remove(&id)),
                Change::Put(saved) => match saved.read() {
                    Some(group) => drop(groups.insert(group.id(), group)),
                    None => damaged += 1,
                },
            }
        }
    }
    Ok((groups, damaged))
}
