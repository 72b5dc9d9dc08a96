//! Compares the nodes' reports, and says what is wrong and what to do.
//!
//! One fault has many symptoms: a node that is paused also measures a slow disk and slow links, and any fault slows publishes down. So
//! the rules go from causes to symptoms, and a symptom is named only where no cause explains it.

use std::collections::{BTreeMap, BTreeSet};

use roomkeeper_platform::text::duration_text;
use roomkeeper_telemetry::{JobKind, JobStatus};
use roomkeeper_types::NodeId;
use serde::Serialize;

use super::report::{Examination, HEARD_WITHIN, NodeReport, Port, Report, millis};
use super::{backups, exposure, requests, shards};

/// A node whose pauses of the last minute add up to this is frozen or throttled.
const PAUSED_MS: f64 = 1_000.0;
/// A CPU limit stops a process for less than its period, which is 100 ms by default.
const THROTTLED_PAUSE_MS: f64 = 150.0;
/// A sync takes about a millisecond on an SSD, and 10 to 30 ms on a hard disk.
const SLOW_SYNC_MS: f64 = 50.0;
/// Fewer slow times in a minute count as chance.
pub(super) const SLOW_COUNT: u64 = 3;
/// A longer round trip is a problem within a zone, and worth a note between zones.
const SLOW_LINK_MS: f64 = 20.0;
/// The longest round trip that is supported.
const ROUND_TRIP_MAX_MS: f64 = 200.0;
/// NTP keeps clocks far closer.
const CLOCK_OFF_MS: f64 = 1_000.0;
/// A mean time of publishes that needs an explanation.
pub(super) const SLOW_PUBLISH_MS: f64 = 100.0;
/// A disk is nearly full when less than this part of it is left, as for the alert `RoomkeeperDiskLow`.
const DISK_LOW_PART: u64 = 10;

/// What a finding is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "the names say it")]
pub enum Topic {
    Frozen,
    Throttled,
    Stopped,
    Unreachable,
    NoReport,
    Disk,
    Link,
    Overload,
    Clock,
    SpaceOrCertificate,
    Settings,
    Backup,
    Suspicions,
    Availability,
    Transfer,
    Job,
    Survival,
    Files,
    Check,
    Requests,
    Shards,
    Encryption,
}

/// Something that an operator should know.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// Whether it needs attention. Otherwise it is a note.
    pub is_problem: bool,
    /// What it is about.
    pub topic: Topic,
    /// The nodes at fault.
    pub nodes: Vec<NodeId>,
    /// What is wrong.
    pub text: String,
    /// What to do. Empty if the text says so.
    pub advice: String,
}

impl Finding {
    /// A problem of these nodes.
    pub fn problem(topic: Topic, nodes: &[NodeId], text: String, advice: impl Into<String>) -> Self {
        Self { is_problem: true, topic, nodes: nodes.to_vec(), text, advice: advice.into() }
    }

    /// Turns the finding into a note.
    #[must_use]
    pub fn into_note(self) -> Self {
        Self { is_problem: false, ..self }
    }
}

pub(super) type Reports<'r> = BTreeMap<NodeId, &'r Report>;

