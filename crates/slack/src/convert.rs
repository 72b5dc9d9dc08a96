//! Converts the messages of one conversation, in the order of their times.
//!
//! Slack has one file for each day, and the time of an edit is inside its message. So records wait in a queue until no later file can
//! have an earlier one.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{Seek, Write};

use roomkeeper_types::{Attachment, FILES_MAX, FileId, ItemKind, MENTIONS_MAX, MessageId, Timestamp, UserId};
use serde_json::value::RawValue;

use crate::archive::Error;
use crate::conversation::Conversation;
use crate::files::{Fetched, FileSource};
use crate::message::{Author, Message, Role, Ts};
use crate::report::{Omission, Report};
use crate::room_file::{Attributes, Data, Item, RoomFile};
use crate::workspace::Workspace;
use crate::{emoji, text};

/// A queue with more bytes writes its oldest records early.
const QUEUE_BYTES_MAX: usize = 8 << 20;
/// Slack itself cuts a text after 40,000 characters.
const TEXT_BYTES_MAX: usize = 256 << 10;
/// Most messages of a conversation, each of which takes about 16 bytes of memory.
const MESSAGES_MAX: usize = 10_000_000;

/// A record that waits for its turn.
enum Pending {
    Message(Box<Message>),
    Edit { target: Ts, from: UserId, text: String },
    Deletion { target: Ts, from: UserId },
}

/// The files of one message.
#[derive(Default)]
struct Files {
    attached: Vec<(Attachment, fs::File)>,
    /// One for each file without bytes.
    lines: Vec<String>,
}

pub(crate) struct Converter<'a, W: Write> {
    workspace: &'a Workspace,
    conversation: &'a Conversation,
    files: Option<&'a dyn FileSource>,
    out: RoomFile<W>,
    /// By time and then by arrival, each with its size.
    queue: BTreeMap<(Ts, u64), (Pending, usize)>,
    queued_bytes: usize,
    arrivals: u64,
    messages: BTreeSet<Ts>,
    deleted: BTreeSet<Ts>,
    newest: Option<Ts>,
    report: Report,
}

impl<'a, W: Write + Seek> Converter<'a, W> {
    pub(crate) fn new(
        workspace: &'a Workspace,
        conversation: &'a Conversation,
        files: Option<&'a dyn FileSource>,
        out: W,
    ) -> Result<Self, Error> {
        Ok(Self {
            workspace,
            conversation,
            files,
            out: RoomFile::new(out)?,
            queue: BTreeMap::new(),
            queued_bytes: 0,
            arrivals: 0,
            messages: BTreeSet::new(),
            deleted: BTreeSet::new(),
            newest: conversation.created,
            report: Report::default(),
        })
    }

    pub(crate) fn run(mut self) -> Result<Report, Error> {
        let (workspace, conversation) = (self.workspace, self.conversation);
        conversation.report_omissions(&mut self.report);
        if let Some(meta) = conversation.meta() {
            self.out.description(&meta)?;
        }
        // An append needs them before the messages.
        for (user, actions) in conversation.grants() {
            self.out.grant(user, actions)?;
        }
        for (date, entry) in &conversation.days {
            self.write_before(Ts::of_second(date.earliest_second()))?;
            let path = format!("{}{date}.json", conversation.folder);
            match workspace.archive.read_array((&path, *entry), |element| self.take(&path, element)) {
                Err(error @ Error::Malformed { .. }) => {
                    self.report.add_problem(format!("the rest is left out: {error}"))
                }
                read => read?,
            }
        }
        self.write_before(Ts(u64::MAX))?;
        // Slack exports no read positions, and years of unread messages help nobody.
        for user in conversation.readers().collect::<BTreeSet<_>>() {
            self.out.read_mark(user)?;
        }
        let time = |ts: Option<Ts>| ts.map_or(Timestamp(0), Ts::time);
        self.out.finish(&workspace.users.bot("import"), time(conversation.created), time(self.newest))?;
        Ok(self.report)
    }

