//! What happened to ownership and replicas, for operators: each event is a line in the log, and the last of them
//! are kept for `GET /v1/events` of the admin listener and for `roomkeeper events`.

use std::time::Duration;

use parking_lot::Mutex;
use roomkeeper_types::{Epoch, NodeId, ShardId};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::journal::{Journal, Recorded};

/// Events that are kept; older ones are only in the log.
const KEPT: usize = 2_048;

/// The kind of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EventKind {
    /// This node began to own a shard.
    Election,
    /// This node no longer owns a shard.
    StepDown,
    /// This node gave a shard to another one, as planned, or failed to.
    HandOver,
    /// A node was suspected to be dead, or the suspicion ended.
    Suspicion,
    /// This node's disk became full, or has room again; or it hangs, or answers again.
    Disk,
    /// A replica came to another node, or left it.
    Move,
    /// A replica was refused: its log or rows are not what they should be.
    Quarantine,
    /// A replica that was lost was rebuilt.
    Repair,
    /// A node joined, drains, was replaced or removed.
    Membership,
}

/// Something that happened, as this node saw it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Its kind.
    pub kind: EventKind,
    /// To which shard; none: to meta, or to a node as a whole.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard: Option<ShardId>,
    /// In which epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<Epoch>,
    /// The node that had it, or that it is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<NodeId>,
    /// The node that has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<NodeId>,
    /// Why, in words.
    pub reason: String,
    /// How long it took, in milliseconds.
    #[serde(rename = "duration_ms", default, skip_serializing_if = "Option::is_none", with = "millis")]
    pub duration: Option<Duration>,
}

impl EventKind {
    /// Every kind.
    pub const ALL: [Self; 9] = [
        Self::Election,
        Self::StepDown,
        Self::HandOver,
        Self::Suspicion,
        Self::Disk,
        Self::Move,
        Self::Quarantine,
        Self::Repair,
        Self::Membership,
    ];

    /// The kind's name, as it is serialized.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Election => "election",
            Self::StepDown => "step_down",
            Self::HandOver => "hand_over",
            Self::Suspicion => "suspicion",
            Self::Disk => "disk",
            Self::Move => "move",
            Self::Quarantine => "quarantine",
            Self::Repair => "repair",
            Self::Membership => "membership",
        }
    }
}

impl Event {
    /// An event of this kind with a reason and nothing else.
    pub fn new(kind: EventKind, reason: impl Into<String>) -> Self {
        let reason = reason.into();
        Self { kind, shard: None, epoch: None, from: None, to: None, reason, duration: None }
    }

    /// An event of this kind about a shard in an epoch.
    pub fn of(kind: EventKind, shard: ShardId, epoch: Epoch, reason: impl Into<String>) -> Self {
        Self { shard: Some(shard), epoch: Some(epoch), ..Self::new(kind, reason) }
    }
}

/// The last events of this node.
#[derive(Default)]
pub struct Events {
    kept: Mutex<Kept>,
    recorded: Notify,
}

#[derive(Default)]
struct Kept {
    /// By kind, since the node started.
    counts: [u64; EventKind::ALL.len()],
    ring: Journal<Event>,
}

impl Events {
    /// Continues the events of earlier runs, which are oldest first.
    #[must_use]
    pub fn resume(earlier: Vec<Recorded>) -> Self {
        Self {
            kept: Mutex::new(Kept { ring: Journal::resume(earlier), ..Kept::default() }),
            ..Self::default()
        }
    }

    /// Returns when an event was recorded since the previous call returned. For one caller only.
    pub async fn changed(&self) {
        self.recorded.notified().await;
    }

    /// Keeps the event, and logs it.
    pub fn record(&self, event: Event) {
        let Event { kind, shard, epoch, from, to, reason, duration } = &event;
        let text = |id: &dyn std::fmt::Display| id.to_string();
        tracing::info!(
            target: "roomkeeper::events",
            kind = ?kind,
            shard = shard.as_ref().map(|id| text(id)),
            epoch = epoch.as_ref().map(|id| text(id)),
            from = from.as_ref().map(|id| text(id)),
            to = to.as_ref().map(|id| text(id)),
            reason,
            duration = ?duration.unwrap_or_default(),
            "event"
        );
        let mut kept = self.kept.lock();
        kept.counts[event.kind as usize] += 1;
        kept.ring.push(event, KEPT);
        self.recorded.notify_one();
    }

    /// How many events of each kind there were.
    pub fn counts(&self) -> Vec<(EventKind, u64)> {
        let counts = self.kept.lock().counts;
        EventKind::ALL.into_iter().map(|kind| (kind, counts[kind as usize])).collect()
    }

    /// Events after this number that are still kept, oldest first. A number that this node has not come to is of an
    /// earlier run: then all.
    pub fn after(&self, number: u64) -> Vec<Recorded> {
        let mut events: Vec<Recorded> = self.kept.lock().ring.newest_after(number).cloned().collect();
        events.reverse();
        events
    }
}

mod millis {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(it: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
        let millis = it.map(|duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX));
        millis.serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
        Ok(Option::deserialize(from)?.map(Duration::from_millis))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_beyond_the_bound_push_out_the_oldest() {
        let events = Events::default();
        for number in 0..KEPT + 3 {
            events.record(Event::new(EventKind::Membership, number.to_string()));
        }
        let kept = events.after(0);
        assert_eq!((kept.len(), kept[0].number), (KEPT, 4));
        assert_eq!(events.after(9_000).len(), KEPT, "a number of an earlier run");
        let newest: Vec<u64> = events.after(KEPT as u64 + 1).iter().map(|event| event.number).collect();
        assert_eq!(newest, [KEPT as u64 + 2, KEPT as u64 + 3]);
        events.record(Event::new(EventKind::Election, "one more"));
        let counted: Vec<_> = events.counts().into_iter().filter(|(_, count)| *count > 0).collect();
        assert_eq!(counted, [(EventKind::Election, 1), (EventKind::Membership, KEPT as u64 + 3)]);
    }

    #[test]
    fn kind_is_named_as_it_is_serialized() {
        for (index, kind) in EventKind::ALL.into_iter().enumerate() {
            assert_eq!((kind as usize, serde_json::to_value(kind).unwrap()), (index, kind.name().into()));
        }
    }

    #[test]
    fn event_is_shown_without_what_it_does_not_have() {
        let mut event = Event::of(EventKind::HandOver, ShardId(3), Epoch(7), "drain");
        event.duration = Some(Duration::from_millis(12));
        let json = serde_json::to_value(Recorded { number: 1, at_ms: 2, event }).unwrap();
        let expected = serde_json::json!({
            "number": 1, "at_ms": 2, "kind": "hand_over", "shard": 3, "epoch": 7, "reason": "drain", "duration_ms": 12
        });
        assert_eq!(json, expected);
        assert_eq!(
            serde_json::from_value::<Recorded>(json).unwrap().event.duration,
            Some(Duration::from_millis(12))
        );
    }
}
