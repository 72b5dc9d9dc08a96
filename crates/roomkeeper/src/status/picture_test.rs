//! Each situation an operator may look at, and what the picture says of it.

use roomkeeper_client::{GapKind, NodeEntry, NodeLoad, ReplicaEntry};

use super::*;
use crate::status::survey::outwait_handovers;

const CLUSTER: ClusterId = ClusterId([7; 16]);

fn node(id: u32, alive: bool) -> NodeEntry {
    NodeEntry {
        node: NodeId(id),
        url: format!("http://n{id}:7700"),
        peer: String::new(),
        admin: None,
        zone: None,
        weight: 1,
        state: roomkeeper_client::NodeState::Active,
        votes: true,
        alive,
        load: None,
    }
}

/// A map of three nodes and one shard: its owner, its epoch and its replicas' lags.
fn map(alive: [bool; 3], owner: Option<u32>, epoch: u64, lags: [Option<u64>; 3]) -> ClusterMap {
    let replicas = (1..=3).zip(lags).map(|(id, lag)| ReplicaEntry {
        node: NodeId(id),
        replica: ReplicaId(id.into()),
        lag,
        quarantined: false,
    });
    ClusterMap {
        warnings: vec![],
        cluster: CLUSTER,
        node: None,
        meta_leader: Some(NodeId(1)),
        shards: vec![ShardEntry {
            shard: ShardId(0),
            owner: owner.map(NodeId),
            epoch: Epoch(epoch),
            preferred: Some(NodeId(1)),
            replicas: replicas.collect(),
            missing_voters: 0,
            moving_to: None,
        }],
        nodes: (1..=3).zip(alive).map(|(id, alive)| node(id, alive)).collect(),
    }
}

fn view(id: u32, map: ClusterMap) -> View {
    View {
        awaits_nodes: false,
        is_insecure: false,
        version: None,
        transfers: Vec::new(),
        moves: Vec::new(),
        shard_usage: Vec::new(),
        survival: None,
        detour: None,
        node: node(id, true),
        map: Ok(map),
        ready: Ok(()),
        asks_for_token: Some(true),
        other_cluster: None,
    }
}

fn silent(id: u32) -> View {
    View {
        awaits_nodes: false,
        is_insecure: false,
        version: None,
        transfers: Vec::new(),
        moves: Vec::new(),
        shard_usage: Vec::new(),
        survival: None,
        detour: None,
        node: node(id, true),
        map: Err("connection refused".into()),
        ready: Err("connection refused".into()),
        asks_for_token: None,
        other_cluster: None,
    }
}

const ALL: [bool; 3] = [true; 3];
const UNKNOWN: [Option<u64>; 3] = [None; 3];
const EVEN: [Option<u64>; 3] = [Some(0); 3];

#[test]
fn all_well_is_healthy() {
    let views = [
        view(1, map(ALL, Some(1), 4, EVEN)),
        view(2, map(ALL, Some(1), 4, UNKNOWN)),
        view(3, map(ALL, Some(1), 4, UNKNOWN)),
    ];
    let picture = Picture::of(&views);
    assert!(picture.is_healthy());
    assert_eq!(picture.cluster, Some(CLUSTER));
    assert_eq!(picture.shards[0].replicas[1].lag, Some(0), "the owner's word counts");
    assert_eq!((picture.nodes[0].owned, picture.nodes[1].owned, picture.nodes[1].replicas), (1, 0, 1));
    assert_eq!(picture.nodes[2].seen_by, [NodeId(1), NodeId(2), NodeId(3)]);
}

#[tokio::test(start_paused = true)]
async fn handover_is_waited_out_but_an_outage_is_reported() {
    let all = |owner, lags| Vec::from([1, 2, 3].map(|id| view(id, map(ALL, owner, 4, lags))));
    let healthy = all(Some(1), EVEN);
    let ownerless = all(None, UNKNOWN);
    let mut unready = healthy.clone();
    unready[1].ready = Err("a shard has no owner".into());
    let without_majority = vec![ownerless[0].clone(), silent(2), silent(3)];
    for (surveys, expected) in [
        (vec![ownerless.clone(), all(Some(1), UNKNOWN), unready, healthy.clone()], "healthy"),
        (vec![ownerless; 100], "down"),
        (vec![without_majority, healthy], "down"),
    ] {
        let mut surveys = surveys.into_iter();
        let views = outwait_handovers(async || Ok(surveys.next().unwrap())).await.unwrap();
        assert_eq!(Picture::of(&views).status, expected);
    }
}

