//! Whole numbers may be written as fractions or with an exponent, as Lua, PHP and Dart do.

use bytes::Bytes;
use roomkeeper_protocol::{Codec, Frame, Limits, rest};

const ID: &str = "0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e11";

#[test]
fn whole_numbers_in_any_spelling_are_the_same_command_and_data_stay_as_they_are() {
    let publish = format!(
        r#"{{"expect": #, "messages": [{{"id": "{ID}", "d\u0061ta" : {{"n": 2.0}}, "sent": #}}, {{"data": 2e0, "id": "{}"}}]}}"#,
        ID.replace("e11", "e12")
    );
    let frames = [
        format!(r#"{{"id": #, "publish": {publish}}}"#),
        r#"{"id": #, "join": {"room": "a2.0", "from": {"range": [#, #]}}}"#.to_owned(),
        r#"{"id": #, "create": {"room": "a", "options": {"retain_messages": #}}}"#.to_owned(),
        r#"{"id": #, "watch": {"room": "a", "view": "data", "args": [2.0]}}"#.to_owned(),
        r#"{"id": #, "heartbeat": {"rooms": {"data": {"upto": #}}}}"#.to_owned(),
    ];
    let limits = Limits::default();
    for spelling in ["2.0", "2e0", "0.2E+1"] {
        for frame in &frames {
            let decode =
                |number| Codec::Json.decode_request(&Frame::Text(frame.replace('#', number).into()), &limits);
            assert_eq!(decode(spelling), Ok(decode("2").unwrap()), "{frame}");
        }
        let decode = |number| rest::decode_publish_json(&Bytes::from(publish.replace('#', number)), &limits);
        assert_eq!(decode(spelling), Ok(decode("2").unwrap()));
    }
}
