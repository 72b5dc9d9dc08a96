//! A group that has lost its majority for good goes on from one copy, and its former replicas never meddle again.

use bytes::Bytes;
use roomkeeper_consensus::{Change, Group, GroupId, Member, Role};
use roomkeeper_types::{Epoch, ReplicaId};

use crate::support::{Cluster, Counters, TIMING, count, counted, elect, eventually};

async fn until_leads(group: &Group) {
    eventually("the heir to lead", || {
        let status = group.status();
        (status.role == Role::Leader && status.term_applied).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn heir_has_everything_and_the_former_group_does_not_reach_it() {
    let (cluster, mut nodes) = Cluster::three().await;
    let lead = elect(&nodes).await;
    for _ in 0..20 {
        nodes[lead].group.propose(None, Bytes::from_static(b"a")).await.unwrap();
    }
    let kept = nodes.remove((lead + 1) % 3);
    counted(&kept, b"a", 20).await;
    let lost: Vec<Member> = nodes.iter().map(|node| node.member).collect();
    for node in nodes {
        node.stop().await;
    }

    let (former, node) = (kept.member.replica, kept.member.node);
    let heir = Member { replica: ReplicaId(99), node };
    kept.consensus.close(GroupId::Meta, former).await;
    kept.consensus.inherit(former, heir).await.unwrap();
    // Again, as after a crash that nobody knows the moment of.
    kept.consensus.inherit(former, heir).await.unwrap();
    let group = kept.consensus.open(GroupId::Meta, heir.replica, TIMING, Counters, &[]).await.unwrap();
    group.campaign().await.unwrap();
    until_leads(&group).await;
    let epoch = group.status().epoch;
    assert!(epoch > Epoch(1_000_000), "{epoch}");
    assert_eq!(count(group.store(), b"a").unwrap(), 20);

    // The lost ones are a majority of the former group, and make one of them its leader.
    let mut back = Vec::new();
    for member in lost {
        back.push(cluster.start(member.node.0, member.replica.0).await);
    }
    let lead = elect(&back).await;
    back[lead].group.propose(None, Bytes::from_static(b"b")).await.unwrap();
    group.propose(Some(epoch), Bytes::from_static(b"a")).await.unwrap();
    assert_eq!(count(group.store(), b"a").unwrap(), 21);
    assert_eq!(count(group.store(), b"b").unwrap(), 0);

    // It grows again.
    let new = cluster.start(9, 100).await;
    group.change_members(group.status().members_at, &Change::Learn(vec![new.member])).await.unwrap();
    counted(&new, b"a", 21).await;
}