#[test]
fn shard_has_the_usage_that_its_present_owner_reports() {
    let reporting = |node, owner, size_bytes| {
        let mut usage = ShardUsage::default();
        usage.owner = NodeId(owner);
        usage.size_bytes = size_bytes;
        View { shard_usage: vec![usage], ..view(node, map(ALL, Some(2), 4, EVEN)) }
    };
    let size = |views: &[View]| Picture::of(views).shards[0].usage.map(|usage| usage.size_bytes);
    assert_eq!(size(&[reporting(1, 2, 10), reporting(2, 2, 20), reporting(3, 2, 30)]), Some(20));
    assert_eq!(size(&[reporting(1, 2, 10), view(2, map(ALL, Some(2), 4, EVEN))]), Some(10));
    assert_eq!(size(&[reporting(1, 1, 10)]), None);
}

#[test]
fn shard_with_too_few_voters_is_degraded_though_it_is_served() {
    let mut thin = map(ALL, Some(1), 4, EVEN);
    thin.shards[0].missing_voters = 2;
    let views =
        [view(1, thin), view(2, map(ALL, Some(1), 4, UNKNOWN)), view(3, map(ALL, Some(1), 4, UNKNOWN))];
    let picture = Picture::of(&views);
    assert!(!picture.is_healthy());
    assert_eq!(picture.shards[0].problems, [Problem::TooFewVoters(2)]);
}

#[test]
fn gap_degrades_the_cluster_unless_it_is_deliberate_or_of_backups_or_an_overdue_verification() {
    let gap = |kind| SurvivalGap::new(kind, "", "");
    for (gap, status) in [
        (gap(GapKind::Zone), "degraded"),
        (gap(GapKind::Node), "degraded"),
        (gap(GapKind::Zone).deliberate(), "healthy"),
        (gap(GapKind::Backup), "healthy"),
        (gap(GapKind::Replicas), "degraded"),
        (gap(GapKind::Verification), "healthy"),
    ] {
        let mut views = [3, 2, 1].map(|id| view(id, map(ALL, Some(1), 4, EVEN)));
        views.iter_mut().for_each(|view| view.survival = Some(Survival::default()));
        views[2].survival.as_mut().unwrap().gaps.push(gap.clone());
        assert_eq!(Picture::of(&views).status, status, "meta's leader reports {gap:?}");
    }
}

#[test]
fn deliberate_single_node_is_healthy() {
    let mut alone = map(ALL, Some(1), 4, EVEN);
    alone.nodes.truncate(1);
    alone.shards[0].replicas.truncate(1);
    alone.shards[0].missing_voters = 2;
    let mut survival = Survival::default();
    survival.is_single_node = true;
    let picture = Picture::of(&[View { survival: Some(survival), ..view(1, alone) }]);
    assert!(picture.is_healthy() && picture.only_voter().is_none(), "{picture:?}");
}

#[test]
fn node_that_has_a_warning_is_degraded_though_it_is_ready() {
    let warned = ClusterMap { warnings: vec!["its disk is full".to_owned()], ..map(ALL, Some(1), 4, EVEN) };
    let views =
        [view(1, warned), view(2, map(ALL, Some(1), 4, UNKNOWN)), view(3, map(ALL, Some(1), 4, UNKNOWN))];
    let picture = Picture::of(&views);
    assert!(!picture.is_healthy() && picture.is_served());
    assert_eq!(picture.nodes[0].warnings, ["its disk is full"]);
}

