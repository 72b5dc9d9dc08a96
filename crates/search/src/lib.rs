//! Decides whether a message matches a search, without I/O. `docs/search.md` has the rules.
//!
//! A [`Query`] matches the [`Text`] of one message, and cuts its snippet. A [`Filter`] rules out many messages at once. A [`Position`]
//! orders the hits, and is the cursor between pages.
//!
//! Absent here: ranking and stemming.

mod fold;
mod query;
mod script;
mod snippet;
mod text;

mod filter;
mod position;
mod stored;
mod timeline;

pub use filter::{Filter, FilterBuilder, Probe};
pub use position::{InvalidCursor, Position};
pub use query::{Query, QueryError};
pub use stored::{
    Anchor, Coverage, Manifest, SEGMENT_ITEMS, SPAN_ITEMS, Segment, Segments, Span, Spans, segment_start,
    span_start,
};
pub use text::Text;
pub use timeline::last_up_to;
