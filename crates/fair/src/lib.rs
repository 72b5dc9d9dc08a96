//! Shares a node between its users. `docs/decisions/0036-one-fair-queue.md` gives the reasons.
//!
//! - [`FairQueue`] decides who goes next: the key that has used least.
//! - [`interleave()`] puts a list into that order.
//! - [`FairSemaphore`] hands out shared permits in that order.
//! - [`KeyedSemaphore`] gives each key its own permits.
//! - [`Windows`] lets each key have as much in flight as finishes in time.
//! - [`Steps`] makes long work on blocking threads take turns, but never under a [`Mutex`] or [`RwLock`].
//! - [`RunQueues`] keeps a key with many tasks from filling the runtime's queue.
//!
//! All of them forget unused keys by themselves. Their callers bound how many requests wait.
//!
//! A [`Bucket`] measures use against a [`Rate`]. An [`Actor`] keeps a state machine that waits from holding up others, without a task for each.

mod actor;
mod bucket;
mod interleave;
mod keyed;
mod locks;
mod own_waker;
mod queue;
mod semaphore;
mod steps;
mod tasks;
mod window;

use std::time::Duration;

pub use actor::{Actor, Machine, Mailbox, Sent, Spawn};
pub use bucket::{Bucket, Buckets, CurrentRate, Rate};
pub use interleave::interleave;
pub use keyed::{KeyedPermit, KeyedSemaphore};
pub use locks::{Locked, Mutex, RwLock};
pub use own_waker::with_own_waker;
pub use queue::{FairQueue, Lane, Ticket};
pub use semaphore::{FairPermit, FairSemaphore};
pub use steps::{Steps, spend};
pub use tasks::{QueuedTask, RunQueues};
pub use window::{WindowPermit, Windows};

/// The heavy work that runs at once while other users are active, unless a single command is larger or commits are slow.
pub const STEP_UNITS: u32 = 256;
/// How long a user counts as active after a command.
pub const ACTIVE_FOR: Duration = Duration::from_secs(5);
/// Bytes that cost as much to decode, replicate and store as one short message.
const UNIT_BYTES: usize = 512;

/// The cost of a command with this many items and bytes, in **units**. A short message is one unit.
#[must_use]
pub fn cost(items: usize, bytes: usize) -> u32 {
    u32::try_from(items.max(1).saturating_add(bytes / UNIT_BYTES)).unwrap_or(u32::MAX)
}

/// How many of these slots one user may hold. A quarter stays free for others, because a running request cannot be interrupted.
#[must_use]
pub const fn user_slots_max(slots: u32) -> u32 {
    slots - slots / 4
}
