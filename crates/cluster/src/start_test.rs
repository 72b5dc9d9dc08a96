//! A started node, as other nodes see it.

use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use roomkeeper_consensus::{PeerError, PeerHandler, answer_non_members, ask_address};
use roomkeeper_meta::{FOUNDER, FOUNDER_META, Format, Refusal, RelayKey, StoredIdentity};
use roomkeeper_net::Credentials;
use roomkeeper_room::Effect;
use roomkeeper_types::{ClusterId, NodeId, ShardCount, ShardId};
use tokio::net::TcpListener;

use crate::config::{Advertise, NodeConfig, Start, Tuning};
use crate::error::StartError;
use crate::membership::addresses::INTRODUCED_WITHIN;
use crate::node::Node;
use crate::observer::Observer;
use crate::peer::message::{Answer, Request};
use crate::peer::payload::Version;

const NODE: NodeId = NodeId(2);

struct Nobody;

impl Observer for Nobody {
    fn applied(&self, _: ShardId, _: Vec<Effect>) {}
}

fn founder(data_dir: PathBuf, address: &str) -> NodeConfig {
    NodeConfig {
        data_dir,
        advertise: Advertise {
            peer: address.to_owned(),
            client_url: format!("http://{address}"),
            check_client: false,
            admin: None,
        },
        zone: None,
        weight: 1,
        secret: None,
        encryption: Default::default(),
        start: Start::Bootstrap { shards: ShardCount::new(1).unwrap(), replicas: 1, initial_nodes: 1 },
        version: "test".into(),
        tuning: Tuning { disk_ballast: 0, ..Tuning::default() },
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_is_redirected_neither_by_a_stranger_nor_by_a_false_claim() {
    let dir = tempfile::tempdir().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let [secret, other] = ["s", "x"].map(|letter| letter.repeat(32));
    let config = NodeConfig { secret: Some(secret.clone()), ..founder(dir.path().join("node"), &address) };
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

/// Answers as the release of this format.
struct OldNode(Format);

impl PeerHandler for OldNode {
    fn handle(&self, _: Option<NodeId>, body: Bytes) -> BoxFuture<'static, Result<Bytes, String>> {
        let format = self.0;
        let answer = match Request::decode(&body).unwrap() {
            Request::Join(join) if join.format != format => {
                Ok(Answer::Refused(Refusal::Format { cluster: format, node: join.format }))
            }
            Request::Version if format > Format::UNMARKED => {
                Ok(Answer::Version(Version::new("old".to_owned(), format.0, format.0)))
            }
            _ => Err("unreadable message".to_owned()),
        };
        Box::pin(async move { answer.map(|answer| answer.encode()) })
    }

    fn address(&self, _: NodeId) -> Option<String> {
        None
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_neither_starts_beside_an_old_release_nor_joins_it() {
    for format in [Format(2), Format(5)] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let old = listener.local_addr().unwrap().to_string();
        let dir = tempfile::tempdir().unwrap();
        let credentials = founder(PathBuf::new(), &old).credentials();
        tokio::spawn(
            async move { answer_non_members(&listener, credentials, Arc::new(OldNode(format))).await },
        );
        let expect_refusal = async |data_dir, start| {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let config =
                NodeConfig { start, ..founder(data_dir, &listener.local_addr().unwrap().to_string()) };
            let error = Node::start(config, listener, Arc::new(Nobody)).await.err().unwrap();
            assert!(matches!(&error, StartError::PeerTooOld { peer, .. } if *peer == old), "{error}");
            assert!(!error.may_pass());
        };
        let identity = StoredIdentity {
            cluster: ClusterId([7; 16]),
            node: FOUNDER,
            format,
            shards: ShardCount::DEFAULT,
            relay_key: RelayKey([9; 32]),
            meta_replica: FOUNDER_META,
            founding: None,
            surviving: None,
            peers: vec![(NODE, old.clone())],
        };
        identity.save(dir.path()).unwrap();
        expect_refusal(dir.path().to_owned(), Start::Existing).await;
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1, "no database was opened");
        expect_refusal(dir.path().join("new"), Start::Join { seeds: vec![old.clone()] }).await;
    }
}
