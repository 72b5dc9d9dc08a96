//! A node whose disk is not what it was: it never takes part as its former self, and comes back by itself where its
//! peers have a quorum. All acked messages stay.
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use roomkeeper_cluster::{EventKind, Node, Start};
use roomkeeper_consensus::DurablePosition;
use roomkeeper_types::{Offset, ReplicaId, RoomName};

use crate::common::*;

/// A cluster of three with messages in every room, all of them on every node.
async fn three_with(rooms: &[RoomName]) -> [Site; 3] {
    let sites = three(4).await;
    let nodes = [sites[0].node(), sites[1].node(), sites[2].node()];
    for room in rooms {
        publish_for_sure(&nodes, room, "first").await;
    }
    until_equal(&nodes, rooms, Offset(2)).await;
    sites
}

/// The largest file that ends so, of a folder.
fn largest(dir: &Path, end: &str) -> PathBuf {
    let files = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let files = files.filter(|path| path.to_string_lossy().ends_with(end));
    files.max_by_key(|path| path.metadata().unwrap().len()).unwrap()
}

fn flip_middle(file: &Path) {
    let mut bytes = fs::read(file).unwrap();
    let end = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    bytes[end / 2] ^= 0x10;
    fs::write(file, bytes).unwrap();
}

fn quarantined(node: &Node) -> usize {
    node.events(0).iter().filter(|recorded| recorded.event.kind == EventKind::Quarantine).count()
}

/// Waits until the witness has saved how far the node's replicas of all shards are now.
async fn until_remembered(witness: &Site, node: &Node) {
    for shard in node.shards().iter() {
        let copy = node.local(shard).unwrap();
        until(|| {
            let file = roomkeeper_storage::read_checked(&witness.data_dir().join("peers")).unwrap();
            // The first byte is the format's version.
            let positions: BTreeMap<ReplicaId, DurablePosition> =
                postcard::from_bytes(&file.ok_or("nothing is saved")?[1..]).unwrap();
            match positions.get(&copy.replica) {
                Some(standing) if standing.last >= copy.applied => Ok(()),
                other => Err(format!("{other:?} is remembered of {shard}")),
            }
        })
        .await;
    }
}

