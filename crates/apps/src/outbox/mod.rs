//! The outbox: delivers the events that apps tell, at least once and in order. **Notices**, which tell a user's room `~USER:grants` of a
//! new or lost grant, are such events too, and come from rooms with or without an app.
//!
//! An event stays in the rows of its sender's shard until it is delivered. The shard's owner finds it when it is due, gives it to its
//! [`Destination`], and sweeps it. An owner that fails in between leaves it to the next one, which delivers it again under the same id.
//!
//! An event that its destination refuses is dropped. One that the destination fails at is retried for up to `removed_app_grace`, since
//! a deploy may fix the fault. Later events of the same sender wait behind it, unless they are a room's own timers.
//!
//! A backup pauses the start of deliveries and sweeps for a moment, so that its views of the shards agree on each event.
//!
//! `dispatch` decides when to deliver, `pauses` when to retry, and `to_room` is the destination for rooms. Events for services take
//! their own path, `calls`.

mod calls;
mod dispatch;
mod pauses;
mod to_room;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt, iter};
use roomkeeper_host::{Completion, Owned};
use roomkeeper_owner::{AppRuntime, Rooms};
use roomkeeper_protocol::Error;
use roomkeeper_room::row::TellRow;
use roomkeeper_room::{Command as Entry, Due, DueKind};
use roomkeeper_types::{RoomName, Timestamp};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::executor::Executor;
use crate::metrics::TellOutcome;
use calls::Calls;
use pauses::{Obstacle, Pauses, Stream};
use to_room::ToRoom;

pub use calls::{PostError, Response, Service, Services};

/// Pause before a failed delivery is retried. It doubles while nothing can be delivered.
const RETRY: Duration = Duration::from_millis(250);
/// The longest such pause.
const RETRY_MAX: Duration = Duration::from_secs(4);
/// Receivers of one app that a shard delivers to at the same time.
const AT_ONCE: usize = 64;
/// Most events of one delivery.
const BATCH_MAX: usize = 64;
/// Most events of one sweep.
const SWEEP_MAX: usize = 256;
/// Each scan reads all events that wait. The next one is put off by this much for each event and each KiB: about 20 times the cost of
/// reading them.
const DELAY_PER_WAITING: Duration = Duration::from_micros(20);

/// An event in the outbox.
type Pending = (Due, TellRow);

/// A kind of receiver. To add one, implement this and choose it in [`Outbox::destination`].
trait Destination: Send + Sync {
    /// Whether `next` may be delivered together with the event before it.
    fn may_batch(&self, before: &Pending, next: &Pending) -> bool;

    /// Delivers all of these events or none. They are dropped if they still fail after the time that is `left`. Must be idempotent.
    fn deliver<'a>(&'a self, events: &'a [Pending], left: Duration)
    -> BoxFuture<'a, Result<(), Undelivered>>;
}

/// Why events were not delivered.
enum Undelivered {
    /// The receiver takes no events now, from any sender.
    Unavailable(Error),
    /// The receiver failed at one of them, and may take it later.
    Failed(Error),
    /// The receiver will never take one of them.
    Refused(Error),
}

/// Delivers the events of the shards that this node owns.
pub struct Outbox {
    rooms: Arc<Rooms>,
    executor: Arc<Executor>,
    to_room: ToRoom,
    calls: Calls,
}

impl Outbox {
    /// Delivers for as long as the node runs. Without `services`, calls fail.
    pub async fn run(rooms: Arc<Rooms>, executor: Arc<Executor>, services: Option<Arc<dyn Services>>) {
        let to_room = ToRoom { rooms: rooms.clone(), executor: executor.clone() };
        let outbox = Arc::new(Self { rooms, executor, to_room, calls: Calls::new(services) });
        let shards = outbox.rooms.host().shards();
        let shards: FuturesUnordered<_> =
            shards.iter().map(|shard| dispatch::serve(&outbox, shard)).collect();
        shards.for_each(|()| async {}).await;
    }

    fn destination(&self, _to: &RoomName) -> &dyn Destination {
        &self.to_room
    }

    /// Delivers the events that do not have to wait, to several receivers at once. Returns the events that are done.
    async fn deliver_page(
        &self,
        page: Vec<Pending>,
        (now, started): (Timestamp, Instant),
        pauses: &mut Pauses,
    ) -> Vec<Due> {
        // Each receiver gets its events in the order in which they became due.
        let mut receivers: BTreeMap<RoomName, Vec<Pending>> = BTreeMap::new();
        for (due, tell) in page.into_iter().filter(|(_, tell)| !waits(pauses, tell, started)) {
            receivers.entry(tell.to.clone()).or_default().push((due, tell));
        }
        let delivering =
            iter(receivers).map(async |(to, events)| (self.deliver_all(&to, events, now).await, to));
        let mut all = Vec::new();
        for ((done, obstacles), to) in delivering.buffer_unordered(AT_ONCE).collect::<Vec<_>>().await {
            for obstacle in obstacles {
                pauses.pause(to.clone(), obstacle, Instant::now());
            }
            all.extend(done);
        }
        all
    }

