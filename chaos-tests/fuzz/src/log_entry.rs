//! Entries of a shard's log in every format, the steps of imports within them, and entries of meta's log.

use bytes::Bytes;
use roomkeeper_meta::MetaCommand;
use roomkeeper_room::transfer::Step;
use roomkeeper_room::{Batch, Command, StoredBatch};
use roomkeeper_types::NodeId;

use crate::Target;
use crate::any::any_batch;
use crate::export::{ROOM, SAMPLES};
use crate::shard::Shard;
use crate::target::samples;

/// The target.
pub const TARGET: Target = Target { name: "log_entry", parse, seeds };

fn parse(input: &Bytes) -> bool {
    [
        StoredBatch::decode(input.clone()).is_ok(),
        MetaCommand::decode(input).is_ok(),
        Step::decode(input).is_ok(),
    ]
    .contains(&true)
}

fn seeds() -> Vec<Bytes> {
    let mut seeds = samples(any_batch(), Batch::encode);
    seeds.push(MetaCommand::Place { table: vec![vec![NodeId(1), NodeId(2)]] }.encode());
    for (_, command) in SAMPLES.iter().flat_map(|sample| Shard::new().steps(ROOM, sample, false).unwrap()) {
        let Command::Import(import) = command else { panic!("{command:?} is no step") };
        seeds.push(import.step);
    }
    seeds
}
