//! The items of a room's log, and the drafts that become them.

use roomkeeper_protocol::{Data, Item, NewMessage};
use roomkeeper_types::{
    Attachment, Attributes, DirectAnswer, Epoch, ItemKind, ItemRole, Mentions, MessageId, Offset, StreamStep,
    Timestamp, UserId, Via,
};

/// An item of a room's log, of any kind.
///
/// A message keeps its first content; its edits follow in the log. A [`Timeline`](crate::Timeline) folds them.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogItem {
    /// Its position in the room.
    pub offset: Offset,
    /// Epoch of the entry that stored it.
    pub epoch: Epoch,
    /// Its id.
    pub id: MessageId,
    /// Its sender, or the user who made the change.
    pub from: UserId,
    /// When the owner ordered it.
    pub time: Timestamp,
    /// When its sender says it was written.
    pub sent: Option<Timestamp>,
    /// How it came to the room.
    pub via: Via,
    /// The content of a message or edit. [`Data::Withheld`] after a redaction, and for all other kinds.
    pub data: Data,
    /// Its kind, and what it refers to. Skip kinds that you do not know.
    pub attributes: Attributes,
}

impl LogItem {
    /// How people see it.
    #[must_use]
    pub fn role(&self) -> ItemRole {
        self.attributes.role(self.via, self.data != Data::Withheld)
    }

    /// The message's files, for [`Client::download`](crate::Client::download). Edits keep them, and a redaction removes them.
    #[must_use]
    pub fn files(&self) -> &[Attachment] {
        self.attributes.files()
    }

    /// Whether it is unread for this user, if it follows the user's read position.
    pub(crate) fn is_unread_for(&self, user: Option<&UserId>) -> bool {
        self.attributes.is_unread(self.via, self.data != Data::Withheld) && Some(&self.from) != user
    }

    /// Whether it is another sender's message that mentions this user, by name or as one of everyone.
    #[must_use]
    pub fn mentions(&self, user: &UserId) -> bool {
        self.attributes.mentions.as_ref().is_some_and(|mentions| mentions.names(user))
            && self.attributes.can_notify(self.via, self.data != Data::Withheld)
            && !self.is_sent_by(user)
    }

    /// What it marks as read for this user.
    pub(crate) fn answer_of(&self, user: &UserId) -> Option<DirectAnswer> {
        let is_own = self.from == *user && self.attributes.is_authored(self.via, self.data != Data::Withheld);
        DirectAnswer::of(self.offset, self.id, self.time, self.sent).filter(|_| is_own)
    }

    pub(crate) fn is_sent_by(&self, user: &UserId) -> bool {
        self.via == Via::Client && self.from == *user
    }

    /// Removes what a redaction or an erasure removes on the server.
    pub(crate) fn redact(&mut self) {
        self.data = Data::Withheld;
        self.attributes.is_redacted = true;
        self.attributes.mentions = None;
        self.attributes.files = None;
    }
}

impl From<Item> for LogItem {
    fn from(Item { offset, epoch, id, from, time, sent, via, data, attributes }: Item) -> Self {
        let attributes = attributes.map(|boxed| *boxed).unwrap_or_default();
        Self { offset, epoch, id, from, time, sent, via, data, attributes }
    }
}

impl From<LogItem> for Item {
    fn from(LogItem { offset, epoch, id, from, time, sent, via, data, attributes }: LogItem) -> Self {
        Self { offset, epoch, id, from, time, sent, via, data, attributes: attributes.boxed() }
    }
}

/// Converts each element, between the wire's type and the client's.
pub(crate) fn all<A: Into<B>, B>(values: Vec<A>) -> Vec<B> {
    values.into_iter().map(Into::into).collect()
}

/// A range of a room's log.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogPage {
    /// In offset order, without gaps.
    pub items: Vec<LogItem>,
    /// Offset to read on from.
    pub next: Offset,
}

/// A message, edit or redaction for [`Room::publish`](crate::Room::publish) or [`Outbox::submit`](crate::Outbox::submit).
///
/// ```
/// # use roomkeeper_client::{Draft, protocol::Data, types::MessageId};
/// # let question = MessageId::generate();
/// let reaction = Draft::message(Data::json_string("👍")).referring_to(question).quiet();
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct Draft {
    /// A new draft has a fresh id. A room stores an id once, so it is safe to publish a clone after an unknown outcome. An outbox
    /// replaces the id: see [`Receipt::ids`](crate::Receipt::ids).
    pub id: MessageId,
    /// Its content; [`Data::Withheld`] for a redaction.
    pub data: Data,
    /// When it was written, by the sender's clock. An outbox sets it.
    pub sent: Option<Timestamp>,
    pub(crate) attributes: Attributes,
}

/// Short for [`Draft::message`].
pub fn message(data: Data) -> Draft {
    Draft::message(data)
}

impl Draft {
    fn new(data: Data, attributes: Attributes) -> Self {
        Self { id: MessageId::generate(), data, sent: None, attributes }
    }

    /// A message.
    pub fn message(data: Data) -> Self {
        Self::new(data, Attributes::default())
    }

