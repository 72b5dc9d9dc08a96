//! Notices links whose round trip is longer than the timers of a cluster are made for.

use std::collections::BTreeMap;
use std::time::Duration;

use roomkeeper_types::NodeId;
use tokio::time::Instant;

/// The longest round trip between nodes that is supported.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(200);
/// A link counts as slow when all its round trips were too long for this time. The pongs that arrive together after a stall do not count.
const SLOW_FOR: Duration = Duration::from_secs(2);
/// A link that was not measured for this long is down rather than slow.
const MEASURED_WITHIN: Duration = Duration::from_secs(5);

/// The nodes whose last round trip was too long.
#[derive(Debug, Default)]
pub(crate) struct SlowLinks(BTreeMap<NodeId, SlowLink>);

#[derive(Debug)]
struct SlowLink {
    since: Instant,
    measured: Instant,
    round_trip: Duration,
}

impl SlowLinks {
    pub(crate) fn measured(&mut self, node: NodeId, sent: Instant, now: Instant) {
        let round_trip = now - sent;
        let former = self.0.remove(&node).filter(|link| now - link.measured < MEASURED_WITHIN);
        if round_trip > ROUND_TRIP_MAX {
            let since = former.map_or(now, |link| link.since);
            self.0.insert(node, SlowLink { since, measured: now, round_trip });
        }
    }

    /// What an operator has to know.
    pub(crate) fn warning(&self, now: Instant) -> Option<String> {
        let is_slow =
            |link: &SlowLink| link.measured - link.since >= SLOW_FOR && now - link.measured < MEASURED_WITHIN;
        let slow = self.0.iter().filter(|(_, link)| is_slow(link));
        let slow: Vec<String> =
            slow.map(|(node, link)| format!("{node} takes {} ms", link.round_trip.as_millis())).collect();
        (!slow.is_empty()).then(|| {
            format!(
                "the round trip to {}, but at most {} ms are supported: elections and reads may fail. Check the network, or move the nodes closer",
                slow.join(", to "),
                ROUND_TRIP_MAX.as_millis()
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_is_named_while_it_is_slow_but_not_after_a_stall() {
        let (mut links, start) = (SlowLinks::default(), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        for sent in (0..3_000).step_by(100) {
            links.measured(NodeId(2), at(sent), at(sent + 350));
            links.measured(NodeId(3), at(sent), at(3_250));
            links.measured(NodeId(4), at(sent), at(sent + 200));
        }
        assert!(links.warning(at(3_300)).unwrap().starts_with("the round trip to n2 takes 350 ms, but"));
        assert_eq!(links.warning(at(9_000)), None);
        links.measured(NodeId(2), at(3_300), at(3_310));
        assert_eq!(links.warning(at(3_400)), None);
    }
}
