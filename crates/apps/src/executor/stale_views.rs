//! The order in which the stale views of one room run: their watchers take turns.

use std::collections::{HashMap, VecDeque};
use std::hash::Hash;
use std::sync::Arc;

use roomkeeper_delivery::views::ViewId;
use roomkeeper_delivery::visibility::Reader;
use roomkeeper_fair::interleave;
use roomkeeper_types::UserId;

/// A watch whose view has to run.
pub(super) struct StaleWatch {
    pub(super) id: u64,
    pub(super) view: Arc<ViewId>,
    pub(super) reader: Reader,
    /// Lower for a watch whose last result is older.
    pub(super) last_result: u64,
    /// The highest `last_result` of its user's watches, stale or not.
    pub(super) last_result_of_user: u64,
}

/// Watches of one view that may share a run. There is at least one.
pub(super) struct StaleView {
    watches: Vec<StaleWatch>,
}

/// The users take turns, beginning with the one whose last result is oldest. So do each user's watches.
/// A shared view runs in the earliest turn of its watchers.
pub(super) fn in_turns(mut watches: Vec<StaleWatch>) -> VecDeque<StaleView> {
    watches.sort_by_key(|watch| (watch.last_result_of_user, watch.last_result));
    let mut watches = VecDeque::from(watches);
    interleave(&mut watches, |watch| Some(&watch.reader.user), |_| 1);
    group(watches, |watch| watch.view.clone())
}

impl StaleView {
    pub(super) fn view(&self) -> &Arc<ViewId> {
        &self.watches[0].view
    }

    /// The user for whom the view runs.
    pub(super) fn user(&self) -> &UserId {
        &self.watches[0].reader.user
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = u64> {
        self.watches.iter().map(|watch| watch.id)
    }

    /// Keeps the watches of [its user](Self::user), and returns a run for each other user.
    pub(super) fn split_off_other_users(&mut self) -> VecDeque<Self> {
        let user = self.user().clone();
        let others = self.watches.extract_if(.., |watch| watch.reader.user != user);
        group(others, |watch| watch.reader.user.clone())
    }
}

/// The groups are in the order of their first watches.
fn group<K: Hash + Eq>(
    watches: impl IntoIterator<Item = StaleWatch>,
    key_of: impl Fn(&StaleWatch) -> K,
) -> VecDeque<StaleView> {
    let mut groups = VecDeque::new();
    let mut indexes = HashMap::new();
    for watch in watches {
        let index = *indexes.entry(key_of(&watch)).or_insert_with(|| {
            groups.push_back(StaleView { watches: Vec::new() });
            groups.len() - 1
        });
        groups[index].watches.push(watch);
    }
    groups
}
