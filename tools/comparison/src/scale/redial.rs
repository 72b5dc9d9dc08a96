//! When and where a member tries again. The rules are those of the TypeScript SDK (`connection.ts`, `addresses.ts` and `retry.ts`),
//! whose kind of socket the members use. The Rust SDK follows a room's owner instead.

use std::time::Duration;

use rand::seq::IteratorRandom;
use roomkeeper_net::{Backoff, Jitter};

const DIAL_BACKOFF: Backoff = Backoff::new(Duration::from_millis(300), Duration::from_secs(20), Jitter::Full);
const JOIN_BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5), Jitter::Full);
/// A connection that lasted this long resets the backoff.
const STABLE: Duration = Duration::from_secs(5);
/// The close code of a node that sends its clients elsewhere.
const DISMISSED: u16 = 4301;
/// Further planned closes in a row count as failures.
const DISMISSALS_MAX: u32 = 5;

/// The pause after a refused join. `refusals` counts the earlier ones in a row.
pub(super) fn join_pause(retry_after: Duration, refusals: u32) -> Duration {
    retry_after.mul_f64(rand::random_range(1.0..1.5)) + JOIN_BACKOFF.pause_after(refusals)
}

pub(super) struct Redial {
    node: usize,
    /// By node. A round tries each node once.
    has_failed: Vec<bool>,
    failures: u32,
    dismissals: u32,
}

impl Redial {
    pub(super) fn new(first_node: usize, node_count: usize) -> Self {
        Self { node: first_node, has_failed: vec![false; node_count], failures: 0, dismissals: 0 }
    }

    /// The index of the node to dial.
    pub(super) fn node(&self) -> usize {
        self.node
    }

    /// A dial has failed. Chooses another node, and returns the pause before dialling it.
    pub(super) fn failed(&mut self) -> Duration {
        self.choose_node();
        let pause = DIAL_BACKOFF.pause_after(self.failures);
        self.failures += 1;
        pause
    }

    /// An established connection has ended. Chooses a node, and returns the pause before dialling it.
    pub(super) fn lost(&mut self, lasted: Duration, close_code: Option<u16>) -> Duration {
        self.has_failed.fill(false);
        if lasted > STABLE {
            self.failures = 0;
            self.dismissals = 0;
        }
        if close_code != Some(DISMISSED) || self.dismissals == DISMISSALS_MAX {
            return self.failed();
        }
        self.dismissals += 1;
        self.choose_node();
        Duration::ZERO
    }

    fn choose_node(&mut self) {
        self.has_failed[self.node] = true;
        if !self.has_failed.contains(&false) {
            self.has_failed.fill(false);
        }
        let untried = (0..self.has_failed.len()).filter(|&node| node != self.node && !self.has_failed[node]);
        self.node = untried.choose(&mut rand::rng()).unwrap_or(self.node);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_other_node_is_tried_before_a_failed_one() {
        let mut redial = Redial::new(0, 20);
        assert!(redial.lost(2 * STABLE, None) <= Duration::from_millis(300));
        let mut tried = BTreeSet::new();
        for _ in 1..20 {
            tried.insert(redial.node());
            redial.failed();
        }
        assert_eq!(tried, (1..20).collect());
    }

    #[test]
    fn planned_close_is_no_failure_unless_it_keeps_recurring() {
        let mut redial = Redial::new(0, 2);
        for _ in 0..DISMISSALS_MAX {
            let left = redial.node();
            assert_eq!(redial.lost(Duration::ZERO, Some(DISMISSED)), Duration::ZERO);
            assert_ne!(redial.node(), left);
        }
        redial.lost(Duration::ZERO, Some(DISMISSED));
        assert_eq!(redial.failures, 1);
    }
}
