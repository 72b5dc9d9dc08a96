//! Imports a room. The node that receives the export parses it, and makes one call for each step. So the input is read once,
//! and the import follows a room that moves.

mod append;
mod files;
mod left_out;
mod members;
mod read_marks;
mod removals;
mod step;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, TryStreamExt};
use roomkeeper_auth::Identity;
use roomkeeper_export::removals::{Answer, Query, Question};
use roomkeeper_export::{Part, Reader};
use roomkeeper_host::errors::LOG_TARGET;
use roomkeeper_host::{Deadline, errors};
use roomkeeper_owner::audit::Act;
use roomkeeper_owner::{Attempt, Call, LocalRoom, Rooms, check_app, check_proofs_enabled};
use roomkeeper_protocol::{self as protocol, Cause, Error, ErrorCode};
use roomkeeper_relay::Failure;
use roomkeeper_room::RoomOptions;
use roomkeeper_room::transfer::{Header, IMPORT_IDLE_MS, Record, Step};
use roomkeeper_types::{Access, Life, LifeId, RoomName, Timestamp};
use serde::Serialize;
use tokio::time::Instant;

use append::Append;
use files::FileCopier;
use left_out::LeftOut;
use read_marks::ReadMarks;
use removals::{Numbered, Removals, overtaken};

pub use removals::GrantSource;
pub(crate) use removals::erasures;
pub use step::{StepOutcome, answer_import, import_step};

/// A step ends before it exceeds these, so that it does not hold up the shard's other rooms.
const STEP_BYTES: usize = 256 << 10;
const STEP_RECORDS: usize = 1_000;
/// The longest time without a step while input arrives, as during a large file of a redacted message.
const KEEP_ALIVE: Duration = Duration::from_millis(IMPORT_IDLE_MS / 5);

const APPEND_NEEDS_FORMAT_8: &str =
    "appending needs format 8: an operator has to run `roomkeeper upgrade finish`";

/// An import that the caller has authorised.
pub struct Import {
    /// The node.
    pub rooms: Arc<Rooms>,
    /// The name that the room gets.
    pub room: RoomName,
    /// Whether it replaces a room of that name.
    pub replace: bool,
    /// Whether it adds to a room of that name, if there is one.
    pub append: bool,
    /// `None`: the saved grants for a copy under a new name or a file from another system, and otherwise the current ones.
    pub grants: Option<GrantSource>,
    /// Whether the room returns from the trash. Then it keeps its retention, because no other copy has what a new one would trim.
    pub is_undelete: bool,
    /// Who asks, for the audit log.
    pub identity: Identity,
    /// From which address.
    pub from: Option<IpAddr>,
}

/// A room that was imported.
#[derive(Debug, Serialize)]
pub struct Imported {
    pub(crate) room: RoomName,
    pub(crate) life: LifeId,
    pub(crate) messages: u64,
    /// The messages that a live room had already.
    known: u64,
    /// How often a live room's grants were changed.
    changed_grants: u64,
    /// The options that the cluster has given it in place of the export's.
    changed_options: protocol::RoomOptions,
    left_out: LeftOut,
    kept_removals: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    unsorted_line: Option<usize>,
}

/// Records that wait for the next step.
#[derive(Default)]
struct Batch {
    records: Vec<Numbered>,
    bytes: usize,
}

impl Batch {
    /// Adds a record. Returns the earlier ones if it does not fit into their step.
    fn push(&mut self, (line, record): Numbered) -> Option<Vec<Numbered>> {
        let is_full = self.records.len() == STEP_RECORDS || self.bytes + record.size() > STEP_BYTES;
        let full = is_full.then(|| std::mem::take(self).records);
        self.bytes += record.size();
        self.records.push((line, record));
        full
    }
}

/// The room that gets the records.
struct Target {
    life: LifeId,
    /// Otherwise it is staged.
    is_live: bool,
    /// How many records it has got.
    records: u64,
    /// When it got the last of them.
    touched: Instant,
    /// Whether a step was sent, whatever its outcome.
    has_steps: bool,
}

impl Target {
    fn staged(life: LifeId) -> Self {
        Self { life, is_live: false, records: 0, touched: Instant::now(), has_steps: false }
    }

