//! What a node records about itself: times in a [`Histogram`], [`Events`] and app logs in a [`Journal`], and a [`Trace`] for sampled
//! publishes. All of it is bounded and in memory. The crate `monitoring` shows it to operators.

mod events;
mod histogram;
mod journal;
mod trace;

pub use events::{Event, EventKind, Events};
pub use histogram::{Histogram, TIME_BOUNDS, Times};
pub use journal::{Journal, Recorded, Told};
pub use trace::{FinishedTrace, TRACEPARENT_HEADER, Trace, TraceParent, Tracer};
