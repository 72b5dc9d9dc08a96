//! One subscription of a socket: its recovery, its rejoins, and its pushes.

use std::sync::OnceLock;
use std::time::Duration;

use bytes::Bytes;
use roomkeeper_centrifuge::backlog::{Backlog, Recovered};
use roomkeeper_centrifuge::codes::unrecoverable;
use roomkeeper_centrifuge::presence::Roster;
use roomkeeper_centrifuge::publication::{self, Content};
use roomkeeper_centrifuge::wire::{self, OVERHEAD_BYTES, SubscribeRequest, SubscribeResult};
use roomkeeper_centrifuge::{Encoding, Runner, channel};
use roomkeeper_delivery::fanout::SharedPush;
use roomkeeper_host::errors;
use roomkeeper_protocol::{
    Command, CommandId, Error, ErrorCode, Frame, From, Item, Join, JoinOk, Push, Reply, RoomRef,
};
use roomkeeper_types::{Offset, RoomName};
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::Message;

use super::calls::REPLY_TIMEOUT;
use super::commands::{Commands, Waiter};
use crate::centrifuge_table::Task;
use crate::follower::{Continuity, Follower, Step, Verdict};
use crate::socket::to_message;

/// Longest time for which a reply waits for its backlog.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(2);

/// Who made a subscription. No SDK renews one that the server has made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// The client, by the command `id`, with a token that it has to refresh after `ttl`.
    Client { id: u32, ttl: u32 },
    /// The server at `connect`, because the token names the channel.
    Token,
    /// The server at `connect`, because it is the user's personal channel.
    Personal,
    /// The server, because the backend has asked for it.
    Backend,
}

/// How the first join goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Recovery {
    NotAsked,
    /// At the client's position, or else at the end.
    Wanted,
    /// At the client's position, or not at all.
    Required,
    /// At the end, as the position is lost.
    Failed,
}

/// A change that the client must learn of.
pub(super) enum Change {
    Subscribed(Box<Begun>),
    /// It did not begin.
    Refused(Error),
    /// It cannot go on.
    Ended(Error),
}

/// The first things that a subscriber gets.
pub(super) struct Begun {
    pub(super) result: SubscribeResult,
    /// Pushes that follow the result.
    pub(super) later: Vec<wire::Push>,
    /// Whether the result lacks some of the missed publications.
    pub(super) is_partial: bool,
    /// About how much memory this takes.
    pub(super) bytes: usize,
}

/// A result that waits for the publications that its client has missed.
struct Recovering {
    result: SubscribeResult,
    backlog: Backlog,
    /// The joins and leaves of that time.
    members: Vec<wire::Push>,
}

pub(super) struct Subscription {
    room: RoomName,
    pub(super) origin: Origin,
    follower: Follower,
    /// The backend's request, until it is answered.
    pub(super) task: Option<Task>,
    /// `None` once it has joined.
    starting: Option<Recovery>,
    recovering: Option<Box<Recovering>>,
    /// The follower's command. Other replies belong to an earlier subscription to the room.
    awaited: CommandId,
    /// When to give up the first join or the backlog, or to send a later join.
    pub(super) due: Option<Instant>,
    content: Content,
    encoding: Encoding,
    roster: Roster,
    /// Messages before this offset may have been edited while the client was away. It is 0 if the client gets edits itself.
    missed_end: Offset,
    /// The items that did not go into the reply, until their edits are looked up.
    pub(super) unchecked: Vec<Item>,
}

impl Subscription {
    /// Sends the first join.
    pub(super) fn start(
        room: RoomName,
        origin: Origin,
        request: &SubscribeRequest,
        encoding: Encoding,
        commands: &Commands,
    ) -> Result<Self, Error> {
        let lineage = request.epoch.parse().ok();
        let is_ours = (lineage.is_some() || request.epoch.is_empty()) && request.offset < Offset::MAX.get();
        let recovery = match (request.recover, is_ours, request.insists_on_recovery()) {
            (false, ..) => Recovery::NotAsked,
            (true, true, false) => Recovery::Wanted,
            (true, true, true) => Recovery::Required,
            (true, false, false) => Recovery::Failed,
            (true, false, true) => return Err(unrecoverable()),
        };
        let (lineage, from) = match recovery {
            Recovery::Wanted | Recovery::Required => (lineage, From::Offset(Offset(request.offset + 1))),
            Recovery::NotAsked | Recovery::Failed => (None, From::Latest),
        };
        let presence = request.join_leave.then_some(true);
        let join = Join {
            room: RoomRef { room: Some(room.clone()), life: None },
            from,
            presence,
            ..Join::default()
        };
        let mut subscription = Self {
            room,
            origin,
            follower: Follower::new(join, lineage),
            task: None,
            starting: Some(recovery),
            recovering: None,
            awaited: 0,
            due: Some(Instant::now() + REPLY_TIMEOUT),
            content: Content::asked_by(request),
            encoding,
            roster: Roster::default(),
            missed_end: Offset(0),
            unchecked: Vec::new(),
        };
        subscription.join(commands);
        Ok(subscription)
    }

