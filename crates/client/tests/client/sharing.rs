//! Rooms on one socket. The fake has one log, whatever room a publish names.

use std::time::Duration;

use futures::StreamExt;
use roomkeeper_client::Event;
use roomkeeper_client::protocol::From;
use roomkeeper_protocol::{Error, ErrorCode};
use tokio::time::{sleep, timeout};

use crate::reconnect::read;
use crate::support::{FakeCluster, PATIENCE, id, messages, open};

async fn until(is_done: impl Fn() -> bool) {
    let waiting = async {
        while !is_done() {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(PATIENCE, waiting).await.expect("the condition holds in time");
}

#[tokio::test]
async fn reader_that_does_not_read_holds_up_no_other_room() {
    let cluster = FakeCluster::start(1).await;
    let (client, room) = open(&cluster, |config| config.buffer = 1);
    let mut subscription = room.subscribe(From::Beginning).await.unwrap();
    let other = client.room("other".parse().unwrap());
    for n in 0..3_000 {
        timeout(PATIENCE, other.publish(messages(n))).await.expect("an answer").unwrap();
    }
    assert_eq!(read(&mut subscription, 3_000).await, (0..3_000).map(id).collect::<Vec<_>>());
    assert_eq!(client.metrics().counts().connects, 1);
}

#[tokio::test]
async fn room_continues_on_its_socket_after_an_unknown_result_and_a_move() {
    let cluster = FakeCluster::start(2).await;
    let (client, room) = open(&cluster, |_| {});
    cluster.refuse_a_publish();
    let first = room.publish_pipelined(messages(1)).await.unwrap();
    room.publish(messages(2)).await.unwrap();
    first.await.unwrap();
    let mut subscription = room.subscribe(From::Latest).await.unwrap();
    cluster.move_to(1);
    assert!(matches!(subscription.next().await, Some(Ok(Event::Moved(_)))));
    assert!(matches!(subscription.next().await, Some(Ok(Event::Reconnected(_)))));
    assert_eq!(cluster.stored(), [id(1), id(2)]);
    assert_eq!(client.metrics().counts().connects, 1);
}

#[tokio::test]
async fn socket_closes_with_its_last_room() {
    let cluster = FakeCluster::start(1).await;
    let (client, room) = open(&cluster, |_| {});
    let other = client.room("other".parse().unwrap());
    tokio::try_join!(room.connect(), other.connect()).unwrap();
    drop(room);
    other.publish(messages(1)).await.unwrap();
    assert_eq!((cluster.open_sockets(), client.metrics().counts().connects), (1, 1));
    drop(other);
    until(|| cluster.open_sockets() == 0).await;
}

#[tokio::test]
async fn room_that_meets_a_limit_gets_its_own_socket() {
    let cluster = FakeCluster::start(1).await;
    let (client, room) = open(&cluster, |_| {});
    cluster.refuse_joins(Some(Error::new(ErrorCode::RateLimited, "too many rooms on one socket")));
    let (joined, ()) = tokio::join!(room.subscribe(From::Latest), async {
        until(|| cluster.joins_refused() > 0).await;
        cluster.refuse_joins(None);
    });
    joined.unwrap();
    assert_eq!(client.metrics().counts().connects, 2);
}
