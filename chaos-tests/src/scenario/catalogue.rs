//! All scenarios, by name.

use std::time::Duration;

use super::{
    Scenario, Step, balancing, chat, cuts, mix, overload, regions, slow_rebuild, surroundings, undelete,
    upgrade,
};
use crate::check::counts::{
    FINAL_UNREAD_COUNTS, MALFORMED, OWNER_CHANGES, REBUILT_OWNERS, REVOKED_AFTER_RESUMING, UNOWNED_MS_MAX,
};
use crate::cluster::Timers;
use crate::disk::DiskKind;
use crate::disk::wreck::{Damage, Part};
use crate::machine::Need;
use crate::nemesis::{
    Corrupt, Deploy, DiskFull, Drain, FailingSync, FrozenDisk, HungReads, JoinAndLeave, Kill, LostQuorum,
    Means, OldCopy, Partition, Pause, PauseKill, PowerOff, ReconnectStorm, Replace, SILENT, Shape, SlowDisk,
    SlowSubscribers, Target, Throttle, Wipe,
};
use crate::workload::{ChatFocus, Plan};

/// Enough for some minutes of load, little enough to be filled in a second.
const IMAGE: DiskKind = DiskKind::Image { mib: 512 };

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// Several writers that send batches and repeat every fourth publish through another node, subscribers on other nodes, and
/// reads. Two of the six rooms also have cursors, holds, conditions, members who come and go, and guests.
fn appends(seed: u64) -> Plan {
    Plan { seed, features: 2, guests: true, ..Plan::new("r", 6) }
}

/// The load of `appends` without members, because waiting for presence to settle would take a third of the run.
fn memberless(seed: u64) -> Plan {
    Plan { members: false, ..appends(seed) }
}

/// A load whose readers and every other writer wait for an owner that sleeps, as browsers do.
fn waiting(seed: u64) -> Plan {
    Plan { answer_timeout: ms(20_000), ..appends(seed) }
}

/// A load with subscribers that come and go.
fn churning(seed: u64) -> Plan {
    Plan { churn: Some(Duration::from_secs(4)), ..appends(seed) }
}

/// A load that also has time clocks and purses.
fn mixed(seed: u64) -> Plan {
    churning(seed).with_apps()
}

/// A third of that load, so that a busy machine keeps up. No members: the checks of presence have deadlines of a second.
fn light(seed: u64) -> Plan {
    let plan = mixed(seed).with_relaxed_clients();
    Plan { members: false, pause: plan.pause * 3, ..plan }
}

/// Makes a load's retries outlast the restart of their node. Each retry may use only one node.
fn through_restarts(plan: Plan) -> Plan {
    Plan { retry_deadline: plan.deadline, ..plan }
}

/// A light load without apps, and few retries through chosen nodes, of which some are down most of the time.
fn through_outages(seed: u64) -> Plan {
    let plan = few_retries(seed).with_relaxed_clients();
    Plan { members: false, pause: plan.pause * 3, ..plan }
}

/// Two plain rooms, for scenarios that bring their own load.
fn background(seed: u64) -> Plan {
    Plan {
        seed,
        pause: ms(200),
        retry_every: 60,
        retry_deadline: ms(500),
        ..Plan::new("r", 2).with_relaxed_clients()
    }
}

/// More batches, and every publish sent again through another node.
fn batches(seed: u64) -> Plan {
    Plan { bulk_every: 2, retry_every: 1, ..memberless(seed) }
}

/// Few retries through chosen nodes: those that have gone for good answer none, and each waits for its deadline.
fn few_retries(seed: u64) -> Plan {
    Plan { retry_every: 60, retry_deadline: ms(500), ..appends(seed) }
}

/// Time clocks and purses beside a plain room.
fn with_apps(seed: u64) -> Plan {
    Plan { seed, ..Plan::new("r", 1).with_apps() }
}

/// Grants, edits, redactions, a webhook and calls beside a plain room.
fn with_chat(seed: u64) -> Plan {
    Plan { seed, chat: Some(ChatFocus::Backends), pause: ms(50), ..Plan::new("r", 1) }
}

