//! Commands that change a room: they go through the shard's log. Signals, which are not stored, are here too.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_auth::{Action, Identity};
use roomkeeper_identity::is_of_another;
use roomkeeper_protocol::{
    self as protocol, Commit, CommitOk, CreateOk, Data, Error, ErrorCode, HoldOk, HoldRef, Publish,
    PublishOk, Push, Signal, SignalPush,
};
use roomkeeper_relay::Failure;
use roomkeeper_room::read::RoomInfo;
use roomkeeper_room::{
    Command, Commit as CommitEntry, Create as CreateEntry, CursorId, Delete as DeleteEntry,
    Hold as HoldEntry, HoldId, HoldRef as HoldRefEntry, NewMessage as NewEntry, Outcome, Payload,
    PayloadKind, Publish as PublishEntry, Refusal, RoomOptions, RowsError, SetOptions, Trim, is_notice_room,
    read,
};
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::{
    Access, AppName, ItemKind, LifeId, MessageId, Offset, OptionsChange, RoomName, UserId, Via,
};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::LocalRoom;
use super::proofs::check_proofs_enabled;
use crate::audit;
use crate::customers::Reservation;
use crate::errors;
use crate::fanout::SharedPush;
use crate::fanout::to_protocol;
use crate::host::{Completion, SubmitError, View};
use crate::limits::Rate;
use crate::metrics::Limit;
use crate::rooms::Rooms;

/// Notices that a user's room of notices keeps. A reader that missed some lists its rooms again.
const NOTICES_KEPT: u64 = 100;

/// A publish of these JSON events.
pub fn publish_of(events: impl IntoIterator<Item = (MessageId, Bytes)>, life: Option<LifeId>) -> Publish {
    let message =
        |(id, event)| protocol::NewMessage { id, data: Data::Json(event), sent: None, attributes: None };
    let messages = events.into_iter().map(message).collect();
    Publish {
        room: protocol::RoomRef { room: None, life },
        messages,
        expect: None,
        hold_ms: None,
        timeout_ms: None,
    }
}

impl LocalRoom {
    /// Creates the room.
    ///
    /// # Errors
    /// `already_exists`, `rate_limited`; `not_found`: there is no such app; `bad_request`: no operator has enabled
    /// proofs, or the name is that of another app; `unavailable`, …
    pub(crate) async fn create(
        &self,
        identity: &Identity,
        options: &protocol::RoomOptions,
        app: Option<AppName>,
    ) -> Result<CreateOk, Error> {
        if let Some(app) = &app {
            check_app(&self.rooms, &self.name, app)?;
        }
        let mut options = self.rooms.config().defaults_of(&self.name).with(options);
        options.access = self.access_of_new(options.access, app.as_ref()).await?;
        if options.proofs {
            check_proofs_enabled(&self.rooms).await?;
        }
        let life = self.create_entry(identity, true, options, app).await?;
        let owner = self.rooms.host.identity().node;
        Ok(CreateOk { owner, epoch: self.owned.epoch(), life })
    }

    /// Deletes the room and all its messages.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `unavailable`, …
    pub async fn delete(&self, life: Option<LifeId>) -> Result<(), Error> {
        match self.submit(Command::Delete(DeleteEntry { room: self.name.clone(), life })).await? {
            Outcome::Deleted { .. } => Ok(()),
            other => Err(unexpected(&other)),
        }
    }

    /// Deletes the room for a client, and records that in the audit log unless the deletion is known not to have happened.
    ///
    /// # Errors
    /// As [`LocalRoom::delete`].
    pub(super) async fn delete_for(
        &self,
        identity: &Identity,
        from: Option<IpAddr>,
        life: Option<LifeId>,
    ) -> Result<(), Error> {
        let (room, act) = (self.clone(), audit::Act::on_room("DELETE", &self.name, identity, from));
        self.audited(act, async move { room.delete(life).await }).await
    }

