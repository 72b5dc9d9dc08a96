//! The views that a connection or a channel watches, in all rooms, and what is still to be written of them: of each view the newest value alone.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use roomkeeper_fair::Mutex;
use roomkeeper_host::Owned;
use roomkeeper_limits::{Charge, Counted, Exceeded};
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_types::RoomName;

use crate::fanout::SharedPush;
use crate::views::{ViewId, WatchGuard};

/// Most bytes of values that wait for a client that does not read. Of further ones it is told that they are missing.
const UNWRITTEN_MAX: usize = 4 << 20;
/// Values beyond these bytes also count against the node's budget. So a client that reads gets short values whatever others hold.
const UNCHARGED_MAX: usize = 16 << 10;

/// A summary that follows its room by itself, until it is dropped.
pub trait Line: Send {
    /// The client has a new token, which may show it more or less.
    fn recheck(&self);
}

/// The views that a client watches.
#[derive(Default)]
pub struct Watches(Mutex<State>);

#[derive(Default)]
struct State {
    views: HashMap<Arc<ViewId>, Watch>,
    /// How many of them are summaries.
    summaries: usize,
    /// Of all that is unwritten.
    bytes: usize,
    /// Counts the calls of [`Watches::begin`].
    attempts: u64,
    tickets: u64,
}

/// An unwritten value's place in the client's queue.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Ticket(u64);

/// One `watch` command among all of a client.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Attempt(u64);

#[derive(Default)]
struct Watch {
    /// The last one for this view.
    attempt: Attempt,
    unwritten: Option<NewValue>,
    /// The place of `unwritten`. The view's earlier places may precede the reply to a `watch`, and stay empty.
    ticket: Ticket,
    /// Identifies the last push that was written since `attempt`. See [`Watches::with_written`].
    written: Box<[u64]>,
    /// Whether a push was queued for it, under any attempt.
    has_pushed: bool,
    /// `None`: at another node, or not yet.
    here: Option<WatchGuard>,
    /// Whether it is a summary that needs no upstream.
    is_line: bool,
    /// `None`: it is no line, or not yet.
    line: Option<Box<dyn Line>>,
    /// For its arguments.
    charge: Option<Charge>,
    /// Among the joins of its user.
    counted: Option<Counted>,
}

/// A view's new value, as a push.
pub struct NewValue {
    /// The push.
    pub event: Arc<SharedPush>,
    /// The ownership that has to stand when it is written. `None`: the room's owner has checked that.
    pub owned: Option<Owned>,
}

/// What the deliveries find when it is a view's turn.
pub enum Unwritten {
    /// This is to be written.
    Value(Arc<SharedPush>),
    /// Perhaps soon: the ownership is in doubt.
    Doubtful,
    /// Nothing: it is not watched any more, or a reply has superseded the value.
    Nothing,
}

impl Watches {
    /// Adds a view, unless it is there. `None`: there are `most` others. Summaries are counted apart from the views of apps.
    pub fn begin(&self, view: &Arc<ViewId>, most: usize, charge: Option<Charge>) -> Option<Attempt> {
        self.add(view, most, charge, false)
    }

    /// Like `begin`, for a summary that needs no upstream.
    pub fn begin_line(&self, view: &Arc<ViewId>, most: usize, charge: Option<Charge>) -> Option<Attempt> {
        self.add(view, most, charge, true)
    }

    fn add(&self, view: &Arc<ViewId>, most: usize, charge: Option<Charge>, is_line: bool) -> Option<Attempt> {
        let State { views, summaries, attempts, .. } = &mut *self.0.lock();
        if !views.contains_key(view) {
            let others = if view.is_summary() { *summaries } else { views.len() - *summaries };
            if others >= most {
                return None;
            }
            *summaries += usize::from(view.is_summary());
        }
        *attempts += 1;
        let watch = views.entry(view.clone()).or_default();
        watch.attempt = Attempt(*attempts);
        watch.charge = charge;
        watch.written = Box::default();
        watch.is_line = is_line;
        Some(Attempt(*attempts))
    }

    /// Counts a view among the joins of its user, unless it is counted already.
    ///
    /// # Errors
    /// Those of `count`.
    pub fn count(
        &self,
        view: &ViewId,
        count: impl FnOnce() -> Result<Counted, Exceeded>,
    ) -> Result<(), Exceeded> {
        if let Some(Watch { counted: counted @ None, .. }) = self.0.lock().views.get_mut(view) {
            *counted = Some(count()?);
        }
        Ok(())
    }

    /// Ends a view after this attempt has failed, unless the client has made another one since. Returns whether it has ended.
    pub fn fail(&self, view: &ViewId, attempt: Attempt) -> bool {
        let mut state = self.0.lock();
        let is_last = state.views.get(view).is_some_and(|watch| watch.attempt == attempt);
        let ended = is_last.then(|| state.remove(view));
        drop(state);
        drop(ended);
        is_last
    }

