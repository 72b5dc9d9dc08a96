//! Decides whether a message matches a search, without I/O. `docs/search.md` has the rules.
//!
//! A [`Query`] matches the [`Text`] of one message, and cuts its snippet. A [`Filter`] rules out many messages at once. A [`Position`]
//! orders the hits, and is the cursor between pages.
//!
//! Absent here: ranking, stemming, and anything that is stored.

mod fold;
mod query;
mod script;
mod snippet;
mod text;

mod filter;
mod position;
mod timeline;

pub use filter::{Filter, FilterBuilder, Probe};
pub use position::{InvalidCursor, Position};
pub use query::{Query, QueryError};
pub use text::Text;
pub use timeline::{is_near_path, last_up_to};

/// Consecutive offsets of a room that share one filter.
pub const SPAN_ITEMS: u64 = 64;
