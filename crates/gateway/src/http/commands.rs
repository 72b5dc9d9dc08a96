//! The REST forms of the commands on a room: one table of their routes, and how each request becomes a command.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::response::Response;
use axum::routing::{MethodFilter, on};
use bytes::Bytes;
use http::{Method, StatusCode, Uri};
use roomkeeper_identity::required_actions;
use roomkeeper_protocol::{
    Command, CommandKind, Error, Grants, Limits, Placement, Presence, RoomRef, Watch, decode_commit_json,
    decode_create_json, decode_edit_json, decode_grant_json, decode_hold_json, decode_publish_json,
    decode_redact_json, decode_revoke_json, decode_search_json, decode_signal_json, encode_reply_json,
};
use roomkeeper_rooms::SingleCommand;
use roomkeeper_types::{LifeId, RoomName, UserId};
use serde::Deserialize;

use super::forward::HttpCall;
use super::history;
use super::request::{RoomRequest, life, param, query};
use super::response::{Rejection, json_bytes};
use crate::edge::Edge;

/// A command as an HTTP request.
pub(crate) struct Form {
    method: Method,
    path: &'static str,
    /// Its query parameters, besides those of every path.
    pub(crate) parameters: &'static [&'static str],
    decode: Decode,
}

type Decode = fn(&Encoded<'_>) -> Result<Command, Error>;

/// The parts of a request that describe a command.
struct Encoded<'r> {
    uri: &'r Uri,
    body: &'r Bytes,
    /// The path's `{view}`, if it has one.
    view: &'r str,
    limits: &'r Limits,
}

impl Form {
    const fn new(method: Method, path: &'static str, decode: Decode) -> Self {
        Self { method, path, parameters: &["life"], decode }
    }

    const fn get(path: &'static str, parameters: &'static [&'static str], decode: Decode) -> Self {
        Self { method: Method::GET, path, parameters, decode }
    }

    const fn post(path: &'static str, decode: Decode) -> Self {
        Self::new(Method::POST, path, decode)
    }

    /// The form with this route, and its command.
    pub(crate) fn find(method: &Method, path: &str) -> Option<(CommandKind, &'static Self)> {
        all().find(|(_, form)| form.path == path && form.method == method)
    }
}

fn forms(kind: CommandKind) -> &'static [Form] {
    macro_rules! forms {
        ($($form:expr),+ $(,)?) => {{
            const FORMS: &[Form] = &[$($form),+];
            FORMS
        }};
    }
    match kind {
        CommandKind::Publish => forms![
            Form::post("/v1/rooms/{room}/messages", |it| {
                decode_publish_json(it.body, it.limits).map(Command::Publish)
            }),
            Form::post("/v1/rooms/{room}/edit", |it| {
                decode_edit_json(it.body, it.limits).map(Command::Publish)
            }),
            Form::post("/v1/rooms/{room}/redact", |it| {
                decode_redact_json(it.body, it.limits).map(Command::Publish)
            }),
        ],
        CommandKind::Signal => forms![Form::post("/v1/rooms/{room}/signal", |it| {
            decode_signal_json(it.body, it.limits).map(Command::Signal)
        })],
        CommandKind::Confirm => forms![Form::post("/v1/rooms/{room}/confirm", |it| {
            decode_hold_json(it.body, it.limits).map(Command::Confirm)
        })],
        CommandKind::Rollback => forms![Form::post("/v1/rooms/{room}/rollback", |it| {
            decode_hold_json(it.body, it.limits).map(Command::Rollback)
        })],
        CommandKind::Commit => {
            forms![
                Form::post("/v1/rooms/{room}/cursors", |it| decode_commit_json(it.body).map(Command::Commit))
            ]
        }
        CommandKind::Grant => {
            forms![Form::post("/v1/rooms/{room}/grant", |it| decode_grant_json(it.body).map(Command::Grant))]
        }
        CommandKind::Revoke => {
            forms![
                Form::post("/v1/rooms/{room}/revoke", |it| decode_revoke_json(it.body).map(Command::Revoke))
            ]
        }
        CommandKind::Create => forms![Form::new(Method::PUT, "/v1/rooms/{room}", |it| {
            decode_create_json(it.body).map(Command::Create)
        })],
        CommandKind::Delete => {
            forms![Form::new(Method::DELETE, "/v1/rooms/{room}", |_| Ok(Command::Delete(RoomRef::default())))]
        }
        CommandKind::History => {
            forms![Form::get("/v1/rooms/{room}/messages", history::PARAMETERS, |it| history::read(it.uri))]
        }
        // It shares that form.
        CommandKind::Page => &[],
        CommandKind::Presence => {
            forms![Form::get("/v1/rooms/{room}/presence", &["after", "life"], read_presence)]
        }
        CommandKind::Grants => {
            forms![Form::get("/v1/rooms/{room}/grants", &["after", "limit", "life"], read_grants)]
        }
        CommandKind::Watch => {
            forms![Form::get("/v1/rooms/{room}/views/{view}", &["args", "life"], read_watch)]
        }
        CommandKind::Search => {
            forms![Form::post("/v1/rooms/{room}/search", |it| decode_search_json(it.body).map(Command::Search))]
        }
        // It names no room: see `show::list`.
        CommandKind::Rooms => &[],
        // These need a lasting connection.
        CommandKind::Hello
        | CommandKind::Heartbeat
        | CommandKind::Join
        | CommandKind::Leave
        | CommandKind::Credit
        | CommandKind::Unwatch
        | CommandKind::Summaries
        | CommandKind::Life => &[],
    }
}