#[test]
fn dead_owner_before_the_election_is_named() {
    let views = [
        silent(1),
        view(2, map(ALL, Some(1), 4, UNKNOWN)),
        view(3, map([false, true, true], Some(1), 4, UNKNOWN)),
    ];
    let picture = Picture::of(&views);
    assert!(!picture.is_healthy());
    assert_eq!(picture.shards[0].problems, [Problem::OwnerSilent(NodeId(1))]);
    assert_eq!(picture.nodes[0].reason.as_deref(), Some("connection refused"));
    assert_eq!(picture.nodes[0].seen_by, [NodeId(2)]);
}

#[test]
fn new_owner_in_a_higher_epoch_wins_over_an_old_view() {
    let views = [
        silent(1),
        view(2, map([false, true, true], Some(2), 5, [None, Some(0), Some(2)])),
        view(3, map(ALL, Some(1), 4, UNKNOWN)),
    ];
    let shard = &Picture::of(&views).shards[0];
    assert_eq!((shard.owner, shard.epoch, shard.away), (Some(NodeId(2)), Epoch(5), true));
    assert_eq!(shard.problems, [Problem::ReplicaSilent(NodeId(1))]);
}

#[test]
fn owner_away_from_the_rings_choice_is_no_problem() {
    let views = [
        view(1, map(ALL, Some(2), 5, UNKNOWN)),
        view(2, map(ALL, Some(2), 5, EVEN)),
        view(3, map(ALL, Some(2), 5, UNKNOWN)),
    ];
    let picture = Picture::of(&views);
    assert!(picture.is_healthy() && picture.shards[0].away);
}

#[test]
fn no_owner_anywhere_is_degraded() {
    let views = [silent(1), view(2, map(ALL, None, 5, UNKNOWN)), view(3, map(ALL, None, 5, UNKNOWN))];
    let problems = &Picture::of(&views).shards[0].problems;
    assert_eq!(problems, &[Problem::NoOwner, Problem::ReplicaSilent(NodeId(1))]);
}

/// What node `id` says whose own replica is in quarantine.
fn quarantined(id: u32, owner: Option<u32>, lags: [Option<u64>; 3]) -> View {
    let mut map = map(ALL, owner, 5, lags);
    for replica in &mut map.shards[0].replicas {
        replica.quarantined = replica.node == NodeId(id);
    }
    view(id, map)
}

#[test]
fn replica_in_quarantine_is_degraded_and_named() {
    let views = [
        view(1, map(ALL, Some(1), 5, [Some(0), None, Some(0)])),
        quarantined(2, Some(1), UNKNOWN),
        view(3, map(ALL, Some(1), 5, UNKNOWN)),
    ];
    let picture = Picture::of(&views);
    assert!(!picture.is_healthy());
    assert_eq!(picture.shards[0].problems, [Problem::ReplicaQuarantined(NodeId(2))]);
}

#[test]
fn majority_in_quarantine_is_told_first() {
    let views =
        [quarantined(1, None, UNKNOWN), quarantined(2, None, UNKNOWN), view(3, map(ALL, None, 5, UNKNOWN))];
    let problems = &Picture::of(&views).shards[0].problems;
    assert_eq!(problems[0], Problem::MajorityQuarantined(vec![NodeId(1), NodeId(2)]));
    assert_eq!(problems[1], Problem::NoOwner);
}

#[test]
fn two_owners_in_one_epoch_are_an_alarm() {
    let views = [
        view(1, map(ALL, Some(1), 5, EVEN)),
        view(2, map(ALL, Some(2), 5, EVEN)),
        view(3, map(ALL, Some(1), 5, UNKNOWN)),
    ];
    let problems = &Picture::of(&views).shards[0].problems;
    assert_eq!(problems, &[Problem::TwoOwners(NodeId(1), NodeId(2))]);
}

#[test]
fn replica_far_behind_or_unheard_of_is_degraded() {
    let views = [
        view(1, map(ALL, Some(1), 5, [Some(0), Some(1_001), None])),
        view(2, map(ALL, Some(1), 5, UNKNOWN)),
        view(3, map(ALL, Some(1), 5, UNKNOWN)),
    ];
    let picture = Picture::of(&views);
    assert!(!picture.is_healthy());
    let expected = [Problem::ReplicaBehind(NodeId(2), 1_001), Problem::ReplicaUnknown(NodeId(3))];
    assert_eq!(picture.shards[0].problems, expected);
}

