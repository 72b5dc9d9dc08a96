//! The task that keeps a copy up to date.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::{StreamExt, TryFutureExt};
use roomkeeper_net::Backoff;
use roomkeeper_protocol::{CloseCode, Data, ErrorCode, From};
use roomkeeper_types::{ConsumerId, ItemKind, LifeId, Offset};
use tokio::time::{sleep, timeout};

use super::cache::{self, About, KEPT, delete_copy};
use super::log::Counted;
use super::{Follower, PAGE, State, TimelineStatus, read_position, removals};
use crate::outbox::{KnownLife, Mode, now};
use crate::protocol::JoinOk;
use crate::retry::{BACKOFF, RECHECK};
use crate::{Error, Event, LogItem, Room, SubscribeOptions, Subscription};

/// If more messages are missing after an absence, the newest page is loaded instead.
pub(super) const CATCH_UP_MAX: u64 = 1_000;
/// Between two copies on disk.
const SAVE: Duration = Duration::from_secs(5);

/// Follows a room until nobody shows it, or the outbox is closed.
pub(super) async fn run(follower: Arc<Follower>) {
    follower.load().await;
    let mut unused = follower.unused.subscribe();
    let mut mode = follower.outbox.mode();
    let is_over = async {
        tokio::select! {
            _ = unused.wait_for(|unused| *unused) => {}
            _ = mode.wait_for(|mode| *mode == Mode::Closed) => {}
        }
    };
    tokio::select! {
        () = is_over => {}
        () = follower.follow_for_each_user() => {}
        () = follower.expire_often(), if !follower.outbox.keeps_expired => {}
    }
    // A new follower of the room may be about to read the file, so that does not wait for the server.
    tokio::join!(follower.flush_read(), follower.save());
    let connection = follower.state.lock().connection.take();
    if let Some(room) = connection {
        room.close().await;
    }
    follower.outbox.task_ended();
}

/// Why a subscription has ended.
enum End {
    Offline,
    /// The copy has moved to another life.
    Succeeded,
    /// Another one may do better.
    Again(Error),
    /// The room is gone, or refuses the user.
    Stopped(TimelineStatus),
}

impl Follower {
    /// Starts over whenever another user has signed in.
    async fn follow_for_each_user(&self) {
        let mut generations = self.outbox.generation();
        loop {
            let generation = self.generation.load(Ordering::Acquire);
            tokio::select! {
                biased;
                _ = generations.wait_for(|now| *now != generation) => {}
                () = self.follow(generation) => {}
            }
            self.flush_read().await;
            let former = std::mem::take(&mut *self.state.lock());
            if let Some(room) = former.connection {
                room.close().await;
            }
            self.load().await;
        }
    }

    async fn follow(&self, generation: u64) {
        let mut mode = self.outbox.mode();
        let mut backoff = BACKOFF;
        loop {
            // The sender is part of the outbox.
            let _ = mode.wait_for(|mode| *mode == Mode::Online).await;
            let life = self.state.lock().life.as_ref().map(|life| life.id);
            let room = self.outbox.open_room(generation, self.room.clone(), life, self.connection.clone());
            self.state.lock().connection = Some(room.clone());
            self.changes.send_replace(());
            let following = async {
                match self.subscribe(&room, generation, &mut backoff).await {
                    Error::Deleted | Error::Recreated => self.follow_successor(&room).await,
                    error => Err(error),
                }
            };
            let end = tokio::select! {
                end = following => end.map_or_else(|error| self.sort(error), |()| End::Succeeded),
                _ = mode.wait_for(|mode| *mode != Mode::Online) => End::Offline,
            };
            if matches!(end, End::Offline) {
                self.flush_read().await;
            }
            self.state.lock().connection = None;
            room.close().await;
            match end {
                End::Offline | End::Succeeded => self.show(TimelineStatus::Stale),
                End::Again(error) => {
                    tracing::debug!(room = %self.room, %error, "joining again");
                    self.show(TimelineStatus::Stale);
                    let pause = backoff.next_pause();
                    sleep(pause).await;
                }
                End::Stopped(status) => {
                    self.stop(status).await;
                    while timeout(RECHECK, self.rejoin.notified()).await.is_err()
                        && !self.state.lock().has_ended
                    {}
                }
            }
        }
    }

