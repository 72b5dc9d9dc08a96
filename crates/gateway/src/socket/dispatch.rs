//! Hands a socket's commands to its pipelines: a room socket has one, and a multiplexed socket one for each room.

use std::sync::Arc;

use futures::Stream;
use futures::future::BoxFuture;
use roomkeeper_protocol::{Command, Error, Heartbeat, Reply};
use roomkeeper_rooms::{Flow, Multiplexer, Pipeline, Responder, errors};
use roomkeeper_types::{RoomName, Token};
use tokio_tungstenite::tungstenite;
use tokio_tungstenite::tungstenite::Message;

use super::conn::Conn;
use super::reader::{Input, Reader};

/// Whether the socket still has something to say to its client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadEnd {
    /// The client is gone.
    Gone,
    /// A close frame is queued.
    Closing,
}

/// Serves a room socket's commands until its end.
pub(super) async fn serve_room<S>(
    conn: &Arc<Conn>,
    reader: &mut Reader<S>,
    pipeline: &mut Pipeline,
) -> ReadEnd
where
    S: Stream<Item = Result<Message, tungstenite::Error>> + Unpin,
{
    let stop = &conn.client.stop;
    while !stop.is_cancelled() {
        // Unbiased: a client that keeps the socket busy must not hold up the timeout of an earlier publish.
        let step: BoxFuture<'_, Flow> = tokio::select! {
            input = reader.next(), if pipeline.takes_commands() => match input {
                Input::Command(command, responder) => Box::pin(serve_bound(conn, pipeline, command, responder)),
                Input::Gone => return ReadEnd::Gone,
                Input::Refused => return ReadEnd::Closing,
            },
            event = pipeline.watch() => Box::pin(pipeline.react(event)),
            () = stop.cancelled() => break,
        };
        if step.await == Flow::End {
            return ReadEnd::Closing;
        }
    }
    Box::pin(pipeline.finish()).await;
    ReadEnd::Closing
}

/// Serves one command of a room socket.
async fn serve_bound(conn: &Conn, pipeline: &mut Pipeline, command: Command, responder: Responder) -> Flow {
    match target(conn, command, Some(pipeline.room())) {
        Target::Room(_, command) => return pipeline.handle(command, responder).await,
        Target::Socket(Command::Heartbeat(heartbeat)) => {
            answer_beat(conn, &heartbeat, responder);
            for (_, seen) in heartbeat.rooms {
                pipeline.beat(seen).await;
            }
        }
        Target::Socket(command) => serve_socket(conn, command, responder, || pipeline.recheck_bound()).await,
        Target::Refused(error) => responder.answer(Err(error)),
    }
    Flow::On
}

/// Serves a multiplexed socket's commands until its end.
pub(super) async fn serve_multiplexed<S>(conn: &Arc<Conn>, reader: &mut Reader<S>) -> ReadEnd
where
    S: Stream<Item = Result<Message, tungstenite::Error>> + Unpin,
{
    let mut pipelines = Multiplexer::new(conn.client.clone());
    let stop = conn.client.stop.clone();
    loop {
        let input = tokio::select! {
            // First, or a client without a valid token could go on for as long as it sends without a pause.
            biased;
            () = stop.cancelled() => {
                Box::pin(pipelines.finish()).await;
                return ReadEnd::Closing;
            }
            input = reader.next() => input,
        };
        match input {
            Input::Command(command, responder) => match target(conn, command, None) {
                Target::Room(room, command) => pipelines.send(room, command, responder),
                Target::Socket(Command::Heartbeat(heartbeat)) => {
                    answer_beat(conn, &heartbeat, responder);
                    pipelines.beat(heartbeat);
                }
                Target::Socket(command) => {
                    Box::pin(serve_socket(conn, command, responder, || pipelines.forbid())).await;
                }
                Target::Refused(error) => responder.answer(Err(error)),
            },
            Input::Gone => return ReadEnd::Gone,
            Input::Refused => return ReadEnd::Closing,
        }
    }
}

/// What a command is about.
enum Target {
    Room(RoomName, Command),
    Socket(Command),
    Refused(Error),
}

/// Finds out what a command is about, if the client may send it.
fn target(conn: &Conn, command: Command, bound: Option<&RoomName>) -> Target {
    match conn.client.check(&command, bound) {
        Ok(()) => for_room(command, bound),
        Err(error) => Target::Refused(error),
    }
}

