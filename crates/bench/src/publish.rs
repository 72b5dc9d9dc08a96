//! Timestamped messages of a fixed size, published at full speed or at a fixed rate.

use std::collections::VecDeque;
use std::time::Duration;

use roomkeeper_client::Draft;
use roomkeeper_client::protocol::Data;
use roomkeeper_client::{Error, PublishTicket, Room, message};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use crate::times::Times;

/// The smallest payload, in bytes: a time stamp fits.
pub const SIZE_MIN: usize = 24;
/// Digits of the time stamp.
const STAMP: usize = 12;

/// Messages of one size. The data begins with the time it was made, in microseconds since the run began.
#[derive(Debug, Clone)]
pub struct Payload {
    start: Instant,
    size: usize,
}

impl Payload {
    /// Messages with this number of bytes of data, [`SIZE_MIN`] or more.
    #[must_use]
    pub fn new(size: usize) -> Self {
        Self { start: Instant::now(), size: size.max(SIZE_MIN) }
    }

    /// The next message: a JSON string that has its size with its quotes.
    pub fn message(&self) -> Draft {
        self.made_at(Instant::now())
    }

    /// A message that counts as made at that time.
    pub fn made_at(&self, at: Instant) -> Draft {
        let micros = at.saturating_duration_since(self.start).as_micros();
        let width = self.size - 2 - STAMP;
        message(Data::Json(format!("\"{micros:0STAMP$}{:x<width$}\"", "").into()))
    }

    /// How long ago a message was made, if this run made it.
    #[must_use]
    pub fn age(&self, data: &Data) -> Option<Duration> {
        let stamp = std::str::from_utf8(data.bytes().get(1..=STAMP)?).ok()?;
        let made = Duration::from_micros(stamp.parse().ok()?);
        self.start.elapsed().checked_sub(made)
    }
}

/// When a measured span begins and ends.
#[derive(Debug, Clone, Copy)]
pub struct Span {
    begin: Instant,
    end: Instant,
}

impl Span {
    /// A span of this length that begins after the warm-up.
    #[must_use]
    pub fn after(warmup: Duration, length: Duration) -> Self {
        let begin = Instant::now() + warmup;
        Self { begin, end: begin + length }
    }

    /// Whether something that happened then counts.
    #[must_use]
    pub fn contains(&self, at: Instant) -> bool {
        self.begin <= at && at < self.end
    }

    /// Whether it is over at that time.
    #[must_use]
    pub fn is_over(&self, at: Instant) -> bool {
        at >= self.end
    }

    /// How long it is.
    #[must_use]
    pub fn length(&self) -> Duration {
        self.end - self.begin
    }

    /// Waits for its begin.
    pub async fn begun(&self) {
        sleep_until(self.begin).await;
    }

    /// Waits for its end.
    pub async fn over(&self) {
        sleep_until(self.end).await;
    }
}

/// Publishing as fast as a room acks.
#[derive(Debug, Clone)]
pub struct FullSpeed {
    /// What is published.
    pub payload: Payload,
    /// Publishes that wait for their ack at a time; the client's own window has to be as large.
    pub window: usize,
    /// Messages of each publish.
    pub batch: u32,
    /// Until when, and what counts.
    pub span: Span,
}

/// What was acked within a span.
#[derive(Debug, Clone, Default)]
pub struct Acked {
    /// Messages.
    pub messages: u64,
    /// From each publish to its ack.
    pub times: Times,
}

impl FullSpeed {
    /// Publishes to all rooms at once, one task each, and sums the results. `message` receives the room's index.
    ///
    /// # Errors
    /// As [`FullSpeed::publish`].
    pub async fn publish_to_all(
        &self,
        rooms: impl IntoIterator<Item = Room>,
        message: impl Fn(usize) -> Draft + Clone + Send + Sync + 'static,
    ) -> anyhow::Result<Acked> {
        let spawn = |(index, room)| {
            let (speed, message) = (self.clone(), message.clone());
            tokio::spawn(async move { speed.publish_each(&room, || message(index)).await })
        };
        let mut total = Acked::default();
        for task in rooms.into_iter().enumerate().map(spawn).collect::<Vec<_>>() {
            let acked = task.await??;
            total.messages += acked.messages;
            total.times.add(&acked.times);
        }
        Ok(total)
    }

    /// Keeps the window to one room full until the span is over, then waits for the last acks.
    ///
    /// # Errors
    /// Of the first publish that fails, after all of the client's own retries.
    pub async fn publish(&self, room: &Room) -> Result<Acked, Error> {
        self.publish_each(room, || self.payload.message()).await
    }

    async fn publish_each(&self, room: &Room, message: impl Fn() -> Draft) -> Result<Acked, Error> {
        let mut pending: VecDeque<(Instant, PublishTicket)> = VecDeque::with_capacity(self.window);
        let mut acked = Acked::default();
        loop {
            let now = Instant::now();
            if self.span.is_over(now) {
                break;
            }
            if pending.len() == self.window
                && let Some((sent, ticket)) = pending.pop_front()
            {
                ticket.await?;
                let now = Instant::now();
                if self.span.contains(now) {
                    acked.messages += u64::from(self.batch);
                    acked.times.record(now - sent);
                }
            }
            let messages = (0..self.batch).map(|_| message()).collect();
            pending.push_back((now, room.publish_pipelined(messages).await?));
        }
        // They are no part of the figures, but they must not fail either.
        for (_, ticket) in pending {
            ticket.await?;
        }
        Ok(acked)
    }
}

/// Stores `count` messages in a room, `batch` with each publish.
///
/// # Errors
/// As [`FullSpeed::publish`].
pub async fn fill(room: &Room, count: u64, batch: u64, message: impl Fn() -> Draft) -> Result<(), Error> {
    let (mut left, mut tickets) = (count, Vec::new());
    while left > 0 {
        let now = left.min(batch.max(1));
        tickets.push(room.publish_pipelined((0..now).map(|_| message()).collect()).await?);
        left -= now;
    }
    for ticket in tickets {
        ticket.await?;
    }
    Ok(())
}

/// Yields the due time of each publish, `rate` times per second until the span is over, buffering up to `window` of them. Runs
/// on a thread, because tokio's timers have millisecond resolution, which is the scale being measured.
#[must_use]
pub fn metronome(rate: u32, span: Span, window: usize) -> mpsc::Receiver<Instant> {
    let (sender, due) = mpsc::channel(window);
    std::thread::spawn(move || {
        let start = Instant::now();
        for beat in 0u64.. {
            let at = start + Duration::from_nanos(beat * 1_000_000_000 / u64::from(rate));
            if span.is_over(at) {
                return;
            }
            std::thread::sleep(at.saturating_duration_since(Instant::now()));
            if sender.blocking_send(at).is_err() {
                return;
            }
        }
    });
    due
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payload_is_json_of_the_size_asked_for_and_knows_its_age() {
        for size in [24, 128, 65_536] {
            let payload = Payload::new(size);
            let data = payload.message().data;
            assert_eq!(data.bytes().len(), size);
            assert_eq!(Data::json(data.bytes().clone()), Ok(data.clone()));
            assert!(payload.age(&data).unwrap() < Duration::from_secs(60));
        }
        assert_eq!(Payload::new(24).age(&Data::json_string("x")), None);
    }

    #[test]
    fn payload_that_was_due_earlier_is_that_old() {
        let payload = Payload::new(24);
        let due = payload.start + Duration::from_millis(40);
        let data = payload.made_at(due).data;
        while payload.start.elapsed() < Duration::from_millis(50) {}
        assert!(payload.age(&data).unwrap() >= Duration::from_millis(10));
    }
}
