//! Meta's rows in a cluster that is founded from a backup.

use bytes::Bytes;
use roomkeeper_room::{Rows, RowsError, Write};
use roomkeeper_types::Timestamp;

use crate::certificates::Certificates;
use crate::command::NodeSpec;
use crate::identity::{FOUNDER, RelayKey};
use crate::machine::{STATE_KEY, read_state};
use crate::secrets::{self, SessionSecret};
use crate::shard::{PlanVersion, ShardRecord};
use crate::state::{Founded, MetaState};

/// Returns the state of a new cluster whose founder holds every shard, and the writes that turn the former cluster's `rows` into
/// its rows. Apps, revocations, records and keys stay.
///
/// # Errors
/// The rows cannot be read.
pub fn refound<R: Rows>(
    rows: &R,
    founded: Founded,
    founder: NodeSpec,
    now: Timestamp,
) -> Result<(MetaState, Vec<Write>), RowsError> {
    let former = read_state(rows)?;
    let mut state = MetaState { founded: Some(founded), ..MetaState::default() };
    state.add_node(founder, None);
    for _ in founded.shards.iter() {
        let record = state.unbootstrapped(&[FOUNDER], PlanVersion::default());
        state.shards.push(ShardRecord { bootstrapped: true, ..record });
    }
    let mut writes = vec![Write::Put(Bytes::from_static(STATE_KEY), state.encode())];
    writes.extend(Certificates::read(rows)?.for_new_cluster(&former, now));
    // Until the first rotation, the relay key seals sessions. The new cluster has another one.
    let key = former.founded.map(|founded| founded.relay_key).filter(|key| *key != RelayKey::MISSING);
    if let Some(key) = key
        && secrets::read(rows)?.is_empty()
    {
        writes.push(secrets::write(&[SessionSecret { key: key.0, from: Timestamp(0) }]));
    }
    Ok((state, writes))
}
