//! Appends a file to a live room, in this order: the removals of members, the new items, the new members, the cursors.
//!
//! So a member who has left sees none of the new items. Every step can be repeated, and so can the whole import.

use std::collections::HashMap;

use bytes::Bytes;
use futures::Stream;
use roomkeeper_export::removals::{Filter, Question};
use roomkeeper_export::{Part, Reader};
use roomkeeper_protocol::{self as protocol, Cause, Error, ErrorCode};
use roomkeeper_room::GRANTS_MAX;
use roomkeeper_room::transfer::{FileRecord, Header, Record};
use roomkeeper_types::{Access, Attachment, GrantStart, ItemKind, Life, MessageId, Offset, Timestamp};

use super::files::FileCopier;
use super::left_out::{LeftOut, kind_of};
use super::members::{Listed, Members};
use super::read_marks::ReadMarks;
use super::removals::{GrantSource, Numbered, erasures, has_content, refusal};
use super::{Batch, Import, Imported, Target, next_part};

/// How much of a file is read before anything changes, in order to find its grants.
const READ_AHEAD_BYTES: usize = 16 << 20;
/// Most items of a file, each of which takes 8 bytes of memory.
const ITEMS_MAX: usize = 16_000_000;
/// Most cursors of a file.
const CURSORS_MAX: usize = GRANTS_MAX as usize;
/// Most edits, redactions, grants and cursors of one step. Each may read or rewrite many rows.
const STEP_CHANGES: usize = 100;

/// One import into a live room.
pub(super) struct Append<'a> {
    import: &'a Import,
    room: Life,
    target: Target,
    files: FileCopier<'a>,
    /// Removes the content and the names of erased users.
    filter: Filter,
    /// Whether the file decides the members and the description.
    is_decisive: bool,
    /// The file's offset of its first item.
    first: Offset,
    /// The file was written at this time or later.
    written: Timestamp,
    listed: Listed,
    cursors: Vec<Numbered>,
    /// A new message with files, which waits until those are stored.
    waiting: Option<Numbered>,
    /// For each of the file's items so far, the highest offset in the room of it and the items before it; 0 if the room has none.
    reached: Vec<Offset>,
    added: u64,
    known: u64,
    changed_grants: u64,
    left_out: LeftOut,
}

impl<'a> Append<'a> {
    pub(super) fn new(
        import: &'a Import,
        room: Life,
        reader: &Reader,
        header: Header,
    ) -> Result<Self, Error> {
        if header.options.access == Access::Granted && room.access != Access::Granted {
            let why = format!(
                "the file is of a private room, but {} is open to every token that names it",
                import.room
            );
            return Err(Error::new(ErrorCode::Conflict, why));
        }
        Ok(Self {
            import,
            target: Target::live(room.life),
            files: FileCopier::new(&import.rooms, room.life.shard),
            is_decisive: import.grants.map_or(reader.is_generated(), |grants| grants == GrantSource::Saved),
            first: header.first,
            written: reader.as_of().map_or(header.created, |as_of| as_of.time),
            filter: Filter::new(&import.room, header, reader.as_of(), erasures(&import.rooms)?)
                .map_err(refusal)?,
            room,
            listed: Listed::new(),
            cursors: Vec::new(),
            waiting: None,
            reached: Vec::new(),
            added: 0,
            known: 0,
            changed_grants: 0,
            left_out: LeftOut::default(),
        })
    }

    pub(super) async fn run(
        mut self,
        reader: &mut Reader,
        input: &mut (impl Stream<Item = Result<Bytes, Error>> + Unpin),
    ) -> Result<Imported, Error> {
        let appended = self.append_all(reader, input).await;
        match &appended {
            Ok(()) => self.import.record(200, self.added),
            Err(error) if error.code.is_unknown() => self.import.record(503, self.added),
            Err(_) if self.target.has_steps => self.import.record(400, self.added),
            Err(_) => {}
        }
        appended.map(|()| Imported {
            room: self.import.room.clone(),
            life: self.room.life,
            messages: self.added,
            known: self.known,
            changed_grants: self.changed_grants,
            changed_options: protocol::RoomOptions::default(),
            left_out: self.left_out,
            kept_removals: true,
            unsorted_line: reader.unsorted_line(),
        })
    }

    async fn append_all(
        &mut self,
        reader: &mut Reader,
        input: &mut (impl Stream<Item = Result<Bytes, Error>> + Unpin),
    ) -> Result<(), Error> {
        let (ahead, mut has_ended) = self.read_ahead(reader, input).await?;
        let mut members = Members::read(self.import, &self.room, &self.listed).await?;
        if !self.listed.is_empty() {
            let removals = members.narrow(&self.listed);
            self.changed_grants += removals.len() as u64;
            self.send(removals).await?;
        }

        let mut ahead = ahead.into_iter();
        let mut batch = Batch::default();
        loop {
            let record = match ahead.next() {
                Some(record) => record,
                None if has_ended => break,
                None => match next_part(reader, input).await? {
                    Part::Record(record) => (reader.line(), record),
                    Part::End { .. } | Part::Header(_) => {
                        has_ended = true;
                        continue;
                    }
                },
            };
            if let Some(full) = batch.push(record) {
                self.append_batch(full, false).await?;
            }
        }
        self.append_batch(batch.records, true).await?;
        self.admit(&members).await?;
        self.move_cursors(reader.is_generated()).await
    }

