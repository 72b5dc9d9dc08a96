//! Erasures that wait for their time. From format 7 on. A record is a version byte, then [`Record`] as JSON, under the user's name.
//!
//! They have their own table, because restores and imports apply every record of an erasure, and must not apply these.
//!
//! ```text
//! waiting ── claim ──→ starting ── the erasure's record exists ──→ removed
//!    └────── cancel ─────────────────────────────────────────────→ removed
//! ```
//!
//! Meta compares and sets the record, so of a claim and a cancellation, exactly one succeeds.

use bytes::Bytes;
use roomkeeper_cluster::{Node, OperateError, RecordTable, Records};
use roomkeeper_types::{ClusterId, MessageId, Timestamp, UserId};
use serde::{Deserialize, Serialize};

use crate::record::{self, Erasure, UPDATE_ATTEMPTS};

pub(crate) const TABLE: RecordTable = RecordTable::ScheduledErasures;
const VERSION: u8 = 1;

/// An erasure that has not begun. Nothing is revoked or removed yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduledErasure {
    /// The user to erase.
    pub user: UserId,
    /// The operator who asked for it.
    pub by: UserId,
    /// When it begins.
    pub due: Timestamp,
    /// How long the user's tokens stay revoked from then on, in milliseconds.
    pub revoke_for_ms: u64,
    /// Whether it will begin, and can be cancelled.
    pub state: ScheduleState,
}

/// The state of a [`ScheduledErasure`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ScheduleState {
    /// It begins when it is due, unless it is cancelled.
    Waiting,
    /// It comes from a backup, and may have been cancelled after that. It does not begin until an operator asks again.
    Suspended,
    /// It is too late to cancel it.
    Starting,
}

/// What meta stores.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) erasure: ScheduledErasure,
    /// The cluster in which it was scheduled.
    cluster: ClusterId,
    /// The user's latest erasure at that time.
    previous: Option<MessageId>,
}

impl Record {
    /// Whether this erasure of the user began after the record was made. The record then has nothing left to do.
    pub(crate) fn is_fulfilled_by(&self, erasure: &Erasure) -> bool {
        self.previous != Some(erasure.id)
    }

    /// Whether the erasure that this node knows fulfils the record.
    pub(crate) fn seems_fulfilled(&self, node: &Node) -> Result<bool, OperateError> {
        Ok(record::get(node, &self.erasure.user)?.is_some_and(|erasure| self.is_fulfilled_by(&erasure)))
    }

    /// Whether the erasure that meta's leader knows fulfils the record.
    pub(crate) async fn is_fulfilled(&self, node: &Node) -> Result<bool, OperateError> {
        let latest = record::confirm(node, &self.erasure.user).await?;
        Ok(latest.is_some_and(|erasure| self.is_fulfilled_by(&erasure)))
    }

    /// Whether a node should begin the erasure, or continue to.
    pub(crate) fn is_due(&self, now: Timestamp) -> bool {
        match self.erasure.state {
            ScheduleState::Waiting => self.erasure.due <= now,
            ScheduleState::Suspended => false,
            ScheduleState::Starting => true,
        }
    }

    fn in_cluster(mut self, cluster: ClusterId) -> Self {
        if self.cluster != cluster && self.erasure.state == ScheduleState::Waiting {
            self.erasure.state = ScheduleState::Suspended;
        }
        self
    }

    fn encode(&self) -> Result<Bytes, OperateError> {
        let mut bytes = vec![VERSION];
        serde_json::to_writer(&mut bytes, self).map_err(|error| OperateError::Refused(error.to_string()))?;
        Ok(bytes.into())
    }

    fn decode(cluster: ClusterId, user: &str, bytes: &[u8]) -> Result<Self, OperateError> {
        let read = match bytes {
            [VERSION, json @ ..] => serde_json::from_slice::<Self>(json).map_err(|error| error.to_string()),
            _ => Err("a newer release wrote it".to_owned()),
        };
        let unreadable =
            |why| OperateError::Refused(format!("the scheduled erasure of {user} is unreadable: {why}"));
        Ok(read.map_err(unreadable)?.in_cluster(cluster))
    }
}

/// All scheduled erasures in `records`, in the order in which they are due.
pub(crate) fn all(node: &Node, records: &Records) -> Result<Vec<Record>, OperateError> {
    let stored = records.iter().filter(|((table, _), _)| *table == TABLE);
    let all = stored.map(|((_, user), bytes)| Record::decode(node.identity().cluster, user, bytes));
    let mut all = all.collect::<Result<Vec<_>, _>>()?;
    all.sort_by_key(|record| record.erasure.due);
    Ok(all)
}

