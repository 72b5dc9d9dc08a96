//! The unsent messages: a plain value without files, sockets or a clock. docs/sdk-outbox.md specifies their life.
//!
//! Groups that are sent `together` stay separate until they are published. A single growing group could be in flight when a message
//! is added, which would then be deleted with it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use roomkeeper_protocol::{Limits, NewMessage};
use roomkeeper_types::{Attributes, ItemKind, MessageId, RoomName, Timestamp, UserId};
use serde::{Deserialize, Serialize};

use super::part_indexes::PartIndexes;
use super::{Identity, KnownLife};
use crate::{Draft, Error};

/// Several groups share a publish up to this many bytes. A slow link must be able to send it before the server counts as gone.
const PUBLISH_BYTES_MAX: usize = 64 << 10;
/// Bytes that a message takes beside its data.
const MESSAGE_BYTES: usize = 100;
/// Bytes that a mentioned user takes beside the name.
const MENTION_BYTES: usize = 3;

/// The messages of one `send` or `send_all`: the server stores all of them or none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Group {
    pub(super) room: RoomName,
    /// At least one. An edit or redaction is alone.
    pub(super) messages: Vec<NewMessage>,
    /// The user who wrote it, as far as known.
    pub(super) author: Identity,
    /// The room's life at that time, if known.
    pub(super) life: Option<KnownLife>,
    /// When, by this machine's clock.
    pub(super) written: Timestamp,
    /// The server's time at the first attempt. Groups with the same one were published together, and are again.
    pub(super) tried: Option<Timestamp>,
    /// Whether it was queued again under the ids of an attempt whose result is unknown.
    pub(super) may_be_stored: bool,
    /// Stored with the group before it or not at all, if neither was tried before.
    pub(super) together: bool,
    /// Why it is not sent any more.
    pub(super) ended: Option<Ended>,
}

impl Group {
    /// The id of its first message. Groups are sent in the order of their ids.
    pub(super) fn id(&self) -> MessageId {
        self.messages[0].id
    }

    pub(super) fn kind(&self) -> ItemKind {
        self.messages[0].kind()
    }

    /// The message that it edits or redacts, if it is of this kind.
    pub(super) fn target_of(&self, kind: ItemKind) -> Option<MessageId> {
        self.messages[0].attributes.as_ref().filter(|attributes| attributes.kind == kind)?.reference
    }

    /// The message that it edits, or of which it has only parts.
    pub(super) fn content_of(&self) -> Option<MessageId> {
        let mut targets = self.messages.iter().map(|message| message.attributes.as_ref()?.content_of());
        let first = targets.next()?;
        first.filter(|_| targets.all(|target| target == first))
    }

    pub(super) fn has_parts(&self) -> bool {
        self.messages.iter().any(|message| message.attributes.as_ref().is_some_and(|it| it.is_part()))
    }

    pub(super) fn mentions_all(&self) -> bool {
        self.messages.iter().filter_map(NewMessage::mentions).any(|mentions| mentions.all)
    }

    /// The streams that it continues.
    fn streams(&self) -> impl Iterator<Item = MessageId> {
        let attributes = self.messages.iter().filter_map(|message| message.attributes.as_ref());
        attributes.filter(|it| it.is_part()).filter_map(|it| it.reference)
    }

    fn bytes(&self) -> usize {
        let data: usize =
            self.messages.iter().map(|message| message.data.bytes().len() + MESSAGE_BYTES).sum();
        let mentioned = self.messages.iter().filter_map(NewMessage::mentions).flat_map(|it| &it.users);
        data + mentioned.map(|user| user.as_str().len() + MENTION_BYTES).sum::<usize>()
    }

    /// Whether it is stored or refused with the group before it in the room.
    fn is_joined_to(&self, before: &Self) -> bool {
        let is_alike = self.tried == before.tried && self.ended.is_some() == before.ended.is_some();
        self.together && is_alike && before.kind() == ItemKind::Message
    }
}

/// The user who wrote these groups. One that was written offline may not know it.
pub(super) fn user_of(groups: &[Arc<Group>]) -> Option<&UserId> {
    groups.iter().find_map(|group| group.author.user.as_ref())
}

/// The life of the room that these groups are for, if one of them knows it.
pub(super) fn life_of(groups: &[Arc<Group>]) -> Option<&KnownLife> {
    groups.iter().find_map(|group| group.life.as_ref())
}

