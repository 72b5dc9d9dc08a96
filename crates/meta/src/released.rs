//! The readers of released formats: the identity, and meta's state and commands, of format 1 (`docs/upgrades.md`).
//!
//! Format 1 had no relay key, so a cluster that it founded has [`RelayKey::MISSING`] at first. Meta's leader then draws a key
//! and proposes it (`cluster/node/relay_key.rs`). That entry divides meta's log: the entries before it are read and applied as
//! format 1 did, because some replicas have applied them with that code. It also switches the cluster to format 3.

use std::collections::{BTreeMap, BTreeSet};

use roomkeeper_consensus::Member;
use roomkeeper_consensus::versioned::{self, DecodeError};
use roomkeeper_types::{ClusterId, NodeId, ReplicaId, ShardCount, ShardId};
use serde::Deserialize;

use crate::command::{MetaCommand, NodeSpec, Refusal};
use crate::format::Format;
use crate::identity::{Founding, RelayKey, StoredIdentity};
use crate::shard::{Plan, PlanVersion, ShardRecord};
use crate::state::{Founded, MetaState, NodeRecord};

const IDENTITY_VERSION: u8 = 1;
const COMMAND_VERSION: u8 = 1;
/// The version byte of meta's state in format 1.
pub(crate) const STATE_VERSION: u8 = 2;

impl RelayKey {
    /// In place of the key that format 1 did not have. Nothing is ever signed with it.
    pub const MISSING: Self = Self([0; 32]);
}

#[derive(Deserialize)]
struct Identity {
    cluster: ClusterId,
    node: NodeId,
    format: Format,
    shards: ShardCount,
    meta_replica: ReplicaId,
    founding: Option<Founding>,
    peers: Vec<(NodeId, String)>,
}

/// Reads an identity file of format 1. Try the present form first: an old file never passes for that, because the text of
/// its addresses stands where the present form has two options.
pub(crate) fn decode_identity(bytes: &[u8]) -> Result<StoredIdentity, DecodeError> {
    let Identity { cluster, node, format, shards, meta_replica, founding, peers } =
        versioned::decode(IDENTITY_VERSION, bytes)?;
    let (relay_key, surviving) = (RelayKey::MISSING, None);
    Ok(StoredIdentity { cluster, node, format, shards, relay_key, meta_replica, founding, surviving, peers })
}

#[derive(Deserialize)]
struct State {
    founded: Option<Settings>,
    nodes: BTreeMap<NodeId, NodeRecord>,
    shards: Vec<Shard>,
    next_node: NodeId,
    next_replica: ReplicaId,
}

#[derive(Deserialize)]
struct Settings {
    cluster: ClusterId,
    format: Format,
    shards: ShardCount,
    replicas: u32,
    initial_nodes: u32,
}

#[derive(Deserialize)]
struct Shard {
    replicas: Vec<Member>,
    preferred: NodeId,
    bootstrapped: bool,
    version: PlanVersion,
    plan: Option<Plan>,
    lost: BTreeSet<ReplicaId>,
}

/// Reads meta's state row of format 1.
pub(crate) fn decode_state(bytes: &[u8]) -> Result<MetaState, DecodeError> {
    let State { founded, nodes, shards, next_node, next_replica } = versioned::decode(STATE_VERSION, bytes)?;
    let founded = founded.map(|Settings { cluster, format, shards, replicas, initial_nodes }| Founded {
        cluster,
        format,
        shards,
        relay_key: RelayKey::MISSING,
        replicas,
        initial_nodes,
    });
    let record = |Shard { replicas, preferred, bootstrapped, version, plan, lost }| ShardRecord {
        replicas,
        preferred,
        bootstrapped,
        version,
        plan,
        lost,
        recovery: None,
    };
    Ok(MetaState {
        founded,
        nodes,
        shards: shards.into_iter().map(record).collect(),
        next_node,
        next_replica,
        ..MetaState::default()
    })
}

/// The commands of format 1 whose fields differ from the present ones. The others only keep the variants' numbers: without
/// their fields they do not decode, and are read in the present form.
#[derive(Deserialize)]
enum Command {
    Bootstrap { settings: Settings, founder: NodeSpec },
    Join,
    UpdateNode,
    Place,
    Born { shards: Vec<ShardId> },
    Plan,
    Finish,
    Renew,
    Drain { node: NodeId },
}

impl MetaState {
    /// Whether format 1 founded the cluster, and meta has not agreed on a relay key since.
    pub fn is_of_format_1(&self) -> bool {
        self.founded.is_some_and(|founded| founded.relay_key == RelayKey::MISSING)
    }

    /// Reads the log entry that follows this state, whichever release wrote it: the present command that has its effect, or
    /// the refusal that format 1 answered it with.
    pub fn read_entry(&self, bytes: &[u8]) -> Result<Result<MetaCommand, Refusal>, DecodeError> {
        if self.founded.is_some() && !self.is_of_format_1() {
            return MetaCommand::decode(bytes).map(Ok);
        }
        Ok(match versioned::decode(COMMAND_VERSION, bytes) {
            Ok(Command::Bootstrap { settings, founder }) if is_plausible(&founder) => {
                let Settings { cluster, format, shards, replicas, initial_nodes } = settings;
                let relay_key = RelayKey::MISSING;
                Ok(MetaCommand::Bootstrap {
                    cluster,
                    format,
                    shards,
                    relay_key,
                    replicas,
                    initial_nodes,
                    founder,
                })
            }
            Ok(Command::Born { shards }) if self.is_of_format_1() => self.read_bootstraps(&shards),
            // Format 1 did not check that enough nodes remain.
            Ok(Command::Drain { node }) => Ok(MetaCommand::Drain { node, force: true }),
            _ => self.refuse_before_bootstrap(MetaCommand::decode(bytes)?),
        })
    }

