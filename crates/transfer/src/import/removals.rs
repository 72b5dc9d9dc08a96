//! Asks an export's original what it has [removed](roomkeeper_export::removals) since, on behalf of an import.
//!
//! The import reads the original's log before the first record and again after the last one. If it replaces the original, its last
//! step applies the rest of that log.

use std::collections::BTreeMap;

use roomkeeper_export::Reader;
use roomkeeper_export::removals::{
    Answer, Description, Erased, Filter, FilterError, Grant, PAGE_MAX, Query, Question,
};
use roomkeeper_owner::Rooms;
use roomkeeper_protocol::{Error, ErrorCode};
use roomkeeper_room::tombstones::narrow_grant;
use roomkeeper_room::transfer::{CATCH_UP_MAX, CatchUp, FORMER_GRANTS_MAX, Header, Position, Record};
use roomkeeper_room::{GRANTS_MAX, RESTRICTIONS_MAX, SETTINGS_MAX};
use roomkeeper_types::{
    Access, Action, Actions, Ancestor, Lineage, MessageId, NotifyLevel, Offset, RestoredLog, RoomName,
    Timestamp, UserId,
};
use serde::Deserialize;

use crate::import::Import;
use crate::import::left_out::{LeftOut, kind_of};

/// The grants that an imported room gets, and with them its description, notification settings and restrictions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GrantSource {
    /// The original's. If it is deleted, the export's without those that it revoked.
    Current,
    /// The export's.
    Saved,
}

/// A name under which the original exists or existed.
struct Original {
    name: RoomName,
    /// How far its log is read. `None`: it does not exist.
    seen: Option<Position>,
    is_granted: bool,
}

/// A record, and the line of the export that it is from.
pub(crate) type Numbered = (usize, Record);

/// The removals of one import.
pub(crate) struct Removals<'a> {
    import: &'a Import,
    /// The name in the export's header.
    exported: RoomName,
    created: Timestamp,
    /// The lives that the export continues.
    ancestors: Vec<Ancestor>,
    /// The replaced room first, which may be an earlier copy of the exported one.
    originals: Vec<Original>,
    filter: Filter,
    keeps_grants: bool,
    keeps_settings: bool,
    /// Whether the file is from another system, and so says who has left its room.
    decides_members: bool,
    /// The actions that the file grants, if it `decides_members`.
    staged: BTreeMap<UserId, Actions>,
    /// The export's grants with their lines, held back if `keeps_grants`.
    saved: BTreeMap<UserId, (usize, Grant)>,
    /// The later revocations that the export names. This cluster may not know them.
    revocations: Vec<Grant>,
    /// Whether the grant of a manager was left out, because that user has gone since.
    has_lost_manager: bool,
    /// The export's description, settings and restrictions, if an original's replace them.
    saved_settings: Vec<Record>,
    left_out: LeftOut,
}

impl<'a> Removals<'a> {
    pub(crate) async fn open(import: &'a Import, reader: &Reader, header: &Header) -> Result<Self, Error> {
        let exported = reader.room().unwrap_or(&import.room).clone();
        let is_restore = (import.replace || import.room == exported) && !reader.is_generated();
        let wants_current = import.grants.map_or(is_restore, |grants| grants == GrantSource::Current);
        let copy = (import.replace && import.room != exported).then(|| import.room.clone());
        let mut removals = Self {
            import,
            exported: exported.clone(),
            created: header.created,
            ancestors: reader.lineage().to_vec(),
            originals: Vec::new(),
            filter: Filter::new(&exported, header.clone(), reader.as_of(), erasures(&import.rooms)?)
                .map_err(refusal)?,
            keeps_grants: wants_current && header.options.access == Access::Granted,
            keeps_settings: wants_current,
            decides_members: reader.is_generated() && !wants_current,
            staged: BTreeMap::new(),
            saved: BTreeMap::new(),
            revocations: reader.as_of().map(|as_of| as_of.revocations.clone()).unwrap_or_default(),
            has_lost_manager: false,
            saved_settings: Vec::new(),
            left_out: LeftOut::default(),
        };
        for name in copy.into_iter().chain([exported]) {
            let original = removals.find(name).await?;
            removals.originals.push(original);
        }
        Ok(removals)
    }

