//! Shows readers the hidden parts of `apply/removal/hidden_parts.rs` without their content.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use roomkeeper_types::{LifeId, MessageId};

use crate::item::Item;
use crate::row::{RelationCounts, Removal};
use crate::tables::keys;
use crate::{Rows, RowsError};

/// The stream of a part that has content.
pub(crate) fn stream_of(item: &Item) -> Option<MessageId> {
    item.payload.attributes().filter(|it| it.is_part() && !it.is_redacted)?.reference
}

/// Removes the content of the hidden parts among some stored items, and returns whether a redaction has hidden any. Reads one row for
/// each stream, from the view that the items come from.
///
/// Pages and searches do not need this, because they reach parts only through a message that is neither redacted nor trimmed.
pub(crate) fn mask<'i, R: Rows>(
    rows: &R,
    life: LifeId,
    items: impl IntoIterator<Item = &'i mut Item>,
) -> Result<bool, RowsError> {
    let mut streams: BTreeMap<MessageId, RelationCounts> = BTreeMap::new();
    let mut has_redacted = false;
    for item in items {
        let Some(stream) = stream_of(item) else { continue };
        let counts = match streams.entry(stream) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(entry) => {
                let key = keys::relation_counts(life, stream);
                *entry.insert(RelationCounts::decode(&key, rows.get(&key)?)?)
            }
        };
        if let Some(cause) = counts.removal_of(item.offset) {
            item.payload = item.payload.without_content(true);
            has_redacted |= cause == Removal::Redaction;
        }
    }
    Ok(has_redacted)
}
