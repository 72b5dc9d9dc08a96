//! The most expensive legal inputs of each command, with the most rows that they may read and the most memory that they may hold.

use futures::future::LocalBoxFuture;
use roomkeeper_protocol::CommandKind;
use serde_json::{Value, json};

use super::writer::{LARGE, Writer, message, messages};
use crate::common::uuid;

/// Fills the rooms, and returns the command's fields.
type Prepare = Box<dyn for<'w> FnOnce(&'w mut Writer) -> LocalBoxFuture<'w, Value>>;

pub(super) struct Case {
    pub(super) command: &'static str,
    pub(super) name: String,
    pub(super) prepare: Prepare,
    /// The code with which the command is refused, after its work.
    pub(super) refusal: Option<&'static str>,
    pub(super) rows_max: usize,
    /// Of the rows that are in memory at once, and of the longest frame.
    pub(super) held_kib_max: usize,
}

/// A case that must cost next to nothing, unless [`Case::at_most`] says otherwise.
fn case(
    command: &'static str,
    what: &str,
    prepare: impl AsyncFnOnce(&mut Writer) -> Value + 'static,
) -> Case {
    Case {
        command,
        name: format!("{command} {what}"),
        prepare: Box::new(|eve| Box::pin(prepare(eve))),
        refusal: None,
        rows_max: 40,
        held_kib_max: 4,
    }
}

impl Case {
    fn at_most(self, rows_max: usize, held_kib_max: usize) -> Self {
        Self { rows_max, held_kib_max, ..self }
    }

    fn refused(self, code: &'static str) -> Self {
        Self { refusal: Some(code), ..self }
    }
}

/// A command whose cost must not grow with its room: a private one that Eve has joined, with a thousand messages.
fn in_full_room(command: &'static str, mut fields: Value) -> Case {
    case(command, "in a full room", async move |eve| {
        eve.create(json!({ "access": "granted" })).await;
        eve.fill(1_000, 100, json!({})).await;
        eve.client.ok("grant", json!({ "room": "a", "user": "bob" })).await;
        eve.client.ok("join", json!({ "room": "a", "credit": 0 })).await;
        fields["room"] = "a".into();
        fields
    })
}

fn summary() -> Value {
    json!({ "room": "a", "view": "~cluster:summary" })
}

/// So many users with the longest names.
fn users(count: usize) -> Vec<String> {
    (0..count).map(|n| format!("{n:0128}")).collect()
}

/// The fields of a `create` with these members.
fn with_members(room: &str, users: &[String]) -> Value {
    json!({ "room": room, "members": users.iter().map(|user| json!({ "user": user })).collect::<Vec<_>>() })
}

