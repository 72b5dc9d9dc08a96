//! Keys of the message log's rows. `crate::keys` has the conventions and assigns the table numbers.
//!
//! ```text
//! message   03 │ life (16) │ offset u64         → Item
//! id        04 │ life (16) │ message id (16)    → KnownId
//! tree      0d │ life (16) │ offset u64         → TreeRow, which stays when the message is trimmed
//! ```

pub use roomkeeper_rows::keys::{message, read_message_key};
use roomkeeper_rows::keys::{of_offset, split};
use roomkeeper_types::{LifeId, MessageId, Offset};

use crate::tables::keys::{LIFE_END, of_life};
use crate::tables::table::Table;

/// Key of the hashes that a message adds to the room's tree.
#[must_use]
pub fn tree(life: LifeId, offset: Offset) -> [u8; LIFE_END + 8] {
    of_offset(Table::Tree.byte(), life, offset)
}

/// Key of an entry of the id index.
#[must_use]
pub fn id(life: LifeId, id: MessageId) -> [u8; LIFE_END + 16] {
    let mut key = of_life(Table::Id, life);
    key[LIFE_END..].copy_from_slice(&id.0);
    key
}

/// The inverse of [`id`]; `None` for keys of other tables.
pub(super) fn read_id_key(key: &[u8]) -> Option<(LifeId, MessageId)> {
    let (life, id) = split(Table::Id.byte(), key)?;
    Some((life, MessageId(id.try_into().ok()?)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::tables::keys::life_range;
    use crate::tables::keys::tests::any_life;

    proptest! {
        #[test]
        fn keys_sort_as_their_parts_within_the_range_of_their_life(
            a in (any_life(), any::<u64>().prop_map(Offset), any::<[u8; 16]>().prop_map(MessageId)),
            b in (any_life(), any::<u64>().prop_map(Offset), any::<[u8; 16]>().prop_map(MessageId)),
        ) {
            prop_assert_eq!(message(a.0, a.1).cmp(&message(b.0, b.1)), (a.0, a.1).cmp(&(b.0, b.1)));
            prop_assert_eq!(id(a.0, a.2).cmp(&id(b.0, b.2)), (a.0, a.2).cmp(&(b.0, b.2)));
            for (table, key) in [(Table::Message, message(b.0, b.1).to_vec()), (Table::Id, id(b.0, b.2).to_vec())] {
                let (from, to) = life_range(table, a.0);
                prop_assert_eq!(from <= key && key < to, a.0 == b.0);
            }
        }
    }
}