    /// Deletes the messages if the room is deleted, or the user has lost its grant or its token. The life stays, so that no later
    /// command creates the room.
    async fn stop(&self, status: TimelineStatus) {
        let is_gone = match &status {
            TimelineStatus::Failed(error) => {
                let is_forbidden = error.code() == Some(ErrorCode::Forbidden)
                    || matches!(error, Error::Closed { code, .. } if *code == CloseCode::Forbidden.number());
                // A copy that names no reader is another user's if this one may not read the room.
                error.is_missing_grant()
                    || error.is_revoked_token()
                    || (is_forbidden && self.state.lock().is_of_unknown_reader)
            }
            TimelineStatus::Deleted => true,
            TimelineStatus::Stale | TimelineStatus::Live => false,
        };
        if is_gone {
            let life = self.state.lock().life.clone().unwrap_or(KnownLife::from(LifeId::NONE).or_successor());
            *self.state.lock() = State { life: Some(life), has_ended: true, ..State::default() };
            self.save().await;
            self.outbox.purge_sent();
        }
        self.show(status);
    }

    fn sort(&self, error: Error) -> End {
        let is_known = self.state.lock().life.is_some();
        match error {
            Error::Deleted | Error::Recreated => End::Stopped(TimelineStatus::Deleted),
            error if is_known && error.code() == Some(ErrorCode::NotFound) => {
                End::Stopped(TimelineStatus::Deleted)
            }
            error if error.is_retryable() || matches!(error, Error::Gap { .. } | Error::Trimmed { .. }) => {
                End::Again(error)
            }
            error => End::Stopped(TimelineStatus::Failed(error)),
        }
    }

    /// Joins the room and takes in what it sends. Returns why that has ended.
    async fn subscribe(&self, room: &Room, generation: u64, backoff: &mut Backoff) -> Error {
        let hello = match room.connect().await {
            Ok(hello) => hello,
            Err(error) => return error,
        };
        if let Err(error) = self.outbox.greeted(generation, &hello) {
            return error;
        }
        self.state.lock().retention.skew_ms = hello.time.millis().wrapping_sub(now().millis()).cast_signed();
        // Without a cache the only view is a window, which reads pages.
        self.state.lock().is_backfilling = self.outbox.history().is_some();
        let consumer = read_position();
        let subscription = match self.join(room, &consumer).await {
            Ok(subscription) => subscription,
            Err(error) => return error,
        };
        backoff.reset();
        tokio::select! {
            error = self.take_events(room, subscription) => error,
            error = self.commit_reads(room) => error,
            Err(error) = self.follow_summary(room, &hello.user) => error,
            Err(error) = self.backfill().and_then(|()| self.load_wanted()) => error,
            () = self.save_often() => Error::Stopped,
            () = self.tell_of_connection() => Error::Stopped,
        }
    }

    /// Joins behind the last message that is here, or with the newest page.
    async fn join(&self, room: &Room, consumer: &ConsumerId) -> Result<Subscription, Error> {
        let options = |from| SubscribeOptions {
            from,
            consumer: Some(consumer.clone()),
            presence: Some(false),
            ..SubscribeOptions::default()
        };
        let newest = || room.subscribe(options(From::Last(PAGE.into())));
        let resume = {
            let state = self.state.lock();
            state
                .log
                .resume_from(CATCH_UP_MAX)
                .filter(|_| !(state.is_far_behind || state.may_hide_redactions))
        };
        let subscription = match resume {
            None => newest().await?,
            Some(next) => match room.subscribe(options(From::Offset(next))).await {
                Ok(subscription) => subscription,
                Err(Error::Trimmed { .. }) => newest().await?,
                Err(error) if error.code() == Some(ErrorCode::BadRequest) => {
                    // The server's log is shorter than this one: it has lost what is here.
                    self.state.lock().log = super::Log::default();
                    newest().await?
                }
                Err(error) => return Err(error),
            },
        };
        self.state.lock().log.counted = None;
        self.joined(room, subscription.joined())?;
        Ok(subscription)
    }

