//! Checks the records of an import, and writes their rows.

use bytes::Bytes;
use roomkeeper_types::{
    Actions, ConsumerId, Epoch, GrantStart, ItemKind, MessageId, NotifySetting, Offset, Origin, RowWrite,
    Timestamp, UserId, Via,
};

use super::staging::Staging;
use crate::Rows;
use crate::apply::access::grants::GRANTS_MAX;
use crate::apply::conversation::description::check_description;
use crate::apply::messages::edits::{change_of, kind_of};
use crate::apply::run::overlay::{Run, Stamp};
use crate::apply::{Refusal, Stop};
use crate::entry::command::{CursorId, Rules};
use crate::entry::due::HoldId;
use crate::entry::wire::Reason;
use crate::hash::Digest;
use crate::item::Item;
use crate::message_log::{Accepted, IdState, KnownId};
use crate::row::{HoldRow, TellRow, encode_app_row};
use crate::tables::keys;
use crate::transfer::{CONVERSATIONS_NEED_FORMAT_5, Header, Record, SESSION_OVER};

/// JSON numbers are exact up to here.
const NUMBER_MAX: u64 = Offset::MAX.0;

fn require(holds: bool, reason: Reason) -> Result<(), Refusal> {
    if holds { Ok(()) } else { Err(Refusal::Malformed(reason)) }
}

pub(super) fn check_times(times: impl IntoIterator<Item = Timestamp>) -> Result<(), Refusal> {
    require(times.into_iter().all(|time| time.millis() <= NUMBER_MAX), "a time is not below 2^53")
}

impl Header {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        // The other half is left for new messages.
        require(
            (1..=NUMBER_MAX / 2).contains(&self.first.get()),
            "first: expected 1 or more, and below 2^52",
        )?;
        let options = &self.options;
        let members = options.max_members.map(u64::from);
        let mut limits =
            [options.retain_ms, options.retain_messages, options.retain_bytes, members].into_iter().flatten();
        require(
            limits.all(|limit| (1..=NUMBER_MAX).contains(&limit)),
            "options: expected limits of 1 or more, and below 2^53",
        )
    }
}

