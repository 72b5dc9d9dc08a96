//! A message's files, `links`, and what files add to `hello`.

use roomkeeper_protocol::{
    Command, CurrentMessage, Features, HelloLimits, HelloOk, HistoryOk, Item, Limits, LinksOk, PageOk,
    Relations, Reply, decode_links_json, encode_reply_json,
};
use roomkeeper_types::{Attachment, Attributes, FileId, Offset, Timestamp};

use crate::common::refusal::{BAD, decode, refused};
use crate::common::{hello_ok, id, item, json};
use crate::conversations::{command_returns, frame};

const PHOTO: &str =
    r#"{"id":#1,"name":"a \"b\".jpg","type":"image/jpeg","size":9,"width":4,"height":3,"thumbnail":#2}"#;
const EMPTY: &str = r#"{"id":#2,"name":"a","type":"application/octet-stream","size":0}"#;

fn file_id(n: u8) -> FileId {
    FileId(id(n).0)
}

/// One message with these files. `fields` is empty, or ends with a comma.
fn message(fields: &str, files: &str) -> String {
    format!(r#"{{"messages":[{{"id":#2,{fields}"files":[{files}],"data":1}}]}}"#)
}

fn with_file() -> Item {
    let file = Attachment {
        id: file_id(1),
        name: "plan.pdf".to_owned(),
        media_type: "application/pdf".to_owned(),
        size: 5,
        width: None,
        height: None,
        thumbnail: Some(file_id(2)),
    };
    Item { attributes: Attributes::default().with_files(vec![file]).boxed(), ..item(4, json("1")) }
}

fn without_files() -> Item {
    let mut attributes = Attributes::default();
    attributes.files = Some(Vec::new());
    Item { attributes: attributes.boxed(), ..with_file() }
}

fn links_ok() -> LinksOk {
    LinksOk { links: [(file_id(1), "v1/x?ticket=t".to_owned())].into(), expires: Timestamp(5) }
}

fn history(item: Item) -> Reply {
    Reply::History(HistoryOk { items: vec![item], next: Offset(5), more_held: false })
}

fn page(item: Item) -> Reply {
    let items = vec![CurrentMessage { item, relations: Relations::default() }];
    Reply::Page(PageOk { items, ..crate::pages::page_ok() })
}

fn hello_with_limit() -> Reply {
    let limits = HelloLimits { requests: Limits::default(), max_file_bytes: Some(1 << 32) };
    Reply::Hello(HelloOk { limits, ..hello_ok() })
}

pub(crate) fn replies() -> [Reply; 4] {
    [Reply::Links(links_ok()), history(with_file()), page(with_file()), hello_with_limit()]
}

#[test]
fn messages_with_files_and_links_return() {
    for (command, fields) in [
        ("publish", message("", PHOTO)),
        ("publish", message(r#""ref":#1,"thread":true,"#, EMPTY)),
        ("publish", message(r#""unread":false,"#, EMPTY)),
        ("publish", message(r#""ref":#1,"unread":false,"stream":"open","#, EMPTY)),
        ("links", r#"{"room":"a","life":"7-12c-1","files":[#1,#2,#1]}"#.to_owned()),
    ] {
        command_returns(command, &fields);
    }
}

#[test]
fn empty_values_equal_missing_ones() {
    let read = |command: &str, fields: &str| decode(&frame(command, fields)).unwrap();
    let plain = read("publish", r#"{"messages":[{"id":#2,"data":1}]}"#);
    assert_eq!(read("publish", &message("", "")), plain);
    assert_eq!(read("publish", r#"{"messages":[{"id":#2,"files":null,"data":1}]}"#), plain);
    assert_eq!(
        read("edit", &message(r#""ref":#1,"#, "")),
        read("edit", r#"{"messages":[{"id":#2,"ref":#1,"data":1}]}"#)
    );
    for file in [r#"{"id":#2,"name":"a","size":0}"#, r#"{"id":#2,"name":"a","type":null,"size":0.0}"#] {
        assert_eq!(read("publish", &message("", file)), read("publish", &message("", EMPTY)));
    }
}

#[test]
fn files_are_refused_where_people_see_no_new_message() {
    for (command, fields, says) in [
        ("edit", r#""ref":#1,"#, "messages[0].files: not allowed in an edit"),
        ("publish", r#""ref":#1,"stream":"end","#, "messages[0].files: not allowed in a part"),
        ("publish", r#""ref":#1,"unread":false,"#, "messages[0].files: not allowed in a reaction"),
    ] {
        refused(&frame(command, &message(fields, EMPTY)), 7, BAD, says);
    }
    let redaction = format!(r#"{{"messages":[{{"id":#2,"ref":#1,"files":[{EMPTY}]}}]}}"#);
    refused(&frame("redact", &redaction), 7, BAD, "messages[0].files: not allowed in an edit or a redaction");
    let held = message("", EMPTY).replacen('{', r#"{"hold_ms":5,"#, 1);
    refused(&frame("publish", &held), 7, BAD, "hold_ms: not allowed, because messages with files");
}

#[test]
fn bad_descriptions_are_refused() {
    for (files, says) in [
        ([EMPTY; 11].join(","), "messages[0].files: expected at most 10, got 11"),
        (EMPTY.replace(r#""a""#, r#""../a""#), "messages[0].files[0]: name must not be a path"),
        (EMPTY.replace("-stream", "; a=b"), "messages[0].files[0]: type must be a media type"),
        (EMPTY.replace(":0}", ":9007199254740992}"), "messages[0].files[0]: size must be less"),
        (EMPTY.replace(":0}", ":-1}"), "files[0].size: expected a whole number"),
        ("[]".to_owned(), "files[0]: expected an object"),
        (PHOTO.replace("#1", "#2"), "messages[0].files[0]: thumbnail must be another upload"),
        (format!("{PHOTO},{EMPTY}"), "messages[0].files: duplicate upload"),
    ] {
        refused(&frame("publish", &message("", &files)), 7, BAD, says);
    }
    let twice = message("", EMPTY).replacen('[', &format!(r#"[{{"id":#1,"files":[{EMPTY}],"data":1}},"#), 1);
    refused(&frame("publish", &twice), 7, BAD, "messages[1].files: duplicate upload");
}

#[test]
fn links_need_1_to_100_ids_on_sockets_and_over_http() {
    let ids = |count: usize| format!(r#"{{"files":[{}]}}"#, vec![format!("\"{}\"", id(1)); count].join(","));
    assert_eq!(decode_links_json(&ids(100).into()).unwrap().files.len(), 100);
    for (fields, says) in [
        (ids(0), "files: expected 1 to 100 ids, got 0"),
        (ids(101), "files: expected 1 to 100 ids, got 101"),
        ("{}".to_owned(), "files: expected an array, got nothing"),
    ] {
        refused(&frame("links", &fields), 7, BAD, says);
        let error = decode_links_json(&fields.into()).unwrap_err();
        assert!(error.message.contains(says), "{error}");
    }
}

#[test]
fn replies_have_the_documented_fields() {
    let links = format!(r#"{{"links":{{"{}":"v1/x?ticket=t"}},"expires":5}}"#, id(1));
    assert_eq!(encode_reply_json(&Reply::Links(links_ok())), links);
    let hello = encode_reply_json(&hello_with_limit());
    assert!(String::from_utf8_lossy(&hello).contains(r#""max_batch":1000,"max_file_bytes":4294967296}"#));
}

#[test]
fn hello_names_the_clients_features_and_unknown_ones_are_ignored() {
    let features = |command: Command| match command {
        Command::Hello(hello) if hello.unknown.is_none() => hello.features,
        other => panic!("{other:?}"),
    };
    assert_eq!(features(command_returns("hello", r#"{"features":["compact"]}"#)), Features { compact: true });
    for fields in ["{}", r#"{"features":null}"#, r#"{"features":["files","later"]}"#] {
        assert_eq!(features(decode(&frame("hello", fields)).unwrap()), Features::default());
    }
}

#[test]
fn size_of_an_item_includes_its_descriptions_of_files() {
    assert!(with_file().content_size() > without_files().content_size() + "plan.pdf".len());
}
