//! Subscribers that time their deliveries, and an open-loop publisher to feed them.

use anyhow::Result;
use futures::StreamExt;
use roomkeeper_client::protocol::From;
use roomkeeper_client::types::Offset;
use roomkeeper_client::{Draft, Error, Event, Room, Subscription};
use tokio::time::Instant;

use super::{Bench, WINDOW, all};
use crate::publish::{Payload, Span, metronome};
use crate::times::Times;

/// Subscribers of one of the run's rooms, with one socket each.
pub(super) struct Subscribers(Vec<Subscription>);

/// The deliveries within a span.
#[derive(Debug, Default)]
pub(super) struct Received {
    pub(super) messages: u64,
    /// From the creation of a message to its delivery.
    pub(super) times: Times,
}

impl Subscribers {
    /// Subscribes at the end of the log.
    pub(super) async fn join(bench: &Bench, room: usize, count: u32) -> Result<Self, Error> {
        all((0..count).map(|_| async { bench.room(room).subscribe(From::Latest).await })).await.map(Self)
    }

    /// Reads until the span is over, while `publishing` runs. Times the last `timed` messages of each push.
    pub(super) async fn read_during<T>(
        &mut self,
        payload: &Payload,
        span: Span,
        timed: usize,
        publishing: impl Future<Output = Result<T>>,
    ) -> Result<(T, Received)> {
        let spawn = |subscription| tokio::spawn(read(subscription, payload.clone(), span, timed));
        let readers: Vec<_> = self.0.drain(..).map(spawn).collect();
        let published = publishing.await?;
        let mut total = Received::default();
        for reader in readers {
            let (subscription, received) = reader.await??;
            self.0.push(subscription);
            total.messages += received.messages;
            total.times.add(&received.times);
        }
        Ok((published, total))
    }
}

async fn read(
    mut subscription: Subscription,
    payload: Payload,
    span: Span,
    timed: usize,
) -> Result<(Subscription, Received), Error> {
    let mut received = Received::default();
    let mut over = std::pin::pin!(span.over());
    loop {
        let event = tokio::select! {
            event = subscription.next() => event,
            () = &mut over => return Ok((subscription, received)),
        };
        if let Event::Items(items) = event.ok_or(Error::Stopped)??
            && span.contains(Instant::now())
        {
            received.messages += items.len() as u64;
            let timed = items.iter().rev().take(timed);
            timed.filter_map(|item| payload.age(&item.data)).for_each(|age| received.times.record(age));
        }
    }
}

/// Publishes at `rate` until the span is over. `messages` receives the time at which the publish was due. Returns the number of
/// publishes and the last offset.
pub(super) async fn publish_at(
    room: &Room,
    rate: u32,
    span: Span,
    mut messages: impl FnMut(Instant) -> Vec<Draft>,
) -> Result<(u64, Offset)> {
    let mut due = metronome(rate, span, WINDOW);
    let mut tickets = Vec::new();
    while let Some(at) = due.recv().await {
        tickets.push(room.publish_pipelined(messages(at)).await?);
    }
    let (published, mut head) = (tickets.len() as u64, Offset(0));
    for ticket in tickets {
        head = head.max(ticket.await?.offsets.last().copied().unwrap_or_default());
    }
    Ok((published, head))
}
