//! Sends a publish through its room's [checks](crate::checks), and keeps later commands behind it.

use futures::future::BoxFuture;
use roomkeeper_auth::Identity;
use roomkeeper_host::window::Proposal;
use roomkeeper_host::{Completion, errors};
use roomkeeper_limits::Admitted;
use roomkeeper_limits::customers::Reservation;
use roomkeeper_protocol::Error;
use roomkeeper_room::Command;
use roomkeeper_types::Via;
use tokio::time::{Instant, timeout_at};
use tokio_util::task::TaskTracker;

use super::LocalRoom;
use crate::checks::{Job, Reply};

/// The sender's side of a publish.
pub(super) struct Waiter {
    pub(super) proposal: Proposal,
    pub(super) admitted: Admitted,
    pub(super) space: Option<BoxFuture<'static, Result<Reservation, Error>>>,
    pub(super) reply: Reply,
}

impl LocalRoom {
    /// Whether a publish must take [`LocalRoom::enter_checks`]. That is also so if its check was just removed, and an earlier publish
    /// still waits there.
    pub(super) fn is_checked(&self, identity: &Identity) -> bool {
        let checks = &self.rooms.checks;
        let has_earlier = || self.learned.in_checks.get().is_some_and(|earlier| !earlier.is_empty());
        checks.is_in_use()
            && identity.via() == Via::Client
            && !self.name.is_audit()
            && (checks.may_cover(&self.name) || has_earlier())
    }

    /// Queues a publish or a hold for the checks, which propose it if they accept it. Waits while their queue is full.
    pub(super) async fn enter_checks(&self, identity: &Identity, command: Command, waiter: Waiter) {
        let Waiter { proposal, admitted, space, reply } = waiter;
        let Proposal { arrived, deadline, sequence, trace, .. } = proposal;
        let room = self.clone();
        let propose = move |command: Command, done: Completion| -> BoxFuture<'static, ()> {
            Box::pin(async move { room.propose(command, deadline, done).await })
        };
        let in_checks = self.learned.in_checks.get_or_init(|| {
            let tracker = TaskTracker::new();
            // A closed tracker can be waited for, and still hands out tokens.
            tracker.close();
            tracker
        });
        let job = Job {
            owned: self.owned.clone(),
            room: self.name.clone(),
            from: identity.user().clone(),
            command,
            arrived,
            deadline,
            sequence,
            trace,
            admitted,
            space,
            propose: Box::new(propose),
            reply,
            _place_in_order: in_checks.token(),
        };
        self.rooms.checks.enter(job).await;
    }

    /// Waits until the pipeline's publishes have left the checks, so that a `confirm` does not overtake its hold.
    pub(super) async fn await_checks(&self, deadline: Instant) -> Result<(), Error> {
        let Some(earlier) = self.learned.in_checks.get() else { return Ok(()) };
        timeout_at(deadline, earlier.wait()).await.map_err(|_| errors::timed_out())
    }
}