    /// Whether the client has yet to be told that it has begun.
    pub(super) fn is_starting(&self) -> bool {
        self.starting.is_some() || self.is_recovering()
    }

    /// Whether its pushes belong to [`Self::collect`].
    pub(super) fn is_recovering(&self) -> bool {
        self.recovering.is_some()
    }

    /// About how much it has collected.
    pub(super) fn collected_bytes(&self) -> usize {
        self.recovering.as_ref().map_or(0, |it| it.backlog.bytes() + it.members.len() * OVERHEAD_BYTES)
    }

    /// Joins at the position, after which the pushes that were not passed to [`Self::on_push`] come again.
    pub(super) fn join(&mut self, commands: &Commands) {
        let command = self.follower.join();
        self.send(command, commands);
    }

    fn send(&mut self, command: Command, commands: &Commands) {
        self.awaited = commands.send(command, Waiter::Subscription(self.room.clone()));
    }

    /// The room and the life that the client has joined.
    pub(super) fn joined(&self) -> RoomRef {
        RoomRef { room: Some(self.room.clone()), life: self.follower.life().filter(|_| !self.is_starting()) }
    }

    pub(super) fn on_due(&mut self, commands: &Commands) -> Option<Change> {
        self.due = None;
        if self.is_recovering() {
            return self.stop_collecting();
        }
        if self.is_starting() {
            return Some(Change::Refused(errors::timed_out()));
        }
        self.join(commands);
        None
    }

    pub(super) fn on_reply(
        &mut self,
        id: CommandId,
        reply: Result<Reply, Error>,
        commands: &Commands,
    ) -> Option<Change> {
        if id != self.awaited {
            return None;
        }
        match (self.follower.on_reply(reply), self.starting) {
            (Step::Send(command), _) => self.send(command, commands),
            (Step::Wait(pause), _) => self.due = Some(Instant::now() + pause),
            (Step::Joined(_, Continuity::Same), None) => {}
            // Only a new `subscribe` can tell the client the new epoch.
            (Step::Joined(..), None) => return Some(Change::Ended(unrecoverable())),
            (Step::Failed(error), None) => return Some(Change::Ended(error)),
            (Step::Joined(_, Continuity::Rewound(_)), Some(_)) => return self.give_up_position(commands),
            (Step::Joined(joined, _), Some(recovery)) => return self.begin(&joined, recovery, commands),
            (Step::Failed(error), Some(Recovery::Wanted | Recovery::Required)) if self.is_gap(&error) => {
                return self.give_up_position(commands);
            }
            (Step::Failed(error), Some(_)) => return Some(Change::Refused(error)),
        }
        None
    }

    /// Whether a join failed because of its position.
    fn is_gap(&self, error: &Error) -> bool {
        match error.code {
            ErrorCode::Trimmed | ErrorCode::Recreated => true,
            // A recovery does not bring a deleted room back, except the user's own.
            ErrorCode::NotFound => self.follower.life().is_none() || self.room.user().is_some(),
            // It is beyond the end.
            _ => error.next.is_some(),
        }
    }

    fn give_up_position(&mut self, commands: &Commands) -> Option<Change> {
        if self.starting == Some(Recovery::Required) {
            return Some(Change::Refused(unrecoverable()));
        }
        self.starting = Some(Recovery::Failed);
        let command = self.follower.join_latest();
        self.send(command, commands);
        None
    }