/// Whether a group is not for the same life, or of the same user, as those before it.
fn differ<T: PartialEq>(known: Option<T>, own: Option<T>, together: bool) -> bool {
    let is_open = together && (known.is_none() || own.is_none());
    known != own && !is_open
}

/// Why a group is not sent any more.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Ended {
    Refused(roomkeeper_protocol::Error),
    /// It may have been stored, so long ago that the server does not know.
    Uncertain,
}

impl Ended {
    pub(super) fn error(&self) -> Error {
        match self {
            Self::Refused(error) => error.clone().into(),
            Self::Uncertain => Error::Uncertain,
        }
    }
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Queue {
    groups: BTreeMap<MessageId, Arc<Group>>,
    /// The groups of other users, which wait for their return.
    hidden: BTreeMap<MessageId, Arc<Group>>,
    /// Rooms with hidden groups that may be the current user's. They count as waiting, since only a `hello` can tell.
    undecided: BTreeSet<RoomName>,
    /// The ids of `groups` by room.
    rooms: HashMap<RoomName, BTreeSet<MessageId>>,
    /// Groups that are being published.
    sending: BTreeSet<MessageId>,
    /// Groups that the disk has not as they are here.
    changed: BTreeSet<MessageId>,
    bytes: usize,
    /// The time part of the last id.
    last: u64,
    part_indexes: PartIndexes,
}

impl Queue {
    /// The groups that an earlier process has left.
    pub(super) fn new(groups: Vec<Arc<Group>>) -> Self {
        let mut queue = Self::default();
        for group in groups {
            queue.put(group);
        }
        for message in queue.groups.values().flat_map(|group| &group.messages) {
            queue.part_indexes.note(message);
        }
        queue.changed.clear();
        queue
    }

    /// Hides the groups of all other users. Those that remain get what is known of this one.
    pub(super) fn show_only(&mut self, identity: &Identity) {
        let mut changed = std::mem::take(&mut self.changed);
        let others: Vec<_> = self.all().filter(|group| !identity.owns(&group.author)).cloned().collect();
        for group in others {
            self.remove(group.id());
            self.hidden.insert(group.id(), group);
        }
        let own: Vec<_> = self.hidden.extract_if(.., |_, group| identity.owns(&group.author)).collect();
        for (_, group) in own {
            self.put(group);
        }
        let is_undecided = |group: &&Arc<Group>| {
            identity.user.is_none() && group.author.subject.is_none() && group.ended.is_none()
        };
        self.undecided = self.hidden.values().filter(is_undecided).map(|group| group.room.clone()).collect();
        let is_known_better = |Identity { user, subject, .. }: &Identity| {
            (user.is_none() || *user == identity.user) && (subject.is_none() || *subject == identity.subject)
        };
        let vague = self.all().filter(|group| group.author != *identity && is_known_better(&group.author));
        // An unknown author must still find the group after another user has opened the folder.
        let vague = vague.filter(|group| !(group.author.is_unknown && group.ended.is_some()));
        for group in vague.cloned().collect::<Vec<_>>() {
            changed.insert(group.id());
            self.put(Arc::new(Group { author: identity.clone(), ..group.as_ref().clone() }));
        }
        self.changed = changed;
    }

    /// Gives the groups that were stored without any author to this one.
    pub(super) fn sign_unsigned(&mut self, author: &Identity) {
        for group in
            self.all().filter(|group| group.author == Identity::default()).cloned().collect::<Vec<_>>()
        {
            self.put(Arc::new(Group { author: author.clone(), ..group.as_ref().clone() }));
        }
    }

    /// The room refuses the current user, so no `hello` comes from there. Its hidden groups stay hidden.
    pub(super) fn expect_no_hello(&mut self, room: &RoomName) {
        self.undecided.remove(room);
    }

    /// A new group, behind all others.
    pub(super) fn add(
        &mut self,
        room: RoomName,
        drafts: Vec<Draft>,
        author: Identity,
        life: Option<KnownLife>,
        together: bool,
        now: Timestamp,
    ) -> Arc<Group> {
        let mut messages: Vec<_> = drafts
            .into_iter()
            .map(|draft| Draft { id: self.new_id(now), sent: Some(now), ..draft }.into_message())
            .collect();
        messages.iter_mut().for_each(|message| self.part_indexes.assign(message));
        let (written, tried, ended) = (now, None, None);
        let group = Arc::new(Group {
            room,
            messages,
            author,
            life,
            written,
            tried,
            may_be_stored: false,
            together,
            ended,
        });
        self.put(group.clone());
        group
    }