    fn decides_members(&self) -> bool {
        self.is_decisive && self.room.access == Access::Granted
    }

    /// Collects the file's grants. Returns the other records so far, and whether the file has ended.
    async fn read_ahead(
        &mut self,
        reader: &mut Reader,
        input: &mut (impl Stream<Item = Result<Bytes, Error>> + Unpin),
    ) -> Result<(Vec<Numbered>, bool), Error> {
        let (mut records, mut bytes) = (Vec::new(), 0);
        while bytes <= READ_AHEAD_BYTES {
            let Part::Record(record) = next_part(reader, input).await? else { return Ok((records, true)) };
            let line = reader.line();
            match record {
                Record::Grant { user, actions, since } if self.decides_members() => {
                    if self.listed.insert(user, (line, actions, since)).is_some() {
                        return Err(invalid(line, "the user has a grant already"));
                    }
                    if self.listed.len() > GRANTS_MAX as usize {
                        return Err(invalid(line, "the room has too many grants"));
                    }
                }
                record => {
                    bytes += record.size();
                    records.push((line, record));
                }
            }
        }
        if self.decides_members() && self.listed.is_empty() {
            return Err(late_grants(reader.line()));
        }
        Ok((records, false))
    }

    /// Stores what the room lacks of these records.
    async fn append_batch(&mut self, records: Vec<Numbered>, is_last: bool) -> Result<(), Error> {
        let ids = ids_of(&records);
        if self.reached.len() + ids.len() > ITEMS_MAX {
            let why = format!("a file that is appended has at most {ITEMS_MAX} messages: split it");
            return Err(Error::new(ErrorCode::TooLarge, why));
        }
        let offsets = self.offsets_of(ids.clone()).await?;
        let mut known = offsets.iter().map(Option::is_some).collect::<Vec<_>>().into_iter();
        let mut ready = Vec::new();
        for (line, record) in records {
            let is_known = matches!(record, Record::Message(_)) && known.next() == Some(true);
            self.sort((line, record), is_known, &mut ready)?;
        }
        ready.extend(self.waiting.take_if(|_| is_last));
        let sent = ids_of(&ready);
        self.send(ready).await?;

        let stored = self.offsets_of(sent.clone()).await?;
        let added = stored.iter().flatten().count();
        self.added += added as u64;
        self.left_out.add("message", (sent.len() - added) as u64);
        let stored: HashMap<_, _> = sent.iter().zip(stored).collect();
        // A message that has waited for its files is the last item of an earlier batch.
        if let Some((last, offset)) =
            sent.first().filter(|id| !ids.contains(id)).and_then(|id| self.reached.last_mut().zip(stored[id]))
        {
            *last = offset.max(*last);
        }
        for (id, offset) in ids.iter().zip(offsets) {
            let offset = offset.or(stored.get(id).copied().flatten());
            self.reached.push(offset.max(self.reached.last().copied()).unwrap_or(Offset(0)));
        }
        Ok(())
    }

    /// Adds a record to those that are `ready`, keeps it for later, or drops it.
    fn sort(
        &mut self,
        (line, record): Numbered,
        is_known: bool,
        ready: &mut Vec<Numbered>,
    ) -> Result<(), Error> {
        if let Record::File(FileRecord { id, .. }) | Record::Piece(id, _) = &record {
            let Some((_, Record::Message(message))) = &self.waiting else { return Ok(()) };
            if !message.payload.files().iter().flat_map(Attachment::ids).any(|described| described == *id) {
                return Err(invalid(line, "a file must follow the message that describes it"));
            }
            ready.push((line, record));
            return Ok(());
        }
        ready.extend(self.waiting.take());
        if let Record::Message(item) = &record {
            self.written = self.written.max(item.time);
        }
        let (kind, had_content) = (kind_of(&record), has_content(&record));
        match self.filter.pass(record).map_err(refusal)? {
            _ if is_known => self.known += 1,
            Some(Record::Message(item)) if item.has_content() == had_content => {
                match item.payload.has_files() {
                    true => self.waiting = Some((line, Record::Message(item))),
                    false => ready.push((line, Record::Message(item))),
                }
            }
            Some(record @ Record::Description { .. }) if self.is_decisive => ready.push((line, record)),
            Some(Record::Grant { .. }) if self.decides_members() => return Err(late_grants(line)),
            Some(record @ Record::Cursor { user: Some(_), .. }) if self.cursors.len() < CURSORS_MAX => {
                self.cursors.push((line, record));
            }
            Some(_) | None => self.left_out.add_kind(kind),
        }
        // Checks the filter's bound.
        self.filter.add_redactions(Vec::new()).map_err(refusal)
    }

