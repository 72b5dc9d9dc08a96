//! What a node and its worker say to each other over two pipes. With a socket pair, each read would wake the other side for nothing.
//!
//! ```text
//! frame    length u32 big-endian, then a message in postcard
//! node     Work(tasks) ………………………………………………………………… Rows(page) …………
//! worker        Loaded │ Done │ Seen, one a publish, view or load … Read(range) … Log … Stopped … Finished
//! ```
//!
//! The worker does one [`ToWorker::Work`] at a time, in order, and sends the results of several publishes together. Between a
//! [`FromWorker::Read`] and the node's answer it waits, so neither side ever writes while the other one does. Values are JSON text,
//! so that nothing is lost between languages.

use std::time::Duration;

use bytes::Bytes;
pub use roomkeeper_types::AppLine as Line;
use roomkeeper_types::{
    Access, Action, Actions, AppCode, AppLimits, AppName, AppVersion, Attachment, Handled, Mentions,
    MessageId, Offset, RefusalCause, RoomName, RowWrite, Since, Timestamp, UserId, Via,
};
use serde::{Deserialize, Serialize, Serializer};

/// Longest frame, in bytes.
pub(crate) const FRAME_MAX: usize = 64 << 20;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ToWorker {
    /// Tasks, in this order.
    Work(Vec<Task>),
    /// Answers [`FromWorker::Read`]. `None`: the rows cannot be read now.
    Rows(Option<Page>),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Task {
    Load(Load),
    /// `one_by_one`: the node has to know of each publish before the next one runs, since one of them may have ended a worker.
    Run {
        run: Run,
        one_by_one: bool,
    },
    View(View),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum FromWorker {
    /// The worker has begun.
    Ready,
    /// Of [`Task::Load`]; an error is the text for the app's author.
    Loaded(Result<About, String>),
    /// Of one publish of [`Task::Run`].
    Done(Outcome),
    /// Of [`Task::View`], with its CPU time.
    Seen(Seen, Duration),
    /// The worker needs rows of the room whose task it does.
    Read(Range),
    Log(Line),
    /// The worker loads an app again for a publish or view. That has the time limit of a load.
    Reloading,
    /// The publish or view continues, with its own time limit.
    Reloaded,
    /// A publish or view in this room was stopped after this `time` on a processor, for which it needed `elapsed`. Its result follows.
    Stopped {
        app: AppName,
        room: RoomName,
        time: Duration,
        elapsed: Duration,
    },
    /// All tasks are done, or their turn is over: then the node sends the rest again.
    Finished,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Load {
    pub(crate) app: AppName,
    pub(crate) version: AppVersion,
    pub(crate) code: AppCode,
    pub(crate) limits: AppLimits,
    /// Whether each event gets a fresh context, so that state kept in variables is gone at once.
    pub(crate) is_fresh: bool,
}

/// What an app has, as its definition says.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    /// Events that clients may publish.
    pub on: Vec<String>,
    /// Events that rooms may tell.
    pub told: Vec<String>,
    /// Views that clients may watch.
    pub views: Vec<String>,
    /// Whether nobody but the app sees its events, and those that it tells the rooms of apps.
    pub is_private: bool,
    /// The access of the rooms that are created for it.
    pub access: Access,
    /// Whether it is told of users who join and leave.
    pub arrivals: bool,
    /// Whether a new version changes a room's rows before its first event.
    pub upgrades: bool,
    /// For rooms that are sessions: how they live.
    pub session: Option<Session>,
}

/// How the rooms of an app live that are sessions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// Ends when its client published nothing for this long, in milliseconds.
    pub idle_ms: u64,
    /// Ends so long after it began, in milliseconds.
    pub lifetime_ms: u64,
    /// Which node owns a new one.
    pub place: SessionPlace,
}

/// Which node owns a new session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SessionPlace {
    /// The one that was asked.
    Local,
    /// Each in turn.
    RoundRobin,
    /// The one with the least to do.
    LeastLoaded,
    /// The one that the app says: it is asked by the view [`SessionPlace::VIEW`].
    Function,
}

impl SessionPlace {
    /// Computes the node for a session, from `{event, nodes}`. Needs no rows.
    pub const VIEW: &'static str = "session.place";
}

