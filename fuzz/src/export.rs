//! Exports: read, imported into a shard, and exported again.

use bytes::Bytes;

use crate::Target;
use crate::shard::{self, Shard};

/// The target.
pub const TARGET: Target = Target { name: "export", parse, seeds };

pub(crate) const ROOM: &str = "quiz:1";
pub(crate) const SAMPLES: [&str; 4] = [
    include_str!("../../crates/export/tests/export/version-1.jsonl"),
    include_str!("../../crates/export/tests/export/with-grants.jsonl"),
    include_str!("../../crates/export/tests/export/conversation.jsonl"),
    include_str!("../../crates/export/tests/export/files.jsonl"),
];

fn parse(input: &Bytes) -> bool {
    let Ok(text) = str::from_utf8(input) else { return shard::parse(input).is_ok() };
    let mut shard = Shard::new();
    let is_imported = shard.import(ROOM, text, false).is_ok();
    if is_imported {
        shard::parse(shard.export(ROOM)).expect("the export of an imported room is readable");
    }
    is_imported
}

/// Shards that have imported the samples.
pub(crate) fn imported() -> [Shard; 4] {
    SAMPLES.map(|sample| {
        let mut shard = Shard::new();
        shard.import(ROOM, sample, false).unwrap();
        shard
    })
}

/// The samples as they were released, and in the current version.
fn seeds() -> Vec<Bytes> {
    [SAMPLES.map(Bytes::from), imported().map(|shard| shard.export(ROOM).into())].concat()
}
