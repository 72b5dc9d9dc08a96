//! Decides what erasing some users takes in each room. No I/O but reading rows.
//!
//! The decisions follow from the rows alone, so an owner that takes over a half-erased room completes it, and a second erasure
//! changes nothing in a room that is done.

use std::collections::BTreeMap;

use bytes::Bytes;
use roomkeeper_export::removals::{NameFinder, SESSION_ROW};
use roomkeeper_room::row::GrantRow;
use roomkeeper_room::tombstones::{Removed, Tombstone, TombstoneId};
use roomkeeper_room::{Authorship, HoldId, Item, Rows, RowsError, authorship, read};
use roomkeeper_types::{
    Access, Action, Actions, ConsumerId, DirectMeta, ItemKind, LifeId, Offset, RoomName, UserId, Via,
};
use serde::{Deserialize, Serialize};

use crate::walk::{Entry, Room, Settings, Visitor};

/// The most users that one walk looks for.
pub const USERS_MAX: usize = 64;

/// A direct conversation has its two users, and without tokens its backend. A few moderators may have joined.
const DIRECT_GRANTS_MAX: u32 = 8;

/// What to do for one user in one room, as far as one page shows.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Work {
    /// Messages, edits and streamed answers to those messages that are not redacted yet.
    pub(crate) offsets: Vec<Offset>,
    /// Items that name the user, if the user has an alias.
    pub(crate) renamed: Vec<Offset>,
    /// See [`Erasure::alias`](crate::Erasure::alias).
    pub(crate) alias: Option<UserId>,
    /// The new `meta` of the user's direct conversation.
    pub(crate) meta: Option<Bytes>,
    /// Whether the user is a member of a room with a manager.
    pub(crate) may_manage: bool,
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
    /// Whether the user is the room's creator, or may not return to it as a member.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_remembered: bool,
    /// Whether items other than an `erasure` item get the user's alias.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_renamed: bool,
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
    /// By the index in `users`. An alias counts as its user, because a half-erased room has both.
    aliases: Vec<Option<UserId>>,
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
            aliases: vec![None; users.len()],
            users,
            reaches_unknown_authors,
            known: BTreeMap::new(),
            work: BTreeMap::new(),
        }
    }

    /// Also finds what names the users. `aliases` has one entry for each.
    pub(crate) fn with_aliases(self, aliases: Vec<Option<UserId>>) -> Self {
        assert_eq!(aliases.len(), self.users.len(), "each user has an alias or none");
        Self { aliases, ..self }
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
        let index = self.index_of(user)?;
        Some((index, self.known.entry(index).or_default()))
    }

    fn index_of(&self, name: &UserId) -> Option<usize> {
        let mut names = self.users.iter().zip(&self.aliases);
        names.position(|(user, alias)| user == name || alias.as_ref() == Some(name))
    }

    /// The work for a user who is being erased, unless the room is their own, which is deleted as a whole.
    fn work_for(&mut self, room: &Room, user: &UserId) -> Option<&mut Work> {
        let (index, &mut found) = self.meet(user).filter(|_| !room.is_private_to(user))?;
        let work = self.work_at(room, index, found);
        work.has_app = room.row.app.is_some();
        Some(work)
    }

    fn work_at(&mut self, room: &Room, index: usize, found: Findings) -> &mut Work {
        let work = self.work.entry((room.life, room.row.name.clone(), index)).or_default();
        work.alias.clone_from(&self.aliases[index]);
        work.may_manage = found.has_grant && room.row.tallies.managers > 0;
        work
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
            if self.aliases[index].is_some()
                && !room.is_private_to(user)
                && (room.row.creator.as_ref() == Some(user)
                    || tombstone(rows, room, user)?.is_some_and(|it| it.on_return != Actions::MEMBER))
            {
                self.known.entry(index).or_default().is_remembered = true;
            }
        }
        Ok(())
    }

    fn visit_names(&mut self, room: &Room, item: &Item) {
        let is_erasure = item.attributes().kind == ItemKind::Erasure;
        for name in item.users() {
            if self.index_of(&name).is_none_or(|index| self.aliases[index].is_none()) {
                continue;
            }
            if let Some((_, findings)) = self.meet(&name).filter(|_| !is_erasure) {
                findings.needs_item = true;
                findings.is_renamed |= !name.is_alias();
            }
            if !name.is_alias()
                && let Some(work) = self.work_for(room, &name)
            {
                work.renamed.push(item.offset);
            }
        }
    }

    fn visit_item(&mut self, room: &Room, item: &Item) {
        let attributes = item.payload.attributes().unwrap_or_default();
        if let Some((_, findings)) = attributes.user.as_ref().and_then(|user| self.meet(user))
            && attributes.kind == ItemKind::Erasure
        {
            // An erasure before format 8 has left names, which readers have too.
            findings.needs_item = findings.is_renamed;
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
        let direct = if self.aliases.iter().any(Option::is_some) { Direct::read(rows, room)? } else { None };
        for index in 0..self.users.len() {
            let user = &self.users[index];
            let meta = match direct.as_ref().filter(|_| self.aliases[index].is_some()) {
                Some(direct) => direct.after_erasure(rows, room, user)?,
                None => None,
            };
            let is_session = has_app
                && room.row.creator.as_ref().is_some_and(|creator| self.index_of(creator) == Some(index))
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
            let is_known = known.is_some() || meta.is_some() || is_session || trimmed == Authorship::Author;
            if !is_known && !may_be_author {
                continue;
            }
            let stays = !is_session && !room.is_private_to(user);
            let needs_item = stays && (found.has_grant || found.needs_item || may_be_author);
            let last = Findings { needs_item, has_app: has_app && stays && is_known, is_session, ..found };
            let work = self.work_at(room, index, last);
            (work.last, work.meta) = (Some(last), meta);
        }
        Ok(())
    }
}

