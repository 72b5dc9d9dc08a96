//! The REST forms of the commands on a room. Each is read into the command that a socket would bring, and carried out
//! as that.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use bytes::Bytes;
use http::{StatusCode, Uri};
use roomkeeper_auth::{Action, Identity};
use roomkeeper_identity::check;
use roomkeeper_protocol::{
    Command, Error, From, Grants, History, Isolation, Limits, Placement, Presence, RoomRef, Watch,
    decode_commit_json, decode_create_json, decode_edit_json, decode_grant_json, decode_hold_json,
    decode_publish_json, decode_redact_json, decode_revoke_json, decode_signal_json, validate,
};
use roomkeeper_rooms::limits::Publisher;
use roomkeeper_rooms::{Attempt, LocalRoom, is_repeatable};
use roomkeeper_types::{LifeId, Offset, RoomName, UserId};
use serde::Deserialize;
use tokio::time::Instant;

use super::forward::HttpCall;
use super::request::{RoomRequest, life, param, query};
use super::response::{Rejection, long_reply, reply};
use crate::edge::Edge;

type Handled = Result<Response, Rejection>;

/// `POST /v1/rooms/{room}/messages`.
pub(crate) async fn publish(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Handled {
    let read = |_: &_, body: &_, limits: &_| decode_publish_json(body, limits).map(Command::Publish);
    execute(edge, request, &[Action::Publish], read).await
}

/// `POST /v1/rooms/{room}/edit`.
pub(crate) async fn edit(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Handled {
    let read = |_: &_, body: &_, limits: &_| decode_edit_json(body, limits).map(Command::Publish);
    execute(edge, request, &[Action::Publish], read).await
}

/// `POST /v1/rooms/{room}/redact`.
pub(crate) async fn redact(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Handled {
    let read = |_: &_, body: &_, limits: &_| decode_redact_json(body, limits).map(Command::Publish);
    execute(edge, request, &[Action::Publish], read).await
}

/// `POST /v1/rooms/{room}/grant`.
pub(crate) async fn grant(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Handled {
    let read = |_: &_, body: &_, _: &_| decode_grant_json(body).map(Command::Grant);
    execute(edge, request, &Action::ALL, read).await
}

/// `POST /v1/rooms/{room}/revoke`.
pub(crate) async fn revoke(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Handled {
    let read = |_: &_, body: &_, _: &_| decode_revoke_json(body).map(Command::Revoke);
    execute(edge, request, &Action::ALL, read).await
}

/// `GET /v1/rooms/{room}/grants`.
pub(crate) async fn grants(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Handled {
    #[derive(Deserialize)]
    struct GrantsQuery {
        after: Option<UserId>,
        limit: Option<u32>,
    }
    let read = |uri: &_, _: &_, _: &_| {
        let GrantsQuery { after, limit } = query(uri)?;
        Ok(Command::Grants(Grants { room: RoomRef::default(), after, limit }))
    };
    execute(edge, request, &Action::ALL, read).await
}

/// `GET /v1/rooms/{room}/messages`.
pub(crate) async fn history(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Handled {
    let read = |uri: &_, _: &_, _: &_| read_history(uri).map(Command::History);
    execute(edge, request, &[Action::History], read).await
}

/// `GET /v1/rooms/{room}/presence`.
pub(crate) async fn presence(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Handled {
    #[derive(Deserialize)]
    struct PresenceQuery {
        after: Option<String>,
    }
    let read = |uri: &_, _: &_, _: &_| {
        let PresenceQuery { after } = query(uri)?;
        Ok(Command::Presence(Presence { room: RoomRef::default(), after }))
    };
    execute(edge, request, &[Action::Presence], read).await
}

/// `GET /v1/rooms/{room}/views/{view}`.
pub(crate) async fn view(State(edge): State<Arc<Edge>>, mut request: RoomRequest) -> Handled {
    #[derive(Deserialize)]
    struct ViewQuery {
        args: Option<String>,
    }
    let view = param(&mut request.parts, &edge, "view").await?;
    let read = |uri: &_, _: &_, _: &_| {
        let ViewQuery { args } = query(uri)?;
        Ok(Command::Watch(Watch { room: RoomRef::default(), view, args: args.map(Bytes::from) }))
    };
    execute(edge, request, &[Action::Subscribe], read).await
}

/// `PUT /v1/rooms/{room}`.
pub(crate) async fn create(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Handled {
    let read = |_: &_, body: &_, _: &_| decode_create_json(body).map(Command::Create);
    execute(edge, request, &[Action::Create], read).await
}

/// `DELETE /v1/rooms/{room}`.
pub(crate) async fn delete(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Handled {
    let read = |_: &_, _: &_, _: &_| Ok(Command::Delete(RoomRef::default()));
    execute(edge, request, &[Action::Delete], read).await
}

/// `POST /v1/rooms/{room}/cursors`.
pub(crate) async fn commit(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Handled {
    let read = |_: &_, body: &_, _: &_| decode_commit_json(body).map(Command::Commit);
    execute(edge, request, &[Action::Subscribe, Action::Manage], read).await
}

/// `POST /v1/rooms/{room}/confirm`.
pub(crate) async fn confirm(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Handled {
    let read = |_: &_, body: &_, limits: &_| decode_hold_json(body, limits).map(Command::Confirm);
    execute(edge, request, &[Action::Publish], read).await
}

/// `POST /v1/rooms/{room}/rollback`.
pub(crate) async fn rollback(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Handled {
    let read = |_: &_, body: &_, limits: &_| decode_hold_json(body, limits).map(Command::Rollback);
    execute(edge, request, &[Action::Publish], read).await
}

/// `POST /v1/rooms/{room}/signal`.
pub(crate) async fn signal(State(edge): State<Arc<Edge>>, request: RoomRequest) -> Handled {
    let read = |_: &_, body: &_, limits: &_| decode_signal_json(body, limits).map(Command::Signal);
    execute(edge, request, &[Action::Publish], read).await
}

/// Reads a request's command, and has the room's owner carry it out. Clients that are allowed none of `actions` are
/// refused before the body is read.
async fn execute(
    edge: Arc<Edge>,
    request: RoomRequest,
    actions: &[Action],
    read: impl FnOnce(&Uri, &Bytes, &Limits) -> Result<Command, Error>,
) -> Handled {
    let identity = request.allow_any(&edge, actions)?;
    let mut call = HttpCall::new(&edge, request).await?;
    let mut command = read(&call.parts.uri, &call.body, &edge.rooms.config().limits)?;
    bind(&mut command, &call.room, life(&call.parts.uri)?)?;
    check(&identity, &command, Some(&call.room))?;
    validate(&command, &edge.rooms.config().limits)?;
    edge.rooms.check_format(&command)?;
    let is_long = matches!(command, Command::History(_) | Command::Presence(_) | Command::Grants(_));
    let charge =
        if is_long { Some(edge.rooms.limiter.reply(identity.user()).map_err(Error::from)?) } else { None };
    if let Command::Publish(publish) = &command {
        call.limit_as_publish(publish.timeout_ms);
    }
    let mut status = StatusCode::OK;
    if let Command::Create(create) = &command {
        status = StatusCode::CREATED;
        if create.placement == Some(Placement::LeastLoaded) {
            call.place_room().await?;
        }
    }
    let is_repeatable = is_repeatable(&command) || call.parts.method.is_safe();
    let (command, sender, deadline) = (&command, (&identity, call.address()), call.deadline.reply);
    let act = |room: LocalRoom, attempt: Attempt| async move {
        // A limit is a definite no, which would be wrong if the command has been carried out.
        if !attempt.may_be_done {
            admit(&room, sender.0, command)?;
        }
        room.execute(sender, command.clone(), deadline).await
    };
    let (_, done) = call.run(is_repeatable, act).await?;
    Ok(match charge {
        Some(charge) => long_reply(charge, &done),
        None => reply(status, &done),
    })
}

/// Binds a command to the room of the path, and to the life of the query unless its body names one.
///
/// # Errors
/// `bad_request`: the body names another room.
fn bind(command: &mut Command, room: &RoomName, life: Option<LifeId>) -> Result<(), Error> {
    let named = match command {
        Command::Create(create) => create.room.as_ref(),
        other => other.room_mut().and_then(|named| {
            named.life = named.life.or(life);
            named.room.as_ref()
        }),
    };
    match named {
        Some(named) if named != room => Err(Error::bad_request(format!("room: the path names room {room}"))),
        _ => Ok(()),
    }
}

/// Counts the messages of a command against the rates of its user and room.
///
/// # Errors
/// `rate_limited`.
pub(super) fn admit(room: &LocalRoom, identity: &Identity, command: &Command) -> Result<(), Error> {
    let messages = match command {
        Command::Publish(publish) => publish.messages.len(),
        Command::Signal(_) | Command::Grant(_) | Command::Revoke(_) => 1,
        _ => return Ok(()),
    };
    let by = Publisher { meter: None, user: Some(identity.user()), room: Some(&room.name) };
    Ok(room.rooms.limiter.publish(by, messages, Instant::now())?)
}

fn read_history(uri: &Uri) -> Result<History, Error> {
    #[derive(Deserialize)]
    struct HistoryQuery {
        from: Option<String>,
        to: Option<u64>,
        last: Option<u64>,
        limit: Option<u32>,
    }
    let HistoryQuery { from, to, last, limit } = query(uri)?;
    let from = match from.as_deref() {
        None | Some("beginning") => None,
        Some(text) => {
            let expected = || Error::bad_request("from: expected an offset, or beginning");
            Some(Offset(text.parse().map_err(|_| expected())?))
        }
    };
    let from = match (from, to, last) {
        (None, None, None) => From::Beginning,
        (None, None, Some(count)) => From::Last(count),
        (Some(from), None, None) => From::Offset(from),
        (Some(from), Some(to), None) => From::Range(from, Offset(to)),
        (_, _, Some(_)) => return Err(Error::bad_request("last: expected without from and to")),
        (None, Some(_), None) => {
            return Err(Error::bad_request("from: expected an offset, as there is a to"));
        }
    };
    Ok(History { room: RoomRef::default(), from, limit, isolation: Isolation::Committed })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_query_of_every_form_is_read() {
        let from = |query: &str| {
            let uri = format!("/v1/rooms/a/messages?{query}").parse().unwrap();
            read_history(&uri).map(|history| history.from)
        };
        assert_eq!(from(""), Ok(From::Beginning));
        assert_eq!(from("from=beginning&limit=3"), Ok(From::Beginning));
        assert_eq!(from("from=7"), Ok(From::Offset(Offset(7))));
        assert_eq!(from("from=7&to=9"), Ok(From::Range(Offset(7), Offset(9))));
        assert_eq!(from("last=7"), Ok(From::Last(7)));
        let wrong =
            ["last=7&from=1", "last=7&to=1", "last=x", "from=-1", "from=x", "to=9", "to=x", "limit=x"];
        for wrong in wrong {
            assert!(from(wrong).is_err(), "{wrong}");
        }
    }
}
