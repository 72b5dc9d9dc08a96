//! What only archives from format 6 on have: heaps, search filters, an unfinished redaction, and the pause of a drill.
//!
//! [Follow-ups](super::follow_ups) read and search their rooms. These checks show that the archives have them at all.

use std::fs;
use std::path::{Path, PathBuf};

use chaos_tests::scratch::Scratch;
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;

use super::{Opened, archives_since, compile_clock, unpack};

/// How many parts of a stream one step of a redaction rewrites.
const PARTS_PER_STEP: u64 = 128;
const DRILL: &str = "drill.tar.gz";

/// The redaction of a long stream, which lost its quorum after some of its steps.
#[derive(Deserialize)]
pub(super) struct Redaction {
    room: String,
    parts: u64,
    /// The log entries that the last running node had applied since the redaction began. Each took at most one step.
    entries: u64,
    /// The room's bytes after the last step.
    final_bytes: u64,
}

/// A room's bytes include the parts that no step has rewritten yet.
pub(super) async fn await_redaction(opened: &Opened) {
    let Some(Redaction { room, final_bytes, .. }) = &opened.stored.redaction else { return };
    let path = format!("/v1/rooms/{room}?route=proxy");
    opened.await_fields(&opened.client("ann"), &path, &json!({ "bytes": final_bytes })).await;
}

fn list(folder: &Path) -> Vec<PathBuf> {
    let listed = fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    listed.map(|entry| entry.unwrap().path()).collect()
}

/// A table's properties name its column family.
fn is_table_of_heap(file: &Path) -> bool {
    let is_table = file.extension().is_some_and(|extension| extension == "sst");
    is_table && fs::read(file).unwrap().windows(5).any(|bytes| bytes == b".heap")
}

#[test]
fn nodes_have_a_heap_and_search_filters() {
    for name in ["one-stopped.tar.gz", "one-killed.tar.gz", "three.tar.gz"] {
        for archive in archives_since(6, name) {
            let (folder, _) = unpack::<super::Stored>(&archive);
            let node = folder.path().join("node1");
            let has_heap = list(&node.join("data")).iter().any(|file| is_table_of_heap(file));
            assert!(has_heap, "{} has no heap", archive.display());
            let has_segment = |room: &PathBuf| room.join("manifest").exists() && list(room).len() > 1;
            let has_filters = list(&node.join("search")).iter().any(has_segment);
            assert!(has_filters, "{} has no search filters", archive.display());
        }
    }
}

#[test]
fn three_nodes_have_an_unfinished_redaction() {
    for archive in archives_since(6, "three.tar.gz") {
        let (_, stored) = unpack::<super::Stored>(&archive);
        let Redaction { parts, entries, .. } = stored.redaction.unwrap();
        assert!((1..parts / PARTS_PER_STEP).contains(&entries), "{}", archive.display());
    }
}

#[tokio::test]
async fn drill_stays_paused_until_it_is_resumed() {
    let folder = Scratch::new().unwrap();
    let clock = compile_clock(&folder);
    for archive in archives_since(6, DRILL) {
        let mut opened = Opened::unpack(&archive, &clock).await;
        opened.start().await;
        opened.await_fields(&opened.admin, "/v1/outbound", &json!({ "paused": true })).await;
        let resumed = opened.admin.send(Method::POST, "/v1/outbound/resume", String::new()).await.unwrap();
        assert_eq!(resumed.code(), "", "{}", opened.name);
        opened.await_fields(&opened.admin, "/v1/outbound", &json!({ "paused": false })).await;
    }
}
