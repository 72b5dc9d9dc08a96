//! Channels as rooms, one to one. The user channel `news#42` is the private room `~42:news`, and `#42` is `~42:-`.

use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_types::{ReservedName, RoomName};

/// Stands for the empty name of a personal channel.
const PERSONAL: &str = "-";

/// The room of a channel.
///
/// # Errors
/// `not_found`: no room can have that name.
pub fn room(channel: &str) -> Result<RoomName, Error> {
    let unknown = |why: &dyn std::fmt::Display| Error::new(ErrorCode::NotFound, format!("channel: {why}"));
    let name = match channel.split_once('#') {
        _ if channel.starts_with('~') => return Err(unknown(&"a user's own room is called NAME#USER here")),
        None => channel.to_owned(),
        Some((PERSONAL | "grants", _)) => return Err(unknown(&"this name is reserved")),
        Some((_, users)) if users.contains(',') => {
            return Err(unknown(&"expected one user after #; several need a room with grants"));
        }
        Some((name, user)) => {
            let user = user.parse().map_err(|error| unknown(&error))?;
            RoomName::private_prefix(&user) + if name.is_empty() { PERSONAL } else { name }
        }
    };
    if ReservedName::includes(&name) {
        return Err(unknown(&"this name is reserved"));
    }
    name.parse().map_err(|error| unknown(&error))
}

/// The channel of a room.
#[must_use]
pub fn of(room: &RoomName) -> String {
    let Some((user, name)) = room.as_str().strip_prefix('~').and_then(|rest| rest.split_once(':')) else {
        return room.to_string();
    };
    let name = if name == PERSONAL { "" } else { name };
    format!("{name}#{}", user.replace("%3A", ":").replace("%25", "%"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn channel_and_room_name_each_other() {
        for (channel, name) in
            [("chat:a", "chat:a"), ("news#42", "~42:news"), ("#42", "~42:-"), ("a:#b:%3A#", "~b%3A%253A#:a:")]
        {
            let room = room(channel).unwrap();
            assert_eq!((room.as_str(), of(&room).as_str()), (name, channel));
        }
    }

    #[test]
    fn no_channel_reaches_a_reserved_room_or_has_an_alias() {
        for channel in
            ["", "~42:news", "-#42", "grants#42", "audit#cluster", "a#", "a#1,2", "$a", "a\nb", "a#b\n"]
        {
            assert_eq!(room(channel).unwrap_err().code, ErrorCode::NotFound, "{channel:?}");
        }
    }
}
