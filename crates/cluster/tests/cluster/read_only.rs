//! The read-only mode. The claim: **once it has begun, no owner stores a write, whatever fails or restarts**.

use roomkeeper_cluster::{Node, SubmitError};
use roomkeeper_room::{Command, Delete, Outcome, ReadOnlyFence, read};
use roomkeeper_types::{Epoch, LogPosition, RoomName};

use crate::common::*;

/// The first answer to a command that does not come from a change of owner.
async fn answer(nodes: &[&Node], command: Command) -> Result<Outcome, SubmitError> {
    let shard = nodes[0].shard_of(command.room().unwrap());
    let mut answer = None;
    until_async(async || match submit(&owner(nodes, shard)?, command.clone()).await {
        Err(error @ (SubmitError::NotProposed | SubmitError::Unknown(_))) => Err(error.to_string()),
        definite => {
            answer = Some(definite);
            Ok(())
        }
    })
    .await;
    answer.unwrap()
}

async fn assert_refused(nodes: &[&Node], rooms: &[RoomName]) {
    for room in rooms {
        let delete = Command::Delete(Delete { room: room.clone(), life: None });
        for command in [publish(room, message("refused")), delete] {
            assert_eq!(answer(nodes, command).await, Err(SubmitError::ReadOnly), "{room}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mode_holds_at_once_and_after_a_failover_and_a_restart_until_it_is_ended() {
    let mut sites = three(4).await;
    let rooms = rooms(12);
    let nodes = sites.each_ref().map(Site::node);
    for room in &rooms {
        publish_for_sure(&nodes, room, "first").await;
    }
    nodes[1].begin_read_only().await.unwrap();
    assert_refused(&nodes, &rooms).await;
    let audit = answer(&nodes, publish(&RoomName::audit(), message("an act"))).await;
    assert!(matches!(audit, Ok(Outcome::Published { .. })), "{audit:?}");

    sites[0].stop().await;
    assert_refused(&[sites[1].node(), sites[2].node()], &rooms).await;
    for site in &mut sites {
        site.stop().await;
    }
    let [a, b, c] = &mut sites;
    let start = || roomkeeper_cluster::Start::Existing;
    tokio::join!(a.start(start()), b.start(start()), c.start(start()));
    let nodes = sites.each_ref().map(Site::node);
    assert_refused(&nodes, &rooms).await;

    nodes[2].end_read_only().await.unwrap();
    for room in &rooms {
        assert_eq!(publish_for_sure(&nodes, room, "second").await.get(), 2, "{room}");
    }
    stop_all(sites).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn owner_whose_copy_of_meta_is_behind_the_fence_refuses_writes_and_serves_reads() {
    let mut site = Site::new().await;
    site.start(bootstrap(1, 1)).await;
    let rooms = rooms(1);
    publish_for_sure(&[site.node()], &rooms[0], "first").await;
    let shard = site.node().shard_of(&rooms[0]);
    let ahead = ReadOnlyFence(LogPosition { epoch: Epoch(u64::MAX), ..LogPosition::default() });
    submit(&owner(&[site.node()], shard).unwrap(), Command::FenceReadOnly(ahead)).await.unwrap();
    assert!(!site.node().is_read_only());
    assert_refused(&[site.node()], &rooms).await;

    site.stop().await;
    site.start(bootstrap(1, 1)).await;
    assert_refused(&[site.node()], &rooms).await;
    let rows = owner(&[site.node()], shard).unwrap().read().await.unwrap();
    assert_eq!(read::room(&rows, &rooms[0]).unwrap().unwrap().messages, 1);
    drop(rows);
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_that_race_with_the_start_of_the_mode_are_stored_before_it_returns_or_never() {
    let sites = three(1).await;
    let nodes = sites.each_ref().map(Site::node);
    let room = rooms(1).remove(0);
    publish_for_sure(&nodes, &room, "first").await;
    let count = async || {
        let rows = owner(&nodes, nodes[0].shard_of(&room)).unwrap().read().await.unwrap();
        read::room(&rows, &room).unwrap().unwrap().messages
    };
    let write = async || while answer(&nodes, publish(&room, message("racing"))).await.is_ok() {};
    let begin = async {
        nodes[2].begin_read_only().await.unwrap();
        count().await
    };
    let (_, at_return) = tokio::join!(futures::future::join_all((0..16).map(|_| write())), begin);
    assert_eq!(count().await, at_return);
    stop_all(sites).await;
}
