//! The way from a room's handle to its task, and back.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_protocol::{Command, HelloOk, Reply, Watch};
use roomkeeper_types::Offset;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot, watch};

use crate::room::wrong_reply;
use crate::session::SharedState;
use crate::{Error, Event, SubscribeOptions, ViewSnapshot};

/// Calls that may wait to be taken beyond the window of publishes; then callers wait.
const OPS: usize = 64;

/// The answer to a call; an error of the channel means that the task is gone.
pub(crate) type Answer = oneshot::Receiver<Result<Reply, Error>>;

/// A caller that waits for an answer.
#[derive(Debug)]
pub(crate) struct Waiter {
    answer: oneshot::Sender<Result<Reply, Error>>,
    /// A place in the window of publishes, given back with the answer.
    _permit: Option<OwnedSemaphorePermit>,
}

impl Waiter {
    pub(crate) fn new(permit: Option<OwnedSemaphorePermit>) -> (Self, Answer) {
        let (answer, receiver) = oneshot::channel();
        (Self { answer, _permit: permit }, receiver)
    }

    /// Hands over the answer.
    pub(crate) fn answer(self, result: Result<Reply, Error>) {
        // The caller may have stopped waiting; then nobody needs the answer.
        let _ = self.answer.send(result);
    }
}

/// What a handle asks for.
#[derive(Debug)]
pub(crate) enum Op {
    /// `once`: it fails with the connection that it was sent on.
    Call {
        command: Command,
        waiter: Waiter,
        once: bool,
    },
    Subscribe {
        options: SubscribeOptions,
        /// Whether items are delivered with their attributes.
        way: Way,
        waiter: Waiter,
    },
    Watch {
        watch: Watch,
        shown: watch::Sender<ViewSnapshot>,
        waiter: Waiter,
    },
    Connect {
        waiter: Waiter,
    },
    /// Fails everything that has no answer, and closes the socket.
    Close,
}

/// The way to a room's task. The task ends after the last one is gone.
#[derive(Debug, Clone)]
pub(crate) struct Handle {
    ops: mpsc::Sender<Op>,
    pub(crate) shared: Arc<Mutex<SharedState>>,
}

impl Handle {
    /// A handle whose calls arrive at the receiver.
    pub(crate) fn new(window: usize, shared: Arc<Mutex<SharedState>>) -> (Self, mpsc::Receiver<Op>) {
        let (sender, ops) = mpsc::channel(window + OPS);
        (Self { ops: sender, shared }, ops)
    }

    pub(crate) async fn send(&self, op: Op) -> Result<(), Error> {
        self.ops.send(op).await.map_err(|_| Error::Stopped)
    }

    /// Sends a command and waits for its answer.
    pub(crate) async fn call(&self, command: Command) -> Result<Reply, Error> {
        self.ask(command, false).await
    }

    /// Sends a command on one connection only, and waits for its answer.
    pub(crate) async fn call_once(&self, command: Command) -> Result<Reply, Error> {
        self.ask(command, true).await
    }

    /// Waits for a socket, and returns the reply to its `hello`.
    pub(crate) async fn connect(&self) -> Result<HelloOk, Error> {
        let (waiter, answer) = Waiter::new(None);
        self.send(Op::Connect { waiter }).await?;
        match answer.await.map_err(|_| Error::Stopped)?? {
            Reply::Hello(ok) => Ok(ok),
            other => Err(wrong_reply("hello", &other)),
        }
    }

    /// Watches a view, and waits for its first value.
    pub(crate) async fn watch(&self, watch: Watch) -> Result<watch::Receiver<ViewSnapshot>, Error> {
        let (shown, snapshots) = watch::channel(ViewSnapshot::default());
        let (waiter, answer) = Waiter::new(None);
        self.send(Op::Watch { watch, shown, waiter }).await?;
        answer.await.map_err(|_| Error::Stopped)??;
        Ok(snapshots)
    }

