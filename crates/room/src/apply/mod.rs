//! Applying entries: the only place that decides existence, life, dedupe, `expect` and rules.
//!
//! [`Applier`] dispatches each command. The other files add their methods to it, and to the state of its run (`run/`).

pub(crate) mod access;
mod app;
pub(crate) mod conversation;
pub(crate) mod cursors;
mod files;
pub(crate) mod import;
pub(crate) mod messages;
pub(crate) mod outcome;
pub(crate) mod removal;
pub(crate) mod run;
mod succession;
mod sweep;

use std::collections::{BTreeSet, VecDeque};

use roomkeeper_rows::keys::KeyRange;
use roomkeeper_sabotage::{self as sabotage, Bug};
use roomkeeper_types::json::is_same_value;
use roomkeeper_types::{
    ClusterId, Epoch, ItemKind, LifeId, LogPosition, MessageId, Offset, RoomName, ShardCount, ShardId,
    Timestamp, UserId, Via,
};

pub use outcome::{Effect, Outcome, Refusal};

use crate::entry::codec::CarriedBatch;
use crate::entry::command::{
    Batch, Command, Create, Delete, Forward, NewMessage, PayloadKind, Publish, RoomOptions, Rules,
};
use crate::entry::due::HoldId;
use crate::hash::Digest;
use crate::message_log::{IdState, KnownId};
use crate::row::{RoomApp, RoomRow};
use crate::tables::lineage::salt;
use crate::{Rows, RowsError, Write};
use access::rights::Act;
use app::answers;
use import::staging::Stagings;
use messages::edits::{Editor, kind_of};
use messages::streams::{check_parts, take_part_indexes};
use outcome::RefusedIds;
use run::open::OpenRoom;
use run::overlay::{Overlay, Place, Run, Slot, Stamp};
use run::work::{EntryBudget, Payer};

/// Applies a run of entries over a view of the rows; later entries see the writes of earlier ones. The
/// caller then makes all writes in one atomic step together with its own applied row.
pub struct Applier<'r, R> {
    shard: ShardId,
    shards: ShardCount,
    /// See [`Applier::in_cluster`].
    salt: Option<u64>,
    pub(crate) overlay: Overlay<'r, R>,
    pub(crate) stagings: Stagings,
    pub(crate) scratch: Scratch,
    failed: bool,
}

/// Memory that is used again from command to command. Nothing in it outlives one.
#[derive(Default)]
pub(crate) struct Scratch {
    /// Sorted.
    pub(crate) ids: Vec<MessageId>,
    pub(crate) digests: Vec<Digest>,
}

/// Why a command is not carried out.
pub(crate) enum Stop {
    /// The command is refused, and the run continues.
    Refused(Refusal),
    /// A read failed, so the command cannot be decided and the run ends.
    Failed(RowsError),
}

impl From<Refusal> for Stop {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<RowsError> for Stop {
    fn from(error: RowsError) -> Self {
        Self::Failed(error)
    }
}

impl<'r, R: Rows> Applier<'r, R> {
    /// An applier for `shard` of `shards` over `rows`, which nobody may change meanwhile.
    pub fn new(rows: &'r R, shard: ShardId, shards: ShardCount) -> Self {
        Self {
            shard,
            shards,
            salt: None,
            overlay: Overlay::new(rows),
            stagings: Stagings::new(),
            scratch: Scratch::default(),
            failed: false,
        }
    }

    /// Makes new lives unique beyond this log, from format 4 on: the cluster and the entry's time are added to their index. The time sets
    /// apart the indexes that a recovered shard uses again. It never falls, so the sum still grows with each entry.
    #[must_use]
    pub fn in_cluster(self, cluster: ClusterId) -> Self {
        Self { salt: Some(salt(cluster)), ..self }
    }

    /// Makes the run fail with [`RowsError::NotInMemory`] once it has done this much [work](crate::work). For a thread that others wait for.
    #[must_use]
    pub fn giving_up_after(mut self, units: Option<u64>) -> Self {
        self.overlay.run().meter.run_units_max = units;
        self
    }

