//! Detects commands that nodes of format 2 cannot read.

use roomkeeper_types::RoomName;

use crate::Command;

impl Command {
    /// Whether it names a room that format 2 cannot store: its own, or one that its app tells.
    #[must_use]
    pub fn has_extended_name(&self) -> bool {
        let ran = if let Self::Publish(publish) = self { publish.ran.as_deref() } else { None };
        let told = ran.into_iter().flat_map(|ran| &ran.handled).flat_map(|handled| &handled.tells);
        self.room().into_iter().chain(told.map(|tell| &tell.room)).any(RoomName::is_extended)
    }
}
