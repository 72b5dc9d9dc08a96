//! How many bytes of events may wait for apps, or for the log behind them. Beyond that publishers wait.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use roomkeeper_types::AppName;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Of all apps together.
const BYTES_MAX: u32 = 64 << 20;
/// Of one app, so that a slow one leaves room for the others.
const APP_BYTES_MAX: u32 = BYTES_MAX / 4;

/// One permit per byte.
pub(super) struct Budget {
    all: Arc<Semaphore>,
    /// Has an entry for each app that has had an event since the node started.
    by_app: Mutex<HashMap<AppName, Arc<Semaphore>>>,
}

/// Returns its bytes to the [`Budget`] when it is dropped.
pub(super) struct Reserved {
    _permits: [OwnedSemaphorePermit; 2],
}

impl Budget {
    pub(super) fn new() -> Self {
        Self { all: Arc::new(Semaphore::new(BYTES_MAX as usize)), by_app: Mutex::default() }
    }

    /// Waits for `bytes`, in order of arrival. Larger requests are capped at [`APP_BYTES_MAX`].
    pub(super) async fn reserve(&self, app: AppName, bytes: usize) -> Reserved {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(APP_BYTES_MAX);
        let new = || Arc::new(Semaphore::new(APP_BYTES_MAX as usize));
        let own = self.by_app.lock().entry(app).or_insert_with(new).clone();
        let take = async |from: Arc<Semaphore>| from.acquire_many_owned(bytes).await.expect("never closed");
        Reserved { _permits: [take(own).await, take(self.all.clone()).await] }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn app_that_has_used_its_part_leaves_room_for_others_until_all_is_used() {
        let budget = Budget::new();
        let reserve = |app: &str, bytes| budget.reserve(app.parse().unwrap(), bytes).boxed();
        let slow = reserve("slow", usize::MAX).now_or_never().unwrap();
        let mut waiting = reserve("slow", 1);
        assert!((&mut waiting).now_or_never().is_none());
        let _others = ["a", "b", "c"].map(|app| reserve(app, usize::MAX).now_or_never().unwrap());
        assert!(reserve("d", 1).now_or_never().is_none());
        drop(slow);
        assert!(waiting.now_or_never().is_some());
    }
}
