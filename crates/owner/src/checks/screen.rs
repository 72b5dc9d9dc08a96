//! Decides from the rows which publishes no check gets to see: retries of stored or refused ones, and those of senders who may not publish.
//!
//! The log would refuse such senders too, but by then they may have a grant, and their unchecked messages would be stored.

use roomkeeper_host::{View, errors};
use roomkeeper_protocol::{Error, RefusedItem};
use roomkeeper_room::read::{self, RoomInfo};
use roomkeeper_room::{Act, Authority, Command, NewMessage, PublishId, Rights, RowsError};
use roomkeeper_types::{Access, ItemKind, LifeId, RefusalCause, Timestamp, Via};

use super::job::{Job, QueueKey};

/// What a round needs to know of a publish.
pub(super) struct Subject {
    pub(super) messages: Vec<NewMessage>,
    life: Option<LifeId>,
    is_hold: bool,
    authority: Authority,
}

impl Subject {
    pub(super) fn of(job: &Job) -> Self {
        Self {
            messages: job.messages().to_vec(),
            life: job.life(),
            is_hold: matches!(job.command, Command::Hold(_)),
            authority: match &job.command {
                Command::Publish(publish) => publish.authority(),
                _ => Authority::Member,
            },
        }
    }

    pub(super) fn id(&self, key: &QueueKey) -> PublishId {
        PublishId::new(&key.room, &key.from, Via::Client, &self.messages)
    }

    /// All messages of a publish have the same kind.
    pub(super) fn is_redaction(&self) -> bool {
        let attributes = self.messages.first().and_then(|new| new.payload.attributes());
        attributes.is_some_and(|attributes| attributes.kind == ItemKind::Redaction)
    }
}

/// What becomes of a publish.
#[derive(Clone)]
pub(super) enum Decision {
    /// No check applies to its room.
    Bypass,
    /// It goes on to be stored.
    Accept,
    /// The log answers it and stores nothing, as long as the room has this life.
    Probe(Option<LifeId>),
    /// A probe for a hold with ids that the room may forget at any moment. The log answers it as a publish.
    ProbeAsPublish(LifeId),
    /// Its sender may not publish.
    Forbid(Error),
    /// A check refuses these messages, of which there is at least one.
    Refuse(Vec<RefusedItem>),
    /// Its result is unknown.
    Fail(Error),
}

/// One entry for each publish. `None`: the checks decide.
pub(super) fn screen(
    rows: &View,
    key: &QueueKey,
    subjects: &[Subject],
    now: Timestamp,
) -> Result<Vec<Option<Decision>>, RowsError> {
    let Some(room) = read::room(rows, &key.room)? else {
        // Another shard may have stored it, so it must not be refused here.
        let is_elsewhere = read::forward(rows, &key.room)?.is_some();
        let decide = |it: &Subject| {
            if is_elsewhere || it.life.is_some() {
                Ok(Some(Decision::Probe(None)))
            } else {
                earlier_refusal(rows, key, it)
            }
        };
        return subjects.iter().map(decide).collect();
    };
    let rights = Rights::read(rows, &room, &key.from, Authority::Member, now)?;
    let mut decisions = Vec::with_capacity(subjects.len());
    for subject in subjects {
        let rights = Rights { authority: subject.authority, ..rights };
        decisions.push(if subject.is_redaction() {
            None
        } else if let Some(probe) = probe(rows, &room, subject)? {
            Some(probe)
        } else if let Err(refusal) = rights.check(Act::Write) {
            Some(Decision::Forbid(errors::refused(&refusal)))
        } else {
            earlier_refusal(rows, key, subject)?
        });
    }
    Ok(decisions)
}

/// Refuses the copy of a publish that a check has refused lately.
fn earlier_refusal(rows: &View, key: &QueueKey, subject: &Subject) -> Result<Option<Decision>, RowsError> {
    let Some(index) = subject.id(key).refused_index(rows)? else { return Ok(None) };
    let id = subject.messages[index as usize].id;
    let reason = RefusalCause::REFUSED_EARLIER_REASON.to_owned();
    Ok(Some(Decision::Refuse(vec![RefusedItem { id, index, reason }])))
}

/// Leaves it to the log, if that would answer it as a duplicate, or refuse it for a reason that lasts.
fn probe(rows: &View, room: &RoomInfo, subject: &Subject) -> Result<Option<Decision>, RowsError> {
    let as_sent = Decision::Probe(Some(room.life));
    let is_of_other_life = subject.life.is_some_and(|life| life != room.life);
    if is_of_other_life || (subject.is_hold && room.options.access == Access::Granted) {
        return Ok(Some(as_sent));
    }
    for new in &subject.messages {
        if read::knows(rows, room.life, new.id)? {
            let may_be_held_anew = subject.is_hold && !read::is_held(rows, room.life, new.id)?;
            return Ok(Some(if may_be_held_anew { Decision::ProbeAsPublish(room.life) } else { as_sent }));
        }
    }
    Ok(None)
}
