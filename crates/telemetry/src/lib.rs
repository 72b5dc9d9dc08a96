//! What a node records about itself: times in a [`Histogram`], [`Events`] and app logs in a [`Journal`], a [`Trace`] for sampled
//! publishes, and the status of each [`Job`]. All of it is bounded and in memory. The crate `monitoring` shows it to operators.

mod events;
mod histogram;
mod jobs;
mod journal;
mod trace;

pub use events::{Event, EventKind, Events};
pub use histogram::{Histogram, TIME_BOUNDS, Times};
pub use jobs::{Job, JobKind, JobRegistry, JobStatus};
pub use journal::{Journal, Recorded, Told};
pub use trace::{FinishedTrace, TRACEPARENT_HEADER, Trace, TraceParent, Tracer};