    fn begin(&mut self, joined: &JoinOk, recovery: Recovery, commands: &Commands) -> Option<Change> {
        self.starting = None;
        let result = SubscribeResult {
            recoverable: true,
            positioned: true,
            epoch: commands.epoch(self.follower.lineage()),
            offset: joined.from.get() - 1,
            was_recovering: recovery != Recovery::NotAsked,
            recovered: matches!(recovery, Recovery::Wanted | Recovery::Required),
            ..SubscribeResult::default()
        };
        if result.recovered && self.content == Content::Data {
            self.missed_end = joined.next;
        }
        // The push that announces the backend's subscription has no place for publications.
        if result.recovered && joined.from < joined.next && self.origin != Origin::Backend {
            let backlog = Backlog::until(joined.next);
            self.recovering = Some(Box::new(Recovering { result, backlog, members: Vec::new() }));
            self.due = self.due.map(|due| due.min(Instant::now() + BACKLOG_TIMEOUT));
            return None;
        }
        self.due = None;
        Some(Change::Subscribed(Box::new(Begun { result, later: Vec::new(), is_partial: false, bytes: 0 })))
    }

    /// Takes a push for the reply, unless the push ends the join. `client` is the client's id.
    pub(super) fn collect(&mut self, push: &Push, client: &str) -> Option<Change> {
        let recovering = self.recovering.as_mut()?;
        match (self.follower.on_push(push), push) {
            (Verdict::Deliver, Push::Messages { items, .. }) => recovering.backlog.extend(items),
            (Verdict::Deliver, Push::Presence(presence)) => {
                recovering.members.extend(self.roster.update(presence, client));
            }
            _ => {}
        }
        if recovering.backlog.is_complete() { self.stop_collecting() } else { None }
    }

    /// Begins with the publications so far. The others follow as pushes.
    pub(super) fn stop_collecting(&mut self) -> Option<Change> {
        let bytes = self.collected_bytes();
        let Recovering { result, backlog, members } = *self.recovering.take()?;
        self.due = None;
        let is_complete = backlog.is_complete();
        let Recovered { in_reply, later, unchecked } = backlog.finish(self.content, self.encoding);
        self.unchecked = unchecked;
        let is_partial = !is_complete || !later.is_empty();
        let plain = wire::Push { channel: channel::of(&self.room), ..wire::Push::default() };
        let later = later.into_iter().map(|it| wire::Push { r#pub: Some(it), ..plain.clone() });
        Some(Change::Subscribed(Box::new(Begun {
            result: SubscribeResult { publications: in_reply, ..result },
            later: later.chain(members).collect(),
            is_partial,
            bytes,
        })))
    }

    /// The frame for the first of the unchecked messages. `current` has them with their latest data.
    pub(super) fn on_checked(&mut self, current: &[Item]) -> Option<Message> {
        self.unchecked = self.unchecked.split_off(current.len());
        let frame = publication::frame(&self.room, current, self.content, self.encoding)?;
        Some(message(frame, self.encoding))
    }

    /// The frame for a push of the room, if the client gets one. `client` is its id.
    pub(super) fn on_push(&mut self, push: &SharedPush, client: &str) -> Option<Message> {
        let encoding = self.encoding;
        match (self.follower.on_push(push.push()), push.push()) {
            (Verdict::Deliver, Push::Messages { items, .. })
                if items.first().is_some_and(|first| first.offset < self.missed_end) =>
            {
                self.unchecked.extend(items.iter().filter(|item| publication::is_plain(item)).cloned());
                None
            }
            (Verdict::Deliver, Push::Messages { room, items }) => {
                let shared = &push.encoded(|_| Frames::default()).0[encoding as usize][self.content as usize];
                let encode = || {
                    publication::frame(room, items, self.content, encoding)
                        .map(|frame| message(frame, encoding))
                };
                shared.get_or_init(encode).clone()
            }
            (Verdict::Deliver, Push::Presence(presence)) => {
                let pushes = self.roster.update(presence, client).into_iter().map(Into::into);
                encoding.encode(pushes).map(|frame| message(frame, encoding))
            }
            (Verdict::Deliver | Verdict::Skip, _) => None,
            (Verdict::Rejoin(pause), _) => {
                self.due = Some(Instant::now() + pause);
                None
            }
        }
    }
}

/// The frames of one push, by encoding and content. All sockets share them.
#[derive(Default)]
struct Frames([[OnceLock<Option<Message>>; 2]; 2]);

pub(super) fn message(frame: Bytes, encoding: Encoding) -> Message {
    to_message(match encoding {
        Encoding::Json => Frame::Text(frame),
        Encoding::Protobuf => Frame::Binary(frame),
    })
}
