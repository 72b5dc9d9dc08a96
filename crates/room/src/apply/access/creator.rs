//! Decides whether `if_missing` may hand out an existing room. A stranger could create it first, with the expected members, and read along.

use roomkeeper_types::{Access, Timestamp, UserId};

use crate::apply::run::open::OpenRoom;
use crate::apply::run::overlay::Run;
use crate::entry::authority::Authority;
use crate::entry::command::Rules;
use crate::entry::command::conversation::CreateConversation;
use crate::row::CreatorKind;
use crate::{Rows, RowsError};

impl OpenRoom {
    /// Records who has created a room with grants, from format 6 on.
    pub(crate) fn note_creator<R: Rows>(&mut self, run: &Run<'_, R>, kind: CreatorKind) {
        if run.rules >= Rules::Format6 {
            self.row.conversation.creator_kind = kind;
        }
    }

    /// Whether this room can stand for the one that the command would create.
    pub(crate) fn is_asked_for<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        create: &CreateConversation,
        now: Timestamp,
    ) -> Result<bool, RowsError> {
        if !self.rights(run, &create.from, Authority::exempt_if(create.is_exempt), now)?.is_admitted() {
            return Ok(false);
        }
        Ok(match create.options.access {
            Access::Token => true,
            Access::Granted if run.rules < Rules::Format6 => self.is_granted(),
            Access::Granted => self.is_granted() && !self.is_of_stranger(run, create)?,
        })
    }

    fn is_of_stranger<R: Rows>(
        &self,
        run: &mut Run<'_, R>,
        create: &CreateConversation,
    ) -> Result<bool, RowsError> {
        let is_named = |user: &UserId| {
            *user == create.from || create.members.iter().flatten().any(|member| member.user == *user)
        };
        let Some(creator) = self.row.creator.as_ref().filter(|creator| !is_named(creator)) else {
            return Ok(false);
        };
        Ok(match self.row.conversation.creator_kind {
            CreatorKind::User => true,
            CreatorKind::Backend => false,
            // A backend that names no members gets a grant too, so nothing tells it from a user.
            CreatorKind::Unknown if create.members.is_none() => false,
            CreatorKind::Unknown => {
                run.grant(self.life, creator)?.is_some() || self.has_lost_actions(run, creator)?
            }
        })
    }
}
