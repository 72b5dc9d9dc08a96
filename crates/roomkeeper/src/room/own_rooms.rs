//! `room set` and `room delete` for another user's own room, which only an admin port changes.

use anyhow::{Error, Result};
use bytes::Bytes;
use reqwest::Method;
use roomkeeper_client::Error as ClientError;
use roomkeeper_client::protocol::{ErrorCode, RoomOptions};
use roomkeeper_client::types::{OptionsChange, RoomName};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::cli::ConnectArgs;
use crate::cli::admin::AdminArgs;

/// A command on a room that the client port has refused.
pub(super) struct Retry<'a> {
    pub(super) admin: &'a AdminArgs,
    pub(super) connect: &'a ConnectArgs,
    pub(super) room: &'a RoomName,
    pub(super) refusal: ClientError,
}

impl Retry<'_> {
    pub(super) async fn delete(self) -> Result<()> {
        self.send(Method::DELETE, "", Value::Null).await.map(drop)
    }

    pub(super) async fn set_options(self, change: OptionsChange) -> Result<RoomOptions> {
        #[derive(Deserialize)]
        struct Changed {
            options: RoomOptions,
        }
        let body = self.send(Method::PUT, "/options", json!({ "options": change })).await?;
        Ok(serde_json::from_slice::<Changed>(&body)?.options)
    }

    /// Fails with the first refusal, unless that was for another user's own room.
    async fn send(self, method: Method, below: &str, body: Value) -> Result<Bytes> {
        let Self { admin, connect, room, refusal } = self;
        if refusal.code() != Some(ErrorCode::Forbidden) || room.user().is_none() || room.is_audit() {
            return Err(refusal.into());
        }
        let path = format!("/v1/own-rooms/{}{below}", room.in_path());
        match admin.send(connect, method, &path, &body).await {
            Ok(answer) => answer.map_err(Error::msg),
            Err(error) => {
                let context =
                    format!("another user's own room takes an admin port and the role admin ({error:#})");
                Err(Error::from(refusal).context(context))
            }
        }
    }
}