    /// Format 1 named the shards that were bootstrapped. The present command has the same bytes, and names replicas.
    fn read_bootstraps(&self, shards: &[ShardId]) -> Result<MetaCommand, Refusal> {
        let mut replicas = Vec::new();
        for shard in shards {
            let record = self.shard(*shard).ok_or(Refusal::NotPlaced(*shard))?;
            replicas.extend(record.replicas.iter().map(|member| member.replica));
        }
        Ok(MetaCommand::Born { replicas })
    }

    /// Format 1 refused to move or renew the replicas of a shard that was not bootstrapped.
    fn refuse_before_bootstrap(&self, command: MetaCommand) -> Result<MetaCommand, Refusal> {
        let is_meant = |shard: ShardId, record: &ShardRecord| match &command {
            MetaCommand::Plan { shard: planned, .. } => *planned == shard,
            MetaCommand::Renew { replica } => record.has(*replica),
            _ => false,
        };
        match self.shards().find(|(shard, record)| !record.bootstrapped && is_meant(*shard, record)) {
            Some((shard, _)) => Err(Refusal::NotPlaced(shard)),
            None => Ok(command),
        }
    }
}

/// Tells a founder of format 1 from the random bytes of a relay key, which stand in its place in the present command.
fn is_plausible(founder: &NodeSpec) -> bool {
    !founder.peer.contains(char::is_control) && founder.client_url.starts_with("http")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::MetaReply;

    /// The founding of a cluster with two shards and one copy of each, by a node at `n:1`.
    const BOOTSTRAP: &[u8] = b"\x01\x00\x10cccccccccccccccc\x01\x02\x01\x01\x03n:1\x08http://n\x00\x00\x01";
    /// Both shards on node 1, as replicas 2 and 3.
    const PLACE: &[u8] = b"\x01\x03\x02\x01\x01\x01\x01";

    fn apply(state: &mut MetaState, entry: &[u8]) -> MetaReply {
        state.read_entry(entry).unwrap().map_or_else(MetaReply::Refused, |command| state.apply(command))
    }

    fn placed() -> MetaState {
        let mut state = MetaState::default();
        assert_eq!(
            [BOOTSTRAP, PLACE].map(|entry| apply(&mut state, entry)),
            [MetaReply::Done, MetaReply::Done]
        );
        state
    }

    fn give_key(state: &mut MetaState, key: u8) {
        let Founded { cluster, shards, replicas, initial_nodes, .. } = state.founded.unwrap();
        let format = Format::AFTER_1;
        let (relay_key, founder) = (RelayKey([key; 32]), state.nodes[&NodeId(1)].spec.clone());
        let command =
            MetaCommand::Bootstrap { cluster, format, shards, relay_key, replicas, initial_nodes, founder };
        assert_eq!(apply(state, &command.encode()), MetaReply::Done);
    }

    fn bootstraps(state: &MetaState) -> Vec<bool> {
        state.shards.iter().map(|record| record.bootstrapped).collect()
    }

    #[test]
    fn first_relay_key_stays() {
        let mut state = placed();
        assert!(state.is_of_format_1());
        give_key(&mut state, 7);
        give_key(&mut state, 8);
        assert_eq!(state.founded.unwrap().relay_key, RelayKey([7; 32]));
        assert_eq!(MetaState::decode(&state.encode()).unwrap().format(), Format(3));
    }

    #[test]
    fn birth_names_shards_before_the_relay_key_and_replicas_after_it() {
        let mut state = placed();
        assert_eq!(
            apply(&mut state, b"\x01\x04\x01\x02"),
            MetaReply::Refused(Refusal::NotPlaced(ShardId(2)))
        );
        apply(&mut state, b"\x01\x04\x01\x01");
        assert_eq!(bootstraps(&state), [false, true]);
        give_key(&mut state, 7);
        apply(&mut state, b"\x01\x04\x01\x02");
        assert_eq!(bootstraps(&state), [true, true]);
    }

    #[test]
    fn unborn_shard_keeps_its_replicas_until_the_relay_key() {
        let mut state = placed();
        let plan = MetaCommand::Plan { shard: ShardId(0), version: PlanVersion(0), nodes: vec![NodeId(1)] };
        let renew = MetaCommand::Renew { replica: ReplicaId(2) };
        for command in [&plan, &renew] {
            assert!(matches!(apply(&mut state, &command.encode()), MetaReply::Refused(_)));
        }
        assert_eq!(state, placed());
        give_key(&mut state, 7);
        assert_eq!(apply(&mut state, &renew.encode()), MetaReply::Renewed(Some(ReplicaId(4))));
    }

    #[test]
    fn drain_of_format_1_is_forced() {
        let drain = |force| Ok(Ok(MetaCommand::Drain { node: NodeId(1), force }));
        assert_eq!(placed().read_entry(b"\x01\x08\x01"), drain(true));
        assert_eq!(placed().read_entry(b"\x01\x08\x01\x00"), drain(false));
    }

    /// A replica that had applied the entries is equal to one that applies them today.
    #[test]
    fn state_row_is_what_its_entries_come_to() {
        let row = [
            &b"\x02\x01\x10cccccccccccccccc\x01\x02\x01\x01"[..],
            b"\x01\x01\x03n:1\x08http://n\x00\x00\x01\x01\x00\x00\x00",
            b"\x02\x01\x02\x01\x01\x00\x00\x00\x00\x01\x03\x01\x01\x00\x00\x00\x00",
            b"\x02\x04",
        ];
        assert_eq!(MetaState::decode(&row.concat()), Ok(placed()));
    }
}
