//! The units that a page takes of its connection for a reply that is not made yet.
//!
//! Seven pages fill a connection, which is then not read. That is right for a client that does not read its replies. But pages that wait
//! for a frozen owner must not hold up the client's other rooms, so an overdue page gives most of its units back.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_limits::units::READ_UNITS;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

const OVERDUE_AFTER: Duration = Duration::from_millis(250);
/// The other quarter bounds the number of overdue pages.
const RETURNED_UNITS: usize = READ_UNITS as usize / 4 * 3;

/// The units that a page holds only until it is overdue.
pub(crate) struct PageUnits {
    units: Arc<Mutex<Option<OwnedSemaphorePermit>>>,
    _timer: AbortOnDropHandle<()>,
}

impl PageUnits {
    pub(crate) fn split_from(all: &mut OwnedSemaphorePermit) -> Self {
        let units = Arc::new(Mutex::new(all.split(RETURNED_UNITS)));
        let held = units.clone();
        let timer = tokio::spawn(async move {
            sleep(OVERDUE_AFTER).await;
            *held.lock() = None;
        });
        Self { units, _timer: AbortOnDropHandle::new(timer) }
    }

    /// The reply is made, and keeps the units unless it was overdue.
    pub(crate) fn merge_into(self, all: &mut OwnedSemaphorePermit) {
        if let Some(units) = self.units.lock().take() {
            all.merge(units);
        }
    }
}
