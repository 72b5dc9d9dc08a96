//! Each fault is given with the symptoms that it causes elsewhere, and must be the only finding.

use roomkeeper_backup::ScheduleState;
use roomkeeper_host::metrics::FailedRequests;
use roomkeeper_types::{ClusterId, NodeId};

use super::*;

struct Cluster(Examination);

impl Cluster {
    /// Three nodes without a fault.
    fn new() -> Self {
        let node = |node| {
            let others = (1..=3).filter(|other| *other != node);
            let links = others
                .map(|other| Link { node: NodeId(other), median_ms: 0.3, p90_ms: 0.9, age_ms: 50.0 })
                .collect();
            let backup = Some(ScheduleState { every_s: 86_400, age_s: Some(100_000), error: None });
            let report = Report { disk_test_ms: Some(2.0), links, backup, ..Report::default() };
            NodeReport { node: NodeId(node), report: Some(report), ..NodeReport::default() }
        };
        Self(Examination {
            cluster: ClusterId([1; 16]),
            asked: NodeId(1),
            is_upgrading: false,
            nodes: (1..=3).map(node).collect(),
        })
    }

    fn report(&mut self, node: usize) -> &mut Report {
        self.0.nodes[node - 1].report.as_mut().unwrap()
    }

    fn link(&mut self, a: usize, b: usize, median_ms: f64, p90_ms: f64) {
        for (from, to) in [(a, b), (b, a)] {
            let link = self.report(from).links.iter_mut().find(|link| link.node.0 as usize == to).unwrap();
            (link.median_ms, link.p90_ms) = (median_ms, p90_ms);
        }
    }

    fn with_slow_publishes() -> Self {
        let mut cluster = Self::new();
        cluster.report(1).stages.publish = Latency { count: 90, mean_ms: 400.0, slow: 60 };
        cluster
    }

    #[track_caller]
    fn assert_only(&self, topic: Topic, nodes: &[u32], words: &str) {
        let findings = diagnose(&self.0);
        let [finding] = &findings[..] else { panic!("{findings:#?}") };
        let nodes: Vec<_> = nodes.iter().copied().map(NodeId).collect();
        assert_eq!((finding.topic, &finding.nodes), (topic, &nodes));
        assert!(finding.text.contains(words), "{}", finding.text);
    }
}

#[test]
fn healthy_cluster_has_no_findings_and_distant_regions_are_a_note() {
    let mut cluster = Cluster::new();
    assert_eq!(diagnose(&cluster.0), []);
    cluster.0.nodes[2].zone = Some("far".to_owned());
    cluster.link(1, 3, 150.0, 160.0);
    cluster.report(1).stages.publish = Latency { count: 90, mean_ms: 300.0, slow: 60 };
    cluster.assert_only(Topic::Link, &[1, 3], "150 ms");
    assert!(!diagnose(&cluster.0)[0].is_problem);
}

#[test]
fn slow_disk_is_found_by_the_test_or_by_the_syncs_of_the_last_minute() {
    let mut cluster = Cluster::with_slow_publishes();
    cluster.report(2).disk_test_ms = Some(180.0);
    cluster.assert_only(Topic::Disk, &[2], "takes 180 ms");
    cluster.report(2).disk_test_ms = None;
    cluster.assert_only(Topic::Disk, &[2], "hangs");
    cluster.report(2).disk_test_ms = Some(2.0);
    cluster.report(2).stages.sync = Latency { count: 9_000, mean_ms: 3.0, slow: 12 };
    cluster.assert_only(Topic::Disk, &[2], "12 of 9000");
}

#[test]
fn slow_links_are_blamed_on_the_node_that_they_share() {
    let mut cluster = Cluster::with_slow_publishes();
    cluster.link(2, 3, 0.4, 420.0);
    cluster.assert_only(Topic::Link, &[2, 3], "packets are lost");
    cluster.link(1, 3, 80.0, 85.0);
    cluster.assert_only(Topic::Link, &[3], "to n1, a round trip takes 80 ms");
}

#[test]
fn paused_node_is_not_taken_for_a_slow_disk_or_link() {
    let mut cluster = Cluster::with_slow_publishes();
    cluster.link(1, 3, 60.0, 330.0);
    cluster.report(1).suspected = vec![NodeId(3)];
    let paused = cluster.report(3);
    (paused.disk_test_ms, paused.pauses, paused.paused_ms) = (Some(350.0), 80, 28_000.0);
    cluster.assert_only(Topic::Frozen, &[3], "28 s of the last minute");
    cluster.report(3).pauses = 400;
    cluster.assert_only(Topic::Throttled, &[3], "400 pauses");
    cluster.report(3).disk_error = Some("read-only file system".to_owned());
    assert_eq!(diagnose(&cluster.0)[1].topic, Topic::Disk);
}