    /// Queues ended groups again, as one group with the same ids.
    pub(super) fn revive(
        &mut self,
        groups: &[Arc<Group>],
        author: Identity,
        life: Option<KnownLife>,
    ) -> Arc<Group> {
        for group in groups {
            self.remove(group.id());
        }
        let messages = groups.iter().flat_map(|group| group.messages.clone()).collect();
        let group = Arc::new(Group {
            messages,
            life,
            author,
            tried: None,
            may_be_stored: groups.iter().any(|group| group.tried.is_some() || group.may_be_stored),
            together: false,
            ended: None,
            ..groups[0].as_ref().clone()
        });
        self.put(group.clone());
        group
    }

    /// A UUIDv7 behind all others, also those of former processes whose clock was ahead.
    fn new_id(&mut self, now: Timestamp) -> MessageId {
        self.last = (now.millis() << 12).max(self.last + 1);
        let mut id: u128 = rand::random::<u64>().into();
        id |= (u128::from(self.last >> 12) << 80) | (u128::from(self.last & 0xfff) << 64) | (0x7 << 76);
        id = (id & !(0b11 << 62)) | (0b10 << 62);
        MessageId(id.to_be_bytes())
    }

    /// Adds a group, or replaces the one with its id.
    pub(super) fn put(&mut self, group: Arc<Group>) {
        let id = group.id();
        let last = group.messages.last().map_or(id, |message| message.id);
        let number = u128::from_be_bytes(last.0);
        // 48 bits of time and 12 that count, without the 4 of the version between them.
        let (time, count) = (number >> 80, (number >> 64) & 0xfff);
        self.last = self.last.max(u64::try_from((time << 12) | count).unwrap_or_default());
        self.bytes += group.bytes();
        self.rooms.entry(group.room.clone()).or_default().insert(id);
        self.changed.insert(id);
        if let Some(before) = self.groups.insert(id, group) {
            self.bytes -= before.bytes();
        }
    }

    /// Takes a group out: it was stored or discarded.
    pub(super) fn remove(&mut self, id: MessageId) -> Option<Arc<Group>> {
        let group = self.groups.remove(&id)?;
        self.bytes -= group.bytes();
        self.sending.remove(&id);
        self.changed.insert(id);
        if let Some(ids) = self.rooms.get_mut(&group.room) {
            ids.remove(&id);
            if ids.is_empty() {
                self.rooms.remove(&group.room);
            }
        }
        Some(group)
    }

    /// Lowers the indexes of the parts that follow discarded ones, because the application wants their stream to go on without those.
    pub(super) fn close_gaps(&mut self, discarded: &[Arc<Group>]) {
        let place = |attributes: &Attributes| attributes.reference.zip(attributes.part_index);
        let messages = discarded.iter().flat_map(|group| &group.messages);
        let gaps: Vec<_> = messages.filter_map(|message| place(message.attributes.as_ref()?)).collect();
        if gaps.is_empty() {
            return;
        }
        gaps.iter().for_each(|(stream, _)| self.part_indexes.take_back(*stream));
        let with_parts: Vec<_> = self.groups.values().filter(|group| group.has_parts()).cloned().collect();
        for before in with_parts {
            let mut group = Group::clone(&before);
            for attributes in group.messages.iter_mut().filter_map(|message| message.attributes.as_mut()) {
                if let Some((stream, index)) = place(attributes) {
                    let earlier = gaps.iter().filter(|(of, gap)| *of == stream && *gap < index);
                    attributes.part_index = Some(earlier.fold(index, |index, _| index.saturating_sub(1)));
                }
            }
            if group != *before {
                self.put(Arc::new(group));
            }
        }
    }

    /// Whether there is a group with this id.
    pub(super) fn has(&self, id: MessageId) -> bool {
        self.groups.contains_key(&id)
    }

    /// The group that has a message.
    pub(super) fn find(&self, id: MessageId) -> Option<&Arc<Group>> {
        let has = |group: &&Arc<Group>| group.messages.iter().any(|message| message.id == id);
        self.groups.get(&id).or_else(|| self.groups.values().find(has))
    }

