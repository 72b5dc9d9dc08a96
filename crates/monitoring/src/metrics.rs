//! `/metrics`: what this node counts, in the Prometheus text format. The names of all metrics but the gateway's stand
//! here.

use std::fmt;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use nix::sys::resource::{Resource, getrlimit};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::{Registry, Unit};
use roomkeeper_auth::Role;
use roomkeeper_cluster::{Counts, GapKind, Node, StageTimes, Survival};
use roomkeeper_gateway::admin::Method::Get;
use roomkeeper_gateway::admin::{Route, Routes};
use roomkeeper_net::{Connections, Port, Usage};
use roomkeeper_platform::{children, cpu_time, open_files, resident_bytes};

use crate::jobs::OfJobs;
use crate::shards::OfShards;

/// The metrics of a node; the gateway's are to be added by itself.
pub fn registry(node: Node) -> Registry {
    let mut registry = Registry::default();
    registry
        .sub_registry_with_prefix("roomkeeper_job")
        .register_collector(Box::new(OfJobs(node.jobs().clone())));
    registry
        .sub_registry_with_prefix("roomkeeper_shard")
        .register_collector(Box::new(OfShards(node.clone())));
    let connections = node.connections().clone();
    let source = move || (node.counts(), node.ready().is_ok());
    registry.sub_registry_with_prefix("roomkeeper").register_collector(Box::new(OfNode(source)));
    registry.sub_registry_with_prefix("roomkeeper").register_collector(Box::new(OfConnections(connections)));
    registry.register_collector(Box::new(OfProcess));
    registry
}

/// `GET /metrics`.
pub fn routes(registry: Registry) -> Routes {
    let route =
        Route::new(Get, "/metrics", Role::Viewer, "This node's [metrics](metrics.md).").open_on_loopback();
    Routes::default().route(route, show).with_state(Arc::new(registry))
}

async fn show(State(registry): State<Arc<Registry>>) -> Response {
    let mut text = String::new();
    match prometheus_text::encode(&mut text, &registry) {
        Ok(()) => {
            let kind = HeaderValue::from_static(prometheus_text::CONTENT_TYPE);
            ([(CONTENT_TYPE, kind)], text).into_response()
        }
        Err(error) => {
            tracing::error!(%error, "the metrics cannot be written");
            StatusCode::INTERNAL_SERVER_ERROR.into_response()
        }
    }
}

/// Metrics that are asked for when they are shown.
struct OfNode<F>(F);

impl<F> fmt::Debug for OfNode<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OfNode")
    }
}

impl<F: Fn() -> (Counts, bool) + Send + Sync + 'static> Collector for OfNode<F> {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let (counts, ready) = (self.0)();
        show_node(&counts, ready, encoder)
    }
}

