//! A started node, as other nodes see it.

use std::sync::Arc;

use roomkeeper_consensus::{PeerError, ask_address};
use roomkeeper_net::Credentials;
use roomkeeper_room::Effect;
use roomkeeper_types::{ClusterId, NodeId, ShardCount, ShardId};
use tokio::net::TcpListener;

use crate::config::{Advertise, NodeConfig, Start, Tuning};
use crate::membership::addresses::INTRODUCED_WITHIN;
use crate::node::Node;
use crate::observer::Observer;
use crate::peer::message::{Answer, Request};

const NODE: NodeId = NodeId(2);

struct Nobody;

impl Observer for Nobody {
    fn applied(&self, _: ShardId, _: Vec<Effect>) {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_is_redirected_neither_by_a_stranger_nor_by_a_false_claim() {
    let (dir, listener) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let address = listener.local_addr().unwrap().to_string();
    let [secret, other] = ["s", "x"].map(|letter| letter.repeat(32));
    let config = NodeConfig {
        data_dir: dir.path().join("node"),
        advertise: Advertise {
            peer: address.clone(),
            client_url: format!("http://{address}"),
            check_client: false,
            admin: None,
        },
        zone: None,
        weight: 1,
        secret: Some(secret.clone()),
        encryption: Default::default(),
        start: Start::Bootstrap { shards: ShardCount::new(1).unwrap(), replicas: 1, initial_nodes: 1 },
        version: "test".into(),
        tuning: Tuning { disk_ballast: 0, ..Tuning::default() },
    };
    let node = Node::start(config, listener, Arc::new(Nobody)).await.unwrap();
    let cluster = node.identity().cluster;
    let claim = async |secret: &str, cluster| {
        let claim = Request::Introduce { cluster, node: NODE, address: address.clone() };
        let answer =
            ask_address(&address, &Credentials::of_secret(secret), claim.encode(), INTRODUCED_WITHIN).await;
        answer.map(|answer| Answer::decode(&answer).unwrap())
    };
    assert!(matches!(claim(&other, cluster).await, Err(PeerError::Refused(..))));
    assert!(matches!(claim(&secret, ClusterId([7; 16])).await, Err(PeerError::Refused(..))));
    let answer = claim(&secret, cluster).await.unwrap();
    assert!(matches!(&answer, Answer::Unreached(why) if why.contains("this is node n1")), "{answer:?}");
    assert_eq!(node.shared.contacts.address(NODE), None);
    node.shutdown().await;
}