    /// Changes the room's limits for a client, records that in the audit log, and returns all options.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `bad_request`: the cluster has format 2; `unavailable`, …
    pub async fn set_options(
        &self,
        (identity, from): (&Identity, Option<IpAddr>),
        life: Option<LifeId>,
        change: OptionsChange,
    ) -> Result<RoomOptions, Error> {
        let life = self.check_grant((identity, Action::Manage), life).await?;
        let (room, act) = (self.clone(), audit::Act::on_room("PATCH", &self.name, identity, from));
        let act = audit::Act { note: Some(serde_json::json!(change).to_string()), ..act };
        let set = async move {
            match room
                .submit(Command::SetOptions(SetOptions { room: room.name.clone(), life, change }))
                .await?
            {
                Outcome::OptionsSet(options) => Ok(options),
                other => Err(unexpected(&other)),
            }
        };
        self.audited(act, set).await
    }

    /// Trims every message that was acked before the call, and records that in the audit log. The caller has authorised it, and has
    /// checked that the cluster has format 5. A missing room has no messages.
    ///
    /// # Errors
    /// `unavailable`, …: some messages may be left.
    pub async fn trim_all(&self, identity: &Identity) -> Result<(), Error> {
        let Some(info) = self.find(None).await? else { return Ok(()) };
        let trim = Trim { room: self.name.clone(), life: info.life, before: info.next };
        let mut first = info.first;
        let room = self.clone();
        let trimming = async move {
            while first < trim.before {
                first = match room.submit(Command::Trim(trim.clone())).await? {
                    Outcome::Trimmed { first } => first,
                    other => return Err(unexpected(&other)),
                };
            }
            Ok(())
        };
        let act = audit::Act::on_room("PATCH", &self.name, identity, None);
        self.audited(audit::Act { note: Some("history_remove".to_owned()), ..act }, trimming).await
    }

    /// Runs an operation that deletes messages, and records `act` unless the operation is known not to have happened.
    async fn audited<T: Send + 'static>(
        &self,
        act: audit::Act,
        operation: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Result<T, Error> {
        let room = self.clone();
        // In a task, so that a client cannot avoid the record by disconnecting.
        let running = self.rooms.spawn_for_client(async move {
            let result = operation.await;
            let status = match result.as_ref().map_err(|error| error.code) {
                Ok(_) => 200,
                Err(ErrorCode::Unavailable | ErrorCode::Timeout) if !room.is_elsewhere() => 503,
                Err(_) => return result,
            };
            room.rooms.audit.record_deletion(audit::Act { status, ..act });
            result
        });
        running.await.unwrap_or_else(|_| Err(Error::new(ErrorCode::Internal, "the command's task failed")))
    }

    /// Whether this client creates the room by joining or publishing to it. Apps create only rooms with an app, so that a
    /// misspelt name is an error.
    pub(crate) fn may_be_created_by(&self, identity: &Identity) -> bool {
        if is_notice_room(&self.name) {
            return identity.via() == Via::Client && identity.allows(Action::Create, &self.name);
        }
        (self.rooms.config().auto_create || self.name.is_audit())
            && identity.allows(Action::Create, &self.name)
            && (identity.via() == Via::Client || self.rooms.apps.named_by(&self.name).is_some())
    }

    /// The creator of a granted room becomes its manager. A client that may only open rooms must not gain that by coming first.
    fn may_found(&self, identity: &Identity, options: RoomOptions) -> bool {
        options.access == Access::Token || identity.may_configure(&self.name)
    }

    /// The options of a room that creates itself.
    fn own_options(&self) -> RoomOptions {
        match self.name.is_audit() {
            true => audit::room_options(&self.rooms.config()),
            false if is_notice_room(&self.name) => {
                RoomOptions { retain_messages: Some(NOTICES_KEPT), presence: false, ..RoomOptions::default() }
            }
            false => RoomOptions {
                access: self.access_by_name(),
                ..self.rooms.config().defaults_of(&self.name).into()
            },
        }
    }

