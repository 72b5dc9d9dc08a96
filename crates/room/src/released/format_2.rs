//! Detects commands that nodes of format 2 cannot read.

use roomkeeper_types::{Access, RoomName};

use crate::entry::command::{Command, NewMessage, PayloadKind, RoomOptions};
use crate::entry::ran::Ran;

/// The refusal of grants, edits, redactions, erasures and references while the cluster has format 2.
pub const ATTRIBUTES_NEED_FORMAT_3: &str = "grants, edits, redactions, `ref` and `unread` need format 3: an operator has to run `roomkeeper upgrade finish`";

impl Command {
    /// Turns an app's refusal into a publish that format 2 reads. Its outcome is the same, but the log does not remember it.
    ///
    /// # Errors
    /// The command [needs format 3](Self::needs_format_3) for another reason.
    pub fn fit_format_2(&mut self) -> Result<(), &'static str> {
        if let Self::Publish(publish) = self
            && let Some(ran) = publish.ran.as_mut().filter(|ran| ran.is_refusal)
        {
            (ran.upon, ran.is_refusal) = (Some(Ran::NOWHERE), false);
        }
        self.needs_format_3().map_or(Ok(()), Err)
    }

    /// Why format 2 cannot store the command, in words for its sender; `None` if it can.
    #[must_use]
    pub fn needs_format_3(&self) -> Option<&'static str> {
        if let Self::SetOptions(_) = self {
            return Some(
                "changing a room's options needs format 3: an operator has to run `roomkeeper upgrade finish`",
            );
        }
        if let Self::Import(_) = self {
            return Some(crate::transfer::NEEDS_FORMAT_3);
        }
        if self.has_grants_or_attributes() {
            return Some(ATTRIBUTES_NEED_FORMAT_3);
        }
        self.has_extended_name().then_some(
            "a private room of a user with such a name needs format 3: an operator has to run `roomkeeper upgrade finish`",
        )
    }

    fn has_grants_or_attributes(&self) -> bool {
        let has = |create: Option<RoomOptions>, messages: &[NewMessage]| {
            create.is_some_and(|options| options.access == Access::Granted)
                || messages.iter().any(|new| new.payload.kind == PayloadKind::Extended)
        };
        match self {
            Self::Grant(_) | Self::Erase(_) => true,
            Self::Create(create) => has(Some(create.options), &[]),
            Self::Hold(hold) => has(hold.create, &hold.messages),
            Self::Publish(publish) => {
                publish.is_exempt
                    || publish.is_refusal()
                    || !publish.grant_changes().is_empty()
                    || has(publish.create, &publish.messages)
            }
            _ => false,
        }
    }

    /// Whether it names a room that format 2 cannot store: its own, or one that its app tells.
    fn has_extended_name(&self) -> bool {
        let ran = if let Self::Publish(publish) = self { publish.ran.as_deref() } else { None };
        let told = ran.into_iter().flat_map(|ran| &ran.handled).flat_map(|handled| &handled.tells);
        self.room().into_iter().chain(told.map(|tell| &tell.room)).any(RoomName::is_extended)
    }
}
