//! TCP connections: listeners, connection limits, dialling, and how nodes authenticate to each other. Also when to try
//! again, and when to poll.
//!
//! The Rust client needs only [`Progress`] and [`Backoff`]. Everything else is behind the feature `server`.

mod backoff;
#[cfg(feature = "server")]
mod connections;
#[cfg(feature = "server")]
mod credentials;
mod progress;
#[cfg(test)]
#[path = "../tests/support/stepped_clock.rs"]
mod stepped_clock;
#[cfg(feature = "server")]
mod ticks;

pub use backoff::{Backoff, Jitter};
#[cfg(feature = "server")]
pub use connections::{
    AddressLimits, Connection, ConnectionLimits, Connections, Encryption, FileBudget, Listener, NoSlot,
    Party, Port, RELAY_MAGIC, Slot, SlotGuard, TooFewFiles, Usage, look_up, raise_file_limit,
};
#[cfg(feature = "server")]
pub use credentials::{Credentials, connect_to_any};
pub use progress::{Progress, Tracked, Traffic};
#[cfg(feature = "server")]
pub use ticks::{next_shared_tick, shared_tick, shared_ticks, until_shared_tick};
