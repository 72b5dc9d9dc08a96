//! Runs the code of apps: TypeScript that folds a room's events into its state, in a process beside the node.
//!
//! A node has a [`Runner`]. It gives each publish to the worker before it is proposed, and learns what the app did with it: rows
//! written, messages sent, events told to other rooms, grants, an answer; or a refusal. The worker is lost at nothing more than the
//! event that broke it, and the next one takes over.
//!
//! ```text
//! node     runner ─ process ──┐ protocol (two pipes)
//! worker                      └── link ─ worker ─ sandbox (QuickJS) ─ library.js ─ the app
//!                                           │        │
//!                                          rows     turn: what an event reads and does
//! ```
//!
//! Not here: which app a room has, when its events run and what becomes of the results. See the crates `apps` and `room`.

mod files;
mod link;
mod numbers;
mod origins;
mod penalty;
mod process;
mod promises;
mod protocol;
mod round_robin;
mod rows;
mod runner;
mod sandbox;
mod time;
mod turn;
mod typescript;
mod web;
mod worker;

pub use files::{find_import, needs_bundle};
pub use process::{Program, run_worker};
pub use protocol::{
    About, Accepted, Event, EventKind, GrantChange, Line, Outcome, Page, Publish, Range, Reads, Refusal, Run,
    Seen, Session, SessionPlace, Target, View,
};
pub use runner::{Error, Options, Rows, Runner};
pub use worker::TURN_MAX;

/// Deepest stack of QuickJS, in bytes. The worker's thread has more.
const STACK_MAX: usize = 1 << 20;
