//! Pages of current messages, and streams.

use roomkeeper_types::StreamStep;

use super::convert::{Convert, Wrong, read};
use super::pb;
use crate::{CurrentMessage, Direction, Only, Progress, Relations, Start};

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
        let Relations { edited, replies, reactions, latest_reactions, parts, progress } = &self.relations;
        pb::CurrentMessage {
            item: Some(self.item.write()),
            edited: edited.write(),
            replies: *replies,
            reactions: *reactions,
            latest_reactions: latest_reactions.write(),
            parts: parts.clone(),
            progress: progress.write(),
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
        };
        Ok(Self { item: read("item", form.item.unwrap_or_default())?, relations })
    }
}