/// Grants, edits and redactions with readers on every transport, beside a plain room.
fn with_readers(seed: u64) -> Plan {
    Plan { seed, chat: Some(ChatFocus::Readers), pause: ms(200), ..Plan::new("r", 1).with_relaxed_clients() }
}

/// One room with a writer at each of three nodes. The writers do not pause, so their publishes queue for the links to the owner.
fn relayed(seed: u64) -> Plan {
    through_restarts(Plan {
        seed,
        writers: 3,
        pinned_writers: true,
        window: 8,
        pause: Duration::ZERO,
        retry_every: 60,
        members: false,
        ..Plan::new("r", 1).with_relaxed_clients()
    })
}

/// A writer at each node of each room, so that the majority's new owner acks while readers can still reach the former one.
fn on_both_sides(seed: u64) -> Plan {
    through_restarts(Plan { seed, writers: 3, pinned_writers: true, members: false, ..Plan::new("r", 3) })
}

/// Large messages: a database sets tens of MiB aside for its log, and lives on that while a disk is full.
fn large(seed: u64) -> Plan {
    Plan { filling: 16_000..=24_000, pause: ms(24), ..memberless(seed) }
}

/// Gives a load large messages in one room, and files in another.
fn with_large_values(plan: Plan) -> Plan {
    Plan { large_values: true, ..plan }
}

