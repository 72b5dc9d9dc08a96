//! Questions about an export's original, and their answers from the rows of its shard. Nodes exchange both as JSON.

use roomkeeper_room::read::{self, RoomInfo};
use roomkeeper_room::tombstones::{Removed, Tombstone, TombstoneId};
use roomkeeper_room::{Rows, RowsError};
use roomkeeper_types::{
    Access, Actions, GrantStart, ItemKind, Life, LifeId, MessageId, NotifyLevel, NotifySetting, Offset,
    RoomName, Timestamp, UserId,
};
use serde::{Deserialize, Serialize};

/// Most entries of a question or an answer.
pub const PAGE_MAX: usize = 1_000;

/// A question about the room that was created at this time. Its name is the address of the request.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Query {
    /// The time in the export's header.
    pub created: Timestamp,
    /// The question.
    pub question: Question,
}

/// What an import asks.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Question {
    /// The redactions in the log, from this offset on.
    Log(Offset),
    /// Which of these items were redacted. A deleted room answers too.
    Redacted(Vec<Probe>),
    /// The grants after this user's.
    Grants(Option<UserId>),
    /// The latest grants of those of these users who have lost actions. A deleted room answers too.
    Revoked(Vec<UserId>),
    /// The room's description. From format 6 on, like the next two.
    Description,
    /// The notification settings of one level, after this user's.
    Settings(NotifyLevel, Option<UserId>),
    /// The restrictions after this user's.
    Restrictions(Option<UserId>),
    /// The room that has the name, whenever it was created. From format 8 on, like the next one.
    Room,
    /// The offsets of the items with these ids.
    Offsets(Vec<MessageId>),
}

/// An item of the export. The digest of an id changes when its item is redacted, in every format.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Probe {
    /// The export has its content, or that of one of its edits or parts. With the digest that a redaction would leave.
    Kept(MessageId, [u8; 16]),
    /// The export has only its id. With the exported digest.
    Trimmed(MessageId, [u8; 16]),
}

/// The answer to any question. The fields of other questions are empty.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Answer {
    /// The original's life, if it exists.
    pub life: Option<LifeId>,
    /// That life's history, with a page of grants or as the answer to [`Question::Room`].
    pub described: Option<Life>,
    /// Whether it exists and has grants.
    pub is_granted: bool,
    /// How far the log was read.
    pub log: Option<LogPage>,
    /// The ids of redacted items.
    pub redacted: Vec<MessageId>,
    /// Grants, sorted as they were asked for.
    pub grants: Vec<Grant>,
    /// The room's description.
    pub description: Option<Description>,
    /// Notification settings, by user.
    #[serde(default)]
    pub settings: Vec<(UserId, NotifySetting)>,
    /// The ends of restrictions, by user.
    #[serde(default)]
    pub restrictions: Vec<(UserId, Timestamp)>,
    /// One for each id of the question. `None`: the room has no such item, or has forgotten it.
    #[serde(default)]
    pub offsets: Vec<Option<Offset>>,
}

/// A room's description.
#[derive(Debug, Serialize, Deserialize)]
pub struct Description {
    /// Its `meta`, byte for byte.
    pub meta: Option<Vec<u8>>,
    /// Whether members see how far the others have read.
    pub receipts: bool,
    /// See [`RoomInfo::settings_revision`].
    pub revision: u32,
}

/// A read of the log's uncounted items, which include all removals.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct LogPage {
    /// How many were read. Fewer than [`PAGE_MAX`] end the log.
    pub count: usize,
    /// Where to continue.
    pub next: Offset,
    /// How many the room has ever had.
    pub uncounted: u64,
}

/// A user's grant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The user.
    pub user: UserId,
    /// None if it is revoked.
    pub actions: Actions,
    /// What the user may read of the room's past.
    #[serde(flatten)]
    pub since: GrantStart,
    /// When its tombstone was written. `None`: it is from the room itself, or from a node before format 8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recorded: Option<Timestamp>,
}

impl Grant {
    /// A grant that a room or its export has.
    #[must_use]
    pub fn new(user: UserId, actions: Actions, since: GrantStart) -> Self {
        Self { user, actions, since, recorded: None }
    }