    /// Ends the room's task, whatever others ask of it.
    pub(crate) async fn close(&self) {
        if self.send(Op::Close).await.is_ok() {
            self.ops.closed().await;
        }
    }

    async fn ask(&self, command: Command, once: bool) -> Result<Reply, Error> {
        let (waiter, answer) = Waiter::new(None);
        self.send(Op::Call { command, waiter, once }).await?;
        answer.await.map_err(|_| Error::Stopped)?
    }
}

/// Events kept beyond the messages that a subscriber gave credit for.
const OTHERS: usize = 1_024;

/// The driver's ends of the way.
#[derive(Debug)]
pub(crate) struct Way {
    /// To the subscriber.
    pub(crate) events: mpsc::Sender<Result<Event, Error>>,
    /// How far it has read, where that makes room for more.
    pub(crate) read: Option<watch::Receiver<Offset>>,
    /// Messages that may be on their way unread, as the server keeps to that; `None`: any number.
    pub(crate) window: Option<u64>,
}

/// What the subscriber did.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    /// Took something: there may be room again.
    Took,
    /// Has read everything up to there.
    Read(Offset),
    /// Dropped the subscription.
    Gone,
}

/// Where the server does not keep to a window, the socket is not read while something is stashed, so that the
/// stash holds no more than what one read of the socket brought. Where it does, the stash has room for the
/// window, and the socket is read on: behind the messages there may be the answer that the subscriber waits
/// for before it reads the next one.
#[derive(Debug, Default)]
pub(crate) struct Outlet {
    way: Option<Way>,
    stash: VecDeque<Result<Event, Error>>,
    /// Events that the stash may hold before the socket is not read.
    room: usize,
    /// Nothing follows what is stashed.
    finished: bool,
}

impl Outlet {
    /// A new subscriber.
    pub(crate) fn open(&mut self, way: Way) {
        let room = way.window.map_or(0, |window| usize::try_from(window).unwrap_or(usize::MAX));
        let room = if room > 0 { room.saturating_add(OTHERS) } else { 0 };
        *self = Self { way: Some(way), stash: VecDeque::new(), room, finished: false };
    }

    /// Whether the subscriber has to read before more may come.
    pub(crate) fn is_full(&self) -> bool {
        self.stash.len() > self.room
    }

    /// Hands over an event, or keeps it until there is room. `false`: a signal that found none, and is gone.
    pub(crate) fn push(&mut self, event: Result<Event, Error>) -> bool {
        let Some(way) = &self.way else { return true };
        if !self.stash.is_empty() {
            return self.keep(event);
        }
        match way.events.try_send(event) {
            Ok(()) => true,
            Err(mpsc::error::TrySendError::Full(event)) => self.keep(event),
            // `changed` reports it.
            Err(mpsc::error::TrySendError::Closed(_)) => true,
        }
    }

    fn keep(&mut self, event: Result<Event, Error>) -> bool {
        let is_signal = matches!(event, Ok(Event::Signal { .. }));
        if !is_signal {
            self.stash.push_back(event);
        }
        !is_signal
    }

    /// The stream ends after what was handed over.
    pub(crate) fn finish(&mut self) {
        self.finished = true;
        self.release();
    }

    /// Waits until the subscriber reads, or is gone. Never resolves while there is nothing to wait for. Nothing is
    /// lost when the future is dropped.
    pub(crate) async fn changed(&mut self) -> Reader {
        let Some(Way { events, read, .. }) = &mut self.way else { return std::future::pending().await };
        let progress = async {
            if let Some(read) = read
                && read.changed().await.is_ok()
            {
                return *read.borrow_and_update();
            }
            // The sender goes with the subscriber, which the other branch reports.
            std::future::pending().await
        };
        let taken = async {
            if self.stash.is_empty() {
                events.closed().await;
                return None;
            }
            events.reserve().await.ok()
        };
        let permit = tokio::select! {
            offset = progress => return Reader::Read(offset),
            permit = taken => permit,
        };
        let took = permit.zip(self.stash.pop_front()).map(|(permit, event)| permit.send(event)).is_some();
        if took {
            self.release();
            return Reader::Took;
        }
        self.stash.clear();
        self.way = None;
        Reader::Gone
    }