/// Publishes to one room, to be run one upon the other.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Run {
    /// The room's app.
    pub app: AppName,
    /// The room.
    pub room: RoomName,
    /// The room's access. Handlers change grants only in a granted room.
    pub access: Access,
    /// The worker reuses the rows that it cached for the room only in the same generation. The node starts a new generation whenever
    /// the result of an earlier run may not have been stored.
    pub generation: u64,
    /// The offset that the first event will get, not counting grants, revocations and erasures: the version of the app's rows.
    pub next: Offset,
    /// Whether everything before `next` is applied at this node. If not, only a worker that ran it knows the rows.
    pub is_settled: bool,
    /// The version that ran in this room last; `None` in a new room.
    pub ran_last: Option<AppVersion>,
    /// What handlers see as `now`.
    pub now: Timestamp,
    /// The publishes, in order.
    pub publishes: Vec<Publish>,
}

/// Events that are accepted all or none.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Publish {
    /// The client's user; where a room told the events, that room.
    pub from: UserId,
    /// How they came.
    pub via: Via,
    /// Whether the sender is a client with `manage`, by its token or its grant, as of the start of the run.
    pub can_manage: bool,
    /// The events, in order.
    pub events: Vec<Event>,
}

/// One event.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Event {
    /// The message's id.
    pub id: MessageId,
    /// The text of one JSON value: a message's data, an edit's new content, or `null` for a redaction.
    pub data: Bytes,
    /// Which handler it is for.
    pub kind: EventKind,
    /// Whom a message mentions.
    pub mentions: Option<Mentions>,
    /// The descriptions of a message's files.
    pub files: Vec<Attachment>,
}

impl Event {
    /// A message that refers to no other one.
    #[must_use]
    pub fn new(id: MessageId, data: Bytes) -> Self {
        Self { id, data, kind: EventKind::Message(None), mentions: None, files: Vec::new() }
    }

    /// The message that it edits or redacts.
    #[must_use]
    pub fn target(&self) -> Option<&Target> {
        match &self.kind {
            EventKind::Message(_) => None,
            EventKind::Edit(target) | EventKind::Redaction(target) => Some(target),
        }
    }

    /// Bytes of its data, its mentions, its files' descriptions and its target's data.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let mentioned = self.mentions.iter().flat_map(|mentions| &mentions.users);
        let names: usize = mentioned.map(|user| user.as_str().len()).sum();
        let files: usize = self.files.iter().map(Attachment::description_bytes).sum();
        self.data.len()
            + names
            + files
            + self.target().and_then(|target| target.data.as_ref()).map_or(0, Bytes::len)
    }
}

/// What an event does to the room's messages.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum EventKind {
    /// It is a new message, with its `ref`.
    Message(Option<MessageId>),
    /// It replaces a message's content.
    Edit(Box<Target>),
    /// It removes a message's content.
    Redaction(Box<Target>),
}

/// The stored message that an edit or redaction names.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Target {
    /// Its id.
    pub id: MessageId,
    /// Its sender.
    pub from: UserId,
    /// How it came.
    pub via: Via,
    /// Its first content, the text of one JSON value. `None`: it is private, binary or redacted.
    pub data: Option<Bytes>,
    /// Whether its content was removed.
    pub is_redacted: bool,
}

/// What came of one [`Publish`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The app accepted every event.
    Accepted(Accepted),
    /// The app refused an event or failed at it: nothing of the publish happened.
    Refused(Refusal),
    /// The worker does not know the room's rows at `next`, an earlier publish has changed the sender's grant, or it is another
    /// room's turn: run it again when everything before is applied.
    Unsettled,
    /// The node could not read the room's rows: run it again later.
    Unreadable,
}

/// What an app did with the events of one publish.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accepted {
    /// The version that ran.
    pub version: AppVersion,
    /// What `upgrade` wrote, before the first event.
    pub upgrade: Vec<RowWrite>,
    /// For each event, in order.
    pub events: Vec<Handled>,
    /// The calls of `grant` and `revoke` of all events, in order.
    pub grants: Vec<GrantChange>,
}

/// A call of `grant` or `revoke`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantChange {
    /// Whose grant changes.
    pub user: UserId,
    /// The user's actions from now on. None of them revokes the grant.
    #[serde(serialize_with = "serialize_actions")]
    pub actions: Actions,
    /// How much of the room's past the grant shows.
    pub since: Option<Since>,
}