    /// Applies one entry. One outcome per command, in order; effects are appended to `effects` in log order.
    ///
    /// The decisions of a command fall in this order, and the first that refuses ends it: it is well formed;
    /// its room's name belongs to this shard, or was placed here; the room exists (or is created); it is the
    /// life that was named; the ids are known (all with the same sender and content: answered as stored or held,
    /// whatever `expect` says); the sender's grant, restriction and mentions; the targets of edits, redactions and parts; the uploads that it attaches; `expect`; the room's app has handled the messages, upon what the room is now; the app's
    /// limits; the user's quotas.
    ///
    /// Invariants:
    /// - Rows, outcomes and effects follow from the rows before and the entries alone, and do not depend on
    ///   how the entries are cut into runs.
    /// - A refused command changes nothing, except that an app's refusal is remembered; a publish appends all its messages or none, and creates a room
    ///   only together with its first message, as a hold does.
    /// - No command is applied after a deferred one of the same room, and the first command of an entry is never deferred.
    /// - A hold counts as dropped from its time on: nothing but effects depends on when it is swept.
    /// - The rows of a room's app follow from the room's log: they change only with an event that the app handled, in
    ///   the same command, and only if it saw them as they are.
    /// - A room's offsets are dense, from 1 or from where its import began. No other room gets a life again: entries are
    ///   applied once each, in the order of their index.
    /// - Rows are read by `get` only: at most two per room of the run, one per level of its tree if it has proofs, one
    ///   per message and per cursor, one per message trimmed and per author of those, one per publish that a check refused, per publish that an app handled and per row that it writes, one per user who has
    ///   a hold or cursor made or ended or a room created or deleted, of a sweep three more per due, of an
    ///   import two per record, up to three per grant that is checked or changed, four per notification setting, one per restriction, and a few per file, reply, reaction or part, and per item that is redacted.
    ///
    /// # Errors
    /// The rows could not be read. The run must be dropped as a whole, its outcomes and effects too.
    pub fn apply(
        &mut self,
        at: LogPosition,
        batch: Batch,
        effects: &mut Vec<Effect>,
    ) -> Result<Vec<Outcome>, RowsError> {
        let digests = batch.digests().collect();
        self.apply_carried(at, CarriedBatch { batch, digests, rows: VecDeque::new() }, effects)
    }

    /// As [`Applier::apply`], with what the entry carries.
    pub(crate) fn apply_carried(
        &mut self,
        at: LogPosition,
        CarriedBatch { batch, digests, rows }: CarriedBatch,
        effects: &mut Vec<Effect>,
    ) -> Result<Vec<Outcome>, RowsError> {
        let mut digests = &digests[..];
        let run = self.overlay.run();
        (run.quotas, run.is_format_1) = (batch.quotas, false);
        run.rules = batch.rules;
        run.writes.begin_entry(rows);
        let mut budget = EntryBudget::default();
        let outcomes = self.apply_each(at, batch.time, batch.commands, |applier, stamp, command| {
            let own = digests.split_off(..command.digest_count()).expect("each message has a digest");
            let payer = Payer::of(&command);
            if batch.rules >= Rules::Format5 && budget.defers(&command, &payer) {
                return Ok(Outcome::Deferred);
            }
            let first_effect = effects.len();
            let decided = applier.apply_command(stamp, command, own, effects);
            applier.note_block_changes(stamp.time, effects, first_effect)?;
            let units = payer.extra(applier.overlay.run().meter.units());
            if units > 0 {
                budget.spend(&payer, units);
                let units = units + applier.overlay.run().meter.postponed;
                effects.extend(payer.user.map(|user| Effect::Worked { user, units }));
            }
            decided
        })?;
        effects.extend(std::mem::take(&mut self.overlay.run().has_noticed).then_some(Effect::Noticed));
        Ok(outcomes)
    }

    /// Applies the commands of one entry in order, each with `apply`.
    pub(crate) fn apply_each<C>(
        &mut self,
        at: LogPosition,
        time: Timestamp,
        commands: Vec<C>,
        mut apply: impl FnMut(&mut Self, Stamp, C) -> Result<Outcome, Stop>,
    ) -> Result<Vec<Outcome>, RowsError> {
        let mut outcomes = Vec::with_capacity(commands.len());
        let salt = self.salt.filter(|_| self.overlay.run().rules >= Rules::Format4);
        let shift = salt.map_or(0, |salt| salt.wrapping_add(time.millis() << 20));
        for (ordinal, command) in (0..).zip(commands) {
            let life = LifeId { shard: self.shard, index: at.index.get().wrapping_add(shift), ordinal };
            let hold = HoldId { index: at.index.get(), ordinal };
            self.overlay.run().meter.begin_command();
            self.overlay.run().writes.begin_command(ordinal);
            let decided = apply(self, Stamp { epoch: at.epoch, time, life, hold }, command);
            outcomes.push(match decided {
                Ok(outcome) => outcome,
                Err(Stop::Refused(refusal)) => Outcome::Refused(refusal),
                Err(Stop::Failed(error)) => {
                    self.failed = true;
                    return Err(error);
                }
            });
        }
        Ok(outcomes)
    }

