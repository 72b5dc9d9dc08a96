//! Brings a command to the next owner if a former one answers that it has not run it.
//!
//! Such a reply may arrive after the pipeline has taken further commands. So each command's [`Responder`] carries a [`Retry`], with which it
//! returns to the pipeline instead of answering. Publishes have their own window for that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use futures::task::AtomicWaker;
use parking_lot::Mutex;
use roomkeeper_host::{Deadline, Tenure};
use roomkeeper_protocol::Command;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::Responder;

/// The commands that one upstream has yet to answer, or has returned. Bounded by the client's units.
#[derive(Default)]
pub(crate) struct Outstanding {
    unanswered: TaskTracker,
    added: AtomicU64,
    /// By the order in which they were sent.
    returned: Mutex<BTreeMap<u64, Returned>>,
    pipeline: AtomicWaker,
}

/// A command, and the ownership that it was sent to.
pub(crate) struct Sent {
    pub(crate) command: Command,
    pub(crate) owner: Tenure,
    pub(crate) deadline: Deadline,
}

/// A command that its owner has not run.
pub(crate) type Returned = (Sent, Responder);

/// A command's way back to its pipeline. Dropping it counts as the answer.
pub(crate) struct Retry {
    outstanding: Arc<Outstanding>,
    number: u64,
    sent: Sent,
    _unanswered: TaskTrackerToken,
    _answered: DropGuard,
}

impl Outstanding {
    /// Lets a command return here if its owner does not run it. The token is cancelled when the command is answered or returned.
    pub(crate) fn add(self: &Arc<Self>, sent: Sent, responder: &mut Responder) -> CancellationToken {
        let answered = CancellationToken::new();
        responder.retry = Some(Box::new(Retry {
            outstanding: self.clone(),
            number: self.added.fetch_add(1, Ordering::Relaxed),
            sent,
            _unanswered: self.unanswered.token(),
            _answered: answered.clone().drop_guard(),
        }));
        answered
    }

    pub(crate) fn is_empty(&self) -> bool {
        // In this order, because a command is returned before it counts as answered.
        self.unanswered.is_empty() && !self.has_returned()
    }

    pub(crate) fn has_returned(&self) -> bool {
        !self.returned.lock().is_empty()
    }

    /// Ready when a command has returned.
    pub(crate) fn poll_returned(&self, context: &Context<'_>) -> Poll<()> {
        self.pipeline.register(context.waker());
        if self.has_returned() { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Resolves when every command is answered or returned.
    pub(crate) async fn settled(&self) {
        self.unanswered.close();
        self.unanswered.wait().await;
    }

    /// The returned commands, in their order. A command that returns later is dropped with this value, and so is `unavailable`.
    pub(crate) fn take_returned(&self) -> impl DoubleEndedIterator<Item = Returned> + use<> {
        std::mem::take(&mut *self.returned.lock()).into_values()
    }
}

impl Retry {
    pub(crate) fn give_back(self, responder: Responder) {
        self.outstanding.returned.lock().insert(self.number, (self.sent, responder));
        self.outstanding.pipeline.wake();
    }
}
