use super::json::Json;
use super::nats::Nats;
use super::protobuf::Protobuf;
use super::redis::Resp;
use super::websocket::{Frame, split_frame};
use super::*;

/// Parses input that arrives in pieces of `step` bytes.
fn events(mut dialect: impl Dialect, input: &[u8], step: usize) -> Result<Vec<String>> {
    let (mut events, mut buffer) = (Vec::new(), Vec::new());
    for piece in input.chunks(step) {
        buffer.extend(piece);
        let parsed = dialect.parse(&buffer, &mut |event| {
            events.push(match event {
                Event::Ack(sequence) => format!("ack {sequence}"),
                Event::Delivery(payload) => payload.escape_ascii().to_string(),
                Event::Reply(_) => "reply".to_owned(),
                Event::Ping(_) => "ping".to_owned(),
            });
            Ok(())
        })?;
        buffer.drain(..parsed);
    }
    Ok(events)
}

fn nats() -> Nats {
    Nats { subject: "s.0".into(), inbox: "i".into() }
}

#[test]
fn streams_parse_alike_wherever_they_are_cut() {
    let from_nats = b"INFO {}\r\nPONG\r\nMSG i.41 1 22\r\n{\"stream\":\"s\",\"seq\":7}\r\nPING\r\n\
                      HMSG s.0 2 $JS.ACK.s 12 14\r\nNATS/1.0\r\n\r\nhi\r\n";
    let from_redis = b"*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n:5\r\n:5\r\n*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$2\r\nhi\r\n";
    for step in 1..200 {
        assert_eq!(events(nats(), from_nats, step).unwrap(), ["reply", "ack 41", "ping", "hi"]);
        assert_eq!(
            events(Resp::new("c".into()), from_redis, step).unwrap(),
            ["reply", "ack 0", "ack 1", "hi"]
        );
    }
}

#[test]
fn jetstream_refusals_and_duplicates_are_not_acks() {
    for body in [r#"{"stream":"s","seq":7,"duplicate":true}"#, r#"{"error":{"code":503},"stream":"s"}"#, ""] {
        let input = format!("MSG i.0 1 {}\r\n{body}\r\n", body.len());
        assert!(events(nats(), input.as_bytes(), 200).is_err(), "{body}");
    }
}

#[test]
fn json_frames_yield_only_new_acks_and_deliveries() {
    let parse = |frame: &str| events(Json { rooms: vec!["r".into()] }, frame.as_bytes(), 200);
    assert_eq!(parse(r#"{"id":8,"ok":{"offsets":[1],"duplicates":[false]}}"#).unwrap(), ["ack 7"]);
    assert_eq!(parse(r#"{"messages":{"items":[{"data":"a"},{"data":"b"}]}}"#).unwrap(), ["a", "b"]);
    assert!(parse(r#"{"id":8,"ok":{"offsets":[1],"duplicates":[true]}}"#).is_err());
    assert!(parse(r#"{"id":8,"error":{"code":"timeout"}}"#).is_err());
    assert!(parse(r#"{"moved":{"room":"r"}}"#).is_err());
}

#[test]
fn protobuf_frames_yield_only_new_acks_and_deliveries() {
    let parse = |frame: &[u8]| events(Protobuf, frame, 200);
    let ack = |duplicate| [0x0a, 10, 0x08, 8, 0x32, 6, 0x12, 1, 1, 0x1a, 1, duplicate];
    let push = [0x12, 12, 0x0a, 10, 0x12, 8, 0x08, 1, 0x3a, 4, 0x12, 2, b'h', b'i'];
    assert_eq!(parse(&ack(0)).unwrap(), ["ack 7"]);
    assert_eq!(parse(&push).unwrap(), ["hi"]);
    assert!(parse(&ack(1)).is_err());
    assert!((1..push.len()).all(|end| parse(&push[..end]).is_err()));
    let refusal = parse(&[0x0a, 8, 0x08, 8, 0x12, 4, 0x12, 2, b'n', b'o']).unwrap_err();
    assert_eq!(refusal.to_string(), "the server refused: no");
}

#[test]
fn websocket_frame_waits_for_its_last_byte() {
    let frame = [&[0x82, 126, 1, 0][..], &[7; 256]].concat();
    assert!((0..frame.len()).all(|end| split_frame(&frame[..end]).unwrap().is_none()));
    assert_eq!(split_frame(&frame).unwrap(), Some((Frame::Data(&[7; 256]), &[][..])));
    assert!(split_frame(&[0x88, 2, 0x10, 0xcc]).unwrap_err().to_string().contains("4300"));
}