    fn release(&mut self) {
        if self.finished && self.stash.is_empty() {
            self.way = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(n: u64) -> Result<Event, Error> {
        use roomkeeper_types::Offset;
        Err(Error::Gap { expected: Offset(n), got: Offset(n) })
    }

    fn number(event: Option<Result<Event, Error>>) -> Option<u64> {
        match event {
            Some(Err(Error::Gap { expected, .. })) => Some(expected.0),
            _ => None,
        }
    }

    fn way(events: mpsc::Sender<Result<Event, Error>>, window: Option<u64>) -> Way {
        Way { events, read: None, window }
    }

    #[tokio::test]
    async fn push_full_is_kept_and_delivered_in_order_before_the_end() {
        let (events, mut reader) = mpsc::channel(1);
        let mut outlet = Outlet::default();
        outlet.open(way(events, None));
        for n in 1..=3 {
            outlet.push(error(n));
        }
        outlet.finish();
        assert!(outlet.is_full());
        assert_eq!(number(reader.recv().await), Some(1));
        assert_eq!(outlet.changed().await, Reader::Took);
        assert_eq!(number(reader.recv().await), Some(2));
        assert_eq!(outlet.changed().await, Reader::Took);
        assert_eq!(number(reader.recv().await), Some(3));
        assert!(reader.recv().await.is_none());
    }

    #[tokio::test]
    async fn reader_dropped_is_reported() {
        let (events, reader) = mpsc::channel(1);
        let mut outlet = Outlet::default();
        outlet.open(way(events, None));
        outlet.push(error(1));
        outlet.push(error(2));
        drop(reader);
        assert_eq!(outlet.changed().await, Reader::Gone);
        assert!(!outlet.is_full());
    }

    #[tokio::test]
    async fn stash_of_a_window_is_full_only_beyond_it() {
        let (events, _reader) = mpsc::channel(1);
        let mut outlet = Outlet::default();
        outlet.open(way(events, Some(10)));
        let room = 1 + 10 + OTHERS as u64;
        for n in 1..=room {
            assert!(!outlet.is_full(), "{n}");
            outlet.push(error(n));
        }
        assert!(!outlet.is_full());
        outlet.push(error(room + 1));
        assert!(outlet.is_full());
    }

    #[tokio::test]
    async fn signal_without_room_is_dropped_and_nothing_else_is() {
        let (events, mut reader) = mpsc::channel(1);
        let mut outlet = Outlet::default();
        outlet.open(way(events, None));
        let signal = || {
            let data = roomkeeper_protocol::Data::json_string("typing");
            Ok(Event::Signal { from: "ann".parse().unwrap(), data })
        };
        assert!(outlet.push(signal()));
        assert!(!outlet.push(signal()));
        assert!(outlet.push(error(1)));
        assert!(matches!(reader.recv().await, Some(Ok(Event::Signal { .. }))));
        assert_eq!(outlet.changed().await, Reader::Took);
        assert_eq!(number(reader.recv().await), Some(1));
    }

    #[tokio::test]
    async fn reading_is_reported_without_anything_stashed() {
        let (events, reader) = mpsc::channel(1);
        let (tell, read) = watch::channel(Offset(0));
        let mut outlet = Outlet::default();
        outlet.open(Way { events, read: Some(read), window: Some(1) });
        tell.send_replace(Offset(3));
        assert_eq!(outlet.changed().await, Reader::Read(Offset(3)));
        drop((tell, reader));
        assert_eq!(outlet.changed().await, Reader::Gone);
    }
}
