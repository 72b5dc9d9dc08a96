//! Publishes a room's unsent messages: in order, one publish at a time. docs/sdk-outbox.md has the rules.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use roomkeeper_protocol::{CloseCode, ErrorCode, From, HelloOk};
use roomkeeper_types::{ItemKind, Offset, RoomName, Timestamp};
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use super::copy::delete_copy;
use super::destination::Destination;
use super::queue::{Ended, Group, life_of, user_of};
use super::{Mode, Shared, by_server_clock, now};
use crate::retry::BACKOFF;
use crate::{Error, Room};

/// The connection stays open for so long after the last message: another one may follow.
const LINGER: Duration = Duration::from_secs(10);
/// Before a client that the server refuses for good tries again: its token may be another one by then.
const REFUSED_PAUSE: Duration = Duration::from_secs(20);

const MINUTE: u64 = 60_000;
/// The server remembers the id of a message as long as it keeps the message, and for at least 7 days; in rooms that trim millions
/// of messages, for at least an hour. These limits leave some margin.
const REMEMBERED_MS: u64 = 6 * 24 * 60 * MINUTE;
const REMEMBERED_BUSY_MS: u64 = 45 * MINUTE;
const BUSY_ROOM: u64 = 1_000_000;
/// Messages that the server returns at once.
const PAGE: u32 = 1_000;

/// Sends a room's messages until there are none, or the outbox is offline.
pub(super) async fn run(shared: Arc<Shared>, room: RoomName, wake: Arc<Notify>) {
    let mut mode = shared.mode();
    let mut generations = shared.generation();
    loop {
        let generation = *generations.borrow_and_update();
        let connection = shared.open_room(generation, room.clone(), None, watch::Sender::default());
        let destination = Destination::new(&shared, generation, &connection);
        let sender =
            Sender { shared: &shared, destination, room: &room, connection: &connection, generation };
        let work = async {
            let _turn = shared.turns.acquire().await;
            sender.work(&wake).await;
        };
        tokio::select! {
            biased;
            _ = generations.changed() => {}
            () = work => {}
            _ = mode.wait_for(|mode| *mode != Mode::Online) => {}
        }
        connection.close().await;
        let mut state = shared.state.lock();
        state.rests(&room);
        if *mode.borrow() == Mode::Online && state.queue.has_waiting(&room) {
            continue;
        }
        state.senders.remove(&room);
        break;
    }
    // The writer may be waiting for the last task.
    shared.to_write.notify_one();
}

struct Sender<'a> {
    shared: &'a Arc<Shared>,
    room: &'a RoomName,
    connection: &'a Room,
    destination: Destination<'a>,
    generation: u64,
}

