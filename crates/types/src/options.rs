//! A change of a room's options, as clients send it and as the log stores it.

use serde::{Deserialize, Deserializer, Serialize};

/// New limits for an existing room. In each field, `None` keeps the present limit and `Some(None)` removes it. In JSON, these are a
/// missing field and `null`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct OptionsChange {
    /// Messages older than this many milliseconds are trimmed.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub retain_ms: Option<Option<u64>>,
    /// Most messages to keep.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub retain_messages: Option<Option<u64>>,
    /// Most bytes of data to keep.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub retain_bytes: Option<Option<u64>>,
    /// Most users who are members at a time. A lower limit refuses new members, and removes none.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub max_members: Option<Option<u32>>,
}

/// Reads a field that is present, so that `null` differs from a missing field.
fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(field: D) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}
