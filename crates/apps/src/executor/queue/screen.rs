//! Before the app runs: reads the senders' grants and restrictions and the targets of edits and redactions, and decides which publishes the app sees.
//!
//! The log checks these again. This step keeps the app from running for a publish that is forbidden, and gives handlers their inputs.

use std::collections::HashMap;

use bytes::Bytes;
use roomkeeper_host::View;
use roomkeeper_room::{
    Act, Authority, Item, NewMessage, PayloadKind, Publish, Rights, RowsError, Sender, Target as Stored, read,
};
use roomkeeper_sandbox::{Event, EventKind, Publish as Events, Refusal, Target};
use roomkeeper_types::{
    Access, Actions, Attributes, ItemKind, LifeId, MessageId, RefusalCause, RoomName, Timestamp, UserId, Via,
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
    /// Its sender, unless that is exempt.
    user: Option<UserId>,
    targets: Vec<MessageId>,
}

impl Query {
    pub(super) fn of(job: &Job) -> Self {
        let Job { publish, is_known, .. } = job;
        let messages = publish.messages.iter().filter(|_| !is_known);
        Self {
            user: (!is_known && publish.authority() != Authority::Exempt).then(|| publish.from.clone()),
            targets: messages.filter_map(target_of).map(|(_, id)| id).collect(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.user.is_none() && self.targets.is_empty()
    }
}

/// All messages of a publish have the same kind.
fn act_of(publish: &Publish) -> Act {
    match publish.messages.first().and_then(target_of) {
        Some((ItemKind::Redaction, _)) => Act::Retract,
        Some(_) | None => Act::Write,
    }
}

/// What the rows say about the publishes of a round.
#[derive(Default)]
pub(super) struct Facts {
    /// The rights of the senders that are not exempt. Empty if there is no room.
    rights: HashMap<UserId, Rights>,
    /// How many grants the room has.
    grants: u32,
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
        // The log refuses what the app makes of a life that is over.
        let Some(room) = read::life(rows, life)? else { return Ok(Self::default()) };
        let mut facts = Self { grants: room.grants, ..Self::default() };
        let mut bytes = 0;
        for (place, query) in queries.iter().enumerate() {
            if let Some(user) = &query.user {
                if !facts.rights.contains_key(user) {
                    facts
                        .rights
                        .insert(user.clone(), Rights::read(rows, &room, user, Authority::Member, now)?);
                }
                if !facts.rights[user].allow(Act::Retract) {
                    continue;
                }
            }
            for id in &query.targets {
                let stored = Stored::read(rows, life, *id)?;
                if let Stored::Kept(item) | Stored::Edited { oldest: item, .. } = &stored {
                    bytes += item.payload.bytes.len();
                }
                if bytes > TARGET_BYTES {
                    return Ok(Self { overflow: Some(place), ..facts });
                }
                facts.targets.insert(*id, stored);
            }
        }
        Ok(facts)
    }

    fn rights_for(&self, publish: &Publish, access: Access) -> Rights {
        let authority = publish.authority();
        match self.rights.get(&publish.from) {
            Some(rights) => Rights { authority, ..*rights },
            // The sender is exempt, or creates the room and gets all actions.
            None => Rights {
                authority,
                grant: authority.needs_grant(access).then_some(Actions::ALL),
                is_blocked: false,
                restricted_until: None,
            },
        }
    }

    /// Decides about one of the publishes, up to the one at `overflow`.
    pub(super) fn screen(&self, job: &Job, access: Access, absence: Option<Absence>) -> Screened {
        let publish = &job.publish;
        let rights = self.rights_for(publish, access);
        let is_allowed =
            rights.allow(act_of(publish)) && rights.check_mentions(&publish.messages, self.grants).is_ok();
        if job.is_known || !is_allowed {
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
        let can_manage = rights.allow(Act::Manage) && publish.via == Via::Client;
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