impl Sender<'_> {
    /// Returns when there was nothing to send for a while, or this connection is of no use any more.
    async fn work(&self, wake: &Notify) {
        let mut backoff = BACKOFF;
        loop {
            let has_waiting = self.shared.state.lock().queue.has_waiting(self.room);
            if !has_waiting {
                let others_wait = self.shared.turns.available_permits() == 0;
                match timeout(if others_wait { Duration::ZERO } else { LINGER }, wake.notified()).await {
                    Ok(()) => continue,
                    Err(_) => return,
                }
            }
            let Err(error) = self.attempt().await else {
                backoff.reset();
                continue;
            };
            tracing::debug!(room = %self.room, %error, "not sent yet");
            let is_over = !error.is_retryable();
            {
                let mut state = self.shared.state.lock();
                state.trouble.insert(self.room.clone(), error);
                self.shared.tell(&state, self.room);
            }
            if is_over {
                return sleep(REFUSED_PAUSE).await;
            }
            let pause = backoff.next_pause();
            sleep(pause).await;
        }
    }

    /// One publish, with what it needs before. An error leaves its result open, and its groups in the queue.
    async fn attempt(&self) -> Result<(), Error> {
        let mut hello = match self.connection.connect().await {
            Ok(hello) => hello,
            Err(error) => {
                self.check_grant(&error).await;
                return self.refused_all(error);
            }
        };
        let greeted = now();
        self.shared.greeted(self.generation, &hello)?;
        let (groups, tried, revision) = {
            let mut state = self.shared.state.lock();
            if *self.shared.generation.borrow() != self.generation {
                // The next round ends this sender.
                return Ok(());
            }
            // An earlier release may have left such content in the folder.
            state.discard_redacted_content(self.room);
            let next = state.queue.next_batch(self.room, hello.limits.requests, hello.time);
            let Some((groups, tried)) = next else { return Ok(()) };
            (groups, tried, self.shared.changed(&mut state, self.room))
        };
        let age = hello.time.millis().saturating_sub(tried.millis());
        if age >= REMEMBERED_BUSY_MS && self.is_forgotten(&groups, tried, age).await? {
            self.end(&groups, &Ended::Uncertain);
            return Ok(());
        }
        if let Some(target) = groups[0].target_of(ItemKind::Redaction) {
            // There may be no follower that applies it. Before the publish, so that a crash leaves nothing behind.
            delete_copy(self.shared, self.generation, self.room, Some(target)).await;
        }
        // The next attempt has to know of this one, whatever happens to this process.
        self.shared.written(revision).await;
        self.mark(&groups, true);
        // The disk may have been slow, and an edit must not seem older for that.
        hello.time = Timestamp(hello.time.millis() + now().millis().saturating_sub(greeted.millis()));
        let result = self.publish(&groups, &hello).await;
        self.mark(&groups, false);
        result
    }

    /// Publishes groups together. If one of them is refused, or was stored before, finds out which by halves.
    async fn publish(&self, groups: &[Arc<Group>], hello: &HelloOk) -> Result<(), Error> {
        let mut parts = VecDeque::from([groups]);
        while let Some(groups) = parts.pop_front() {
            if let Some(user) = user_of(groups).filter(|user| **user != hello.user) {
                let text = format!("it was written by {user}, and {} is signed in", hello.user);
                let error = roomkeeper_protocol::Error::new(ErrorCode::Forbidden, text);
                self.end(groups, &Ended::Refused(error));
                continue;
            }
            // A stream with a gap would pass for a whole one.
            let gap = self.shared.state.lock().queue.failed_parts(groups).first().cloned();
            if let Some(ended) = gap.as_ref().and_then(|gap| gap.ended.as_ref()) {
                match groups.iter().rposition(|group| !group.together) {
                    None | Some(0) => self.end(groups, ended),
                    Some(last) => {
                        parts.push_front(&groups[last..]);
                        parts.push_front(&groups[..last]);
                    }
                }
                continue;
            }
            let mut messages: Vec<_> =
                groups.iter().flat_map(|group| group.messages.iter().cloned()).collect();
            if groups[0].kind() == ItemKind::Edit {
                // With this time, the server refuses an edit that a later one has overtaken.
                let written = groups[0].written.max(groups[0].id().time().unwrap_or_default());
                messages[0].sent = Some(by_server_clock(written, hello.time));
            }
            let error = match self.destination.publish(messages, life_of(groups)).await {
                Ok(ok) => {
                    if let Some(target) = groups[0].target_of(ItemKind::Redaction) {
                        self.shared.redacted(self.room, &HashSet::from([target]));
                    }
                    self.shared.stored(groups, &ok, &hello.user);
                    continue;
                }
                Err(error) => error,
            };
            self.check_grant(&error).await;
            let Some(Refusal { of_all, error }) = Refusal::of(&error) else { return Err(error) };
            if let (ErrorCode::Gone, Some(target)) = (error.code, groups[0].target_of(ItemKind::Edit)) {
                self.end(groups, &Ended::Refused(error));
                self.shared.redacted(self.room, &HashSet::from([target]));
                continue;
            }
            // A missing stream concerns only its parts, and the right to mention everyone only the messages that do.
            let may_be_of_one = (error.code == ErrorCode::NotFound && groups.iter().any(|it| it.has_parts()))
                || (error.code == ErrorCode::Forbidden && groups.iter().any(|it| it.mentions_all()));
            let of_all = of_all && !may_be_of_one;
            let mut seams: Vec<_> = (1..groups.len()).filter(|at| !groups[*at].together).collect();
            // What belongs together is parted only if some of it was stored before.
            if seams.is_empty() && error.code == ErrorCode::Conflict {
                seams.extend(1..groups.len());
            }
            match seams.get(seams.len() / 2).filter(|_| !of_all) {
                Some(half) => {
                    let (first, second) = groups.split_at(*half);
                    parts.push_front(second);
                    parts.push_front(first);
                }
                None => self.end(groups, &Ended::Refused(error)),
            }
        }
        Ok(())
    }

    /// Without a grant, no copy of the room stays. A follower that may still read the room writes a new one.
    async fn check_grant(&self, error: &Error) {
        if error.is_missing_grant() {
            delete_copy(self.shared, self.generation, self.room, None).await;
        }
    }

    /// The connection was refused: maybe because of the room, and then so is everything for it.
    fn refused_all(&self, error: Error) -> Result<(), Error> {
        let Some(Refusal { of_all: true, error: refusal }) = Refusal::of(&error) else { return Err(error) };
        if refusal.code == ErrorCode::Unauthorized {
            return Err(error);
        }
        let groups: Vec<_> = {
            let mut state = self.shared.state.lock();
            state.queue.expect_no_hello(self.room);
            state.queue.of(self.room).filter(|group| group.ended.is_none()).cloned().collect()
        };
        self.end(&groups, &Ended::Refused(refusal));
        Err(error)
    }

    /// Whether the server may have stored the groups at an earlier attempt and forgotten their ids since.
    async fn is_forgotten(&self, groups: &[Arc<Group>], tried: Timestamp, age: u64) -> Result<bool, Error> {
        let page = match self.connection.history(From::Beginning, PAGE).await {
            Ok(page) => page,
            // A deleted room forgets all ids.
            Err(error) if error.code() == Some(ErrorCode::NotFound) => return Ok(true),
            Err(error) if error.is_retryable() => return Err(error),
            // Publishing meets the same.
            Err(_) => return Ok(false),
        };
        let oldest = page.items.first();
        let first = oldest.map_or(page.next, |item| item.offset);
        // Nothing was trimmed since the attempt, so the server remembers its ids.
        let is_whole =
            first <= Offset::FIRST || oldest.is_some_and(|item| item.time.millis() + MINUTE < tried.millis());
        if is_whole || (age < REMEMBERED_MS && first.get() < BUSY_ROOM) {
            return Ok(false);
        }
        // Trimming starts with the oldest message, so if the first one is there, all are.
        Ok(page.items.iter().all(|item| item.id != groups[0].id()))
    }

    fn mark(&self, groups: &[Arc<Group>], sending: bool) {
        let mut state = self.shared.state.lock();
        state.queue.mark(groups, sending);
        if !sending {
            state.forget_answers(groups);
        }
        self.shared.tell(&state, self.room);
    }

    fn end(&self, groups: &[Arc<Group>], ended: &Ended) {
        let mut state = self.shared.state.lock();
        state.queue.end(groups, ended);
        for group in groups {
            state.resolve(group, Err(ended.error()));
        }
        state.amend_all(self.room);
        self.shared.changed(&mut state, self.room);
    }
}

/// A definite no.
struct Refusal {
    /// It concerns the room, not one of the messages.
    of_all: bool,
    error: roomkeeper_protocol::Error,
}

impl Refusal {
    /// `None`: the result is open, or another attempt may succeed.
    fn of(error: &Error) -> Option<Self> {
        let error = match error {
            Error::Server(error) if !(error.retry || error.code.is_retryable()) => error.clone(),
            // The target of an edit or redaction.
            Error::Trimmed { first } => roomkeeper_protocol::Error {
                first: first.map(Offset::get),
                ..roomkeeper_protocol::Error::new(ErrorCode::Trimmed, "the room has trimmed the message")
            },
            Error::Recreated => roomkeeper_protocol::Error::new(ErrorCode::Recreated, error.to_string()),
            Error::Closed { code, reason } if *code == CloseCode::Forbidden.number() => {
                roomkeeper_protocol::Error::from_tagged(ErrorCode::Forbidden, reason)
            }
            _ => return None,
        };
        let of_all = matches!(
            error.code,
            ErrorCode::Unauthorized | ErrorCode::Forbidden | ErrorCode::NotFound | ErrorCode::Recreated
        );
        Some(Self { of_all, error })
    }
}
