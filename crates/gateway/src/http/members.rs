//! `POST /v1/direct`, which opens a direct conversation, and `DELETE /v1/users/{user}/rooms/{room}`, with which a user leaves a room.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use http::StatusCode;
use roomkeeper_auth::{Action, Identity};
use roomkeeper_identity::{check, forbidden};
use roomkeeper_owner::{LocalRoom, SingleCommand};
use roomkeeper_protocol::{Command, Conversation, Create, Error, ErrorCode, Reply, Revoke};
use roomkeeper_relay::Failure;
use roomkeeper_room::MEMBERSHIP_NEEDS_FORMAT_8;
use roomkeeper_types::{Actions, DirectMeta, Member, RoomName, UserId};
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;

use super::credentials::{self, Caller};
use super::direct_names::{self, HASH_DIGITS};
use super::forward::HttpCall;
use super::request::{RoomRequest, ask, body, param};
use super::response::{Rejection, json};
use crate::edge::Edge;

/// The body of `POST /v1/direct`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Direct {
    user: UserId,
    other: UserId,
    prefix: Option<String>,
    meta: Option<BTreeMap<String, Box<RawValue>>>,
}

impl Direct {
    /// The conversation's name, if the pair has this hash.
    fn room(&self, hash: &str) -> Result<RoomName, Error> {
        let name = format!("{}{hash}", self.prefix.as_deref().unwrap_or("dm:"));
        name.parse().map_err(|error| Error::bad_request(format!("prefix: {error}")))
    }

    /// Refuses what is wrong whatever the secret is, so that such a request creates none.
    fn check(&self, identity: &Identity) -> Result<(), Error> {
        if !identity.manages_shared_rooms() {
            let why = "opening a direct conversation needs a token that allows create and manage";
            return Err(Error::new(ErrorCode::Forbidden, why));
        }
        for (field, user) in [("user", &self.user), ("other", &self.other)] {
            if user.is_alias() {
                return Err(Error::bad_request(format!("{field}: {user} stands for an erased user")));
            }
        }
        self.room(&"0".repeat(HASH_DIGITS)).map(drop)
    }

    fn create(&self) -> Create {
        let Self { user, other, meta, .. } = self;
        let users = [Some(user), Some(other).filter(|other| *other != user)].into_iter().flatten();
        let conversation = Conversation {
            meta: Some(DirectMeta::new(user, other, meta.clone().unwrap_or_default()).encode()),
            receipts: true,
            members: Some(
                users.map(|user| Member { user: user.clone(), actions: Actions::MEMBER }).collect(),
            ),
        };
        Create { conversation: Box::new(conversation), if_missing: true, ..Create::default() }
    }
}

/// `POST /v1/direct`.
pub(crate) async fn direct(State(edge): State<Arc<Edge>>, request: Request) -> Result<Response, Rejection> {
    let (parts, sent) = request.into_parts();
    let caller = Caller::of(&edge.rooms, &parts);
    let identity = &credentials::of_request(edge.rooms.access(), &parts, &caller)?;
    let text = body(&edge, edge.rooms.limits(caller.is_relay()).max_frame, sent).await?;
    let direct: &Direct =
        &serde_json::from_slice(&text).map_err(|error| Error::bad_request(format!("body: {error}")))?;
    direct.check(identity)?;
    check_format(&edge)?;

    let pair = (&direct.user, &direct.other);
    let secret = direct_names::secret(&edge.rooms, identity).await?;
    let name = direct.room(&direct_names::hash(&secret, pair))?;
    if !identity.allows(Action::Manage, &name) {
        return Err(forbidden(&name).into());
    }
    // Otherwise a caller without a token would become a third member, and blocks would not apply.
    let identity = &identity.as_backend_of(&name);
    let create = Command::Create(direct.create());
    let create = &SingleCommand::accept(&edge.rooms, identity.clone(), create, Some(&name))?;
    let request =
        RoomRequest { room: name, ask: ask(&parts, &caller)?, caller, parts, body: Body::from(text) };
    let call = &HttpCall::new(&edge, request).await?;
    call.charge_sender(identity.user(), create.command().properties().messages)?;
    let open = |room: LocalRoom, _| async move {
        if let Reply::Create(created) = create.run(room.clone(), call.address(), call.deadline.reply).await?
            && created.existed
        {
            room.reopen(identity, created.life, pair).await?;
        }
        Ok::<_, Failure>(())
    };
    call.run(true, open).await?;
    Ok(json(StatusCode::OK, &json!({ "room": call.room })))
}

/// `DELETE /v1/users/{user}/rooms/{room}`.
pub(crate) async fn leave(
    State(edge): State<Arc<Edge>>,
    mut request: RoomRequest,
) -> Result<Response, Rejection> {
    let identity = &request.allow_any(&edge, &Action::ALL)?;
    let user = param(&mut request.parts, &edge, "user").await?;
    let user: &UserId = &user.parse().map_err(|error| Error::bad_request(format!("user: {error}")))?;
    if user != identity.user() && !identity.allows(Action::Manage, &request.room) {
        return Err(forbidden(&request.room).into());
    }
    check(identity, &Command::Revoke(Revoke::default()), Some(&request.room))?;
    check_format(&edge)?;
    let call = HttpCall::new(&edge, request).await?;
    call.charge_sender(identity.user(), 1)?;
    let sender = (identity, call.address());
    call.run(true, |room, _| async move { room.leave(sender, user).await }).await?;
    Ok(json(StatusCode::OK, &json!({})))
}

/// An owner of an earlier release does not know these routes.
fn check_format(edge: &Edge) -> Result<(), Error> {
    if edge.rooms.host().is_upgrade_finished() {
        Ok(())
    } else {
        Err(Error::bad_request(MEMBERSHIP_NEEDS_FORMAT_8))
    }
}
