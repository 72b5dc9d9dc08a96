//! The failure detector and the cluster clock.
//!
//! [`Pings`] exchanges pings with every other node and reports which nodes are suspected. The pings also carry each node's time,
//! from which [`Clock`] takes the majority's. Acting on a suspicion is the job of `failover` in the crate `cluster`.

mod backoff;
mod clock;
mod frame;
mod pings;
mod recent;
mod slow_links;
mod stamps;
mod starvation;
mod suspicion;
mod verdict;

#[cfg(test)]
#[path = "../../net/tests/support/stepped_clock.rs"]
mod stepped_clock;

pub use backoff::SuspectBackoff;
pub use clock::{Clock, now_ms};
pub use frame::PING_MAGIC;
pub use pings::Pings;
pub use pings::thread::{PingThread, ThreadContext};
pub use recent::{Pauses, RoundTrip};
pub use stamps::Stamps;
pub use suspicion::{Cause, Opinion, PingTiming, Suspicion};
pub use verdict::{Verdict, VoterReport, judge};
