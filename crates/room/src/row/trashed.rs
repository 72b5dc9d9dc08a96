//! The mark of a room in the trash.

use roomkeeper_types::Timestamp;

/// A timer that becomes due in the trash is moved by this much, about 570,000 years. So it stays in the outbox, keeps its order, and
/// never fires. Replicas agree on it: never change it.
const SUSPENSION_MS: u64 = 1 << 54;

/// When a room entered the [trash](crate::trash), and when it leaves. A part of the room's row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trashed {
    /// Stamp of the entry that deleted it.
    pub deleted: Timestamp,
    /// Time of its [`DueKind::Purge`](crate::DueKind::Purge) in the due table.
    pub expires: Timestamp,
}

impl Trashed {
    /// The time under which a timer is suspended. `None`: it is already.
    pub(crate) fn suspended(time: Timestamp) -> Option<Timestamp> {
        (time.millis() < SUSPENSION_MS).then(|| Timestamp(time.millis() + SUSPENSION_MS))
    }

    /// The time for which a timer in the trash was set, whether it is suspended or not.
    pub(crate) fn resumed(time: Timestamp) -> Timestamp {
        time.millis().checked_sub(SUSPENSION_MS).map_or(time, Timestamp)
    }
}
