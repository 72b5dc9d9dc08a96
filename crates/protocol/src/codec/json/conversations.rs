//! Reads the mentions and members that a client sends. Unknown fields are refused: a misspelt one would notify nobody, or grant
//! too much.

use roomkeeper_types::{Actions, Member, Mentions, UserId};
use serde::{Deserialize, Deserializer};

use super::fields;
use super::inline::Object;

/// The `mentions` of a new message.
pub(super) struct NewMentions(pub(super) Mentions);

impl<'de> Deserialize<'de> for NewMentions {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Fields {
            users: Option<Vec<UserId>>,
            all: Option<bool>,
        }
        let Object(Fields { users, all }) = Object::deserialize(deserializer)?;
        Ok(Self(Mentions { users: users.unwrap_or_default(), all: all.unwrap_or_default() }))
    }
}

/// The `members` of a create.
pub(crate) fn members<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<Member>>, D::Error> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Fields {
        user: UserId,
        #[serde(default, deserialize_with = "fields::known_actions")]
        actions: Option<Actions>,
    }
    fn member(Object(Fields { user, actions }): Object<Fields>) -> Member {
        Member { user, actions: actions.unwrap_or(Actions::MEMBER) }
    }
    let members = Option::<Vec<Object<Fields>>>::deserialize(deserializer)?;
    Ok(members.map(|members| members.into_iter().map(member).collect()))
}
