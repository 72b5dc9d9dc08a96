//! The server-sent events with which services answer calls.

// Included, because its crate would add a JavaScript engine to the build.
#[path = "../../../crates/apps/src/outbox/calls/events.rs"]
mod events;

use bytes::Bytes;

use self::events::Decoder;
use crate::Target;

/// The target.
pub const TARGET: Target = Target { name: "event_stream", parse, seeds };

fn parse(input: &Bytes) -> bool {
    let whole = Decoder::default().push(input);
    let mut decoder = Decoder::default();
    let bytewise: Result<Vec<_>, _> = input.chunks(1).map(|byte| decoder.push(byte)).collect();
    let bytewise = bytewise.map(|parts| parts.into_iter().flatten().collect());
    assert_eq!(whole, bytewise, "the result depends on where chunks end");
    whole.is_ok_and(|parts| !parts.is_empty())
}

fn seeds() -> Vec<Bytes> {
    let events = [
        r#"{"choices":[{"delta":{"content":"Grüße\n"},"finish_reason":null}]}"#,
        r#"{"choices":[{"delta":{},"finish_reason":"stop"}]}"#,
        r#"{"error":{"message":"overloaded"}}"#,
        "[DONE]",
    ];
    let stream =
        |end: &str| Bytes::from(events.map(|event| format!(": ping{end}data: {event}{end}{end}")).concat());
    ["\n", "\r\n", "\r"].map(stream).into()
}
