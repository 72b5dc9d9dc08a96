//! The attributes of items and the actions of grants, as an export writes them.

use roomkeeper_room::Payload;
use roomkeeper_types::{
    Action, Actions, Attachment, Attributes, ItemKind, Mentions, MessageId, StreamStep, UserId,
};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AttributeFields {
    #[serde(skip_serializing_if = "Option::is_none")]
    kind: Option<String>,
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none")]
    reference: Option<MessageId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unread: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stream: Option<StreamStep>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mentions: Option<Mentions>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    thread: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    files: Vec<Attachment>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    redacted: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<UserId>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    actions: Vec<String>,
}

impl AttributeFields {
    /// The attributes and the content of a payload.
    pub(crate) fn split(payload: &Payload) -> (Option<Self>, Payload) {
        let (attributes, content) = payload.split();
        let fields = attributes.map(|it| Self {
            kind: (it.kind != ItemKind::Message).then(|| it.kind.name().to_owned()),
            reference: it.reference,
            unread: it.is_quiet.then_some(false),
            stream: it.stream,
            mentions: it.mentions,
            thread: it.in_thread,
            files: it.files.unwrap_or_default(),
            redacted: it.is_redacted,
            actions: names(it.actions),
            user: it.user,
        });
        (fields, content)
    }

    pub(crate) fn join(fields: Option<Self>, content: Payload) -> Result<Payload, String> {
        let Some(fields) = fields else { return Ok(content) };
        let mut attributes = Attributes::of_message(fields.reference, fields.unread == Some(false))
            .mentioning(fields.mentions)
            .staying_in_thread(fields.thread)
            .with_files(fields.files);
        attributes.kind = fields.kind.as_deref().map_or(ItemKind::Message, ItemKind::from_name);
        (attributes.is_redacted, attributes.user) = (fields.redacted, fields.user);
        attributes.stream = fields.stream;
        attributes.actions = actions(&fields.actions)?;
        let payload = Payload::with(&attributes, content);
        payload.check().map_err(|reason| format!("attributes: {reason}"))?;
        Ok(payload)
    }
}

pub(crate) fn names(actions: Actions) -> Vec<String> {
    actions.iter().map(|action| action.name().to_owned()).collect()
}

pub(crate) fn actions(names: &[String]) -> Result<Actions, String> {
    names.iter().map(|name| name.parse::<Action>().map_err(|error| format!("actions: {error}"))).collect()
}
