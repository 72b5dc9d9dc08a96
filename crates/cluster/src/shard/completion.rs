//! Where the outcome of a command goes, and how the commands of one sender keep their order.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use roomkeeper_room::Outcome;
use roomkeeper_telemetry::Trace;
use tokio::time::Instant;

use crate::shard::ownership::SubmitError;

/// The pipelined commands of one sender. After one of them has failed, no queue may propose a later one: the sender will
/// repeat the failed command, which would then be stored behind it.
#[derive(Debug, Clone, Default)]
pub struct Sequence {
    has_failed: Arc<AtomicBool>,
}

impl Sequence {
    /// Keeps later commands from being proposed.
    pub fn fail(&self) {
        self.has_failed.store(true, Ordering::Release);
    }
}

/// Receives a command's outcome exactly once, and never on the caller's stack before `submit` has returned.
pub struct Completion {
    report: Box<dyn FnOnce(Result<Outcome, SubmitError>) + Send>,
    sequence: Option<Sequence>,
    trace: Trace,
    is_lazy: bool,
    arrived: Option<Instant>,
}

impl Completion {
    /// `report` must not block.
    pub fn new(report: impl FnOnce(Result<Outcome, SubmitError>) + Send + 'static) -> Self {
        Self {
            report: Box::new(report),
            sequence: None,
            trace: Trace::default(),
            is_lazy: false,
            arrived: None,
        }
    }

    /// Makes the command the next one of a sequence.
    #[must_use]
    pub fn in_sequence(self, sequence: Sequence) -> Self {
        Self { sequence: Some(sequence), ..self }
    }

    /// Has the command's stages recorded in this trace.
    #[must_use]
    pub fn traced(self, trace: Trace) -> Self {
        Self { trace, ..self }
    }

    /// Says when a client's command arrived at this node, if it may have waited before it is submitted. An erasure since then stops it.
    #[must_use]
    pub fn arrived_at(self, arrived: Instant) -> Self {
        Self { arrived: Some(arrived), ..self }
    }

    /// See [`Completion::arrived_at`]. Without it, the command arrives now.
    #[must_use]
    pub fn arrival(&self) -> Instant {
        self.arrived.unwrap_or_else(Instant::now)
    }

    /// Lets the command wait briefly for a log entry that it can share. It keeps its place in the order.
    #[must_use]
    pub fn lazy(self) -> Self {
        Self { is_lazy: true, ..self }
    }

    /// See [`Completion::lazy`].
    #[must_use]
    pub fn is_lazy(&self) -> bool {
        self.is_lazy
    }

    /// The command's trace.
    #[must_use]
    pub fn trace(&self) -> &Trace {
        &self.trace
    }

    /// Whether an earlier command of its sequence has failed, so that this one must not be proposed.
    #[must_use]
    pub fn is_behind_failure(&self) -> bool {
        self.sequence.as_ref().is_some_and(|sequence| sequence.has_failed.load(Ordering::Acquire))
    }

    /// Reports the outcome. An error fails the sequence.
    pub fn complete(self, result: Result<Outcome, SubmitError>) {
        if result.is_err() {
            self.fail_sequence();
        }
        (self.report)(result);
    }

    /// Keeps later commands of its sequence from being proposed.
    pub(crate) fn fail_sequence(&self) {
        if let Some(sequence) = &self.sequence {
            sequence.fail();
        }
    }
}
