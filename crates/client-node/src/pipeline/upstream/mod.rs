//! The wall between a pipeline and its room's owner.
//!
//! - `local`: this node owns the room.
//! - `linked`: another node does. `relays`: the client's channels to such nodes.

mod linked;
mod local;
mod relays;

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use roomkeeper_delivery::views::ViewId;
use roomkeeper_host::metrics::ServedBy;
use roomkeeper_host::window::{InFlight, Proposal};
use roomkeeper_host::{Deadline, Tenure};
use roomkeeper_limits::Pause;
use roomkeeper_protocol::{Command, OwnerHint, Publish, Watch};

use super::publishes::Kept;
use crate::client::{Attempt, Responder};

pub(super) use linked::LinkedUpstream;
pub(super) use local::LocalUpstream;
pub(super) use relays::RelayPool;

/// The responder of a command that the upstream could not serve, and that goes to the room's next owner.
pub(super) type Unanswered = Option<Responder>;

/// One client's ordered way to one ownership of a room.
///
/// - Commands and notices reach the owner in the order of the calls. A future resolves when the next command may follow.
/// - Each responder is answered once, or is returned.
/// - Nothing is sent to another owner. The pipeline decides that.
pub(super) trait Upstream: Send {
    /// The node that owns the room.
    fn owner(&self) -> ServedBy;

    /// Whether it is usable, as far as this node knows.
    fn is_current(&self) -> bool;

    fn status(&self) -> Status;

    /// Ready once it is lost.
    fn poll_lost(&mut self, context: &mut Context<'_>) -> Poll<()>;

    /// The owner admits or refuses the publish. Drop the future if the upstream is lost first. `None`: it has taken the publish.
    fn publish(
        &self,
        publish: Publish,
        proposal: Proposal,
        answer: InFlight<Kept>,
    ) -> Option<BoxFuture<'static, ()>>;

    /// `responder` gets the view's first value, and the others come as pushes.
    fn watch(
        &mut self,
        view: Arc<ViewId>,
        attempt: Attempt,
        watch: Watch,
        responder: Responder,
    ) -> BoxFuture<'_, Unanswered>;

    /// Runs any other command.
    fn execute(
        &mut self,
        command: Command,
        responder: Responder,
        deadline: Deadline,
    ) -> BoxFuture<'_, Unanswered>;

    /// Does not wait.
    fn tell(&mut self, notice: Notice<'_>);
}

impl dyn Upstream {
    /// Resolves when it is lost. Cancel-safe.
    pub(super) fn lost(&mut self) -> impl Future<Output = ()> + Send + '_ {
        poll_fn(|context| self.poll_lost(context))
    }
}

/// What an upstream knows of its owner.
pub(super) struct Status {
    pub(super) tenure: Tenure,
    /// What that owner has said about the next one.
    pub(super) hint: Option<OwnerHint>,
    /// Whether it has yet to answer a command of [`Upstream::execute`].
    pub(super) owes_reply: bool,
    /// Whether the upstream has yet to answer a `watch` of the client.
    pub(super) owes_view: bool,
    /// The pause that this node's own rates impose. Another node keeps its own.
    pub(super) pause: Pause,
}

/// A change at the client's node.
pub(super) enum Notice<'a> {
    /// These views have ended.
    Unwatched(&'a [Arc<ViewId>]),
    /// The client's publishes begin anew. Another node that has refused one takes no more before this.
    Reopened,
    /// The room is served elsewhere, so the upstream counts as lost.
    Superseded,
    /// The pipeline gives it up.
    Abandoned,
}