#[test]
fn shard_that_moves_is_no_problem_while_its_new_replica_is_filled() {
    let mut moving = map(ALL, Some(1), 5, [Some(0), Some(0), None]);
    moving.shards[0].moving_to = Some(vec![NodeId(1), NodeId(2), NodeId(3)]);
    let views =
        [view(1, moving), view(2, map(ALL, Some(1), 5, UNKNOWN)), view(3, map(ALL, Some(1), 5, UNKNOWN))];
    let picture = Picture::of(&views);
    assert!(picture.is_healthy(), "{:?}", picture.shards[0].problems);
    assert_eq!(picture.shards[0].moving_to.as_deref(), Some(&[NodeId(1), NodeId(2), NodeId(3)][..]));
}

#[test]
fn node_that_drains_is_drained_when_it_holds_nothing_and_does_not_vote() {
    let mut draining = view(3, map(ALL, Some(1), 5, EVEN));
    draining.node.state = roomkeeper_client::NodeState::Draining;
    assert_eq!(Picture::of(&[draining.clone()]).nodes[0].standing(), "draining");
    draining.node.votes = false;
    if let Ok(map) = &mut draining.map {
        map.shards[0].replicas.pop();
    }
    assert_eq!(Picture::of(&[draining]).nodes[0].standing(), "drained");
}

#[test]
fn load_of_a_node_is_the_newest_that_anybody_heard() {
    let told = |age_ms| Some(NodeLoad { messages_per_s: age_ms + 1, age_ms, ..NodeLoad::default() });
    let (mut one, mut two) = (map(ALL, Some(1), 4, EVEN), map(ALL, Some(1), 4, UNKNOWN));
    (one.nodes[0].load, two.nodes[0].load) = (told(30), told(900));
    (one.nodes[1].load, two.nodes[1].load) = (told(800), told(40));
    one.nodes[2].load = told(700);
    let picture = Picture::of(&[view(1, one), view(2, two), silent(3)]);
    let newest = picture.nodes.iter().map(|node| node.load.map(|load| load.messages_per_s));
    assert_eq!(newest.collect::<Vec<_>>(), [Some(31), Some(41), Some(701)]);
}

#[test]
fn node_that_is_not_ready_is_degraded_and_says_why() {
    let mut views = [
        view(1, map(ALL, Some(1), 4, EVEN)),
        view(2, map(ALL, Some(1), 4, UNKNOWN)),
        view(3, map(ALL, Some(1), 4, UNKNOWN)),
    ];
    views[2].ready = Err("no quorum of meta".into());
    let picture = Picture::of(&views);
    assert!(!picture.is_healthy());
    assert!(picture.nodes[2].answers && !picture.nodes[2].ready);
    assert_eq!(picture.nodes[2].reason.as_deref(), Some("no quorum of meta"));
}

#[test]
fn majority_that_does_not_answer_is_down_and_named() {
    let mut left = map([true, false, false], None, 5, UNKNOWN);
    left.meta_leader = None;
    let mut view = view(1, left);
    view.ready = Err("meta has no majority".into());
    let picture = Picture::of(&[view, silent(2), silent(3)]);
    assert_eq!((picture.status, picture.meta_has_majority), ("down", false));
    assert_eq!(picture.shards[0].problems[0], Problem::NoMajority(vec![NodeId(2), NodeId(3)]));
}

#[test]
fn node_that_does_not_say_it_is_the_owner_is_none_whatever_others_remember() {
    let views = [
        view(1, map(ALL, None, 5, UNKNOWN)),
        view(2, map(ALL, Some(1), 5, UNKNOWN)),
        view(3, map(ALL, Some(1), 5, UNKNOWN)),
    ];
    let picture = Picture::of(&views);
    assert_eq!((picture.status, picture.shards[0].owner), ("down", None));
    assert_eq!(picture.shards[0].problems, [Problem::NoOwner]);
}

