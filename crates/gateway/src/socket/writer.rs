//! The writing half of a socket: replies, pushes and subscriptions, many per flush.

use std::collections::{HashMap, VecDeque};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, Sink, SinkExt};
use roomkeeper_net::Progress;
use roomkeeper_protocol::{CloseCode, OwnerHint, Push};
use roomkeeper_types::RoomName;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::Instant;
use tokio_tungstenite::tungstenite;
use tokio_tungstenite::tungstenite::protocol::CloseFrame;
use tokio_tungstenite::tungstenite::{Message, Utf8Bytes};

use crate::hub::{SubscriptionId, to_message};
use crate::lane::{Conn, Outgoing, Patience, Unwritten};
use crate::subscription::{Subscription, Turn};

/// The socket is flushed after this many bytes even if there is more to send.
const FLUSH_BYTES: usize = 256 << 10;
/// Pause before a subscription in doubt is checked again. Mostly its ownership is over, and the subscription is about
/// to end.
const SUSPENDED_CHECK: Duration = Duration::from_millis(100);
/// A client with this many unanswered bytes may still be reading them, with a ping behind them. It counts as slow,
/// not as dead.
pub(crate) const BACKLOG_BYTES: usize = 64 << 10;
/// A client is given up only after more silent checks than this in a row.
pub(crate) const SILENT_LOOKS: u32 = 2;

/// Checks of clients are delayed by up to this part of the ping interval, to share wake-ups.
const LOOKS_TOGETHER: u32 = 16;

/// Writing cannot go on.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WriteError {
    /// The socket failed.
    #[error(transparent)]
    Socket(#[from] tungstenite::Error),
    /// The client took nothing for too long.
    #[error("the client takes nothing any more")]
    Stalled,
    /// The client answers no ping.
    #[error("the client is silent")]
    Silent,
}

/// The writing half of a socket.
pub(crate) struct Writer<S> {
    sink: S,
    conn: Arc<Conn>,
    queue: UnboundedReceiver<Outgoing>,
    subscriptions: HashMap<SubscriptionId, Subscription>,
    rooms: HashMap<RoomName, SubscriptionId>,
    /// Subscriptions that have something to send, in order. Each is here or in `suspended`, at most once.
    due: VecDeque<SubscriptionId>,
    woken: Vec<SubscriptionId>,
    /// Subscriptions whose ownership is in doubt, and when they are checked again.
    suspended: Vec<SubscriptionId>,
    suspended_until: Instant,
    unflushed: usize,
    /// The close frame is on its way.
    closing: Option<CloseCode>,
    /// The client's last known sign of life, and bytes written since.
    alive_ms: u64,
    unanswered: usize,
    /// Checks in a row that found the client silent.
    silent_looks: u32,
    /// Whether anything moves between it and the client.
    progress: Progress,
}

/// Whether there is more to write.
#[derive(PartialEq, Eq)]
enum Flow {
    More,
    Closed,
}