    pub(crate) fn apply_command(
        &mut self,
        stamp: Stamp,
        command: Command,
        digests: &[Digest],
        effects: &mut Vec<Effect>,
    ) -> Result<Outcome, Stop> {
        match command {
            Command::Create(create) => self.create(stamp, create),
            Command::Delete(delete) => self.delete(stamp.time, delete, effects),
            Command::DeleteAndReport(delete, webhooks) => {
                self.delete_and_report(stamp, delete, &webhooks, effects)
            }
            Command::Trash(trash) => self.trash(stamp, trash, effects),
            Command::Undelete(undelete) => self.undelete(stamp, undelete, effects),
            Command::Grant(grant) => self.grant(stamp, &grant, effects),
            Command::Membership(membership) => self.change_membership(stamp, membership, effects),
            Command::Erase(erase) => self.erase(stamp, &erase, effects),
            Command::SetOptions(set) => self.set_options(stamp.time, &set, effects),
            Command::Trim(trim) => self.trim(stamp.time, &trim, effects),
            Command::Import(import) => self.import(stamp, &import, effects),
            Command::Publish(publish) => self.publish(stamp, publish, digests, effects),
            Command::Hold(hold) => self.hold(stamp, hold, effects),
            Command::Confirm(hold) => self.confirm(stamp, &hold, effects),
            Command::Rollback(hold) => self.roll_back(stamp.time, &hold, effects),
            Command::Commit(commit) => self.commit(stamp.time, commit, effects),
            Command::FenceApp(fence) => {
                let (key, value) = fence.row();
                self.overlay.run().put(key, value.into());
                Ok(Outcome::Swept)
            }
            Command::FenceReadOnly(fence) => {
                let (key, value) = fence.row();
                self.overlay.run().put(key, value.into());
                Ok(Outcome::Swept)
            }
            Command::Blocks(step) => self.copy_blocks(stamp.time, step, effects).map_err(Stop::Failed),
            Command::Index(life) => self.extend_index(life),
            Command::CreateConversation(create) => self.create_conversation(stamp, &create, effects),
            Command::Describe(describe) => self.set_description(stamp.time, &describe, effects),
            Command::Notify(notify) => self.notify(stamp.time, &notify, effects),
            Command::Restrict(restrict) => self.restrict(stamp.time, &restrict, effects),
            Command::Refuse(refuse) => self.overlay.run().refuse(&refuse, stamp).map_err(Stop::Failed),
            Command::Upload(upload) => self.upload(stamp, &upload),
            Command::Forward(forward) => self.forward(stamp, &forward),
            Command::Sweep(dues) => self.sweep(stamp.time, &dues, effects).map_err(Stop::Failed),
        }
    }

    /// The keys from which the entries since the last call removed content without an effect, because it belonged to no room, to a file
    /// or to a hidden part.
    pub fn take_discarded(&mut self) -> Vec<KeyRange> {
        std::mem::take(&mut self.overlay.run().discarded)
    }

    /// Whether the run has left [hidden parts](crate::hidden_parts) for the owner to sweep.
    pub fn has_hidden_parts(&mut self) -> bool {
        self.overlay.run().has_hidden_parts
    }

    /// Everything that the run changed.
    ///
    /// # Panics
    /// After a failed [`Applier::apply`]: part of an entry must never be written.
    pub fn into_writes(self) -> Vec<Write> {
        assert!(!self.failed, "cannot write a run whose reads failed");
        self.overlay.into_writes()
    }

    fn create(&mut self, stamp: Stamp, create: Create) -> Result<Outcome, Stop> {
        let slot = self.enter(&create.room, create.placed)?;
        match self.overlay.room(slot) {
            Some(_) if create.exclusive => Err(Refusal::AlreadyExists.into()),
            Some(room) => Ok(Outcome::Created { life: room.life, existed: true }),
            None => {
                if !create.exclusive {
                    self.overlay.run().check_implicit_creation(&create.room, &create.from, create.options)?;
                }
                self.overlay.admit_room(&create.from)?;
                let names = (&create.room, &create.from, Via::Client);
                let (room, _) = self.overlay.open_or_create(slot, names, create.options, stamp);
                room.row.app = create.app.map(RoomApp::new);
                Ok(Outcome::Created { life: stamp.life, existed: false })
            }
        }
    }

