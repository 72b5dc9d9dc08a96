//! A room's end of its connection through a shared socket.

use std::sync::Arc;

use roomkeeper_protocol::{CommandId, HelloOk, Request, ServerFrame};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use super::Slot;
use crate::Error;

/// Requests of one room that may wait for the socket. Few, so that a busy room does not delay the others.
const UNSENT_MAX: usize = 32;

/// What a room tells its socket.
#[derive(Debug)]
pub(crate) enum Message {
    /// The sender gets the reply to the socket's `hello` once the channel is open, or why the socket is not.
    Open(Deliveries, Opened),
    /// The permit is held until the request is written.
    Request(Box<Request>, OwnedSemaphorePermit),
    Close,
}

/// What a socket tells a room. Commands have the numbers that the room gave them.
#[derive(Debug, Clone)]
pub(crate) enum Delivery {
    Frame(ServerFrame),
    /// The command cannot be sent, or its reply cannot be read.
    Refused(CommandId, Error),
    /// The node is closing the socket, and has run none of the unanswered commands.
    NotRun,
    /// The socket has ended.
    Lost(Error),
}

pub(super) type Opened = oneshot::Sender<Result<HelloOk, Error>>;

/// Each permit counts a delivery until its room has taken it.
pub(super) type Deliveries = mpsc::UnboundedSender<(Delivery, Option<OwnedSemaphorePermit>)>;

/// Carries one connection of a room's session. Dropping it ends the room's subscription and views at the node.
#[derive(Debug)]
pub(crate) struct Channel {
    slot: Arc<Slot>,
    deliveries: mpsc::UnboundedReceiver<(Delivery, Option<OwnedSemaphorePermit>)>,
    unsent: Arc<Semaphore>,
    /// Allows the next request.
    permit: Option<OwnedSemaphorePermit>,
    /// Requests whose answers the room has yet to take.
    in_flight: usize,
}

impl Channel {
    /// Waits until the socket is connected, and the room's previous channel has left nothing behind.
    pub(crate) async fn open(slot: Arc<Slot>) -> Result<(Self, HelloOk), Error> {
        let (sender, deliveries) = mpsc::unbounded_channel();
        let channel = Self {
            slot,
            deliveries,
            unsent: Arc::new(Semaphore::new(UNSENT_MAX)),
            permit: None,
            in_flight: 0,
        };
        let (opened, hello) = oneshot::channel();
        channel.tell(Message::Open(sender, opened));
        Ok((channel, hello.await.map_err(|_| Error::Stopped)??))
    }

    /// Sends requests for as long as the socket takes them.
    pub(crate) fn send(&mut self, mut next: impl FnMut() -> Option<Request>) {
        while let Some(permit) = self.permit.take() {
            let Some(request) = next() else { return self.permit = Some(permit) };
            self.tell(Message::Request(Box::new(request), permit));
            self.in_flight += 1;
            self.permit = self.unsent.clone().try_acquire_owned().ok();
        }
    }

    /// Waits for the next delivery; `None` if the socket takes requests again. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Option<Delivery> {
        tokio::select! {
            biased;
            Ok(permit) = self.unsent.clone().acquire_owned(), if self.permit.is_none() => {
                self.permit = Some(permit);
                None
            }
            next = self.deliveries.recv() => Some(next.map_or(Delivery::Lost(Error::Stopped), |(it, _)| self.count(it))),
        }
    }

    /// The next delivery, if it has arrived already.
    pub(crate) fn next_ready(&mut self) -> Option<Delivery> {
        self.deliveries.try_recv().ok().map(|(delivery, _)| self.count(delivery))
    }

    /// Whether every request has its answer.
    pub(crate) fn is_drained(&self) -> bool {
        self.in_flight == 0
    }

    fn count(&mut self, delivery: Delivery) -> Delivery {
        if matches!(delivery, Delivery::Frame(ServerFrame::Reply(..)) | Delivery::Refused(..)) {
            self.in_flight -= 1;
        }
        delivery
    }

    fn tell(&self, message: Message) {
        // If the socket's task is gone, the deliveries end too.
        let _ = self.slot.socket.messages.send((self.slot.room.clone(), message));
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.tell(Message::Close);
    }
}