pub(super) fn cases(kind: CommandKind) -> Vec<Case> {
    match kind {
        CommandKind::Publish => publishes(),
        CommandKind::Page => pages(),
        CommandKind::Hello => vec![in_full_room("hello", json!({}))],
        CommandKind::Leave => vec![in_full_room("leave", json!({}))],
        CommandKind::Life => vec![in_full_room("life", json!({}))],
        CommandKind::Presence => vec![in_full_room("presence", json!({}))],
        CommandKind::Unwatch => vec![in_full_room("unwatch", summary())],
        CommandKind::Delete => vec![in_full_room("delete", json!({}))],
        CommandKind::Create => vec![
            in_full_room("create", json!({})).refused("already_exists"),
            case("create", "with the most members", async |_| with_members("a", &users(100))).at_most(800, 8),
        ],
        CommandKind::Describe => {
            vec![in_full_room("describe", json!({ "meta": { "title": "x".repeat(4_080) } })).at_most(40, 8)]
        }
        CommandKind::Notify => vec![in_full_room("notify", json!({ "level": "none" }))],
        CommandKind::Restrict => {
            vec![in_full_room("restrict", json!({ "user": "bob", "until": 4_102_444_800_000_u64 }))]
        }
        CommandKind::Unread => badges(),
        CommandKind::Search => searches(),
        CommandKind::Links => vec![
            case(
                "links",
                "to the most files, of large messages",
                async |eve| json!({ "room": "a", "files": eve.send_files(10).await }),
            )
            .at_most(220, 128),
        ],
        CommandKind::Commit => vec![in_full_room("commit", json!({ "consumer": "c", "offset": 1_000 }))],
        CommandKind::Credit => vec![in_full_room("credit", json!({ "more": 1_000_000 }))],
        CommandKind::Grant => vec![in_full_room("grant", json!({ "user": "ann" }))],
        CommandKind::Revoke => vec![in_full_room("revoke", json!({ "user": "bob" }))],
        CommandKind::Signal => {
            vec![in_full_room("signal", json!({ "data": "x".repeat(LARGE) })).at_most(20, 65)]
        }
        CommandKind::Join => vec![
            case("join", "that catches up, and reads a large hold", async |eve| {
                eve.fill(2_000, 1, json!({})).await;
                eve.hold(1_000).await;
                json!({ "room": "a", "from": "beginning", "isolation": "uncommitted", "consumer": "c" })
            })
            .at_most(2_100, 1_100),
        ],
        CommandKind::Heartbeat => vec![
            case("heartbeat", "that misses every message", async |eve| {
                eve.fill(2_000, 1, json!({})).await;
                eve.client.ok("join", json!({ "room": "a" })).await;
                json!({ "rooms": { "a": { "here": true, "seen": [] } } })
            })
            .at_most(2_100, 128),
        ],
        CommandKind::History => vec![
            case("history", "of large messages", async |eve| {
                eve.fill(20, LARGE, json!({})).await;
                json!({ "room": "a", "from": "beginning", "limit": 1_000 })
            })
            .at_most(20, 512),
            case("history", "with a large hold behind it", async |eve| {
                eve.fill(1_000, 350, json!({})).await;
                eve.hold(1_000).await;
                json!({ "room": "a", "from": "beginning", "limit": 1_000, "isolation": "uncommitted" })
            })
            .at_most(1_020, 1_600),
        ],
        CommandKind::Rooms => vec![
            case("rooms", "with all details", async |eve| {
                let first = eve.fill(1, 1, json!({})).await.remove(0);
                eve.fill(999, 1, json!({ "unread": false, "ref": first })).await;
                let publish = |n| json!({ "room": format!("r{n}"), "messages": [message(1, json!({}))] });
                eve.pipeline("publish", (0..1_000).map(publish).collect()).await;
                json!({ "limit": 1_000, "page": 100, "last": true, "consumer": "c" })
            })
            .at_most(16_000, 512),
        ],
        CommandKind::Grants => vec![
            case("grants", "of a large room", async |eve| {
                eve.create(json!({ "access": "granted" })).await;
                let grant = |n| json!({ "room": "a", "user": format!("{n:0128}") });
                eve.pipeline("grant", (0..1_100).map(grant).collect()).await;
                json!({ "room": "a", "limit": 1_000 })
            })
            .at_most(1_020, 512),
        ],
        CommandKind::Watch => vec![
            case("watch", "of a summary with many unread messages", async |eve| {
                eve.fill(11_000, 1, json!({})).await;
                eve.stream(40, 4_000).await;
                summary()
            })
            .at_most(10_200, 128),
        ],
        CommandKind::Summaries => vec![
            case("summaries", "of the most rooms, one with many unread messages", async |eve| {
                eve.fill(11_000, 1, json!({})).await;
                let names = || (1..100).map(|n| format!("r{n}"));
                let publish = |room: String| json!({ "room": room, "messages": [message(1, json!({}))] });
                eve.pipeline("publish", names().map(publish).collect()).await;
                let rooms = names().chain(["a".to_owned()]).map(|room| (room, json!("")));
                json!({ "rooms": rooms.collect::<serde_json::Map<String, Value>>() })
            })
            .at_most(14_200, 128),
        ],
        CommandKind::Confirm => vec![
            case(
                "confirm",
                "of a large hold",
                async |eve| json!({ "room": "a", "ids": eve.hold(1_000).await }),
            )
            .at_most(1_020, 1_100),
        ],
        CommandKind::Rollback => vec![
            case("rollback", "of one message of each large hold", async |eve| {
                let mut ids = Vec::new();
                for _ in 0..12 {
                    ids.push(eve.hold(15).await.remove(0));
                }
                json!({ "room": "a", "ids": ids })
            })
            .refused("conflict")
            .at_most(30, 9 << 10),
        ],
    }
}

