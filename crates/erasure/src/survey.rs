//! Decides what erasing some users takes in each room. No I/O but reading rows.
//!
//! The decisions follow from the rows alone, so an owner that takes over a half-erased room completes it, and a second erasure
//! changes nothing in a room that is done.

use std::collections::BTreeMap;

use roomkeeper_export::removals::{NameFinder, SESSION_ROW};
use roomkeeper_room::{Authorship, HoldId, Item, Rows, RowsError, authorship, read};
use roomkeeper_types::{Access, ConsumerId, ItemKind, LifeId, Offset, RoomName, UserId, Via};
use serde::{Deserialize, Serialize};

use crate::walk::{Entry, Room, Settings, Visitor};

/// The most users that one walk looks for.
pub const USERS_MAX: usize = 64;

/// What to do for one user in one room, as far as one page shows.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Work {
    /// Messages, edits and streamed answers to those messages that are not redacted yet.
    pub(crate) offsets: Vec<Offset>,
    pub(crate) consumers: Vec<ConsumerId>,
    pub(crate) holds: Vec<HoldId>,
    /// Whether the room has an app.
    pub(crate) has_app: bool,
    /// Set in the page in which the room ends, if the room knows the user.
    pub(crate) last: Option<Findings>,
}

/// What a whole room has of one user.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Findings {
    pub(crate) has_grant: bool,
    /// Whether the user has a notification setting or a restriction.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_settings: bool,
    /// Whether the user has unattached uploads.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_uploads: bool,
    /// Whether readers may have cached content that no `erasure` item has told them to drop.
    pub(crate) needs_item: bool,
    /// Whether the room has an app, which must be told.
    pub(crate) has_app: bool,
    /// Whether the room is the user's session, which is deleted.
    pub(crate) is_session: bool,
    /// The latest `erasure` item of the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) erased_at: Option<Offset>,
}

/// A room, and a user by its index in the survey.
pub(crate) type Target = (LifeId, RoomName, usize);

/// Looks for several users in one walk.
pub(crate) struct Survey {
    users: Vec<UserId>,
    names: NameFinder,
    /// Whether a room that does not know who wrote its trimmed items counts every user as an author.
    reaches_unknown_authors: bool,
    /// The users that the current room knows.
    known: BTreeMap<usize, Findings>,
    work: BTreeMap<Target, Work>,
}

impl Survey {
    pub(crate) fn new(users: Vec<UserId>, reaches_unknown_authors: bool) -> Self {
        Self {
            names: NameFinder::new(&users),
            users,
            reaches_unknown_authors,
            known: BTreeMap::new(),
            work: BTreeMap::new(),
        }
    }

    /// What the current room has shown of a user so far.
    pub(crate) fn findings(&self, index: usize) -> Option<Findings> {
        self.known.get(&index).copied()
    }

    /// Takes over an earlier survey's [findings](Self::findings), to continue in the middle of a room.
    pub(crate) fn restore(&mut self, index: usize, findings: Option<Findings>) {
        self.known.extend(findings.map(|findings| (index, findings)));
    }

    /// The work that the pages since the last call have found.
    pub(crate) fn take_work(&mut self) -> BTreeMap<Target, Work> {
        std::mem::take(&mut self.work)
    }

    /// The index of a user who is being erased. Notes that the room knows them.
    fn meet(&mut self, user: &UserId) -> Option<(usize, &mut Findings)> {
        let index = self.users.iter().position(|erased| erased == user)?;
        Some((index, self.known.entry(index).or_default()))
    }

    /// The work for a user who is being erased, unless the room is their own, which is deleted as a whole.
    fn work_for(&mut self, room: &Room, user: &UserId) -> Option<&mut Work> {
        let (index, _) = self.meet(user).filter(|_| !room.is_private_to(user))?;
        let work = self.work.entry((room.life, room.row.name.clone(), index)).or_default();
        work.has_app = room.row.app.is_some();
        Some(work)
    }

