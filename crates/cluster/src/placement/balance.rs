//! At meta's leader: moves shards away from nodes that stay overloaded, or whose disks fill.

use std::sync::Arc;

use roomkeeper_planner::{Balancer, Loads, Policy};
use roomkeeper_telemetry::{Event, EventKind};

use crate::config::Tuning;
use crate::failover::leadership::Leadership;
use crate::placement::driver::propose;

/// Stores the balancer's plans whenever this node leads meta.
pub(crate) async fn balance_shards(leadership: Arc<Leadership>, loads: Arc<Loads>, tuning: Arc<Tuning>) {
    let policy = Policy {
        after: tuning.balance_after,
        messages_per_s_min: tuning.balance_load_min,
        bounds: tuning.move_bounds(),
    };
    let mut balancer = Balancer::default();
    loop {
        tokio::time::sleep(policy.interval()).await;
        if !leadership.meta.leads() {
            balancer = Balancer::default();
        } else if let Err(error) = run_round(&leadership, &loads, &tuning, &mut balancer, policy).await {
            tracing::warn!(error, "cannot plan a move for load or disk space");
        }
    }
}

async fn run_round(
    leadership: &Leadership,
    loads: &Loads,
    tuning: &Tuning,
    balancer: &mut Balancer,
    policy: Policy,
) -> Result<(), String> {
    let pings = &leadership.pings;
    let mut reports = loads.recent(tuning.load_age_max);
    reports.retain(|node, _| pings.is_well(*node));
    let is_full = |node| if node == leadership.me { leadership.space.is_full() } else { pings.is_full(node) };
    let is_fit = |node| !pings.is_throttled(node) && !is_full(node);
    let state = leadership.meta.state();
    let plans =
        balancer.next_moves(&state, &tuning.owner_zones, &reports, is_fit, policy, pings.clock().now());
    for plan in plans {
        let event = plan.with.as_ref().map(|with| Event {
            shard: Some(plan.shard),
            from: Some(with.from),
            to: Some(with.to),
            ..Event::new(EventKind::Move, format!("planned, because {}", with.reason()))
        });
        if propose(leadership, plan.into()).await?
            && let Some(event) = event
        {
            leadership.events.record(event);
        }
        tokio::time::sleep(tuning.move_interval).await;
    }
    Ok(())
}