fn publishes() -> Vec<Case> {
    vec![
        case("publish", "that displaces large messages", async |eve| {
            eve.create(json!({ "retain_messages": 200 })).await;
            eve.fill(200, LARGE, json!({})).await;
            json!({ "room": "a", "messages": messages(200, 1, &json!({})) })
        })
        .at_most(350, 128),
        case("publish", "that displaces a long stream", async |eve| {
            eve.create(json!({ "retain_messages": 1 })).await;
            eve.stream(4_096, 1).await;
            json!({ "room": "a", "messages": messages(1, 1, &json!({})) })
        })
        .at_most(2_050, 4),
        case("publish", "that continues many large streams", async |eve| {
            let streams = eve.fill(100, LARGE, json!({ "stream": "open" })).await;
            let part = |stream| message(1, json!({ "stream": "part", "ref": stream }));
            json!({ "room": "a", "messages": streams.into_iter().map(part).collect::<Vec<_>>() })
        })
        .at_most(520, 140),
        case("edit", "of many large messages", async |eve| {
            let targets = eve.fill(100, LARGE, json!({})).await;
            let edit = |target| message(1, json!({ "ref": target }));
            json!({ "room": "a", "messages": targets.into_iter().map(edit).collect::<Vec<_>>() })
        })
        .refused("too_large")
        .at_most(320, 128),
        case("redact", "of the largest stream", async |eve| {
            json!({ "room": "a", "messages": [{ "id": uuid(), "ref": eve.largest_stream().await }] })
        })
        .at_most(300, 256),
        case("redact", "of a long stream, again", async |eve| {
            let stream = eve.stream(4_096, 1).await;
            let redact = || json!({ "room": "a", "messages": [{ "id": uuid(), "ref": stream }] });
            eve.client.ok("redact", redact()).await;
            redact()
        }),
    ]
}

/// With Eve, 99 members are the most for whom every message counts.
fn badges() -> Vec<Case> {
    vec![
        case("unread", "of many users with many unread messages", async |eve| {
            eve.client.ok("create", with_members("a", &users(99))).await;
            eve.fill(11_000, 1, json!({})).await;
            json!({ "users": users(99) })
        })
        .at_most(11_000, 128),
        case("unread", "of more grants than one command examines", async |eve| {
            let create = |n| with_members(&format!("r{n}"), &users(99));
            eve.pipeline("create", (0..150).map(create).collect()).await;
            json!({ "users": users(99) })
        })
        .at_most(60_000, 128),
    ]
}

fn searches() -> Vec<Case> {
    vec![
        case("search", "that finds nothing among many messages", async |eve| {
            eve.fill(11_000, 1, json!({})).await;
            json!({ "room": "a", "q": "lunch" })
        })
        .at_most(26_000, 128),
        case("search", "that finds only large messages", async |eve| {
            eve.fill(20, LARGE, json!({})).await;
            json!({ "room": "a", "q": "xxxx", "limit": 100 })
        })
        .at_most(300, 1_600),
    ]
}

fn pages() -> Vec<Case> {
    vec![
        case("page", "around the largest streams", async |eve| {
            eve.largest_stream().await;
            json!({ "room": "a", "from": { "id": eve.largest_stream().await }, "direction": "around" })
        })
        .at_most(26_000, 1_280),
        case("page", "of streams with short parts", async |eve| {
            for _ in 0..5 {
                eve.stream(4_096, 1).await;
            }
            json!({ "room": "a", "from": "latest" })
        })
        .at_most(44_000, 128),
        case("page", "that finds only reactions", async |eve| {
            let first = eve.fill(1, 1, json!({})).await.remove(0);
            eve.fill(11_000, 1, json!({ "unread": false, "ref": first })).await;
            json!({ "room": "a", "from": "latest" })
        })
        .at_most(10_030, 4),
    ]
}
