//! Subscribers that read up to an end offset, which may be supplied after they start.

use std::time::Duration;

use futures::StreamExt;
use roomkeeper_client::types::Offset;
use roomkeeper_client::{Error, Event, LogItem, Subscription};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

/// Consumes the messages of a subscription.
pub trait Reader: Send + 'static {
    /// Takes the next messages.
    fn take(&mut self, items: &[LogItem]);

    /// Its connection was lost, and the subscription goes on over another one.
    fn resumed(&mut self) {}
}

/// A running subscriber. It ends when it is dropped.
#[derive(Debug)]
pub struct Follower<R> {
    /// The offset that it waits for.
    next: watch::Receiver<Offset>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<R, Error>>,
}

impl<R: Reader> Follower<R> {
    /// Feeds the subscription to `reader` in a new task.
    #[must_use]
    pub fn start(subscription: Subscription, reader: R) -> Self {
        let (tell, next) = watch::channel(subscription.joined().from);
        let (stop, stopped) = oneshot::channel();
        Self { next, stop, task: tokio::spawn(read(subscription, reader, tell, stopped)) }
    }

    /// Returns the reader once it has consumed all offsets below `end`, or after `timeout` without a message.
    ///
    /// # Errors
    /// The subscription ended with an error.
    pub async fn finish(mut self, end: Offset, timeout: Duration) -> Result<R, Error> {
        while *self.next.borrow_and_update() < end {
            // It is stuck, or its task has ended: what it was sent so far tells.
            if !tokio::time::timeout(timeout, self.next.changed()).await.is_ok_and(|changed| changed.is_ok())
            {
                break;
            }
        }
        drop(self.stop);
        self.task.await.map_err(|_| Error::Stopped)?
    }
}

async fn read<R: Reader>(
    mut subscription: Subscription,
    mut reader: R,
    next: watch::Sender<Offset>,
    mut stopped: oneshot::Receiver<()>,
) -> Result<R, Error> {
    loop {
        let event = tokio::select! {
            biased;
            event = subscription.next() => event,
            _ = &mut stopped => return Ok(reader),
        };
        match event.transpose()? {
            Some(Event::Items(items)) => {
                reader.take(&items);
                if let Some(last) = items.last() {
                    next.send_replace(last.offset.next());
                }
            }
            Some(Event::Reconnected(_)) => reader.resumed(),
            Some(_) => {}
            None => return Ok(reader),
        }
    }
}
