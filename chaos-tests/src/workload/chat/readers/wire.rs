//! The JSON that all transports share.

use anyhow::{Context, Result};
use roomkeeper_types::{Epoch, ItemKind, MessageId, Offset, UserId};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::history::chat::{Item, Kind};

/// An item of the log, or a message of a page or summary.
#[derive(Debug, Deserialize)]
pub(super) struct WireItem {
    pub(super) offset: Offset,
    pub(super) epoch: Epoch,
    /// Milliseconds since 1970.
    pub(super) time: u64,
    id: MessageId,
    from: UserId,
    kind: Option<String>,
    #[serde(rename = "ref")]
    reference: Option<MessageId>,
    user: Option<UserId>,
    /// Every text of the load is an id.
    #[serde(alias = "content")]
    data: Option<MessageId>,
}

impl From<WireItem> for Item {
    fn from(WireItem { offset, id, from, kind, reference, user, data, .. }: WireItem) -> Self {
        let kind = match kind.as_deref() {
            None => ItemKind::Message,
            Some("edit") => ItemKind::Edit,
            Some("redaction") => ItemKind::Redaction,
            Some("grant") => ItemKind::Grant,
            Some("revocation") => ItemKind::Revocation,
            Some(_) => ItemKind::Unknown,
        };
        let kind = Kind::new(kind, reference, user);
        Self { offset, id, from, kind, has_content: data.is_some(), text: data }
    }
}

/// The reply of `join`.
#[derive(Debug, Deserialize)]
pub(super) struct Joined {
    pub(super) life: String,
    pub(super) from: Offset,
}

/// The error of a reply or push.
#[derive(Debug, Deserialize)]
pub(super) struct Refusal {
    pub(super) code: String,
    pub(super) message: String,
    pub(super) retry: bool,
}

impl Refusal {
    /// Succeeds if the user only lacks a grant, which the load expects.
    pub(super) fn allow_missing_grant(&self) -> Result<()> {
        anyhow::ensure!(self.code == "forbidden", "{}: {}", self.code, self.message);
        Ok(())
    }
}

pub(super) fn parse<T: DeserializeOwned>(text: &str) -> Result<T> {
    serde_json::from_str(text).with_context(|| format!("cannot parse {text}"))
}

pub(super) fn decode<T: DeserializeOwned>(value: &Value) -> Result<T> {
    T::deserialize(value).with_context(|| format!("cannot decode {value}"))
}
