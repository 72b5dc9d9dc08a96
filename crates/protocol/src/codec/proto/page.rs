//! Current messages in pages and hits, and streams.

use roomkeeper_types::{NotifyLevel, StreamStep};

use super::convert::{Convert, Wrong, read};
use super::pb;
use crate::{CurrentMessage, Direction, Has, Hit, Only, Progress, Relations, Start};

/// Enums that have the same variants in the schema.
macro_rules! enums {
    ($($name:ident { $($variant:ident),+ })+) => {$(
        impl Convert for $name {
            type Form = i32;

            fn write(&self) -> i32 {
                match self {
                    $(Self::$variant => pb::$name::$variant.into()),+
                }
            }

            fn read(number: i32) -> Result<Self, Wrong> {
                match pb::$name::try_from(number) {
                    $(Ok(pb::$name::$variant) => Ok(Self::$variant),)+
                    Err(_) => Err(Wrong::new(format!("expected a value of {}, got {number}", stringify!($name)))),
                }
            }
        }
    )+};
}

enums! {
    Direction { Forward, Backward, Around }
    Has { File }
    NotifyLevel { Default, All, Mentions, None }
    Only { Roots, Reactions }
    Progress { Streaming, Ended, Abandoned }
    StreamStep { Open, Part, End }
}

impl Convert for Start {
    type Form = Option<pb::page::From>;

    fn write(&self) -> Self::Form {
        match self {
            Self::Beginning => None,
            Self::Latest => Some(pb::page::From::Latest(pb::Done {})),
            Self::Offset(offset) => Some(pb::page::From::Offset(offset.write())),
            Self::Id(id) => Some(pb::page::From::Id(id.write())),
            Self::Time(time) => Some(pb::page::From::Time(time.write())),
        }
    }

    fn read(form: Self::Form) -> Result<Self, Wrong> {
        Ok(match form {
            None => Self::Beginning,
            Some(pb::page::From::Latest(_)) => Self::Latest,
            Some(pb::page::From::Offset(offset)) => Self::Offset(read("offset", offset)?),
            Some(pb::page::From::Id(id)) => Self::Id(read("id", id)?),
            Some(pb::page::From::Time(time)) => Self::Time(read("time", time)?),
        })
    }
}

impl Convert for CurrentMessage {
    type Form = pb::CurrentMessage;

    fn write(&self) -> pb::CurrentMessage {
        let Relations {
            edited,
            replies,
            reactions,
            latest_reactions,
            parts,
            progress,
            reaction_totals,
            unread_replies,
        } = &self.relations;
        pb::CurrentMessage {
            item: Some(self.item.write()),
            edited: edited.write(),
            replies: *replies,
            reactions: *reactions,
            latest_reactions: latest_reactions.write(),
            parts: parts.clone(),
            progress: progress.write(),
            reaction_totals: reaction_totals.write(),
            unread_replies: *unread_replies,
        }
    }

    fn read(form: pb::CurrentMessage) -> Result<Self, Wrong> {
        let relations = Relations {
            edited: read("edited", form.edited)?,
            replies: form.replies,
            reactions: form.reactions,
            latest_reactions: read("latest_reactions", form.latest_reactions)?,
            parts: form.parts,
            progress: read("progress", form.progress)?,
            reaction_totals: read("reaction_totals", form.reaction_totals)?,
            unread_replies: form.unread_replies,
        };
        Ok(Self { item: read("item", form.item.unwrap_or_default())?, relations })
    }
}

impl Convert for Hit {
    type Form = pb::Hit;

    fn write(&self) -> pb::Hit {
        pb::Hit {
            room: self.room.write(),
            life: self.life.write(),
            message: Some(self.message.write()),
            snippet: self.snippet.clone(),
        }
    }

    fn read(form: pb::Hit) -> Result<Self, Wrong> {
        Ok(Self {
            room: read("room", form.room)?,
            life: read("life", form.life)?,
            message: read("message", form.message.unwrap_or_default())?,
            snippet: form.snippet,
        })
    }
}
