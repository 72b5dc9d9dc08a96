//! Clusters that grow node by node, and what they survive once their replicas and votes have moved.

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use roomkeeper_meta::MetaCommand;

use super::*;
use crate::testing::Cluster;

impl Cluster {
    fn survival(&self, silent: &[u32]) -> Option<Survival> {
        survival(&self.state, &self.voters, &BTreeSet::new(), |node| !silent.contains(&node.0))
    }

    /// Counts the voters that are left, without the code under test.
    fn has_majorities_without(&self, zone: &str) -> bool {
        let is_left = |voter: &&Member| self.state.nodes[&voter.node].spec.zone.as_deref() != Some(zone);
        let mut groups = self.state.shards.iter().map(|record| record.voting()).chain([&self.voters[..]]);
        groups.all(|group| group.iter().filter(is_left).count() * 2 > group.len())
    }
}

#[test]
fn any_zone_of_three_or_more_can_be_lost_in_whatever_order_the_nodes_joined() {
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..200 {
        let names = &["a", "b", "c", "d", "e"][..random.random_range(3..=5)];
        let mut zones: Vec<&str> =
            names.iter().flat_map(|name| vec![*name; random.random_range(1..=4)]).collect();
        zones.shuffle(&mut random);
        let initial = random.random_range(1..=zones.len());
        let zones = zones.concat();

        let cluster = Cluster::grown(&zones, initial, 3);
        for name in names {
            assert!(cluster.has_majorities_without(name), "{zones}, placed on {initial}, without {name}");
        }
        let survival = cluster.survival(&[]).unwrap();
        assert_eq!(survival.zones, names, "{zones}");
        assert_eq!((survival.nodes, survival.gaps), (1, vec![]), "{zones}");
    }
}

#[test]
fn node_whose_address_another_has_taken_is_to_be_removed_instead_of_started() {
    let mut cluster = Cluster::grown("----", 4, 3);
    cluster.state.nodes.get_mut(&NodeId(4)).unwrap().spec.peer = "n1:1".to_owned();
    assert_eq!(
        cluster.survival(&[1]).unwrap().gaps[0].remedy,
        "n4 now has the address of n1. If n4 is its replacement, run `roomkeeper node remove 1 --force`."
    );
}

#[test]
fn each_gap_names_what_is_critical_and_its_remedy() {
    let node = GapKind::Node;
    let zone = GapKind::Zone;
    for (zones, replicas, silent, kind, is_deliberate, critical, remedy) in [
        ("aab", 3, &[][..], zone, false, "of zone a.", "It needs three zones"),
        ("aa-", 3, &[], zone, false, "of zone a.", "It needs three zones"),
        ("aaa", 3, &[], zone, true, "of zone a.", "join --zone"),
        ("aaabc", 5, &[], zone, false, "of zone a.", "too few nodes"),
        ("aabbc", 5, &[5], zone, false, "of zone a or b.", "Start n5 again"),
        ("abc", 3, &[3], node, false, "of n1 or n2.", "node remove 3 --force"),
        ("--", 3, &[], node, false, "of n1 or n2.", "three active nodes"),
        ("-", 3, &[], node, true, "of n1.", "roomkeeper invite"),
        ("--------", 1, &[], node, true, "n5 or any of 3 more.", "--restore"),
    ] {
        let survival = Cluster::grown(zones, zones.len(), replicas).survival(silent).unwrap();
        let [gap] = &survival.gaps[..] else { panic!("{zones}: {survival:?}") };
        assert_eq!((gap.kind, gap.is_deliberate), (kind, is_deliberate), "{zones}");
        assert!(gap.text.ends_with(critical) && gap.remedy.contains(remedy), "{zones}: {gap:?}");
        assert_eq!(survival.is_single_node, zones == "-");
    }
}

#[test]
fn meta_counts_as_the_shards_do() {
    let mut cluster = Cluster::grown("aabc", 3, 3);
    let member = |node| Member { replica: cluster.state.nodes[&node].meta_replica, node };
    cluster.voters = [1, 2, 3].map(NodeId).map(member).to_vec();
    let survival = cluster.survival(&[]).unwrap();
    assert_eq!(survival.critical_zones, ["a"]);
    assert_eq!(survival.zones, ["b", "c"]);
    assert_eq!(cluster.survival(&[1, 2]), None);
}

#[test]
fn five_replicas_survive_two_nodes() {
    let cluster = Cluster::grown("-----", 5, 5);
    let spare = |silent: &[u32]| cluster.survival(silent).map(|survival| survival.nodes);
    assert_eq!(
        [spare(&[]), spare(&[1]), spare(&[1, 2]), spare(&[1, 2, 3])],
        [Some(2), Some(1), Some(0), None]
    );
}

#[test]
fn node_that_is_left_of_several_is_no_deliberate_single_node() {
    let mut cluster = Cluster::grown("--", 1, 3);
    cluster.state.apply(MetaCommand::Drain { node: NodeId(2), force: true });
    cluster.settle();
    cluster.state.apply(MetaCommand::Remove { node: NodeId(2), force: false });
    let survival = cluster.survival(&[]).unwrap();
    assert!(!survival.is_single_node && !survival.gaps[0].is_deliberate, "{survival:?}");
}

#[test]
fn damaged_replicas_that_still_vote_make_up_for_no_loss() {
    let cluster = Cluster::grown("abc", 3, 3);
    let damaged = cluster.state.shards[0].voting()[..2].iter().copied().collect();
    let survival = survival(&cluster.state, &cluster.voters, &damaged, |_| true).unwrap();
    assert_eq!((survival.nodes, survival.zones.len()), (0, 0));
    assert_eq!(survival.gaps[0].remedy, DAMAGE);
}
