//! Waits out a storage that is down or overloaded.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use roomkeeper_net::{Backoff, Jitter};
use roomkeeper_objects::Unavailable;
use tokio::time::{Instant, sleep};

/// How long one request is repeated.
const OUTAGE_MAX: Duration = Duration::from_secs(15 * 60);
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Is told the cause when an outage begins, and `None` when it ends.
pub type OnOutage = Arc<dyn Fn(Option<&str>) + Send + Sync>;

/// Repeats the requests to one place.
#[derive(Default)]
pub(super) struct Outages {
    observer: Option<OnOutage>,
    /// Until the server has answered once, a failed connection more likely means a wrong address, and is reported at once.
    has_answered: AtomicBool,
    is_down: AtomicBool,
}

impl Outages {
    pub(super) fn new(observer: OnOutage) -> Self {
        Self { observer: Some(observer), ..Self::default() }
    }

    /// Each attempt is a new request, with a new signature and current credentials.
    pub(super) async fn retry<T, F>(&self, request: impl Fn() -> F) -> object_store::Result<T>
    where
        F: Future<Output = object_store::Result<T>>,
    {
        let began = Instant::now();
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX, Jitter::Half);
        loop {
            let result = request().await;
            let cause = match result.as_ref().err().and_then(Unavailable::cause_of) {
                Some(Unavailable::Unreachable(_)) if !self.has_answered.load(Ordering::Relaxed) => {
                    return result;
                }
                cause => cause.map(ToString::to_string),
            };
            self.has_answered.store(true, Ordering::Relaxed);
            if self.is_down.swap(cause.is_some(), Ordering::Relaxed) != cause.is_some()
                && let Some(observer) = &self.observer
            {
                observer(cause.as_deref());
            }
            if cause.is_none() || began.elapsed() >= OUTAGE_MAX {
                return result;
            }
            sleep(backoff.next_pause()).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use super::*;

    async fn outlasts(outages: &Outages, minutes: u64, kind: fn(String) -> Unavailable) -> bool {
        let end = Instant::now() + Duration::from_secs(60 * minutes);
        let request = || async move {
            let source = Box::new(kind("down".to_owned()));
            if Instant::now() < end {
                Err(object_store::Error::Generic { store: "S3", source })
            } else {
                Ok(())
            }
        };
        outages.retry(request).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn outage_of_minutes_is_reported_and_waited_out_but_a_wrong_address_is_not() {
        let told = Arc::new(Mutex::new(Vec::new()));
        let telling = told.clone();
        let outages = Outages::new(Arc::new(move |cause| telling.lock().push(cause.is_some())));
        assert!(!outlasts(&outages, 1, Unavailable::Unreachable).await);
        assert!(outlasts(&outages, 14, Unavailable::Busy).await);
        assert!(outlasts(&outages, 14, Unavailable::Unreachable).await);
        assert!(!outlasts(&outages, 16, Unavailable::Busy).await);
        assert_eq!(*told.lock(), [true, false, true, false, true]);
    }
}