    /// Keeps what lets the client watch a view of this node's, as long as it does.
    pub fn hold(&self, view: &ViewId, watching: WatchGuard) {
        let former = match self.0.lock().views.get_mut(view) {
            Some(watch) => watch.here.replace(watching),
            None => Some(watching),
        };
        drop(former);
    }

    /// Like `hold`, for a summary that needs no upstream.
    pub fn hold_line(&self, view: &ViewId, line: Box<dyn Line>) {
        let former = match self.0.lock().views.get_mut(view) {
            Some(watch) => watch.line.replace(line),
            None => Some(line),
        };
        drop(former);
    }

    /// Ends the summaries of a room that need no upstream. Returns whether there were any.
    pub fn end_lines(&self, room: &RoomName) -> bool {
        !self.end_where(|view, watch| view.room == *room && watch.line.is_some()).is_empty()
    }

    /// Has those summaries of all rooms checked against the client's new token, and returns their rooms.
    pub fn recheck_lines(&self) -> HashSet<RoomName> {
        let mut rooms = HashSet::new();
        for (view, watch) in &self.0.lock().views {
            if let Some(line) = &watch.line {
                line.recheck();
                rooms.insert(view.room.clone());
            }
        }
        rooms
    }

    /// Ends a view. Nothing more of it is written.
    pub fn end(&self, view: &ViewId) {
        let mut state = self.0.lock();
        let ended = state.remove(view);
        drop(state);
        drop(ended);
    }

    /// Ends all views of a room, and returns them.
    pub fn end_all(&self, room: &RoomName) -> Vec<Arc<ViewId>> {
        self.end_where(|view, _| view.room == *room)
    }

    fn end_where(&self, ends: impl Fn(&ViewId, &Watch) -> bool) -> Vec<Arc<ViewId>> {
        let mut state = self.0.lock();
        let ending = state.views.iter().filter(|(view, watch)| ends(view, watch));
        let views: Vec<_> = ending.map(|(view, _)| view.clone()).collect();
        let ended: Vec<_> = views.iter().map(|view| state.remove(view)).collect();
        drop(state);
        drop(ended);
        views
    }

    /// Returns the views of a room that need an upstream, and lets go of those that this node served. The client still watches them.
    pub fn release(&self, room: &RoomName) -> Vec<Arc<ViewId>> {
        let mut state = self.0.lock();
        let of_room = state.views.iter_mut().filter(|(view, watch)| view.room == *room && !watch.is_line);
        let (views, guards): (Vec<_>, Vec<_>) =
            of_room.map(|(view, watch)| (view.clone(), watch.here.take())).unzip();
        drop(state);
        drop(guards);
        views
    }

    /// Whether the client watches any view of a room.
    pub fn has(&self, room: &RoomName) -> bool {
        self.0.lock().views.keys().any(|view| view.room == *room)
    }

    /// Whether the client watches a view of a room that needs an upstream.
    pub fn has_upstream(&self, room: &RoomName) -> bool {
        self.0.lock().views.iter().any(|(view, watch)| view.room == *room && !watch.is_line)
    }

    /// Whether the client watches this view, and it needs an upstream.
    pub fn is_upstream(&self, view: &ViewId) -> bool {
        self.0.lock().views.get(view).is_some_and(|watch| !watch.is_line)
    }

    /// Whether the client watches this view, and a push was queued for it.
    pub fn has_pushed(&self, view: &ViewId) -> bool {
        self.0.lock().views.get(view).is_some_and(|watch| watch.has_pushed)
    }

    /// Drops the view's unwritten value before the reply to a `watch` is queued. A later value would take its place, ahead of that reply.
    pub fn supersede(&self, view: &ViewId) {
        let mut state = self.0.lock();
        let dropped = state.views.get_mut(view).and_then(|watch| watch.unwritten.take());
        state.bytes -= dropped.map_or(0, |value| value.event.bytes());
    }

    /// Replaces the view's unwritten value. If there was none, returns a ticket for the client's queue.
    pub fn put(
        &self,
        view: &ViewId,
        mut value: NewValue,
        charge: impl FnOnce(usize) -> Result<Option<Charge>, Exceeded>,
    ) -> Option<Ticket> {
        let State { views, bytes, tickets, .. } = &mut *self.0.lock();
        let watch = views.get_mut(view)?;
        let former = watch.unwritten.take();
        let was_queued = former.is_some();
        // Dropping it frees its share of the budget for the new value.
        *bytes -= former.map_or(0, |former| former.event.bytes());
        let total = *bytes + value.event.bytes();
        if total > UNWRITTEN_MAX || (total > UNCHARGED_MAX && value.event.charge_once(charge).is_err()) {
            let text = "the client has too many values to read: watch the view again";
            value.event = view.event(&Err(Error::new(ErrorCode::Unavailable, text)));
        }
        *bytes += value.event.bytes();
        watch.unwritten = Some(value);
        watch.has_pushed = true;
        if was_queued {
            return None;
        }
        *tickets += 1;
        watch.ticket = Ticket(*tickets);
        Some(watch.ticket)
    }

