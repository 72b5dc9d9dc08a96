//! The reply to one command of a channel.

use std::sync::Arc;

use roomkeeper_host::errors;
use roomkeeper_host::metrics::{Asked, ServedBy};
use roomkeeper_host::window::Pending;
use roomkeeper_protocol::{Codec, CommandId, CommandKind, Error, Reply};
use roomkeeper_telemetry::Trace;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::Channel;
use super::output::Outgoing;
use crate::handle::Respond;

/// Answers one command exactly once. If it is dropped, the answer is `unavailable`.
pub(super) struct Replier {
    channel: Arc<Channel>,
    id: CommandId,
    /// `None`: the frame was not a command.
    kind: Option<CommandKind>,
    pub(super) arrived: Instant,
    pub(super) trace: Trace,
    pub(super) served_by: ServedBy,
    /// `None` once it has answered.
    units: Option<OwnedSemaphorePermit>,
}

impl Replier {
    pub(super) fn new(
        channel: Arc<Channel>,
        id: CommandId,
        kind: Option<CommandKind>,
        units: OwnedSemaphorePermit,
    ) -> Self {
        let arrived = Instant::now();
        let is_publish = kind == Some(CommandKind::Publish);
        let trace = if is_publish { channel.rooms.tracer.begin(arrived, None) } else { Trace::default() };
        Self { channel, id, kind, arrived, trace, served_by: ServedBy::Nobody, units: Some(units) }
    }

    fn send(&mut self, reply: impl FnOnce() -> Result<Reply, Error>) {
        let Some(units) = self.units.take() else { return };
        let reply = reply();
        let error = reply.as_ref().err();
        let metrics = &self.channel.rooms.metrics;
        metrics.answered(self.kind.map_or(Asked::Unreadable, Asked::Command), error);
        if self.kind == Some(CommandKind::Publish) {
            metrics.publish_took(self.served_by, self.arrived.elapsed());
            self.served_by.note_in(&self.trace);
            self.trace.finish(error.map(|error| error.code.name()));
        }
        let frame = Codec::Proto.encode_reply(self.id, &reply);
        self.channel.send(Outgoing::Frame { frame, _units: Some(units) });
    }
}

impl Respond for Replier {
    const FOLLOWS_ROOM: bool = false;

    fn respond(mut self, reply: Result<Reply, Error>) {
        self.send(|| reply);
    }
}

impl Pending for Replier {
    fn arrived(&self) -> Instant {
        self.arrived
    }

    fn trace(&self) -> &Trace {
        &self.trace
    }

    fn answer(self, reply: Result<Reply, Error>) {
        self.respond(reply);
    }
}

impl Drop for Replier {
    fn drop(&mut self) {
        self.send(|| Err(errors::no_owner()));
    }
}
