//! The handle of one room.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use roomkeeper_protocol::{
    self as protocol, Command, Commit, CreateOk, Data, HelloOk, History, HoldOk, HoldRef, Isolation, Member,
    Presence, Publish, PublishOk, Reply, RoomRef, Signal, Watch,
};
use roomkeeper_types::{ConsumerId, Life, MessageId, Offset, RoomName, UserId};
use tokio::sync::{Semaphore, mpsc, watch};

use crate::feed::{Flow, WINDOW};
use crate::handle::{Answer, Handle, Op, Waiter, Way};
use crate::item::all;
use crate::publish::publish_of;
use crate::{
    Client, Connection, Draft, Error, LogPage, NewRoom, Route, SubscribeOptions, Subscription, ViewSnapshot,
};

/// One room. Cheap to clone; all clones share one session. It connects with the first call, as [`Route`] says, and ends when the last
/// clone, the subscription and the views are gone and every call is answered. A shared socket closes with its last room.
///
/// A handle is bound to the room that it joined, and follows it through a restore. After [`Error::Recreated`], open another one.
///
/// What all calls do about failures: an answer that leaves the outcome open, and a connection that ends, have
/// the same command sent again, with the same ids, until the deadline; `rate_limited` has it sent again after
/// a pause; a definite no is returned.
#[derive(Debug, Clone)]
pub struct Room {
    pub(crate) client: Client,
    name: RoomName,
    pub(crate) handle: Handle,
    window: Arc<Semaphore>,
    connection: watch::Receiver<Connection>,
}

impl Room {
    pub(crate) fn new(
        client: Client,
        name: RoomName,
        handle: Handle,
        connection: watch::Receiver<Connection>,
    ) -> Self {
        let window = Arc::new(Semaphore::new(client.config().window));
        Self { client, name, handle, window, connection }
    }

    /// How the room's connection is, now and from now on.
    #[must_use]
    pub fn connection(&self) -> watch::Receiver<Connection> {
        self.connection.clone()
    }

    /// The room's name.
    #[must_use]
    pub fn name(&self) -> &RoomName {
        &self.name
    }

    /// Appends drafts of one kind, all or none, and waits until they are on the disks of a majority of replicas.
    ///
    /// # Errors
    /// The server's definite no, or [`Error::Deadline`] where the outcome is not known: publish the same
    /// drafts again. After a reconnect within the call `duplicates` may say `true` for messages that this very call stored.
    ///
    /// `bad_request`: the kinds differ. For edits and redactions, `not_found`, `trimmed`, `gone` (the target is redacted) and
    /// `forbidden` (it is another user's) list the causes in `items`.
    pub async fn publish(&self, drafts: Vec<Draft>) -> Result<PublishOk, Error> {
        self.publish_pipelined(drafts).await?.await
    }

    /// Appends messages only if the room's next offset is `expect`.
    ///
    /// # Errors
    /// As [`Room::publish`]; `conflict` that names the next offset if it is another one.
    pub async fn publish_expecting(&self, drafts: Vec<Draft>, expect: Offset) -> Result<PublishOk, Error> {
        self.send(drafts, Some(expect), None).await?.await
    }

    /// Appends messages like [`Room::publish`], but returns once they are on their way, so that the next ones can follow before the
    /// answer. Publishes of one task keep their order, also over reconnects. Waits while the window is full.
    ///
    /// # Errors
    /// `bad_request`: the kinds differ. [`Error::Stopped`] if the room's handle was closed.
    pub async fn publish_pipelined(&self, drafts: Vec<Draft>) -> Result<PublishTicket, Error> {
        self.send(drafts, None, None).await
    }

    /// Gives one of the user's messages new content.
    ///
    /// # Errors
    /// As [`Room::publish`].
    pub async fn edit(&self, target: MessageId, data: Data) -> Result<PublishOk, Error> {
        self.publish(vec![Draft::edit(target, data)]).await
    }

    /// Removes the content of a message and of its edits from all replicas. Another user's message requires `manage`.
    ///
    /// # Errors
    /// As [`Room::publish`].
    pub async fn redact(&self, target: MessageId) -> Result<PublishOk, Error> {
        self.publish(vec![Draft::redaction(target)]).await
    }

    /// Stores messages without offsets, for [`Room::confirm`] to append or [`Room::rollback`] to drop, both with
    /// all their ids. They are dropped too when neither has come after `time`, at most a day.
    ///
    /// # Errors
    /// As [`Room::publish`].
    pub async fn hold(&self, drafts: Vec<Draft>, time: Duration) -> Result<PublishOk, Error> {
        self.send(drafts, None, Some(millis(time))).await?.await
    }

