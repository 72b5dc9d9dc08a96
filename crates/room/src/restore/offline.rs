//! Changes a shard that a restore has filled, and that has no log yet.

use bytes::Bytes;
use roomkeeper_types::{LifeId, LogPosition, MessageId, Offset, ShardCount, ShardId, Timestamp};

use crate::apply::{Applier, Outcome};
use crate::entry::command::{Batch, Command, Rules};
use crate::entry::due::{Due, DueKind, TellId};
use crate::entry::quotas::Quotas;
use crate::row::TellRow;
use crate::{Rows, RowsError, Write};

/// A shard with one replica that does not run.
pub struct OfflineShard<'a, R> {
    /// Its rows.
    pub rows: &'a R,
    /// Changes them.
    pub write: fn(&R, &[Write]) -> Result<(), RowsError>,
    /// The shard.
    pub shard: ShardId,
    /// How many the cluster has.
    pub shards: ShardCount,
    /// The position after which its log will begin.
    pub at: LogPosition,
    /// The time of the restore.
    pub now: Timestamp,
}

impl<R: Rows> OfflineShard<'_, R> {
    /// Applies a command that creates no room or hold, because all commands share one position.
    ///
    /// # Errors
    /// The rows cannot be read or written, or the command is refused.
    pub fn apply(&self, command: Command) -> Result<(), RowsError> {
        let batch =
            Batch { time: self.now, quotas: Quotas::NONE, rules: Rules::Format4, commands: vec![command] };
        let mut applier = Applier::new(self.rows, self.shard, self.shards);
        match applier.apply(self.at, batch, &mut Vec::new())?.pop() {
            Some(Outcome::Refused(refusal)) => Err(RowsError::Io(refusal.into())),
            _ => (self.write)(self.rows, &applier.into_writes()),
        }
    }

    /// Gives a room's app a timer that fires before all others, unless the room is deleted.
    ///
    /// # Errors
    /// The rows cannot be read or written.
    pub fn add_timer(&self, life: LifeId, id: MessageId, event: Bytes) -> Result<(), RowsError> {
        let mut applier = Applier::new(self.rows, self.shard, self.shards);
        let slot = applier.overlay.find_life(life)?;
        if let Some((room, run)) = slot.and_then(|slot| applier.overlay.open(slot))
            && let Some(app) = &mut room.row.app
        {
            // No command writes a key with this time.
            let due = |place| Due {
                time: Timestamp(0),
                life,
                what: DueKind::Tell(TellId { at: Offset(0), place }),
            };
            // Starts at the id's last bytes, so that many timers do not probe the same places.
            let mut place = u128::from_be_bytes(id.0) as u32 >> 1;
            while run.due(&due(place))?.is_some() {
                place += 1;
            }
            let tell = TellRow { id, from: room.row.name.clone(), to: room.row.name.clone(), event }.encode();
            app.bytes += tell.len() as u64;
            room.changed = true;
            run.put_due_with(due(place), tell);
        }
        (self.write)(self.rows, &applier.into_writes())
    }
}
