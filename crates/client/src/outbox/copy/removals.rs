//! Applies redactions and erasures to the items of a copy.

use std::collections::{HashMap, HashSet};

use roomkeeper_types::{ItemKind, MessageId, Via};

use crate::LogItem;

/// Whether an item removes content, or shows that content was removed.
pub(super) fn is_removal(item: &LogItem) -> bool {
    item.attributes.is_redacted || matches!(item.attributes.kind, ItemKind::Redaction | ItemKind::Erasure)
}

/// Removes from `items`, which are in offset order, the content that their redactions and erasures have removed on the server.
/// Returns the ids of all redacted messages that they name.
pub(super) fn remove_redacted(mut items: Vec<&mut LogItem>) -> HashSet<MessageId> {
    let (mut redacted, mut erased_before) = (HashSet::new(), HashMap::new());
    for item in &items {
        match (item.attributes.kind, &item.attributes.user) {
            (ItemKind::Redaction, _) => redacted.extend(item.attributes.reference),
            (ItemKind::Erasure, Some(user)) => drop(erased_before.insert(user.clone(), item.offset)),
            _ => {}
        }
    }
    for item in &mut items {
        if !matches!(item.attributes.kind, ItemKind::Message | ItemKind::Edit) {
            continue;
        }
        let is_named = item.attributes.content_of().iter().chain([&item.id]).any(|id| redacted.contains(id));
        let is_erased = item.via == Via::Client && erased_before.get(&item.from) > Some(&item.offset);
        if is_erased || item.attributes.is_redacted || is_named {
            item.redact();
            if item.attributes.kind == ItemKind::Message {
                redacted.insert(item.id);
            }
        }
    }
    redacted
}
