//! Brings every block list to all restored shards, so that the first command of the new cluster finds it.

use roomkeeper_types::RoomName;

use super::offline::OfflineShard;
use crate::apply::Applier;
use crate::entry::command::blocks::Blocks;
use crate::read::{self, BlockDelivery, NameRange};
use crate::{Rows, RowsError};

/// Names that are examined at a time.
const PAGE_NAMES: usize = 1_000;

/// Delivers the pending changes of all `shards`, and the lists from before format 8. Call it after the restore's last change.
///
/// # Errors
/// The rows cannot be read or written.
pub fn copy_block_lists<R: Rows>(shards: &[OfflineShard<'_, R>]) -> Result<(), RowsError> {
    for source in shards {
        if !read::are_blocks_migrated(source.rows)? {
            mark_lists_as_changed(source)?;
        }
        loop {
            let BlockDelivery { versions, copies } = BlockDelivery::read(source.rows, 0)?;
            if versions.is_empty() {
                break;
            }
            for shard in shards {
                apply(shard, Blocks::Store(copies.clone()))?;
            }
            apply(source, Blocks::Delivered(versions))?;
        }
    }
    Ok(())
}

/// The shard's first owner still migrates it, because the limits of users' own rooms change too.
fn mark_lists_as_changed<R: Rows>(shard: &OfflineShard<'_, R>) -> Result<(), RowsError> {
    let mut after = None::<RoomName>;
    loop {
        let range = NameRange { prefix: "~", below: None, after: after.as_ref().map(RoomName::as_str) };
        let is_list = |name: &RoomName, _| Ok(read::blocker_of(name).is_some());
        let mut looks = PAGE_NAMES;
        let names = read::names(shard.rows, range, PAGE_NAMES, &mut looks, is_list)?;
        let rooms = names.found.into_iter().map(|(room, _)| room).collect();
        apply(shard, Blocks::Migrate { rooms, is_last: false })?;
        let Some(next) = names.next else { return Ok(()) };
        after = Some(next);
    }
}

fn apply<R: Rows>(shard: &OfflineShard<'_, R>, step: Blocks) -> Result<(), RowsError> {
    let mut applier = Applier::new(shard.rows, shard.shard, shard.shards);
    applier.copy_blocks(shard.now, step, &mut Vec::new())?;
    (shard.write)(shard.rows, &applier.into_writes())
}