    fn live(life: LifeId) -> Self {
        Self { is_live: true, ..Self::staged(life) }
    }
}

impl Import {
    /// Imports the export in `input`, and records that in the audit log. Run it to its end: otherwise there may be no record.
    ///
    /// # Errors
    /// `already_exists`; `bad_request`, which names the line; `not_found`: the room's app is not deployed; `gone`: an erasure deleted
    /// the room; `conflict`: a removal overtook the import; `unavailable`, …
    pub async fn run(
        &self,
        input: &mut (impl Stream<Item = Result<Bytes, Error>> + Unpin),
    ) -> Result<Imported, Error> {
        let _running = self.rooms.limiter().import()?;
        let mut reader = Reader::default();
        let Part::Header(header) = next_part(&mut reader, input).await? else {
            return Err(Error::new(ErrorCode::Internal, "the export has no header"));
        };
        if let Some(room) = self.live_room().await? {
            return Append::new(self, room, &reader, header)?.run(&mut reader, input).await;
        }
        let exported = header.options;
        let header = self.adapt(header).await?;
        let changed_options = changes(exported, header.options);
        let removals = Removals::open(self, &reader, &header).await?;
        let header = Header { creator: removals.creator(), ..header };
        let options = header.options;
        let life = self.step(Step::Begin { header, replace: self.replace }, &[]).await?;
        let imported = self.complete((life, options, changed_options), removals, &mut reader, input).await;
        if imported.is_err()
            && let Err(error) = self.step(Step::Abort(life), &[]).await
        {
            tracing::debug!(target: LOG_TARGET, room = %self.room, %error, "a failed import is discarded already, or will be swept");
        }
        imported
    }

    /// The room to append to. `None`: the import creates or replaces one.
    async fn live_room(&self) -> Result<Option<Life>, Error> {
        if !self.append {
            return Ok(None);
        }
        if !self.rooms.host().is_upgrade_finished() {
            return Err(Error::bad_request(APPEND_NEEDS_FORMAT_8));
        }
        Ok(self.ask(&self.room, &Query { created: Timestamp(0), question: Question::Room }).await?.described)
    }

    /// Checks that this cluster can serve the room, and gives it the options of a new room that asks for those of the export.
    async fn adapt(&self, mut header: Header) -> Result<Header, Error> {
        if header.options.proofs {
            check_proofs_enabled(&self.rooms).await?;
        }
        if let Some((app, version)) = &mut header.app {
            check_app(&self.rooms, &self.room, app)?;
            // Another cluster counts versions separately, and a room waits for a version that is not deployed yet.
            let deployed = self.rooms.host().apps().borrow().get(app).map(|release| release.version);
            *version = deployed.ok_or_else(|| errors::no_app(app))?.min(*version);
        }
        let app = header.app.as_ref().map(|(app, _)| app);
        let options = self.rooms.options_of_new(&self.room, &asking_for(header.options), app).await?;
        header.options = match self.is_undelete {
            true => RoomOptions { access: options.access, ..header.options },
            false => RoomOptions { max_members: header.options.max_members, ..options },
        };
        Ok(header)
    }

