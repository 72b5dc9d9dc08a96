//! Before the app runs: reads the senders' grants and restrictions and the targets of edits and redactions, and decides which publishes the app sees.
//!
//! The log checks these again. This step keeps the app from running for a publish that is forbidden, and gives handlers their inputs.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use roomkeeper_room::{Item, NewMessage, PayloadKind, Publish, RowsError, Sender, Target as Stored, read};
use roomkeeper_rooms::host::View;
use roomkeeper_sandbox::{Event, EventKind, Publish as Events, Refusal, Target};
use roomkeeper_types::{
    Access, Action, Actions, Attributes, ItemKind, LifeId, MessageId, RefusalCause, RoomName,
    SMALL_ROOM_GRANTS, Timestamp, UserId, Via,
};

use super::Job;
use crate::executor::removal::Absence;

/// Bytes of targets that one round reads. They all go to the worker.
const TARGET_BYTES: usize = 16 << 20;

/// What becomes of a publish before the app runs.
pub(super) enum Screened {
    /// The app handles it.
    Open(Events),
    /// The log answers it: the room knows its ids, or its sender may not send it.
    Skipped,
    /// The room's own messages, such as the deltas of a call. They are stored without running a handler.
    Own,
    /// It is refused, unless the log has a more exact reason.
    Refused(Refusal),
}

/// The message that an edit or redaction names, and which of the two it is.
pub(super) fn target_of(new: &NewMessage) -> Option<(ItemKind, MessageId)> {
    let attributes = new.payload.attributes().filter(|attributes| attributes.kind != ItemKind::Message)?;
    Some((attributes.kind, attributes.reference?))
}

/// What has to be read for one publish.
pub(super) struct Query {
    /// Its sender, if that needs a grant.
    user: Option<UserId>,
    /// Its sender, if a restriction would forbid the publish.
    restrictable: Option<UserId>,
    targets: Vec<MessageId>,
}

