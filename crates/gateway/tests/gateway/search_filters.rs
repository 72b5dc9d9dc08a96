//! The stored filters of search. With single steps, a search for an absent word takes one page for each span that it has to read.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use roomkeeper_owner::SearchConfig;
use serde_json::json;
use tempfile::{TempDir, tempdir};
use tokio::time::sleep;

use crate::common::{Cluster, Served, one_node, two_nodes};
use crate::search::{TEAM, edit, fill, hits, pages, redact, send, socket};

const CONFIG: SearchConfig =
    SearchConfig { memory: 1 << 20, scrub_interval: Duration::from_secs(4), page_bytes: 1 };
/// They fill ten spans.
const ITEMS: usize = 639;

type Files = BTreeMap<PathBuf, Vec<u8>>;

fn store_filters(node: &Served, folder: &TempDir) {
    node.rooms.searches().configure(CONFIG);
    node.rooms.store_search_filters(folder.path().to_owned());
}

async fn storing_node() -> (Cluster, Served, TempDir) {
    let (cluster, node) = one_node().await;
    let folder = tempdir().unwrap();
    store_filters(&node, &folder);
    (cluster, node, folder)
}

/// Starts the node again, with exactly these files.
async fn restart(node: Served, files: &Files) -> (Served, TempDir) {
    let host = node.node.clone();
    node.stop().await;
    let folder = tempdir().unwrap();
    for (name, bytes) in files {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }
    let node = Served::again(host).await;
    store_filters(&node, &folder);
    (node, folder)
}

/// The files after the next review. The odd time lies between two updates.
async fn reviewed(folder: &TempDir) -> Files {
    sleep(CONFIG.scrub_interval + Duration::from_millis(137)).await;
    let list =
        |folder: &Path| fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect::<Vec<_>>();
    let paths = list(folder.path()).into_iter().flat_map(|room| list(&room));
    paths.map(|path| (path.strip_prefix(folder).unwrap().to_owned(), fs::read(&path).unwrap())).collect()
}

async fn steps(node: &Served, q: &str) -> usize {
    pages(node, "ann", TEAM, json!({ "q": q })).await.len()
}

async fn found(node: &Served, q: &str) -> usize {
    hits(node, "ann", TEAM, json!({ "q": q })).await.len()
}

/// Reads only the newest span, and leaves the others to the indexer.
async fn search_briefly(node: &Served) {
    socket(node, "ann").await.ok("search", json!({ "room": "team", "q": "filler" })).await;
}

#[tokio::test(start_paused = true)]
async fn filters_of_searched_rooms_outlast_a_restart_and_need_not_fit_into_memory() {
    let (_cluster, node, folder) = storing_node().await;
    fill(&mut socket(&node, "ann").await, "team", ITEMS).await;
    assert!(reviewed(&folder).await.is_empty());
    search_briefly(&node).await;

    let (node, _folder) = restart(node, &reviewed(&folder).await).await;
    for memory in [1_000, CONFIG.memory] {
        node.rooms.searches().configure(SearchConfig { memory, ..CONFIG });
        assert_eq!(steps(&node, "jabberwockies").await, 1, "{memory}");
    }
}

#[tokio::test(start_paused = true)]
async fn next_owner_has_the_filters_also_of_later_messages() {
    let (cluster, owner, other) = two_nodes().await;
    let folders = [tempdir().unwrap(), tempdir().unwrap()];
    store_filters(&owner, &folders[0]);
    store_filters(&other, &folders[1]);
    fill(&mut socket(&owner, "ann").await, "team", ITEMS).await;
    search_briefly(&owner).await;
    sleep(Duration::from_secs(20)).await;
    fill(&mut socket(&owner, "ann").await, "team", 128).await;
    assert_eq!(reviewed(&folders[1]).await.len(), 2);

    cluster.set_owner_of_all(other.id());
    assert_eq!(steps(&other, "jabberwockies").await, 1);
}

