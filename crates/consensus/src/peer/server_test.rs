//! Second processes of a node.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_types::{ClusterId, NodeId};
use tokio::sync::watch;
use tonic::metadata::MetadataMap;

use super::{Incarnation, Incarnations, PeerHandler, PeerIdentity, PeerServer, header};
use crate::registry::Registry;

/// Nobody, at this address.
struct Nobody(Option<&'static str>);

impl PeerHandler for Nobody {
    fn handle(&self, _: Option<NodeId>, _: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        Box::pin(async { Err("nobody is here".to_owned()) })
    }

    fn address(&self, _: NodeId) -> Option<String> {
        self.0.map(str::to_owned)
    }
}

/// A second process may have advertised its own address before it was refused.
#[tokio::test]
async fn second_process_is_told_where_the_first_one_was_reached() {
    let (me, other) = (NodeId(1), NodeId(2));
    let identity =
        Arc::new(PeerIdentity { cluster: ClusterId::generate(), node: me, credentials: Default::default() });
    let (_running, stop) = watch::channel(false);
    let incarnations = Incarnations::draw(me);
    let server = PeerServer::new(
        identity,
        incarnations.clone(),
        Arc::new(Nobody(Some("advertised:7701"))),
        Registry::default(),
        stop,
    );
    let mut second = MetadataMap::new();
    second.insert(header::INCARNATION, 2.into());
    let refusal = |from| server.meet(from, &second).map(drop).unwrap_err().message().to_owned();

    let calls = incarnations.meet(other, Incarnation(1), None);
    assert_eq!(refusal(other), "another process of n2 is running");
    let called = incarnations.meet(other, Incarnation(1), Some("first:7701"));
    assert_eq!(refusal(other), "another process of n2 is running at first:7701");
    assert_eq!(refusal(me), "another process of n1 is running at advertised:7701");
    drop((calls, called));
}
