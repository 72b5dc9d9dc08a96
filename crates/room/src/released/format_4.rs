//! Detects the records that an import refused in an entry of format 4.

use crate::entry::command::{NewMessage, Payload};
use crate::transfer::Record;

impl Record {
    /// Whether it uses files or a feature of conversations.
    #[must_use]
    pub fn needs_format_5(&self) -> bool {
        match self {
            Self::Description { .. } | Self::Notify(..) | Self::Restriction(..) => true,
            Self::File(_) | Self::Piece(..) => true,
            Self::Message(item) => needs_format_5(&item.payload),
            Self::Hold(hold) => any_needs_format_5(&hold.messages),
            Self::Leaf(_)
            | Self::Id(..)
            | Self::Cursor { .. }
            | Self::Row { .. }
            | Self::Timer { .. }
            | Self::Sender(..)
            | Self::Author(_)
            | Self::Lineage(_) => false,
            // An import removes the origin instead.
            Self::Grant { .. } => false,
        }
    }
}

fn any_needs_format_5(messages: &[NewMessage]) -> bool {
    messages.iter().any(|new| needs_format_5(&new.payload))
}

fn needs_format_5(payload: &Payload) -> bool {
    payload.has_mentions_or_thread() || payload.has_files()
}