    pub(crate) fn delete(
        &mut self,
        now: Timestamp,
        delete: Delete,
        effects: &mut Vec<Effect>,
    ) -> Result<Outcome, Stop> {
        let slot = self.enter(&delete.room, false)?;
        let life = self.overlay.room(slot).ok_or(Refusal::NotFound)?.life;
        check_life(delete.life, life)?;
        self.overlay.delete(slot, (&delete.room, life), now)?;
        effects.push(Effect::Deleted { room: delete.room, life });
        Ok(Outcome::Deleted { life })
    }

    fn publish(
        &mut self,
        stamp: Stamp,
        mut publish: Publish,
        digests: &[Digest],
        effects: &mut Vec<Effect>,
    ) -> Result<Outcome, Stop> {
        let kind = self.scratch.check_messages(&publish.messages)?;
        let part_indexes = take_part_indexes(&mut publish.messages);
        if publish.ran.as_ref().is_some_and(|ran| ran.handled.len() != publish.messages.len()) {
            return Err(Refusal::Malformed("an app handles each message of a publish once").into());
        }
        let slot = self.enter(&publish.room, publish.placed)?;
        if part_indexes.is_empty() {
            digests.clone_into(&mut self.scratch.digests);
        } else {
            // A part's index is not stored, so its digest must not cover it.
            self.scratch.digest((&publish.from, publish.via), &publish.messages);
        }
        // An existing room keeps its options.
        let (next, options) = match self.overlay.open(slot) {
            Some((room, run)) => {
                if let Some(former) = publish.life.filter(|life| *life != room.life) {
                    return room.answer_former_life(run, former, &publish, &self.scratch.digests, stamp.time);
                }
                let sender = (&publish.from, publish.via);
                let rights = room.rights(run, &publish.from, publish.authority(), stamp.time)?;
                // A user who was removed still learns that an earlier attempt was stored.
                let known = known(room, run, sender, &publish.messages, &self.scratch.digests, stamp.time);
                if matches!(known, Ok(None) | Err(Stop::Refused(_))) {
                    rights.check(Act::Retract)?;
                }
                if let Some(known) = known? {
                    let (epoch, offsets) = stored(&known).map_err(|_| {
                        let is_held = |place: usize| !matches!(known[place].state, IdState::Stored { .. });
                        Refusal::Held(refused(&publish.messages, is_held))
                    })?;
                    if !forgets(epoch, stamp) {
                        return Ok(stored_before(room.life, epoch, offsets, &known));
                    }
                }
                if kind != ItemKind::Redaction {
                    rights.check(Act::Write)?;
                }
                let rights = rights.to_manage(run.rules);
                rights.check_mentions(&publish.messages, room.row.tallies.grants)?;
                if kind != ItemKind::Message {
                    let editor = match room.row.app.is_some() || publish.ran.is_some() {
                        true => Editor::App,
                        false if rights.allow(Act::Manage) => Editor::Manager(sender),
                        false => Editor::Author(sender),
                    };
                    room.check_targets(run, &publish.messages, editor)?;
                }
                (room.row.next, room.row.options)
            }
            None if kind != ItemKind::Message => return Err(Refusal::NotFound.into()),
            None => {
                let options = created_with(publish.life, publish.create)?;
                self.overlay.run().check_implicit_creation(&publish.room, &publish.from, options)?;
                (Offset::FIRST, options)
            }
        };
        check_parts(self.overlay.open(slot), &publish, &part_indexes, stamp.time)?;
        self.check_files(slot, &publish)?;
        if let Some(expected) = publish.expect.filter(|expected| *expected != next) {
            return Err(Refusal::Expected { expected, next }.into());
        }
        if let Some(ran) = publish.ran.take() {
            return self.publish_ran(slot, (publish, *ran), options, stamp, effects);
        }
        match self.overlay.room(slot) {
            Some(OpenRoom { row: RoomRow { app: Some(app), .. }, .. }) => {
                return Err(Refusal::NeedsApp(app.name.clone()).into());
            }
            Some(_) => {}
            None => self.overlay.admit_room(&publish.from)?,
        }
        if sabotage::is(Bug::PartialBulk) && publish.messages.len() > 3 {
            publish.messages.pop();
        }
        let Publish { room: name, from, via, messages, .. } = publish;
        let (room, run) = self.overlay.open_or_create(slot, (&name, &from, via), options, stamp);
        let items = room.append(run, (&from, via), messages, &self.scratch.digests, stamp, |_| None)?;
        room.attach_files(run, &items)?;
        let redacted = room.redact_targets(run, &items, stamp.time)?;
        let trimmed = room.retain(run, items.len(), stamp.time)?;
        let (life, epoch) = (room.life, stamp.epoch);
        let offsets = items.iter().map(|item| item.offset).collect();
        let duplicates = std::iter::repeat_n(false, items.len()).collect();
        effects.push(Effect::Appended { room: name, life, items });
        effects.extend(redacted.into_iter().chain(trimmed));
        Ok(Outcome::Published { life, epoch, offsets, duplicates, answers: Vec::new() })
    }

