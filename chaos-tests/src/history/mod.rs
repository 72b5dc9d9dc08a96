//! What clients did and saw, what was done to the cluster meanwhile, and what its nodes said of it.
//!
//! [`event`] is the format, one JSON line per event; [`Recorder`] writes it while it happens;
//! [`History::load`] reads it back as [`view`] describes it. Lines and views of what only some clients do are
//! in [`features`].

pub mod chat;
pub mod event;
pub mod features;
mod load;
pub mod node_log;
pub mod people;
pub mod readers;
mod recorder;
pub mod view;

pub use event::{At, Event, Gate, Id, NodeIndex, Phase, RunInfo};
pub use features::{Answer, Asked};
pub use recorder::{FILE, Recorder};
pub use view::{
    Copy, Ending, Fault, History, Log, Outcome, Own, Read, ReadOutcome, Room, Said, Send, Sub, SubEvent,
    Witness,
};