impl Query {
    pub(super) fn of(job: &Job, access: Access) -> Self {
        let Job { publish, is_known, .. } = job;
        let messages = publish.messages.iter().filter(|_| !is_known);
        Self {
            user: (!is_known && needs_grant(publish, access)).then(|| publish.from.clone()),
            restrictable: (!is_known && is_restrictable(publish)).then(|| publish.from.clone()),
            targets: messages.filter_map(target_of).map(|(_, id)| id).collect(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.user.is_none() && self.restrictable.is_none() && self.targets.is_empty()
    }
}

fn needs_grant(publish: &Publish, access: Access) -> bool {
    access == Access::Granted && publish.via == Via::Client && !publish.is_exempt
}

/// All messages of a publish have the same kind.
fn is_restrictable(publish: &Publish) -> bool {
    let is_redaction = matches!(publish.messages.first().and_then(target_of), Some((ItemKind::Redaction, _)));
    publish.via == Via::Client && !publish.is_exempt && !is_redaction
}

fn mentions_all(new: &NewMessage) -> bool {
    new.payload.attributes().and_then(|it| it.mentions).is_some_and(|it| it.all)
}

/// What forbids publishes, besides a missing grant.
#[derive(Default)]
struct Prohibitions {
    restricted: HashSet<UserId>,
    /// Whether only managers may mention `all`.
    is_large_room: bool,
}

impl Prohibitions {
    fn read(rows: &View, life: LifeId, queries: &[Query], now: Timestamp) -> Result<Self, RowsError> {
        let Some(room) = read::life(rows, life)? else { return Ok(Self::default()) };
        let senders: HashSet<_> = queries.iter().filter_map(|query| query.restrictable.as_ref()).collect();
        let mut restricted = HashSet::new();
        for user in senders {
            if read::restriction(rows, &room, user)?.is_some_and(|until| until > now) {
                restricted.insert(user.clone());
            }
        }
        Ok(Self { restricted, is_large_room: room.grants > SMALL_ROOM_GRANTS })
    }

    /// `actions`: the sender's grant, if it needs one.
    fn forbid(&self, publish: &Publish, actions: Option<Actions>) -> bool {
        let is_limited = self.is_large_room && actions.is_some_and(|actions| !actions.has(Action::Manage));
        (self.restricted.contains(&publish.from) && is_restrictable(publish))
            || (is_limited && publish.messages.iter().any(mentions_all))
    }
}

/// What the rows say about the publishes of a round.
#[derive(Default)]
pub(super) struct Facts {
    /// The senders' grants. `None`: there is no room yet, and its creator gets all actions.
    grants: Option<HashMap<UserId, Actions>>,
    prohibitions: Prohibitions,
    targets: HashMap<MessageId, Stored>,
    /// The first publish whose targets exceed [`TARGET_BYTES`]. Nothing more was read.
    pub(super) overflow: Option<usize>,
}

impl Facts {
    pub(super) fn read(
        rows: &View,
        life: LifeId,
        queries: &[Query],
        now: Timestamp,
    ) -> Result<Self, RowsError> {
        let prohibitions = Prohibitions::read(rows, life, queries, now)?;
        let (mut grants, mut targets, mut bytes) = (HashMap::new(), HashMap::new(), 0);
        for (place, query) in queries.iter().enumerate() {
            if let Some(user) = &query.user {
                if !grants.contains_key(user) {
                    let actions = read::grant(rows, life, user)?.map_or(Actions::NONE, |grant| grant.actions);
                    grants.insert(user.clone(), actions);
                }
                if !grants[user].has(Action::Publish) {
                    continue;
                }
            }
            for id in &query.targets {
                let stored = Stored::read(rows, life, *id)?;
                if let Stored::Kept(item) | Stored::Edited { oldest: item, .. } = &stored {
                    bytes += item.payload.bytes.len();
                }
                if bytes > TARGET_BYTES {
                    return Ok(Self { grants: Some(grants), prohibitions, targets, overflow: Some(place) });
                }
                targets.insert(*id, stored);
            }
        }
        Ok(Self { grants: Some(grants), prohibitions, targets, overflow: None })
    }

    /// Decides about one of the publishes, up to the one at `overflow`.
    pub(super) fn screen(&self, job: &Job, access: Access, absence: Option<Absence>) -> Screened {
        let publish = &job.publish;
        let actions = match &self.grants {
            _ if !needs_grant(publish, access) => None,
            Some(grants) => Some(grants.get(&publish.from).copied().unwrap_or(Actions::NONE)),
            None => Some(Actions::ALL),
        };
        let lacks_grant = actions.is_some_and(|actions| !actions.has(Action::Publish));
        if job.is_known || lacks_grant || self.prohibitions.forbid(publish, actions) {
            return Screened::Skipped;
        }
        let refuse = |index, reason: &str, cause| {
            Screened::Refused(Refusal { index, reason: reason.to_owned(), cause, fault: None })
        };
        if let Some(absence) = absence {
            return refuse(0, absence.reason(), absence.cause());
        }
        // What a room tells itself comes as a timer.
        if publish.via == Via::Room && publish.from.as_str() == publish.room.as_str() {
            return Screened::Own;
        }
        if self.overflow == Some(0) {
            let reason = "the messages to edit or redact exceed 16 MiB together: name fewer at a time";
            return refuse(0, reason, RefusalCause::Refused);
        }
        let has_manage = actions.map_or(publish.is_exempt, |actions| actions.has(Action::Manage));
        let can_manage = has_manage && publish.via == Via::Client;
        let mut events = Vec::with_capacity(publish.messages.len());
        for (index, new) in (0..).zip(&publish.messages) {
            match self.event(new, &publish.room, can_manage) {
                Ok(event) => events.push(event),
                Err(reason) => return refuse(index, reason, RefusalCause::Refused),
            }
        }
        Screened::Open(Events { from: publish.from.clone(), via: publish.via, can_manage, events })
    }

    /// The message as the worker takes it, or why no handler can.
    fn event(&self, new: &NewMessage, room: &RoomName, can_manage: bool) -> Result<Event, &'static str> {
        let (attributes, content) = new.payload.split();
        let Attributes { kind, reference, mentions, files, .. } =
            attributes.map(|it| *it).unwrap_or_default();
        let target = || {
            let target = reference.and_then(|id| self.target(id, kind, room, can_manage));
            target.map(Box::new).ok_or("ref names no stored message of this room")
        };
        let (kind, data) = match kind {
            ItemKind::Redaction => (EventKind::Redaction(target()?), Bytes::from_static(b"null")),
            _ if content.kind != PayloadKind::Json => {
                return Err("the room has an app, which takes JSON only");
            }
            ItemKind::Edit => (EventKind::Edit(target()?), content.bytes),
            _ => (EventKind::Message(reference), content.bytes),
        };
        Ok(Event { id: new.id, data, kind, mentions, files: files.unwrap_or_default() })
    }

    /// The message that a change of this kind names. A trimmed one has no data, and can only be redacted.
    fn target(&self, id: MessageId, kind: ItemKind, room: &RoomName, can_manage: bool) -> Option<Target> {
        let Sender { from, via } = match self.targets.get(&id)?.clone() {
            Stored::Kept(item) => return kept_target(item),
            Stored::Edited { sender, .. } | Stored::Trimmed(Some(sender)) => sender,
            // The author is unknown, so the handler sees the room in its place.
            Stored::Trimmed(None) | Stored::Forgotten if can_manage => {
                Sender { from: room.into(), via: Via::Room }
            }
            Stored::Trimmed(None) | Stored::Forgotten | Stored::Unknown => return None,
        };
        (kind == ItemKind::Redaction).then_some(Target { id, from, via, data: None, is_redacted: false })
    }
}

/// `None`: the item is not a message.
fn kept_target(item: Item) -> Option<Target> {
    let (attributes, content) = item.payload.split();
    let attributes = attributes.unwrap_or_default();
    let is_redacted = attributes.is_redacted;
    let data = (content.kind == PayloadKind::Json && !is_redacted).then_some(content.bytes);
    let target = Target { id: item.id, from: item.from, via: item.via, data, is_redacted };
    (attributes.kind == ItemKind::Message).then_some(target)
}