#[test]
fn nothing_known_is_not_healthy() {
    assert_eq!(Picture::of(&[]).status, "down");
    let nothing =
        ClusterMap { meta_leader: None, shards: vec![], nodes: vec![], ..map(ALL, None, 0, UNKNOWN) };
    let starting = View { ready: Err("the node is starting".into()), ..view(1, nothing) };
    assert_eq!(Picture::of(&[starting]).status, "down");
}

#[test]
fn single_voter_of_meta_is_named_where_there_are_more_nodes() {
    let with_voters = |voters: &[u32]| {
        let mut views = [1, 2, 3].map(|id| view(id, map(ALL, Some(1), 4, EVEN)));
        views.iter_mut().for_each(|view| view.node.votes = voters.contains(&view.node.node.0));
        Picture::of(&views)
    };
    assert_eq!(with_voters(&[1, 2, 3]).only_voter(), None);
    let drained = with_voters(&[2]);
    assert_eq!(drained.only_voter(), Some(NodeId(2)));
    let summary = super::super::summary(&drained);
    assert!(summary.contains("only n2 votes in meta"), "{summary}");
    let alone = Picture::of(&[view(1, map(ALL, Some(1), 4, EVEN))]);
    assert_eq!(alone.only_voter(), None, "a cluster of one node that wants no copies");
}

#[test]
fn upgrade_is_left_to_finish_when_all_nodes_read_a_newer_format() {
    let runs = |format, newest| {
        serde_json::from_value(
            serde_json::json!({ "version": "new", "format": format, "newest_format": newest }),
        )
        .ok()
    };
    let picture = |versions: [_; 2]| {
        let views =
            (1..).zip(versions).map(|(id, version)| View { version, ..view(id, map(ALL, Some(1), 4, EVEN)) });
        Picture::of(&views.collect::<Vec<_>>())
    };
    let mixed = picture([runs(2, 3), None]);
    assert_eq!(
        mixed.nodes.iter().map(NodeState::version_text).collect::<Vec<_>>(),
        ["new", "89fa779 or older"]
    );
    assert_eq!(mixed.format_to_finish(), None);
    assert_eq!(picture([runs(2, 3), runs(2, 4)]).format_to_finish(), Some(3));
    assert_eq!(picture([runs(3, 3), runs(3, 4)]).format_to_finish(), None);
}

#[test]
fn replica_that_waits_for_a_snapshot_degrades_the_cluster_although_its_lag_is_small() {
    for (phase, status) in [(TransferPhase::Sending, "degraded"), (TransferPhase::Replaying, "healthy")] {
        let mut views = [1, 2, 3].map(|id| view(id, map(ALL, Some(1), 4, EVEN)));
        views[0].transfers =
            vec![Transfer { shard: Some(ShardId(0)), to: NodeId(2), phase, ..Transfer::default() }];
        assert_eq!(Picture::of(&views).status, status);
    }
}

#[test]
fn moved_shard_is_healthy_and_shows_its_newest_move() {
    let moved = |at| ShardMove {
        shard: ShardId(0),
        from: NodeId(2),
        to: NodeId(1),
        at: roomkeeper_client::types::Timestamp(at),
        reason: "n2 had 300% of the mean load".to_owned(),
    };
    let mut views = [
        view(1, map(ALL, Some(1), 4, EVEN)),
        view(2, map(ALL, Some(1), 4, UNKNOWN)),
        view(3, map(ALL, Some(1), 4, UNKNOWN)),
    ];
    views[0].moves = vec![moved(9)];
    views[1].moves = vec![moved(5)];
    let picture = Picture::of(&views);
    assert_eq!(picture.shards[0].moved, Some(moved(9)));
    assert!(picture.is_healthy());
}

#[test]
fn restored_node_that_waits_for_the_others_says_so() {
    let mut waiting = view(1, map(ALL, None, 0, UNKNOWN));
    waiting.ready = Err("1 of 3 nodes have joined".to_owned());
    waiting.awaits_nodes = true;
    let summary = crate::status::summary(&Picture::of(&[waiting]));
    assert!(summary.contains("First start the other nodes. n1 says: 1 of 3 nodes have joined"), "{summary}");
}
