//! Finds the lines of one room that cannot follow its shared counts and preview, because their users have blocked a sender.

use std::collections::BTreeMap;

use roomkeeper_delivery::summaries::wire::Position;
use roomkeeper_host::View;
use roomkeeper_room::RowsError;
use roomkeeper_room::read::{self, Growth};
use roomkeeper_types::UserId;

/// The users with blocks who have got a position in the room, and whether it hides the room's preview.
#[derive(Default)]
pub(super) struct Blockers(BTreeMap<UserId, bool>);

impl Blockers {
    /// A line gets this position.
    pub(super) fn note(&mut self, user: &UserId, position: &Position) {
        match &position.hidden {
            Some(hidden) => self.0.insert(user.clone(), hidden.last.is_some()),
            None => self.0.remove(user),
        };
    }

    /// The users whose lines have to ask after the room has changed. Without `growth`, all lines ask anyway.
    pub(super) fn concerned(&self, rows: &View, growth: Option<&Growth>) -> Result<Vec<UserId>, RowsError> {
        let mut concerned = Vec::new();
        let Some(Growth { authors, grantees, .. }) = growth else { return Ok(concerned) };
        for (user, has_own_preview) in &self.0 {
            let blocked = read::blocked(rows, user)?;
            // Any item may be an edit of the user's own preview.
            if *has_own_preview || authors.keys().chain(grantees).any(|sender| blocked.contains(sender)) {
                concerned.push(user.clone());
            }
        }
        Ok(concerned)
    }
}
