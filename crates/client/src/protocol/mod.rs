//! The protocol's vocabulary: what is published, what comes back.
//!
//! Programs write these structs as literals and match these enums without `_`, so they never gain a field or variant. Later
//! additions to the protocol have types that can grow, such as [`Draft`](crate::Draft) and [`LogItem`](crate::LogItem).

// A type of `roomkeeper_protocol` is re-exported until it changes. Then `message` gets a copy of its released shape, and of each
// type that contains it.

pub mod code;
pub mod codec;
mod command;
pub mod message;
pub mod rest;

pub use code::{CloseCode, Error, ErrorCode, RefusedItem, SizeLimit};
pub use codec::{Codec, DecodeError, Frame};
pub use command::{CommandKind, validate};
pub use message::*;
pub use rest::*;
pub use roomkeeper_protocol::{Cause, admin};