    /// # Errors
    /// Too much is missing to load all of it.
    fn joined(&self, room: &Room, ok: &JoinOk) -> Result<(), Error> {
        let mut state = self.state.lock();
        let is_newest = std::mem::take(&mut state.is_far_behind);
        if !is_newest && ok.next.get() - ok.from.get() > CATCH_UP_MAX {
            state.is_far_behind = true;
            return Err(Error::disconnected("the room", "too many messages are missing to load all of them"));
        }
        if std::mem::take(&mut state.may_hide_redactions) {
            state.log = super::Log::default();
            self.was_redacted.notify_one();
        }
        if state.log.drop_before_gap(ok.from) {
            self.was_redacted.notify_one();
        }
        state.acked = state.acked.split_off(&ok.from);
        state.status = TimelineStatus::Stale;
        state.is_of_unknown_reader = false;
        state.has_ended = false;
        if let Some(joined) = room.last_join() {
            state.life = Some(KnownLife { details: joined.current, ..joined.life.into() });
            state.retention.retain_ms = joined.retain_ms;
            if state.log.trim_while(|item| Some(item.offset) < joined.since) {
                self.was_redacted.notify_one();
            }
        }
        state.owner = Some(ok.owner);
        state.members = ok.members.unwrap_or_default();
        state.log.first = ok.first;
        state.committed = ok.committed.unwrap_or_default();
        state.read = state.read.max(state.committed);
        // After a reconnect, the better count of the summary may have arrived first.
        if state.log.counted.as_ref().is_none_or(|counted| counted.reader.is_none()) {
            let offsets = state.committed.next()..ok.next;
            state.log.counted = ok.unread.map(|count| Counted {
                offsets,
                count,
                mentions: 0,
                thread_mentions: 0,
                reader: None,
            });
        }
        // Without a message to come, it is up to date already.
        state.head = if ok.from < ok.next { Offset(ok.next.get() - 1) } else { Offset(0) };
        catch_up(&mut state);
        drop(state);
        self.was_read.notify_one();
        self.changes.send_replace(());
        Ok(())
    }

    async fn take_events(&self, room: &Room, mut subscription: Subscription) -> Error {
        loop {
            if let Err(error) = self.reload_renamed(room).await {
                return error;
            }
            let Some(event) = subscription.next().await else { break };
            match event {
                Ok(Event::Items(items)) => self.take(items),
                Ok(Event::Reconnected(ok)) => {
                    if let Err(error) = self.joined(room, &ok) {
                        return error;
                    }
                }
                Ok(_) => {}
                Err(error) => return error,
            }
        }
        Error::disconnected("the room", "the subscription has ended")
    }

    /// A copy without a connection is not up to date.
    async fn tell_of_connection(&self) {
        let mut connection = self.connection.subscribe();
        while connection.changed().await.is_ok() {
            self.changes.send_replace(());
        }
    }

    fn take(&self, items: Vec<LogItem>) {
        self.outbox.delivered(&self.room, &items);
        let has_removal = items.iter().any(removals::is_removal);
        let mut state = self.state.lock();
        if let Some(restored) = &mut state.restored {
            restored.lost.retain(|id| items.iter().all(|item| item.id != *id));
        }
        if let Some(erasure) = items.iter().rfind(|item| item.attributes.kind == ItemKind::Erasure)
            && state.log.last().is_some()
        {
            state.renamed_before = Some(erasure.offset);
        }
        state.log.add(items);
        // After a long absence the log has a gap instead of them.
        if let Some(last) = state.log.last() {
            state.acked = state.acked.split_off(&last.next());
        }
        let redacted = has_removal.then(|| state.remove_redacted());
        catch_up(&mut state);
        drop(state);
        if let Some(redacted) = redacted {
            self.outbox.redacted(&self.room, &redacted);
            self.was_redacted.notify_one();
        }
        self.changes.send_replace(());
    }