    /// Reads and replaces the hashes of the view's last written push in one step, because each new `watch` clears them.
    pub fn with_written<T>(&self, view: &ViewId, update: impl FnOnce(&mut Box<[u64]>) -> T) -> Option<T> {
        self.0.lock().views.get_mut(view).map(|watch| update(&mut watch.written))
    }

    /// Takes what is to be written of a view.
    pub fn take(&self, view: &ViewId, ticket: Ticket) -> Unwritten {
        let State { views, bytes, .. } = &mut *self.0.lock();
        let unwritten =
            views.get_mut(view).filter(|watch| watch.ticket == ticket).map(|watch| &mut watch.unwritten);
        let Some(Some(value)) = unwritten.as_deref() else { return Unwritten::Nothing };
        if value.owned.as_ref().is_some_and(|owned| !owned.is_current()) {
            return Unwritten::Doubtful;
        }
        let taken = unwritten.and_then(Option::take).map(|value| value.event);
        *bytes -= taken.as_ref().map_or(0, |event| event.bytes());
        taken.map_or(Unwritten::Nothing, Unwritten::Value)
    }
}

impl State {
    fn remove(&mut self, view: &ViewId) -> Option<Watch> {
        let watch = self.views.remove(view)?;
        self.summaries -= usize::from(view.is_summary());
        self.bytes -= watch.unwritten.as_ref().map_or(0, |value| value.event.bytes());
        Some(watch)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use roomkeeper_protocol::Push;

    use super::*;

    fn view(args: &'static str) -> Arc<ViewId> {
        let room = "clock:a".parse().unwrap();
        Arc::new(ViewId { room, view: "since".into(), args: Some(args.into()) })
    }

    fn value(view: &ViewId, bytes: usize) -> NewValue {
        NewValue { event: view.event(&Ok(Bytes::from(vec![b'1'; bytes]))), owned: None }
    }

    /// Bytes of the value that is written next, or the error's code.
    fn written(watches: &Watches, view: &ViewId) -> Option<Result<usize, ErrorCode>> {
        let ticket = watches.0.lock().views.get(view)?.ticket;
        let Unwritten::Value(event) = watches.take(view, ticket) else { return None };
        let Push::View(push) = event.push() else { panic!() };
        Some(push.value.as_ref().map(Bytes::len).ok_or_else(|| push.error.as_ref().unwrap().code))
    }

    #[test]
    fn slow_client_gets_the_newest_value_alone() {
        let (watches, a) = (Watches::default(), view("1"));
        assert_eq!(
            [&a, &a, &view("2")].map(|view| watches.begin(view, 1, None).is_some()),
            [true, true, false]
        );
        assert!(watches.put(&a, value(&a, 1), |_| Ok(None)).is_some());
        assert!(watches.put(&a, value(&a, 2), |_| Ok(None)).is_none(), "it is queued already");
        assert_eq!((written(&watches, &a), written(&watches, &a)), (Some(Ok(2)), None));
        assert!(watches.put(&a, value(&a, 3), |_| Ok(None)).is_some());
        assert_eq!(watches.end_all(&a.room), vec![a.clone()]);
        assert!(!watches.has(&a.room) && watches.put(&a, value(&a, 4), |_| Ok(None)).is_none());
        assert_eq!((written(&watches, &a), watches.0.lock().bytes), (None, 0));
    }

    #[test]
    fn only_the_last_attempt_ends_a_view_when_it_fails() {
        let (watches, a) = (Watches::default(), view("1"));
        let unwatched = watches.begin(&a, 1, None).unwrap();
        watches.end(&a);
        let [first, last] = [(); 2].map(|()| watches.begin(&a, 1, None).unwrap());
        watches.fail(&a, unwatched);
        watches.fail(&a, first);
        assert!(watches.has(&a.room));
        watches.fail(&a, last);
        assert!(!watches.has(&a.room));
    }

    #[test]
    fn client_that_reads_nothing_is_told_what_it_misses() {
        let (watches, a, b) = (Watches::default(), view("1"), view("2"));
        assert!(watches.begin(&a, 2, None).is_some() && watches.begin(&b, 2, None).is_some());
        watches.put(&a, value(&a, UNWRITTEN_MAX - 1_000), |_| Ok(None));
        watches.put(&b, value(&b, 1_000), |_| Ok(None));
        assert_eq!(written(&watches, &b), Some(Err(ErrorCode::Unavailable)));
        assert_eq!(written(&watches, &a), Some(Ok(UNWRITTEN_MAX - 1_000)));
        watches.put(&b, value(&b, 1_000), |_| Ok(None));
        assert_eq!(written(&watches, &b), Some(Ok(1_000)));
        watches.end(&a);
        watches.end(&b);
        assert_eq!(watches.0.lock().bytes, 0);
    }
}