/// A room that is a direct conversation.
struct Direct {
    meta: DirectMeta,
    grants: Vec<(UserId, GrantRow)>,
}

impl Direct {
    fn read<R: Rows>(rows: &R, room: &Room) -> Result<Option<Self>, RowsError> {
        if !room.row.conversation.has_meta || room.row.tallies.grants > DIRECT_GRANTS_MAX {
            return Ok(None);
        }
        let Some(info) = read::stored_life(rows, room.life)? else { return Ok(None) };
        let Some(meta) = read::meta(rows, &info)?.and_then(|meta| DirectMeta::parse(&meta)) else {
            return Ok(None);
        };
        Ok(Some(Self { meta, grants: read::grants(rows, room.life, None, DIRECT_GRANTS_MAX as usize)? }))
    }

    /// Its new `meta`, if the user is one of the two, or was and has left.
    fn after_erasure<R: Rows>(
        &self,
        rows: &R,
        room: &Room,
        user: &UserId,
    ) -> Result<Option<Bytes>, RowsError> {
        let has_entered =
            self.grants.iter().any(|(member, _)| member == user) || tombstone(rows, room, user)?.is_some();
        let others =
            self.grants.iter().filter(|(member, grant)| member != user && !grant.actions.has(Action::Manage));
        let is_party = self.meta.users().any(|named| named == *user) || (has_entered && others.count() < 2);
        Ok(self.meta.after_erasure().filter(|_| is_party))
    }
}

/// The record of what the user's grant has lost.
fn tombstone<R: Rows>(rows: &R, room: &Room, user: &UserId) -> Result<Option<Tombstone>, RowsError> {
    if room.row.options.access != Access::Granted {
        return Ok(None);
    }
    Tombstone::read(rows, TombstoneId::new(&room.row.name, room.row.created, Removed::Grant(user)))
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
                self.visit_names(room, &item);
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
