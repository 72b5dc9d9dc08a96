//! The request that a check's service receives, and its response.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use roomkeeper_room::{NewMessage, PayloadKind};
use roomkeeper_types::{Attachment, ItemKind, Mentions, MessageId, RoomName, StreamStep, UserId};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// A longer reason is cut.
const REASON_BYTES_MAX: usize = 500;

#[derive(Serialize)]
struct Request<'a> {
    room: &'a RoomName,
    from: &'a UserId,
    messages: Vec<Message>,
}

#[derive(Serialize)]
struct Message {
    id: MessageId,
    #[serde(skip_serializing_if = "Option::is_none")]
    kind: Option<&'static str>,
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none")]
    reference: Option<MessageId>,
    /// As its sender wrote it.
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data_b64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mentions: Option<Mentions>,
    #[serde(skip_serializing_if = "Option::is_none")]
    thread: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    files: Option<Vec<Attachment>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unread: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stream: Option<StreamStep>,
}

impl Message {
    fn of(new: &NewMessage) -> Self {
        let (attributes, content) = new.payload.split();
        let attributes = attributes.map(|boxed| *boxed).unwrap_or_default();
        let data: Option<Box<RawValue>> = match content.kind {
            PayloadKind::Json | PayloadKind::Withheld => serde_json::from_slice(&content.bytes).ok(),
            PayloadKind::Binary | PayloadKind::Extended => None,
        };
        Self {
            id: new.id,
            kind: (attributes.kind != ItemKind::Message).then_some(attributes.kind.name()),
            reference: attributes.reference,
            data_b64: data.is_none().then(|| STANDARD.encode(&content.bytes)),
            data,
            thread: attributes.in_thread.then_some(true),
            unread: attributes.is_quiet.then_some(false),
            stream: attributes.stream,
            mentions: attributes.mentions,
            files: attributes.files,
        }
    }
}

pub(super) fn encode(room: &RoomName, from: &UserId, messages: &[NewMessage]) -> Bytes {
    let request = Request { room, from, messages: messages.iter().map(Message::of).collect() };
    serde_json::to_vec(&request).expect("the keys are strings").into()
}

#[derive(Deserialize)]
struct Response {
    results: Vec<Verdict>,
}

#[derive(Deserialize)]
struct Verdict {
    ok: Option<bool>,
    refuse: Option<String>,
}

/// The longest response to a request with this many messages.
pub(super) fn response_bytes_max(messages: usize) -> usize {
    (64 << 10) + messages * (1 << 10)
}

/// For each of the `messages`, why it is refused, if it is. The error never quotes the body, which may repeat a user's text.
pub(super) fn decode(body: &[u8], messages: usize) -> Result<Vec<Option<String>>, String> {
    let expected = r#"expected {"results": [{"ok": true}, {"refuse": "reason"}, …]}"#;
    let Response { results } =
        serde_json::from_slice(body).map_err(|_| format!("the response is unreadable: {expected}"))?;
    if results.len() != messages {
        return Err(format!("the response has {} results for {messages} messages", results.len()));
    }
    let reason = |verdict: Verdict| match (verdict.ok, verdict.refuse) {
        (Some(true), None) => Ok(None),
        (None | Some(false), Some(reason)) => Ok(Some(bounded(&reason))),
        (Some(true), Some(_)) | (None | Some(false), None) => {
            Err(format!("a result must either accept or refuse: {expected}"))
        }
    };
    results.into_iter().map(reason).collect()
}

/// One line of text, which terminals and logs can show.
fn bounded(reason: &str) -> String {
    let cut = &reason[..reason.floor_char_boundary(REASON_BYTES_MAX)];
    match cut.replace(char::is_control, " ").trim() {
        "" => "no reason was given".to_owned(),
        line => line.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_room::Payload;
    use roomkeeper_types::Attributes;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn request_has_the_fields_of_each_message_and_its_data_as_written() {
        let id = MessageId([1; 16]);
        let message = |attributes: &Attributes, kind, bytes: &'static str| NewMessage {
            id,
            sent: None,
            payload: Payload::with(attributes, Payload { kind, bytes: bytes.into() }),
        };
        let mut reply = Attributes::of_message(Some(id), false).in_stream(Some(StreamStep::Open));
        reply.mentions = Some(Mentions { users: vec!["bob".parse().unwrap()], all: false });
        reply.in_thread = true;
        let files = json!([{ "id": id, "name": "a.png", "type": "image/png", "size": 5 }]);
        let with_files = Attributes::default().with_files(serde_json::from_str(&files.to_string()).unwrap());
        let messages = [
            message(&with_files, PayloadKind::Json, "{}"),
            message(&Attributes::default(), PayloadKind::Json, "[1.50, null]"),
            message(&reply, PayloadKind::Json, "null"),
            message(&Attributes::of_message(None, true), PayloadKind::Binary, "hi"),
            message(&Attributes::of_target(ItemKind::Edit, id), PayloadKind::Json, "2"),
        ];
        let request = encode(&"dm:1".parse().unwrap(), &"ann".parse().unwrap(), &messages);
        assert!(std::str::from_utf8(&request).unwrap().contains("[1.50, null]"));
        let expected = json!([
            { "id": id, "data": {}, "files": files },
            { "id": id, "data": [1.5, null] },
            { "id": id, "ref": id, "data": null, "mentions": { "users": ["bob"] }, "thread": true, "stream": "open" },
            { "id": id, "data_b64": "aGk=", "unread": false },
            { "id": id, "kind": "edit", "ref": id, "data": 2 },
        ]);
        let request: Value = serde_json::from_slice(&request).unwrap();
        assert_eq!(request, json!({ "room": "dm:1", "from": "ann", "messages": expected }));
    }

    #[test]
    fn response_has_one_clear_result_for_each_message() {
        let body =
            r#"{"results": [{"ok": true, "refuse": null, "score": 1}, {"ok": false, "refuse": "no"}]}"#;
        assert_eq!(decode(body.as_bytes(), 2), Ok(vec![None, Some("no".to_owned())]));
        for nonsense in [
            "",
            "<html>secret",
            r#"{"results": []}"#,
            r#"{"results": [{"ok": true}, {"ok": true}]}"#,
            r#"{"results": [{}]}"#,
            r#"{"results": [{"ok": false}]}"#,
            r#"{"results": [{"ok": "secret"}]}"#,
            r#"{"results": [{"ok": true, "refuse": "secret"}]}"#,
        ] {
            assert!(!decode(nonsense.as_bytes(), 1).unwrap_err().contains("secret"), "{nonsense}");
        }
    }

    #[test]
    fn reason_is_one_bounded_line() {
        assert_eq!(bounded("no\nlinks\u{1b}"), "no links");
        assert_eq!(bounded(" "), "no reason was given");
        assert_eq!(bounded(&"€".repeat(1_000)), "€".repeat(REASON_BYTES_MAX / 3));
    }
}
