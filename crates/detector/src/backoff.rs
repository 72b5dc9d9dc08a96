//! Backoff between accusations of a node that other voters still hear.

use std::collections::HashMap;
use std::time::Duration;

use roomkeeper_net::{Backoff, Jitter};
use roomkeeper_types::NodeId;
use tokio::time::Instant;

const FIRST: Duration = Duration::from_millis(500);
const BACKOFF: Backoff = Backoff::new(FIRST, Duration::from_secs(30), Jitter::None);
/// The pauses start over if no voter has heard the suspect for this long.
const FORGET: Duration = Duration::from_secs(60);

/// The backoff for each suspect. Pure: the clock is an argument.
#[derive(Default)]
pub struct SuspectBackoff {
    by_suspect: HashMap<NodeId, (Backoff, Instant)>,
}

impl SuspectBackoff {
    /// A voter hears the suspect. Returns how long to wait: twice as long as the last time.
    pub fn was_alive(&mut self, suspect: NodeId, now: Instant) -> Duration {
        let known = self.by_suspect.get(&suspect).filter(|(_, at)| now.duration_since(*at) < FORGET);
        let mut backoff = known.map_or(BACKOFF, |(backoff, _)| backoff.clone());
        let pause = backoff.next_pause();
        self.by_suspect.insert(suspect, (backoff, now));
        pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suspect_that_lives_is_left_in_peace_longer_each_time() {
        let (mut backoff, now) = (SuspectBackoff::default(), Instant::now());
        let pauses: Vec<u64> = (0..8).map(|_| backoff.was_alive(NodeId(1), now).as_millis() as u64).collect();
        assert_eq!(pauses, [500, 1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000]);
        assert_eq!(backoff.was_alive(NodeId(2), now), FIRST);
        assert_eq!(backoff.was_alive(NodeId(1), now + FORGET), FIRST);
    }
}
