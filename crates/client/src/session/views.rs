//! The part of a session that is about views of the room's app.
//!
//! Every connection watches them anew. Each has a channel to those who look at it, and is given up when all of these are gone.

use std::time::Duration;

use bytes::Bytes;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use roomkeeper_net::Backoff;
use roomkeeper_protocol::{
    Command, CommandKind, ErrorCode, OwnerHint, Reply, RoomRef, SUMMARY_VIEW, ViewPush, Watch, WatchOk,
};
use tokio::sync::watch::Sender;
use tokio::time::Instant;

use super::{Effect, Session};
use crate::calls::{Outgoing, RATE_PAUSE};
use crate::retry::BACKOFF;
use crate::{Error, ViewSnapshot, ViewStatus};

/// The views that are watched.
#[derive(Debug)]
pub(super) struct Views<W> {
    all: Vec<View<W>>,
    /// Whether they are of many rooms. Each watch then names its room.
    pub(super) is_multiplexed: bool,
    /// When those without an answer are asked for again.
    retry_at: Option<Instant>,
    backoff: Backoff,
    rng: SmallRng,
}

#[derive(Debug)]
struct View<W> {
    watch: Watch,
    shown: Sender<ViewSnapshot>,
    /// Waits for the first value.
    waiter: Option<(W, Instant)>,
    /// The server could not answer, or refused the watch, and is asked again.
    is_open: bool,
}

impl<W> View<W> {
    fn is(&self, other: &Watch) -> bool {
        let Watch { room, view, args } = &self.watch;
        room.room == other.room.room && *view == other.view && *args == other.args
    }

    fn show(&self, status: ViewStatus) {
        self.shown.send_if_modified(|shown| {
            let is_repeated = matches!(
                (&shown.status, &status),
                (ViewStatus::Failed(Error::Server(before)), ViewStatus::Failed(Error::Server(now))) if before == now
            );
            if matches!(&status, ViewStatus::Failed(error) if is_room_gone(error) || error.is_missing_grant()) {
                shown.value = Bytes::from_static(b"null");
            }
            shown.status = status;
            !is_repeated
        });
    }
}

impl<W> Views<W> {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            all: Vec::new(),
            is_multiplexed: false,
            retry_at: None,
            backoff: BACKOFF,
            rng: SmallRng::seed_from_u64(seed),
        }
    }

    /// Whether somebody looks at one.
    pub(super) fn any(&self) -> bool {
        self.all.iter().any(|view| !view.shown.is_closed())
    }

    /// Whether somebody waits for one.
    pub(super) fn is_waited_for(&self) -> bool {
        self.all.iter().any(|view| view.waiter.is_some() || view.is_open)
    }

    /// What a new connection asks for.
    pub(super) fn begin(&mut self) -> Vec<Outgoing<W>> {
        self.retry_at = None;
        self.all.iter_mut().for_each(|view| view.is_open = false);
        self.all.iter().map(|view| Outgoing::own(Command::Watch(view.watch.clone()))).collect()
    }

    /// The connection is lost.
    pub(super) fn end(&mut self) {
        for view in &self.all {
            view.shown.send_if_modified(|shown| {
                let was_live = matches!(shown.status, ViewStatus::Live);
                if was_live {
                    shown.status = ViewStatus::Stale;
                }
                was_live
            });
        }
    }

    /// One room of a multiplexed socket has moved, which ends its watches.
    pub(super) fn moved(&mut self, hint: &OwnerHint, now: Instant) {
        for view in self.all.iter_mut().filter(|view| view.watch.room.room.as_ref() == Some(&hint.room)) {
            view.is_open = true;
            view.show(ViewStatus::Stale);
            self.retry_at.get_or_insert(now + Duration::from_millis(hint.retry_after_ms.into()));
        }
    }

    /// Nothing will ever be shown any more. Returns who waited.
    pub(super) fn fail(&mut self, error: &Error) -> Vec<W> {
        let ended = self.all.drain(..).inspect(|view| view.show(ViewStatus::Failed(error.clone())));
        ended.filter_map(|view| view.waiter).map(|(waiter, _)| waiter).collect()
    }

    /// The views to be asked for again now.
    fn retries(&mut self, now: Instant) -> Vec<Watch> {
        if !self.all.iter().any(|view| view.is_open) {
            return Vec::new();
        }
        let (backoff, rng) = (&mut self.backoff, &mut self.rng);
        let at = *self.retry_at.get_or_insert_with(|| now + backoff.next_pause_with(rng));
        if at > now {
            return Vec::new();
        }
        self.retry_at = None;
        let open = |view: &mut View<W>| std::mem::take(&mut view.is_open).then(|| view.watch.clone());
        self.all.iter_mut().filter_map(open).collect()
    }
}