    /// Appends what was held, in one piece. Doing it again returns the same offsets.
    ///
    /// # Errors
    /// `gone`: it was dropped; `not_found`, [`Error::Deadline`].
    pub async fn confirm(&self, ids: Vec<MessageId>) -> Result<HoldOk, Error> {
        match self.handle.call(Command::Confirm(HoldRef { room: RoomRef::default(), ids })).await? {
            Reply::Confirm(ok) => Ok(ok),
            other => Err(wrong_reply("confirm", &other)),
        }
    }

    /// Drops what was held. Doing it again changes nothing.
    ///
    /// # Errors
    /// `too_late`: it was confirmed; `not_found`, [`Error::Deadline`].
    pub async fn rollback(&self, ids: Vec<MessageId>) -> Result<(), Error> {
        match self.handle.call(Command::Rollback(HoldRef { room: RoomRef::default(), ids })).await? {
            Reply::Rollback => Ok(()),
            other => Err(wrong_reply("rollback", &other)),
        }
    }

    /// Tells those who are in the room now, once at most: it is not stored, and not sent again.
    ///
    /// # Errors
    /// The server's definite no; [`Error::Disconnected`] and the like: nobody knows whether anybody was told.
    pub async fn signal(&self, data: Data) -> Result<(), Error> {
        match self.handle.call_once(Command::Signal(Signal { room: RoomRef::default(), data })).await? {
            Reply::Signal => Ok(()),
            other => Err(wrong_reply("signal", &other)),
        }
    }

    /// Receives the items of the room's log, and what else happens there. One subscription per handle at a time.
    ///
    /// Edits, redactions and changes of grants are items too: [`LogItem::attributes`](crate::LogItem::attributes) has the kind.
    ///
    /// ```no_run
    /// # use futures::StreamExt;
    /// # use roomkeeper_client::{Error, Event, LogItem, Room, SubscribeOptions, types::ItemKind};
    /// # fn bill(_: &LogItem) {}
    /// # async fn example(room: Room) -> Result<(), Error> {
    /// // Behind what any process called "billing" has committed, at most 100 messages ahead of it.
    /// let options = SubscribeOptions {
    ///     credit: Some(100),
    ///     ..SubscribeOptions::consumer("billing".parse().expect("a consumer's name"))
    /// };
    /// let mut orders = room.subscribe(options).await?;
    /// while let Some(event) = orders.next().await.transpose()? {
    ///     if let Event::Items(items) = event {
    ///         for item in items {
    ///             if item.attributes.kind == ItemKind::Message {
    ///                 bill(&item);
    ///             }
    ///             orders.commit(item.offset).await?;
    ///         }
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The server's definite no (`trimmed`, `forbidden`, …), [`Error::Deadline`],
    /// [`Error::AlreadySubscribed`].
    pub async fn subscribe(&self, options: impl Into<SubscribeOptions>) -> Result<Subscription, Error> {
        let mut options = options.into();
        // A shared socket is read however slow this subscriber is.
        if self.client.config().route == Route::Shared && options.consumer.is_none() {
            options.credit.get_or_insert(WINDOW);
        }
        let (events, receiver) = mpsc::channel(self.client.config().buffer);
        let flow = Flow::new(&options);
        let (tell_read, read) = flow.needs_reads().then(|| watch::channel(Offset(0))).unzip();
        let way = Way { events, read, window: flow.window() };
        let consumer = options.consumer.clone();
        let (waiter, answer) = Waiter::new(None);
        self.handle.send(Op::Subscribe { options, way, waiter }).await?;
        match answer.await.map_err(|_| Error::Stopped)?? {
            Reply::Join(ok) => Ok(Subscription::new(ok, receiver, tell_read, consumer, self.handle.clone())),
            other => Err(wrong_reply("join", &other)),
        }
    }

    /// Another name of [`Room::subscribe`].
    ///
    /// # Errors
    /// As [`Room::subscribe`].
    pub async fn subscribe_log(&self, options: impl Into<SubscribeOptions>) -> Result<Subscription, Error> {
        self.subscribe(options).await
    }