/// All scenarios of the suite, in its order.
pub const SUITE: &[Scenario] = &[
    Scenario {
        name: "kills",
        about: "kill -9 of an owner, of any node, of a majority, of all",
        needs: &[],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: mixed,
        steps: |_, _| {
            vec![
                Step::new(Kill(Target::Owner), ms(1_500)),
                Step::new(Kill(Target::One), ms(1_500)),
                Step::new(Kill(Target::Majority), ms(500)),
                Step::new(Kill(Target::All), ms(200)),
                Step::new(Kill(Target::Owner), ms(100)),
            ]
        },
        at_least: &[("kills", 8), ("elections", 4), ("deduped", 1), ("faults_under_load", 5)],
        at_most: &[],
    },
    Scenario {
        name: "undelete",
        about: "kill -9 of the owner of a room that is being deleted, and again while it is being brought back",
        needs: &[],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: memberless,
        steps: |_, _| vec![undelete::step(), undelete::step()],
        at_least: &[("kills", 4), (undelete::UNDELETED, 2)],
        at_most: &[],
    },
    Scenario {
        name: "zombies",
        about: "an owner sleeps for seconds with clients attached, and wakes",
        needs: &[],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: waiting,
        steps: |_, _| {
            vec![
                Step::new(Pause(Target::Owner), ms(3_000)),
                Step::new(Pause(Target::Owner), ms(8_000)),
                Step::new(Pause(Target::Majority), ms(2_500)),
                Step::new(Pause(Target::All), ms(2_000)),
            ]
        },
        at_least: &[("elections", 2), ("reads", 10)],
        at_most: &[],
    },
    Scenario {
        name: "throttled",
        about: "an owner gets an eighth of a CPU: the other nodes take its shards, and keep them",
        needs: &[],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: memberless,
        steps: |_, _| vec![Step::new(Throttle::new(Target::Owner), ms(30_000))],
        at_least: &[(OWNER_CHANGES, 1), ("reads", 10)],
        at_most: &[(OWNER_CHANGES, 24), (UNOWNED_MS_MAX, 3_000)],
    },
    Scenario {
        name: "rolling-restart",
        about: "each node drained by SIGTERM and started again; no publish fails",
        needs: &[],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: |seed| through_restarts(churning(seed)),
        steps: |_, _| (0..3).map(|k| Step::new(Drain(Target::Node(k)), ms(300))).collect(),
        at_least: &[("faults.drain", 3)],
        at_most: &[("fails", 0), ("infos", 0)],
    },
    Scenario {
        name: "bad-clients",
        about: "subscribers that read nothing, clients that come and go, an owner killed meanwhile",
        needs: &[],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: appends,
        steps: |_, _| {
            vec![
                Step::new(SlowSubscribers::new(30), ms(5_000)),
                Step::new(ReconnectStorm::new(50), ms(3_000)),
                Step::new(Kill(Target::Owner), ms(500)),
                Step::new(ReconnectStorm::new(50), ms(2_000)),
            ]
        },
        at_least: &[("storm_joins", 50)],
        at_most: &[],
    },
    Scenario {
        name: "apps",
        about: "time clocks and payments between rooms while owners die, lose their quorum and sleep; a new version comes",
        needs: &[],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: with_apps,
        steps: |_, _| {
            vec![
                Step::new(Kill(Target::Owner), ms(1_500)),
                Step::new(LostQuorum, ms(500)),
                Step::new(Pause(Target::Owner), ms(3_000)),
                Step::new(Kill(Target::All), ms(200)),
                Step::new(Deploy(2), ms(500)),
            ]
        },
        at_least: &[("kills", 4), ("elections", 4), ("deduped", 1), ("faults.deploy", 1)],
        at_most: &[],
    },
    Scenario {
        name: "chat",
        about: "grants, blocks, leaves, redactions, a webhook and calls under kills, partitions (as root) and a rebuild from a snapshot",
        needs: &[],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: |seed| with_large_values(with_chat(seed)),
        steps: chat::steps,
        at_least: &[("kills", 6), ("elections", 4), (REBUILT_OWNERS, 1)],
        at_most: &[],
    },
    Scenario {
        name: "readers",
        about: "subscribers on every transport, pages and inboxes, in granted rooms under kills and planned moves",
        needs: &[],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Relaxed,
        plan: with_readers,
        // No step hits all nodes: that would reconnect every reader, and so hide a subscription that has stalled.
        steps: |_, _| {
            vec![
                Step::new(Kill(Target::Owner), ms(2_000)),
                Step::new(Drain(Target::Owner), ms(2_000)),
                Step::new(Kill(Target::Follower), ms(500)),
                Step::new(Drain(Target::Owner), ms(500)),
                Step::new(Kill(Target::Owner), ms(2_000)),
            ]
        },
        at_least: &[
            ("kills", 3),
            ("faults.drain", 2),
            ("elections", 4),
            (FINAL_UNREAD_COUNTS, 6),
            (REVOKED_AFTER_RESUMING, 1),
        ],
        at_most: &[(MALFORMED, 0)],
    },
    Scenario {
        name: "relays",
        about: "writers that pipeline through other nodes than the owner, under kills and a planned move",
        needs: &[],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Relaxed,
        plan: relayed,
        steps: |_, _| {
            vec![
                Step::new(Kill(Target::Owner), ms(1_000)),
                Step::new(Drain(Target::Owner), ms(500)),
                Step::new(Kill(Target::Follower), ms(500)),
            ]
        },
        at_least: &[("kills", 2), ("faults.drain", 1), ("faults_under_load", 2)],
        at_most: &[],
    },
    Scenario {
        name: "power-cuts",
        about: "the power of all nodes cut at once, five times, and of an owner alone",
        needs: &[Need::PowerCuts],
        nodes: 3,
        disk: IMAGE,
        timers: Timers::Production,
        plan: |seed| with_large_values(batches(seed)),
        steps: |_, _| {
            let cut = |target| Step::new(PowerOff(target), ms(200));
            vec![
                cut(Target::All),
                cut(Target::All),
                cut(Target::Owner),
                cut(Target::All),
                cut(Target::Majority),
                cut(Target::All),
                cut(Target::All),
            ]
        },
        at_least: &[("bytes_dropped", 1), ("faults.power_cut", 7), ("bulks_in_flight", 1)],
        at_most: &[],
    },
    Scenario {
        name: "pause-kill",
        about: "the choreography that split NATS JetStream, by sleep and by partition",
        needs: &[Need::Partitions, Need::PowerCuts],
        nodes: 3,
        disk: IMAGE,
        timers: Timers::Production,
        plan: appends,
        steps: |_, _| {
            vec![
                Step::new(PauseKill::new(Means::Pause, ms(6_000)), ms(500)),
                Step::new(PauseKill::new(Means::Partition, ms(6_000)), ms(500)),
            ]
        },
        at_least: &[("bytes_dropped", 1), ("packets_dropped", 1), ("elections", 2)],
        at_most: &[],
    },
    Scenario {
        name: "partitions",
        about: "an owner alone, deaf, mute, and two nodes that hear each other only over a third",
        needs: &[Need::Partitions],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: appends,
        steps: |_, _| {
            let cut = |shape| Step::new(Partition::new(Target::Owner, shape), ms(4_000));
            vec![cut(Shape::Isolate), cut(Shape::Deaf), cut(Shape::Mute), cut(Shape::Bridge)]
        },
        at_least: &[("packets_dropped", 4), ("elections", 1)],
        at_most: &[],
    },
    Scenario {
        name: "deposed",
        about: "an owner that is cut off from the other nodes, which go on acking, but not from its readers",
        needs: &[Need::Partitions],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: on_both_sides,
        steps: |_, _| {
            let isolate = || Step::new(Partition::new(Target::Owner, Shape::Isolate), ms(5_000));
            vec![isolate(), isolate()]
        },
        at_least: &[("packets_dropped", 2), ("elections", 2)],
        at_most: &[],
    },
    Scenario {
        name: "full-disks",
        about: "the disk of an owner full, then those of a majority; then its syncs fail",
        needs: &[Need::PowerCuts, Need::Inject],
        nodes: 3,
        // Room for a whole ballast beside the data.
        disk: DiskKind::Image { mib: 1_280 },
        timers: Timers::Production,
        plan: |seed| with_large_values(large(seed)),
        steps: |_, _| {
            vec![
                Step::new(DiskFull::new(Target::Owner), ms(6_000)),
                Step::new(DiskFull::new(Target::Majority), ms(6_000)),
                Step::new(FailingSync::new(Target::Owner), ms(1_000)),
            ]
        },
        at_least: &[("stopped_on_eio", 1), ("disk_full_noticed", 2)],
        at_most: &[],
    },
    Scenario {
        name: "gray-disks",
        about: "disks of an owner and of a follower slow, then hanging; reads of an owner's disk hanging",
        needs: &[Need::PowerCuts, Need::SlowDisk, Need::Freeze],
        nodes: 3,
        disk: IMAGE,
        timers: Timers::Production,
        plan: memberless,
        steps: |_, _| {
            vec![
                Step::new(SlowDisk::new(Target::Follower, 10), ms(4_000)),
                Step::new(SlowDisk::new(Target::Owner, 10), ms(4_000)),
                Step::new(FrozenDisk::new(Target::Follower), ms(4_000)),
                Step::new(FrozenDisk::new(Target::Owner), ms(6_000)),
                Step::new(HungReads::new(Target::Owner), ms(8_000)),
            ]
        },
        at_least: &[("faults.frozen_disk", 2), ("hung_reads_noticed", 1)],
        at_most: &[(SILENT, 0)],
    },
    Scenario {
        name: "corruption",
        about: "a WAL, a watermark, an SST and a MANIFEST damaged, each node then needed for the quorum",
        needs: &[],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: memberless,
        steps: |_, _| {
            let corrupt =
                |part, damage| Step::new(Corrupt { target: Target::Node(1), part, damage }, ms(500));
            let needed = || Step::new(Kill(Target::Node(2)), ms(1_500));
            vec![
                corrupt(Part::Wal, Damage::Flip),
                needed(),
                corrupt(Part::Watermark, Damage::Flip),
                needed(),
                corrupt(Part::Sst, Damage::Flip),
                needed(),
                corrupt(Part::Manifest, Damage::ZeroTail),
                needed(),
                corrupt(Part::Wal, Damage::Truncate),
                needed(),
            ]
        },
        at_least: &[("faults.corrupt", 5), ("faults.kill", 5)],
        at_most: &[],
    },
    Scenario {
        name: "membership",
        about: "a node joins and leaves, an owner dies for good and is replaced, a kill in between",
        needs: &[],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: few_retries,
        steps: |_, _| {
            vec![
                Step::new(JoinAndLeave::default(), ms(3_000)),
                Step::new(Kill(Target::One), ms(500)),
                Step::new(Replace(Target::Owner), ms(1_000)),
            ]
        },
        at_least: &[("membership_changes", 4)],
        at_most: &[],
    },
    Scenario {
        name: "amnesia",
        about: "a node restored from an old copy, and one that comes back empty",
        needs: &[],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: memberless,
        steps: |_, _| {
            vec![
                Step::new(OldCopy::new(Target::Owner), ms(4_000)),
                Step::new(Kill(Target::One), ms(500)),
                Step::new(Wipe(Target::One), ms(500)),
            ]
        },
        at_least: &[("faults.old_copy", 1), ("faults.wipe", 1)],
        at_most: &[],
    },
    Scenario {
        name: "cut-replacement",
        about: "power cuts at each step of the replacement of a dead node; only a majority returns",
        needs: &[Need::PowerCuts],
        nodes: 3,
        disk: IMAGE,
        timers: Timers::Production,
        plan: |seed| with_large_values(through_outages(seed)),
        steps: cuts::replacement,
        at_least: &[("bytes_dropped", 1), ("faults.power_cut", 7)],
        at_most: &[],
    },
    Scenario {
        name: "cut-drain",
        about: "power cuts at each step of a drain and at the removal; only a majority returns",
        needs: &[Need::PowerCuts],
        nodes: 4,
        disk: IMAGE,
        timers: Timers::Production,
        plan: through_outages,
        steps: cuts::drain,
        at_least: &[("bytes_dropped", 1), ("faults.power_cut", 5)],
        at_most: &[],
    },
    Scenario {
        name: "cut-recovery",
        about: "power cuts at each step of `recover meta`, `recover shards` and the growth after them",
        needs: &[Need::PowerCuts],
        nodes: 3,
        disk: IMAGE,
        timers: Timers::Production,
        plan: through_outages,
        steps: cuts::recovery,
        at_least: &[("bytes_dropped", 1), ("faults.power_cut", 9)],
        at_most: &[],
    },
    Scenario {
        name: "slow-rebuild",
        about: "a replica of a busy shard catches up over a link of 350 kB/s, from one snapshot",
        needs: &[Need::Partitions, Need::PowerCuts],
        nodes: 3,
        disk: IMAGE,
        timers: Timers::Relaxed,
        plan: background,
        steps: slow_rebuild::steps,
        at_least: &[("snapshots", 1), ("progress_reports", 1)],
        at_most: &[("snapshots", 1)],
    },
    Scenario {
        name: "overload",
        about: "one of five nodes is killed during 12,000 joins; all succeed, and no other node loses a shard",
        needs: &[],
        nodes: 5,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: background,
        steps: overload::steps,
        at_least: &[("kills", 1)],
        at_most: &[],
    },
    Scenario {
        name: "balancing",
        about: "shards move away from an overloaded node, and nodes are killed right afterwards",
        needs: &[],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: through_outages,
        steps: balancing::steps,
        at_least: &[("moves_by_load", 2), ("kills", 4)],
        at_most: &[],
    },
    Scenario {
        name: "regions",
        about: "three regions, 150 ms round trip with jitter and 1 % loss, default settings; an owner is killed",
        needs: &[Need::Partitions, Need::Distance],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: light,
        steps: regions::steps,
        at_least: &[("packets_delayed", 1_000), ("packets_dropped", 10), ("kills", 1), ("elections", 1)],
        at_most: &[],
    },
    Scenario {
        name: "slow-syncs",
        about: "every sync takes 20 ms, under a chat, a bulk load and readers of badges; no command fails",
        needs: &[Need::Inject],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Relaxed,
        plan: |seed| through_restarts(background(seed)),
        steps: surroundings::slow_syncs,
        at_least: surroundings::SLOW_SYNCS_GATES,
        at_most: surroundings::NO_FAILURES,
    },
    Scenario {
        name: "far-links",
        about: "three regions 30 to 80 ms apart, under a chat, a bulk load and readers of badges; no command fails",
        needs: &[Need::Partitions, Need::Distance],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Relaxed,
        plan: |seed| through_restarts(background(seed)),
        steps: surroundings::far_links,
        at_least: surroundings::FAR_LINKS_GATES,
        at_most: surroundings::NO_FAILURES,
    },
    Scenario {
        name: "upgrade",
        about: "the previous release is upgraded node by node, rolled back, upgraded and finished; no publish fails",
        needs: &[Need::Release],
        nodes: 3,
        disk: DiskKind::Folder,
        timers: Timers::Relaxed,
        plan: |seed| with_large_values(through_restarts(light(seed))),
        steps: |_, machine| upgrade::steps(machine),
        at_least: &[("faults.upgrade", 6), ("faults.roll_back", 3), ("faults.finish", 1)],
        at_most: &[("fails", 0), ("infos", 0)],
    },
];