impl<S> Writer<S>
where
    S: Sink<Message, Error = tungstenite::Error> + Unpin,
{
    pub(crate) fn new(
        sink: S,
        progress: Progress,
        conn: Arc<Conn>,
        queue: UnboundedReceiver<Outgoing>,
    ) -> Self {
        Self {
            sink,
            conn,
            queue,
            subscriptions: HashMap::new(),
            rooms: HashMap::new(),
            due: VecDeque::new(),
            woken: Vec::new(),
            suspended: Vec::new(),
            suspended_until: Instant::now(),
            unflushed: 0,
            closing: None,
            alive_ms: 0,
            unanswered: 0,
            silent_looks: 0,
            progress,
        }
    }

    /// The sink, for the closing handshake.
    pub(crate) fn into_sink(self) -> S {
        self.sink
    }

    /// Writes until the close frame is out.
    ///
    /// # Errors
    /// The socket fails, or its client is given up.
    pub(crate) async fn run(&mut self) -> Result<(), WriteError> {
        let conn = self.conn.clone();
        let mut look = pin!(tokio::time::sleep(conn.patience().quiet));
        loop {
            let first = tokio::select! {
                biased;
                first = self.queue.recv() => first,
                () = conn.ready.notified() => None,
                () = tokio::time::sleep_until(self.suspended_until), if !self.suspended.is_empty() => None,
                () = &mut look => {
                    let pause = self.keep_alive().await?;
                    look.as_mut().reset(Instant::now() + together(pause, conn.edge.config.ping_interval));
                    None
                }
            };
            let flow = match first {
                Some(first) => self.put(first).await?,
                None => Flow::More,
            };
            if flow == Flow::Closed || self.drain().await? == Flow::Closed {
                self.flush().await?;
                if let Some(code) = self.closing {
                    conn.edge.metrics.closed(code);
                }
                return Ok(());
            }
            self.flush().await?;
        }
    }

    /// Writes everything: subscriptions take turns, and replies go between any two turns. So a reply waits for one
    /// message at most, however far behind the client is.
    async fn drain(&mut self) -> Result<Flow, WriteError> {
        loop {
            if self.put_queued().await? == Flow::Closed {
                return Ok(Flow::Closed);
            }
            self.list_woken();
            if self.due.is_empty() {
                return Ok(Flow::More);
            }
            for _ in 0..self.due.len() {
                if let Some(id) = self.due.pop_front() {
                    self.turn(id).await?;
                }
                if self.put_queued().await? == Flow::Closed {
                    return Ok(Flow::Closed);
                }
            }
        }
    }

    async fn put_queued(&mut self) -> Result<Flow, WriteError> {
        while let Ok(outgoing) = self.queue.try_recv() {
            if self.put(outgoing).await? == Flow::Closed {
                return Ok(Flow::Closed);
            }
        }
        Ok(Flow::More)
    }

    /// Queues the subscriptions that were woken, and the suspended ones when it is time.
    fn list_woken(&mut self) {
        self.conn.ready.take(&mut self.woken);
        for id in self.woken.drain(..) {
            if let Some(subscription) = self.subscriptions.get_mut(&id)
                && !std::mem::replace(&mut subscription.is_due, true)
            {
                self.due.push_back(id);
            }
        }
        if !self.suspended.is_empty() && Instant::now() >= self.suspended_until {
            self.due.extend(self.suspended.drain(..));
        }
    }

    async fn put(&mut self, outgoing: Outgoing) -> Result<Flow, WriteError> {
        match outgoing {
            Outgoing::Reply(id, result, claim) => {
                self.feed(to_message(self.conn.codec.encode_reply(id, &result))).await?;
                drop(claim);
            }
            Outgoing::Push(_) if self.conn.is_cut_off() => {}
            Outgoing::Push(push) => self.feed(to_message(self.conn.codec.encode_push(&push))).await?,
            Outgoing::Relayed(push, permit) => {
                let (room, message) = *push;
                if !self.conn.is_cut_off() && self.conn.may_receive(&room) {
                    self.feed(message).await?;
                }
                drop(permit);
            }
            Outgoing::View(view) => match self.conn.watches.take(&view) {
                Unwritten::Value(event) if !self.conn.is_cut_off() && self.conn.may_receive(&view.room) => {
                    self.feed(event.message(self.conn.codec)).await?;
                }
                Unwritten::Value(_) | Unwritten::Nothing => {}
                Unwritten::Doubtful => {
                    let conn = Arc::downgrade(&self.conn);
                    tokio::spawn(async move {
                        tokio::time::sleep(SUSPENDED_CHECK).await;
                        if let Some(conn) = conn.upgrade() {
                            conn.send(Outgoing::View(view));
                        }
                    });
                }
            },
            // A new token forbade this join while it was under way; its lane is about to learn that.
            Outgoing::Subscribe(it) if !self.conn.may_receive(it.room()) => self.unsubscribe(it.room()),
            Outgoing::Subscribe(mut subscription) => {
                self.unsubscribe(subscription.room());
                self.conn.note_deleted(subscription.room(), false);
                self.rooms.insert(subscription.room().clone(), subscription.id);
                // Queued here, as its waiters may have fired before it arrived, and fire only once until its turn.
                subscription.is_due = true;
                self.due.push_back(subscription.id);
                self.subscriptions.insert(subscription.id, *subscription);
            }
            Outgoing::Done(claim) => drop(claim),
            Outgoing::Unsubscribe(room) => {
                self.unsubscribe(&room);
                self.conn.note_deleted(&room, false);
            }
            Outgoing::Recheck => self.recheck(),
            Outgoing::Grant(room, grant) => self.with_subscription(&room, |it| it.grant(&grant)),
            Outgoing::Beat(room, seen) => {
                let resumed = self.conn.resumed();
                // A client that is not subscribed misses nothing.
                self.with_subscription(&room, |it| it.beat(*seen, resumed));
            }
            Outgoing::Close(code, reason) => {
                self.closing = Some(code);
                self.feed(close_message(code, &reason)).await?;
                return Ok(Flow::Closed);
            }
        }
        Ok(Flow::More)
    }

    /// Updates a room's subscription, and queues it.
    fn with_subscription(&mut self, room: &RoomName, tell: impl FnOnce(&mut Subscription)) {
        let Some(id) = self.rooms.get(room) else { return };
        if let Some(subscription) = self.subscriptions.get_mut(id) {
            tell(subscription);
            if !std::mem::replace(&mut subscription.is_due, true) {
                self.due.push_back(*id);
            }
        }
    }

    fn unsubscribe(&mut self, room: &RoomName) {
        if let Some(id) = self.rooms.remove(room) {
            self.subscriptions.remove(&id);
        }
    }

    /// Ends the subscriptions that the client may not have any more. Their lanes tell the client.
    fn recheck(&mut self) {
        let conn = &self.conn;
        self.subscriptions.retain(|_, subscription| conn.may_receive(subscription.room()));
        self.rooms.retain(|_, id| self.subscriptions.contains_key(id));
    }

    async fn turn(&mut self, id: SubscriptionId) -> Result<(), WriteError> {
        if self.conn.is_cut_off() {
            return Ok(());
        }
        // It may have ended since it was queued.
        let Some(subscription) = self.subscriptions.get_mut(&id) else { return Ok(()) };
        let turn = subscription.turn(&self.conn.edge, self.conn.codec).await;
        subscription.is_due = matches!(turn, Ok(Turn::Message(_) | Turn::Suspended));
        match turn {
            Ok(Turn::Message(message)) => {
                self.due.push_back(id);
                self.feed(message).await
            }
            Ok(Turn::Wait) => Ok(()),
            Ok(Turn::Suspended) => {
                if self.suspended.is_empty() {
                    self.suspended_until = Instant::now() + SUSPENDED_CHECK;
                }
                self.suspended.push(id);
                Ok(())
            }
            Ok(Turn::Ended) => {
                self.forget(id);
                Ok(())
            }
            Ok(Turn::Deleted) => {
                let (room, life) = (subscription.room().clone(), subscription.life());
                self.forget(id);
                self.conn.note_deleted(&room, true);
                self.feed(to_message(self.conn.codec.encode_push(&Push::Deleted { room, life }))).await
            }
            Err(gap) => {
                let room = subscription.room().clone();
                tracing::warn!(%room, %gap, "a subscription cannot go on");
                self.forget(id);
                self.send_away(room).await
            }
        }
    }

    fn forget(&mut self, id: SubscriptionId) {
        if let Some(subscription) = self.subscriptions.remove(&id) {
            self.rooms.remove(subscription.room());
        }
    }

    /// Makes the client join again. It then learns what is wrong, and does not miss messages unknowingly.
    async fn send_away(&mut self, room: RoomName) -> Result<(), WriteError> {
        let hint = OwnerHint::unknown(room);
        self.feed(to_message(self.conn.codec.encode_push(&Push::Moved(hint)))).await?;
        if self.conn.single {
            self.conn.send(Outgoing::Close(CloseCode::Moved, "join again".into()));
        }
        Ok(())
    }

    /// Pings a client that was silent for too long, and gives it up if it does not answer. Returns when to check
    /// again.
    async fn keep_alive(&mut self) -> Result<Duration, WriteError> {
        let Patience { quiet, answer } = self.conn.patience();
        let silent = self.conn.silent_for();
        if silent < quiet {
            self.silent_looks = 0;
            return Ok(quiet - silent);
        }
        self.silent_looks += 1;
        if self.silent_looks == 1 {
            self.progress.ask();
        } else if self.progress.has_moved() {
            // A frame is still on its way, in one direction or the other.
            self.conn.note_alive();
            self.silent_looks = 0;
            return Ok(quiet);
        }
        let longest =
            if self.unanswered < BACKLOG_BYTES { quiet + answer } else { self.conn.edge.config.write_stall };
        // One check is not enough: this node may have been stopped, and not have read what arrived meanwhile.
        if silent >= longest && self.silent_looks > SILENT_LOOKS {
            return Err(WriteError::Silent);
        }
        self.feed(Message::Ping(Bytes::new())).await?;
        Ok(answer / SILENT_LOOKS)
    }

    async fn feed(&mut self, message: Message) -> Result<(), WriteError> {
        self.unflushed += message.len();
        let alive_ms = self.conn.alive_ms();
        if alive_ms != self.alive_ms {
            (self.alive_ms, self.unanswered) = (alive_ms, 0);
        }
        self.unanswered += message.len();
        match poll_fn(|cx| self.sink.poll_ready_unpin(cx)).now_or_never() {
            Some(ready) => ready?,
            None => self.blocked(|sink, cx| sink.poll_ready_unpin(cx)).await?,
        }
        self.sink.start_send_unpin(message)?;
        if self.unflushed >= FLUSH_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), WriteError> {
        let sent = std::mem::take(&mut self.unflushed);
        self.conn.edge.metrics.bytes_sent.inc_by(sent as u64);
        match poll_fn(|cx| self.sink.poll_flush_unpin(cx)).now_or_never() {
            Some(flushed) => Ok(flushed?),
            None => self.blocked(|sink, cx| sink.poll_flush_unpin(cx)).await,
        }
    }

    /// Waits until the client reads something, which counts as a sign of life: a slow client's pongs come late.
    async fn blocked(
        &mut self,
        mut poll: impl FnMut(&mut S, &mut Context<'_>) -> Poll<Result<(), tungstenite::Error>>,
    ) -> Result<(), WriteError> {
        let stall = self.conn.edge.config.write_stall;
        let Self { sink, progress, .. } = self;
        progress.wait(stall, poll_fn(|cx| poll(sink, cx))).await.ok_or(WriteError::Stalled)??;
        self.conn.note_alive();
        Ok(())
    }
}

/// Rounds a pause up, so that one wake-up of a sleeping core serves many sockets.
fn together(pause: Duration, ping_interval: Duration) -> Duration {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
    let step = (ping_interval / LOOKS_TOGETHER).as_millis().max(1);
    let end = (ORIGIN.elapsed() + pause).as_millis();
    let more = u64::try_from(step - end % step).unwrap_or_default();
    pause + Duration::from_millis(more)
}

/// A close frame of the protocol.
pub(crate) fn close_message(code: CloseCode, reason: &str) -> Message {
    Message::Close(Some(CloseFrame { code: code.number().into(), reason: Utf8Bytes::from(reason) }))
}