    /// Follows a view of the room's app, for example the result of a poll. `args` is what it is computed for: the text of a JSON
    /// value, `{}` if there is none.
    ///
    /// The channel has the newest value, never an older one after a newer one, also after a reconnect or with another owner of the
    /// room. Drop it to end the watch. Its sender is gone when the client has given the room up for good.
    ///
    /// ```no_run
    /// # async fn example(room: roomkeeper_client::Room) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut result = room.watch("result", None).await?;
    /// loop {
    ///     println!("{:?}", result.borrow_and_update().value);
    ///     result.changed().await?;
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    /// The server's definite no: `invalid` if the app has no such view, refuses it or fails, `bad_request` if the room has no app,
    /// `forbidden`; [`Error::Deadline`].
    pub async fn watch(
        &self,
        view: &str,
        args: Option<Bytes>,
    ) -> Result<watch::Receiver<ViewSnapshot>, Error> {
        self.handle.watch(Watch { room: RoomRef::default(), view: view.to_owned(), args }).await
    }

    /// Moves a consumer's durable cursor to that offset, and returns the cursor. Offsets below it change
    /// nothing. All processes of a user share the user's consumers; those of other users are others, also by the same name.
    ///
    /// # Errors
    /// `bad_request`: there is no such message yet; `forbidden`; [`Error::Deadline`].
    pub async fn commit(&self, consumer: ConsumerId, offset: Offset) -> Result<Offset, Error> {
        let room = RoomRef::default();
        commit(&self.handle, Commit { room, consumer, offset, reset: false, user: None, lazy: false }).await
    }

    /// Sets a consumer's durable cursor to that offset, wherever it stands; 0 removes it. For operators: what the consumer has
    /// processed behind that offset it is sent again. `user`: whose consumer it is, if not your own.
    ///
    /// # Errors
    /// As [`Room::commit`]; `forbidden` without the action `manage`.
    pub async fn reset_cursor(
        &self,
        user: Option<UserId>,
        consumer: ConsumerId,
        offset: Offset,
    ) -> Result<Offset, Error> {
        let room = RoomRef::default();
        commit(&self.handle, Commit { room, consumer, offset, reset: true, user, lazy: false }).await
    }

    /// A consumer's durable cursor: the last message that counts as processed; 0 where it has committed
    /// none.
    ///
    /// # Errors
    /// As [`Room::commit`].
    pub async fn cursor(&self, consumer: ConsumerId) -> Result<Offset, Error> {
        self.commit(consumer, Offset(0)).await
    }

    /// The durable cursor of another user's consumer, for operators.
    ///
    /// # Errors
    /// As [`Room::commit`]; `forbidden` without the action `manage`.
    pub async fn cursor_of(&self, user: UserId, consumer: ConsumerId) -> Result<Offset, Error> {
        let (room, user) = (RoomRef::default(), Some(user));
        commit(&self.handle, Commit { room, consumer, offset: Offset(0), reset: false, user, lazy: false })
            .await
    }

    /// Who is in the room, one for each user and device. [`SubscribeOptions::presence`] follows it.
    ///
    /// # Errors
    /// `not_found`, `forbidden`, [`Error::Deadline`].
    pub async fn presence(&self) -> Result<Vec<Member>, Error> {
        let (mut members, mut after) = (Vec::new(), None);
        loop {
            let ask = Presence { room: RoomRef::default(), after };
            match self.handle.call(Command::Presence(ask)).await? {
                Reply::Presence(ok) => {
                    members.extend(ok.members);
                    after = ok.next;
                }
                other => return Err(wrong_reply("presence", &other)),
            }
            if after.is_none() {
                return Ok(members);
            }
        }
    }

    /// Reads a piece of the room's log: at most `limit` items, 1 to 1,000, from an offset, a range or the
    /// beginning on.
    ///
    /// # Errors
    /// As [`Room::subscribe`].
    pub async fn history(&self, from: protocol::From, limit: u32) -> Result<LogPage, Error> {
        let history =
            History { room: RoomRef::default(), from, limit: Some(limit), isolation: Isolation::Committed };
        match self.handle.call(Command::History(history)).await? {
            Reply::History(ok) => Ok(LogPage { items: all(ok.items), next: ok.next }),
            other => Err(wrong_reply("history", &other)),
        }
    }

    /// Creates the room with these settings, for example [`NewRoom::granted`].
    ///
    /// # Errors
    /// `already_exists`; it may be this very call's work if the first attempt's answer was lost.
    pub async fn create_with(&self, settings: NewRoom) -> Result<CreateOk, Error> {
        self.send_create(settings.into_create()).await
    }

