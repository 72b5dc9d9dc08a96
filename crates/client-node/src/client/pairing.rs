//! Lets a transport write an ack and the sender's copy of the message together.
//!
//! The two take different ways from the owner, and arrive moments apart, in either order. Each write costs the node a system call and
//! a packet, and wakes the client. So a write that would hold only one of them waits for the other. Any second delivery ends the wait.

use std::sync::Arc;
use std::time::Duration;

use roomkeeper_types::RoomName;
use tokio::time::Instant;

/// The longest wait. The other half may never come: the copy may be of a message from the user's other device.
const WAIT_MAX: Duration = Duration::from_millis(10);

/// Counts a client's publishes whose replies are not written yet.
#[derive(Default)]
pub(super) struct UnackedPublishes(Arc<()>);

/// Counts as one of those until it is dropped.
pub(super) struct UnackedPublish {
    pub(super) room: RoomName,
    _counted: Arc<()>,
}

impl UnackedPublishes {
    pub(super) fn add(&self, room: &RoomName) -> UnackedPublish {
        UnackedPublish { room: room.clone(), _counted: self.0.clone() }
    }

    pub(super) fn is_empty(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }
}

/// The deliveries that a transport has taken since its last write.
#[derive(Clone, Copy, Default)]
pub(super) enum NextWrite {
    #[default]
    Nothing,
    /// Only an ack, or only a copy.
    Half {
        until: Instant,
    },
    Complete,
}

impl NextWrite {
    pub(super) fn add(self, is_half: impl FnOnce() -> bool) -> Self {
        match self {
            Self::Nothing if is_half() => Self::Half { until: Instant::now() + WAIT_MAX },
            Self::Nothing | Self::Half { .. } | Self::Complete => Self::Complete,
        }
    }
}
