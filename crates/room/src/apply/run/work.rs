//! Counts the work of applying commands, and bounds that of one entry.
//!
//! A small command can cause much work: a redaction rewrites a hundred edits, and a publish trims a thousand messages. Work is counted in
//! **units**: one for each stored item, and one for each [`UNIT_BYTES`] of them.
//!
//! From format 5 on, the count decides what an entry does. So it includes the items that the run has in memory, and does not depend on
//! how entries are cut into runs. Replicas agree on the constants and on what is counted: never change them.

use std::cell::{Cell, RefCell};
use std::collections::{HashMap, HashSet};

use roomkeeper_types::{RoomName, UserId};

use super::overlay::Run;
use crate::entry::command::{Command, Rules};
use crate::entry::due::HoldId;
use crate::{Rows, RowsError};

/// Bytes that cost as much as one lookup.
pub const UNIT_BYTES: u64 = 4 << 10;
/// The work of any command that is not worth counting.
pub const FREE_UNITS: u64 = 16;
/// The uncounted work of each message of a command, which may continue a stream and displace another message.
const FREE_UNITS_PER_MESSAGE: u64 = 4;

/// A command that can leave work for later stops after this much.
const COMMAND_UNITS_MAX: u64 = 8_192;
const COMMAND_BYTES_MAX: u64 = 8 << 20;
/// From format 6 on, a command removes content in steps of this much, which is about 128 items.
const STEP_UNITS: u64 = 256;
/// A sender's further commands in an entry are deferred after this much extra work.
const SENDER_UNITS_MAX: u64 = 1_024;
/// All further commands are deferred after the work of this many such senders.
const SENDERS_MAX: u64 = 4;

/// The work of the current command.
#[derive(Default)]
pub(crate) struct Meter {
    items: Cell<u64>,
    bytes: Cell<u64>,
    /// Each hold counts once. Looked up only.
    holds: RefCell<HashSet<HoldId>>,
    /// Units that the command leaves to sweeps. Its sender pays for them, but they do not fill the entry.
    pub(crate) postponed: u64,
    /// The units of the run's earlier commands.
    earlier: u64,
    /// See [`Applier::giving_up_after`](crate::Applier::giving_up_after).
    pub(crate) run_units_max: Option<u64>,
}

impl Meter {
    pub(crate) fn begin_command(&mut self) {
        self.earlier += self.units();
        self.postponed = 0;
        self.items.set(0);
        self.bytes.set(0);
        self.holds.get_mut().clear();
    }

    pub(crate) fn count(&self, items: usize, bytes: usize) -> Result<(), RowsError> {
        self.items.set(self.items.get() + items as u64);
        self.bytes.set(self.bytes.get() + bytes as u64);
        match self.run_units_max {
            Some(max) if self.earlier + self.units() > max => Err(RowsError::NotInMemory),
            Some(_) | None => Ok(()),
        }
    }

    /// Whether the command meets this hold for the first time.
    pub(crate) fn is_new_hold(&self, hold: HoldId) -> bool {
        self.holds.borrow_mut().insert(hold)
    }

    pub(crate) fn units(&self) -> u64 {
        self.items.get() + self.bytes.get() / UNIT_BYTES
    }

    fn is_spent(&self) -> bool {
        self.units() >= COMMAND_UNITS_MAX || self.bytes.get() >= COMMAND_BYTES_MAX
    }
}

impl<R: Rows> Run<'_, R> {
    /// Whether the command must leave the rest of its work for later.
    pub(crate) fn is_spent(&self) -> bool {
        self.rules >= Rules::Format5 && self.meter.is_spent()
    }

    /// Whether the command must leave further content for a later one to remove.
    pub(crate) fn has_done_step(&self) -> bool {
        self.meter.units() >= STEP_UNITS
    }

    /// Whether the command has read much, and from more than one hold.
    pub(crate) fn has_read_many_holds(&self) -> bool {
        self.is_spent() && self.meter.holds.borrow().len() > 1
    }

    /// As [`Run::is_spent`], for a command that fails if it stops, and so may do several times as much.
    pub(crate) fn is_overspent(&self) -> bool {
        self.rules >= Rules::Format5 && self.meter.units() >= 4 * COMMAND_UNITS_MAX
    }

    /// Whether trimming has spent its bytes. Its number of items has a separate bound.
    pub(crate) fn has_spent_bytes(&self) -> bool {
        self.rules >= Rules::Format5 && self.meter.bytes.get() >= COMMAND_BYTES_MAX
    }
}

/// Who pays for a command, and how much of its work its own size has paid for.
pub(crate) struct Payer {
    /// `None`: the shard's owner, an operator or an app.
    pub(crate) user: Option<UserId>,
    free_units: u64,
}

impl Payer {
    pub(crate) fn of(command: &Command) -> Self {
        let messages = match command {
            Command::Publish(publish) => &publish.messages[..],
            Command::Hold(hold) => &hold.messages[..],
            _ => &[],
        };
        let bytes: u64 = messages.iter().map(|new| new.payload.bytes.len() as u64).sum();
        let free_units = FREE_UNITS + FREE_UNITS_PER_MESSAGE * (messages.len() as u64 + bytes / UNIT_BYTES);
        Self { user: command.user().cloned(), free_units }
    }

    /// The work beyond what is free.
    pub(crate) fn extra(&self, units: u64) -> u64 {
        units.saturating_sub(self.free_units)
    }
}

/// Decides which commands of an entry are deferred. Its collections are looked up only.
#[derive(Default)]
pub(crate) struct EntryBudget {
    /// The extra work of each sender, up to [`SENDER_UNITS_MAX`].
    senders: HashMap<Option<UserId>, u64>,
    all: u64,
    /// Rooms with a deferred command, which no later one may overtake.
    waiting: HashSet<RoomName>,
}

impl EntryBudget {
    pub(crate) fn defers(&mut self, command: &Command, payer: &Payer) -> bool {
        if self.all < SENDER_UNITS_MAX {
            return false;
        }
        let is_deferred = self.all >= SENDERS_MAX * SENDER_UNITS_MAX
            || self.senders.get(&payer.user) == Some(&SENDER_UNITS_MAX)
            || command.room().is_some_and(|room| self.waiting.contains(room));
        self.waiting.extend(command.room().filter(|_| is_deferred).cloned());
        is_deferred
    }

    pub(crate) fn spend(&mut self, payer: &Payer, extra: u64) {
        let spent = self.senders.entry(payer.user.clone()).or_default();
        let added = extra.min(SENDER_UNITS_MAX - *spent);
        *spent += added;
        self.all += added;
    }
}