    fn show(&self, status: TimelineStatus) {
        self.state.lock().status = status;
        self.changes.send_replace(());
    }

    async fn save_often(&self) {
        let mut changes = self.changes.subscribe();
        // The join has changed it already.
        changes.mark_changed();
        loop {
            // The sender is part of `self`.
            let _ = changes.changed().await;
            // Either ends the wait.
            let _ = timeout(SAVE, self.was_redacted.notified()).await;
            changes.mark_unchanged();
            self.save().await;
        }
    }

    /// Writes a copy of what is here.
    pub(super) async fn save(&self) {
        let Some(folder) = self.outbox.history() else { return };
        let room = self.room.clone();
        let generation = self.generation.load(Ordering::Acquire);
        let turn = self.outbox.cache_lock.clone().lock_owned().await;
        let Some((user, first)) = self.outbox.identities(generation) else { return };
        let copy = {
            let state = self.state.lock();
            state.life.clone().map(|life| {
                let life = if state.has_ended { life.or_successor() } else { life };
                let acked = state.acked.keys().next().copied();
                let mut items = state.log.newest(KEPT);
                items.extend(state.acked.values().cloned());
                let reader = (!state.is_of_unknown_reader).then(|| user.clone());
                let knows_kinds = !state.may_hide_redactions;
                let about = About {
                    room: room.clone(),
                    life,
                    retention: state.retention,
                    read: state.read,
                    is_read_unsent: state.is_read_unsent(),
                    acked,
                    reader,
                    knows_kinds,
                };
                (about, items)
            })
        };
        let Some((about, items)) = copy else {
            drop(turn);
            return delete_copy(&self.outbox, generation, &room, None).await;
        };
        let work = move || {
            let _turn = turn;
            cache::write(&folder, &about, items, &user, &first)
        };
        match tokio::task::spawn_blocking(work).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::debug!(room = %self.room, %error, "no copy on disk"),
            Err(error) => tracing::error!(room = %self.room, %error, "no copy on disk"),
        }
    }

    /// Fills the empty state with the current user's copy on disk.
    async fn load(&self) {
        let generation = *self.outbox.generation().borrow();
        let Some((user, first)) = self.outbox.identities(generation) else { return };
        self.state.lock().life = self.expected.map(KnownLife::from);
        let (folder, room) = (self.outbox.history(), self.room.clone());
        let found = tokio::task::spawn_blocking(move || cache::read(&folder?, &room, &user, &first)).await;
        if let Ok(Some((about, mut items))) = found {
            let acked =
                about.acked.map_or(items.len(), |first| items.partition_point(|item| item.offset < first));
            let acked = items.split_off(acked);
            let mut state = self.state.lock();
            state.is_of_unknown_reader = about.reader.is_none();
            state.may_hide_redactions =
                !about.knows_kinds && items.iter().any(|item| item.data == Data::Withheld);
            state.life = Some(about.life);
            state.read = about.read;
            state.committed = if about.is_read_unsent { Offset(0) } else { about.read };
            state.retention = about.retention;
            state.log.add(items);
            // Not in the log, so that the next join begins before them and brings the server's time.
            state.acked.extend(acked.into_iter().map(|item| (item.offset, item)));
            if !self.outbox.keeps_expired {
                state.expire();
            }
        }
        self.generation.store(generation, Ordering::Release);
        self.changes.send_replace(());
    }
}

/// The copy is up to date when the messages that were there before the join have arrived.
fn catch_up(state: &mut State) {
    if state.log.last().unwrap_or_default() >= state.head {
        state.status = TimelineStatus::Live;
    }
}
