//! Scenarios: a cluster, a load, a schedule of faults, and what must hold.
//!
//! [`catalogue`] has them by name; [`run`] runs one from the first node's start to the verdict; [`run::suite`] runs
//! all of them, [`run::soak`] random mixes for as long as asked.

mod balancing;
pub mod catalogue;
mod chat;
mod cuts;
mod mix;
mod overload;
mod regions;
pub mod run;
mod slow_rebuild;
mod surroundings;
mod undelete;
mod upgrade;

use std::time::Duration;

use rand::rngs::StdRng;

use crate::cluster::{Setup, Timers};
use crate::disk::DiskKind;
use crate::machine::{Machine, Need};
use crate::nemesis::{Act, Done, Field, Nemesis};
use crate::workload::{ChatFocus, Plan};

/// One fault of a schedule.
pub struct Step {
    /// What is done.
    pub nemesis: Box<dyn Nemesis>,
    /// From its begin to its end.
    pub hold: Duration,
}

impl Step {
    /// For so long.
    #[must_use]
    pub fn new(nemesis: impl Nemesis + 'static, hold: Duration) -> Self {
        Self { nemesis: Box::new(nemesis), hold }
    }

    /// A step of a choreography. The next one begins when every room has had acks after it.
    pub(crate) fn act(
        name: &'static str,
        act: impl for<'a> FnMut(&'a mut Field) -> Done<'a> + Send + 'static,
    ) -> Self {
        Self::new(Act::new(name, act), Duration::ZERO)
    }
}

/// A scenario.
pub struct Scenario {
    /// How it is asked for.
    pub name: &'static str,
    /// What it shows, in a line.
    pub about: &'static str,
    /// What it needs of the machine.
    pub needs: &'static [Need],
    /// Nodes, unless others are asked for.
    pub nodes: usize,
    /// What the nodes keep their data on.
    pub disk: DiskKind,
    /// The nodes' timers. With [`Timers::Relaxed`] the verdict does not depend on the machine's speed: the checkers
    /// tolerate stalls, and the load continues until it has met its gates.
    pub timers: Timers,
    /// The load, by seed.
    pub plan: fn(u64) -> Plan,
    /// The faults, by seed. Done at least once, in order, and again until the time is over.
    pub steps: fn(&mut StdRng, &Machine) -> Vec<Step>,
    /// Counts of one pass over the steps, and how large each has to be: else the run proves nothing.
    pub at_least: &'static [(&'static str, u64)],
    /// Counts that must not be larger.
    pub at_most: &'static [(&'static str, u64)],
}

impl Scenario {
    /// What its cluster is made of.
    #[must_use]
    pub fn setup(&self, nodes: usize) -> Setup {
        Setup {
            size: nodes,
            bridged: self.needs.contains(&Need::Partitions),
            disk: self.disk,
            files: None,
            timers: self.timers,
        }
    }

    /// Whether it needs nothing that only root has.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        self.needs.is_empty()
    }

    /// Whether it adds partitions on a machine that allows them, although it does not need them.
    #[must_use]
    pub fn prefers_partitions(&self) -> bool {
        (self.plan)(0).chat == Some(ChatFocus::Backends)
    }
}
