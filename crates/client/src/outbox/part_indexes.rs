//! Numbers the parts of streams, so that the server refuses a part that would follow a gap.

use std::collections::BTreeMap;

use roomkeeper_protocol::NewMessage;
use roomkeeper_types::{MessageId, StreamStep};

/// Beyond this many open streams, the oldest one's parts get no index.
const STREAMS_MAX: usize = 10_000;

/// The index of the next part of each open stream.
#[derive(Debug, Default)]
pub(super) struct PartIndexes(BTreeMap<MessageId, u32>);

impl PartIndexes {
    /// Gives a new part its index, unless it has one or its stream is unknown.
    pub(super) fn assign(&mut self, message: &mut NewMessage) {
        if let Some(part) = message.attributes.as_mut().filter(|it| it.is_part() && it.part_index.is_none()) {
            part.part_index = part.reference.and_then(|stream| self.0.get(&stream).copied());
        }
        self.note(message);
    }

    /// Notes that one part of a stream was discarded.
    pub(super) fn take_back(&mut self, stream: MessageId) {
        self.0.entry(stream).and_modify(|next| *next = next.saturating_sub(1));
    }

    /// Notes a queued message. Call it in the order of writing.
    pub(super) fn note(&mut self, message: &NewMessage) {
        let Some(attributes) = &message.attributes else { return };
        match (attributes.stream, attributes.reference, attributes.part_index) {
            (Some(StreamStep::Open), ..) => self.0.insert(message.id, 0),
            (Some(StreamStep::Part), Some(stream), Some(index)) => {
                self.0.insert(stream, index.saturating_add(1))
            }
            (Some(StreamStep::End), Some(stream), _) => self.0.remove(&stream),
            (Some(StreamStep::Part | StreamStep::End) | None, ..) => None,
        };
        if self.0.len() > STREAMS_MAX {
            self.0.pop_first();
        }
    }
}
