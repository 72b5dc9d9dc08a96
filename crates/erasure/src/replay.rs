//! Repeats erasures in a restored shard that does not run yet, with the steps of a running erasure.

use roomkeeper_export::removals::{Erased, erased_event};
use roomkeeper_room::offline::OfflineShard;
use roomkeeper_room::transfer::erasure_timer_id;
use roomkeeper_room::{Blocks, Command, Delete, Rows, RowsError, block_room, read, trash};

use crate::steps::{STEP_MAX, Step};
use crate::survey::Survey;
use crate::walk::{self, PAGE_BYTES, Position};

/// Erases the users. No app runs here, so each gets its event from the outbox when the shard starts. Blocks.
///
/// # Errors
/// The rows cannot be read or written.
pub fn replay<R: Rows>(shard: &OfflineShard<'_, R>, erasures: &[Erased]) -> Result<(), RowsError> {
    let delete = |room, life| shard.apply(Command::Delete(Delete { room, life: Some(life) }));
    let (users, aliases) = erasures.iter().map(|erased| (erased.user.clone(), erased.alias.clone())).unzip();
    let mut survey = Survey::new(users, true).with_aliases(aliases);
    let mut next = Some(Position::default());
    while let Some(from) = next {
        next = walk::page(shard.rows, from, PAGE_BYTES, &mut survey)?;
        for ((life, room, index), work) in survey.take_work() {
            let Erased { user, id, .. } = &erasures[index];
            let is_in_trash = trash::find(shard.rows, life)?.is_some();
            for step in work.steps(&room, life, user) {
                match step {
                    Step::Erase(erase) => shard.apply(Command::Erase(erase))?,
                    Step::DeleteSession | Step::TellApp { .. } if is_in_trash => {
                        shard.apply(trash::purge([life]))?
                    }
                    Step::DeleteSession => delete(room.clone(), life)?,
                    Step::TellApp { is_last: true } => {
                        shard.add_timer(life, erasure_timer_id(*id), erased_event(user))?
                    }
                    Step::TellApp { is_last: false } => {}
                }
            }
        }
    }
    for Erased { user, .. } in erasures {
        for life in walk::trashed_private_rooms(shard.rows, user, usize::MAX)? {
            shard.apply(trash::purge([life]))?;
        }
        let mut after = None;
        loop {
            let names = walk::private_rooms(shard.rows, user, after.as_ref(), STEP_MAX)?;
            for (room, life) in names.found {
                delete(room.clone(), life)?;
                // These rules note no change of a block list, so its copies would stay. A backup before format 8 has none.
                if block_room(user).as_ref() == Some(&room) && read::newest_block_change(shard.rows)? > 0 {
                    shard.apply(Command::Blocks(Blocks::Migrate { rooms: vec![room], is_last: false }))?;
                }
            }
            let Some(next) = names.next else { break };
            after = Some(next);
        }
    }
    Ok(())
}