    /// The group that has a message, and those that are stored or refused together with it, in order.
    pub(super) fn together(&self, id: MessageId) -> Vec<Arc<Group>> {
        let Some(found) = self.find(id) else { return Vec::new() };
        let room: Vec<_> = self.of(&found.room).cloned().collect();
        let mut runs = room.chunk_by(|before, group| group.is_joined_to(before));
        runs.find(|run| run.iter().any(|group| Arc::ptr_eq(group, found))).unwrap_or_default().to_vec()
    }

    /// Bytes of all messages.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The groups of all users.
    pub(super) fn to_save(&self) -> Vec<Arc<Group>> {
        self.groups.values().chain(self.hidden.values()).cloned().collect()
    }

    /// All groups of the current user, in order.
    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<Group>> {
        self.groups.values()
    }

    /// A room's groups, in order.
    pub(super) fn of(&self, room: &RoomName) -> impl Iterator<Item = &Arc<Group>> {
        self.rooms.get(room).into_iter().flatten().filter_map(|id| self.groups.get(id))
    }

    /// The refused and uncertain parts of the streams that these groups of one room continue, in order.
    pub(super) fn failed_parts(&self, groups: &[Arc<Group>]) -> Vec<Arc<Group>> {
        let streams: BTreeSet<_> = groups.iter().flat_map(|group| group.streams()).collect();
        if streams.is_empty() {
            return Vec::new();
        }
        let failed = self.of(&groups[0].room).filter(|group| group.ended.is_some());
        failed.filter(|group| group.streams().any(|stream| streams.contains(&stream))).cloned().collect()
    }

    /// The rooms that have groups to send.
    pub(super) fn waiting_rooms(&self) -> Vec<RoomName> {
        let decided = self.rooms.keys().filter(|room| !self.undecided.contains(*room));
        decided.filter(|room| self.has_waiting(room)).chain(&self.undecided).cloned().collect()
    }

    /// Whether a room has groups to send.
    pub(super) fn has_waiting(&self, room: &RoomName) -> bool {
        self.undecided.contains(room) || self.of(room).any(|group| group.ended.is_none())
    }

    pub(super) fn is_sending(&self, id: MessageId) -> bool {
        self.sending.contains(&id)
    }

    /// What to publish next: what was published together before, or as many new groups as fit. They count as tried `now`, the
    /// server's time, if they were not before; returns when that was.
    pub(super) fn next_batch(
        &mut self,
        room: &RoomName,
        limits: Limits,
        now: Timestamp,
    ) -> Option<(Vec<Arc<Group>>, Timestamp)> {
        let mut batch: Vec<Arc<Group>> = Vec::new();
        let (mut count, mut bytes, mut life, mut user) = (0, 0, None, None);
        for group in self.of(room).filter(|group| group.ended.is_none()) {
            count += group.messages.len();
            bytes += group.bytes();
            if let Some(first) = batch.first() {
                // Edits and redactions go one by one, because a refusal concerns only their target.
                let is_other = first.tried != group.tried
                    || (first.kind(), group.kind()) != (ItemKind::Message, ItemKind::Message)
                    || differ(life, group.life.as_ref(), group.together)
                    || differ(user, group.author.user.as_ref(), group.together);
                let is_full = count > limits.max_batch as usize || bytes > PUBLISH_BYTES_MAX;
                if is_other || (is_full && !group.together) {
                    break;
                }
            }
            (life, user) = (life.or(group.life.as_ref()), user.or(group.author.user.as_ref()));
            batch.push(group.clone());
        }
        let tried = batch.first()?.tried;
        if tried.is_none() {
            for group in &mut batch {
                *group = Arc::new(Group { tried: Some(now), ..group.as_ref().clone() });
                self.put(group.clone());
            }
        }
        Some((batch, tried.unwrap_or(now)))
    }

    /// No group of this room is being published any more.
    pub(super) fn rest(&mut self, room: &RoomName) {
        for id in self.rooms.get(room).into_iter().flatten() {
            self.sending.remove(id);
        }
    }

    /// Whether groups are being published, as the user sees it.
    pub(super) fn mark(&mut self, groups: &[Arc<Group>], sending: bool) {
        for id in groups.iter().map(|group| group.id()) {
            if sending && self.groups.contains_key(&id) {
                self.sending.insert(id);
            } else {
                self.sending.remove(&id);
            }
        }
    }

