//! Pages of current messages, and the steps of streams.

use bytes::Bytes;
use roomkeeper_protocol::{
    Codec, Command, CurrentMessage, Direction, Frame, Limits, Only, Page, PageOk, Progress, ReactionTotal,
    Relations, Reply, Start, encode_reply_json,
};
use roomkeeper_types::{Offset, Timestamp};

use crate::common::{id, room_ref};

pub(crate) fn page() -> Page {
    Page {
        room: room_ref(),
        from: Start::Id(id(1)),
        direction: Some(Direction::Around),
        limit: Some(7),
        thread: Some(id(2)),
        only: Some(Only::Reactions),
        threads: false,
    }
}

pub(crate) fn page_ok() -> PageOk {
    let item = |rest| {
        let text = format!(r#"{{"offset":3,"epoch":1,"id":"{}","from":"ann","time":5,{rest}}}"#, id(1));
        serde_json::from_str(&text).unwrap()
    };
    let relations = Relations {
        edited: Some(Timestamp(9)),
        replies: 2,
        reactions: 1,
        latest_reactions: vec![item(r#""unread":false,"data_b64":"AA==""#)],
        parts: vec![Bytes::from_static(b"[1,  2.0]")],
        progress: Some(Progress::Streaming),
        reaction_totals: vec![
            ReactionTotal { data: Bytes::from_static(b"{ }"), users: 120, own: vec![id(2)] },
            ReactionTotal { data: Bytes::from_static(b"null"), users: 1, own: Vec::new() },
        ],
        unread_replies: 1,
    };
    let items = vec![CurrentMessage { item: item(r#""stream":"open","data":{ }"#), relations }];
    PageOk {
        items,
        previous: Some(Offset(2)),
        next: Offset(4),
        head: Offset(9),
        life: "1-2-3".parse().unwrap(),
    }
}

fn decode(command: &str, fields: &str) -> Result<Command, String> {
    let frame = format!(r#"{{"id":1,"{command}":{{{fields}}}}}"#).replace("ID", &format!(r#""{}""#, id(1)));
    let request = Codec::Json.decode_request(&Frame::Text(frame.into()), &Limits::default());
    request.map(|request| request.command).map_err(|refused| refused.error.message)
}

#[test]
fn history_that_asks_for_current_messages_is_a_page() {
    let from = |from| Page { from, ..Page::default() };
    for (fields, expected) in [
        (r#""current":true"#, Page::default()),
        (r#""current":true,"from":{"last":5000}"#, Page { limit: Some(1_000), ..from(Start::Latest) }),
        (r#""from":{"time":7}"#, from(Start::Time(Timestamp(7)))),
        (r#""from":{"id":ID}"#, from(Start::Id(id(1)))),
        (r#""ref":ID,"from":"latest""#, Page { thread: Some(id(1)), ..from(Start::Latest) }),
    ] {
        assert_eq!(decode("history", fields), Ok(Command::Page(expected)), "{fields}");
    }
    assert!(matches!(decode("history", r#""current":false,"from":"beginning""#), Ok(Command::History(_))));
}

#[test]
fn reaction_totals_and_unread_replies_have_the_documented_fields() {
    let text = String::from_utf8(encode_reply_json(&Reply::Page(page_ok())).into()).unwrap();
    let totals = format!(r#"[{{"data":{{ }},"users":120,"own":["{}"]}},{{"data":null,"users":1}}]"#, id(2));
    assert!(text.contains(&format!(r#""reaction_totals":{totals},"unread_replies":1}}"#)), "{text}");
}

#[test]
fn only_a_part_or_an_end_keeps_its_index() {
    for (step, index) in [("open", None), ("part", Some(7)), ("end", Some(7))] {
        let fields =
            format!(r#""messages":[{{"id":ID,"ref":ID,"stream":"{step}","part_index":7,"data":1}}]"#);
        let Ok(Command::Publish(publish)) = decode("publish", &fields) else { panic!("{step}") };
        assert_eq!(publish.messages[0].attributes.as_ref().unwrap().part_index, index);
    }
}

#[test]
fn bad_pages_and_parts_are_explained() {
    for (command, fields, reason) in [
        ("page", r#""from":{"id":7}"#, r#"{"id": UUID}"#),
        ("page", r#""from":{"range":[1,2]}"#, "neither a range"),
        ("page", r#""limit":0"#, "limit: expected"),
        ("page", r#""only":"reactions""#, "ref: required"),
        ("page", r#""only":"roots","ref":ID"#, "a thread has no roots"),
        ("page", r#""isolation":"uncommitted""#, "no holds"),
        ("publish", r#""messages":[{"id":ID,"stream":"part","data":1}]"#, "ref: expected"),
        ("publish", r#""messages":[{"id":ID,"ref":ID,"stream":"end","data_b64":""}]"#, "must be JSON"),
        ("publish", r#""hold_ms":1,"messages":[{"id":ID,"stream":"open","data":1}]"#, "cannot be held"),
    ] {
        let error = decode(command, fields).unwrap_err();
        assert!(error.contains(reason), "{fields}: {error}");
    }
}