    /// Queues one element of a day's file, or reports why not.
    fn take(&mut self, path: &str, element: &RawValue) -> Result<(), Error> {
        let message = match serde_json::from_str::<Box<Message>>(element.get()) {
            Ok(message) => message,
            Err(error) => return self.skip(format!("{path}: a message is unreadable: {error}")),
        };
        let Some(ts) = message.ts else { return self.skip(format!("{path}: a message has no valid ts")) };
        self.newest = self.newest.max(Some(ts));
        match message.role() {
            Role::Notice => self.report.omit(Omission::Notice, 1),
            Role::EditHistory => self.report.omit(Omission::EditHistory, 1),
            Role::Deletion(None) => return self.skip(format!("{path}: the deletion {ts} names no message")),
            Role::Deletion(Some(target)) => {
                if self.deleted.insert(target) {
                    self.enqueue(
                        ts.max(target),
                        Pending::Deletion { target, from: self.author(&message) },
                        0,
                    );
                }
            }
            Role::Message if !self.messages.insert(ts) => {
                return self.skip(format!("{path}: the message {ts} is repeated"));
            }
            Role::Message => self.enqueue(ts, Pending::Message(message), element.get().len()),
        }
        if self.messages.len() + self.deleted.len() > MESSAGES_MAX {
            return Err(Error::TooLarge(format!(
                "the conversation has more than {MESSAGES_MAX} messages: export fewer days at a time"
            )));
        }
        self.write_before(Ts(0))
    }

    fn skip(&mut self, problem: String) -> Result<(), Error> {
        self.report.omit(Omission::OddMessage, 1);
        self.report.add_problem(problem);
        Ok(())
    }

    fn enqueue(&mut self, ts: Ts, pending: Pending, content_bytes: usize) {
        let bytes = size_of::<Message>() + content_bytes;
        self.arrivals += 1;
        self.queued_bytes += bytes;
        self.queue.insert((ts, self.arrivals), (pending, bytes));
    }

    /// Writes the records before a time, and as many more as the queue's bound needs.
    fn write_before(&mut self, end: Ts) -> Result<(), Error> {
        while let Some(oldest) = self.queue.first_entry()
            && (oldest.key().0 < end || self.queued_bytes > QUEUE_BYTES_MAX)
        {
            let ((ts, _), (pending, bytes)) = oldest.remove_entry();
            self.queued_bytes -= bytes;
            match pending {
                Pending::Message(message) => self.write_message(ts, &message)?,
                // An edit would give a deleted message its content back.
                Pending::Edit { target, .. } if self.deleted.contains(&target) => {}
                Pending::Edit { target, from, text } => {
                    let id = self.id(ts, &["edit", &target.to_string()]);
                    self.write_change(
                        (id, ts),
                        (ItemKind::Edit, target),
                        &from,
                        Some(Data::Say { text: &text }),
                    )?;
                }
                Pending::Deletion { target, from } => {
                    self.write_change(
                        (self.id(target, &["deletion"]), ts),
                        (ItemKind::Redaction, target),
                        &from,
                        None,
                    )?;
                }
            }
        }
        Ok(())
    }

    fn write_change(
        &mut self,
        (id, ts): (MessageId, Ts),
        (kind, target): (ItemKind, Ts),
        from: &UserId,
        data: Option<Data<'_>>,
    ) -> Result<(), Error> {
        let attributes = &Attributes {
            kind: Some(kind.name()),
            reference: Some(self.id(target, &[])),
            ..Attributes::default()
        };
        Ok(self.out.item(Item { id, from, time: ts.time(), data, attributes })?)
    }