    /// Groups are not sent any more.
    pub(super) fn end(&mut self, groups: &[Arc<Group>], ended: &Ended) {
        self.mark(groups, false);
        for group in groups.iter().filter(|group| self.groups.contains_key(&group.id())).collect::<Vec<_>>() {
            self.put(Arc::new(Group { ended: Some(ended.clone()), ..group.as_ref().clone() }));
        }
    }

    /// What the disk has not, which counts as written from now on.
    pub(super) fn take_changes(&mut self) -> Vec<(MessageId, Option<Arc<Group>>)> {
        let changed = std::mem::take(&mut self.changed).into_iter();
        changed.map(|id| (id, self.groups.get(&id).or_else(|| self.hidden.get(&id)).cloned())).collect()
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_protocol::Data;

    use super::*;

    const ROOM: &str = "general";

    fn add(queue: &mut Queue, size: usize, now: u64) -> MessageId {
        add_to(queue, size, None, false, now)
    }

    fn add_to(queue: &mut Queue, size: usize, user: Option<&str>, together: bool, now: u64) -> MessageId {
        let (room, data) =
            (ROOM.parse().unwrap(), vec![Draft::message(Data::json_string(&"x".repeat(size)))]);
        let user = user.map(|user| user.parse().unwrap());
        queue.add(room, data, Identity::new(user, None), None, together, Timestamp(now)).id()
    }

    fn batch(queue: &mut Queue, now: u64) -> (Vec<MessageId>, u64) {
        let next = queue.next_batch(&ROOM.parse().unwrap(), Limits::default(), Timestamp(now));
        next.map_or_else(Default::default, |(groups, tried)| {
            (groups.iter().map(|group| group.id()).collect(), tried.millis())
        })
    }

    #[test]
    fn ids_ascend_whatever_the_clock_does() {
        let mut queue = Queue::default();
        let mut ids: Vec<_> = [5_000, 5_000, 90, 5_001].map(|now| add(&mut queue, 1, now)).into();
        let mut queue = Queue::new(queue.all().cloned().collect());
        ids.push(add(&mut queue, 1, 70));
        assert!(ids.is_sorted_by(|a, b| a < b), "{ids:?}");
        for id in ids {
            let text = id.to_string();
            assert!(text.as_bytes()[14] == b'7' && "89ab".contains(&text[19..20]), "no UUIDv7: {text}");
        }
    }

    #[test]
    fn groups_tried_together_are_tried_together_again() {
        let mut queue = Queue::default();
        let first = [add(&mut queue, 1, 1), add(&mut queue, 1, 1)];
        assert_eq!(batch(&mut queue, 100), (first.to_vec(), 100));
        let later = add(&mut queue, 1, 1);
        assert_eq!(batch(&mut queue, 200), (first.to_vec(), 100));
        for id in first {
            queue.remove(id);
        }
        assert_eq!(batch(&mut queue, 300), (vec![later], 300));
    }

    #[test]
    fn batch_has_as_many_bytes_as_a_slow_link_takes_but_at_least_one_group() {
        let mut queue = Queue::default();
        let ids = [40_000, 20_000, 20_000, 100_000].map(|size| add(&mut queue, size, 1));
        assert_eq!(batch(&mut queue, 1).0, ids[..2]);
        ids[..2].iter().for_each(|id| drop(queue.remove(*id)));
        assert_eq!(batch(&mut queue, 2).0, ids[2..3]);
        queue.remove(ids[2]);
        assert_eq!(batch(&mut queue, 3).0, ids[3..]);
    }

    #[test]
    fn groups_that_belong_together_share_a_publish_whatever_their_size_and_who_knew_the_user() {
        let mut queue = Queue::default();
        let first = add(&mut queue, 40_000, 1);
        let second = add_to(&mut queue, 40_000, Some("ann"), true, 1);
        let third = add_to(&mut queue, 40_000, None, true, 1);
        let bobs = add_to(&mut queue, 1, Some("bob"), true, 1);
        assert_eq!(batch(&mut queue, 100).0, [first, second, third]);
        let ids = |id| queue.together(id).iter().map(|group| group.id()).collect::<Vec<_>>();
        assert_eq!((ids(third), ids(bobs)), (vec![first, second, third], vec![bobs]));
    }
}
