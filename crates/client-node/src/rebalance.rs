//! Spreads clients out again after a restart, which leaves one node without any.
//!
//! A crowded node slowly disconnects clients, and they choose another node. Not all clients can, so it does that only for a while
//! after a node has started, and pauses if the emptiest node gains nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use roomkeeper_host::{Clients, NodeClients};
use roomkeeper_types::NodeId;
use tokio::time::sleep;

use crate::node::ClientNode;

/// The times below count rounds of this length.
const ROUND: Duration = Duration::from_secs(1);
/// A node that has just started hears of all others for the first time.
const WARM_UP_ROUNDS: u32 = 5;
/// How long clients are moved after a node has started.
const PERIOD_ROUNDS: u32 = 600;
/// After shedding for this long, a node checks whether that has helped.
const TRIAL_ROUNDS: u32 = 10;
/// The pause after a trial that has not helped. It doubles each time.
const FIRST_PAUSE_ROUNDS: u32 = 30;
/// A node is crowded if it exceeds its share by this part of it, and by this many clients.
const SURPLUS_PART: u64 = 5;
const SURPLUS_MIN: u64 = 50;
/// A crowded node sheds this part of its clients in a round.
const SHED_PART: u32 = 200;

type Counts = BTreeMap<NodeId, NodeClients>;

impl ClientNode {
    /// Reports this node's clients to the others, and sheds some while it is crowded. Never returns.
    pub async fn rebalance_clients(&self) {
        let process = rand::random();
        let mut rebalancer = Rebalancer::new(self.rooms.host().identity().node);
        loop {
            let counts = self
                .rooms
                .host()
                .exchange_clients(Clients { count: self.draining.movable_clients(), process });
            let surplus = rebalancer.round(&counts);
            if self.rooms.config().rebalance_clients && !self.draining.has_begun() {
                self.draining.shed(surplus);
            }
            sleep(ROUND).await;
        }
    }
}

/// Decides how many clients a node sheds, without I/O.
struct Rebalancer {
    me: NodeId,
    rounds: u32,
    /// The process of each node that was last heard of.
    processes: BTreeMap<NodeId, u64>,
    period: Option<Period>,
}

/// The time after a node's start in which clients are moved.
struct Period {
    ends: u32,
    resumes: u32,
    next_pause: u32,
    trial: Option<Trial>,
}

struct Trial {
    ends: u32,
    /// The clients of the emptiest node when it began.
    fewest: u32,
}

impl Rebalancer {
    fn new(me: NodeId) -> Self {
        Self { me, rounds: 0, processes: BTreeMap::new(), period: None }
    }

    /// The number of clients to shed in this round.
    fn round(&mut self, counts: &Counts) -> u32 {
        self.rounds += 1;
        let now = self.rounds;
        let mut has_started = false;
        for (node, NodeClients { clients, .. }) in counts {
            has_started |= self.processes.insert(*node, clients.process) != Some(clients.process);
        }
        // Also if only another node is crowded, because its clients may come here.
        if has_started && now > WARM_UP_ROUNDS && counts.values().any(|node| is_crowded(node, counts)) {
            let ends = now + PERIOD_ROUNDS;
            self.period = Some(Period { ends, resumes: now, next_pause: FIRST_PAUSE_ROUNDS, trial: None });
        }
        let Some(period) = self.period.as_mut().filter(|period| (period.resumes..period.ends).contains(&now))
        else {
            return 0;
        };
        let Some(own) = counts.get(&self.me).filter(|own| is_crowded(own, counts)) else {
            period.trial = None;
            return 0;
        };
        let fewest = counts.values().map(|node| node.clients.count).min().unwrap_or_default();
        if period.trial.take_if(|trial| now >= trial.ends).is_some_and(|trial| fewest <= trial.fewest) {
            period.resumes = now + period.next_pause;
            period.next_pause *= 2;
            return 0;
        }
        period.trial.get_or_insert(Trial { ends: now + TRIAL_ROUNDS, fewest });
        own.clients.count.div_ceil(SHED_PART)
    }
}

/// A load balancer may or may not follow the nodes' weights, so a node's share is the larger of both.
fn is_crowded(node: &NodeClients, counts: &Counts) -> bool {
    let clients: u64 = counts.values().map(|node| u64::from(node.clients.count)).sum();
    let weights: u64 = counts.values().map(|node| u64::from(node.weight)).sum();
    let by_weight = clients * u64::from(node.weight) / weights.max(1);
    let share = by_weight.max(clients / counts.len() as u64);
    u64::from(node.clients.count) > share + SURPLUS_MIN.max(share / SURPLUS_PART)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three nodes with these clients. A client that is shed goes to the other nodes in turn, or returns.
    struct World {
        counts: Counts,
        rebalancers: Vec<Rebalancer>,
        can_move: bool,
        shed: u32,
    }

    impl World {
        fn new(clients: [u32; 3], can_move: bool) -> Self {
            let node = |count| NodeClients { clients: Clients { count, process: 0 }, weight: 1 };
            let counts: Counts = (0..).map(NodeId).zip(clients.map(node)).collect();
            let rebalancers = counts.keys().copied().map(Rebalancer::new).collect();
            let mut world = Self { counts, rebalancers, can_move, shed: 0 };
            world.run(60);
            world
        }

        fn clients(&mut self, node: u32) -> &mut Clients {
            &mut self.counts.get_mut(&NodeId(node)).unwrap().clients
        }

        fn restart_last_node(&mut self) {
            self.clients(2).process += 1;
        }

        fn run(&mut self, rounds: u32) -> [u32; 3] {
            for node in (0..rounds).flat_map(|_| 0..3_u32) {
                for _ in 0..self.rebalancers[node as usize].round(&self.counts) {
                    self.shed += 1;
                    let to = if self.can_move { (node + 1 + self.shed % 2) % 3 } else { node };
                    self.clients(node).count -= 1;
                    self.clients(to).count += 1;
                }
            }
            [0, 1, 2].map(|node| self.clients(node).count)
        }
    }

    #[test]
    fn clients_spread_out_slowly_after_a_restart() {
        let mut world = World::new([6_000, 3_000, 0], true);
        assert_eq!(world.shed, 0, "no node has started");
        world.restart_last_node();
        world.run(1);
        assert_eq!(world.shed, 30);
        let clients = world.run(PERIOD_ROUNDS);
        assert!(clients.iter().all(|count| (1_800..=3_600).contains(count)), "{clients:?}");
    }

    #[test]
    fn few_clients_are_disturbed_if_they_cannot_move() {
        let mut world = World::new([6_000, 0, 0], false);
        world.restart_last_node();
        world.run(10 * PERIOD_ROUNDS);
        assert_eq!(world.shed, 6_000 / 4);
    }

    #[test]
    fn small_surplus_stays_and_so_does_a_share_by_weight() {
        let mut small = World::new([70, 0, 0], true);
        let mut weighted = World::new([6_000, 1_000, 1_000], true);
        weighted.counts.get_mut(&NodeId(0)).unwrap().weight = 6;
        for world in [&mut small, &mut weighted] {
            world.restart_last_node();
            world.run(PERIOD_ROUNDS);
            assert_eq!(world.shed, 0);
        }
    }
}