    /// The room's creator, under an alias if that user was erased.
    pub(crate) fn creator(&self) -> Option<UserId> {
        self.filter.creator()
    }

    /// Reads the redactions in a room's log. Those of format 3 have no tombstones.
    async fn find(&mut self, name: RoomName) -> Result<Original, Error> {
        let mut seen = None::<Position>;
        loop {
            let answer = self.ask(&name, Question::Log(seen.map_or(Offset::FIRST, |seen| seen.next))).await?;
            if seen.is_some_and(|seen| Some(seen.life) != answer.life) {
                return Err(overtaken());
            }
            seen = position(&answer);
            self.filter.add_redactions(answer.redacted).map_err(refusal)?;
            if answer.log.is_none_or(|log| log.count < PAGE_MAX) {
                return Ok(Original { name, seen, is_granted: answer.is_granted });
            }
        }
    }

    /// Returns what is left of at most [`PAGE_MAX`] records.
    pub(crate) async fn filter(&mut self, records: Vec<Numbered>) -> Result<Vec<Numbered>, Error> {
        let probes: Vec<_> = records.iter().flat_map(|(_, record)| self.filter.probes(record)).collect();
        let mut redacted = Vec::new();
        for probes in probes.chunks(PAGE_MAX) {
            for original in &self.originals {
                redacted
                    .extend(self.ask_again(original, Question::Redacted(probes.to_vec())).await?.redacted);
            }
        }
        self.filter.add_redactions(redacted).map_err(refusal)?;
        let mut left = Vec::new();
        for (line, record) in records {
            // The app must forget an erased user before an overdue timer sends the user's data.
            if matches!(record, Record::Timer { .. }) {
                left.extend(self.filter.take_events().into_iter().map(|event| (line, event)));
            }
            let is_manager = matches!(&record, Record::Grant { actions, .. } if actions.has(Action::Manage));
            let (kind, had_content) = (kind_of(&record), has_content(&record));
            let passed = self.filter.pass(record).map_err(refusal)?;
            if passed.as_ref().is_none_or(|record| had_content && !has_content(record)) {
                self.left_out.add_kind(kind);
            }
            match passed {
                None => self.has_lost_manager |= is_manager,
                Some(Record::Grant { user, actions, since }) if self.keeps_grants && !actions.is_empty() => {
                    if self.saved.insert(user.clone(), (line, Grant::new(user, actions, since))).is_some() {
                        return Err(Error::bad_request(format!("line {line}: the user has a grant already")));
                    }
                    if self.saved.len() > GRANTS_MAX as usize {
                        return Err(Error::bad_request(format!("line {line}: the room has too many grants")));
                    }
                }
                Some(Record::Grant { user, actions, since }) if self.decides_members => {
                    self.staged.insert(user.clone(), actions);
                    left.push((line, Record::Grant { user, actions, since }));
                }
                Some(
                    record @ (Record::Description { .. } | Record::Notify(..) | Record::Restriction(..)),
                ) if self.source_of_settings().is_some() => {
                    match self.saved_settings.len() <= SETTINGS_MAX as usize + RESTRICTIONS_MAX as usize {
                        true => self.saved_settings.push(record),
                        false => self.left_out.add_record(&record),
                    }
                }
                Some(record) => left.push((line, record)),
            }
        }
        Ok(left)
    }