    /// Publishes, and waits for the outcome until `deadline`.
    ///
    /// # Errors
    /// As the command `publish`.
    pub async fn publish(
        &self,
        identity: &Identity,
        publish: Publish,
        deadline: Instant,
    ) -> Result<PublishOk, Failure> {
        let create = self.options_if_missing(identity, &publish);
        self.publish_creating(identity, publish, create, deadline).await
    }

    /// The same, but a missing room is created if and only if there are options in `create`.
    ///
    /// # Errors
    /// As the command `publish`.
    pub async fn publish_creating(
        &self,
        identity: &Identity,
        publish: Publish,
        create: Option<RoomOptions>,
        deadline: Instant,
    ) -> Result<PublishOk, Failure> {
        let count = publish.messages.len();
        let admitted = self.admit_publish(identity, &publish, Instant::now(), None).await;
        let reservation = admitted.map_err(|denied| denied.error)?;
        let command = self.publish_command(identity, publish, create);
        let outcome = self.submit_until(command, deadline, reservation).await?;
        let cause = match &outcome {
            Outcome::Refused(Refusal::Invalid { cause, .. }) => Some(*cause),
            _ => None,
        };
        self.published(outcome, count).map_err(|error| Failure { error, cause })
    }

    /// The options with which a publish creates the room, if it may. They are needed even if the room exists now, because it may be
    /// deleted before the publish is applied.
    pub(crate) fn options_if_missing(&self, identity: &Identity, publish: &Publish) -> Option<RoomOptions> {
        let is_change = publish.messages.first().is_some_and(|new| new.kind() != ItemKind::Message);
        (publish.room.life.is_none() && !is_change && self.may_be_created_by(identity))
            .then(|| self.own_options())
            .filter(|options| self.may_found(identity, *options))
            // Format 2 would refuse the publish for these options, also if the room exists.
            .filter(|options| options.access == Access::Token || !self.rooms.host.has_format_2())
    }

    /// The state of a room that a client joins. Creates the room if needed and allowed, but not if the client names a
    /// life, as that life is over.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `unavailable`, …
    pub(crate) async fn open(&self, identity: &Identity, life: Option<LifeId>) -> Result<RoomInfo, Error> {
        if let Some(info) = self.find(life).await? {
            return Ok(info);
        }
        if life.is_some() || !self.may_be_created_by(identity) {
            return Err(errors::not_found(&self.name));
        }
        let mut options = self.own_options();
        options.access = self.access_of_new(options.access, None).await?;
        self.create_entry(identity, false, options, None).await?;
        // This node has applied the creation, so it sees the room unless it is deleted already.
        self.find_in(&self.owned.view(), None).await?.ok_or_else(|| errors::not_found(&self.name))
    }

    async fn create_entry(
        &self,
        identity: &Identity,
        exclusive: bool,
        options: RoomOptions,
        app: Option<AppName>,
    ) -> Result<LifeId, Error> {
        if !self.may_found(identity, options) {
            return Err(errors::no_grant(Action::Create));
        }
        self.admit_change(identity).await?;
        let from = identity.user().clone();
        let (room, placed) = (self.name.clone(), self.is_placed());
        let create = CreateEntry { room, from, exclusive, options, placed, app };
        match self.submit(Command::Create(create)).await? {
            Outcome::Created { life, .. } => Ok(life),
            other => Err(unexpected(&other)),
        }
    }

    pub(super) async fn submit(&self, command: Command) -> Result<Outcome, Error> {
        self.submit_reserved(command, Reservation::default()).await
    }

    async fn submit_reserved(&self, command: Command, reservation: Reservation) -> Result<Outcome, Error> {
        let deadline = Instant::now() + self.rooms.config().command_timeout;
        match self.submit_until(command, deadline, reservation).await {
            Ok(Outcome::Refused(refusal)) => Err(self.refused(&refusal)),
            other => other,
        }
    }