    /// Opens a stream: one message that grows by [parts](Draft::part) until its [end](Draft::end).
    ///
    /// ```no_run
    /// # use roomkeeper_client::{Draft, Error, Outbox, protocol::Data, types::RoomName};
    /// # fn example(outbox: Outbox, room: &RoomName) -> Result<(), Error> {
    /// let answer = outbox.submit(room, vec![Draft::stream(Data::json_string("Hel"))])?.ids()[0];
    /// outbox.submit(room, vec![Draft::part(answer, Data::json_string("lo"))])?;
    /// outbox.submit(room, vec![Draft::end(answer, Data::json_string("!"))])?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn stream(data: Data) -> Self {
        Self::step(StreamStep::Open, None, data)
    }

    /// Appends JSON to a stream that this user has opened. The server refuses it with `not_found` for any other id, with `gone` after
    /// an end, a redaction or 15 minutes of silence, and with `too_large` after 4,096 parts or 1 MiB.
    ///
    /// An outbox numbers the parts of the streams that it opens. Without one, see [`Draft::at_part_index`].
    pub fn part(stream: MessageId, data: Data) -> Self {
        Self::step(StreamStep::Part, Some(stream), data)
    }

    /// The last part of a stream. An outbox withholds it after a refused part. Without one, check the parts' results first.
    pub fn end(stream: MessageId, data: Data) -> Self {
        Self::step(StreamStep::End, Some(stream), data)
    }

    /// Says how many parts precede this part or end. The server refuses it with `gone` if the stream has fewer, for example after a
    /// restore. A part without an index is refused after any restore that may have lost parts.
    pub fn at_part_index(mut self, index: u32) -> Self {
        self.attributes = self.attributes.at_part_index(Some(index));
        self
    }

    fn step(step: StreamStep, stream: Option<MessageId>, data: Data) -> Self {
        Self::new(data, Attributes::of_message(stream, false).in_stream(Some(step)))
    }

    /// New content for the message `target`.
    pub fn edit(target: MessageId, data: Data) -> Self {
        Self::new(data, Attributes::of_target(ItemKind::Edit, target))
    }

    /// Removes the content of the message `target`, and of its edits.
    pub fn redaction(target: MessageId) -> Self {
        Self::new(Data::Withheld, Attributes::of_target(ItemKind::Redaction, target))
    }

    /// Replaces the id. A program that may publish again after a crash must use the same id as before.
    pub fn with_id(self, id: MessageId) -> Self {
        Self { id, ..self }
    }

    /// Sets `ref`, for example to the message that this one replies to. For an edit, redaction or part, it replaces the target.
    pub fn referring_to(mut self, id: MessageId) -> Self {
        self.attributes.reference = Some(id);
        self
    }

    /// The message does not count as unread. Edits and redactions never do.
    pub fn quiet(mut self) -> Self {
        self.attributes.is_quiet = self.attributes.kind == ItemKind::Message;
        self
    }

    /// Mentions these users too, at most 50 in all. The server refuses mentions in edits, redactions, parts and quiet messages.
    ///
    /// ```no_run
    /// # use roomkeeper_client::{Draft, Outbox, protocol::Data};
    /// # async fn example(outbox: Outbox) -> Result<(), Box<dyn std::error::Error>> {
    /// let draft = Draft::message(Data::json_string("@bob is it still there?")).mentioning(["bob".parse()?]);
    /// if let Err(error) = outbox.submit(&"offer:17".parse()?, vec![draft])?.await {
    ///     println!("not sent: {}", error.reason().unwrap_or(&error.to_string()));
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn mentioning(self, users: impl IntoIterator<Item = UserId>) -> Self {
        self.with_mentions(|mentions| mentions.users.extend(users))
    }

    /// Mentions everyone. In a room with more than 100 grants, that requires `manage`.
    pub fn mentioning_all(self) -> Self {
        self.with_mentions(|mentions| mentions.all = true)
    }

    fn with_mentions(mut self, change: impl FnOnce(&mut Mentions)) -> Self {
        let mut mentions = self.attributes.mentions.take().unwrap_or_default();
        change(&mut mentions);
        self.attributes = self.attributes.mentioning(Some(mentions));
        self
    }

    /// Makes it a reply to `root` that stays in the thread: it is neither unread in the room, nor the room's last message. Once it is
    /// stored, the client marks the thread as read up to it.
    pub fn in_thread(mut self, root: MessageId) -> Self {
        self.attributes.in_thread = true;
        self.referring_to(root)
    }

    /// Attaches these [uploads](crate::Client::upload) too, at most 10 in all. The server refuses files in edits, redactions, parts
    /// and reactions, and an outbox refuses all. [`Room::publish_with_files`](crate::Room::publish_with_files) does both steps.
    pub fn with_files(mut self, files: impl IntoIterator<Item = Attachment>) -> Self {
        let mut all = self.attributes.files.take().unwrap_or_default();
        all.extend(files);
        self.attributes = self.attributes.with_files(all);
        self
    }

    pub(crate) fn into_message(self) -> NewMessage {
        NewMessage { id: self.id, data: self.data, sent: self.sent, attributes: self.attributes.boxed() }
    }

    pub(crate) fn of(message: &NewMessage) -> Self {
        let attributes = message.attributes.as_deref().cloned().unwrap_or_default();
        Self { id: message.id, data: message.data.clone(), sent: message.sent, attributes }
    }
}
