//! Shards that were moved for load or disk space, and so deviate from the ring's placement. From format 4 on.

use roomkeeper_types::{NodeId, ShardId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::command::{MetaReply, Refusal};
use crate::format::Format;
use crate::shard::PlanVersion;
use crate::state::MetaState;

/// Where the ring placed a shard, and the last move that overrode this placement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Override {
    /// The ring's nodes, preferred owner first. Balancing by count sees the shard here, so it does not undo the move.
    pub ring: Vec<NodeId>,
    /// The node that the move relieved.
    pub from: NodeId,
    /// The node that took over its ownership or its replica.
    pub to: NodeId,
    /// When the move was planned.
    pub at: Timestamp,
    /// Why.
    pub cause: MoveCause,
}

/// Why a node gave up a shard. Stored: new variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveCause {
    /// It was much busier than the others.
    Load {
        /// Its load, relative to the mean of all nodes.
        percent: u32,
    },
    /// Its disk was nearly full.
    Disk {
        /// The used part of the disk.
        percent: u32,
    },
}

impl Override {
    /// The first format with overrides.
    pub const SINCE: Format = Format(4);

    /// The cause, as operators read it.
    pub fn reason(&self) -> String {
        let from = self.from;
        match self.cause {
            MoveCause::Load { percent } => format!("{from} had {percent}% of the mean load"),
            MoveCause::Disk { percent } => format!("the disk of {from} was {percent}% full"),
        }
    }
}

impl MetaState {
    pub(crate) fn plan_override(
        &mut self,
        shard: ShardId,
        version: PlanVersion,
        nodes: &[NodeId],
        with: Override,
    ) -> Result<MetaReply, Refusal> {
        let reply = self.plan(shard, version, nodes)?;
        self.overrides.insert(shard, with);
        // Overrides are stored behind this field, so a cluster that was never upgraded needs it too.
        self.upgraded_to = Some(self.format());
        Ok(reply)
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_consensus::versioned;
    use roomkeeper_types::ShardCount;

    use super::*;
    use crate::MetaCommand;
    use crate::testing::cluster_of;

    const SHARD: ShardId = ShardId(0);

    fn nodes(ids: [u32; 3]) -> Vec<NodeId> {
        ids.map(NodeId).to_vec()
    }

    fn placed() -> MetaState {
        let mut state = cluster_of(3, ShardCount::new(1).unwrap());
        state.apply(MetaCommand::Place { table: vec![nodes([1, 2, 3])] });
        state.apply(MetaCommand::Born { replicas: vec![state.shards[0].replicas[0].replica] });
        state
    }

    fn move_to_second_node(state: &mut MetaState) -> MetaReply {
        let with = Override {
            ring: nodes([1, 2, 3]),
            from: NodeId(1),
            to: NodeId(2),
            at: Timestamp(7),
            cause: MoveCause::Load { percent: 300 },
        };
        let version = PlanVersion(0);
        state.apply(MetaCommand::Override { shard: SHARD, version, nodes: nodes([2, 1, 3]), with })
    }

    #[test]
    fn override_is_stored_behind_the_released_state() {
        let mut state = placed();
        assert_eq!(state.encode(), versioned::encode(3, &state));
        assert_eq!(move_to_second_node(&mut state), MetaReply::Done);
        assert_eq!(state.shards[0].preferred, NodeId(2));
        assert_eq!(state.overrides[&SHARD].reason(), "n1 had 300% of the mean load");
        assert_eq!(MetaState::decode(&state.encode()), Ok(state));
    }

    #[test]
    fn override_of_another_version_changes_nothing() {
        let mut state = placed();
        state.apply(MetaCommand::Plan { shard: SHARD, version: PlanVersion(0), nodes: nodes([3, 1, 2]) });
        let before = state.clone();
        assert!(matches!(move_to_second_node(&mut state), MetaReply::Refused(Refusal::OtherPlan { .. })));
        assert_eq!(state, before);
    }

    #[test]
    fn override_survives_a_repair_but_no_plan_or_recovery() {
        let mut moved = placed();
        move_to_second_node(&mut moved);
        let replica = moved.shards[0].replicas[0].replica;
        let plan = MetaCommand::Plan { shard: SHARD, version: PlanVersion(1), nodes: nodes([3, 1, 2]) };
        for (command, overrides) in [
            (MetaCommand::Renew { replica }, 1),
            (plan, 0),
            (MetaCommand::Recover { copies: vec![replica] }, 0),
        ] {
            let mut state = moved.clone();
            state.apply(command);
            assert_eq!(state.overrides.len(), overrides);
            assert_eq!(MetaState::decode(&state.encode()), Ok(state));
        }
    }
}