    /// The items and events that follow the export's records.
    pub(crate) fn announcements(&mut self) -> Box<dyn Iterator<Item = Numbered> + Send + '_> {
        let now = self.import.rooms.host().clock().now();
        Box::new(
            self.filter.announcements(&self.import.room, now, MessageId::generate).map(|record| (0, record)),
        )
    }

    /// Reads what the originals have added to their logs. Call it before [`Removals::grants`], so that no change falls between them.
    pub(crate) async fn catch_up(&self) -> Result<CatchUp, Error> {
        let host = self.import.rooms.host();
        let mut catch_up = CatchUp {
            redactions: Vec::new(),
            replaced: None,
            keeps_grants: false,
            settings_revision: None,
            has_lost_manager: false,
            keep_ms: host.keep_deleted_ms().filter(|_| self.import.replace && host.is_upgrade_finished()),
            former_grants: Vec::new(),
        };
        for original in &self.originals {
            let Some(mut seen) = original.seen else { continue };
            let mut expected = seen.uncounted;
            let mut count = PAGE_MAX;
            while count == PAGE_MAX && catch_up.redactions.len() <= CATCH_UP_MAX {
                let answer = self.ask_again(original, Question::Log(seen.next)).await?;
                seen = position(&answer).ok_or_else(overtaken)?;
                count = answer.log.map_or(0, |log| log.count);
                expected += count as u64;
                catch_up.redactions.extend(answer.redacted);
            }
            // Retention may have trimmed a removal before it was read.
            if seen.uncounted != expected || catch_up.redactions.len() > CATCH_UP_MAX {
                return Err(overtaken());
            }
            if original.name == self.import.room {
                catch_up.replaced = Some(seen);
                catch_up.keeps_grants = self.keeps_grants;
            }
        }
        Ok(catch_up)
    }

    /// The grants that take the place of those that [`Removals::filter`] has held back. `catch_up` is told if a manager is missing.
    pub(crate) async fn grants(&mut self, catch_up: &mut CatchUp) -> Result<Vec<Numbered>, Error> {
        let current = self.originals.iter().find(|original| self.keeps_grants && original.is_granted);
        let mut grants = match current {
            Some(original) => self.current_grants(original).await?,
            None => self.saved.clone(),
        };
        let managers = grants.values().filter(|(_, grant)| grant.actions.has(Action::Manage));
        let managers: Vec<_> = managers.map(|(_, grant)| grant.user.clone()).collect();
        let users: Vec<_> = grants.keys().cloned().collect();
        for latest in self.revocations_of(&users, current.is_some()).await? {
            grants.entry(latest.user).and_modify(|(_, grant)| {
                (grant.actions, grant.since) =
                    narrow_grant((grant.actions, grant.since), (latest.actions, latest.since), self.log());
            });
        }
        // A running erasure may not have reached the original yet.
        for erased in erasures(&self.import.rooms)?.iter().filter(|erased| erased.finished.is_none()) {
            grants.remove(&erased.user);
        }
        grants.retain(|_, (_, grant)| !grant.actions.is_empty());
        let is_given = |saved: &Grant| {
            grants.get(&saved.user).is_some_and(|(_, it)| includes(it.actions, saved.actions))
        };
        let withheld = self.saved.values().filter(|(_, saved)| !is_given(saved)).count();
        self.left_out.add("grant", withheld as u64);
        // Today's grants have the successors of the export's managers already.
        let has_lost_manager = (self.has_lost_manager && current.is_none())
            || managers.iter().any(|user| !grants.contains_key(user));
        catch_up.has_lost_manager = has_lost_manager && self.import.rooms.host().is_upgrade_finished();
        Ok(grants
            .into_values()
            .map(|(line, Grant { user, actions, since, .. })| (line, Record::Grant { user, actions, since }))
            .collect())
    }

    /// The members of the replaced room from whom the file takes actions, if it decides who stays. So no restore gives them back.
    pub(crate) async fn former_grants(&self) -> Result<Vec<(UserId, Actions)>, Error> {
        let replaced = self.originals.iter().find(|it| it.name == self.import.room && it.is_granted);
        let records_revocations = self.decides_members && self.import.rooms.host().is_upgrade_finished();
        let Some(replaced) = replaced.filter(|_| records_revocations) else { return Ok(Vec::new()) };
        let grants = self.current_grants(replaced).await?.into_values();
        let mut former: Vec<_> = grants.map(|(_, grant)| (grant.user, grant.actions)).collect();
        former.retain(|(user, actions)| {
            self.staged.get(user).is_none_or(|staged| !includes(*staged, *actions))
        });
        if former.len() > FORMER_GRANTS_MAX {
            let why = format!(
                "the file takes actions from {} members, and an import from at most {FORMER_GRANTS_MAX}: revoke some first",
                former.len()
            );
            return Err(Error::new(ErrorCode::TooLarge, why));
        }
        Ok(former)
    }

    /// The latest grants of those of these users who have lost actions, as the originals and the export know them.
    async fn revocations_of(&self, users: &[UserId], has_current_grants: bool) -> Result<Vec<Grant>, Error> {
        let of_export = self.revocations.iter().filter(|_| !has_current_grants);
        let mut of_export: BTreeMap<_, _> = of_export.map(|grant| (&grant.user, grant)).collect();
        // The current grants include their room's revocations.
        let source_of_grants = self.originals.iter().position(|original| original.is_granted);
        let mut revocations = Vec::new();
        for (_, original) in self.originals.iter().enumerate().filter(|(at, _)| Some(*at) != source_of_grants)
        {
            for users in users.chunks(PAGE_MAX) {
                for latest in self.ask_again(original, Question::Revoked(users.to_vec())).await?.grants {
                    // The user may have been granted again after the removal that the export names.
                    if original.name == self.exported
                        && of_export.get(&latest.user).is_some_and(|named| named.recorded < latest.recorded)
                    {
                        of_export.remove(&latest.user);
                    }
                    revocations.push(latest);
                }
            }
        }
        Ok(of_export.into_values().cloned().chain(revocations).collect())
    }

    /// The original whose description, settings and restrictions replace the export's.
    fn source_of_settings(&self) -> Option<&Original> {
        self.originals.iter().find(|original| self.keeps_settings && original.seen.is_some())
    }

    /// Today's description, settings and restrictions. No item records their changes, so `catch_up` is told which revision these are.
    pub(crate) async fn settings(&mut self, catch_up: &mut CatchUp) -> Result<Vec<Numbered>, Error> {
        let Some(original) = self.source_of_settings() else { return Ok(Vec::new()) };
        let answer = self.ask_again(original, Question::Description).await?;
        let Description { meta, receipts, revision } = answer.description.ok_or_else(overtaken)?;
        catch_up.settings_revision = (original.name == self.import.room).then_some(revision);

        let mut settings = BTreeMap::new();
        for level in NotifyLevel::ALL {
            let question = |after| Question::Settings(level, after);
            settings.extend(self.read_pages(original, question, |answer| answer.settings).await?);
        }
        let mut restrictions =
            self.read_pages(original, Question::Restrictions, |answer| answer.restrictions).await?;
        // A running erasure may not have reached the original yet.
        for erased in erasures(&self.import.rooms)?.iter().filter(|erased| erased.finished.is_none()) {
            settings.remove(&erased.user);
            restrictions.remove(&erased.user);
        }

        let now = self.import.rooms.host().clock().now();
        for saved in &self.saved_settings {
            let is_current = match saved {
                Record::Notify(user, setting) => settings.get(user) == Some(setting),
                Record::Restriction(user, until) => *until <= now || restrictions.get(user) == Some(until),
                Record::Description { meta: saved, receipts: had } => {
                    saved.as_deref() == meta.as_deref() && *had == receipts
                }
                _ => true,
            };
            if !is_current {
                self.left_out.add_record(saved);
            }
        }

        let mut records =
            vec![Record::Description { meta: meta.map(Into::into), receipts: receipts && self.keeps_grants }];
        records.extend(settings.into_iter().map(|(user, setting)| Record::Notify(user, setting)));
        records.extend(restrictions.into_iter().map(|(user, until)| Record::Restriction(user, until)));
        Ok(records.into_iter().map(|record| (0, record)).collect())
    }

    pub(crate) fn into_left_out(self) -> LeftOut {
        self.left_out
    }

    async fn read_pages<T>(
        &self,
        original: &Original,
        question: impl Fn(Option<UserId>) -> Question,
        page_of: impl Fn(Answer) -> Vec<(UserId, T)>,
    ) -> Result<BTreeMap<UserId, T>, Error> {
        let mut all = BTreeMap::new();
        let mut after = None;
        loop {
            let page = page_of(self.ask_again(original, question(after)).await?);
            after = page.get(PAGE_MAX - 1).map(|(last, _)| last.clone());
            all.extend(page);
            if after.is_none() {
                return Ok(all);
            }
        }
    }

    fn log(&self) -> RestoredLog<'_> {
        RestoredLog { ancestors: &self.ancestors, end: self.filter.next_offset() }
    }

    async fn current_grants(&self, original: &Original) -> Result<BTreeMap<UserId, (usize, Grant)>, Error> {
        let mut grants = BTreeMap::new();
        let mut after = None;
        loop {
            let Answer { life, described, grants: page, .. } =
                self.ask_again(original, Question::Grants(after)).await?;
            let present = described.as_ref().map(Lineage::from).or(life.map(Lineage::from));
            after = page.get(PAGE_MAX - 1).map(|last| last.user.clone());
            for mut grant in page {
                let saved = self.saved.get(&grant.user).map(|(_, saved)| saved.since);
                grant.since = grant.since.carry(present.as_ref(), self.log(), saved);
                grants.insert(grant.user.clone(), (0, grant));
            }
            if after.is_none() {
                return Ok(grants);
            }
        }
    }

    /// Refuses if an erasure has begun that concerns the staged room. One that begins later waits for commands in flight, and so
    /// finds the room.
    pub(crate) fn check_erasures(&self) -> Result<(), Error> {
        let has_missed =
            erasures(&self.import.rooms)?.iter().any(|erased| self.filter.has_missed(&self.exported, erased));
        if has_missed { Err(overtaken()) } else { Ok(()) }
    }

    /// Asks an original, which must not have been deleted or replaced since it was found.
    async fn ask_again(&self, original: &Original, question: Question) -> Result<Answer, Error> {
        let answer = self.ask(&original.name, question).await?;
        let life = original.seen.map(|seen| seen.life);
        if life.is_none() || answer.life == life { Ok(answer) } else { Err(overtaken()) }
    }

    async fn ask(&self, name: &RoomName, question: Question) -> Result<Answer, Error> {
        self.import.ask(name, &Query { created: self.created, question }).await
    }
}

pub(crate) fn has_content(record: &Record) -> bool {
    matches!(record, Record::Message(item) if item.has_content())
}

pub(crate) fn includes(actions: Actions, others: Actions) -> bool {
    others.iter().all(|action| actions.has(action))
}

fn position(answer: &Answer) -> Option<Position> {
    answer.life.zip(answer.log).map(|(life, log)| Position { life, next: log.next, uncounted: log.uncounted })
}

pub(crate) fn erasures(rooms: &Rooms) -> Result<Vec<Erased>, Error> {
    let unreadable =
        |why| Error::new(ErrorCode::Internal, format!("the record of an erasure is unreadable: {why}"));
    rooms.host().erasures().iter().map(|record| Erased::decode(record).map_err(unreadable)).collect()
}

pub(crate) fn refusal(error: FilterError) -> Error {
    let code = match error {
        FilterError::Erased(_) => ErrorCode::Gone,
        FilterError::TooManyRemovals => ErrorCode::TooLarge,
    };
    Error::new(code, error.to_string())
}

pub(crate) fn overtaken() -> Error {
    Error::new(
        ErrorCode::Conflict,
        "nothing was imported, because that might undo a removal or a setting that was made meanwhile: run it again",
    )
}
