//! The REST forms of the commands on a room: one table of their routes, and how each request becomes a command.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::response::Response;
use axum::routing::{MethodFilter, on};
use bytes::Bytes;
use http::{Method, StatusCode, Uri};
use roomkeeper_identity::required_actions;
use roomkeeper_owner::SingleCommand;
use roomkeeper_protocol::{
    Command, CommandKind, Error, Grants, Limits, Placement, Presence, Reply, RoomRef, SUMMARY_VIEW, Watch,
    decode_commit_json, decode_create_json, decode_describe_json, decode_edit_json, decode_grant_json,
    decode_hold_json, decode_links_json, decode_notify_json, decode_publish_json, decode_redact_json,
    decode_restrict_json, decode_revoke_json, decode_search_json, decode_signal_json,
    decode_summary_args_json, encode_reply_json,
};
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
    /// Who sends it.
    sender: &'r UserId,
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
        CommandKind::Describe => forms![Form::post("/v1/rooms/{room}/describe", |it| {
            decode_describe_json(it.body).map(Command::Describe)
        })],
        CommandKind::Notify => forms![Form::post("/v1/rooms/{room}/notify", |it| {
            decode_notify_json(it.body).map(Command::Notify)
        })],
        CommandKind::Restrict => forms![Form::post("/v1/rooms/{room}/restrict", |it| {
            decode_restrict_json(it.body).map(Command::Restrict)
        })],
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
            forms![
                Form::post("/v1/rooms/{room}/search", |it| decode_search_json(it.body).map(Command::Search))
            ]
        }
        CommandKind::Links => {
            forms![Form::post("/v1/rooms/{room}/links", |it| decode_links_json(it.body).map(Command::Links))]
        }
        // They name no room: see `show::list` and `badges`.
        CommandKind::Rooms | CommandKind::Unread => &[],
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
    let mut call = HttpCall::new(&edge, request).await?.for_user(identity.user());
    let limits = edge.rooms.config().limits;
    let encoded = Encoded {
        uri: &call.parts.uri,
        body: &call.body,
        view: &view,
        limits: &limits,
        sender: identity.user(),
    };
    let mut command = (form.decode)(&encoded)?;
    bind(&mut command, &call.room, life(&call.parts.uri)?)?;
    let accepted = SingleCommand::accept(&edge.rooms, identity.clone(), command, Some(&call.room))?;
    call.charge_sender(identity.user(), accepted.command().properties().messages)?;
    match accepted.command() {
        Command::Publish(publish) => call.limit_as_publish(publish.timeout_ms),
        Command::Create(create) if create.placement == Some(Placement::LeastLoaded) => {
            call.place_room().await?
        }
        _ => {}
    }
    let run = |room, _| accepted.run(room, call.address(), call.deadline.reply);
    let (_, reply) = call.run(accepted.command().properties().is_repeatable(), run).await?;
    let is_new = matches!(&reply, Reply::Create(created) if !created.existed);
    let status = if is_new { StatusCode::CREATED } else { StatusCode::OK };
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
        user: Option<String>,
    }
    let ViewQuery { args, user } = query(request.uri)?;
    let args = args.map(Bytes::from);
    // Without a token, the parameter names the sender.
    let args = match user.filter(|user| request.view == SUMMARY_VIEW && user != request.sender.as_str()) {
        Some(user) => Some(args_for_user(args.as_ref(), &user)?),
        None => args,
    };
    Ok(Command::Watch(Watch { room: RoomRef::default(), view: request.view.to_owned(), args }))
}

/// Changes the arguments of a summary so that they ask for this user's.
fn args_for_user(args: Option<&Bytes>, user: &str) -> Result<Bytes, Error> {
    let user: UserId = user.parse().map_err(|error| Error::bad_request(format!("user: {error}")))?;
    let mut args = decode_summary_args_json(args)?;
    if *args.user.get_or_insert_with(|| user.clone()) != user {
        return Err(Error::bad_request("user: args names another user; name the user only once"));
    }
    Ok(serde_json::to_vec(&args).expect("the arguments have no maps").into())
}
