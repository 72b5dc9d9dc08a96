//! Grants, their actions, and the option `access`.

use roomkeeper_types::{Access, Action, Actions, Since};

use super::convert::{Convert, Wrong, read};
use super::pb;
use crate::codec::{excerpt, read_actions};
use crate::{Grant, GrantEntry, RoomRef};

impl Convert for Actions {
    type Form = pb::Actions;

    fn write(&self) -> pb::Actions {
        pb::Actions { names: self.iter().map(|action| action.name().to_owned()).collect() }
    }

    /// Reads a server's actions, and ignores those of a later version.
    fn read(form: pb::Actions) -> Result<Self, Wrong> {
        Ok(form.names.iter().filter_map(|name| name.parse::<Action>().ok()).collect())
    }
}

impl Convert for Grant {
    type Form = pb::Grant;

    fn write(&self) -> pb::Grant {
        pb::Grant {
            room: self.room.room.write(),
            life: self.room.life.write(),
            user: self.user.write(),
            actions: self.actions.write(),
            since: self.since.write(),
            unread: self.unread,
            by: self.by.write(),
        }
    }

    fn read(form: pb::Grant) -> Result<Self, Wrong> {
        let actions = form.actions.map(|actions| read_actions(&actions.names)).transpose();
        Ok(Self {
            room: RoomRef { room: read("room", form.room)?, life: read("life", form.life)? },
            user: read("user", form.user)?,
            actions: actions.map_err(|why| Wrong::new(why).at("actions"))?,
            since: read("since", form.since)?,
            unread: form.unread,
            by: read("by", form.by)?,
        })
    }
}

impl Convert for GrantEntry {
    type Form = pb::GrantEntry;

    fn write(&self) -> pb::GrantEntry {
        pb::GrantEntry {
            user: self.user.write(),
            actions: Some(self.actions.write()),
            since: self.since.write(),
            restricted_until: self.restricted_until.write(),
        }
    }

    fn read(form: pb::GrantEntry) -> Result<Self, Wrong> {
        Ok(Self {
            user: read("user", form.user)?,
            actions: read("actions", form.actions.unwrap_or_default())?,
            since: read("since", form.since)?,
            restricted_until: read("restricted_until", form.restricted_until)?,
        })
    }
}

/// Enums of two variants that the schema has as text.
macro_rules! keywords {
    ($($name:ident { $first:ident = $first_text:literal, $second:ident = $second_text:literal })+) => {$(
        impl Convert for $name {
            type Form = String;

            fn write(&self) -> String {
                match self {
                    Self::$first => $first_text.to_owned(),
                    Self::$second => $second_text.to_owned(),
                }
            }

            fn read(text: String) -> Result<Self, Wrong> {
                match text.as_str() {
                    $first_text => Ok(Self::$first),
                    $second_text => Ok(Self::$second),
                    other => {
                        let got = excerpt(other);
                        Err(Wrong::new(format!("expected {:?} or {:?}, got {got:?}", $first_text, $second_text)))
                    }
                }
            }
        }
    )+};
}

keywords! {
    Access { Token = "token", Granted = "granted" }
    Since { Beginning = "beginning", Now = "now" }
}