    /// Delivers one receiver's events in batches. The events of a batch that fails go one by one. Returns the events that are done, and
    /// why the rest is not.
    async fn deliver_all(
        &self,
        to: &RoomName,
        events: Vec<Pending>,
        now: Timestamp,
    ) -> (Vec<Due>, Vec<Obstacle>) {
        let (destination, tells) = (self.destination(to), &self.executor.metrics.tells);
        let (mut done, mut obstacles) = (Vec::with_capacity(events.len()), Vec::new());
        let batches = events.chunk_by(|before, next| destination.may_batch(before, next));
        let mut waiting: VecDeque<&[Pending]> = batches.flat_map(|batch| batch.chunks(BATCH_MAX)).collect();
        while let Some(batch @ [(due, tell), ..]) = waiting.pop_front() {
            self.rooms.host().outbox_resumed().await;
            let overdue = between(due.time, now);
            let left = self.rooms.config().removed_app_grace.saturating_sub(overdue);
            match destination.deliver(batch, left).await {
                Ok(()) => drop(tells.of(TellOutcome::Delivered).inc_by(batch.len() as u64)),
                Err(Undelivered::Unavailable(error)) => {
                    tracing::debug!(from = %tell.from, %to, %error, "an event is delivered later");
                    obstacles.push(Obstacle::Unavailable { has_progressed: !done.is_empty() });
                    break;
                }
                Err(_) if batch.len() > 1 => {
                    batch.chunks(1).rev().for_each(|one| waiting.push_front(one));
                    continue;
                }
                Err(Undelivered::Failed(error)) if !left.is_zero() => {
                    self.report(tell, &format!("is tried again for up to {} s", left.as_secs()), &error);
                    let stream = Stream::of(tell);
                    waiting.retain(|later| later.iter().all(|(_, later)| Stream::of(later) != stream));
                    obstacles.push(Obstacle::AppFailed { stream, overdue, left });
                    continue;
                }
                Err(Undelivered::Failed(error) | Undelivered::Refused(error)) => {
                    tells.of(TellOutcome::Refused).inc();
                    self.report(tell, "was dropped", &error);
                }
            }
            done.extend(batch.iter().map(|(due, _)| due.clone()));
        }
        (done, obstacles)
    }

    /// Writes the fate of an event to the log of its sender's app.
    fn report(&self, TellRow { from, to, event, .. }: &TellRow, fate: &str, error: &Error) {
        let event = String::from_utf8_lossy(event);
        match self.executor.named_by(from) {
            Some(app) => {
                self.executor.log(&app, Some(from), format!("tell(\"{to}\", {event:.1000}) {fate}: {error}"))
            }
            // A timer whose app was removed: the operator knows.
            None if from == to => {}
            None => tracing::warn!(%from, %to, fate, %error, "a room did not take an app's event"),
        }
    }
}

fn is_notice(due: &Due) -> bool {
    matches!(due.what, DueKind::Tell(id) if id.is_notice())
}

/// By how much an event that waits puts off the next scan.
fn reading_delay(tell: &TellRow) -> Duration {
    DELAY_PER_WAITING + u32::try_from(tell.event.len() / 1_024).unwrap_or(u32::MAX) * DELAY_PER_WAITING
}

/// Zero if `later` is earlier.
fn between(earlier: Timestamp, later: Timestamp) -> Duration {
    Duration::from_millis(later.millis().saturating_sub(earlier.millis()))
}

/// Whether an event has to wait at that time, behind one that could not be delivered.
fn waits(pauses: &Pauses, tell: &TellRow, at: Instant) -> bool {
    pauses.is_paused(&tell.to, None, at) || pauses.is_paused(&tell.to, Some(Stream::of(tell)), at)
}

/// Removes delivered events from the rows. `false`: they may still be there.
async fn sweep(owned: &Owned, done: &[Due]) -> bool {
    for dues in done.chunks(SWEEP_MAX) {
        let (swept, outcome) = oneshot::channel();
        owned
            .submit(Entry::Sweep(dues.to_vec()), Completion::new(move |outcome| drop(swept.send(outcome))))
            .await;
        if !matches!(outcome.await, Ok(Ok(_))) {
            return false;
        }
    }
    true
}
