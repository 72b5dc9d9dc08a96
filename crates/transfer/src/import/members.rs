//! Decides how a file that is appended changes the grants of its room.

use std::collections::BTreeMap;

use roomkeeper_export::removals::{Grant, PAGE_MAX, Question};
use roomkeeper_protocol::Error;
use roomkeeper_room::transfer::Record;
use roomkeeper_types::{Actions, GrantStart, Life, Timestamp, UserId};

use super::Import;
use super::removals::{Numbered, includes};

/// The grants of a file, with their lines.
pub(super) type Listed = BTreeMap<UserId, (usize, Actions, GrantStart)>;

/// The grants of a room, and the removals that concern the members of a file.
pub(super) struct Members {
    current: BTreeMap<UserId, Actions>,
    revoked: BTreeMap<UserId, Grant>,
}

impl Members {
    pub(super) async fn read(import: &Import, room: &Life, listed: &Listed) -> Result<Self, Error> {
        let mut current = BTreeMap::new();
        let mut after = None;
        loop {
            let page = import.ask_life(room, Question::Grants(after)).await?.grants;
            after = page.get(PAGE_MAX - 1).map(|last| last.user.clone());
            current.extend(page.into_iter().map(|grant| (grant.user, grant.actions)));
            if after.is_none() {
                break;
            }
        }
        let mut revoked = BTreeMap::new();
        let users: Vec<_> = listed.keys().cloned().collect();
        for users in users.chunks(PAGE_MAX) {
            let latest = import.ask_life(room, Question::Revoked(users.to_vec())).await?.grants;
            revoked.extend(latest.into_iter().map(|grant| (grant.user.clone(), grant)));
        }
        Ok(Self { current, revoked })
    }

    /// The records that take from each member the actions that the file lacks.
    pub(super) fn narrow(&mut self, listed: &Listed) -> Vec<Numbered> {
        let mut records = Vec::new();
        for (user, actions) in &mut self.current {
            let (line, allowed) =
                listed.get(user).map_or((0, Actions::NONE), |(line, allowed, _)| (*line, *allowed));
            if !includes(allowed, *actions) {
                *actions = common(*actions, allowed);
                records.push((
                    line,
                    Record::Grant { user: user.clone(), actions: *actions, since: GrantStart::Beginning },
                ));
            }
        }
        records
    }

    pub(super) fn actions_of(&self, user: &UserId) -> Actions {
        self.current.get(user).copied().unwrap_or(Actions::NONE)
    }

    /// The actions of a listed grant, without those that the room has revoked after this time.
    pub(super) fn unrevoked(&self, user: &UserId, actions: Actions, written: Timestamp) -> Actions {
        match self.revoked.get(user).filter(|latest| latest.recorded > Some(written)) {
            Some(latest) => common(actions, latest.actions.and(self.actions_of(user))),
            None => actions,
        }
    }
}

fn common(actions: Actions, others: Actions) -> Actions {
    actions.iter().filter(|action| others.has(*action)).collect()
}