    async fn submit_until(
        &self,
        command: Command,
        deadline: Instant,
        reservation: Reservation,
    ) -> Result<Outcome, Error> {
        let (done, outcome) = oneshot::channel();
        let ended = async {
            // After a timeout the receiver is gone, and the client was told that the outcome is unknown.
            let done = Completion::new(move |outcome| {
                drop(reservation);
                drop(done.send(outcome));
            });
            self.propose(command, deadline, done.traced(self.trace.clone())).await;
            outcome.await
        };
        match tokio::time::timeout_at(deadline, ended).await {
            Ok(Ok(outcome)) => outcome.map_err(|error| errors::unsubmitted(&error)),
            Ok(Err(_)) => Err(errors::unsubmitted(&SubmitError::Unknown("it was dropped".to_owned()))),
            Err(_) => Err(errors::timed_out()),
        }
    }

    /// Hands a command to the shard's log; a publish goes through the room's app first, if there is one. Waits while the queue is full.
    /// After `deadline` the outcome is ignored.
    pub(crate) async fn propose(&self, command: Command, deadline: Instant, done: Completion) {
        done.trace().end_stage("route");
        let (apps, has_no_app) = (&self.rooms.apps, &self.learned.has_no_app);
        if matches!(command, Command::Publish(_) | Command::Hold(_))
            && apps.may_have_app(&self.name, has_no_app)
        {
            apps.clone().propose((&self.owned, &self.name, has_no_app), command, deadline, done).await;
        } else {
            self.owned.submit(command, done).await;
        }
    }

    /// The log's form of a publish.
    pub(crate) fn publish_command(
        &self,
        identity: &Identity,
        publish: Publish,
        create: Option<RoomOptions>,
    ) -> Command {
        let messages = publish.messages.into_iter().map(|message| {
            let content = match message.data {
                Data::Json(bytes) => Payload { kind: PayloadKind::Json, bytes },
                Data::Binary(bytes) => Payload { kind: PayloadKind::Binary, bytes },
                // `validate` allows it only in a redaction.
                Data::Withheld => Payload::withheld(),
            };
            let payload = match message.attributes {
                Some(mut attributes) => {
                    // So `join` and older clients count a worker's stream once.
                    attributes.is_quiet |= attributes.is_part() && identity.via() == Via::Client;
                    attributes.part_index.take_if(|_| !self.rooms.host.has_format_5());
                    Payload::with(&attributes, content)
                }
                None => content,
            };
            NewEntry { id: message.id, sent: message.sent, payload }
        });
        let (room, from, messages) = (self.name.clone(), identity.user().clone(), messages.collect());
        let (life, placed) = (publish.room.life, self.is_placed());
        match publish.hold_ms {
            Some(hold_ms) => Command::Hold(HoldEntry { room, life, from, messages, hold_ms, create, placed }),
            None => {
                let (expect, via, ran) = (publish.expect, identity.via(), None);
                Command::Publish(PublishEntry {
                    room,
                    life,
                    from,
                    messages,
                    expect,
                    create,
                    placed,
                    via,
                    is_exempt: self.is_exempt(identity),
                    ran,
                })
            }
        }
    }

    /// Turns the outcome of a publish of `messages` messages into its reply, and counts it.
    pub(crate) fn published(&self, outcome: Outcome, messages: usize) -> Result<PublishOk, Error> {
        let ok = match outcome {
            Outcome::Published { epoch, offsets, duplicates, answers, .. } => {
                let answer = |answer: Option<_>| answer.unwrap_or(Bytes::from_static(b"null"));
                let answers = answers.into_iter().map(answer).collect();
                PublishOk { epoch, offsets, duplicates, held: false, expires: None, answers }
            }
            Outcome::Held { epoch, expires, duplicate, .. } => PublishOk {
                epoch,
                offsets: Vec::new(),
                duplicates: vec![duplicate; messages],
                held: true,
                expires: Some(expires),
                answers: Vec::new(),
            },
            Outcome::Refused(refusal) => return Err(self.refused(&refusal)),
            other => return Err(unexpected(&other)),
        };
        self.rooms.metrics.published(&ok);
        Ok(ok)
    }
}

