//! How a shard begins (`docs/decisions/0006-placement-through-meta.md`), as a model that is checked in every reachable state.
//!
//! Raft is taken as what it promises within one list of voters. A shard is placed on nodes 0, 1 and 2, then on 0, 3 and
//! 4 as long as it was not born. Nodes hear of meta's state as late as they like, and one of them loses its disk. Each
//! guard is taken out once, and the checker must see the harm.

#![allow(clippy::unwrap_used, reason = "a panic is a test's failure")]

use std::collections::BTreeSet;

use stateright::{Checker, HasDiscoveries, Model, Property};

const ONE_GROUP: &str = "one group serves the shard";
const KEPT: &str = "who owns the shard has what was acked";
const SERVED: &str = "the shard is served";
const SERVED_ELSEWHERE: &str = "the shard is served by its second group";

const PLACEMENTS: [[usize; 3]; 2] = [[0, 1, 2], [0, 3, 4]];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Guard {
    /// Nobody owns the shard before meta has recorded its birth.
    BirthFirst,
    /// Another placement has new replicas only.
    NewReplicas,
    /// A replica begins only after meta's leader said that the shard is unborn.
    FreshState,
}

struct Placements {
    without: Option<Guard>,
}

/// What meta says of the shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Record {
    placement: usize,
    born: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct State {
    meta: Record,
    /// What each node knows of it.
    known: [Record; 5],
    /// The list of voters that each replica has in its log, by placement.
    began: [Option<usize>; 6],
    /// Replicas that have the message that was acked.
    has: [bool; 6],
    /// The leader of each list's group.
    leaders: [Option<usize>; 2],
    /// The groups that have owned the shard.
    served: BTreeSet<usize>,
    acked: bool,
    disks_left: u8,
    lost: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Step {
    Hear { node: usize },
    PlaceAgain,
    Begin { placement: usize, node: usize },
    Elect { placement: usize, replica: usize },
    Report { placement: usize },
    Ack { placement: usize, with: usize },
    LoseDisk { replica: usize },
}

impl Placements {
    fn guarded(&self, guard: Guard) -> bool {
        self.without != Some(guard)
    }

    fn replica(&self, placement: usize, node: usize) -> usize {
        if placement == 1 && node == 0 && self.guarded(Guard::NewReplicas) { 5 } else { node }
    }

    fn replicas(&self, placement: usize) -> [usize; 3] {
        PLACEMENTS[placement].map(|node| self.replica(placement, node))
    }

    fn names(&self, record: Record, replica: usize) -> bool {
        self.replicas(record.placement).contains(&replica)
    }

    /// Whether the leader of this group may own the shard, as far as its node knows.
    fn owns(&self, state: &State, placement: usize) -> bool {
        state.leaders[placement].is_some_and(|replica| {
            let known = state.known[if replica == 5 { 0 } else { replica }];
            !self.guarded(Guard::BirthFirst) || (known.born && self.names(known, replica))
        })
    }

    /// Replicas with this list of voters that would elect this one.
    fn votes(&self, state: &State, placement: usize, candidate: usize) -> usize {
        let grants = |voter: &usize| {
            state.began[*voter] == Some(placement) && (state.has[candidate] || !state.has[*voter])
        };
        self.replicas(placement).iter().filter(|voter| grants(voter)).count()
    }
}

impl Model for Placements {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![State {
            meta: Record::default(),
            known: [Record::default(); 5],
            began: [None; 6],
            has: [false; 6],
            leaders: [None; 2],
            served: BTreeSet::new(),
            acked: false,
            disks_left: 1,
            lost: false,
        }]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        steps.extend((0..5).filter(|node| state.known[*node] != state.meta).map(|node| Step::Hear { node }));
        if !state.meta.born && state.meta.placement == 0 {
            steps.push(Step::PlaceAgain);
        }
        for (placement, nodes) in PLACEMENTS.into_iter().enumerate() {
            for node in nodes {
                let replica = self.replica(placement, node);
                let asked = if self.guarded(Guard::FreshState) { state.meta } else { state.known[node] };
                if state.began[replica].is_none() && asked == (Record { placement, born: false }) {
                    steps.push(Step::Begin { placement, node });
                }
                let began = state.began[replica] == Some(placement);
                if began
                    && state.leaders[placement] != Some(replica)
                    && self.votes(state, placement, replica) > 1
                {
                    steps.push(Step::Elect { placement, replica });
                }
                if began
                    && !state.acked
                    && self.owns(state, placement)
                    && state.leaders[placement] != Some(replica)
                {
                    steps.push(Step::Ack { placement, with: replica });
                }
                if state.disks_left > 0 && began {
                    steps.push(Step::LoseDisk { replica });
                }
            }
            if state.leaders[placement].is_some_and(|replica| self.names(state.meta, replica))
                && !state.meta.born
            {
                steps.push(Step::Report { placement });
            }
        }
    }

    fn next_state(&self, state: &State, step: Step) -> Option<State> {
        let mut next = state.clone();
        match step {
            Step::Hear { node } => next.known[node] = state.meta,
            Step::PlaceAgain => next.meta.placement = 1,
            Step::Begin { placement, node } => next.began[self.replica(placement, node)] = Some(placement),
            Step::Elect { placement, replica } => next.leaders[placement] = Some(replica),
            Step::Report { .. } => next.meta.born = true,
            Step::Ack { placement, with } => {
                next.acked = true;
                (next.has[with], next.has[state.leaders[placement]?]) = (true, true);
            }
            Step::LoseDisk { replica } => {
                (next.began[replica], next.has[replica], next.disks_left) = (None, false, 0);
                next.leaders
                    .iter_mut()
                    .for_each(|leader| *leader = leader.filter(|leader| *leader != replica));
            }
        }
        for placement in 0..2 {
            if self.owns(&next, placement) {
                next.served.insert(placement);
                next.lost |= next.acked && next.leaders[placement].is_some_and(|leader| !next.has[leader]);
            }
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ONE_GROUP, |_, state: &State| state.served.len() < 2),
            Property::always(KEPT, |_, state: &State| !state.lost),
            Property::sometimes(SERVED, |_, state: &State| state.served.contains(&0)),
            Property::sometimes(SERVED_ELSEWHERE, |_, state: &State| state.served.contains(&1)),
        ]
    }
}

fn breaks(guard: Guard, property: &'static str) {
    let until = HasDiscoveries::AllOf([property].into());
    let checker = Placements { without: Some(guard) }.checker().finish_when(until).spawn_bfs().join();
    let path = checker.discovery(property).unwrap_or_else(|| panic!("without {guard:?} there is no harm"));
    println!("without {guard:?}:");
    path.into_actions().iter().for_each(|step| println!("  {step:?}"));
}

#[test]
fn shard_is_born_once_and_keeps_what_it_acked() {
    let checker = Placements { without: None }.checker().threads(2).spawn_bfs().join();
    println!("{} states, {} of them different", checker.state_count(), checker.unique_state_count());
    checker.assert_properties();
    assert!(checker.is_done());
}

#[test]
fn owner_before_the_birth_is_recorded_serves_beside_another_group() {
    breaks(Guard::BirthFirst, ONE_GROUP);
}

#[test]
fn replica_that_stays_when_the_shard_is_placed_again_takes_part_in_two_groups() {
    breaks(Guard::NewReplicas, ONE_GROUP);
}

#[test]
fn replica_that_begins_again_after_the_birth_forgets_what_was_acked() {
    breaks(Guard::FreshState, KEPT);
}
