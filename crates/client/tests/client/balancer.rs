//! One address is enough, whatever URLs the nodes advertise.

use roomkeeper_client::Route;
use tokio::net::TcpListener;
use tokio::time::timeout;

use crate::support::{FakeCluster, PATIENCE, id, messages, open};

/// Publishes through node 0, under `prefix`, before and after the room moves between the others.
async fn publish_through_one_node(cluster: &FakeCluster, prefix: &str, route: Route) {
    cluster.move_to(1);
    let (_client, room) = open(cluster, |config| {
        config.urls = vec![format!("{}{prefix}", config.urls[0])];
        config.route = route;
    });
    timeout(PATIENCE, room.publish(messages(1))).await.expect("an answer").unwrap();
    cluster.move_to(2);
    timeout(PATIENCE, room.publish(messages(2))).await.expect("an answer").unwrap();
    assert_eq!(cluster.stored(), [id(1), id(2)], "{route:?}");
}

#[tokio::test]
async fn rooms_are_relayed_when_advertised_urls_are_of_no_use() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let hangs_up = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stranger = FakeCluster::start(1).await;
    stranger.serve_under("/something-else");
    let mut urls = stranger.urls();
    urls.extend([&silent, &hangs_up].map(|listener| format!("http://{}", listener.local_addr().unwrap())));
    tokio::spawn(async move { while hangs_up.accept().await.is_ok() {} });
    for url in urls {
        for route in [Route::Redirect, Route::Frame, Route::Proxy] {
            let cluster = FakeCluster::start(3).await;
            cluster.advertise(&url);
            publish_through_one_node(&cluster, "", route).await;
        }
    }
}

#[tokio::test]
async fn rooms_are_relayed_when_all_nodes_advertise_the_balancer_also_under_a_path() {
    for prefix in ["", "/a/rk"] {
        for route in [Route::Redirect, Route::Frame, Route::Shared] {
            let cluster = FakeCluster::start(3).await;
            cluster.advertise(&cluster.urls()[0]);
            cluster.serve_under(prefix);
            publish_through_one_node(&cluster, prefix, route).await;
        }
    }
}