    fn forward(&mut self, stamp: Stamp, forward: &Forward) -> Result<Outcome, Stop> {
        let Forward { room, to } = forward;
        if *to == self.shard || to.0 >= self.shards.get() {
            return Err(Refusal::Malformed("a room is forwarded to another shard of the cluster").into());
        }
        let home = room.hash_shard(self.shards);
        match self.overlay.find(room)? {
            Place::Elsewhere(shard) => Ok(Outcome::Forwarded { to: shard }),
            Place::Here(_) if home != self.shard => Err(Refusal::WrongShard(home).into()),
            Place::Here(slot) if self.overlay.room(slot).is_some() => Err(Refusal::AlreadyExists.into()),
            Place::Here(_) => {
                self.overlay.forward(room, *to, stamp);
                Ok(Outcome::Forwarded { to: *to })
            }
        }
    }

    /// The slot of a room's name, which must belong to this shard and not be forwarded, or be placed here: then
    /// the room is here already or the command says so.
    pub(crate) fn enter(&mut self, room: &RoomName, placed: bool) -> Result<Slot, Stop> {
        let home = room.hash_shard(self.shards);
        match self.overlay.find(room)? {
            Place::Elsewhere(shard) => Err(Refusal::WrongShard(shard).into()),
            Place::Here(slot) if home == self.shard || placed || self.overlay.room(slot).is_some() => {
                Ok(slot)
            }
            Place::Here(_) => Err(Refusal::WrongShard(home).into()),
        }
    }
}

/// The options of a room that is not there, if the command may create it. A life that was named is over; it is not
/// the one that a create would begin.
pub(crate) fn created_with(
    life: Option<LifeId>,
    create: Option<RoomOptions>,
) -> Result<RoomOptions, Refusal> {
    create.filter(|_| life.is_none()).ok_or(Refusal::NotFound)
}

/// A command is compared with stored data of at most this many times its own size, plus these bytes, so that a small command cannot make
/// every replica read much. An escape has six times the size of its character.
const RESPELLED_GROWTH: usize = 8;
const RESPELLED_EXTRA: usize = 4 << 10;

/// What is known of messages that are to be published or held: `None` if nothing is, else one row per message,
/// none of them dropped.
pub(crate) fn known<R: Rows>(
    room: &mut OpenRoom,
    run: &Run<'_, R>,
    sender: (&UserId, Via),
    messages: &[NewMessage],
    digests: &[Digest],
    now: Timestamp,
) -> Result<Option<Vec<KnownId>>, Stop> {
    let mut known = Vec::new();
    let mut reused = BTreeSet::new();
    let mut budget = messages.iter().map(|new| new.payload.bytes.len()).sum::<usize>() * RESPELLED_GROWTH
        + RESPELLED_EXTRA;
    for (place, (new, digest)) in messages.iter().zip(digests).enumerate() {
        if let Some(row) = room.known(run, new.id, now)? {
            // Filled up only where something is known, which is seldom.
            known.resize(place, None);
            let is_same =
                [*digest, Digest::UNKNOWN].contains(&row.digest) || row.digest == Digest::of_redacted(sender);
            if !is_same && !is_respelled(room, run, sender, new, &row, &mut budget)? {
                reused.insert(place);
            }
            known.push(Some(row));
        }
    }
    if known.is_empty() {
        return Ok(None);
    }
    known.resize(messages.len(), None);
    if !reused.is_empty() {
        return Err(Refusal::IdReused(refused(messages, |place| reused.contains(&place))).into());
    }
    if known.iter().any(Option::is_none) {
        return Err(Refusal::PartlyKnown(refused(messages, |place| known[place].is_none())).into());
    }
    let rows: Vec<KnownId> = known.into_iter().flatten().collect();
    let is_dropped = |place: usize| rows[place].state == IdState::Dropped;
    if (0..rows.len()).any(is_dropped) {
        return Err(Refusal::Gone(refused(messages, is_dropped)).into());
    }
    Ok(Some(rows))
}

/// Whether a message is the known one in another spelling of its JSON. Either way nothing is written, so replicas of format 2, which
/// compare digests only, keep the same rows. `budget`: stored bytes that may still be compared.
fn is_respelled<R: Rows>(
    room: &mut OpenRoom,
    run: &Run<'_, R>,
    sender: (&UserId, Via),
    new: &NewMessage,
    known: &KnownId,
    budget: &mut usize,
) -> Result<bool, RowsError> {
    if *budget == 0 {
        return Ok(false);
    }
    Ok(room.payload(run, new.id, known.state)?.is_some_and(|first| {
        *budget = budget.saturating_sub(first.bytes.len());
        let ((first_attributes, first_content), (attributes, content)) = (first.split(), new.payload.split());
        *budget > 0
            && first_attributes == attributes
            && [first_content.kind, content.kind] == [PayloadKind::Json; 2]
            && Digest::of(sender, &first) == known.digest
            && is_same_value(&first_content.bytes, &content.bytes)
    }))
}

fn refused(messages: &[NewMessage], is_refused: impl Fn(usize) -> bool) -> RefusedIds {
    RefusedIds::of(messages.iter().map(|new| new.id), is_refused)
}

/// The newest epoch and the offsets of messages that stand in the log, or the index of the first that does not.
pub(crate) fn stored(known: &[KnownId]) -> Result<(Epoch, Vec<Offset>), usize> {
    let mut newest = Epoch::default();
    let mut offsets = Vec::with_capacity(known.len());
    for (index, row) in known.iter().enumerate() {
        let IdState::Stored { offset, epoch } = row.state else { return Err(index) };
        newest = newest.max(epoch);
        offsets.push(offset);
    }
    Ok((newest, offsets))
}

/// The outcome of publishing what stands in the log already.
pub(crate) fn stored_before(life: LifeId, epoch: Epoch, offsets: Vec<Offset>, known: &[KnownId]) -> Outcome {
    let duplicates = std::iter::repeat_n(true, offsets.len()).collect();
    let answers = answers(known.iter().map(|row| &row.answer));
    Outcome::Published { life, epoch, offsets: offsets.into(), duplicates, answers }
}

impl Scratch {
    /// A publish has messages, and no id twice. Returns the kind that they all have.
    pub(crate) fn check_messages(&mut self, messages: &[NewMessage]) -> Result<ItemKind, Refusal> {
        if messages.is_empty() {
            return Err(Refusal::Malformed("a publish has at least one message"));
        }
        let twice = "duplicate message id in the publish";
        self.check_ids(messages.iter().map(|new| new.id), twice)?;
        kind_of(messages)
    }

    /// Fills `ids`, none of which may stand `twice`.
    pub(crate) fn check_ids(
        &mut self,
        ids: impl Iterator<Item = MessageId>,
        twice: &'static str,
    ) -> Result<(), Refusal> {
        self.ids.clear();
        self.ids.extend(ids);
        self.ids.sort_unstable();
        if self.ids.windows(2).any(|pair| pair[0] == pair[1]) {
            return Err(Refusal::Malformed(twice));
        }
        Ok(())
    }

    /// Fills `digests`, one per message.
    pub(crate) fn digest(&mut self, sender: (&UserId, Via), messages: &[NewMessage]) {
        self.digests.clear();
        self.digests.extend(messages.iter().map(|new| Digest::of(sender, &new.payload)));
    }
}

/// Whether what is known of a publish is forgotten with the owner that stored it: never, without sabotage.
fn forgets(stored: Epoch, stamp: Stamp) -> bool {
    sabotage::is(Bug::DedupeInMemory) && stored != stamp.epoch
}

pub(crate) fn check_life(named: Option<LifeId>, now: LifeId) -> Result<(), Refusal> {
    match named {
        Some(life) if life != now => Err(Refusal::Recreated { now }),
        _ => Ok(()),
    }
}