/// What `make test` runs. It needs no root, and its verdict does not depend on the machine's speed.
pub const SHORT: &[Scenario] = &[Scenario {
    name: "smoke",
    about: "kill -9 of an owner, of all nodes and of an owner again, with apps and relaxed timers",
    needs: &[],
    nodes: 3,
    disk: DiskKind::Folder,
    timers: Timers::Relaxed,
    plan: light,
    steps: |_, _| {
        vec![
            Step::new(Kill(Target::Owner), ms(1_500)),
            Step::new(Kill(Target::All), ms(200)),
            Step::new(Kill(Target::Owner), ms(100)),
        ]
    },
    // No room acks after the kill of all nodes without an election.
    at_least: &[("kills", 5), ("elections", 1), ("deduped", 1), ("faults_under_load", 3)],
    at_most: &[],
}];

/// Scenarios beside the suite's.
pub const OTHERS: &[Scenario] = &[
    Scenario {
        name: "ring",
        about: "each of five nodes hears only its neighbours; then three are split from two",
        needs: &[Need::Partitions],
        nodes: 5,
        disk: DiskKind::Folder,
        timers: Timers::Production,
        plan: appends,
        steps: |_, _| {
            vec![
                Step::new(Partition::new(Target::All, Shape::Ring), ms(8_000)),
                Step::new(Partition::new(Target::Majority, Shape::Isolate), ms(8_000)),
            ]
        },
        at_least: &[("packets_dropped", 2)],
        at_most: &[],
    },
    Scenario {
        name: "mix",
        about: "faults at random, whatever this machine can do",
        needs: &[Need::Partitions, Need::PowerCuts],
        nodes: 3,
        disk: IMAGE,
        timers: Timers::Production,
        plan: mixed,
        steps: mix::steps,
        at_least: &[("faults_under_load", 3)],
        at_most: &[],
    },
];

/// The scenario of that name.
#[must_use]
pub fn by_name(name: &str) -> Option<&'static Scenario> {
    all().find(|scenario| scenario.name == name)
}

/// All, the suite's first.
pub fn all() -> impl Iterator<Item = &'static Scenario> {
    SUITE.iter().chain(SHORT).chain(OTHERS).chain(crate::sabotage::DRILLS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_found() {
        for scenario in all() {
            assert_eq!(all().filter(|other| other.name == scenario.name).count(), 1, "{}", scenario.name);
            assert!(by_name(scenario.name).is_some());
        }
        for scenario in SHORT {
            assert!(scenario.is_plain() && scenario.timers == Timers::Relaxed, "{}", scenario.name);
        }
        assert!(by_name("none").is_none());
    }
}
