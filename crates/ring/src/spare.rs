//! Sparing copies: none is made on one member while a copy on another is deleted for balance alone.

use crate::place::Plan;

/// A shard's copy goes from one member to another.
struct Exchange {
    shard: usize,
    from: usize,
    to: usize,
}

impl Plan {
    /// Exchanges copies between members as long as that saves one that would have to be made. `had` are the members that
    /// held each shard before. The first copies of the shards `owned` stay, and so does the number of copies on each member.
    ///
    /// This is cycle cancelling for minimum-cost flows (M. Klein, 1967): a copy may go from its member by way of its shard
    /// to any other member that it fits, and costs 1 where the shard was not before. No cycle of a negative cost is left.
    pub(crate) fn spare_copies(&mut self, had: &[Vec<usize>], owned: &[usize]) {
        while let Some(cycle) = self.find_saving(had, owned) {
            if !cycle.iter().all(|exchange| self.fits(exchange.shard, exchange.to, Some(exchange.from))) {
                // The cheapest way to a shard has changed since this step was checked, and its zones forbid it now.
                return;
            }
            for Exchange { shard, from, to } in cycle {
                for held in self.held[shard].iter_mut().filter(|held| **held == from) {
                    *held = to;
                }
            }
        }
    }

    /// Looks for exchanges that save a copy together, with Bellman and Ford's relaxation from all members at once.
    fn find_saving(&self, had: &[Vec<usize>], owned: &[usize]) -> Option<Vec<Exchange>> {
        let mut ways = Ways::new(self.zones.len(), self.held.len());
        loop {
            let mut relaxed = false;
            for (shard, held) in self.held.iter().enumerate() {
                let made = |member: usize| i64::from(!had[shard].contains(&member));
                for &from in held.iter().skip(usize::from(owned.binary_search(&shard).is_ok())) {
                    let cost = ways.to_member[from].0 - made(from);
                    if cost < ways.to_shard[shard].0 {
                        ways.to_shard[shard] = (cost, Some(from));
                    }
                }
                let (cost, Some(from)) = ways.to_shard[shard] else { continue };
                for (to, way) in ways.to_member.iter_mut().enumerate() {
                    let cost = cost + made(to);
                    if cost < way.0 && self.fits(shard, to, Some(from)) {
                        *way = (cost, Some(shard));
                        relaxed = true;
                    }
                }
            }
            if !relaxed {
                return None;
            }
            if let Some(cycle) = ways.cycle() {
                return Some(cycle);
            }
        }
    }
}

/// The cheapest ways found so far: each one's cost and the step before it.
struct Ways {
    /// By member; the shard whose copy gets there.
    to_member: Vec<(i64, Option<usize>)>,
    /// By shard; the member whose copy goes.
    to_shard: Vec<(i64, Option<usize>)>,
}

impl Ways {
    fn new(members: usize, shards: usize) -> Self {
        Self { to_member: vec![(0, None); members], to_shard: vec![(i64::MAX, None); shards] }
    }

    fn before(&self, to: usize) -> Option<Exchange> {
        let shard = self.to_member[to].1?;
        Some(Exchange { shard, from: self.to_shard[shard].1?, to })
    }

    /// Ways that lead back to where they began cost less with every round: such a cycle is a saving.
    fn cycle(&self) -> Option<Vec<Exchange>> {
        let mut seen_from = vec![None; self.to_member.len()];
        for start in 0..seen_from.len() {
            let mut member = start;
            while seen_from[member].is_none() {
                seen_from[member] = Some(start);
                let Some(exchange) = self.before(member) else { break };
                member = exchange.from;
                if seen_from[member] == Some(start) {
                    let last = member;
                    let steps = std::iter::successors(self.before(last), |step| {
                        (step.from != last).then(|| self.before(step.from)).flatten()
                    });
                    return Some(steps.collect());
                }
            }
        }
        None
    }
}
