//! Spares the branches of a `select!` from being polled whenever another branch is woken.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures::task::AtomicWaker;

struct Signal {
    is_woken: AtomicBool,
    task: AtomicWaker,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake();
    }
}

/// Polls `future` at first, and then only after it was woken itself. `FuturesUnordered` does that too, but wakes its task once more
/// after each poll.
pub fn with_own_waker<F: Future>(mut future: Pin<&mut F>) -> impl Future<Output = F::Output> {
    let signal = Arc::new(Signal { is_woken: AtomicBool::new(true), task: AtomicWaker::new() });
    let waker = Waker::from(signal.clone());
    poll_fn(move |context| {
        signal.task.register(context.waker());
        match signal.is_woken.swap(false, Ordering::Acquire) {
            true => future.as_mut().poll(&mut Context::from_waker(&waker)),
            false => Poll::Pending,
        }
    })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::pin::pin;

    use futures::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn future_is_polled_again_only_after_its_own_wake() {
        let (polls, (sender, mut receiver)) = (Cell::new(0), oneshot::channel());
        let counted = pin!(poll_fn(|context| {
            polls.set(polls.get() + 1);
            receiver.poll_unpin(context)
        }));
        let mut future = pin!(with_own_waker(counted));
        for _ in 0..3 {
            assert_eq!(future.as_mut().now_or_never(), None);
        }
        assert_eq!(polls.get(), 1);
        sender.send(7).unwrap();
        assert_eq!(future.now_or_never(), Some(Ok(7)));
    }
}
