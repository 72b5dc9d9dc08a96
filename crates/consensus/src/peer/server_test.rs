//! Append streams that end while requests are in progress; second processes of a node.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use openraft::raft::AppendEntriesRequest;
use openraft::testing::log::StoreBuilder;
use openraft::{Config, Raft};
use roomkeeper_types::{ClusterId, NodeId, ReplicaId};
use tokio::sync::{mpsc, watch};
use tonic::metadata::MetadataMap;

use super::server::append_stream;
use super::{Incarnation, Incarnations, Links, PeerHandler, PeerIdentity, PeerServer, header};
use crate::GroupId;
use crate::network::Network;
use crate::raft_types::{Types, Vote, log_id};
use crate::registry::{Local, Registry};
use crate::suite_test::OnDisk;
use crate::wire::{self, Body};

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

/// A drained node stops its replicas while leaders still append to them.
#[tokio::test]
async fn stream_that_ends_answers_what_is_under_way() {
    let (dir, log, machine) = OnDisk.build().await.unwrap();
    let identity = Arc::new(PeerIdentity {
        cluster: ClusterId::generate(),
        node: NodeId(1),
        credentials: Default::default(),
    });
    let (_running, stop) = watch::channel(false);
    let links = Links::new(identity, Incarnations::draw(NodeId(1)), Arc::new(Nobody(None)), stop).into();
    let network = Network {
        group: GroupId::Meta,
        links,
        scratch: dir.path().into(),
        followers: Arc::default(),
        log_room: watch::Sender::default().subscribe(),
    };
    let (store, entries) = (machine.store().clone(), log.entries());
    let raft = Raft::new(1, Arc::new(Config::default()), network, log, machine).await.unwrap();
    let local = Local {
        replica: ReplicaId(1),
        raft,
        store,
        log: entries,
        synced: Default::default(),
        _heartbeats: Arc::default(),
        followers: Arc::default(),
        snapshots: crate::snapshot_receiver::SnapshotReceiver::new(
            dir.path().into(),
            watch::Sender::default().subscribe(),
        ),
    };

    // The log is empty, so that the first request conflicts and ends the stream.
    let request = AppendEntriesRequest::<Types> {
        vote: Vote::new_committed(1, 2),
        prev_log_id: Some(log_id(1, 5)),
        entries: Vec::new(),
        leader_commit: None,
    };
    let (requests, waiting) = mpsc::channel(8);
    for call in 1..=5 {
        requests.send((call, wire::append_out(&request, 1).unwrap())).await.unwrap();
    }
    drop(requests);
    let (out, mut answers) = mpsc::channel(8);
    append_stream(local, waiting, out).await;

    let mut calls = Vec::new();
    while let Some(answer) = answers.recv().await {
        let answer = answer.unwrap();
        let conflicts = matches!(answer.body, Some(Body::Appended(_)));
        let ended = matches!(&answer.body, Some(Body::Failed(why)) if why.contains("has ended"));
        assert!(if answer.call == 1 { conflicts } else { ended }, "{answer:?}");
        calls.push(answer.call);
    }
    assert_eq!(calls, [1, 2, 3, 4, 5]);
}
