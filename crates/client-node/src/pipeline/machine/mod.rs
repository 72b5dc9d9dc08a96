//! A pipeline's decisions. Nothing here waits, locks, sends or reads a clock.
//!
//! - [`Machine`]: what follows the loss of an owner, and when publishes are taken again.
//! - [`roomkeeper_host::order`]: what each outcome of a publish means for the others.
//! - `resumption`: how views continue under the next owner.

pub(super) mod resumption;
#[cfg(test)]
mod traces_test;

use roomkeeper_host::order::WindowStatus;
use tokio::time::Instant;

/// What has become of an upstream's owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OwnerState {
    Current,
    /// It has ended the upstream with a `moved` that names itself.
    Fencing,
    Gone,
}

/// What the client receives of the room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Receiving {
    Nothing,
    /// All of it can outlast the upstream.
    Resumable,
    /// The upstream has yet to answer a watch, and that reply could follow a newer value of the next owner.
    Tied,
}

/// What a pipeline waits for, briefly, before it decides about a loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    /// The log may learn of a move before this node does.
    EndOfOwnership,
    /// What was proposed in time may still be committed.
    Outcomes,
    Nothing,
}

/// One thing that a pipeline does after a loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// Watch the views again at the next owner.
    Resume,
    /// End the subscription and the views.
    Unsubscribe,
    /// Answer the publishes in flight as unknown.
    Fail,
    /// Push `moved` with the next owner.
    NameNextOwner,
    /// Push `moved` with whichever node owns the room.
    NameOwner,
    Abandon,
    /// That node takes no more publishes of the room before a leave, and may own it again. No join of the client reaches it.
    ReopenAtOwner,
    /// Hand the publishes in flight to the next owner.
    Resend,
}

/// What a pipeline has told its client.
#[derive(Default)]
pub(super) struct Machine {
    /// Whether the client knows that the window is fenced.
    is_fence_told: bool,
}

impl Machine {
    /// Whether the window makes the pipeline give its upstream up.
    pub(super) fn has_failed(&self, window: WindowStatus) -> bool {
        window.is_broken || (window.is_fenced() && !self.is_fence_told)
    }

    /// Whether the client sent a command before it could know that a publish is unknown. It may have sent more publishes behind it.
    pub(super) fn predates_fence(&self, window: WindowStatus, arrived: Instant) -> bool {
        window.fenced.is_some_and(|fenced| fenced > arrived)
    }

    /// A join has succeeded. Returns whether the window reopens.
    pub(super) fn on_join(&mut self, window: WindowStatus, arrived: Instant) -> bool {
        let reopens = !self.predates_fence(window, arrived);
        self.is_fence_told &= !reopens;
        reopens
    }

    /// Handles a leave. Returns whether the window reopens.
    pub(super) fn on_leave(&mut self, had_joined: bool, window: WindowStatus, arrived: Instant) -> bool {
        // A client that had not joined has no other reason to leave.
        !had_joined && self.on_join(window, arrived)
    }

    /// Publishes have found no owner in time, and have fenced the window. Returns whether the client has yet to get `moved`.
    pub(super) fn on_no_owner(&mut self) -> bool {
        !std::mem::replace(&mut self.is_fence_told, true)
    }

    pub(super) fn before_loss(window: WindowStatus, owner: OwnerState) -> Wait {
        if window.is_broken && owner == OwnerState::Current {
            Wait::EndOfOwnership
        } else if window.is_fenced() {
            Wait::Nothing
        } else {
            Wait::Outcomes
        }
    }

    /// The upstream is lost, or the window has failed. Returns what to do, in order.
    pub(super) fn on_loss(
        &mut self,
        window: WindowStatus,
        owner: OwnerState,
        receiving: Receiving,
    ) -> Vec<Step> {
        let is_refused = window.outage.is_some() && owner != OwnerState::Gone;
        let has_moved = owner != OwnerState::Current && !is_refused;
        let is_fence_new =
            !self.is_fence_told && (window.is_fenced() || (window.has_publishes && !has_moved));
        self.is_fence_told |= is_fence_new;

        let mut steps = Vec::new();
        if has_moved && !is_fence_new && receiving == Receiving::Resumable {
            steps.push(Step::Resume);
        } else {
            steps.push(Step::Unsubscribe);
            if is_refused {
                // Before `moved`, so that the client learns the cause.
                steps.push(Step::Fail);
            }
            if receiving != Receiving::Nothing || is_fence_new {
                steps.push(if has_moved { Step::NameNextOwner } else { Step::NameOwner });
            }
        }
        if !has_moved && !is_refused {
            steps.push(Step::Fail);
        }
        steps.push(Step::Abandon);
        if !window.is_clear() {
            steps.push(Step::ReopenAtOwner);
        }
        if has_moved && window.has_publishes {
            steps.push(Step::Resend);
        }
        assert!(
            !window.has_publishes || steps.contains(&Step::Fail) != steps.contains(&Step::Resend),
            "publishes in flight either fail or go to the next owner"
        );
        steps
    }
}
