//! Removes erased names, and erased and redacted content, from the records of an export, and adds the items that tell readers to drop their copies.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};

use bytes::Bytes;
use roomkeeper_room::hash::Digest;
use roomkeeper_room::message_log::{IdState, KnownId};
use roomkeeper_room::transfer::{FileRecord, Header, Record, erasure_timer_id, redaction_timer_id};
use roomkeeper_room::{CACHED_ITEMS_MAX, Item, Payload, Sender};
use roomkeeper_types::{
    Actions, Attachment, Attributes, DirectMeta, Epoch, FileId, ItemKind, MessageId, Offset, RoomName,
    Timestamp, UserId, Via,
};

use super::erased::redacted_event;
use super::{AsOf, Erased, NameFinder, Probe, SESSION_ROW, erased_event};

/// Most ids in a filter's memory, at about 60 bytes each.
const IDS_MAX: usize = 4_000_000;
/// A room with more users counts as knowing everybody.
const USERS_MAX: usize = 100_000;

/// Why an export cannot be imported. A retry does not help.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FilterError {
    /// The erasure deleted the whole room.
    #[error("it is a private room or a session of {0}, who was erased")]
    Erased(UserId),
    /// The filter has reached its bound.
    #[error("an import applies at most {IDS_MAX} redactions, and the room has more")]
    TooManyRemovals,
}

/// What the export has of an erased user.
#[derive(Default)]
struct Traces {
    /// Whether readers may have content of the user, unless the export has the `erasure` item.
    has_content: bool,
    has_item: bool,
    /// Whether the user wrote trimmed messages, whose copies only the name identifies.
    has_trimmed: bool,
}

/// Filters one export. Records must pass in their order.
pub struct Filter {
    header: Header,
    /// Sorted by user.
    erasures: Vec<Erased>,
    names: NameFinder,
    /// By index in `erasures`.
    traces: BTreeMap<usize, Traces>,
    /// The erased names under which a new user has written.
    reused: HashSet<usize>,
    /// The ids of the erasures that the room's app has not handled.
    untold: HashSet<MessageId>,
    users: HashSet<UserId>,
    /// The items of erased users. Streams that reply to them count as redacted.
    erased_items: HashSet<MessageId>,
    /// Those among the newest items that lost their content here, with their senders' indexes in `erasures`. Devices may have them.
    cached: VecDeque<(Offset, MessageId, usize)>,
    /// The targets of known redactions that the export lacks.
    redactions: HashSet<MessageId>,
    /// The items that lost their content here, if later records may refer to them, with their new digests.
    emptied: HashMap<MessageId, Digest>,
    /// The files of the latest item, if it lost its content here. Their records follow it.
    removed_files: Vec<FileId>,
    /// The messages that need a `redaction` item.
    unannounced: BTreeSet<MessageId>,
    /// Those of them that the room's app has yet to be told of. `None`: it was trimmed, and its author is unknown.
    unhandled: BTreeMap<MessageId, Option<Sender>>,
    /// The name in the export.
    original: RoomName,
    /// The export was made at this time or later.
    newest: Timestamp,
    /// Whether the export is dated, and any user who was erased since may have written its trimmed messages.
    lacks_authors: bool,
    /// Whether it lists the authors of all trimmed messages.
    has_all_authors: bool,
    next: Offset,
}

impl Filter {
    /// A filter for an export of the room `original`.
    ///
    /// # Errors
    /// [`FilterError::Erased`].
    pub fn new(
        original: &RoomName,
        header: Header,
        as_of: Option<&AsOf>,
        mut erasures: Vec<Erased>,
    ) -> Result<Self, FilterError> {
        erasures.extend(as_of.iter().flat_map(|as_of| &as_of.erasures).cloned());
        erasures.sort_by(|a, b| a.user.cmp(&b.user));
        // The cluster's record comes first, and keeps its id.
        erasures.dedup_by(|other, kept| {
            let is_same = other.user == kept.user;
            if is_same {
                kept.finished = kept.finished.zip(other.finished).map(|(a, b)| a.max(b));
                kept.alias = kept.alias.take().or(other.alias.take());
            }
            is_same
        });
        // Nodes write the audit log, under names that a user could have too.
        erasures.retain(|_| !original.is_audit());
        let owns = |erased: &&Erased| original.user().is_some() && original.belongs_to(&erased.user);
        if let Some(erased) = erasures.iter().find(owns).filter(|erased| erased.covers(header.created)) {
            return Err(FilterError::Erased(erased.user.clone()));
        }
        Ok(Self {
            names: NameFinder::new(erasures.iter().map(|erased| &erased.user)),
            traces: BTreeMap::new(),
            reused: HashSet::new(),
            untold: erasures.iter().map(|erased| erased.id).collect(),
            users: HashSet::new(),
            erased_items: HashSet::new(),
            cached: VecDeque::new(),
            redactions: as_of.iter().flat_map(|as_of| &as_of.redactions).copied().collect(),
            emptied: HashMap::new(),
            removed_files: Vec::new(),
            unannounced: BTreeSet::new(),
            unhandled: BTreeMap::new(),
            original: original.clone(),
            newest: as_of.map_or(header.created, |as_of| as_of.time),
            lacks_authors: as_of.is_some() && header.first > Offset::FIRST && original.user().is_none(),
            has_all_authors: header.first == Offset::FIRST,
            next: header.first,
            erasures,
            header,
        })
    }