/// Postcard needs a sequence's length in advance.
fn serialize_actions<S: Serializer>(actions: &Actions, serializer: S) -> Result<S::Ok, S::Error> {
    actions.iter().map(Action::name).collect::<Vec<_>>().serialize(serializer)
}

impl Accepted {
    /// [`Run::next`] behind these events, if it was `first` before: messages that the app sent count too, and grants do not.
    #[must_use]
    pub fn next(&self, first: Offset) -> Offset {
        let sends: usize = self.events.iter().map(|event| event.sends.len()).sum();
        Offset(first.get() + (self.events.len() + sends) as u64)
    }
}

/// Why a publish was refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// Which of its events, from 0.
    pub index: u32,
    /// For the event's sender.
    pub reason: String,
    /// For the node.
    pub cause: RefusalCause,
    /// For the app's author, if the app failed: what happened, with file and line.
    pub fault: Option<String>,
}

impl Refusal {
    pub(crate) fn failed(index: u32, fault: String) -> Self {
        Self {
            index,
            reason: RefusalCause::APP_FAILED_REASON.to_owned(),
            cause: RefusalCause::AppFailed,
            fault: Some(fault),
        }
    }
}

/// A view to compute.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct View {
    /// The room's app.
    pub app: AppName,
    /// The room.
    pub room: RoomName,
    /// Which view.
    pub name: String,
    /// The text of one JSON value.
    pub args: Bytes,
    /// Who watches.
    pub from: UserId,
    /// The version that ran in this room last; `None` in a new room. If the app has a newer one, the view sees the rows as that one
    /// will change them.
    pub ran_last: Option<AppVersion>,
}

/// What came of a [`View`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Seen {
    /// Its value, the text of one JSON value, and what it depends on.
    Value {
        /// The text.
        value: Bytes,
        /// What it read.
        reads: Reads,
    },
    /// The app refused or failed.
    Refused {
        /// Why; `index` is 0.
        refusal: Refusal,
        /// What it read before.
        reads: Reads,
    },
    /// The node could not read the room's rows: try again later.
    Unreadable,
}

/// What a view depends on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reads {
    /// Keys of rows: from the first (included) to the second (excluded).
    pub ranges: Vec<(Bytes, Bytes)>,
    /// Whether it looked at who watches. If not, everybody sees the same.
    pub from: bool,
}

impl Reads {
    /// Most ranges; a view that reads more depends on all that lies between them.
    pub(crate) const RANGES_MAX: usize = 256;

    /// A view that depends on every row, and not on who watches.
    #[must_use]
    pub fn everything() -> Self {
        // Keys are text.
        Self { ranges: vec![(Bytes::new(), Bytes::from_static(&[0xff]))], from: false }
    }

    /// Whether a change of this row may change the view.
    #[must_use]
    pub fn includes(&self, key: &[u8]) -> bool {
        self.ranges.iter().any(|(from, to)| from.as_ref() <= key && key < to.as_ref())
    }

    pub(crate) fn extend(&mut self, other: Self) {
        other.ranges.into_iter().for_each(|(from, to)| self.add(from, to));
        self.from |= other.from;
    }

    pub(crate) fn add(&mut self, from: Bytes, to: Bytes) {
        if self.ranges.iter().any(|range| range.0 <= from && to <= range.1) {
            return;
        }
        if self.ranges.len() == Self::RANGES_MAX {
            let all = self.ranges.drain(..).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
            self.ranges.extend(all);
        }
        self.ranges.push((from, to));
    }
}

/// Rows that the worker asks for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Range {
    /// The first key.
    pub from: Bytes,
    /// Behind the last key.
    pub to: Bytes,
    /// Maximum number of rows.
    pub limit: u32,
    /// Whether the last rows are wanted, if there are more.
    pub is_last: bool,
}

impl Range {
    /// The key, if it is one row that is asked for.
    #[must_use]
    pub fn single(&self) -> Option<&[u8]> {
        let is_single = self.to.strip_suffix(&[0]) == Some(&*self.from);
        is_single.then_some(&self.from)
    }
}

/// Rows of a [`Range`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// Key and row, sorted by key.
    pub rows: Vec<(Bytes, Bytes)>,
    /// Whether the range has more rows: beyond `limit`, or because these have enough bytes. A page with more has at least one row.
    pub has_more: bool,
}