pub(super) fn list(nodes: &[NodeId]) -> String {
    nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// The findings, causes first.
#[must_use]
pub fn diagnose(examination: &Examination) -> Vec<Finding> {
    let all: Reports =
        examination.nodes.iter().filter_map(|it| Some((it.node, it.report.as_ref()?))).collect();
    let mut findings = unreported(examination, &all);
    findings.extend(all.iter().filter_map(|(node, report)| pauses(*node, report)));
    let mut running = all.clone();
    running.retain(|_, report| report.paused_ms < PAUSED_MS);
    // A pause explains a slow test of the disk, but not an error.
    let tested =
        all.iter().filter(|(node, report)| running.contains_key(node) || report.disk_error.is_some());
    findings.extend(tested.filter_map(|(node, report)| disk(*node, report)));
    findings.extend(links(examination, &running));
    if !findings.iter().any(|finding| finding.is_problem) {
        findings.extend(running.iter().filter_map(|(node, report)| overload(*node, report)));
    }
    let explained: BTreeSet<NodeId> = findings.iter().flat_map(|finding| finding.nodes.clone()).collect();
    for (&node, report) in &all {
        findings.extend(clock(node, report));
        findings.extend(exposure::clock_jump(node, report));
        findings.extend(low_space(node, report));
        findings.extend(damaged_databases(node, report));
        findings.extend(requests::upload_space(node, report));
        let warn =
            |warning| Finding::problem(Topic::SpaceOrCertificate, &[node], format!("{node}: {warning}"), "");
        findings.extend(report.warnings.iter().map(warn));
        let reload = |trouble| Finding::problem(Topic::Settings, &[node], format!("{node}: {trouble}"), "");
        findings.extend(report.reload.as_ref().map(reload));
    }
    findings.extend(backups::schedule(&all, all.len() == examination.nodes.len()));
    findings.extend(backups::unencrypted(&all));
    findings.extend(shards::outgrown(&all));
    findings.extend(jobs(&all));
    findings.extend(requests::slow_checks(&all));
    findings.extend(requests::failures(&all));
    let others = examination.nodes.iter().map(|it| it.node).filter(|node| !explained.contains(node));
    findings.extend(others.filter_map(|node| suspicions(node, &all)));
    findings
}

/// Explains the nodes that sent no report.
fn unreported(examination: &Examination, reports: &Reports) -> Vec<Finding> {
    let Examination { asked, is_upgrading, nodes, .. } = examination;
    // Seen from one node, losing its own network looks like losing all other machines.
    let mut others = nodes.iter().filter(|it| it.node != *asked);
    if nodes.len() > 2 && others.all(|it| it.port == Some(Port::Unreachable)) {
        let text = format!("{asked} reaches no other node: it is cut off, or all other machines are off.");
        let advice =
            "Run this command at another node. If that one answers, check this node's network and firewall.";
        return vec![Finding::problem(Topic::Link, &[*asked], text, advice)];
    }
    let explain = |node: &NodeReport| match no_report(node, *asked, reports) {
        finding if *is_upgrading && finding.topic == Topic::NoReport => finding.into_note(),
        finding => finding,
    };
    let silent = nodes.iter().filter(|it| it.report.is_none());
    silent.map(|node| replaced(node, nodes).unwrap_or_else(|| explain(node))).collect()
}

/// A machine that has lost its data joins as a new node, so its open port says nothing about the former one.
fn replaced(silent: &NodeReport, nodes: &[NodeReport]) -> Option<Finding> {
    let address = silent.peer.as_ref()?;
    let successor = nodes.iter().find(|it| it.report.is_some() && it.peer == silent.peer)?.node;
    let node = silent.node;
    let text = format!("{node} is not running: {successor} now has its address, {address}.");
    let advice = format!(
        "If {successor} has replaced it, run `roomkeeper node remove {} --force`. Otherwise start {node} at another address.",
        node.0
    );
    Some(Finding::problem(Topic::Stopped, &[node], text, advice))
}

fn no_report(silent: &NodeReport, asked: NodeId, reports: &Reports) -> Finding {
    let node = silent.node;
    let problem = |topic, text: String, advice: &str| Finding::problem(topic, &[node], text, advice);
    let hears =
        |report: &Report, within| report.links.iter().any(|it| it.node == node && it.age_ms < millis(within));
    // A node that has stopped just now was heard by all at about the same time.
    let is_cut = reports.get(&asked).is_some_and(|report| !hears(report, 2 * HEARD_WITHIN));
    let witness = reports.iter().find(|(_, report)| is_cut && hears(report, HEARD_WITHIN));
    match (silent.port, witness) {
        (None, _) => {
            let why = silent.error.as_deref().unwrap_or("no reason given");
            problem(
                Topic::NoReport,
                format!("{node} was not examined: {why}."),
                "Run this command on that node.",
            )
        }
        (Some(_), Some((witness, _))) => Finding::problem(
            Topic::Link,
            &[asked, node],
            format!(
                "The link between {asked} and {node} is cut: {witness} reaches {node}, but {asked} does not."
            ),
            "Check routes and firewalls between their peer ports.",
        ),
        (Some(Port::Open), None) => problem(
            Topic::Frozen,
            format!("{node} seems frozen: its machine accepts connections, but its process does not answer."),
            "Check whether the process is stopped (state T in `ps`), its container is paused, or its machine is swapping. \
             If the process runs, read its log: it may still be opening its data, or its certificate or secret may be refused.",
        ),
        (Some(Port::Closed), None) => problem(
            Topic::Stopped,
            format!("{node} is not running: its machine refuses connections to the peer port."),
            "Read its log (`journalctl -u roomkeeper`), and start it.",
        ),
        (Some(Port::Unreachable), None) => problem(
            Topic::Unreachable,
            format!("{node} cannot be reached: its machine is off, frozen or cut off."),
            &format!(
                "Check the machine and its network. If it will not return, add a node and run `roomkeeper node remove {} --force`.",
                node.0
            ),
        ),
    }
}

fn pauses(node: NodeId, report: &Report) -> Option<Finding> {
    if report.paused_ms < PAUSED_MS {
        return None;
    }
    let (total, longest) = (duration_text(report.paused_ms), duration_text(report.longest_pause_ms));
    let evidence = match report.pauses {
        1 => format!("its process did not run for {total} in the last minute"),
        count => format!(
            "its process did not run for {total} of the last minute, in {count} pauses of up to {longest}"
        ),
    };
    Some(match report.paused_ms / (report.pauses as f64) < THROTTLED_PAUSE_MS {
        true => Finding::problem(
            Topic::Throttled,
            &[node],
            format!("{node} is throttled: {evidence}."),
            "Raise its CPU limit, or give it a machine that is less busy.",
        ),
        false => Finding::problem(
            Topic::Frozen,
            &[node],
            format!("{node} was frozen: {evidence}."),
            "Look for swapping, and for snapshots or migrations of its virtual machine.",
        ),
    })
}

fn disk(node: NodeId, report: &Report) -> Option<Finding> {
    let sync = report.stages.sync;
    let text = match (&report.disk_error, report.disk_test_ms) {
        (Some(error), _) => format!("{node}'s disk fails: a test file cannot be written: {error}."),
        (None, None) => {
            format!("{node}'s disk is slow or hangs: a small test file was not synced within a second.")
        }
        (None, Some(ms)) if ms >= SLOW_SYNC_MS => {
            format!("{node}'s disk is slow: syncing a small test file takes {}.", duration_text(ms))
        }
        _ if sync.slow >= SLOW_COUNT || (sync.count >= SLOW_COUNT && sync.mean_ms >= SLOW_SYNC_MS) => {
            format!(
                "{node}'s disk was slow in the last minute: syncs of its log took {} on average, and {} of {} took over 250 ms.",
                duration_text(sync.mean_ms),
                sync.slow,
                sync.count
            )
        }
        _ => return None,
    };
    let advice = format!(
        "Look for other users of the disk (`iostat -x 1`), a volume's IOPS limit, and errors in `dmesg`. To move the node's rooms away, \
         run `roomkeeper node drain {}`.",
        node.0
    );
    Some(Finding::problem(Topic::Disk, &[node], text, advice))
}

fn links(examination: &Examination, running: &Reports) -> Vec<Finding> {
    let zone = |node| examination.nodes.iter().find(|it| it.node == node).and_then(|it| it.zone.as_ref());
    let (mut slow, mut far) = (BTreeMap::new(), BTreeMap::new());
    for (&from, report) in running {
        for link in report.links.iter().filter(|link| running.contains_key(&link.node)) {
            let takes = format!("a round trip takes {}", duration_text(link.median_ms));
            let (list, evidence) = match link.median_ms {
                ms if ms > ROUND_TRIP_MAX_MS || (ms > SLOW_LINK_MS && zone(from) == zone(link.node)) => {
                    (&mut slow, takes)
                }
                ms if link.p90_ms > ms + ROUND_TRIP_MAX_MS => {
                    let p90 = duration_text(link.p90_ms);
                    (
                        &mut slow,
                        format!("one round trip in ten takes {p90} or more, as when packets are lost"),
                    )
                }
                ms if ms > SLOW_LINK_MS => (&mut far, takes),
                _ => continue,
            };
            list.entry([from.min(link.node), from.max(link.node)]).or_insert(evidence);
        }
    }
    far.retain(|ends, _| !slow.contains_key(ends));
    let advice = "Test the route with `ping` or `mtr`, and look for a saturated interface. If nodes are far apart on purpose, give them \
                  different zones; up to 200 ms are supported.";
    let expected =
        "That is expected if their zones are far apart. Otherwise, test the route with `ping` or `mtr`.";
    let notes = blame_links(far, expected).into_iter().map(Finding::into_note);
    blame_links(slow, advice).into_iter().chain(notes).collect()
}

/// Names the node that all these links have in common, or else each link.
fn blame_links(slow: BTreeMap<[NodeId; 2], String>, advice: &str) -> Vec<Finding> {
    let common =
        slow.keys().flatten().find(|node| slow.len() > 1 && slow.keys().all(|ends| ends.contains(node)));
    if let Some(&node) = common {
        let each = slow
            .iter()
            .map(|([a, b], evidence)| format!("to {}, {evidence}", if *a == node { b } else { a }));
        let text = format!("{node}'s links are slow: {}.", each.collect::<Vec<_>>().join("; "));
        return vec![Finding::problem(Topic::Link, &[node], text, advice)];
    }
    let describe = |(ends @ [a, b], evidence): ([NodeId; 2], String)| {
        Finding::problem(
            Topic::Link,
            &ends,
            format!("The link between {a} and {b} is slow: {evidence}."),
            advice,
        )
    };
    slow.into_iter().map(describe).collect()
}

fn overload(node: NodeId, report: &Report) -> Option<Finding> {
    let (stages, publish) = (report.stages, report.stages.publish);
    // A publish waits for the previous batch and then for its own, each a round trip.
    let distance = 2.0 * report.links.iter().map(|link| link.median_ms).fold(0.0, f64::max);
    // Likewise for two rounds of its checks, which delay neither the queue nor the commit.
    let checks = 2.0 * report.checks.values().map(|check| check.mean_ms).fold(0.0, f64::max);
    let in_log = publish.mean_ms.min(stages.queue.mean_ms + stages.commit.mean_ms);
    // A failed publish has waited for its retries, and has its own finding.
    let has_failed = report.failures.iter().any(|failed| failed.command == "publish" && failed.age_s <= 60);
    let unexplained = if has_failed { in_log } else { in_log.max(publish.mean_ms - checks) };
    (publish.count >= SLOW_COUNT && unexplained >= SLOW_PUBLISH_MS + distance).then(|| {
        let [publish, queue, commit] = [publish, stages.queue, stages.commit].map(|it| duration_text(it.mean_ms));
        let text = format!(
            "{node} seems overloaded: its publishes took {publish} on average in the last minute (queue {queue}, commit {commit}), \
             although disks and links are fine."
        );
        let advice = "Find the busiest rooms with `roomkeeper room top`, and slow apps with `roomkeeper app logs`. Check the node's CPU, or \
                      add a node.";
        Finding::problem(Topic::Overload, &[node], text, advice)
    })
}

fn clock(node: NodeId, report: &Report) -> Option<Finding> {
    let (off, side) =
        (report.clock_ahead_ms.abs(), if report.clock_ahead_ms > 0.0 { "ahead of" } else { "behind" });
    let text = format!("{node}'s clock is {} {side} the majority's.", duration_text(off));
    let advice = "Check its time service (`timedatectl`). The node needs no restart.";
    (off >= CLOCK_OFF_MS).then(|| Finding::problem(Topic::Clock, &[node], text, advice))
}

fn damaged_databases(node: NodeId, report: &Report) -> Option<Finding> {
    let folder = report.damaged_databases.as_ref()?;
    let text = format!(
        "{node} could not open a database, and has moved it to {folder}. Erasures do not reach it there."
    );
    let advice = "Check the disk. The node deletes that database one disk.scrub_interval after its replicas are rebuilt.";
    Some(Finding::problem(Topic::Disk, &[node], text, advice))
}

/// A full disk is among the node's warnings instead.
fn low_space(node: NodeId, report: &Report) -> Option<Finding> {
    let is_low = (1..report.disk_size_bytes / DISK_LOW_PART).contains(&report.disk_left_bytes);
    let text = format!(
        "{node}'s disk is nearly full: it refuses writes after {} MiB more.",
        report.disk_left_bytes >> 20
    );
    let advice = "Enlarge the disk, add a node, or find rooms to trim with `roomkeeper room largest`.";
    is_low.then(|| Finding::problem(Topic::SpaceOrCertificate, &[node], text, advice).into_note())
}

/// One finding for each job that fails, on however many nodes.
fn jobs(reports: &Reports) -> Vec<Finding> {
    let mut failing = BTreeMap::<_, Vec<(NodeId, &JobStatus)>>::new();
    for (node, report) in reports {
        for job in report.jobs.iter().filter(|job| job.error.is_some()) {
            failing.entry((job.kind, &job.name)).or_default().push((*node, job));
        }
    }
    failing.values().filter_map(|statuses| failing_job(statuses)).collect()
}

fn failing_job(statuses: &[(NodeId, &JobStatus)]) -> Option<Finding> {
    let (_, job) = statuses.iter().max_by_key(|(_, job)| job.failing_for_s)?;
    let (subject, advice) = match job.kind {
        // `backup` reports it, with the age of the newest one.
        JobKind::Backup => return None,
        JobKind::Verify => (
            "The check of backups",
            "Check the storage. Later backups do not use the damaged file. `roomkeeper backup verify --all` names the earlier ones that do.",
        ),
        JobKind::Prune => (
            "The prune of backups",
            "Remove the cause. Until then, old backups and their erased content stay.",
        ),
        JobKind::Scrub => {
            ("The scrub", "Remove the cause. Until then, deleted content stays in the node's files.")
        }
        JobKind::Erasure if !job.name.is_empty() => {
            ("The erasure", "`roomkeeper user erased --scheduled` lists the erasures that have not begun.")
        }
        JobKind::Erasure => (
            "An erasure",
            "Remove the cause, and it continues. `roomkeeper user erased` shows how far it is.",
        ),
        JobKind::Webhook => (
            "The webhook",
            "Repair the receiver. `roomkeeper webhook list` names the rooms and items that wait.",
        ),
        JobKind::Call if job.name.is_empty() => {
            ("Calling a missing service", "`roomkeeper app logs` names the service.")
        }
        JobKind::Call => (
            "Calling the service",
            "Repair the service, or its URL and key. `roomkeeper app logs` has the failed calls.",
        ),
        JobKind::Check => (
            "The check",
            "Repair its service. `roomkeeper check list` names it, and says what becomes of messages meanwhile.",
        ),
        JobKind::LoadChecks => {
            ("Loading the checks", "That deletes all checks, so add them again with `roomkeeper check add`.")
        }
        JobKind::FileSweep => (
            "The sweep of removed files",
            "Remove the cause. If S3 refuses, check that the credentials may list, write and delete in files.place. Until then, removed files stay in S3.",
        ),
        JobKind::Provider => (
            "The identity provider",
            "Check that it runs, and that the nodes reach it. They ask again within five minutes, and cannot learn its new keys until then.",
        ),
        JobKind::FilePlace => (
            "Reaching the files in S3",
            "Check S3, and the nodes' AWS_ variables. A node reads them when it starts. `roomkeeper files status` shows the place.",
        ),
        JobKind::VerifyFiles => (
            "The check of the newest backup's files in S3",
            "Repair S3, restore the lost objects, or redact their messages. Until then, no new backup counts as verified.",
        ),
        JobKind::Other => ("A job", "The command line of the nodes' release knows more."),
    };
    let nodes: Vec<NodeId> = statuses.iter().map(|(node, _)| *node).collect();
    let seconds = |seconds: u64| duration_text(seconds as f64 * 1_000.0);
    let text = format!(
        "{} has been failing on {} for {}: {}.{}",
        [subject, &job.name].join(" ").trim_end(),
        list(&nodes),
        seconds(job.failing_for_s),
        job.error.as_ref()?.trim_end_matches(['.', ':', ' ']),
        job.success_age_s.map(|age| format!(" It last succeeded {} ago.", seconds(age))).unwrap_or_default(),
    );
    Some(Finding::problem(Topic::Job, &nodes, text, advice))
}

fn suspicions(node: NodeId, reports: &Reports) -> Option<Finding> {
    let count = |report: &&Report| report.suspected.iter().filter(|suspect| **suspect == node).count();
    let times = match reports.values().map(count).max()? {
        0 => return None,
        1 => "once".to_owned(),
        times => format!("{times} times"),
    };
    let text = format!("{node} was suspected to be dead {times} in the last hour.");
    Some(
        Finding::problem(Topic::Suspicions, &[node], text, "`roomkeeper events` shows when and why.")
            .into_note(),
    )
}