    /// The room's creator, as the imported room has it.
    #[must_use]
    pub fn creator(&self) -> Option<UserId> {
        let creator = self.header.creator.as_ref()?;
        Some(self.alias_of(creator, self.header.created).unwrap_or(creator).clone())
    }

    /// What to ask the original before the record passes. An edit or part also asks about its message, whose record may follow it.
    #[must_use]
    pub fn probes(&self, record: &Record) -> Vec<Probe> {
        match record {
            Record::Message(item) if item.has_content() && !self.is_erased(item) => probes_of(item),
            Record::Hold(hold) => hold.items().iter().flat_map(probes_of).collect(),
            Record::Id(id, known) if self.is_trimmed(known) => vec![Probe::Trimmed(*id, known.digest.0)],
            _ => Vec::new(),
        }
    }

    /// Learns that these items were redacted.
    ///
    /// # Errors
    /// [`FilterError::TooManyRemovals`].
    pub fn add_redactions(&mut self, ids: Vec<MessageId>) -> Result<(), FilterError> {
        self.redactions.extend(ids);
        if self.redactions.len().max(self.emptied.len()).max(self.erased_items.len()) > IDS_MAX {
            Err(FilterError::TooManyRemovals)
        } else {
            Ok(())
        }
    }

    /// Returns what is left of a record.
    ///
    /// # Errors
    /// [`FilterError::Erased`].
    pub fn pass(&mut self, mut record: Record) -> Result<Option<Record>, FilterError> {
        let mut is_removed = false;
        match &mut record {
            Record::Message(item) => {
                self.pass_item(item);
                self.rename(item);
            }
            Record::File(FileRecord { id, .. }) | Record::Piece(id, _) => {
                is_removed = self.removed_files.contains(id);
            }
            Record::Id(id, known) => self.pass_id(*id, known),
            Record::Row { key, value } => self.pass_row(key, value)?,
            Record::Hold(hold) => {
                // The original has confirmed such a hold since. Restored, it would show the content again.
                let is_redacted = hold.items().iter().any(|item| self.redaction_of(item).is_some());
                is_removed = self.meet(&hold.from, hold.time).is_some() || is_redacted;
            }
            Record::Cursor { user: Some(user), .. }
            | Record::Notify(user, _)
            | Record::Restriction(user, _) => {
                is_removed = self.meet(user, self.newest).is_some();
            }
            Record::Grant { user, .. } => is_removed = self.meet_author(user),
            Record::Author(Some(user)) => {
                if let Some(traces) = self.meet(user, self.newest) {
                    (traces.has_content, traces.has_trimmed) = (true, true);
                }
            }
            Record::Author(None) => (self.lacks_authors, self.has_all_authors) = (false, true),
            Record::Description { meta: Some(meta), .. } => {
                *meta = self.marked(meta).unwrap_or_else(|| meta.clone());
            }
            Record::Leaf(_)
            | Record::Cursor { user: None, .. }
            | Record::Sender(..)
            | Record::Lineage(_)
            | Record::Description { meta: None, .. }
            | Record::Timer { .. } => {}
        }
        Ok((!is_removed).then_some(record))
    }

