//! A client's frames in both codecs, and the bodies of its HTTP requests.

use bytes::Bytes;
use roomkeeper_auth::{Identity, LinkHolder, SessionKey, Ticket};
use roomkeeper_protocol::{Codec, Frame, Limits, rest};
use roomkeeper_types::{LifeId, ShardId, Timestamp};

use crate::Target;

/// The target.
pub const TARGET: Target = Target { name: "frame", parse, seeds };

/// The file whose tickets open.
const FILE_KEY: [u8; 32] = [7; 32];
const LIFE: LifeId = LifeId { shard: ShardId(1), index: 2, ordinal: 3 };

fn parse(input: &Bytes) -> bool {
    let limits = Limits::default();
    let decode = |codec: Codec, frame: Frame| {
        // A relaying node encodes the request again.
        codec.decode_request(&frame, &limits).map(|request| Codec::Proto.encode_request(&request)).is_ok()
    };
    [
        decode(Codec::Json, Frame::Text(input.clone())),
        decode(Codec::Proto, Frame::Binary(input.clone())),
        rest::decode_publish_json(input, &limits).is_ok(),
        rest::decode_edit_json(input, &limits).is_ok(),
        rest::decode_redact_json(input, &limits).is_ok(),
        rest::decode_signal_json(input, &limits).is_ok(),
        rest::decode_hold_json(input, &limits).is_ok(),
        rest::decode_grant_json(input).is_ok(),
        rest::decode_revoke_json(input).is_ok(),
        rest::decode_create_json(input).is_ok(),
        rest::decode_options_json(input).is_ok(),
        rest::decode_commit_json(input).is_ok(),
        rest::decode_describe_json(input).is_ok(),
        rest::decode_notify_json(input).is_ok(),
        rest::decode_restrict_json(input).is_ok(),
        rest::decode_unread_json(input).is_ok(),
        rest::decode_search_json(input).is_ok(),
        rest::decode_links_json(input).is_ok(),
        // The life in `Last-Event-ID`, and a ticket or a connection's key.
        String::from_utf8_lossy(input).parse::<LifeId>().is_ok(),
        SessionKey::open::<Ticket>(&String::from_utf8_lossy(input), [&SessionKey::new(b"")]).is_ok(),
        LinkHolder::of_ticket(&String::from_utf8_lossy(input), &FILE_KEY, LIFE).is_some(),
    ]
    .contains(&true)
}

/// Requests of which the protocol's page has no example.
const MORE_REQUESTS: [&str; 11] = [
    r#"{"id":1,"publish":{"messages":[{"id":"0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e02","ref":"0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e01","mentions":{"users":["bob"],"all":true},"thread":true,"data":1}]}}"#,
    r#"{"id":1,"create":{"meta":{"title":"T"},"receipts":true,"members":[{"user":"bob"}],"if_missing":true}}"#,
    r#"{"id":1,"describe":{"meta":{"title":"T"},"receipts":false}}"#,
    r#"{"id":1,"notify":{"user":"bob","level":"mentions","muted_until":5}}"#,
    r#"{"id":1,"restrict":{"user":"bob","until":5}}"#,
    r#"{"id":1,"unread":{"users":["bob"],"prefix":"team:"}}"#,
    r#"{"id":1,"search":{"q":"deploy","author":"ann","from_time":1,"fields":["/text"],"limit":5}}"#,
    r#"{"id":1,"search":{"has":"file"}}"#,
    r#"{"id":1,"hello":{"features":["files"]}}"#,
    r#"{"id":1,"links":{"files":["0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e01"]}}"#,
    r#"{"id":1,"publish":{"messages":[{"id":"0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e03","files":[{"id":"0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e01","name":"a.png","type":"image/png","size":9,"width":4,"height":3,"thumbnail":"0191d2c4-7a10-7a3e-9d51-1c1f6a0b7e02"}],"data":{}}]}}"#,
];

/// The valid requests among the protocol's examples and [`MORE_REQUESTS`], in both codecs and as bodies. Also a file's ticket.
fn seeds() -> Vec<Bytes> {
    let examples =
        include_str!("../../../docs/protocol.md").lines().filter_map(|line| line.split_once(") → "));
    let mut seeds = Vec::new();
    for text in examples.map(|(_, text)| text).chain(MORE_REQUESTS) {
        let Ok(request) = Codec::Json.decode_request(&Frame::Text(text.into()), &Limits::default()) else {
            continue;
        };
        seeds.extend([
            text.into(),
            Codec::Proto.encode_request(&request).into_bytes(),
            rest::encode_command_json(&request.command),
        ]);
    }
    // Not every command has a body, and the short heartbeat has no protobuf form.
    seeds.retain(parse);
    let ann = Identity::new("ann".parse().unwrap(), Vec::new(), None);
    let holder = LinkHolder::new(&ann, &"team".parse().unwrap(), Timestamp(0));
    seeds.push(holder.ticket(&FILE_KEY, LIFE).unwrap().into());
    seeds
}
