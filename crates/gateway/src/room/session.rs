//! Rooms that are sessions of an app: how they begin, are used and end.

use bytes::Bytes;
use roomkeeper_auth::Identity;
use roomkeeper_protocol::{Data, Error, ErrorCode, NewMessage, Publish, PublishOk, RoomRef};
use roomkeeper_room::{Command, RoomOptions};
use roomkeeper_types::{LifeId, MessageId, Via};
use serde::Deserialize;

use super::LocalRoom;
use crate::app::{REMOVED, has_app_failed};
use crate::identity::session_over;

/// What an app answers to the event that ended its room's session. Same text in clients/app/src/library.js.
const OVER: &[u8] = b"\"over\"";
/// Messages that a session keeps, and bytes of their data: anybody may begin one.
const MESSAGES_MAX: u64 = 1_000;
const BYTES_MAX: u64 = 256 << 10;

/// A publish of these events, which are JSON.
pub(crate) fn publish_of(
    events: impl IntoIterator<Item = (MessageId, Bytes)>,
    life: Option<LifeId>,
) -> Publish {
    let message = |(id, event)| NewMessage { id, data: Data::Json(event), sent: None };
    let messages = events.into_iter().map(message).collect();
    let room = RoomRef { room: None, life };
    Publish { room, messages, expect: None, hold_ms: None, timeout_ms: None }
}

impl LocalRoom {
    /// Publishes an event in a session; `begins`: it is the first one and creates the room.
    ///
    /// # Errors
    /// As the command `publish`; `gone`: the session is over.
    pub(crate) async fn use_session(
        &self,
        identity: &Identity,
        publish: Publish,
        begins: bool,
    ) -> Result<PublishOk, Error> {
        let mut command = self.publish_command(None, identity, publish);
        if let Command::Publish(publish) = &mut command {
            publish.create = begins.then(|| self.session_options());
        }
        match self.published(self.submit_within(command, None).await, 1) {
            Err(error) if error.code == ErrorCode::NotFound || is_refused_as_over(&error) => {
                Err(session_over())
            }
            done => done,
        }
    }

    fn session_options(&self) -> RoomOptions {
        let defaults = RoomOptions::from(self.edge.config.room_defaults);
        let least = |default: Option<u64>, most| Some(default.map_or(most, |default| default.min(most)));
        RoomOptions {
            retain_messages: least(defaults.retain_messages, MESSAGES_MAX),
            retain_bytes: least(defaults.retain_bytes, BYTES_MAX),
            ..defaults
        }
    }

    /// Ends the room's session, if the room is there: the app's `ended` runs, then the room is deleted.
    ///
    /// # Errors
    /// The outcome is unknown. It may be tried again: `ended` runs once.
    pub(crate) async fn end_session(&self, id: MessageId) -> Result<(), Error> {
        let Some(info) = self.find(None).await? else { return Ok(()) };
        let event = Bytes::from_static(br#"{"type":"end","why":"closed"}"#);
        self.wake(publish_of([(id, event)], Some(info.life)), true).await
    }

    /// Publishes what the room has told itself for this time. An [`Ending`] has to come alone: if it ends a session, the
    /// room is deleted.
    ///
    /// An owner that fails in between leaves the event due, and the next owner does all of it again. The event's id is known then,
    /// so it changes nothing, and its answer still says that the session is over.
    ///
    /// # Errors
    /// The outcome is unknown, or the app refused the event.
    pub(crate) async fn wake(&self, publish: Publish, is_last_attempt: bool) -> Result<(), Error> {
        if self.edge.apps.is_waiting(&self.owned, &self.name).await {
            // The log would refuse the event, at the cost of an entry each time.
            return Err(Error::new(ErrorCode::Unavailable, "the room's app was removed, and may come back"));
        }
        let life = publish.room.life;
        let ending = publish.messages.first().and_then(|message| Ending::of(message.data.bytes()));
        let is_gone = |error: &Error| matches!(error.code, ErrorCode::NotFound | ErrorCode::Recreated);
        match self.publish(&Identity::of_app(&self.name, Via::Timer), publish).await {
            Ok(ok) if ok.answers.first().is_some_and(|answer| **answer == *OVER) => {}
            Ok(_) => return Ok(()),
            // What a room told itself ends with it.
            Err(error) if is_gone(&error) => return Ok(()),
            Err(error) if error.code.is_retryable() || ending.is_none() => return Err(error),
            // Only the app knows whether the time is up.
            Err(error) if ending == Some(Ending::Expire) && has_app_failed(&error) && !is_last_attempt => {
                return Err(error);
            }
            Err(error) if !self.edge.apps.is_session(&self.owned, &self.name).await => return Err(error),
            // The session ends even if its app fails at that. The app's log has the reason.
            Err(_) => {}
        }
        match self.delete(life).await {
            Err(error) if is_gone(&error) => Ok(()),
            done => done,
        }
    }
}

/// Whether an event was refused since the app has ended the session, or is gone itself: the room is deleted soon.
fn is_refused_as_over(error: &Error) -> bool {
    error.items.iter().any(|item| ["the session is over", REMOVED].contains(&&*item.reason))
}

/// An event that may end a session, if its room tells it itself.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The session ends if its time is up.
    Expire,
    /// It ends now.
    End,
}

impl Ending {
    /// `None`: it is another event.
    pub(crate) fn of(event: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        struct Event<'a> {
            #[serde(rename = "type")]
            kind: &'a str,
        }
        match serde_json::from_slice::<Event<'_>>(event).ok()?.kind {
            "expire" => Some(Self::Expire),
            "end" => Some(Self::End),
            _ => None,
        }
    }
}
