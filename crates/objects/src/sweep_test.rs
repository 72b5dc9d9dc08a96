//! Sweeps of a store in memory.

use std::collections::HashSet;
use std::future::ready;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures::TryStreamExt;
use object_store::ObjectMeta;
use object_store::path::Path;

use crate::sweep::Sweep;
use crate::{Error, FileStore, Swept};

const DAY: Duration = Duration::from_secs(24 * 3_600);

async fn store_with(objects: &[&str]) -> FileStore {
    let store = FileStore::in_memory();
    for object in objects {
        store.write(&Path::from(*object), Bytes::new()).await.unwrap();
    }
    store
}

async fn list(store: &FileStore) -> Vec<ObjectMeta> {
    store.bucket.objects.list(None).try_collect().await.unwrap()
}

async fn names(store: &FileStore) -> Vec<String> {
    list(store).await.into_iter().map(|object| object.location.to_string()).collect()
}

/// Sweeps `c/1` in a spawned task, as a node does.
async fn sweep(store: &FileStore, keep_removed: Duration, named: &[&str]) -> Swept {
    let store = store.clone();
    let named: HashSet<String> = named.iter().map(|folder| (*folder).to_owned()).collect();
    let find_named = move |_: Vec<String>| ready(Ok::<_, !>(named.clone()));
    tokio::spawn(async move { store.sweep("c/1", keep_removed, None, find_named).await })
        .await
        .unwrap()
        .unwrap()
}

#[tokio::test]
async fn unnamed_folder_is_marked_kept_and_then_deleted() {
    let store = store_with(&["c/1/a/1", "c/1/b/1", "c/1/b/z"]).await;
    let named = Swept { named: 1, ..Swept::default() };
    assert_eq!(sweep(&store, Duration::ZERO, &["c/1/a"]).await, Swept { marked: 1, ..named });
    assert_eq!(names(&store).await, ["c/1/a/1", "c/1/b/1", "c/1/b/removed", "c/1/b/z"]);

    let before = list(&store).await;
    assert_eq!(sweep(&store, DAY, &["c/1/a"]).await, Swept { waiting: 1, ..named });
    assert_eq!(list(&store).await, before);

    let swept = sweep(&store, Duration::ZERO, &["c/1/a"]).await;
    assert_eq!(swept, Swept { deleted: 1, deleted_pieces: 2, ..named });
    assert_eq!(names(&store).await, ["c/1/a/1"]);
}

#[tokio::test]
async fn named_folder_loses_even_an_expired_marker() {
    let store = store_with(&["c/1/a/1", "c/1/a/removed"]).await;
    let swept = sweep(&store, Duration::ZERO, &["c/1/a"]).await;
    assert_eq!(swept, Swept { named: 1, unmarked: 1, ..Swept::default() });
    assert_eq!(names(&store).await, ["c/1/a/1"]);
}

#[tokio::test]
async fn other_shards_clusters_and_depths_are_left_alone() {
    let others = ["c/1/a/deeper/removed", "c/1/removed", "c/10/a/removed", "d/1/a/removed"];
    let store = store_with(&others).await;
    store.write(&Path::from("c/1/a/removed"), Bytes::new()).await.unwrap();
    assert_eq!(sweep(&store, Duration::ZERO, &[]).await, Swept { deleted: 1, ..Swept::default() });
    assert_eq!(names(&store).await, others);
}

#[tokio::test]
async fn failure_to_read_rows_changes_nothing() {
    let objects = ["c/1/a/1", "c/1/b/1", "c/1/b/removed"];
    let store = store_with(&objects).await;
    let find_named = |_: Vec<String>| ready(Err::<HashSet<String>, _>("not the owner"));
    let result = store.sweep("c/1", Duration::ZERO, None, find_named).await;
    assert_eq!(result, Err(Error::Rows("not the owner".to_owned())));
    assert_eq!(names(&store).await, objects);
}

#[tokio::test]
async fn marker_must_be_old_by_both_clocks() {
    let store = store_with(&["c/1/a/1", "c/1/a/removed"]).await;
    let now = SystemTime::now();
    for (local_time, keep_removed) in [(now + DAY * 365, DAY), (now - DAY, Duration::ZERO)] {
        let sweep = Sweep::new(&store, "c/1", keep_removed, local_time).unwrap();
        let swept = sweep.run(|_| ready(Ok::<_, !>(HashSet::new()))).await.unwrap();
        assert_eq!(swept, Swept { waiting: 1, ..Swept::default() });
    }
}

#[tokio::test]
async fn inherited_marker_counts_from_the_adoption() {
    let store = store_with(&["c/1/a/1", "c/1/a/removed"]).await;
    let find_named = |_: Vec<String>| ready(Ok::<_, !>(HashSet::new()));
    // The store's clock cannot be advanced, so an adoption after the marker lies in the future.
    let swept = store.sweep("c/1", Duration::ZERO, Some(SystemTime::now() + DAY), find_named).await.unwrap();
    assert_eq!(swept, Swept { waiting: 1, ..Swept::default() });
}

#[tokio::test]
async fn piece_from_after_the_adoption_stops_the_sweep() {
    let objects = ["c/1/a/1", "c/1/a/removed"];
    let store = store_with(&objects).await;
    let find_named = |_: Vec<String>| ready(Ok::<_, !>(HashSet::new()));
    let result = store.sweep("c/1", Duration::ZERO, Some(UNIX_EPOCH), find_named).await;
    assert_eq!(result, Err(Error::StillWritten("memory/c/1/a/1".to_owned())));
    assert_eq!(names(&store).await, objects);
}

#[tokio::test]
async fn probe_is_renewed_after_a_sweep_by_its_cluster_but_not_by_an_adopter() {
    let store = FileStore::in_memory();
    let find_named = |_: Vec<String>| ready(Ok::<_, !>(HashSet::new()));
    let time = store.probe("c").await.unwrap();
    let unanswered = list(&store).await;
    store.sweep("c/0", DAY, Some(UNIX_EPOCH), find_named).await.unwrap();
    assert_eq!(store.probe("c").await, Ok(time));
    assert_eq!(list(&store).await, unanswered);

    store.sweep("c/0", DAY, None, find_named).await.unwrap();
    store.probe("c").await.unwrap();
    assert_eq!(names(&store).await, ["c/0/probe/request"]);
    assert_ne!(list(&store).await, unanswered);
}

#[tokio::test]
async fn batches_are_bounded_and_split_no_folder() {
    let store = FileStore::in_memory();
    for folder in 0..4 {
        for name in ["1", "removed"] {
            store.write(&Path::from(format!("c/1/{folder}/{name}")), Bytes::new()).await.unwrap();
        }
    }
    let mut batches = Vec::new();
    let find_named = |folders: Vec<String>| {
        batches.push(folders.len());
        ready(Ok::<_, !>(HashSet::new()))
    };
    let mut sweep = Sweep::new(&store, "c/1", Duration::ZERO, SystemTime::now()).unwrap();
    sweep.batch_folders_max = 3;
    let swept = sweep.run(find_named).await.unwrap();
    assert_eq!(batches, [3, 1]);
    assert_eq!(swept.deleted_pieces, 4);
    assert!(list(&store).await.is_empty());
}