/// Replaces the user's record with the result of `change`, atomically. Returns the record that it replaced.
///
/// Meta also reports success if the record already has the new value, so another node may have made the same change first.
async fn update(
    node: &Node,
    user: &UserId,
    change: impl Fn(Option<Record>) -> Option<Record>,
) -> Result<Option<Record>, OperateError> {
    for _ in 0..UPDATE_ATTEMPTS {
        let stored = node.records().borrow().get(&(TABLE, user.to_string())).cloned();
        let decode = |bytes: &Bytes| Record::decode(node.identity().cluster, user.as_str(), bytes);
        let old = stored.as_ref().map(decode).transpose()?;
        let value = change(old.clone()).as_ref().map(Record::encode).transpose()?;
        if node.set_record(TABLE, user.to_string(), stored, value).await? {
            return Ok(old);
        }
    }
    Err(OperateError::Unavailable(format!("this node's scheduled erasure of {user} stays out of date")))
}

fn too_late(user: &UserId) -> OperateError {
    OperateError::Refused(format!("the erasure of {user} has begun, and cannot be delayed or cancelled"))
}

/// Stores the erasure in place of an earlier one that still waits.
pub(crate) async fn add(node: &Node, erasure: &ScheduledErasure) -> Result<(), OperateError> {
    let user = &erasure.user;
    let latest = record::confirm(node, user).await?;
    if latest.as_ref().is_some_and(|latest| latest.finished.is_none()) {
        return Err(too_late(user));
    }
    let new = Record {
        erasure: erasure.clone(),
        cluster: node.identity().cluster,
        previous: latest.as_ref().map(|latest| latest.id),
    };
    let is_starting = |old: &Record| {
        old.erasure.state == ScheduleState::Starting
            && !latest.as_ref().is_some_and(|latest| old.is_fulfilled_by(latest))
    };
    let old = update(node, user, |old| old.filter(is_starting).or_else(|| Some(new.clone()))).await?;
    // The erasure may have begun since `latest` was read.
    if old.as_ref().is_some_and(is_starting) || new.is_fulfilled(node).await? {
        return Err(too_late(user));
    }
    Ok(())
}

/// Removes the user's scheduled erasure, and returns it. After a success, it never begins.
pub(crate) async fn cancel(node: &Node, user: &UserId) -> Result<ScheduledErasure, OperateError> {
    let is_starting = |record: &Record| record.erasure.state == ScheduleState::Starting;
    let Some(old) = update(node, user, |old| old.filter(is_starting)).await? else {
        return Err(match record::confirm(node, user).await? {
            Some(erasure) if erasure.finished.is_none() => too_late(user),
            Some(_) => OperateError::Refused(format!("{user} was erased, and no other erasure is scheduled")),
            None => OperateError::Refused(format!("no erasure of {user} is scheduled")),
        });
    };
    // This node may have missed that another one claimed the record, began the erasure and removed the record.
    if is_starting(&old) || old.is_fulfilled(node).await? {
        return Err(too_late(user));
    }
    Ok(old.erasure)
}

/// Ends the time in which a due record can be cancelled. Returns it, unless it was cancelled or postponed first.
pub(crate) async fn claim(
    node: &Node,
    user: &UserId,
    now: Timestamp,
) -> Result<Option<Record>, OperateError> {
    let claim = |mut record: Record| {
        if record.is_due(now) {
            record.erasure.state = ScheduleState::Starting;
        }
        record
    };
    let old = update(node, user, |old| old.map(claim)).await?;
    Ok(old.filter(|old| old.is_due(now)).map(claim))
}

/// Removes a fulfilled record, unless another one has replaced it.
pub(crate) async fn remove(node: &Node, fulfilled: &Record) -> Result<(), OperateError> {
    update(node, &fulfilled.erasure.user, |old| old.filter(|old| old != fulfilled)).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: ClusterId = ClusterId([1; 16]);

    fn stored(state: ScheduleState) -> Bytes {
        let erasure = ScheduledErasure {
            user: "eve".parse().unwrap(),
            by: "ann".parse().unwrap(),
            due: Timestamp(9),
            revoke_for_ms: 1,
            state,
        };
        Record { erasure, cluster: CLUSTER, previous: None }.encode().unwrap()
    }

    #[test]
    fn restore_suspends_an_erasure_unless_it_was_too_late_to_cancel_it() {
        let restored = ClusterId([2; 16]);
        for (state, cluster, is_due) in [
            (ScheduleState::Waiting, CLUSTER, [false, true]),
            (ScheduleState::Waiting, restored, [false, false]),
            (ScheduleState::Starting, restored, [true, true]),
        ] {
            let record = Record::decode(cluster, "eve", &stored(state)).unwrap();
            assert_eq!([8, 9].map(|now| record.is_due(Timestamp(now))), is_due, "{state:?} in {cluster}");
        }
    }
}