    async fn complete(
        &self,
        (life, options, changed_options): (LifeId, RoomOptions, protocol::RoomOptions),
        mut removals: Removals<'_>,
        reader: &mut Reader,
        input: &mut (impl Stream<Item = Result<Bytes, Error>> + Unpin),
    ) -> Result<Imported, Error> {
        let staged = &mut Target::staged(life);
        let files = &mut FileCopier::new(&self.rooms, life.shard);
        let mut batch = Batch::default();
        let mut read_marks = ReadMarks::default();
        let has_one_position = reader.is_generated() && options.access == Access::Granted;
        let now = self.rooms.host().clock().now();
        let mut expired = 0;

        batch.push((reader.line(), Record::Lineage(reader.lineage().to_vec())));
        let messages = loop {
            match next_part(reader, input).await? {
                Part::Record(record) => {
                    expired += u64::from(
                        matches!(&record, Record::Message(item) if options.has_expired(item.time, now)),
                    );
                    if let Some(full) = batch.push((reader.line(), record)) {
                        let records = removals.filter(full).await?;
                        read_marks.note(&records);
                        self.copy(staged, files, records).await?;
                        if staged.touched.elapsed() >= KEEP_ALIVE {
                            // Repeating this record changes nothing.
                            let lineage = Record::Lineage(reader.lineage().to_vec());
                            self.add(staged, vec![(reader.line(), lineage)]).await?;
                        }
                    }
                }
                Part::End { messages } => break messages,
                Part::Header(_) => return Err(Error::new(ErrorCode::Internal, "the export has two headers")),
            }
        };
        let records = removals.filter(batch.records).await?;
        read_marks.note(&records);
        self.copy(staged, files, records).await?;
        if has_one_position {
            self.add_all(staged, read_marks.into_starts()).await?;
        }
        self.add_all(staged, removals.announcements()).await?;
        let mut catch_up = removals.catch_up().await?;
        self.add_all(staged, removals.grants(&mut catch_up).await?.into_iter()).await?;
        self.add_all(staged, removals.settings(&mut catch_up).await?.into_iter()).await?;
        catch_up.former_grants = removals.former_grants().await?;
        removals.check_erasures()?;
        let last = Step::CatchUp { life, replace: self.replace, removals: catch_up };
        // The sender decides how long its upload takes.
        if self.rooms.access().is_revoked(&self.identity) {
            return Err(Error::caused_by(Cause::TokenRevoked, "the token was revoked during the import"));
        }
        let finished = self.step(last, &[]).await;
        match &finished {
            Ok(_) => self.record(200, messages),
            Err(error) if error.code.is_unknown() => self.record(503, messages),
            Err(_) => {}
        }
        let mut left_out = removals.into_left_out();
        left_out.add("expired", expired);
        finished.map(|life| Imported {
            room: self.room.clone(),
            life,
            messages,
            known: 0,
            changed_grants: 0,
            changed_options,
            left_out,
            kept_removals: true,
            unsorted_line: reader.unsorted_line(),
        })
    }

    /// Stores a batch of the export's records: in one step, and one more for each object that it completes.
    async fn copy(
        &self,
        target: &mut Target,
        files: &mut FileCopier<'_>,
        records: Vec<Numbered>,
    ) -> Result<(), Error> {
        let mut ready = Vec::new();
        for (line, record) in records {
            ready.extend(files.convert((line, record))?);
            ready.extend(std::iter::from_fn(|| files.take_embedded()).map(|piece| (line, piece)));
            while files.has_object() {
                self.add(target, std::mem::take(&mut ready)).await?;
                ready.push((line, files.store_object().await?));
            }
        }
        self.add(target, ready).await
    }

    /// Stores records in as many steps as they need.
    async fn add_all(
        &self,
        target: &mut Target,
        records: impl Iterator<Item = Numbered>,
    ) -> Result<(), Error> {
        let mut batch = Batch::default();
        for record in records {
            if let Some(full) = batch.push(record) {
                self.add(target, full).await?;
            }
        }
        self.add(target, batch.records).await
    }

    /// Stores records in one step.
    async fn add(&self, target: &mut Target, records: Vec<Numbered>) -> Result<(), Error> {
        let (lines, records): (Vec<_>, Vec<_>) = records.into_iter().unzip();
        if !records.is_empty() {
            let step = match target.is_live {
                true => Step::Append { life: target.life, records },
                false => Step::Add { life: target.life, before: target.records, records },
            };
            target.has_steps = true;
            self.step(step, &lines).await?;
            target.touched = Instant::now();
        }
        target.records += lines.len() as u64;
        Ok(())
    }