/// Checks that a new room may have this app.
pub(crate) fn check_app(rooms: &Rooms, room: &RoomName, app: &AppName) -> Result<(), Error> {
    if !rooms.apps.is_deployed(app) {
        return Err(errors::no_app(app));
    }
    match rooms.apps.named_by(room).filter(|named| named != app) {
        Some(named) => Err(Error::bad_request(format!(
            "app: the rooms {named}:… have the app {named}; choose another name for a room of {app}"
        ))),
        None => Ok(()),
    }
}

/// The error for an outcome that belongs to another command.
pub(crate) fn unexpected(outcome: &Outcome) -> Error {
    tracing::error!(?outcome, "a command had the outcome of another one");
    Error::new(ErrorCode::Internal, "the server mixed up the outcomes of two commands")
}

/// How far a consumer has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cursor {
    /// The last offset it has committed; 0: none yet.
    pub committed: Offset,
    /// Messages above it that the room keeps, and that count as unread.
    pub unread: u64,
}

impl Cursor {
    pub(super) fn read(view: &View, info: &RoomInfo, id: &CursorId) -> Result<Self, RowsError> {
        let committed = read::cursor(view, info.life, id)?.unwrap_or_default();
        Ok(Self { committed, unread: read::unread(view, info, committed)? })
    }
}

impl LocalRoom {
    /// Moves a consumer's cursor: of the user who asks, unless the command names another one.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `rate_limited`; `bad_request` beyond the last message; `unavailable`, …
    pub(crate) async fn commit(&self, identity: &Identity, commit: Commit) -> Result<CommitOk, Error> {
        let offset = commit.offset;
        let entry = self.commit_entry(identity, commit).await?;
        if sabotage::is(Bug::CommitNotStored) && offset.get() % 3 == 1 {
            return Ok(CommitOk { committed: offset });
        }
        self.committed(self.submit(entry).await?)
    }

    /// Queues a commit that may wait for a log entry to share, and returns. `answer` gets the result of [`LocalRoom::commit`].
    pub(crate) async fn commit_lazily(
        self: Arc<Self>,
        identity: &Identity,
        commit: Commit,
        answer: impl FnOnce(Result<CommitOk, Error>) + Send + 'static,
    ) {
        let entry = match self.commit_entry(identity, commit).await {
            Ok(entry) => entry,
            Err(error) => return answer(Err(error)),
        };
        let room = self.clone();
        let done = Completion::new(move |outcome| {
            let outcome = outcome.map_err(|error| errors::unsubmitted(&error));
            answer(outcome.and_then(|outcome| room.committed(outcome)));
        });
        self.owned.submit(entry, done.lazy()).await;
    }

    /// The log's form of a commit, if the client's grant allows it.
    async fn commit_entry(&self, identity: &Identity, commit: Commit) -> Result<Command, Error> {
        let manages = commit.reset || is_of_another(&commit, identity.user());
        let action = if manages { Action::Manage } else { Action::Subscribe };
        let life = self.check_grant((identity, action), commit.room.life).await?;
        let Commit { consumer, offset, reset, user, .. } = commit;
        let cursor = CursorId { user: user.unwrap_or_else(|| identity.user().clone()), consumer };
        Ok(Command::Commit(CommitEntry { room: self.name.clone(), life, cursor, offset, reset }))
    }

    fn committed(&self, outcome: Outcome) -> Result<CommitOk, Error> {
        match outcome {
            Outcome::Committed { offset, .. } => Ok(CommitOk { committed: offset }),
            Outcome::Refused(refusal) => Err(self.refused(&refusal)),
            other => Err(unexpected(&other)),
        }
    }