fn all() -> impl Iterator<Item = (CommandKind, &'static Form)> {
    CommandKind::ALL.iter().flat_map(|kind| forms(*kind).iter().map(|form| (*kind, form)))
}

/// Adds the route of every form.
pub(crate) fn route(router: Router<Arc<Edge>>) -> Router<Arc<Edge>> {
    all().fold(router, |router, (kind, form)| {
        let method = MethodFilter::try_from(form.method.clone()).expect("forms use standard methods");
        let handler =
            move |State(edge): State<Arc<Edge>>, request: RoomRequest| execute(edge, request, kind, form);
        router.route(form.path, on(method, handler))
    })
}

/// Reads a request's command, and has the room's owner run it.
async fn execute(
    edge: Arc<Edge>,
    mut request: RoomRequest,
    kind: CommandKind,
    form: &'static Form,
) -> Result<Response, Rejection> {
    // Before the body is read.
    let identity = request.allow_any(&edge, required_actions(kind))?;
    let view = param(&mut request.parts, &edge, "view").await?;
    let mut call = HttpCall::new(&edge, request).await?;
    let limits = edge.rooms.config().limits;
    let mut command =
        (form.decode)(&Encoded { uri: &call.parts.uri, body: &call.body, view: &view, limits: &limits })?;
    bind(&mut command, &call.room, life(&call.parts.uri)?)?;
    let accepted = SingleCommand::accept(&edge.rooms, identity, command, Some(&call.room))?;
    match accepted.command() {
        Command::Publish(publish) => call.limit_as_publish(publish.timeout_ms),
        Command::Create(create) if create.placement == Some(Placement::LeastLoaded) => {
            call.place_room().await?
        }
        _ => {}
    }
    let run = |room, attempt| accepted.run(room, attempt, call.address(), call.deadline.reply);
    let (_, reply) = call.run(accepted.command().properties().is_repeatable(), run).await?;
    let status = if kind == CommandKind::Create { StatusCode::CREATED } else { StatusCode::OK };
    Ok(json_bytes(status, accepted.hold_reply(encode_reply_json(&reply))))
}

/// Binds a command to the room of the path, and to the life of the query unless its body names one.
///
/// # Errors
/// `bad_request`: the body names another room.
fn bind(command: &mut Command, room: &RoomName, life: Option<LifeId>) -> Result<(), Error> {
    if let Some(named) = command.room_mut() {
        named.life = named.life.or(life);
    }
    match command.room() {
        Some(named) if named != room => Err(Error::bad_request(format!("room: the path names room {room}"))),
        _ => Ok(()),
    }
}

fn read_grants(request: &Encoded<'_>) -> Result<Command, Error> {
    #[derive(Deserialize)]
    struct GrantsQuery {
        after: Option<UserId>,
        limit: Option<u32>,
    }
    let GrantsQuery { after, limit } = query(request.uri)?;
    Ok(Command::Grants(Grants { room: RoomRef::default(), after, limit }))
}

fn read_presence(request: &Encoded<'_>) -> Result<Command, Error> {
    #[derive(Deserialize)]
    struct PresenceQuery {
        after: Option<String>,
    }
    let PresenceQuery { after } = query(request.uri)?;
    Ok(Command::Presence(Presence { room: RoomRef::default(), after }))
}

fn read_watch(request: &Encoded<'_>) -> Result<Command, Error> {
    #[derive(Deserialize)]
    struct ViewQuery {
        args: Option<String>,
    }
    let ViewQuery { args } = query(request.uri)?;
    let view = request.view.to_owned();
    Ok(Command::Watch(Watch { room: RoomRef::default(), view, args: args.map(Bytes::from) }))
}