    /// Has the room's owner carry out a step. `lines` has the line number of each of its records.
    async fn step(&self, step: Step, lines: &[usize]) -> Result<LifeId, Error> {
        let (is_last, may_be_done) =
            (matches!(step, Step::Finish { .. } | Step::CatchUp { .. }), &AtomicBool::new(false));
        let note = |attempt: Attempt| may_be_done.fetch_or(attempt.may_be_done, Ordering::Relaxed);
        let (rooms, step) = (&self.rooms, &step.encode());
        let deadline = Deadline::of_command(&rooms.config(), Instant::now());
        let call = Call { is_repeatable: true, ..Call::new(&self.room, deadline) };
        let local = |room: LocalRoom, attempt| async move {
            note(attempt);
            import_step(&room, step.clone()).await.map(Ok)
        };
        let remote = |owner, attempt| async move {
            note(attempt);
            rooms
                .peers()
                .import_step(&owner, (&self.room, &self.identity), step.clone(), deadline.reply)
                .await
        };
        let outcome =
            rooms.call(call, local, remote).await.map_err(|error| Failure::from(error).error).flatten();
        // An earlier attempt may have finished the import, and the room may have been deleted since.
        let is_unknown = is_last && may_be_done.load(Ordering::Relaxed);
        match outcome.map_err(|error| if is_unknown { errors::no_owner() } else { error })? {
            StepOutcome::Staged(life) => Ok(life),
            StepOutcome::Discarded { .. } if is_last => Err(overtaken()),
            StepOutcome::Discarded { index, reason } => {
                Err(Error::bad_request(format!("line {}: {reason}", lines.get(index).unwrap_or(&0))))
            }
        }
    }

    /// Asks the room that gets the records, which must not have been deleted or replaced since it was found.
    async fn ask_life(&self, room: &Life, question: Question) -> Result<Answer, Error> {
        let answer = self.ask(&self.room, &Query { created: room.created, question }).await?;
        if answer.life != Some(room.life) {
            return Err(Error::new(
                ErrorCode::Conflict,
                "the room was deleted or replaced during the import",
            ));
        }
        Ok(answer)
    }

    async fn ask(&self, name: &RoomName, query: &Query) -> Result<Answer, Error> {
        let Self { rooms, identity, .. } = self;
        let deadline = Deadline::of_command(&rooms.config(), Instant::now());
        let call = Call { is_repeatable: true, ..Call::new(name, deadline) };
        let local = |room: LocalRoom, _| async move { answer_import(&room, query.clone()).await.map(Ok) };
        let remote = |owner, _| async move {
            match serde_json::to_vec(query) {
                Ok(body) => {
                    rooms.peers().import_step(&owner, (name, identity), body.into(), deadline.reply).await
                }
                Err(error) => Ok(Err(Error::new(ErrorCode::Internal, error.to_string()))),
            }
        };
        rooms.call(call, local, remote).await.map_err(|error| Failure::from(error).error).flatten()
    }

    fn record(&self, status: u16, messages: u64) {
        let act = Act::on_room("POST", &self.room, &self.identity, self.from);
        let query = match (self.replace, self.append) {
            (true, _) => "?replace=true",
            (_, true) => "?append=true",
            _ => "",
        };
        let request = format!("{}/import{query}", act.request);
        self.rooms
            .audit()
            .record(Act { request, status, note: Some(format!("messages: {messages}")), ..act }, true);
    }
}

fn asking_for(options: RoomOptions) -> protocol::RoomOptions {
    let RoomOptions { access, retain_ms, retain_messages, retain_bytes, presence, max_members, proofs } =
        options;
    protocol::RoomOptions {
        access: Some(access),
        retain_ms,
        retain_messages,
        retain_bytes,
        presence: Some(presence),
        max_members,
        proofs: Some(proofs),
    }
}

/// The access and the limits of retention that `new` has in place of those of `old`.
fn changes(old: RoomOptions, new: RoomOptions) -> protocol::RoomOptions {
    let changed = |old: Option<u64>, new: Option<u64>| new.filter(|_| new != old);
    protocol::RoomOptions {
        access: (new.access != old.access).then_some(new.access),
        retain_ms: changed(old.retain_ms, new.retain_ms),
        retain_messages: changed(old.retain_messages, new.retain_messages),
        retain_bytes: changed(old.retain_bytes, new.retain_bytes),
        ..protocol::RoomOptions::default()
    }
}

async fn next_part(
    reader: &mut Reader,
    input: &mut (impl Stream<Item = Result<Bytes, Error>> + Unpin),
) -> Result<Part, Error> {
    loop {
        match reader.read().map_err(|error| Error::bad_request(error.to_string()))? {
            Some(part) => return Ok(part),
            None => reader.feed(input.try_next().await?.as_deref()),
        }
    }
}
