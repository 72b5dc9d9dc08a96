//! Decides which watchers of one room's summary get a new value, and when.
//!
//! A change of one user's cursor or grant goes to that user at once. A change of the room goes to its watchers in paced rounds, so that
//! the owner's work has a bound however many watch.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use roomkeeper_protocol::{Error, SUMMARY_UNCHANGED, Summary, SummaryArgs, encode_summary_json};
use roomkeeper_room::{Effect, Item};
use roomkeeper_types::{Offset, RoomName, UserId};
use tokio::time::Instant;

use super::compute::Query;
use crate::app_runtime::{CurrentReader, FirstValue, NextValue, ViewId, Viewer};

/// Most watchers of one round, besides as many whose own state has changed.
const ROUND_MAX: usize = 250;
/// Pause after a full round, which makes 5,000 summaries a second.
const ROUND_PAUSE: Duration = Duration::from_millis(50);
/// Pause after all watchers have had their turn.
const PAUSE: Duration = Duration::from_millis(200);
/// `readers` is a multiple of this. It paces read marks, and must not reveal who is present in a small room.
const READERS_STEP: u64 = 100;

/// What an effect means for a room's summaries.
#[derive(Clone, Copy)]
pub(super) enum Change<'e> {
    Appended(&'e [Item]),
    /// The items below this offset are gone.
    Trimmed(Offset),
    CursorMoved(&'e UserId),
    /// Stored items, the room's options or its life have changed.
    Rewritten,
}

impl<'e> Change<'e> {
    pub(super) fn of(effect: &'e Effect) -> Option<(&'e RoomName, Self)> {
        match effect {
            Effect::Appended { room, items, .. } => Some((room, Self::Appended(items))),
            Effect::Trimmed { room, first, .. } => Some((room, Self::Trimmed(*first))),
            Effect::CursorMoved { room, user } => Some((room, Self::CursorMoved(user))),
            Effect::Redacted { room, .. }
            | Effect::Deleted { room, .. }
            | Effect::Imported { room, .. }
            | Effect::RetentionChanged { room, .. } => Some((room, Self::Rewritten)),
            // A grant's item names its user.
            Effect::AccessChanged { .. } => None,
            Effect::Held { .. }
            | Effect::RolledBack { .. }
            | Effect::Changed { .. }
            | Effect::Worked { .. }
            | Effect::Noticed => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct WatcherId {
    user: UserId,
    number: u64,
}

pub(super) struct Watcher {
    view: Arc<ViewId>,
    args: SummaryArgs,
    reader: CurrentReader,
    /// Until it has the first value.
    first: Option<FirstValue>,
    show: NextValue,
    /// The hash of its last value.
    shown: Option<u64>,
    /// While it is joined, it needs no push for trims up to this offset.
    committed: Offset,
}

#[derive(Default)]
pub(super) struct Watchers {
    all: BTreeMap<WatcherId, Watcher>,
    added: u64,
    /// How many are not joined, and so depend on every new item.
    inboxes: usize,
    /// How many are joined, and watch the read position.
    readers: u64,
    /// They go into the next round.
    urgent: BTreeSet<WatcherId>,
    /// They wait for their turn.
    queued: Vec<WatcherId>,
    /// Set if the room has changed since `queued` was filled. That concerns the inboxes, and joined watchers who had not read
    /// everything below this offset.
    stale_below: Option<Offset>,
    paused_until: Option<Instant>,
    is_redacted: bool,
    hasher: RandomState,
}

/// The summaries to compute now.
pub(super) struct Round {
    pub(super) queries: Vec<(WatcherId, Query)>,
    /// The users among them who get their first value. They pay for the round, as the others have not asked for it.
    pub(super) askers: Vec<UserId>,
    /// Whether items may have lost their content since the last round.
    pub(super) is_redacted: bool,
    /// When more is due without a further change.
    pub(super) resumes: Option<Instant>,
}

impl Watchers {
    pub(super) fn add(&mut self, view: Arc<ViewId>, args: SummaryArgs, viewer: Viewer) -> WatcherId {
        let Viewer { reader, first, show } = viewer;
        let id = WatcherId { user: reader().user, number: self.added };
        self.added += 1;
        self.inboxes += usize::from(!args.joined);
        self.readers += u64::from(is_reader(&args));
        self.urgent.insert(id.clone());
        self.all.insert(
            id.clone(),
            Watcher { view, args, reader, first: Some(first), show, shown: None, committed: Offset(0) },
        );
        id
    }

    pub(super) fn remove(&mut self, id: &WatcherId) -> Option<Watcher> {
        let watcher = self.all.remove(id)?;
        self.inboxes -= usize::from(!watcher.args.joined);
        self.readers -= u64::from(is_reader(&watcher.args));
        self.urgent.remove(id);
        Some(watcher)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn into_unanswered(self) -> impl Iterator<Item = FirstValue> {
        self.all.into_values().filter_map(|watcher| watcher.first)
    }

    /// Returns whether the room's task has to wake.
    pub(super) fn note(&mut self, change: Change<'_>) -> bool {
        let was_stale = self.stale_below.is_some();
        let stale_below = match change {
            Change::Appended(items) => {
                items
                    .iter()
                    .filter_map(|item| item.payload.attributes()?.user)
                    .for_each(|user| self.hurry(&user));
                (self.inboxes > 0).then_some(Offset::FIRST)
            }
            Change::Trimmed(first) => Some(first),
            Change::CursorMoved(user) => {
                self.hurry(user);
                None
            }
            Change::Rewritten => {
                self.is_redacted = true;
                Some(Offset::MAX)
            }
        };
        self.stale_below = self.stale_below.max(stale_below);
        !self.urgent.is_empty() || (stale_below.is_some() && !was_stale)
    }

    fn hurry(&mut self, user: &UserId) {
        let id = |number| WatcherId { user: user.clone(), number };
        self.urgent.extend(self.all.range(id(0)..=id(u64::MAX)).map(|(id, _)| id.clone()));
    }

    /// These watchers' values could not be sent.
    pub(super) fn repeat(&mut self, ids: Vec<WatcherId>) {
        self.urgent.extend(ids.into_iter().filter(|id| self.all.contains_key(id)));
    }

    pub(super) fn take_round(&mut self, now: Instant) -> Round {
        let mut ids: Vec<_> = std::iter::from_fn(|| self.urgent.pop_first()).take(ROUND_MAX).collect();
        if self.has_backlog() && self.paused_until.is_none_or(|until| until <= now) {
            if let Some(end) = self.stale_below.take_if(|_| self.queued.is_empty()) {
                let stale = self.all.iter().filter(|(_, it)| !it.args.joined || it.committed.next() < end);
                self.queued = stale.map(|(id, _)| id.clone()).collect();
            }
            ids.extend(self.queued.drain(self.queued.len().saturating_sub(ROUND_MAX)..));
            self.paused_until = Some(now + if self.queued.is_empty() { PAUSE } else { ROUND_PAUSE });
        }
        let asks = |id: &&WatcherId| self.all.get(*id).is_some_and(|watcher| watcher.first.is_some());
        let askers = ids.iter().filter(asks).map(|id| id.user.clone()).collect();
        let query = |id| {
            let watcher = self.all.get(&id)?;
            Some((id, Query { reader: (watcher.reader)(), args: watcher.args.clone() }))
        };
        Round {
            queries: ids.into_iter().filter_map(query).collect(),
            askers,
            is_redacted: std::mem::take(&mut self.is_redacted),
            resumes: self.paused_until.filter(|_| self.has_backlog()),
        }
    }

    fn has_backlog(&self) -> bool {
        self.stale_below.is_some() || !self.queued.is_empty()
    }

    /// Records a watcher's value. If the value is news, returns a function that sends it.
    pub(super) fn update(
        &mut self,
        id: &WatcherId,
        summary: Result<Summary, Error>,
    ) -> Option<impl FnOnce() + use<>> {
        let watcher = self.all.get_mut(id)?;
        watcher.committed = match &summary {
            Ok(summary) if !watcher.args.trims => summary.committed,
            Ok(_) | Err(_) => Offset(0),
        };
        let readers = if watcher.args.joined { self.readers - self.readers % READERS_STEP } else { 0 };
        let value =
            summary.map(|summary| encode(Summary { readers, ..summary }, watcher.args.known.as_deref()));
        let hash = self.hasher.hash_one(value.as_ref().map_err(|error| &error.message));
        if watcher.shown.replace(hash) == Some(hash) {
            return None;
        }
        let first = watcher.first.take();
        let view = watcher.view.clone();
        let show = watcher.show.clone();
        Some(move || match first {
            Some(answer) => answer(value),
            None => show(view.event(&value)),
        })
    }
}

fn is_reader(args: &SummaryArgs) -> bool {
    args.joined && args.consumer() == SummaryArgs::default().consumer()
}

/// The value for a client that has the summary with the tag `known`. Without that argument, the value has no tag.
fn encode(summary: Summary, known: Option<&str>) -> Bytes {
    let untagged = encode_summary_json(&summary);
    let Some(known) = known else { return untagged };
    // Equal on all nodes of one build. Where it differs, the client only gets the value again.
    let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&untagged);
    let tag = format!("{:012x}", hash >> 16);
    if tag == known {
        return Bytes::from_static(SUMMARY_UNCHANGED.as_bytes());
    }
    encode_summary_json(&Summary { tag: Some(tag), ..summary })
}