    /// A consumer's cursor, including everything acked before the call.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `unavailable`, …
    pub async fn cursor(
        &self,
        identity: &Identity,
        life: Option<LifeId>,
        id: &CursorId,
    ) -> Result<Cursor, Error> {
        let view = self.current_view().await?;
        let action = if id.user == *identity.user() { Action::Subscribe } else { Action::Manage };
        let info = self.visible_in(&view, identity, &[action], life).await?.info;
        self.cursor_in(&view, &info, id).await
    }

    /// The cursor in a given view.
    ///
    /// # Errors
    /// `unavailable`, …
    pub(crate) async fn cursor_in(
        &self,
        view: &View,
        info: &RoomInfo,
        id: &CursorId,
    ) -> Result<Cursor, Error> {
        let (info, id) = (info.clone(), id.clone());
        self.read(view, move |view| Cursor::read(view, &info, &id)).await
    }
}

impl LocalRoom {
    /// Appends the messages of a hold.
    ///
    /// # Errors
    /// `not_found`, `recreated`, `conflict`, `forbidden`, `gone`; `unavailable`, …
    pub(crate) async fn confirm(
        &self,
        user: UserId,
        hold: HoldRef,
        reservation: Reservation,
    ) -> Result<HoldOk, Error> {
        match self.submit_reserved(Command::Confirm(self.hold_entry(user, hold)), reservation).await? {
            Outcome::Confirmed { offsets, .. } => Ok(HoldOk { offsets }),
            other => Err(unexpected(&other)),
        }
    }

    /// Drops the messages of a hold.
    ///
    /// # Errors
    /// `not_found`, `recreated`, `conflict`, `forbidden`, `too_late`; `unavailable`, …
    pub(crate) async fn rollback(&self, user: UserId, hold: HoldRef) -> Result<(), Error> {
        if sabotage::is(Bug::RollbackNotDone) {
            return Ok(());
        }
        match self.submit(Command::Rollback(self.hold_entry(user, hold))).await? {
            Outcome::RolledBack { .. } => Ok(()),
            other => Err(unexpected(&other)),
        }
    }

    fn hold_entry(&self, from: UserId, hold: HoldRef) -> HoldRefEntry {
        HoldRefEntry { room: self.name.clone(), life: hold.room.life, from, ids: hold.ids }
    }
}

/// Open holds of a life after `after`, as pushes, and where to continue. At least one, and then up to `max_bytes`.
///
/// # Errors
/// The rows could not be read.
pub(crate) fn open_holds(
    view: &View,
    (room, life): (&RoomName, LifeId),
    after: Option<HoldId>,
    max_bytes: usize,
) -> Result<(Vec<Push>, Option<HoldId>), RowsError> {
    let open = read::holds(view, life, after, max_bytes)?;
    let last = open.last().map(|hold| hold.id);
    let held = open.into_iter().map(|hold| Push::Held {
        room: room.clone(),
        items: hold.items.into_iter().map(to_protocol).collect(),
        expires: hold.expires,
    });
    Ok((held.collect(), last))
}

impl LocalRoom {
    /// Sends a signal to the room's subscribers, including the sender. At most once: clients that are away or lag
    /// miss it.
    ///
    /// # Errors
    /// `not_found`, `recreated`; `unavailable` where this node does not own the room any more.
    pub(crate) async fn signal(&self, identity: &Identity, signal: Signal) -> Result<(), Error> {
        // Without a quorum, as signals are delivered at most once anyway.
        let info =
            self.visible_in(&self.owned.view(), identity, &[Action::Publish], signal.room.life).await?.info;
        if !self.owned.is_current() {
            return Err(errors::no_owner());
        }
        let budget = Rate::new(self.rooms.config().rates.signal_deliveries_per_room);
        if budget.is_some_and(|budget| !self.rooms.hub.admit_signal(info.life, budget)) {
            self.rooms.metrics.limited(Limit::RoomSignals);
            return Ok(());
        }
        let push = Push::Signal(SignalPush {
            room: self.name.clone(),
            from: identity.user().clone(),
            data: signal.data,
        });
        self.rooms.hub.tell(info.life, SharedPush::new(push));
        Ok(())
    }
}
