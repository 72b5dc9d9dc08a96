//! Data that many consumers' parsers refuse never gets into a room, whatever codec or body brings them.

use proptest::prelude::*;
use roomkeeper_protocol::{
    Codec, Command, Data, Error, ErrorCode, Limits, NewMessage, Publish, Request, RoomRef, Signal,
    decode_publish_json, encode_command_json,
};
use roomkeeper_types::MessageId;

fn commands(data: &str) -> [Command; 2] {
    let data = Data::json(data.to_owned()).unwrap();
    let messages =
        vec![NewMessage { id: MessageId([1; 16]), data: data.clone(), sent: None, attributes: None }];
    let room = RoomRef::default();
    let publish = Publish { room: room.clone(), messages, expect: None, hold_ms: None, timeout_ms: None };
    [Command::Publish(publish), Command::Signal(Signal { room, data })]
}

/// What each way says of these data.
fn taken(data: &str) -> Result<(), Error> {
    let limits = Limits { max_message: 1 << 20, ..Limits::default() };
    let mut said = Vec::new();
    for command in commands(data) {
        if let Command::Publish(_) = command {
            said.push(decode_publish_json(&encode_command_json(&command), &limits).map(drop));
        }
        for codec in Codec::ALL {
            let frame = codec.encode_request(&Request { id: 1, command: command.clone() });
            said.push(codec.decode_request(&frame, &limits).map(drop).map_err(|refused| refused.error));
        }
    }
    let code = |said: &Result<(), Error>| said.as_ref().map_err(|error| error.code).copied();
    assert!(said.iter().all(|other| code(other) == code(&said[0])), "{said:?}");
    said.remove(0)
}

fn nested(depth: usize, inner: &str) -> String {
    format!("{}{inner}{}", "[".repeat(depth), "]".repeat(depth))
}

#[test]
fn data_that_parsers_refuse_are_bad_request() {
    let table = [
        (nested(65, ""), "nested at most 64 deep"),
        (nested(30_000, ""), "nested at most 64 deep"),
        (format!("{}1{}", r#"{"a":["#.repeat(33), "]}".repeat(33)), "nested at most 64 deep"),
        (format!(r#"["]]]]", "\"]]", {}]"#, nested(64, "")), "nested at most 64 deep"),
        ("1".repeat(1_001), "numbers of at most 1000 characters, got 1001"),
        (format!(r#"{{"a": -0.{}}}"#, "1".repeat(60_000)), "numbers of at most 1000 characters"),
        (format!("1{}", "0".repeat(309)), "within the range of a double"),
        ("1e400".to_owned(), "within the range of a double"),
        ("[1, -1E+99999]".to_owned(), "within the range of a double"),
        (r#""\ud800""#.to_owned(), "surrogates in pairs"),
        (r#"[{"\uDE00": 1}]"#.to_owned(), "surrogates in pairs"),
        (r#""\ude00\ud83d""#.to_owned(), "surrogates in pairs"),
        (r#""\ud83d\ud83d\ude00""#.to_owned(), "surrogates in pairs"),
    ];
    for (data, says) in table {
        let error = taken(&data).unwrap_err();
        let short = &data[..data.len().min(60)];
        assert!(error.code == ErrorCode::BadRequest && error.message.contains(says), "{short}: {error}");
        assert!(error.message.len() < 200, "what was sent is not sent back: {error}");
    }
}

#[test]
fn data_that_parsers_read_are_taken() {
    let wide = format!("[{}]", vec![nested(63, "0"); 300].join(","));
    let table = [
        nested(64, "1"),
        wide,
        // Brackets and digits in a string are text.
        format!(r#""{}""#, "[".repeat(1_000)),
        format!(r#"{{"{0}": "\\\"{0}{1}"}}"#, "[{".repeat(100), "9".repeat(2_000)),
        "1".repeat(309),
        format!("0.{}", "3".repeat(998)),
        r#"{"\ud83d\uDE00": "\\ud800 \u0041\uffff"}"#.to_owned(),
        "[1.7976931348623157e308, -5e-324, 1e-400, 0E0]".to_owned(),
    ];
    for data in table {
        assert_eq!(taken(&data), Ok(()), "{}", &data[..data.len().min(60)]);
    }
}

fn depth_of(value: &serde_json::Value) -> usize {
    match value {
        serde_json::Value::Array(values) => 1 + values.iter().map(depth_of).max().unwrap_or_default(),
        serde_json::Value::Object(values) => 1 + values.values().map(depth_of).max().unwrap_or_default(),
        _ => 0,
    }
}

proptest! {
    /// As serde_json, which makes text of a string and so refuses half a character.
    #[test]
    fn string_is_taken_if_it_is_text(
        parts in prop::collection::vec(prop::sample::select(vec![r"\ud83d", r"\uDE00", r"\u0041", r"\\", r"\n", r#"\""#, "u", "d800"]), 0..6),
    ) {
        let data = format!("\"{}\"", parts.concat());
        prop_assert_eq!(taken(&data).is_ok(), serde_json::from_str::<String>(&data).is_ok(), "{}", data);
    }

    /// Strings with quotes, backslashes and brackets in them do not mislead it.
    #[test]
    fn depth_is_that_of_the_value(texts in prop::collection::vec("[\\[\\]{}\"\\\\a0-9]{0,8}", 1..6), depth in 58..70_usize) {
        let mut value = serde_json::json!(texts);
        for (n, text) in texts.iter().cycle().take(depth).enumerate() {
            value = if n % 2 == 0 { serde_json::json!([text, value]) } else { serde_json::json!({ text: value }) };
        }
        prop_assert_eq!(taken(&value.to_string()).is_ok(), depth_of(&value) <= 64);
    }
}