    /// The latest grant of a user who has lost actions.
    #[must_use]
    pub fn of_tombstone(user: UserId, tombstone: Tombstone) -> Self {
        Self { recorded: Some(tombstone.time()), ..Self::new(user, tombstone.actions, tombstone.since) }
    }
}

impl Query {
    /// Answers from one view of the shard that holds the name `room`.
    ///
    /// # Errors
    /// The rows could not be read.
    pub fn answer(&self, rows: &impl Rows, room: &RoomName) -> Result<Answer, RowsError> {
        let is_original =
            |room: &RoomInfo| room.created == self.created || matches!(self.question, Question::Room);
        let original = read::room(rows, room)?.filter(is_original);
        let life = original.as_ref().map(|room| room.life);
        let is_granted = original.as_ref().is_some_and(|room| room.options.access == Access::Granted);
        let tombstone = |removed| Tombstone::read(rows, TombstoneId::new(room, self.created, removed));
        let mut answer = Answer { life, is_granted, ..Answer::default() };
        match (&self.question, &original) {
            (Question::Log(_) | Question::Grants(_) | Question::Room | Question::Offsets(_), None) => {}
            (Question::Description | Question::Settings(..) | Question::Restrictions(_), None) => {}
            (Question::Description, Some(original)) => {
                answer.description = Some(Description {
                    meta: read::meta(rows, original)?.map(Vec::from),
                    receipts: original.receipts,
                    revision: original.settings_revision,
                });
            }
            (Question::Settings(level, after), Some(original)) => {
                answer.settings = read::users_at_level(rows, original, *level, after.as_ref(), PAGE_MAX)?;
            }
            (Question::Restrictions(after), Some(original)) => {
                answer.restrictions = read::restrictions(rows, original, after.as_ref(), PAGE_MAX)?;
            }
            (Question::Room, Some(original)) => answer.described = Some(read::describe(rows, original)?),
            (Question::Offsets(ids), Some(original)) => {
                let offsets = ids.iter().map(|id| read::offset_of(rows, original.life, *id));
                answer.offsets = offsets.collect::<Result<_, _>>()?;
            }
            (Question::Log(from), Some(original)) => answer.read_log(rows, original, *from)?,
            (Question::Grants(after), Some(original)) => {
                answer.described = Some(read::describe(rows, original)?);
                for (user, grant) in read::grants(rows, original.life, after.as_ref(), PAGE_MAX)? {
                    answer.grants.push(Grant::new(user, grant.actions, grant.since));
                }
            }
            (Question::Redacted(probes), _) => {
                for probe @ (Probe::Kept(id, digest) | Probe::Trimmed(id, digest)) in probes {
                    let current = life.map(|life| read::digest(rows, life, *id)).transpose()?.flatten();
                    let has_digest = current.is_some_and(|current| current.0 == *digest);
                    let is_redacted = match probe {
                        Probe::Kept(..) => has_digest || tombstone(Removed::Content(*id))?.is_some(),
                        Probe::Trimmed(..) => !has_digest && tombstone(Removed::Content(*id))?.is_some(),
                    };
                    answer.redacted.extend(is_redacted.then_some(*id));
                }
            }
            (Question::Revoked(users), _) => {
                for user in users {
                    if let Some(latest) = tombstone(Removed::Grant(user))? {
                        answer.grants.push(Grant::of_tombstone(user.clone(), latest));
                    }
                }
            }
        }
        Ok(answer)
    }
}

impl Answer {
    fn read_log(&mut self, rows: &impl Rows, room: &RoomInfo, from: Offset) -> Result<(), RowsError> {
        let items = read::uncounted(rows, room, from, PAGE_MAX)?;
        let next = items.get(PAGE_MAX - 1).map_or(room.next, |(offset, _)| offset.next());
        self.log = Some(LogPage { count: items.len(), next, uncounted: room.uncounted });
        let redactions = items.iter().filter(|(_, attributes)| attributes.kind == ItemKind::Redaction);
        self.redacted = redactions.filter_map(|(_, attributes)| attributes.reference).collect();
        Ok(())
    }
}