    fn begin_room<R: Rows>(&mut self, rows: &R, room: &Room) -> Result<(), RowsError> {
        self.known.clear();
        for (index, user) in self.users.iter().enumerate() {
            if room.row.options.access == Access::Granted && read::grant(rows, room.life, user)?.is_some() {
                self.known.insert(index, Findings { has_grant: true, ..Findings::default() });
            }
            if room.settings(rows, user)? != Settings::default() {
                self.known.entry(index).or_default().has_settings = true;
            }
            if room.row.files.is_some() && !read::uploads(rows, room.life, user)?.is_empty() {
                self.known.entry(index).or_default().has_uploads = true;
            }
        }
        Ok(())
    }

    fn visit_item(&mut self, room: &Room, item: &Item) {
        let attributes = item.payload.attributes().unwrap_or_default();
        if let Some((_, findings)) = attributes.user.as_ref().and_then(|user| self.meet(user))
            && attributes.kind == ItemKind::Erasure
        {
            findings.needs_item = false;
            findings.erased_at = Some(item.offset);
        }
        if item.via != Via::Client {
            return;
        }
        let Some((_, findings)) = self.meet(&item.from) else { return };
        if matches!(attributes.kind, ItemKind::Message | ItemKind::Edit) {
            findings.needs_item = true;
            if !attributes.is_redacted
                && let Some(work) = self.work_for(room, &item.from)
            {
                work.offsets.push(item.offset);
            }
        }
    }

    fn visit_answer<R: Rows>(&mut self, rows: &R, room: &Room, item: &Item) -> Result<(), RowsError> {
        let Some(question) = item.question() else { return Ok(()) };
        let question = roomkeeper_room::Target::read(rows, room.life, question)?;
        if let Some(user) = question.author()
            && let Some(work) = self.work_for(room, user)
        {
            work.offsets.push(item.offset);
        }
        Ok(())
    }

    fn finish_room<R: Rows>(&mut self, rows: &R, room: &Room) -> Result<(), RowsError> {
        let has_app = room.row.app.is_some();
        for (index, user) in self.users.iter().enumerate() {
            let is_session = has_app
                && room.row.creator.as_ref() == Some(user)
                && read::app_row(rows, room.life, SESSION_ROW)?.is_some();
            let known = self.known.remove(&index);
            let found = known.unwrap_or_default();
            // Read last, because retention may overtake the walk.
            let trimmed = match found.erased_at {
                Some(offset) if offset >= room.row.first => Authorship::NoAuthor,
                Some(_) | None => authorship(rows, room.life, room.row.first, user)?,
            };
            let may_be_author = match trimmed {
                Authorship::Author => true,
                Authorship::NoAuthor => false,
                // Only its user writes to a private room.
                Authorship::Unknown => self.reaches_unknown_authors && room.row.name.user().is_none(),
            };
            let is_known = known.is_some() || is_session || trimmed == Authorship::Author;
            if !is_known && !may_be_author {
                continue;
            }
            let stays = !is_session && !room.is_private_to(user);
            let needs_item = stays && (found.has_grant || found.needs_item || may_be_author);
            let last = Findings { needs_item, has_app: has_app && stays && is_known, is_session, ..found };
            self.work.entry((room.life, room.row.name.clone(), index)).or_default().last = Some(last);
        }
        Ok(())
    }
}

impl Visitor for Survey {
    const READS_APP_ROWS: bool = true;

    fn visit<R: Rows>(&mut self, rows: &R, room: &Room, entry: Entry) -> Result<(), RowsError> {
        // Nodes write the audit log, under names that a user could have too.
        if room.row.name.is_audit() && !matches!(entry, Entry::Cursor(..)) {
            return Ok(());
        }
        match entry {
            Entry::Begin => self.begin_room(rows, room)?,
            Entry::Cursor(cursor, _) => {
                if let Some(work) = self.work_for(room, &cursor.user) {
                    work.consumers.push(cursor.consumer);
                }
            }
            Entry::Hold(hold) => {
                if let Some(work) = hold.items.first().and_then(|item| self.work_for(room, &item.from)) {
                    work.holds.push(hold.id);
                }
            }
            Entry::AppRow { key, value } => {
                for index in self.names.find(&key).into_iter().chain(self.names.find(&value)) {
                    self.known.entry(index).or_default();
                }
            }
            Entry::Item(item) => {
                self.visit_item(room, &item);
                self.visit_answer(rows, room, &item)?;
            }
            // A file is removed with its message.
            Entry::File(_) => {}
            Entry::End => self.finish_room(rows, room)?,
        }
        Ok(())
    }
}
