//! Groups of replicas with real disks and a real transport. One program: each one compiles openraft anew.

#![allow(clippy::unwrap_used, reason = "allowed in tests; clippy knows only functions with #[test] as such")]

mod barriers;
mod catch_up;
mod checkpoints;
mod damage;
mod floods;
mod groups;
mod idle;
mod inherit;
mod reads;
mod removal;
mod scrub;
mod support;