fn show_node(counts: &Counts, ready: bool, encoder: DescriptorEncoder<'_>) -> fmt::Result {
    let mut show = Show(encoder);
    let version = [("version", env!("CARGO_PKG_VERSION"))];
    show.0
        .encode_descriptor("build", "Version of the roomkeeper binary", None, MetricType::Info)?
        .encode_info(&version)?;
    show.gauge(
        "ready",
        "1 if the node reaches a quorum and knows the owners of all shards",
        u64::from(ready),
    )?;
    show.gauge("shards_owned", "Shards that this node owns", counts.shards_owned as u64)?;
    show.gauge("shards_held", "Shards with a replica on this node", counts.shards_held as u64)?;
    let help = "Shards without a live owner, as seen by this node";
    show.gauge("shards_without_owner", help, counts.shards_without_owner as u64)?;
    let help = "Shards of the cluster with fewer voters than cluster.replicas; 0 on a deliberate single node";
    show.gauge("shards_under_replicated", help, counts.shards_under_replicated as u64)?;
    let help = "Shard ownership changes seen by this node";
    show.counter("epoch_changes", help, counts.epoch_changes)?;
    let help = "Times that this node became the owner of a shard without a hand-over, as in a failover";
    show.counter("unplanned_elections", help, counts.unplanned_elections)?;
    show.survival(counts.survival.as_ref())?;
    let help = "Ownership and replica events seen by this node; a planned stop and return count as membership, not suspicion";
    let mut events = show.0.encode_descriptor("events", help, None, MetricType::Counter)?;
    for (kind, count) in &counts.events {
        events.encode_family(&[("kind", kind.name())])?.encode_counter::<NoLabelSet, _, u64>(count, None)?;
    }
    let help = "Log entries not yet applied by the slowest replica on this node";
    show.gauge("apply_lag_entries_max", help, counts.apply_lag_max)?;
    let help = "Replication lag in entries of the slowest follower, over shards owned by this node";
    show.gauge("replication_lag_entries_max", help, counts.replication_lag_max)?;
    let help = "Bytes in memory not yet flushed to disk";
    show.bytes("unflushed", help, counts.unflushed_bytes)?;
    show.gauge("nodes", "Nodes of the cluster", counts.nodes as u64)?;
    let help = "Nodes heard from within the last 3 s, including this one";
    show.gauge("nodes_alive", help, counts.nodes_alive as u64)?;
    let help = "Nodes that are away, and announced their stop less than 10 minutes ago";
    show.gauge("nodes_restarting", help, counts.nodes_restarting as u64)?;
    let help = "Size of the data directory's file system, without the blocks that are reserved for root";
    show.bytes("disk_size", help, counts.disk.size)?;
    show.bytes("disk_free", "Free space on the data directory's file system", counts.disk.free)?;
    show.bytes("disk_reserve", "The free space below which this node refuses writes", counts.disk.reserve)?;
    let help = "1 if writes are refused because the disk is full or too many files are open";
    show.gauge("disk_full", help, u64::from(counts.disk_full))?;
    let help = "Seconds that the oldest pending disk operation has been waiting";
    show.seconds("disk_stalled", help, counts.disk_stalled_seconds)?;
    let help = "Seconds by which this node's clock is ahead of the majority's, or has jumped unconfirmed; negative if behind";
    show.seconds("clock_ahead", help, counts.clock_ahead_seconds + counts.clock_jump_seconds)?;
    let help = "Seconds of the last minute for which the process did not run, in pauses of 50 ms or more";
    show.seconds("paused", help, counts.pauses.total.as_secs_f64())?;
    let (help, unit) =
        ("Median round trip of the pings of the last 10 s, to the node in the label `to`", Unit::Seconds);
    let mut trips = show.0.encode_descriptor("round_trip", help, Some(&unit), MetricType::Gauge)?;
    for trip in &counts.round_trips {
        trips.encode_family(&[("to", trip.node.to_string())])?.encode_gauge(&trip.median.as_secs_f64())?;
    }
    show.stages(&counts.stages)
}

/// Writes metrics one by one.
struct Show<'a>(DescriptorEncoder<'a>);

impl Show<'_> {
    fn gauge(&mut self, name: &str, help: &str, value: u64) -> fmt::Result {
        self.0.encode_descriptor(name, help, None, MetricType::Gauge)?.encode_gauge(&value)
    }

    fn bytes(&mut self, name: &str, help: &str, value: u64) -> fmt::Result {
        let mut encoder = self.0.encode_descriptor(name, help, Some(&Unit::Bytes), MetricType::Gauge)?;
        encoder.encode_gauge(&value)
    }

    fn seconds(&mut self, name: &str, help: &str, value: f64) -> fmt::Result {
        let mut encoder = self.0.encode_descriptor(name, help, Some(&Unit::Seconds), MetricType::Gauge)?;
        encoder.encode_gauge(&value)
    }

    fn counter(&mut self, name: &str, help: &str, value: u64) -> fmt::Result {
        let mut encoder = self.0.encode_descriptor(name, help, None, MetricType::Counter)?;
        encoder.encode_counter::<NoLabelSet, _, u64>(&value, None)
    }

    fn survival(&mut self, survival: Option<&Survival>) -> fmt::Result {
        let help = "How many more nodes the cluster can lose, whichever they are";
        self.gauge("survival_nodes", help, survival.map_or(0, |it| it.nodes as u64))?;
        let help = "1 if the cluster would not survive the loss of a `node` or a `zone`, unless that is deliberate, if it has no \
                    recent `backup`, if `replicas` differ or stay damaged, or if their `verification` is overdue; 0 while it is down";
        let mut family = self.0.encode_descriptor("survival_gap", help, None, MetricType::Gauge)?;
        let gaps = survival.map_or(&[][..], |it| &it.gaps[..]);
        for (kind, label) in [
            (GapKind::Node, "node"),
            (GapKind::Zone, "zone"),
            (GapKind::Backup, "backup"),
            (GapKind::Replicas, "replicas"),
            (GapKind::Verification, "verification"),
        ] {
            let is_open = gaps.iter().any(|gap| gap.kind == kind && !gap.is_deliberate);
            family.encode_family(&[("kind", label)])?.encode_gauge(&u64::from(is_open))?;
        }
        Ok(())
    }

    fn stages(&mut self, times: &StageTimes) -> fmt::Result {
        let (help, unit) = ("Duration of synced writes to the Raft log", Some(&Unit::Seconds));
        times.sync.encode(self.0.encode_descriptor("log_sync", help, unit, MetricType::Histogram)?)?;
        let help = "Time of a batch of commands, by stage. `queue`: waiting for the previous batch; `commit`: from the proposal until a \
                    majority has synced it and it is applied; `apply`: computing its rows, on every replica";
        let mut family = self.0.encode_descriptor("write_stage", help, unit, MetricType::Histogram)?;
        [("queue", &times.queue), ("commit", &times.commit), ("apply", &times.apply)]
            .into_iter()
            .try_for_each(|(stage, times)| times.encode(family.encode_family(&[("stage", stage)])?))
    }
}

