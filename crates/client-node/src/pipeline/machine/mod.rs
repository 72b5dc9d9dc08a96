//! A pipeline's decisions. Nothing here waits, locks, sends or reads a clock.
//!
//! - [`Machine`]: where a join goes, what follows the loss of an owner, and when publishes are taken again.
//! - [`roomkeeper_host::order`]: what each outcome of a publish means for the others.
//! - `resumption`: how views continue under the next owner.

pub(super) mod resumption;
#[cfg(test)]
mod traces_test;

use std::time::Duration;

use roomkeeper_host::order::WindowStatus;
use roomkeeper_owner::is_served_by_owner;
use roomkeeper_protocol::Join;
use tokio::time::Instant;

/// How long a bound client stays connected after `moved`.
const LINGER: Duration = Duration::from_millis(250);

/// Whose commands a pipeline carries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// A client that stays when the room moves.
    Multiplexed,
    /// A client that is sent to the room's next owner.
    Bound,
}

/// What serves a join.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum JoinRoute {
    /// This node's mirror, without an upstream.
    Mirror,
    /// This node's mirror for as long as the upstream lasts, unless this node owns the room.
    MirrorIfLinked,
    Upstream,
}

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
    /// Some of it ends with the upstream.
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
    Close,
}

/// What a pipeline has told its client.
pub(super) struct Machine {
    role: Role,
    /// Whether the client knows that the window is fenced.
    is_fence_told: bool,
    /// Set once a bound client knows that the room has moved.
    leaving: Option<Instant>,
}

impl Machine {
    pub(super) fn new(role: Role) -> Self {
        Self { role, is_fence_told: false, leaving: None }
    }

    /// When the client is closed, unless publishes are still in flight then.
    pub(super) fn leaving(&self) -> Option<Instant> {
        self.leaving
    }

    /// Whether the window makes the pipeline give its upstream up.
    pub(super) fn has_failed(&self, window: WindowStatus) -> bool {
        window.is_broken || (window.is_fenced() && !self.is_fence_told)
    }

    pub(super) fn route(&self, join: &Join) -> JoinRoute {
        if is_served_by_owner(join) {
            return JoinRoute::Upstream;
        }
        match self.role {
            Role::Multiplexed => JoinRoute::Mirror,
            Role::Bound => JoinRoute::MirrorIfLinked,
        }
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
        let starts_afresh = match self.role {
            // A client that had not joined has no other reason to leave.
            Role::Multiplexed => !had_joined,
            Role::Bound => false,
        };
        starts_afresh && self.on_join(window, arrived)
    }

    /// Publishes have found no owner in time, and have fenced the window. Returns whether the client has yet to get `moved`.
    pub(super) fn on_no_owner(&mut self, now: Instant) -> bool {
        let was_told = std::mem::replace(&mut self.is_fence_told, true) || self.leaving.is_some();
        if self.role == Role::Bound {
            self.leaving.get_or_insert(now);
        }
        !was_told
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
        now: Instant,
    ) -> Vec<Step> {
        let is_bound = self.role == Role::Bound;
        assert!(is_bound || self.leaving.is_none(), "only a bound client leaves with its room");
        let is_refused = window.outage.is_some() && owner != OwnerState::Gone;
        let has_moved = owner != OwnerState::Current && !is_refused;
        let is_fence_new =
            !self.is_fence_told && (window.is_fenced() || (window.has_publishes && !has_moved));
        self.is_fence_told |= is_fence_new;

        let mut steps = Vec::new();
        if has_moved && !is_fence_new && !is_bound && receiving == Receiving::Resumable {
            steps.push(Step::Resume);
        } else {
            steps.push(Step::Unsubscribe);
            if is_refused {
                // Before `moved`, so that the client learns the cause.
                steps.push(Step::Fail);
            }
            // A bound client would report `moved` instead of the outage. Closing its socket is enough.
            let needs_hint =
                if is_bound { !is_refused } else { receiving != Receiving::Nothing || is_fence_new };
            if needs_hint && self.leaving.is_none() {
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
        if is_bound && has_moved {
            self.leaving.get_or_insert(now + LINGER);
        } else if is_bound {
            steps.push(Step::Close);
        }
        assert!(
            !window.has_publishes || steps.contains(&Step::Fail) != steps.contains(&Step::Resend),
            "publishes in flight either fail or go to the next owner"
        );
        steps
    }
}
