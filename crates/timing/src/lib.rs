//! When to retry, and when to poll.

mod backoff;
mod ticks;

pub use backoff::{Backoff, Jitter};
pub use ticks::{next_shared_tick, shared_tick, shared_ticks, until_shared_tick};