    pub(crate) async fn send_create(&self, create: protocol::Create) -> Result<CreateOk, Error> {
        let has_meta = create.conversation.meta.is_some();
        let command = Command::Create(create);
        if has_meta {
            // JSON frames carry it as it is, and the server cannot say whose an unreadable frame was.
            protocol::validate(&command, &protocol::Limits::default())?;
        }
        match self.handle.call(command).await? {
            Reply::Create(ok) => Ok(ok),
            other => Err(wrong_reply("create", &other)),
        }
    }

    /// Deletes the room and all its messages.
    ///
    /// # Errors
    /// `not_found`; it may be this very call's work if the first attempt's answer was lost.
    pub async fn delete(&self) -> Result<(), Error> {
        match self.handle.call(Command::Delete(RoomRef::default())).await? {
            Reply::Delete => Ok(()),
            other => Err(wrong_reply("delete", &other)),
        }
    }

    /// Opens the socket now instead of with the first call, and tells which node it leads to.
    ///
    /// # Errors
    /// [`Error::Deadline`] with the reason, or the server's definite no.
    pub async fn connect(&self) -> Result<HelloOk, Error> {
        self.handle.connect().await
    }

    /// The life that has the room's name now.
    pub(crate) async fn life(&self) -> Result<Life, Error> {
        match self.handle.call(Command::Life(RoomRef::default())).await? {
            Reply::Life(life) => Ok(life),
            other => Err(wrong_reply("life", &other)),
        }
    }

    /// The last reply to a join.
    pub(crate) fn last_join(&self) -> Option<protocol::JoinOk> {
        self.handle.shared.lock().joined.clone()
    }

    /// Whether the socket is online, and its join has been answered.
    pub(crate) fn is_joined(&self) -> bool {
        let is_online = matches!(self.connection().borrow().state, crate::ConnectionState::Online);
        is_online && self.handle.shared.lock().is_joined
    }

    /// Publishes on one connection only: if that ends, the outcome is not known, and nothing is sent again.
    pub(crate) async fn publish_once(&self, publish: Publish) -> Result<PublishOk, Error> {
        match self.handle.call_once(Command::Publish(publish)).await? {
            Reply::Publish(ok) => Ok(ok),
            other => Err(wrong_reply("publish", &other)),
        }
    }

    /// Closes the socket, and returns when that is done: what has no answer fails with [`Error::Stopped`], and so does every
    /// later call.
    pub(crate) async fn close(&self) {
        self.handle.close().await;
    }

    async fn send(
        &self,
        drafts: Vec<Draft>,
        expect: Option<Offset>,
        hold_ms: Option<u64>,
    ) -> Result<PublishTicket, Error> {
        let command = Command::Publish(Publish { expect, hold_ms, ..publish_of(drafts)? });
        let permit = self.window.clone().acquire_owned().await.map_err(|_| Error::Stopped)?;
        let (waiter, answer) = Waiter::new(Some(permit));
        self.handle.send(Op::Call { command, waiter, once: false }).await?;
        Ok(PublishTicket::new(answer))
    }
}

/// Commits over a room's socket.
pub(crate) async fn commit(room: &Handle, commit: Commit) -> Result<Offset, Error> {
    match room.call(Command::Commit(commit)).await? {
        Reply::Commit(ok) => Ok(ok.committed),
        other => Err(wrong_reply("commit", &other)),
    }
}

/// Whole milliseconds, at least one: 0 would be another command.
pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX).max(1)
}

pub(crate) fn wrong_reply(command: &str, got: &Reply) -> Error {
    let reason = format!("the reply to {command} is another command's: {got:?}");
    Error::Unreadable { url: "the server".into(), reason }
}

/// A publish on its way: a future of its answer. Dropping it does not take the publish back.
#[derive(Debug)]
#[must_use = "without its answer nobody knows whether the publish succeeded"]
pub struct PublishTicket {
    answer: Answer,
}

impl PublishTicket {
    pub(crate) fn new(answer: Answer) -> Self {
        Self { answer }
    }
}

impl Future for PublishTicket {
    type Output = Result<PublishOk, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Poll::Ready(match ready!(Pin::new(&mut self.answer).poll(cx)) {
            Ok(Ok(Reply::Publish(ok))) => Ok(ok),
            Ok(Ok(other)) => Err(crate::room::wrong_reply("publish", &other)),
            Ok(Err(error)) => Err(error),
            Err(_) => Err(Error::Stopped),
        })
    }
}