impl Staging {
    /// Adds one record. After a refusal the staged room must be discarded.
    pub(crate) fn add<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        record: Record,
        stamp: Stamp,
    ) -> Result<(), Stop> {
        require(run.rules >= Rules::Format5 || !record.needs_format_5(), CONVERSATIONS_NEED_FORMAT_5)?;
        // Epochs are fencing tokens, and those of another shard may be ahead of this one's.
        let lower = |epoch: Epoch| epoch.min(stamp.epoch);
        match record {
            Record::Leaf(hash) => {
                require(self.lacks_leaves(), "only the trimmed messages of a room with proofs have a leaf")?;
                self.leaves += 1;
                Ok(self.room.log.add_trimmed_leaf(run.rows, &mut run.writes, Offset(self.leaves), hash)?)
            }
            Record::Message(item) => {
                self.add_message(run, Item { epoch: lower(item.epoch), ..item }, stamp.time)
            }
            Record::Hold(hold) => {
                // Nothing may be due before its entry's stamp. The hold counts as dropped either way.
                let expires = hold.expires.max(stamp.time);
                self.add_hold(run, HoldRow { epoch: lower(hold.epoch), expires, ..hold })
            }
            Record::Id(id, mut known) => {
                if let IdState::Stored { epoch, .. } = &mut known.state {
                    *epoch = lower(*epoch);
                }
                self.add_id(run, id, known, stamp.time)
            }
            Record::Cursor { user, consumer, offset } => {
                self.add_cursor(run, (user, consumer), offset, stamp.time)
            }
            Record::Grant { user, actions, since } => self.add_grant(run, &user, actions, since),
            Record::Lineage(ancestors) => {
                self.room.set_lineage(run, ancestors);
                Ok(())
            }
            Record::Author(user) => {
                require(
                    self.room.row.first > Offset::FIRST,
                    "only a room with trimmed messages lists their authors",
                )?;
                Ok(self.room.add_author(run, user.as_ref())?)
            }
            Record::Sender(offset, sender) => {
                require(
                    (Offset::FIRST..self.room.row.first).contains(&offset),
                    "offset: expected that of a trimmed message",
                )?;
                run.put(keys::sender(self.room.life, offset), sender.encode());
                Ok(())
            }
            Record::Row { key, value } => self.add_row(run, key, value),
            Record::Timer { id, at, event } => self.add_timer(run, id, at, event),
            // Nobody subscribes to this life yet, so the effects of these three are not needed.
            Record::Description { meta, receipts } => {
                check_description(meta.as_ref(), receipts, self.room.row.options.access)?;
                self.room.put_description(run, meta.as_ref(), Some(receipts))?;
                Ok(())
            }
            Record::Notify(user, setting) => self.add_setting(run, &user, setting),
            Record::Restriction(user, until) => self.add_restriction(run, &user, until, stamp.time),
            Record::File(file) => self.room.import_file(run, file),
            Record::Piece(id, piece) => self.room.import_piece(run, id, &piece),
        }
    }

    /// Checks that the records so far lack no leaf, and no piece of a file.
    pub(crate) fn check_complete(&self) -> Result<(), Refusal> {
        self.room.check_files_complete()?;
        require(!self.lacks_leaves(), "a room with proofs needs a leaf for each trimmed message first")
    }

    fn lacks_leaves(&self) -> bool {
        self.room.row.options.proofs && self.leaves + 1 < self.room.row.first.get()
    }

    fn check_unused<R: Rows>(&self, run: &Run<'_, R>, id: MessageId) -> Result<(), Stop> {
        Ok(require(self.room.log.id(run.rows, id)?.is_none(), "an earlier message has the same id")?)
    }

    fn add_message<R: Rows>(&mut self, run: &mut Run<'_, R>, item: Item, now: Timestamp) -> Result<(), Stop> {
        self.check_complete()?;
        require(item.offset == self.room.row.next, "its offset does not follow the one before")?;
        check_times(item.sent.into_iter().chain([item.time]))?;
        self.check_unused(run, item.id)?;
        let digest = Digest::of_stored((&item.from, item.via), &item.payload);
        let accepted = [Accepted { item, digest, event: None }].into_iter();
        let items =
            self.room.log.append(run.rows, &mut run.writes, &mut self.room.row, run.rules, accepted)?;
        self.room.index(run, &items)?;
        // In an export the target has lost its content already, but not in a file from another system.
        if let Some((ItemKind::Redaction, target)) = change_of(items[0].payload.attributes().as_deref())
            && run.rules >= Rules::Format8
            && let Some(offset) = self.room.kept_offset(run, target)?
            && self.room.item(run, offset)?.has_content()
        {
            self.room.redact(run, target)?;
        }
        Ok(self.room.remove_late_parts(run, &items, now)?)
    }

    /// The grant is indexed and announced when the room has its name.
    fn add_grant<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        user: &UserId,
        actions: Actions,
        since: GrantStart,
    ) -> Result<(), Stop> {
        let room = &mut self.room;
        require(room.is_granted(), "only a room with the access granted has grants")?;
        require(!actions.is_empty(), "actions: expected at least one")?;
        let is_in_room = (Offset::FIRST..=room.row.next).contains(&since.offset());
        require(is_in_room, "since: expected an offset of the room")?;
        let is_offset = |origin: Origin| (Offset::FIRST..=Offset::MAX).contains(&origin.offset);
        require(
            since.origin().is_none_or(is_offset),
            "origin: expected an offset of 1 or more, and below 2^53",
        )?;
        require(run.grant(room.life, user)?.is_none(), "the user has a grant already")?;
        require(room.row.tallies.grants < GRANTS_MAX, "the room has too many grants")?;
        room.add_grant(run, user, actions, since);
        Ok(())
    }

    /// The user needs no grant, because an import may add the grants last.
    fn add_setting<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        user: &UserId,
        setting: NotifySetting,
    ) -> Result<(), Stop> {
        let room = &mut self.room;
        check_times(setting.muted_until)?;
        room.check_takes_settings()?;
        require(
            room.setting_row(run, user)?.setting == NotifySetting::default(),
            "the user has a notification setting already",
        )?;
        room.admit_setting(run, user, setting)?;
        room.put_setting(run, user, setting)?;
        Ok(())
    }

    /// Drops a restriction that has ended.
    fn add_restriction<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        user: &UserId,
        until: Timestamp,
        now: Timestamp,
    ) -> Result<(), Stop> {
        let room = &mut self.room;
        check_times([until])?;
        room.check_takes_settings()?;
        require(room.restriction(run, user)?.is_none(), "the user has a restriction already")?;
        if until > now {
            room.admit_restriction(run, user)?;
            room.put_restriction(run, user, Some(until))?;
        }
        Ok(())
    }

    fn add_hold<R: Rows>(&mut self, run: &mut Run<'_, R>, hold: HoldRow) -> Result<(), Stop> {
        check_times(hold.messages.iter().filter_map(|new| new.sent).chain([hold.time, hold.expires]))?;
        require(!self.room.is_granted(), "a room with grants has no holds")?;
        require(kind_of(&hold.messages)? == ItemKind::Message, "only messages can be held")?;
        let is_streamed =
            |new: &crate::NewMessage| new.payload.attributes().is_some_and(|it| it.stream.is_some());
        require(!hold.messages.iter().any(is_streamed), "streams cannot be held")?;
        require(
            !hold.messages.iter().any(|new| new.payload.has_files()),
            "messages with files cannot be held",
        )?;
        let mut ids: Vec<_> = hold.messages.iter().map(|new| new.id).collect();
        ids.sort_unstable();
        require(ids.windows(2).all(|pair| pair[0] != pair[1]), "two of its messages have the same id")?;
        ids.into_iter().try_for_each(|id| self.check_unused(run, id))?;
        let mut share = self.room.share(run, &hold.from)?;
        // No entry has the index 0, so later holds have other ids, and follow these.
        let id = HoldId { index: 0, ordinal: self.holds };
        self.holds = self.holds.checked_add(1).ok_or(Refusal::Malformed("the room has too many holds"))?;
        (share.holds, share.held_bytes) = (share.holds + 1, share.held_bytes + hold.bytes());
        let digest = |new: &crate::NewMessage| Digest::of((&hold.from, Via::Client), &new.payload);
        let digests: Vec<_> = hold.messages.iter().map(digest).collect();
        self.room.put_hold(run, id, (hold, share), &digests);
        Ok(())
    }

    fn add_id<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        id: MessageId,
        mut known: KnownId,
        now: Timestamp,
    ) -> Result<(), Stop> {
        let room = &mut self.room;
        match (room.log.id(run.rows, id)?.map(|before| before.state), known.state) {
            (Some(state @ IdState::Stored { offset: kept, .. }), IdState::Stored { offset, .. })
                if kept == offset =>
            {
                known.state = state;
            }
            (None, IdState::Stored { offset, .. }) if (Offset::FIRST..room.row.first).contains(&offset) => {
                room.forget_later(run, id, now, now);
            }
            (None, IdState::Dropped) => room.forget_later(run, id, now, now),
            _ => {
                return Err(Refusal::Malformed("the id and its offset do not fit the room's messages").into());
            }
        }
        room.log.put_id(&mut run.writes, id, known);
        Ok(())
    }

    fn add_cursor<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        (user, consumer): (Option<UserId>, ConsumerId),
        offset: Offset,
        now: Timestamp,
    ) -> Result<(), Stop> {
        let room = &mut self.room;
        require(offset < room.row.next, "the cursor is beyond the room's last message")?;
        let Some(user) = user else {
            require(room.row.is_of_format_1(), "the cursor has no user")?;
            room.put_format_1_cursor(run, consumer, offset, now);
            return Ok(());
        };
        let id = CursorId { user, consumer };
        require(room.cursor(run, &id)?.is_none(), "the consumer has a cursor already")?;
        room.add_cursor(run, &id, (offset, now), u32::MAX)
    }

    fn add_row<R: Rows>(&mut self, run: &mut Run<'_, R>, key: Bytes, value: Bytes) -> Result<(), Stop> {
        require((1..=RowWrite::KEY_MAX).contains(&key.len()), "key: expected 1 to 1,024 bytes")?;
        require(self.room.app_row_len(run, &key)? == 0, "an earlier row has the same key")?;
        self.count_for_app(key.len() + value.len())?;
        run.writes.put(keys::app(self.room.life, &key), encode_app_row(&value));
        self.room.app_rows.insert(key, Some(value));
        Ok(())
    }

    fn add_timer<R: Rows>(
        &mut self,
        run: &mut Run<'_, R>,
        id: MessageId,
        at: Timestamp,
        event: Bytes,
    ) -> Result<(), Stop> {
        check_times([at])?;
        // It had fired, and was not swept yet. The outbox still has to delete the room of a session that it ended.
        if self.room.log.id(run.rows, id)?.is_some_and(|known| known.answer.as_deref() != Some(SESSION_OVER))
        {
            return Ok(());
        }
        let name = &self.room.row.name;
        let tell = TellRow { id, from: name.clone(), to: name.clone(), event }.encode();
        self.count_for_app(tell.len())?;
        run.park_timer((self.room.life, self.timers), at, &tell);
        self.timers = self.timers.checked_add(1).ok_or(Refusal::Malformed("the room has too many timers"))?;
        Ok(())
    }

    fn count_for_app(&mut self, bytes: usize) -> Result<(), Refusal> {
        let app = self
            .room
            .row
            .app
            .as_mut()
            .ok_or(Refusal::Malformed("only a room with an app has rows and timers"))?;
        app.bytes += bytes as u64;
        Ok(())
    }
}
