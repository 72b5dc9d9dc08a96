//! Views over real sockets.

use roomkeeper_client::ViewStatus;
use tokio::time::timeout;

use crate::support::{FakeCluster, PATIENCE, open};

#[tokio::test]
async fn view_that_is_refused_on_a_new_connection_is_shown_when_the_app_allows_it_again() {
    let cluster = FakeCluster::start(1).await;
    let (_client, room) = open(&cluster, |_| {});
    room.watch("page", None).await.unwrap_err();
    cluster.show(Some("1"));
    let mut view = room.watch("page", None).await.unwrap();
    cluster.show(None);
    cluster.drop_connections();
    let refused = view.wait_for(|view| matches!(view.status, ViewStatus::Failed(_)));
    timeout(PATIENCE, refused).await.expect("a refusal").unwrap();
    cluster.show(Some("2"));
    let live = view.wait_for(|view| matches!(view.status, ViewStatus::Live));
    assert_eq!(timeout(PATIENCE, live).await.expect("a value").unwrap().value, "2");
}
