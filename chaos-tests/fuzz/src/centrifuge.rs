//! Centrifuge's frames in both encodings, its channels and tokens, and the bodies of its API.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use roomkeeper_auth::CentrifugeToken;
use roomkeeper_centrifuge::batch::Batch;
use roomkeeper_centrifuge::{Encoding, api, channel, rpc};
use roomkeeper_protocol::Limits;
use roomkeeper_types::Timestamp;

use crate::Target;

/// The target.
pub const TARGET: Target = Target { name: "centrifuge", parse, seeds };

fn parse(input: &Bytes) -> bool {
    let is_body = |method| api::Request::decode(method, input).is_ok();
    let token = [br#"{"alg":"HS256"}"#, &input[..], b"x"].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
    [
        is_frame(Encoding::Json, input.clone()),
        is_frame(Encoding::Protobuf, input.clone()),
        is_channel(&String::from_utf8_lossy(input)),
        is_body("publish"),
        is_body("broadcast"),
        is_body("history"),
        is_body("subscribe"),
        is_body("disconnect"),
        Batch::of_method("batch", input).is_ok(),
        Batch::of_lines(input).is_ok(),
        CentrifugeToken::believe(&token, Timestamp(0)).is_ok(),
    ]
    .contains(&true)
}

fn is_frame(encoding: Encoding, mut frame: Bytes) -> bool {
    while !frame.is_empty() {
        let before = frame.len();
        let Ok(command) = encoding.decode(&mut frame) else { return false };
        assert!(frame.len() < before, "decoding a command consumed no bytes");
        if command.rpc.is_some_and(|call| rpc::command(&call, &Limits::default()).is_err()) {
            return false;
        }
    }
    true
}

fn is_channel(name: &str) -> bool {
    channel::room(name).inspect(|room| assert_eq!(channel::of(room), name)).is_ok()
}

fn seeds() -> Vec<Bytes> {
    let seeds: [&[u8]; 10] = [
        br#"{"id":1,"connect":{"token":"t","subs":{"a":{"recover":true,"offset":3,"epoch":"1-1-1"}}}} {"id":2,"subscribe":{"channel":"a","data":{"items":true}}}"#,
        br#"{"id":3,"rpc":{"method":"history","data":{"room":"a","from":"beginning"}}}"#,
        b"\x04\x08\x01\x22\x00\x0c\x08\x02\x3a\x08\x0a\x01a\x12\x03[ ]",
        b"\x0f\x08\x03\x6a\x0b\x0a\x02{}\x12\x05rooms",
        b"news#a:%25",
        br#"{"channel":"a","channels":["a"],"b64data":"AAE=","idempotency_key":"k","tags":{}}"#,
        br#"{"channel":"a","limit":-1,"since":{"offset":1,"epoch":"e"},"reverse":true}"#,
        br#"{"commands":[{"subscribe":{"user":"42","channel":"a","data":{}}}],"parallel":true}"#,
        br#"{"id":1,"method":"disconnect","params":{"user":"42","disconnect":{"code":4000}}}"#,
        br#"{"sub":"42","exp":2000000000,"expire_at":1900000000,"channels":["a"],"subs":{"b":{}}}"#,
    ];
    seeds.map(Bytes::from_static).into()
}