/// Damages the second node's directory while it does not run and the others go on; it must find that out, and have
/// everything again in the end.
async fn damaged_node_comes_back(damage: impl FnOnce(&Path)) {
    let rooms = rooms(16);
    let mut sites = three_with(&rooms).await;
    sites[1].stop().await;
    {
        let nodes = [sites[0].node(), sites[2].node()];
        until_owned(&nodes).await;
        for room in &rooms {
            assert_eq!(publish_for_sure(&nodes, room, "second").await, Offset(2));
        }
    }
    damage(&sites[1].data_dir());
    sites[1].start(Start::Existing).await;
    let nodes: Vec<&Node> = sites.iter().map(Site::node).collect();
    until(|| match quarantined(nodes[1]) {
        0 => Err("nothing in quarantine".to_owned()),
        _ => Ok(()),
    })
    .await;
    until_ready(&nodes).await;
    for room in &rooms {
        assert_eq!(publish_for_sure(&nodes, room, "third").await, Offset(3));
    }
    until_equal(&nodes, &rooms, Offset(4)).await;
    // The new replicas vote: without another node there is still a quorum.
    for site in [0, 2] {
        assert_eq!(quarantined(nodes[site]), 0);
    }
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wal_with_a_flipped_bit_is_found_and_the_node_rebuilt() {
    damaged_node_comes_back(|dir| flip_middle(&largest(&dir.join("log/db"), ".log"))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_wiped_is_found_and_the_node_rebuilt() {
    damaged_node_comes_back(|dir| fs::remove_dir_all(dir.join("log")).unwrap()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_and_rows_wiped_are_found_by_the_memory_of_peers() {
    damaged_node_comes_back(|dir| {
        fs::remove_dir_all(dir.join("log")).unwrap();
        fs::remove_dir_all(dir.join("data")).unwrap();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn marks_damaged_quarantine_the_whole_node_and_it_is_rebuilt() {
    damaged_node_comes_back(|dir| fs::write(dir.join("log/marks"), "nonsense").unwrap()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_database_that_cannot_be_opened_is_set_aside_and_the_node_rebuilt() {
    damaged_node_comes_back(|dir| fs::remove_file(dir.join("log/db/CURRENT")).unwrap()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_database_with_a_damaged_first_block_is_set_aside_and_the_node_rebuilt() {
    damaged_node_comes_back(|dir| {
        // Opening the database turns its write-ahead log into a table.
        drop(roomkeeper_storage::LogEngine::open(&dir.join("log")).unwrap());
        let files = fs::read_dir(dir.join("log/db")).unwrap().map(|entry| entry.unwrap().path());
        for table in files.filter(|path| path.extension().is_some_and(|it| it == "sst")) {
            let mut bytes = fs::read(&table).unwrap();
            bytes[10] ^= 0xff;
            fs::write(&table, bytes).unwrap();
        }
    })
    .await;
}

/// A power cut takes the newest marks, and the disk loses the entries that they covered.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tail_lost_together_with_its_marks_is_found_by_the_memory_of_peers() {
    let rooms = rooms(16);
    let mut sites = three_with(&rooms).await;
    let log = sites[1].data_dir().join("log");
    // The marks first, so that they claim no entry behind the cut.
    let marks = fs::read(log.join("marks")).unwrap();
    let wal = largest(&log.join("db"), ".log");
    let wal_bytes = wal.metadata().unwrap().len();
    {
        let nodes: Vec<&Node> = sites.iter().map(Site::node).collect();
        for room in &rooms {
            publish_for_sure(&nodes, room, "second").await;
        }
        until_equal(&nodes, &rooms, Offset(3)).await;
        until_remembered(&sites[0], nodes[1]).await;
        until_remembered(&sites[2], nodes[1]).await;
    }
    // Rows are not flushed yet, whereas a stop would flush them.
    let crashed = tempfile::tempdir().unwrap();
    copy_dir(&sites[1].data_dir().join("data"), crashed.path());
    sites[1].stop().await;
    fs::remove_dir_all(sites[1].data_dir().join("data")).unwrap();
    copy_dir(crashed.path(), &sites[1].data_dir().join("data"));
    fs::write(log.join("marks"), marks).unwrap();
    fs::File::options().write(true).open(wal).unwrap().set_len(wal_bytes).unwrap();

    sites[1].start(Start::Existing).await;
    let nodes: Vec<&Node> = sites.iter().map(Site::node).collect();
    until(|| {
        let events = format!("{:?}", nodes[1].events(0));
        if quarantined(nodes[1]) > 0 && events.contains("remembers entry") { Ok(()) } else { Err(events) }
    })
    .await;
    until_ready(&nodes).await;
    until_equal(&nodes, &rooms, Offset(3)).await;
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_copy_of_a_directory_is_found_by_the_memory_of_peers() {
    let rooms = rooms(16);
    let mut sites = three_with(&rooms).await;
    let old = tempfile::tempdir().unwrap();
    sites[1].stop().await;
    copy_dir(&sites[1].data_dir(), old.path());
    sites[1].start(Start::Existing).await;
    {
        let nodes: Vec<&Node> = sites.iter().map(Site::node).collect();
        until_ready(&nodes).await;
        for room in &rooms {
            publish_for_sure(&nodes, room, "second").await;
        }
        until_equal(&nodes, &rooms, Offset(3)).await;
    }
    until_remembered(&sites[2], sites[1].node()).await;
    for site in &mut sites {
        site.stop().await;
    }
    let dir = sites[1].data_dir();
    fs::remove_dir_all(&dir).unwrap();
    copy_dir(old.path(), &dir);
    // With the first node away the second one is needed for every quorum: as its old self it would vote once more in
    // a term in which it has voted, and elect a log without what was acked.
    let (one, rest) = sites.split_at_mut(1);
    let (two, three) = rest.split_at_mut(1);
    tokio::join!(two[0].start(Start::Existing), three[0].start(Start::Existing));
    until(|| match quarantined(two[0].node()) {
        0 => Err("nothing in quarantine".to_owned()),
        _ => Ok(()),
    })
    .await;
    one[0].start(Start::Existing).await;
    let nodes: Vec<&Node> = sites.iter().map(Site::node).collect();
    until_ready(&nodes).await;
    for room in &rooms {
        assert_eq!(publish_for_sure(&nodes, room, "third").await, Offset(3));
    }
    until_equal(&nodes, &rooms, Offset(4)).await;
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_that_cannot_be_opened_are_set_aside_built_anew_and_then_deleted() {
    let rooms = rooms(8);
    let mut sites = three_with(&rooms).await;
    sites[1].stop().await;
    let dir = sites[1].data_dir();
    fs::remove_file(dir.join("data/CURRENT")).unwrap();
    sites[1].start(Start::Existing).await;
    let nodes: Vec<&Node> = sites.iter().map(Site::node).collect();
    until_ready(&nodes).await;
    until_equal(&nodes, &rooms, Offset(2)).await;
    let aside = fs::read_dir(dir.join("aside")).unwrap().count();
    assert_eq!(aside, 1, "nothing is deleted before a scrub interval has passed");

    sites[1].stop().await;
    fs::write(dir.join("aside/notes"), "").unwrap();
    sites[1].tune = |tuning| tuning.disk_scrub_interval = std::time::Duration::from_secs(2);
    sites[1].start(Start::Existing).await;
    until(|| {
        let left =
            Vec::from_iter(fs::read_dir(dir.join("aside")).unwrap().map(|entry| entry.unwrap().file_name()));
        if left == ["notes"] { Ok(()) } else { Err(format!("{left:?} are left")) }
    })
    .await;
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn directory_without_its_identity_is_refused() {
    let mut site = Site::new().await;
    site.start(bootstrap(2, 1)).await;
    until_ready(&[site.node()]).await;
    site.stop().await;
    fs::remove_file(site.data_dir().join("identity")).unwrap();
    let refused = site.try_start(bootstrap(2, 1)).await.unwrap_err();
    assert!(matches!(refused, roomkeeper_cluster::StartError::IdentityLost { .. }), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_that_turn_out_to_be_unreadable_are_built_anew_while_the_node_goes_on() {
    let rooms = rooms(16);
    let sites = three_with(&rooms).await;
    let nodes: Vec<&Node> = sites.iter().map(Site::node).collect();
    let store = nodes[1].local(nodes[1].shard_of(&rooms[0])).unwrap().store;
    // RocksDB compacts a family's only table once no view is older than it. A compaction that meets the damage stops the node.
    let _older_view = store.view();
    store.flush().unwrap();
    // Its first block, of the table that was written just now and that nobody has read yet.
    let tables = fs::read_dir(sites[1].data_dir().join("data")).unwrap().map(|entry| entry.unwrap().path());
    let tables = tables.filter(|path| path.extension().is_some_and(|extension| extension == "sst"));
    let table = tables.max_by_key(|path| path.metadata().unwrap().modified().unwrap()).unwrap();
    let mut bytes = fs::read(&table).unwrap();
    bytes[20] ^= 0x10;
    fs::write(table, bytes).unwrap();
    roomkeeper_room::read::room(&store, &rooms[0]).unwrap_err();

    until(|| match quarantined(nodes[1]) {
        1 => Ok(()),
        count => Err(format!("{count} in quarantine")),
    })
    .await;
    for room in &rooms {
        assert_eq!(publish_for_sure(&nodes, room, "second").await, Offset(2));
    }
    until_equal(&nodes, &rooms, Offset(3)).await;
    until_ready(&nodes).await;
    stop_all(sites).await;
}
