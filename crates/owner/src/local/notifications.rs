//! Tells whom a message still notifies: a backend asks before it sends a push, and a device about the notifications that it shows.

use std::collections::BTreeMap;

use roomkeeper_auth::Identity;
use roomkeeper_delivery::fanout::current_to_protocol;
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_host::View;
use roomkeeper_limits::Payer;
use roomkeeper_protocol::{Error, encode_message_json};
use roomkeeper_room::RowsError;
use roomkeeper_room::read::{self, Notified, RoomInfo, Tail};
use roomkeeper_types::{Action, LifeId, Offset, Timestamp, UserId};
use serde::Serialize;
use serde_json::value::RawValue;

use super::LocalRoom;
use crate::audit::AccessKind;

/// Whom a message notifies now. `completed` and the content are missing if that is nobody.
#[derive(Debug, Default, Serialize)]
pub struct Notifications {
    users: BTreeMap<UserId, Counts>,
    /// For the other users, the older message that notifies them instead.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    replacements: BTreeMap<UserId, Replacement>,
    /// The offset that completes the message: its own, or that of its stream's end.
    #[serde(skip_serializing_if = "Option::is_none")]
    completed: Option<Offset>,
    /// This and `meta` need `history`.
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    meta: Option<Box<RawValue>>,
}

#[derive(Debug, Serialize)]
struct Counts {
    unread: u64,
    mentions: u64,
    badge: u64,
}

#[derive(Debug, Serialize)]
struct Replacement {
    offset: Offset,
    reason: &'static str,
}

struct Question {
    asker: Reader,
    offset: Offset,
    users: Vec<UserId>,
    now: Timestamp,
}

impl LocalRoom {
    /// Which of these users the message at `offset` notifies, after everything acked before the call. A life that is over notifies
    /// nobody. The caller checks that the token may ask about the users.
    ///
    /// # Errors
    /// `rate_limited`, `unavailable`, …
    pub async fn notifications(
        &self,
        identity: &Identity,
        life: Option<LifeId>,
        offset: Offset,
        users: Vec<UserId>,
    ) -> Result<Notifications, Error> {
        let bill = self.rooms.limiter.work.admit_read(Payer::of(identity)).await?;
        let rows = bill.meter(self.current_view().await?);
        let room = self.find_in(&rows, None).await?;
        let Some(room) = room.filter(|room| life.is_none_or(|life| life == room.life)) else {
            return Ok(Notifications::default());
        };
        if identity.allows(Action::History, &self.name) {
            self.audit_read(AccessKind::Read, (&rows, &room), identity, &[Action::History]).await?;
        }
        let question =
            Question { asker: Reader::new(identity, &self.name), offset, users, now: self.owned.now() };
        let tails = self.rooms.tails.clone();
        self.wait_for_rows(move || tails.with(room.life, |tail| question.answer(&rows, &room, tail))).await
    }
}

impl Question {
    fn answer(self, rows: &View, room: &RoomInfo, tail: &mut Tail) -> Result<Notifications, RowsError> {
        let Self { asker, offset, users, now } = self;
        let mut answer = Notifications::default();
        let visibility = asker.visibility(rows, room.life, room.options.access)?;
        let visible = visibility.narrow(room.clone());
        if !visibility.allows_any(&[Action::Subscribe]) || !(visible.first..visible.next).contains(&offset) {
            return Ok(answer);
        }
        let Some(message) = read::history(rows, room.life, offset, offset, 1, 0)?.pop() else {
            return Ok(answer);
        };
        tail.advance(rows, room)?;
        for user in users {
            match tail.notified(rows, room, &message, &user, now)? {
                Notified::Yes { unread, mentions, badge } => {
                    answer.users.insert(user, Counts { unread, mentions, badge });
                }
                Notified::No { replacement: Some(older) } => {
                    answer
                        .replacements
                        .insert(user, Replacement { offset: older.offset, reason: older.reason.name() });
                }
                Notified::No { replacement: None } => {}
            }
        }
        if answer.users.is_empty() {
            return Ok(answer);
        }
        // The shared tail may have seen newer rows.
        let completed = tail.completion(offset).filter(|end| *end < room.next).unwrap_or(offset);
        answer.completed = Some(completed);
        if visibility.allows_any(&[Action::History]) {
            let message =
                current_to_protocol(read::notification_message(rows, room, offset, completed, now)?);
            answer.message = Some(raw_json(&encode_message_json(&message))?);
            answer.meta = read::meta(rows, room)?.map(|meta| raw_json(&meta)).transpose()?;
        }
        Ok(answer)
    }
}

fn raw_json(bytes: &[u8]) -> Result<Box<RawValue>, RowsError> {
    serde_json::from_slice(bytes).map_err(|error| RowsError::Io(error.into()))
}