    fn write_message(&mut self, ts: Ts, message: &Message) -> Result<(), Error> {
        if self.deleted.contains(&ts) {
            return Ok(());
        }
        let markup = message.markup();
        if markup.len() + message.files().map(|file| file.mention().len()).sum::<usize>() > TEXT_BYTES_MAX {
            return self.skip(format!("the message {ts} has more than {} KiB of text", TEXT_BYTES_MAX >> 10));
        }
        self.report.omit(Omission::Preview, message.previews());
        if markup.is_empty() && message.files().next().is_none() {
            return self.skip(format!("the message {ts} has neither text nor files"));
        }
        let (text, mut mentions) = text::translate(&markup, self.workspace.names());
        let mut seen = BTreeSet::new();
        mentions.users.retain(|user| seen.insert(user.clone()));
        self.report.omit(Omission::Mention, mentions.users.len().saturating_sub(MENTIONS_MAX) as u64);
        mentions.users.truncate(MENTIONS_MAX);

        let (id, from) = (self.id(ts, &[]), self.author(message));
        let Files { attached, lines } = self.fetch_files(ts, message)?;
        let text =
            [text].into_iter().chain(lines).filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n");
        let root = message.thread_ts.filter(|root| *root < ts);
        let attributes = &Attributes {
            reference: root.map(|root| self.id(root, &[])),
            // A reply that was also sent to the channel stands in the room.
            thread: root.is_some() && message.subtype.as_deref() != Some("thread_broadcast"),
            mentions,
            files: attached.iter().map(|(attachment, _)| attachment.clone()).collect(),
            ..Attributes::default()
        };
        self.out.item(Item {
            id,
            from: &from,
            time: ts.time(),
            data: Some(Data::Say { text: &text }),
            attributes,
        })?;
        self.report.messages += 1;
        for (attachment, bytes) in attached {
            self.out.file(&attachment, bytes)?;
        }
        self.write_reactions(ts, message)?;
        // The edit repeats the text. It marks the message as edited, and changes the copy that an earlier import has stored.
        if let Some(edited) = message.edited() {
            let bytes = text.len();
            self.enqueue(edited.max(ts), Pending::Edit { target: ts, from, text }, bytes);
        }
        Ok(())
    }

    /// Slack exports no time of a reaction, so each gets its message's.
    fn write_reactions(&mut self, ts: Ts, message: &Message) -> Result<(), Error> {
        let attributes =
            &Attributes { reference: Some(self.id(ts, &[])), unread: Some(false), ..Attributes::default() };
        let mut written = BTreeSet::new();
        for reaction in message.reactions.iter().flatten() {
            let listed = reaction.users.len() as u64;
            let Some(emoji) = emoji::find(&reaction.name) else {
                self.report.omit(Omission::Reaction, reaction.count.max(listed));
                continue;
            };
            self.report.omit(Omission::Reaction, reaction.count.saturating_sub(listed));
            for user in reaction.users.iter().filter(|user| written.insert((emoji, *user))) {
                let (id, from) = (self.id(ts, &["reaction", emoji, user]), self.workspace.users.get(user));
                let data = Some(Data::React { emoji, is_on: true });
                self.out.item(Item { id, from: &from.name, time: ts.time(), data, attributes })?;
                self.report.reactions += 1;
            }
        }
        Ok(())
    }

    fn fetch_files(&mut self, ts: Ts, message: &Message) -> Result<Files, Error> {
        let mut files = Files::default();
        for (index, file) in message.files().enumerate() {
            let source = self.files.zip(file.url()).filter(|_| index < FILES_MAX);
            let media_type = file.mimetype.as_deref().unwrap_or_default();
            match source.map(|(source, url)| source.fetch(self.id(ts, &[]), url, media_type)).transpose()? {
                Some(Fetched::Bytes(bytes)) => {
                    let id = FileId(self.id(ts, &["file", &index.to_string()]).0);
                    files.attached.push((file.attachment(id, bytes.metadata()?.len()), bytes));
                    self.report.files += 1;
                }
                Some(Fetched::Unneeded) => self.report.files += 1,
                lacking => {
                    if let Some(Fetched::Unavailable(reason)) = lacking {
                        self.report.add_problem(format!("a file of the message {ts} is left out: {reason}"));
                    }
                    self.report.omit(Omission::File, 1);
                    files.lines.push(file.mention());
                }
            }
        }
        Ok(files)
    }

    fn author(&self, message: &Message) -> UserId {
        match message.author() {
            Author::User(id) => self.workspace.users.get(id).name.clone(),
            Author::Bot(name) => self.workspace.users.bot(name),
        }
    }

    /// A UUIDv7 of this time, for a message or, with `parts`, for something that belongs to it. Rooms that were imported depend on every
    /// detail: with other ids, a later export would add their messages again.
    fn id(&self, ts: Ts, parts: &[&str]) -> MessageId {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&ts.0.to_be_bytes());
        for part in [self.conversation.id.as_str()].iter().chain(parts) {
            hasher.update(part.as_bytes()).update(&[0]);
        }
        let mut id = [0; 16];
        id.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
        id[..6].copy_from_slice(&ts.time().millis().to_be_bytes()[2..]);
        id[6] = 0x70 | (id[6] & 0x0f);
        id[8] = 0x80 | (id[8] & 0x3f);
        MessageId(id)
    }
}