#[tokio::test(start_paused = true)]
async fn old_files_hide_no_later_part_of_a_stream() {
    let (_cluster, node, folder) = storing_node().await;
    let mut bot = socket(&node, "bot").await;
    let stream = send(&mut bot, "team", json!({ "stream": "open", "data": {} })).await;
    fill(&mut bot, "team", ITEMS).await;
    search_briefly(&node).await;
    let old = reviewed(&folder).await;
    send(&mut bot, "team", json!({ "stream": "end", "ref": stream, "data": "xylophonists" })).await;
    drop(bot);

    let (node, _folder) = restart(node, &old).await;
    assert_eq!(found(&node, "xylophonists").await, 1);
}

/// A forced recovery can give a life other items at the same offsets.
#[tokio::test(start_paused = true)]
async fn files_of_another_history_hide_nothing() {
    let (_cluster, node, folder) = storing_node().await;
    fill(&mut socket(&node, "ann").await, "team", ITEMS).await;
    search_briefly(&node).await;
    let lost = reviewed(&folder).await;

    for fillers in [ITEMS - 100, ITEMS - 1, ITEMS + 100] {
        let (_cluster, node) = one_node().await;
        let mut ann = socket(&node, "ann").await;
        send(&mut ann, "team", json!({ "data": "xylophonists" })).await;
        fill(&mut ann, "team", fillers).await;
        let page = ann.ok("page", json!({ "room": "team" })).await;
        drop(ann);
        let life = Path::new(page["life"].as_str().unwrap());
        let files =
            lost.iter().map(|(path, bytes)| (life.join(path.file_name().unwrap()), bytes.clone())).collect();
        let (node, _folder) = restart(node, &files).await;
        assert_eq!(found(&node, "xylophonists").await, 1, "{fillers}");
    }
}

#[tokio::test(start_paused = true)]
async fn torn_and_deleted_files_hide_nothing_and_are_built_again() {
    let (_cluster, mut node, mut folder) = storing_node().await;
    send(&mut socket(&node, "ann").await, "team", json!({ "data": "xylophonists" })).await;
    fill(&mut socket(&node, "ann").await, "team", ITEMS).await;
    search_briefly(&node).await;
    let whole = reviewed(&folder).await;
    assert_eq!(whole.len(), 2);

    for name in whole.keys() {
        let mut torn = whole.clone();
        torn.get_mut(name).unwrap()[32..48].fill(0);
        let mut lacking = whole.clone();
        lacking.remove(name);
        for files in [torn, lacking] {
            (node, folder) = restart(node, &files).await;
            assert_eq!(found(&node, "xylophonists").await, 1, "{name:?}");
            assert_eq!(reviewed(&folder).await, whole, "{name:?}");
        }
    }
    fs::remove_dir_all(folder.path()).unwrap();
    assert_eq!(reviewed(&folder).await, whole);
}

#[tokio::test(start_paused = true)]
async fn review_leaves_the_same_files_as_if_removed_text_had_never_been_searched() {
    // After 4,200 items, the edit is in a second segment.
    for (removal, items) in [("redaction", 4_200), ("erasure", 300), ("retention", 300), ("deletion", 300)] {
        let (cluster, node, folder) = storing_node().await;
        let mut ann = socket(&node, "ann").await;
        let mut eve = socket(&node, "eve").await;
        ann.ok("create", json!({ "room": "team", "options": { "retain_messages": items + 200 } })).await;
        let secret = send(&mut eve, "team", json!({ "data": "xylophonists" })).await;
        for _ in 0..items / 300 {
            fill(&mut ann, "team", 300).await;
        }
        edit(&mut eve, "team", &secret, "quarterbacks").await;
        fill(&mut ann, "team", 64).await;
        assert_eq!(found(&node, "quarterbacks").await, 1);
        let before = reviewed(&folder).await;
        assert_eq!(before.len(), 2 + items / 4_096);

        match removal {
            "redaction" => redact(&mut eve, "team", &secret).await,
            "erasure" => cluster.erase("team", "eve"),
            "retention" => fill(&mut ann, "team", 200).await,
            _ => drop(ann.ok("delete", json!({ "room": "team" })).await),
        }
        drop((ann, eve));
        let after = reviewed(&folder).await;
        assert!(before.iter().all(|(name, bytes)| after.get(name) != Some(bytes)), "{removal}");
        let (node, fresh) = restart(node, &Files::new()).await;
        if removal != "deletion" {
            search_briefly(&node).await;
        }
        assert_eq!(reviewed(&fresh).await, after, "{removal}");
    }
}
