//! The Rust SDK's rooms and inbox on one socket, against a real node.

use chaos_tests::client_link::{ClientLink, Weather};
use chaos_tests::cluster::Cluster;
use futures::StreamExt;
use futures::future::{join_all, try_join_all};
use roomkeeper_client::protocol::{Data, From};
use roomkeeper_client::types::Offset;
use roomkeeper_client::{Client, ClientConfig, Event, NewRoom, Room, Subscription, message};
use tokio::time::{Duration, timeout};

const PATIENCE: Duration = Duration::from_secs(60);

/// Publishes the room's name, and expects it as the subscription's next message, at `offset`.
async fn echo(room: &Room, subscription: &mut Subscription, offset: u64) {
    let data = Data::json_string(room.name().as_str());
    assert_eq!(room.publish(vec![message(data.clone())]).await.unwrap().offsets, [Offset(offset)]);
    loop {
        let event = timeout(PATIENCE, subscription.next()).await.expect("a message").unwrap().unwrap();
        if let Event::Items(items) = event {
            let items: Vec<_> = items.into_iter().map(|item| (item.offset, item.data)).collect();
            return assert_eq!(items, [(Offset(offset), data)]);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_hundred_rooms_and_the_inbox_use_one_socket_and_continue_after_it_is_cut() {
    let cluster = Cluster::start(1).await.unwrap();
    let link = ClientLink::open(&cluster.url(0)).await.unwrap();
    let client = Client::new(ClientConfig {
        user: Some("ann".parse().unwrap()),
        answer_timeout: PATIENCE,
        idle_timeout: PATIENCE,
        ..ClientConfig::new([link.url()])
    })
    .unwrap();
    let rooms: Vec<_> = (0..200).map(|n| client.room(format!("room-{n}").parse().unwrap())).collect();
    let mut subscriptions =
        try_join_all(rooms.iter().map(|room| room.subscribe(From::Latest))).await.unwrap();
    let mut inbox = client.inbox().await.unwrap();
    join_all(rooms.iter().zip(&mut subscriptions).map(|(room, it)| echo(room, it, 1))).await;
    assert_eq!(client.metrics().counts().connects, 1);

    link.set(Weather::Cut);
    link.set(Weather::Ok);
    join_all(rooms.iter().zip(&mut subscriptions).map(|(room, it)| echo(room, it, 2))).await;

    // The end of a handle's watch does not end the inbox's watch of the same summary.
    let team = client.room("team".parse().unwrap());
    let name = team.name().clone();
    team.create_if_missing(NewRoom::granted()).await.unwrap();
    timeout(PATIENCE, inbox.wait_for(|it| it.rooms.contains_key(&name))).await.expect("a line").unwrap();
    drop((team.watch_summary().await.unwrap(), team));
    rooms[0].presence().await.unwrap();
    let backend = cluster.client().as_user("ann".parse().unwrap()).room(name.clone());
    backend.publish(vec![message(Data::json_string("hi"))]).await.unwrap();
    let has_message = inbox.wait_for(|it| it.rooms[&name].last.is_some());
    timeout(PATIENCE, has_message).await.expect("a new summary").unwrap();
    assert_eq!(client.metrics().counts().connects, 2);
}
