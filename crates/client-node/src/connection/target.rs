//! Finds out which room a command is about.

use roomkeeper_protocol::{Command, Error, Heartbeat, Hello, Rooms, Search, Summaries, Unread};
use roomkeeper_types::RoomName;

/// Who runs a command.
pub(super) enum Target {
    /// This room's pipeline.
    Room(RoomName, Command),
    Hello(Hello),
    /// Each of its rooms has a name.
    Heartbeat(Heartbeat),
    List(Rooms),
    Badges(Unread),
    /// A search across rooms.
    Search(Box<Search>),
    /// The pipeline of each of its rooms.
    Summaries(Summaries),
}

impl Target {
    /// The target of a command on a connection that is bound to `bound`.
    ///
    /// # Errors
    /// `bad_request`: the command names another room, or none on a multiplexed connection.
    pub(super) fn of(command: Command, bound: Option<&RoomName>) -> Result<Self, Error> {
        match command {
            Command::Hello(hello) => Ok(Self::Hello(hello)),
            Command::Rooms(query) => Ok(Self::List(query)),
            Command::Unread(query) => Ok(Self::Badges(query)),
            Command::Search(search) if search.room.room.is_none() && bound.is_none() => {
                Ok(Self::Search(search))
            }
            Command::Summaries(_) if bound.is_some() => {
                Err(Error::bad_request("summaries: only allowed on a multiplexed socket; use watch"))
            }
            Command::Summaries(summaries) => Ok(Self::Summaries(summaries)),
            Command::Heartbeat(mut heartbeat) => {
                name_rooms(&mut heartbeat, bound)?;
                Ok(Self::Heartbeat(heartbeat))
            }
            command => match (command.room(), bound) {
                (Some(named), Some(bound)) if named != bound => {
                    Err(Error::bad_request(format!("room: this socket is bound to room {bound}")))
                }
                (Some(room), _) | (None, Some(room)) => Ok(Self::Room(room.clone(), command)),
                (None, None) => Err(Error::bad_request("room: required on a multiplexed socket")),
            },
        }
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

#[cfg(test)]
mod tests {
    use roomkeeper_protocol::{ErrorCode, RoomRef};

    use super::*;

    fn target(command: Command, bound: Option<&str>) -> Result<Option<String>, ErrorCode> {
        let bound = bound.map(|name| name.parse().unwrap());
        match Target::of(command, bound.as_ref()).map_err(|error| error.code)? {
            Target::Room(room, _) => Ok(Some(room.into())),
            _ => Ok(None),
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