#[test]
fn silent_node_is_judged_by_its_port_and_by_other_nodes() {
    let mut cluster = Cluster::new();
    cluster.0.nodes[2].report = None;
    for (port, topic) in
        [(Port::Open, Topic::Frozen), (Port::Closed, Topic::Stopped), (Port::Unreachable, Topic::Unreachable)]
    {
        cluster.0.nodes[2].port = Some(port);
        cluster.assert_only(topic, &[3], "n3");
    }
    cluster.report(1).links.pop();
    cluster.assert_only(Topic::Link, &[1, 3], "n2 reaches n3");
}

#[test]
fn node_whose_address_another_has_taken_is_not_called_frozen() {
    let mut cluster = Cluster::new();
    cluster.0.nodes[1].report = None;
    cluster.0.nodes[1].port = Some(Port::Open);
    cluster.0.nodes[1].peer = Some("b:7701".to_owned());
    cluster.0.nodes[2].peer = Some("c:7701".to_owned());
    cluster.assert_only(Topic::Frozen, &[2], "n2 seems frozen");

    cluster.0.nodes[2].peer = Some("b:7701".to_owned());
    cluster.assert_only(Topic::Stopped, &[2], "n3 now has its address, b:7701");
    assert!(diagnose(&cluster.0)[0].advice.contains("node remove 2 --force"));
}

#[test]
fn node_that_reaches_no_other_does_not_blame_them() {
    let mut cluster = Cluster::new();
    cluster.0.nodes[1..].iter_mut().for_each(|it| (it.report, it.port) = (None, Some(Port::Unreachable)));
    cluster.assert_only(Topic::Link, &[1], "n1 reaches no other node");
}

#[test]
fn nodes_that_are_not_asked_during_an_upgrade_are_no_problem() {
    let mut cluster = Cluster::new();
    (cluster.0.nodes[2].report, cluster.0.is_upgrading) = (None, true);
    cluster.assert_only(Topic::NoReport, &[3], "not examined");
    assert!(!diagnose(&cluster.0)[0].is_problem);
}

#[test]
fn slow_publishes_without_a_cause_are_overload() {
    Cluster::with_slow_publishes().assert_only(Topic::Overload, &[1], "400 ms");
}

#[test]
fn wrong_clock_and_warnings_are_named() {
    let mut cluster = Cluster::new();
    cluster.report(2).clock_ahead_ms = -4_200.0;
    cluster.assert_only(Topic::Clock, &[2], "4.2 s behind");
    let mut cluster = Cluster::new();
    cluster.report(3).warnings = vec!["its certificate expires".to_owned()];
    cluster.assert_only(Topic::SpaceOrCertificate, &[3], "n3: its certificate expires");
}

#[test]
fn unconfirmed_jump_of_a_clock_is_a_problem_unless_a_downtime_explains_it() {
    for (jump_ms, words) in [(7_200_000, "ahead, or the node was off"), (-7_200_000, "back")] {
        let mut cluster = Cluster::new();
        cluster.report(1).clock_jump_ms = jump_ms;
        cluster.assert_only(Topic::Clock, &[1], words);
        assert_eq!(diagnose(&cluster.0)[0].is_problem, jump_ms < 0);
    }
}

#[test]
fn disk_is_named_before_it_is_full() {
    let mut cluster = Cluster::new();
    cluster.report(2).disk_size_bytes = 1_000 << 20;
    cluster.report(2).disk_left_bytes = 100 << 20;
    assert_eq!(diagnose(&cluster.0), []);
    cluster.report(2).disk_left_bytes = 99 << 20;
    cluster.assert_only(Topic::SpaceOrCertificate, &[2], "after 99 MiB more");
}

#[test]
fn damaged_database_is_named_until_it_is_deleted() {
    let mut cluster = Cluster::new();
    cluster.report(2).damaged_databases = Some("/data/aside".to_owned());
    cluster.assert_only(Topic::Disk, &[2], "/data/aside");
}

#[test]
fn failure_that_hides_the_backups_does_not_deny_them() {
    let mut cluster = Cluster::new();
    let failing = ScheduleState { every_s: 86_400, age_s: None, error: Some("wrong key".to_owned()) };
    (1..=3).for_each(|node| cluster.report(node).backup = Some(failing.clone()));
    cluster.assert_only(Topic::Backup, &[1], "The scheduled backups fail. The last attempt");
}

