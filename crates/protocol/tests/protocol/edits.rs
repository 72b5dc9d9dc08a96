//! `edit`, `redact`, and the attributes of items and new messages.

use bytes::Bytes;
use roomkeeper_protocol::{
    Codec, Command, CommandKind, Data, Frame, Item, Limits, NewMessage, Publish, Push, Request, RoomRef,
    ServerFrame, decode_edit_json, decode_redact_json, encode_command_json, validate,
};
use roomkeeper_types::{Actions, Attributes, ItemKind, Offset, Timestamp};

use crate::common::refusal::{BAD, LARGE, decode, refused};
use crate::common::*;

/// The text with `#1` to `#4` replaced by the UUIDs of these numbers.
fn with_ids(text: &str) -> String {
    (1..=4).fold(text.to_owned(), |text, n| text.replace(&format!("#{n}"), &format!("\"{}\"", id(n))))
}

fn change(kind: ItemKind, data: Data) -> NewMessage {
    NewMessage { id: id(2), data, sent: None, attributes: Attributes::of_target(kind, id(1)).boxed() }
}

fn publish(messages: Vec<NewMessage>) -> Publish {
    Publish { room: RoomRef::default(), messages, expect: None, hold_ms: None, timeout_ms: None }
}

#[test]
fn publish_is_written_under_the_name_of_its_kind_and_returns() {
    let reply = Attributes::of_message(Some(id(1)), true).boxed();
    let table = [
        (
            NewMessage { attributes: reply, ..change(ItemKind::Message, json("1")) },
            r#"{"id":7,"publish":{"messages":[{"id":#2,"ref":#1,"unread":false,"data":1}]}}"#,
        ),
        (
            change(ItemKind::Edit, json("null")),
            r#"{"id":7,"edit":{"messages":[{"id":#2,"ref":#1,"data":null}]}}"#,
        ),
        (
            change(ItemKind::Edit, Data::Binary(Bytes::from_static(b"\0\x01"))),
            r#"{"id":7,"edit":{"messages":[{"id":#2,"ref":#1,"data_b64":"AAE="}]}}"#,
        ),
        (
            change(ItemKind::Redaction, Data::Withheld),
            r#"{"id":7,"redact":{"messages":[{"id":#2,"ref":#1}]}}"#,
        ),
    ];
    for (message, text) in table {
        let request = Request { id: 7, command: Command::Publish(publish(vec![message])) };
        assert_eq!(request.command.kind(), CommandKind::Publish);
        assert_eq!(Codec::Json.encode_request(&request), Frame::Text(with_ids(text).into()));
        for codec in Codec::ALL {
            let read = codec.decode_request(&codec.encode_request(&request), &Limits::default());
            assert_eq!(read, Ok(request.clone()), "{codec:?} {text}");
        }
    }
}

#[test]
fn http_bodies_return_with_every_field() {
    let full = |message| Publish {
        room: room_ref(),
        expect: Some(Offset(4)),
        timeout_ms: Some(900),
        ..publish(vec![NewMessage { sent: Some(Timestamp(5)), ..message }])
    };
    let body = |publish: &Publish| encode_command_json(&Command::Publish(publish.clone()));
    let edit = full(change(ItemKind::Edit, json("{ }")));
    assert_eq!(decode_edit_json(&body(&edit), &Limits::default()), Ok(edit));
    let redact = full(change(ItemKind::Redaction, Data::Withheld));
    assert_eq!(decode_redact_json(&body(&redact), &Limits::default()), Ok(redact));
}