    /// Gives the file's members the actions that they lack.
    async fn admit(&mut self, members: &Members) -> Result<(), Error> {
        let mut records = Vec::new();
        for (user, (line, listed, since)) in std::mem::take(&mut self.listed) {
            let actions = match self.import.grants {
                Some(GrantSource::Saved) => listed,
                Some(GrantSource::Current) | None => members.unrevoked(&user, listed, self.written),
            };
            let is_held = actions == members.actions_of(&user);
            let since = self.start_in_room(since);
            let grant = self.filter.pass(Record::Grant { user, actions, since }).map_err(refusal)?;
            self.left_out.add("grant", u64::from(actions != listed || (grant.is_none() && !is_held)));
            records.extend(grant.filter(|_| !is_held).map(|grant| (line, grant)));
        }
        self.changed_grants += records.len() as u64;
        self.send(records).await
    }

    async fn move_cursors(&mut self, is_generated: bool) -> Result<(), Error> {
        let mut cursors = std::mem::take(&mut self.cursors);
        if is_generated && self.room.access == Access::Granted {
            let mut read_marks = ReadMarks::default();
            read_marks.note(&cursors);
            cursors.extend(read_marks.into_starts());
        }
        for (line, cursor) in &mut cursors {
            if let Record::Cursor { offset, .. } = cursor {
                *offset = self
                    .offset_in_room(*offset)
                    .ok_or_else(|| invalid(*line, "the cursor is beyond the file's last message"))?;
            }
        }
        self.send(cursors).await
    }

    /// The room's offset up to which it has the file's items up to this offset. `None`: the file ends before it.
    fn offset_in_room(&self, offset: Offset) -> Option<Offset> {
        match offset.get().checked_sub(self.first.get()) {
            Some(index) => self.reached.get(usize::try_from(index).ok()?).copied(),
            None => Some(Offset(0)),
        }
    }

    /// A start within the file shows nothing that precedes the file's items in the room. Applying lowers it to the room's end.
    fn start_in_room(&self, since: GrantStart) -> GrantStart {
        let GrantStart::At { offset, .. } = since else { return since };
        let hidden =
            self.offset_in_room(Offset(offset.get().saturating_sub(1))).map_or(Offset::MAX, Offset::next);
        let first_stored = self.reached.get(self.reached.partition_point(|reached| *reached == Offset(0)));
        GrantStart::new(hidden.max(first_stored.copied().unwrap_or(Offset::MAX)), None)
    }

    async fn offsets_of(&self, ids: Vec<MessageId>) -> Result<Vec<Option<Offset>>, Error> {
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        Ok(self.import.ask_life(&self.room, Question::Offsets(ids)).await?.offsets)
    }

    /// Applies records, in steps with a bounded number of changes.
    async fn send(&mut self, mut records: Vec<Numbered>) -> Result<(), Error> {
        records.reverse();
        while !records.is_empty() {
            let (mut step, mut changes) = (Vec::new(), 0);
            while changes < STEP_CHANGES
                && let Some((line, record)) = records.pop()
            {
                changes += usize::from(is_change(&record));
                step.push((line, record));
            }
            self.check_may_continue()?;
            self.import.copy(&mut self.target, &mut self.files, step).await?;
        }
        Ok(())
    }

    /// An erasure that begins after this check waits for commands in flight, and so finds what the next step stores.
    fn check_may_continue(&self) -> Result<(), Error> {
        let Import { rooms, room, identity, .. } = self.import;
        if rooms.access().is_revoked(identity) {
            return Err(Error::caused_by(Cause::TokenRevoked, "the token was revoked during the import"));
        }
        if erasures(rooms)?.iter().any(|erased| self.filter.has_missed(room, erased)) {
            let why = "the import has stopped, because one of the file's users is being erased: run it again";
            return Err(Error::new(ErrorCode::Conflict, why));
        }
        Ok(())
    }
}

fn ids_of(records: &[Numbered]) -> Vec<MessageId> {
    let id_of = |(_, record): &Numbered| match record {
        Record::Message(item) => Some(item.id),
        _ => None,
    };
    records.iter().filter_map(id_of).collect()
}

fn is_change(record: &Record) -> bool {
    match record {
        Record::Message(item) => item.attributes().kind != ItemKind::Message,
        Record::File(_) | Record::Piece(..) => false,
        _ => true,
    }
}

fn invalid(line: usize, reason: &str) -> Error {
    Error::bad_request(format!("line {line}: {reason}"))
}

fn late_grants(line: usize) -> Error {
    let reason = format!(
        "in a file above {} MiB, the grant lines must precede the messages, so that a member who has left sees none of them: move \
         those lines, or keep the room's members with --grants current",
        READ_AHEAD_BYTES >> 20
    );
    invalid(line, &reason)
}