impl<W> Session<W> {
    /// Makes it the session of a multiplexed socket.
    pub(crate) fn multiplexed(mut self) -> Self {
        self.views.is_multiplexed = true;
        self
    }

    /// Somebody looks at a view from now on; `waiter` gets the answer to the first watch.
    pub(crate) fn watch(&mut self, watch: Watch, shown: Sender<ViewSnapshot>, waiter: W, deadline: Instant) {
        if let Some(failure) = &self.failure {
            self.effects.push_back(Effect::Answer(waiter, Err(failure.clone())));
            return;
        }
        if self.connected {
            self.calls.push(Outgoing::own(Command::Watch(watch.clone())));
        }
        self.views.all.push(View { watch, shown, waiter: Some((waiter, deadline)), is_open: false });
    }

    /// The answer to a watch.
    pub(super) fn watched(&mut self, watch: &Watch, result: Result<Bytes, Error>) {
        if result.is_ok() {
            self.views.backoff.reset();
        }
        self.shown(watch, &result);
        // The server pushes nothing after it has refused a watch, also when the app would show the view again.
        if result.is_err_and(|error| !matches!(error, Error::Recreated)) {
            for view in self.views.all.iter_mut().filter(|it| it.is(watch)) {
                view.is_open = true;
            }
        }
    }

    /// A view has a new value, or none.
    pub(super) fn view_pushed(&mut self, ViewPush { room, view, args, value, error, .. }: ViewPush) {
        let result = error.map_or_else(|| Ok(value.unwrap_or_default()), |error| Err(error.into()));
        let room = RoomRef { room: self.views.is_multiplexed.then_some(room), life: None };
        let watch = Watch { room, view, args };
        self.shown(&watch, &result);
        // The room may be restored. Only a summary, or a watch that names a life, cannot create it.
        if (self.life.is_some() || watch.view == SUMMARY_VIEW) && result.as_ref().is_err_and(is_room_gone) {
            self.views.all.iter_mut().filter(|it| it.is(&watch)).for_each(|it| it.is_open = true);
        }
    }

    fn shown(&mut self, watch: &Watch, result: &Result<Bytes, Error>) {
        // On a shared socket, a watch means the life that the room's handle has joined, until that handle has learned of its end.
        let is_passing = |error: &Error| self.views.is_multiplexed && matches!(error, Error::Recreated);
        let is_open = result.as_ref().is_err_and(|error| error.is_retryable() || is_passing(error));
        // A room without an owner must not delay the watches of other rooms.
        if is_open
            && let Err(error) = result
            && (!self.views.is_multiplexed || error.retry_after().is_some())
        {
            self.throttle(CommandKind::Watch, error.clone(), RATE_PAUSE);
        }
        for view in self.views.all.iter_mut().filter(|it| it.is(watch)) {
            view.is_open = is_open;
            match result {
                Ok(value) => {
                    view.shown.send_replace(ViewSnapshot { value: value.clone(), status: ViewStatus::Live });
                }
                Err(_) if is_open => view.show(ViewStatus::Stale),
                Err(error) => view.show(ViewStatus::Failed(error.clone())),
            }
            let waiter = if is_open { None } else { view.waiter.take() };
            if let Some((waiter, _)) = waiter {
                let answer = result.clone().map(|value| Reply::Watch(WatchOk { value }));
                self.effects.push_back(Effect::Answer(waiter, answer));
            }
        }
    }

    /// Gives up what nobody looks at or what is late, and asks again for what has no answer.
    pub(super) fn look_after_views(&mut self, now: Instant) {
        let is_late = |(_, deadline): &mut (W, Instant)| *deadline <= now;
        let late = self.views.all.iter_mut().filter_map(|view| view.waiter.take_if(is_late));
        let late: Vec<W> = late.map(|(waiter, _)| waiter).collect();
        late.into_iter().for_each(|waiter| self.give_up(waiter));
        let is_unused = |view: &mut View<W>| view.shown.is_closed();
        let unused: Vec<View<W>> = self.views.all.extract_if(.., is_unused).collect();
        if !self.connected {
            return;
        }
        for View { watch, .. } in unused {
            if !self.views.all.iter().any(|view| view.is(&watch)) {
                self.calls.push(Outgoing::own(Command::Unwatch(watch)));
            }
        }
        for watch in self.views.retries(now) {
            self.calls.push(Outgoing::own(Command::Watch(watch)));
        }
    }
}

fn is_room_gone(error: &Error) -> bool {
    matches!(error.code(), Some(ErrorCode::NotFound | ErrorCode::Recreated))
}