#[test]
fn scheduled_backups_without_the_key_of_another_node_are_a_note() {
    let mut cluster = Cluster::new();
    (1..=3).for_each(|node| cluster.report(node).has_backup_key = Some(false));
    assert_eq!(diagnose(&cluster.0), []);
    cluster.report(3).has_backup_key = Some(true);
    cluster.report(1).has_backup_key = Some(true);
    cluster.report(2).has_backup_key = Some(false);
    cluster.assert_only(Topic::Encryption, &[2], "backups of n2 are not encrypted");
    assert!(!diagnose(&cluster.0)[0].is_problem);
    cluster.report(2).backup = None;
    assert_eq!(diagnose(&cluster.0), []);
}

#[test]
fn backup_is_old_only_if_no_node_knows_a_newer_one() {
    let mut cluster = Cluster::new();
    let old = ScheduleState { every_s: 86_400, age_s: Some(300_000), error: None };
    (1..=2).for_each(|node| cluster.report(node).backup = Some(old.clone()));
    assert_eq!(diagnose(&cluster.0), []);
    cluster.report(3).backup = None;
    cluster.assert_only(Topic::Backup, &[], "3 days old");
    cluster.report(2).backup = Some(ScheduleState { error: Some("no space".to_owned()), ..old });
    cluster.assert_only(Topic::Backup, &[2], "failed: no space");
    (1..=2).for_each(|node| cluster.report(node).backup = None);
    cluster.assert_only(Topic::Backup, &[], "No node schedules");
    assert!(!diagnose(&cluster.0)[0].is_problem);
}

#[test]
fn job_that_fails_on_several_nodes_is_one_problem() {
    let mut cluster = Cluster::new();
    for (node, error) in [(1, Some("status 500")), (2, None), (3, Some("status 503"))] {
        cluster.report(node).jobs.push(roomkeeper_telemetry::JobStatus {
            kind: roomkeeper_telemetry::JobKind::Webhook,
            name: "search".to_owned(),
            success_age_s: Some(600),
            error: error.map(str::to_owned),
            failing_for_s: 60 * node as u64,
        });
    }
    let text =
        "The webhook search has been failing on n1, n3 for 3 min: status 503. It last succeeded 10 min ago.";
    cluster.assert_only(Topic::Job, &[1, 3], text);
}

#[test]
fn slow_check_is_no_overload_and_hides_none() {
    let mut cluster = Cluster::with_slow_publishes();
    let slow = Latency { count: 90, mean_ms: 250.0, slow: 40 };
    cluster.report(1).checks =
        [("safety".to_owned(), slow), ("spam".to_owned(), Latency { mean_ms: 4.0, ..slow })].into();
    cluster.assert_only(Topic::Check, &[1], "The check safety is slow");
    cluster.report(1).stages.queue.mean_ms = 140.0;
    assert_eq!(diagnose(&cluster.0)[0].topic, Topic::Overload);
}

#[test]
fn failures_for_one_reason_are_one_finding_and_a_problem_while_they_go_on() {
    let mut cluster = Cluster::new();
    for (node, command) in [(1, "upload"), (3, "upload"), (3, "download")] {
        cluster.report(node).failures.push(FailedRequests {
            command: command.to_owned(),
            reason: "no storage".to_owned(),
            count: 4,
            age_s: 40 * node as u64,
            is_ongoing: false,
        });
    }
    cluster.assert_only(
        Topic::Requests,
        &[1, 3],
        "no storage. In the last 5 min: 4 `download`, 8 `upload`; the latest 40 s",
    );
    assert!(!diagnose(&cluster.0)[0].is_problem);
    cluster.report(1).failures[0].is_ongoing = true;
    assert!(diagnose(&cluster.0)[0].is_problem);
}

#[test]
fn disk_is_named_before_it_stops_uploads() {
    let mut cluster = Cluster::new();
    cluster.report(2).disk_left_bytes = 100;
    cluster.report(2).upload_reserve_bytes = 200;
    for (free, is_problem) in [(300, None), (299, Some(false)), (200, Some(false)), (199, Some(true))] {
        cluster.report(2).disk_free_bytes = free;
        assert_eq!(diagnose(&cluster.0).first().map(|finding| finding.is_problem), is_problem);
    }
    cluster.assert_only(Topic::Files, &[2], "n2's disk is too full for uploads");
}

#[test]
fn publishes_that_fail_slowly_are_no_overload() {
    let mut cluster = Cluster::with_slow_publishes();
    cluster.report(1).failures.push(FailedRequests {
        command: "publish".to_owned(),
        reason: "the room's check is unavailable".to_owned(),
        count: 60,
        age_s: 0,
        is_ongoing: true,
    });
    cluster.assert_only(Topic::Requests, &[1], "check is unavailable");
}
