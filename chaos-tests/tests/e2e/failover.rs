//! Two of five nodes are killed under load. The claim: **nothing acked is lost**; the rooms that keep two of their three
//! replicas continue, and the others wait for one to return.

use roomkeeper_types::RoomName;

use crate::trial::{LOAD_LIMIT, Trial};

/// Acks of every room before, between and after faults.
const SOME: u64 = 30;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_of_five_nodes_killed_under_load_lose_nothing_and_rooms_with_a_majority_go_on() {
    let mut trial = Trial::start("five", 5, 10).await;
    let rooms = trial.plan.rooms.clone();
    trial.load.more_acks(SOME, LOAD_LIMIT).await.unwrap();

    // The owner of one room and a node that has no copy of it, so that this one has to fail over.
    let first = trial.cluster.owner_of(&rooms[0]).await.unwrap();
    let replicas = trial.cluster.replicas_of(&rooms[0]).await.unwrap();
    let second = (0..5).find(|k| !replicas.contains(k)).unwrap();
    let victims = [first, second];
    let mut going_on: Vec<RoomName> = Vec::new();
    for room in &rooms {
        let replicas = trial.cluster.replicas_of(room).await.unwrap();
        assert_eq!(replicas.len(), 3, "room {room}");
        if !victims.iter().all(|victim| replicas.contains(victim)) {
            going_on.push(room.clone());
        }
    }
    assert!(going_on.contains(&rooms[0]));
    let detail = format!("kill -9; {} of {} rooms keep a majority", going_on.len(), rooms.len());
    let fault = trial.fault("kill", &victims, &detail);
    trial.cluster.kill9_at_once(&victims).await.unwrap();
    trial.load.more_acks_of(&going_on, SOME, LOAD_LIMIT).await.unwrap();
    trial.undone(fault);
    trial.cluster.start_all().await.unwrap();
    trial.load.more_acks(SOME, LOAD_LIMIT).await.unwrap();
    trial.end().await;
}
