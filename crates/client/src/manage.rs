//! Managing rooms over plain HTTP.

use bytes::Bytes;
use reqwest::Method;
use roomkeeper_protocol::admin::{AppRows, Deletions};
use roomkeeper_protocol::{CommandKind, RoomOptions};
use roomkeeper_types::{OptionsChange, RoomName, UserId};
use serde::Deserialize;

use crate::model::OptionsJson;
use crate::rest::{Purpose, json, reply_to};
use crate::{Client, Error, RoomInfo};

impl Client {
    /// A room's owner, replicas, offsets, options and description, as its owner says.
    ///
    /// # Errors
    /// `not_found`, [`Error::Deadline`].
    pub async fn room_info(&self, room: &RoomName) -> Result<RoomInfo, Error> {
        self.get_json(&format!("/v1/rooms/{}", room.in_path()), &[]).await
    }

    /// Deletes a room and all its messages like [`Room::delete`](crate::Room::delete), but without a socket.
    ///
    /// # Errors
    /// As [`Room::delete`](crate::Room::delete).
    pub async fn delete_room(&self, room: &RoomName) -> Result<(), Error> {
        let answer = self
            .send_any(Purpose::Write, Method::DELETE, &format!("/v1/rooms/{}", room.in_path()), &Bytes::new())
            .await?;
        reply_to(CommandKind::Delete, &answer).map(drop)
    }

    /// Changes a room's limits, and returns all its options. Messages beyond the new limits are deleted. Requires the actions
    /// `manage` and `delete`.
    ///
    /// # Errors
    /// `not_found`, `forbidden`. After an [unknown](Error::is_unknown) outcome the change
    /// is not sent again, because that could undo another client's: read the options, and decide.
    pub async fn set_options(&self, room: &RoomName, change: OptionsChange) -> Result<RoomOptions, Error> {
        #[derive(Deserialize)]
        struct Changed {
            #[serde(with = "OptionsJson")]
            options: RoomOptions,
        }
        let body = serde_json::json!({ "options": change }).to_string().into();
        let (url, body) =
            self.send_once(Method::PATCH, &format!("/v1/rooms/{}", room.in_path()), body).await?;
        json(&url, &body).map(|Changed { options }| options)
    }

    /// Opens the direct conversation of two users for the first of them, and returns its room, whose name begins with `prefix`. The name
    /// depends on this client's user. It is safe to repeat, and requires the actions `create` and `manage`.
    ///
    /// # Errors
    /// `forbidden`, also if somebody else has removed `user` from the room.
    pub async fn open_direct(&self, user: &UserId, other: &UserId, prefix: &str) -> Result<RoomName, Error> {
        #[derive(Deserialize)]
        struct Opened {
            room: RoomName,
        }
        let body = serde_json::json!({ "user": user, "other": other, "prefix": prefix }).to_string().into();
        let (url, body) = self.send_once(Method::POST, "/v1/direct", body).await?;
        json(&url, &body).map(|Opened { room }| room)
    }

    /// Counts what [`Client::set_options`] would delete now, and changes nothing. Requires the same actions.
    ///
    /// # Errors
    /// `not_found`, `forbidden`; [`Error::Deadline`].
    pub async fn count_deletions(&self, room: &RoomName, change: OptionsChange) -> Result<Deletions, Error> {
        let limits = [
            ("retain_ms", change.retain_ms),
            ("retain_messages", change.retain_messages),
            ("retain_bytes", change.retain_bytes),
        ];
        // The room is within its present limits, so removing one changes no count.
        let query: Vec<_> =
            limits.iter().filter_map(|(name, limit)| Some((*name, limit.flatten()?.to_string()))).collect();
        self.get_json(&format!("/v1/rooms/{}/deletions", room.in_path()), &query).await
    }

    /// A page of the rows of a room's app. `after` is `next` of the previous page. Requires the role `admin` and the action
    /// `history`.
    ///
    /// # Errors
    /// `not_found`, `forbidden`; `bad_request`: the room has no app; [`Error::Deadline`].
    pub async fn app_rows(
        &self,
        room: &RoomName,
        table: Option<&str>,
        after: Option<&str>,
    ) -> Result<AppRows, Error> {
        let query = [("table", table), ("after", after), ("limit", Some("1000"))];
        let query: Vec<_> =
            query.iter().filter_map(|(name, value)| Some((*name, (*value)?.to_owned()))).collect();
        self.get_json(&format!("/v1/rooms/{}/rows", room.in_path()), &query).await
    }
}