    /// The offset after the export's items so far.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        self.next
    }

    /// Whether an erasure began after this filter was made, and may concern the records that have passed.
    #[must_use]
    pub fn has_missed(&self, original: &RoomName, erased: &Erased) -> bool {
        let is_applied =
            self.index_of(&erased.user).is_some_and(|index| self.erasures[index].id == erased.id);
        let may_know_anybody =
            self.header.app.is_some() || original.user().is_some() || self.users.len() == USERS_MAX;
        !is_applied && !original.is_audit() && (may_know_anybody || self.users.contains(&erased.user))
    }

    /// The timers that tell the room's app of the redactions and erased users found so far. Each is returned once.
    pub fn take_events(&mut self) -> Vec<Record> {
        let room = Sender { from: (&self.original).into(), via: Via::Room };
        let redactions = std::mem::take(&mut self.unhandled).into_iter().map(|(id, sender)| Record::Timer {
            id: redaction_timer_id(id),
            at: Timestamp(0),
            event: redacted_event(id, sender.as_ref().unwrap_or(&room)),
        });
        // An event would also remove the rows of a new user of the name.
        let found =
            self.traces.keys().filter(|index| self.header.app.is_some() && !self.reused.contains(index));
        let untold =
            found.map(|index| &self.erasures[*index]).filter(|erased| self.untold.remove(&erased.id));
        let erasures = untold.map(|erased| Record::Timer {
            id: erasure_timer_id(erased.id),
            at: Timestamp(0),
            event: erased_event(&erased.user),
        });
        redactions.chain(erasures).collect()
    }

    /// The records that follow the export's: items for the readers of `room`, and events for its app.
    pub fn announcements(
        &mut self,
        room: &RoomName,
        now: Timestamp,
        new_id: fn() -> MessageId,
    ) -> impl Iterator<Item = Record> + Send {
        let events = self.take_events();
        let later: Vec<_> =
            (0..self.erasures.len()).filter(|index| self.erasures[*index].covers(self.newest)).collect();
        // Items for users who may never have been here must not displace all messages.
        if self.lacks_authors
            && self.header.options.retain_messages.is_none_or(|kept| kept > later.len() as u64)
        {
            later.into_iter().for_each(|index| self.traces.entry(index).or_default().has_content = true);
        }
        let mut erasures = Vec::new();
        for (index, traces) in self.traces.iter().filter(|(_, it)| it.has_content && !it.has_item) {
            let Erased { user, alias, .. } = &self.erasures[*index];
            let shown = match alias.as_ref().filter(|_| self.has_all_authors && !traces.has_trimmed) {
                Some(alias) => {
                    let own = self.cached.iter().filter(|(.., sender)| sender == index);
                    self.unannounced.extend(own.map(|(_, id, _)| *id));
                    alias
                }
                // The item would also remove what a new user of the name has written.
                None if self.reused.contains(index) => continue,
                None => user,
            };
            erasures.push(Attributes::of_user(ItemKind::Erasure, shown.clone(), Actions::NONE));
        }
        let redactions = self.unannounced.iter().map(|id| Attributes::of_target(ItemKind::Redaction, *id));
        let items = redactions.chain(erasures).zip(self.next.get()..).map(move |(attributes, offset)| Item {
            offset: Offset(offset),
            // Staging lowers it to the owner's.
            epoch: Epoch(u64::MAX),
            id: new_id(),
            from: room.into(),
            time: now,
            sent: None,
            payload: Payload::with(&attributes, Payload::withheld()),
            via: Via::Room,
        });
        items.map(Record::Message).chain(events)
    }

    fn pass_item(&mut self, item: &mut Item) {
        self.next = self.next.next();
        self.removed_files.clear();
        self.cached
            .pop_front_if(|(offset, ..)| item.offset.get().saturating_sub(offset.get()) >= CACHED_ITEMS_MAX);
        self.newest = self.newest.max(item.time);
        self.untold.remove(&item.id);
        let attributes = item.payload.attributes().unwrap_or_default();
        if let Some(traces) = attributes.user.as_ref().and_then(|user| self.meet(user, item.time)) {
            traces.has_item |= attributes.kind == ItemKind::Erasure;
        }
        if let (ItemKind::Redaction, Some(target)) = (attributes.kind, attributes.reference) {
            self.redactions.remove(&target);
        }
        if item.via == Via::Client && matches!(attributes.kind, ItemKind::Message | ItemKind::Edit) {
            match self.meet(&item.from, item.time) {
                Some(traces) => (traces.has_content, traces.has_item) = (true, false),
                None => self.reused.extend(self.index_of(&item.from)),
            }
        }
        if self.is_erased(item) {
            self.erased_items.insert(item.id);
            let sender = self.index_of(&item.from).filter(|_| item.has_content());
            self.cached.extend(sender.map(|sender| (item.offset, item.id, sender)));
        } else if item.question().is_some_and(|question| self.erased_items.contains(&question)) {
            self.redactions.insert(item.id);
        }
        let message = attributes.content_of().unwrap_or(item.id);
        let is_announced = self.is_erased(item) || self.emptied.contains_key(&message);
        let redacted = self.redaction_of(item);
        let is_redacted = redacted.is_some();
        if !item.has_content() || !(is_announced || is_redacted) {
            return;
        }
        if let Some(redacted) = redacted.filter(|_| !is_announced) {
            // A part can be redacted alone, but an edit only with its message.
            let target = if attributes.kind == ItemKind::Edit { message } else { redacted };
            let sender = (target == item.id).then(|| Sender { from: item.from.clone(), via: item.via });
            self.announce(target, sender);
        }
        // Without an app, only the author edits a message, and no record repeats its id.
        if is_redacted || self.header.app.is_some() {
            self.emptied.insert(item.id, Digest::of_redacted((&item.from, item.via)));
        }
        self.removed_files.extend(attributes.files().iter().flat_map(Attachment::ids));
        item.payload = item.payload.without_content(true);
    }

    /// Gives the users who were erased after an item their aliases.
    fn rename(&mut self, item: &mut Item) {
        // In a room that has trimmed messages, it may be all that tells devices to drop them.
        if item.attributes().kind == ItemKind::Erasure && self.header.first > Offset::FIRST {
            return;
        }
        for user in item.users() {
            self.remember(&user);
            if let Some(alias) = self.alias_of(&user, item.time) {
                item.rename(&user, alias);
            }
        }
    }

    /// The `meta` of a direct conversation that names a user who was erased after its creation, without that name.
    fn marked(&self, meta: &[u8]) -> Option<Bytes> {
        let meta = DirectMeta::parse(meta)?;
        let is_erased = meta.users().any(|user| self.alias_of(&user, self.header.created).is_some());
        is_erased.then(|| meta.after_erasure())?
    }

    fn alias_of(&self, user: &UserId, time: Timestamp) -> Option<&UserId> {
        self.erasures[self.covering(user, time)?].alias.as_ref()
    }

    fn pass_id(&mut self, id: MessageId, known: &mut KnownId) {
        self.untold.remove(&id);
        if let Some(digest) = self.emptied.get(&id) {
            *known = KnownId { digest: *digest, state: known.state, answer: None };
        } else if self.is_trimmed(known) && self.redactions.contains(&id) {
            *known = KnownId { digest: Digest::UNKNOWN, state: known.state, answer: None };
            self.announce(id, None);
        }
    }

    /// Notes a redaction that the export lacks, for the room's readers and its app.
    fn announce(&mut self, message: MessageId, sender: Option<Sender>) {
        if self.unannounced.insert(message) && self.header.app.is_some() {
            self.unhandled.insert(message, sender);
        }
    }

    fn pass_row(&mut self, key: &[u8], value: &[u8]) -> Result<(), FilterError> {
        if let Some(creator) = self.header.creator.as_ref().filter(|_| key == SESSION_ROW)
            && self.covering(creator, self.header.created).is_some()
        {
            return Err(FilterError::Erased(creator.clone()));
        }
        for index in self.names.find(key).into_iter().chain(self.names.find(value)) {
            if self.erasures[index].covers(self.newest) {
                self.traces.entry(index).or_default();
            }
        }
        Ok(())
    }

    /// Notes that the room knew a user at this time. Returns the user's traces if an erasure covers that time.
    fn meet(&mut self, user: &UserId, time: Timestamp) -> Option<&mut Traces> {
        self.remember(user);
        let index = self.covering(user, time)?;
        Some(self.traces.entry(index).or_default())
    }

    fn remember(&mut self, user: &UserId) {
        if self.users.len() < USERS_MAX && !self.users.contains(user) {
            self.users.insert(user.clone());
        }
    }

    /// Notes a user who may have written trimmed messages. Returns whether the user was erased after the export.
    fn meet_author(&mut self, user: &UserId) -> bool {
        self.meet(user, self.newest).map(|traces| traces.has_content = true).is_some()
    }

    /// The target of a known redaction that covers the item.
    fn redaction_of(&self, item: &Item) -> Option<MessageId> {
        item.attributes().covering_ids(item.id).find(|id| self.redactions.contains(id))
    }

    fn is_erased(&self, item: &Item) -> bool {
        item.via == Via::Client && self.covering(&item.from, item.time).is_some()
    }

    fn is_trimmed(&self, known: &KnownId) -> bool {
        matches!(known.state, IdState::Stored { offset, .. } if offset < self.header.first)
    }

    fn covering(&self, user: &UserId, time: Timestamp) -> Option<usize> {
        self.index_of(user).filter(|index| self.erasures[*index].covers(time))
    }

    fn index_of(&self, user: &UserId) -> Option<usize> {
        self.erasures.binary_search_by(|erased| erased.user.cmp(user)).ok()
    }
}

/// Asks about each redaction that would cover the item.
fn probes_of(item: &Item) -> Vec<Probe> {
    let digest = Digest::of_redacted((&item.from, item.via));
    item.attributes().covering_ids(item.id).map(|id| Probe::Kept(id, digest.0)).collect()
}
