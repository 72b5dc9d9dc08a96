//! Exports: read, imported into a shard, and exported again.

use bytes::Bytes;
use roomkeeper_export::Writer;

use crate::Target;
use crate::shard::{self, Shard};

/// The target.
pub const TARGET: Target = Target { name: "export", parse, seeds };

pub(crate) const ROOM: &str = "quiz:1";
pub(crate) const SAMPLES: [&str; 4] = [
    include_str!("../../../crates/export/tests/export/version-1.jsonl"),
    include_str!("../../../crates/export/tests/export/with-grants.jsonl"),
    include_str!("../../../crates/export/tests/export/conversation.jsonl"),
    include_str!("../../../crates/export/tests/export/files.jsonl"),
];

fn parse(input: &Bytes) -> bool {
    let Ok(text) = str::from_utf8(input) else { return shard::parse(input).is_ok() };
    let mut shard = Shard::new();
    let is_imported = shard.import(ROOM, text, false).is_ok();
    if is_imported {
        shard::parse(export(&shard)).expect("the export of an imported room is readable");
    }
    is_imported
}

/// With a lineage, as every node from format 4 on writes it. Without one, the reader would apply the rules for generated files.
fn export(shard: &Shard) -> String {
    shard.write(Writer::open(&shard.rows, &ROOM.parse().unwrap()).unwrap().unwrap())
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
    [SAMPLES.map(Bytes::from), imported().map(|shard| export(&shard).into())].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn room_with_files_and_unsorted_times_is_readable_after_its_import() {
        let unsorted = SAMPLES[3].replace(r#""time":600"#, r#""time":602"#);
        let released = unsorted.replace(r#""version":3"#, r#""version":1"#);
        assert!(shard::parse(&unsorted).is_err_and(|error| error.contains("is before")));
        assert!(parse(&Bytes::from(released)));
    }
}