/// Who has the files that connections may have.
#[derive(Debug)]
struct OfConnections(Connections);

impl Collector for OfConnections {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let usage = self.0.usage();
        let mut show = |name, help, kind, value: fn(&Usage) -> usize| {
            let mut metric = encoder.encode_descriptor(name, help, None, kind)?;
            for usage in &usage {
                let labels = [("kind", usage.kind), ("port", usage.port.map_or("", Port::name))];
                let mut one = metric.encode_family(&labels)?;
                match kind {
                    MetricType::Counter => {
                        one.encode_counter::<NoLabelSet, _, u64>(&(value(usage) as u64), None)?
                    }
                    _ => one.encode_gauge(&(value(usage) as u64))?,
                }
            }
            fmt::Result::Ok(())
        };
        let help =
            "Open connections on all ports, by kind of peer; a stranger is an unauthenticated connection";
        show("connections", help, MetricType::Gauge, |usage| usage.open)?;
        show("connections_max", "Connection limit for this kind of peer", MetricType::Gauge, |usage| {
            usage.most
        })?;
        let help = "Unauthenticated connections closed to make room for others, or for being idle too long";
        show("connections_displaced", help, MetricType::Counter, |usage| usage.displaced)?;
        let mut show = Show(encoder);
        let help =
            "Failed TLS handshakes: the client rejected the certificate, did not use TLS, or timed out";
        show.counter("tls_handshakes_failed", help, self.0.handshakes_failed())?;
        let encryption = self.0.encryption();
        let expires =
            encryption.expires().and_then(|it| it.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
        let help = "Earliest expiry of the node's certificates, their intermediates and their authorities, in Unix time; 0 without certificates";
        show.seconds("certificate_expires_timestamp", help, expires.as_secs_f64())?;
        let help = "1: a certificate should have been renewed by now, as less than a sixth of its life and less than a week are left; for an intermediate or an authority, 30 days";
        show.gauge("certificate_overdue", help, u64::from(encryption.is_overdue()))?;
        let help =
            "1: the files of a certificate have changed and cannot be used, so the former one is still shown";
        show.gauge("certificate_outdated", help, u64::from(encryption.is_outdated()))
    }
}

/// The process, under the names that Prometheus' own libraries give.
#[derive(Debug)]
struct OfProcess;

impl Collector for OfProcess {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut show = Show(encoder);
        if let Some(bytes) = resident_bytes(std::process::id()) {
            show.bytes("process_resident_memory", "Resident memory of the node's process", bytes)?;
        }
        let help = "Resident memory of this node's app worker processes";
        show.bytes("roomkeeper_app_workers_resident_memory", help, workers_resident_bytes())?;
        if let Ok(files) = open_files() {
            show.gauge("process_open_fds", "Open file descriptors", files)?;
        }
        if let Some(files) = files_max() {
            show.gauge("process_max_fds", "Maximum number of open file descriptors", files)?;
        }
        if let Some(time) = cpu_time(std::process::id()) {
            let (help, unit) = ("User and system CPU time of the node's process", Unit::Seconds);
            let mut encoder =
                show.0.encode_descriptor("process_cpu", help, Some(&unit), MetricType::Counter)?;
            encoder.encode_counter::<NoLabelSet, _, u64>(&time.as_secs_f64(), None)?;
        }
        Ok(())
    }
}

/// Memory of this process's children: a node has no others than the workers of apps.
fn workers_resident_bytes() -> u64 {
    children().into_iter().filter_map(resident_bytes).sum()
}