/// Finds out what a command is about, on a socket that is bound to `bound`.
fn for_room(command: Command, bound: Option<&RoomName>) -> Target {
    let mut command = command;
    let named = match &mut command {
        Command::Heartbeat(heartbeat) => {
            return match name_rooms(heartbeat, bound) {
                Ok(()) => Target::Socket(command),
                Err(error) => Target::Refused(error),
            };
        }
        Command::Hello(_) | Command::Rooms(_) => return Target::Socket(command),
        Command::Create(create) => create.room.clone(),
        other => other.room_mut().and_then(|room| room.room.clone()),
    };
    match (named, bound) {
        (Some(named), Some(bound)) if named != *bound => {
            Target::Refused(Error::bad_request(format!("room: this socket is bound to room {bound}")))
        }
        (Some(room), _) => Target::Room(room, command),
        (None, Some(bound)) => Target::Room(bound.clone(), command),
        (None, None) => Target::Refused(Error::bad_request("room: required on a multiplexed socket")),
    }
}

/// Names the room in a heartbeat, on a socket that is bound to `bound`.
///
/// # Errors
/// `bad_request`: it names another room, or none on a multiplexed socket.
fn name_rooms(heartbeat: &mut Heartbeat, bound: Option<&RoomName>) -> Result<(), Error> {
    for (room, _) in &mut heartbeat.rooms {
        match (&room, bound) {
            (Some(named), Some(bound)) if named != bound => {
                return Err(Error::bad_request(format!("rooms: this socket is bound to room {bound}")));
            }
            (None, None) => {
                return Err(Error::bad_request("rooms: expected names, as this socket is bound to none"));
            }
            (None, Some(bound)) => *room = Some(bound.clone()),
            (Some(_), _) => {}
        }
    }
    Ok(())
}

/// Runs a command that is not about a room. Calls `rights_changed` before the reply if a new token allows more or less.
async fn serve_socket(conn: &Conn, command: Command, responder: Responder, rights_changed: impl FnOnce()) {
    let rooms = conn.edge.rooms.clone();
    match command {
        Command::Hello(hello) => {
            rooms.access.find_key(hello.token.as_ref().map(Token::secret)).await;
            responder.answer(
                conn.client.hello(&hello, rights_changed).map(|()| Reply::Hello(conn.welcome(&hello))),
            );
        }
        // In a task, because it asks many shards and must not hold up other commands.
        Command::Rooms(query) => {
            let reader = conn.client.identity();
            conn.edge.rooms.spawn_for_client(async move {
                responder.answer(rooms.list(&reader, &query).await.map(Reply::Rooms))
            });
        }
        other => responder.answer(Err(errors::not_yet(other.name()))),
    }
}

/// Answers a heartbeat. Messages that the client misses follow the reply.
fn answer_beat(conn: &Conn, heartbeat: &Heartbeat, responder: Responder) {
    conn.note_beat();
    responder.answer(conn.client.answer_beat(heartbeat));
}

#[cfg(test)]
mod tests {
    use roomkeeper_protocol::{ErrorCode, Hello, RoomRef};

    use super::*;

    fn target(command: Command, bound: Option<&str>) -> Result<Option<String>, ErrorCode> {
        let bound = bound.map(|name| name.parse().unwrap());
        match for_room(command, bound.as_ref()) {
            Target::Room(room, _) => Ok(Some(room.into())),
            Target::Socket(_) => Ok(None),
            Target::Refused(error) => Err(error.code),
        }
    }

    #[test]
    fn command_goes_to_the_room_it_names_or_the_socket_is_bound_to() {
        let leave = |room: Option<&str>| {
            Command::Leave(RoomRef { room: room.map(|name| name.parse().unwrap()), life: None })
        };
        assert_eq!(target(leave(Some("a")), None), Ok(Some("a".to_owned())));
        assert_eq!(target(leave(Some("a")), Some("a")), Ok(Some("a".to_owned())));
        assert_eq!(target(leave(None), Some("a")), Ok(Some("a".to_owned())));
        assert_eq!(target(leave(Some("b")), Some("a")), Err(ErrorCode::BadRequest));
        assert_eq!(target(leave(None), None), Err(ErrorCode::BadRequest));
        assert_eq!(target(Command::Hello(Hello::default()), Some("a")), Ok(None));
    }
}
