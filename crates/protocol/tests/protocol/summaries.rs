//! The command that watches the summaries of many rooms.

use roomkeeper_protocol::{
    Command, CommandKind, Error, ErrorCode, FailedRoom, Reply, Summaries, SummariesOk, decode_reply_json,
    encode_reply_json,
};

use crate::common::refusal::{BAD, decode, refused};
use crate::common::room;

pub(crate) fn summaries() -> Summaries {
    Summaries { rooms: vec![(room("a"), "0123456789ab".to_owned()), (room("b"), String::new())] }
}

pub(crate) fn summaries_ok() -> SummariesOk {
    let failed = FailedRoom { room: room("a"), error: Error::new(ErrorCode::NotFound, "no such room") };
    SummariesOk { failed: vec![failed], pending: vec![room("b")] }
}

fn frame(rooms: &str) -> String {
    format!(r#"{{"id":7,"summaries":{{"rooms":{rooms}}}}}"#)
}

#[test]
fn room_costs_its_name_and_tag_and_nothing_in_the_reply() {
    assert_eq!(decode(&frame(r#"{"a":"0123456789ab","b":""}"#)), Ok(Command::Summaries(summaries())));
    assert_eq!(encode_reply_json(&Reply::Summaries(SummariesOk::default())), "{}");
}

#[test]
fn room_stands_for_a_watch_with_exactly_these_args() {
    let watch = Summaries::watch(room("a"), "0123456789ab".to_owned());
    assert_eq!(watch.args.unwrap(), r#"{"known":"0123456789ab"}"#);
}

#[test]
fn bad_rooms_and_tags_are_refused() {
    let many = |count: usize| {
        let entries: Vec<String> = (0..count).map(|n| format!(r#""r{n}":"""#)).collect();
        frame(&format!("{{{}}}", entries.join(",")))
    };
    assert!(decode(&many(100)).is_ok());
    refused(&many(101), 7, BAD, "rooms: expected 1 to 100 rooms, got 101");
    refused(&many(0), 7, BAD, "rooms: expected 1 to 100 rooms, got 0");
    refused(&frame(r#"["a"]"#), 7, BAD, "rooms: expected an object of tags by room");
    refused(&frame(r#"{"a":"","a":""}"#), 7, BAD, "rooms: expected each room once");
    refused(&frame(r#"{"a":1}"#), 7, BAD, "rooms.a: expected text");
    refused(&frame(r#"{"":""}"#), 7, BAD, "rooms: ");
    refused(&frame(&format!(r#"{{"a":"{}"}}"#, "x".repeat(65))), 7, BAD, "rooms.a: expected 0 to 64 bytes");
}

#[test]
fn error_of_a_later_version_is_taken_by_its_retry() {
    let body = r#"{"failed":[{"room":"a","error":{"code":"later","message":"m","retry":true}}]}"#;
    let Ok(Reply::Summaries(ok)) = decode_reply_json(CommandKind::Summaries, &body.into()) else { panic!() };
    assert!(ok.failed[0].error.code.is_retryable());
}
