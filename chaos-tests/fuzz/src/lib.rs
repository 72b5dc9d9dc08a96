//! Fuzz targets: no input makes a parser panic, or take memory out of proportion. `make fuzz` runs them (`docs/testing.md`).

#![allow(clippy::unwrap_used, reason = "a target reports a finding by panicking")]

mod target;

pub mod backup;
pub mod centrifuge;
pub mod event_stream;
pub mod export;
pub mod frame;
pub mod join_line;
pub mod log_entry;
pub mod row;
pub mod search;

// Shared with the tests of their crates, so that seeds follow the formats.
#[path = "../../../crates/room/tests/room/codec/any.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod any;
#[path = "../../../crates/export/tests/export/shard.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod shard;

pub use target::Target;

#[cfg(test)]
mod tests {
    use super::*;

    /// A seed that its parser refuses would keep the fuzzer at the first check.
    #[test]
    fn every_target_accepts_its_seeds() {
        for target in [
            backup::TARGET,
            centrifuge::TARGET,
            event_stream::TARGET,
            export::TARGET,
            frame::TARGET,
            join_line::TARGET,
            log_entry::TARGET,
            row::TARGET,
            search::TARGET,
        ] {
            let seeds = (target.seeds)();
            assert!(!seeds.is_empty(), "{}", target.name);
            for seed in seeds {
                assert!(target.run(&seed), "{}: {seed:?}", target.name);
                target.run(&seed[..seed.len() / 2]);
            }
        }
    }
}
