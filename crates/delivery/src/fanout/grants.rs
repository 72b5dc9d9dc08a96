//! The changes of a user's grant, as a feed sees them.
//!
//! Signals, presence and held messages have no offsets, and overtake messages that a subscriber has not taken yet. So a feed notes each
//! change of a grant when it is appended, for that user's subscribers alone, and they check it before each such event.

use std::collections::HashMap;
use std::sync::Arc;

use roomkeeper_fair::Mutex;
use roomkeeper_protocol::Item;
use roomkeeper_types::{Action, Actions, ItemKind, Offset, UserId};

use super::{Batch, Waiter};

/// One subscriber's view of its user's grant.
pub(crate) struct GrantWatch {
    user: UserId,
    /// Items before this offset are part of `actions` already.
    from: Offset,
    state: Mutex<State>,
    waiter: Arc<Waiter>,
}

struct State {
    actions: Actions,
    /// The item that set `actions`.
    changed_at: Offset,
    is_revoked: bool,
}

impl GrantWatch {
    /// For a user who has these actions before the offset `from`.
    pub(crate) fn new(user: UserId, actions: Actions, from: Offset, waiter: Arc<Waiter>) -> Arc<Self> {
        let state = State { actions, changed_at: Offset::default(), is_revoked: false };
        Arc::new(Self { user, from, state: Mutex::new(state), waiter })
    }

    /// The user's actions now. `None` once it has lost `subscribe`, even if it is invited again.
    pub(crate) fn actions(&self) -> Option<Actions> {
        let state = self.state.lock();
        (!state.is_revoked).then_some(state.actions)
    }

    /// Notes the user's changes in a batch. Batches may come in any order, and twice.
    pub(crate) fn note(&self, batch: &Batch) {
        changes(batch).filter(|change| *change.user == self.user).for_each(|change| self.apply(&change));
    }

    fn apply(&self, change: &Change<'_>) {
        if change.offset < self.from {
            return;
        }
        let mut state = self.state.lock();
        state.is_revoked |= !change.actions.has(Action::Subscribe);
        if change.offset > state.changed_at {
            state.actions = change.actions;
            state.changed_at = change.offset;
        }
    }
}

/// A grant or a revocation.
pub struct Change<'b> {
    pub(crate) item: &'b Item,
    /// That item's offset.
    pub offset: Offset,
    /// Whose grant has changed.
    pub user: &'b UserId,
    /// Empty for a revocation.
    pub actions: Actions,
}

/// The grants and revocations of a batch, in order.
pub fn changes(batch: &Batch) -> impl Iterator<Item = Change<'_>> {
    let items = if batch.changes_grants() { batch.items() } else { &[] };
    items.iter().filter_map(|item| {
        let attributes = item.attributes.as_deref()?;
        let is_change = matches!(attributes.kind, ItemKind::Grant | ItemKind::Revocation);
        let user = attributes.user.as_ref().filter(|_| is_change)?;
        Some(Change { item, offset: item.offset, user, actions: attributes.actions })
    })
}

/// The watches of one feed.
#[derive(Default)]
pub(super) struct GrantWatches(HashMap<UserId, Vec<Arc<GrantWatch>>>);

impl GrantWatches {
    pub(super) fn add(&mut self, watch: Arc<GrantWatch>) {
        self.0.entry(watch.user.clone()).or_insert_with(|| Vec::with_capacity(1)).push(watch);
    }

    pub(super) fn remove(&mut self, watch: &Arc<GrantWatch>) {
        let Some(watches) = self.0.get_mut(&watch.user) else { return };
        watches.retain(|other| !Arc::ptr_eq(other, watch));
        if watches.is_empty() {
            self.0.remove(&watch.user);
        }
    }

    /// Notes a batch's changes, and wakes the subscribers whose grant has changed.
    pub(super) fn note(&self, batch: &Batch) {
        for change in changes(batch) {
            for watch in self.0.get(change.user).into_iter().flatten() {
                watch.apply(&change);
                watch.waiter.wake();
            }
        }
    }
}