/// File descriptors that it may have open.
fn files_max() -> Option<u64> {
    getrlimit(Resource::RLIMIT_NOFILE).ok().map(|(soft, _)| soft)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use roomkeeper_cluster::{DiskUsage, EventKind, Gap, Pauses, RoundTrip};
    use roomkeeper_telemetry::Histogram;
    use roomkeeper_types::NodeId;

    use super::*;

    fn counts() -> Counts {
        let times = |count, ms| {
            let histogram = Histogram::default();
            (0..count).for_each(|_| histogram.observe(Duration::from_millis(ms)));
            histogram.read()
        };
        let mut survival = Survival::default();
        survival.nodes = 1;
        survival.gaps = vec![Gap::new(GapKind::Zone, "", "").deliberate(), Gap::new(GapKind::Backup, "", "")];
        Counts {
            shards_owned: 11,
            shards_held: 32,
            shards_without_owner: 2,
            shards_under_replicated: 4,
            epoch_changes: 40,
            unplanned_elections: 7,
            survival: Some(survival),
            events: EventKind::ALL.into_iter().zip(1..).collect(),
            apply_lag_max: 5,
            replication_lag_max: 6,
            unflushed_bytes: 4096,
            nodes: 3,
            nodes_alive: 2,
            nodes_restarting: 1,
            disk: DiskUsage { size: 900, free: 80, reserve: 90 },
            disk_full: true,
            stages: StageTimes {
                queue: times(2, 1),
                commit: times(3, 4),
                sync: times(7, 1),
                apply: times(4, 1),
            },
            round_trips: vec![RoundTrip {
                node: NodeId(2),
                median: Duration::from_millis(80),
                p90: Duration::MAX,
                age: Duration::ZERO,
            }],
            pauses: Pauses { total: Duration::from_secs(2), ..Pauses::default() },
            disk_stalled_seconds: 0.5,
            clock_ahead_seconds: -1.5,
            clock_jump_seconds: -2.0,
        }
    }

    #[test]
    fn metrics_of_a_node_are_shown_with_their_values() {
        let mut registry = Registry::default();
        let source = || (counts(), true);
        registry.sub_registry_with_prefix("roomkeeper").register_collector(Box::new(OfNode(source)));
        registry.register_collector(Box::new(OfProcess));
        let mut text = String::new();
        prometheus_text::encode(&mut text, &registry).unwrap();
        for line in [
            concat!("roomkeeper_build_info{version=\"", env!("CARGO_PKG_VERSION"), "\"} 1"),
            "roomkeeper_ready 1",
            "roomkeeper_shards_owned 11",
            "roomkeeper_shards_held 32",
            "roomkeeper_shards_without_owner 2",
            "roomkeeper_shards_under_replicated 4",
            "roomkeeper_epoch_changes_total 40",
            "roomkeeper_events_total{kind=\"election\"} 1",
            "roomkeeper_events_total{kind=\"membership\"} 9",
            "roomkeeper_apply_lag_entries_max 5",
            "roomkeeper_replication_lag_entries_max 6",
            "roomkeeper_unflushed_bytes 4096",
            "roomkeeper_nodes 3",
            "roomkeeper_nodes_alive 2",
            "roomkeeper_nodes_restarting 1",
            "roomkeeper_unplanned_elections_total 7",
            "roomkeeper_survival_nodes 1",
            "roomkeeper_survival_gap{kind=\"zone\"} 0",
            "roomkeeper_survival_gap{kind=\"backup\"} 1",
            "roomkeeper_disk_size_bytes 900",
            "roomkeeper_disk_free_bytes 80",
            "roomkeeper_disk_reserve_bytes 90",
            "roomkeeper_disk_full 1",
            "roomkeeper_disk_stalled_seconds 0.5",
            "roomkeeper_clock_ahead_seconds -3.5",
            "roomkeeper_log_sync_seconds_bucket{le=\"0.0005\"} 0",
            "roomkeeper_log_sync_seconds_bucket{le=\"0.001\"} 7",
            "roomkeeper_log_sync_seconds_count 7",
            "roomkeeper_write_stage_seconds_count{stage=\"commit\"} 3",
            "roomkeeper_round_trip_seconds{to=\"n2\"} 0.08",
            "roomkeeper_paused_seconds 2.0",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is not in\n{text}");
        }
        for name in [
            "process_resident_memory_bytes",
            "roomkeeper_app_workers_resident_memory_bytes",
            "process_open_fds",
            "process_max_fds",
            "process_cpu_seconds_total",
        ] {
            assert!(text.contains(&format!("\n{name} ")), "{name} is not in\n{text}");
        }
    }
}