#[test]
fn attributes_that_only_servers_set_are_ignored_in_commands() {
    let forged = r#""kind":"grant","redacted":true,"user":"eve","actions":["manage"],"content":2"#;
    let read = |command: &str, fields: &str| {
        let text =
            format!(r#"{{"id":7,"{command}":{{"messages":[{{"id":#2,"data":1,{fields},{forged}}}]}}}}"#);
        decode(&with_ids(&text))
    };
    let edit = change(ItemKind::Edit, json("1"));
    let plain = NewMessage { attributes: None, ..edit.clone() };
    assert_eq!(read("publish", r#""ref":null,"unread":true"#), Ok(Command::Publish(publish(vec![plain]))));
    assert_eq!(read("edit", r#""ref":#1,"unread":false"#), Ok(Command::Publish(publish(vec![edit]))));
}

#[test]
fn bad_messages_are_refused_with_the_field_and_the_cause() {
    let table = [
        ("publish", r#"{"id":#2,"data":1,"ref":7}"#, BAD, "messages[0].ref: expected a UUID"),
        ("publish", r#"{"id":#2,"data":1,"unread":"no"}"#, BAD, "messages[0].unread: expected true or false"),
        ("publish", r#"{"id":#2,"data":1,"ref":#1,"ref":#3}"#, BAD, "duplicate field `ref`"),
        ("edit", "", BAD, "messages: expected 1 to 3, got none"),
        ("edit", "[#2,#1]", BAD, "messages[0]: expected an object"),
        ("edit", r#"{"id":#2,"data":1}"#, BAD, "messages[0].ref: expected a UUID"),
        ("edit", r#"{"id":#2,"ref":#1}"#, BAD, "messages[0].data: expected a value, got nothing"),
        ("edit", r#"{"id":#2,"ref":#1,"data":1,"data_b64":""}"#, BAD, "either data or data_b64"),
        ("edit", r#"{"id":#2,"ref":#1,"data":"123456789012345"}"#, LARGE, "expected at most 16 bytes"),
        ("edit", r#"{"id":#1,"ref":#1,"data":1}"#, BAD, "messages[0].id: expected a new UUID"),
        ("redact", r#"{"id":#2}"#, BAD, "messages[0].ref: expected a UUID"),
        ("redact", r#"{"id":#2,"ref":#1,"data":1}"#, BAD, "messages[0].data: not allowed in a redaction"),
        ("redact", r#"{"id":#2,"ref":#1},{"id":#3,"ref":#1}"#, BAD, "messages[1].ref: duplicate target"),
    ];
    for (command, messages, code, says) in table {
        let text = with_ids(&format!(r#"{{"id":7,"{command}":{{"messages":[{messages}]}}}}"#));
        refused(&text, 7, code, says);
        assert!(!decode(&text).unwrap_err().1.message.starts_with(command), "paths begin inside the command");
    }
    let held = with_ids(r#"{"id":7,"redact":{"hold_ms":5,"messages":[{"id":#2,"ref":#1}]}}"#);
    refused(&held, 7, BAD, "hold_ms: not allowed");
}

#[test]
fn replies_may_share_a_ref() {
    let text = r#"{"id":7,"publish":{"messages":[{"id":#2,"ref":#1,"data":1},{"id":#3,"ref":#1,"data":1}]}}"#;
    assert!(decode(&with_ids(text)).is_ok());
}

#[test]
fn publish_that_no_command_can_express_is_invalid() {
    let error =
        |messages| validate(&Command::Publish(publish(messages)), &Limits::default()).unwrap_err().message;
    let plain = NewMessage { id: id(3), data: json("1"), sent: None, attributes: None };
    assert!(
        error(vec![plain, change(ItemKind::Edit, json("1"))])
            .starts_with("messages[1].kind: expected the same")
    );
    assert!(
        error(vec![change(ItemKind::Grant, json("1"))]).starts_with("messages[0].kind: expected a message")
    );
}

fn frame_of(fields: &str) -> Frame {
    let item = format!(r#"{{"offset":4,"epoch":3,"id":#4,"from":"ann","time":1700000000000,{fields}}}"#);
    Frame::Text(with_ids(&format!(r#"{{"messages":{{"room":"general","items":[{item}]}}}}"#)).into())
}

#[test]
fn items_of_each_kind_have_the_documented_fields() {
    let mut redacted = Attributes::default();
    redacted.is_redacted = true;
    let edit = || Attributes::of_target(ItemKind::Edit, id(1));
    let about_bob = |kind, actions| Attributes::of_user(kind, user("bob"), actions);
    let table = [
        (Attributes::of_message(Some(id(1)), true), json("1"), r#""ref":#1,"unread":false,"data":1"#),
        (redacted, Data::Withheld, r#""redacted":true"#),
        (edit(), json("[ ]"), r#""kind":"edit","ref":#1,"content":[ ]"#),
        (
            edit(),
            Data::Binary(Bytes::from_static(b"\0\x01")),
            r#""kind":"edit","ref":#1,"content_b64":"AAE=""#,
        ),
        (Attributes::of_target(ItemKind::Redaction, id(1)), Data::Withheld, r#""kind":"redaction","ref":#1"#),
        (
            about_bob(ItemKind::Grant, Actions::MEMBER),
            Data::Withheld,
            r#""kind":"grant","user":"bob","actions":["publish","subscribe","history","presence"]"#,
        ),
        (
            about_bob(ItemKind::Revocation, Actions::NONE),
            Data::Withheld,
            r#""kind":"revocation","user":"bob""#,
        ),
        (about_bob(ItemKind::Erasure, Actions::NONE), Data::Withheld, r#""kind":"erasure","user":"bob""#),
    ];
    for (attributes, data, fields) in table {
        let items = [Item { attributes: attributes.boxed(), ..item(4, data) }];
        assert_eq!(Codec::Json.encode_messages(&room("general"), &items), frame_of(fields));
    }
}

#[test]
fn item_of_a_later_kind_keeps_its_offset() {
    let frame = Codec::Json.decode_server(&frame_of(r#""kind":"poll","choices":[]"#), |_| None);
    let Ok(Some(ServerFrame::Push(Push::Messages { items, .. }))) = frame else { panic!("{frame:?}") };
    assert_eq!((items[0].offset, items[0].kind()), (Offset(4), ItemKind::Unknown));
}
