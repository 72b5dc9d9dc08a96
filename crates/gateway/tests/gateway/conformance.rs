//! Every command means the same on every transport. `auth/matrix.rs` has the permissions of tokens.

use http::Method;
use roomkeeper_host::config::{GatewayConfig, RateLimits};
use roomkeeper_protocol::CommandKind;
use serde_json::{Value, json};

use crate::common::{Centrifuge, Client, Cluster, Events, Fallback, Rest, Served, Way, config};

const HELD: &str = "0195d4f2-0000-7000-8000-000000000001";
const NEW: &str = "0195d4f2-0000-7000-8000-000000000002";

/// How a client reaches the room `a`.
#[derive(Debug, Clone, Copy)]
enum Transport {
    Socket(Way),
    Http,
    RelayedHttp,
    Events,
    Fallback { polls: bool },
    Centrifuge,
}

impl Transport {
    fn has(self, command: CommandKind, example: &Example) -> bool {
        match self {
            Self::Socket(_) | Self::Fallback { .. } | Self::Centrifuge => true,
            Self::Http | Self::RelayedHttp => example.http.is_some(),
            Self::Events => command == CommandKind::Join,
        }
    }
}

fn transports() -> impl Iterator<Item = Transport> {
    Way::ALL.map(Transport::Socket).into_iter().chain([
        Transport::Http,
        Transport::RelayedHttp,
        Transport::Events,
        Transport::Fallback { polls: false },
        Transport::Fallback { polls: true },
        Transport::Centrifuge,
    ])
}

/// A valid use of a command.
struct Example {
    fields: Value,
    names_room: bool,
    /// Its method and path, if HTTP has the command. The path is below the room's if it names the room.
    http: Option<(Method, &'static str)>,
    /// A field of the reply, and its value.
    shows: Option<(&'static str, Value)>,
    is_message: bool,
    refuses_stranger: bool,
}

/// `None`: another file runs the command.
fn example(kind: CommandKind) -> Option<Example> {
    let plain = Example {
        fields: json!({}),
        names_room: true,
        http: None,
        shows: None,
        is_message: false,
        refuses_stranger: true,
    };
    let post = |path| Some((Method::POST, path));
    let get = |path| Some((Method::GET, path));
    Some(match kind {
        CommandKind::Hello | CommandKind::Heartbeat | CommandKind::Rooms => return None,
        // They need an app: `views.rs` runs them on each transport.
        CommandKind::Watch | CommandKind::Unwatch => return None,
        // It is about many rooms: `grants/many_summaries.rs` runs it.
        CommandKind::Summaries => return None,
        // It needs a join with credit: `cursors.rs` runs it on each socket.
        CommandKind::Credit => return None,
        CommandKind::Join => Example { shows: Some(("/next", json!(2))), ..plain },
        CommandKind::Leave => Example { refuses_stranger: false, ..plain },
        CommandKind::Life => Example { refuses_stranger: false, ..plain },
        CommandKind::Publish => Example {
            fields: json!({ "messages": [{ "id": NEW, "data": 2 }] }),
            http: post("/messages"),
            shows: Some(("/offsets", json!([2]))),
            is_message: true,
            ..plain
        },
        CommandKind::Signal => {
            Example { fields: json!({ "data": 1 }), http: post("/signal"), is_message: true, ..plain }
        }
        CommandKind::Page => {
            Example { http: get("/messages?current=true"), shows: Some(("/head", json!(2))), ..plain }
        }
        CommandKind::History => Example {
            fields: json!({ "from": "beginning" }),
            http: get("/messages"),
            shows: Some(("/items/0/data", json!(1))),
            ..plain
        },
        CommandKind::Commit => Example {
            fields: json!({ "consumer": "c", "offset": 1 }),
            http: post("/cursors"),
            shows: Some(("/committed", json!(1))),
            ..plain
        },
        CommandKind::Presence => {
            Example { http: get("/presence"), shows: Some(("/members", json!([]))), ..plain }
        }
        CommandKind::Create => Example { http: Some((Method::PUT, "")), refuses_stranger: false, ..plain },
        CommandKind::Delete => Example { http: Some((Method::DELETE, "")), ..plain },
        CommandKind::Confirm => Example {
            fields: json!({ "ids": [HELD] }),
            http: post("/confirm"),
            shows: Some(("/offsets", json!([2]))),
            ..plain
        },
        CommandKind::Rollback => {
            Example { fields: json!({ "ids": [HELD] }), http: post("/rollback"), ..plain }
        }
        CommandKind::Grant => Example {
            fields: json!({ "user": "cat" }),
            http: post("/grant"),
            shows: Some(("/offset", json!(2))),
            is_message: true,
            ..plain
        },
        CommandKind::Revoke => {
            Example { fields: json!({ "user": "cat" }), http: post("/revoke"), is_message: true, ..plain }
        }
        CommandKind::Grants => {
            Example { http: get("/grants"), shows: Some(("/grants/0/user", json!("ann"))), ..plain }
        }
        CommandKind::Describe => Example {
            fields: json!({ "meta": { "title": "A" } }),
            http: post("/describe"),
            is_message: true,
            ..plain
        },
        CommandKind::Notify => Example {
            fields: json!({ "level": "mentions" }),
            http: post("/notify"),
            shows: Some(("/level", json!("mentions"))),
            is_message: true,
            ..plain
        },
        CommandKind::Restrict => Example {
            fields: json!({ "user": "cat", "until": 4_102_444_800_000_u64 }),
            http: post("/restrict"),
            is_message: true,
            ..plain
        },
        CommandKind::Unread => Example {
            names_room: false,
            http: post("/v1/unread"),
            shows: Some(("/users", json!({ "ann": { "rooms": 0, "messages": 0, "mentions": 0 } }))),
            refuses_stranger: false,
            ..plain
        },
        CommandKind::Search => Example {
            fields: json!({ "q": "lunch" }),
            http: post("/search"),
            shows: Some(("/hits", json!([]))),
            ..plain
        },
        CommandKind::Links => Example {
            fields: json!({ "files": [NEW] }),
            http: post("/links"),
            shows: Some(("/links", json!({}))),
            ..plain
        },
    })
}

enum Caller {
    Socket(Box<Client>),
    Http(Box<Rest>),
    /// The URL of the events.
    Events(String),
    Fallback(Box<Fallback>),
    Centrifuge(Box<Centrifuge>),
}

impl Caller {
    /// The reply, or the code of the error.
    async fn call(&mut self, kind: CommandKind, example: &Example) -> Result<Value, String> {
        let mut fields = example.fields.clone();
        if example.names_room {
            fields["room"] = "a".into();
        }
        let code = |error: Value| error["code"].as_str().unwrap().to_owned();
        match self {
            Self::Socket(client) => client.call(kind.name(), fields).await.map_err(code),
            Self::Fallback(client) => client.call(kind.name(), fields).await.map_err(code),
            Self::Events(url) => {
                let mut first = Events::open(Rest::new(url), "").await.next().await.unwrap();
                if first.name == "ready" { Ok(first.data) } else { Err(code(first.data["error"].take())) }
            }
            Self::Centrifuge(client) => {
                let channel = json!({ "channel": "a" });
                let result = match kind {
                    CommandKind::Join => client
                        .call("subscribe", channel)
                        .await
                        .map(|it| json!({ "next": it["offset"].as_u64().unwrap() + 1 })),
                    CommandKind::Leave => client.call("unsubscribe", channel).await,
                    _ => client
                        .call("rpc", json!({ "method": kind.name(), "data": fields }))
                        .await
                        .map(|mut it| it["data"].take()),
                };
                result
                    .map_err(|error| error["message"].as_str().unwrap().split_once(':').unwrap().0.to_owned())
            }
            Self::Http(rest) => {
                let (method, path) = example.http.clone().unwrap();
                let body = if method == Method::POST { example.fields.to_string() } else { String::new() };
                let and = if path.contains('?') { '&' } else { '?' };
                let room = if example.names_room { "/v1/rooms/a" } else { "" };
                let answer = rest.send(method, &format!("{room}{path}{and}route=proxy"), &body).await;
                if answer.status.is_success() { Ok(answer.body) } else { Err(answer.code().to_owned()) }
            }
        }
    }
}

/// Runs a check for each command on each transport that has it. Each gets a new cluster, with Ann's room `a`, which has one message.
async fn each(
    user: &str,
    rates: RateLimits,
    check: impl AsyncFn(&mut Caller, CommandKind, &Example, String),
) {
    for (kind, example) in CommandKind::ALL.iter().filter_map(|kind| Some((*kind, example(*kind)?))) {
        for transport in transports() {
            if !transport.has(kind, &example) {
                continue;
            }
            let cluster = Cluster::new(4);
            let owner = Served::start(&cluster, config()).await;
            let other = Served::start(&cluster, config()).await;
            cluster.set_owner_of_all(owner.id());
            if kind != CommandKind::Create {
                let mut ann = owner.client("/v1/rooms/a/ws?user=ann").await;
                // A granted room takes no held messages.
                let is_of_hold = matches!(kind, CommandKind::Confirm | CommandKind::Rollback);
                let access = if is_of_hold { "token" } else { "granted" };
                ann.ok("create", json!({ "options": { "access": access } })).await;
                ann.publish(None, json!(1)).await;
                if is_of_hold {
                    ann.ok("publish", json!({ "messages": [{ "id": HELD, "data": 2 }], "hold_ms": 60_000 }))
                        .await;
                }
            }
            // The rates forget these messages.
            tokio::time::advance(std::time::Duration::from_secs(1)).await;
            owner.rooms.reconfigure(GatewayConfig { rates: rates.clone(), ..config() });
            let mut caller = match transport {
                Transport::Socket(way) => Caller::Socket(way.open(&owner, &other, "a", user).await.into()),
                Transport::Events => Caller::Events(format!("{}/v1/rooms/a/events?user={user}", other.url)),
                Transport::Fallback { polls } => Caller::Fallback(
                    Fallback::open(&other, &owner, json!({ "user": user }), polls).await.into(),
                ),
                Transport::Centrifuge => Caller::Centrifuge(Centrifuge::connect(&other, user).await.into()),
                Transport::Http => Caller::Http(owner.rest().with("roomkeeper-user", user).into()),
                Transport::RelayedHttp => Caller::Http(other.rest().with("roomkeeper-user", user).into()),
            };
            check(&mut caller, kind, &example, format!("{kind:?} by {transport:?}")).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn command_has_its_reply() {
    each("ann", RateLimits::NONE, async |caller, kind, example, case| {
        let reply = caller.call(kind, example).await.unwrap_or_else(|code| panic!("{case}: {code}"));
        if let Some((field, value)) = &example.shows {
            assert_eq!(reply.pointer(field), Some(value), "{case}: {reply}");
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn stranger_is_refused() {
    each("bob", RateLimits::NONE, async |caller, kind, example, case| {
        let refusal = caller.call(kind, example).await.err();
        assert_eq!(refusal.as_deref(), example.refuses_stranger.then_some("forbidden"), "{case}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn only_messages_count_against_the_rooms_rate() {
    let rates = RateLimits { messages_per_room: 1, ..RateLimits::NONE };
    each("ann", rates, async |caller, kind, example, case| {
        caller.call(kind, example).await.unwrap_or_else(|code| panic!("{case}: {code}"));
        let is_limited = caller.call(kind, example).await.is_err_and(|code| code == "rate_limited");
        assert_eq!(is_limited, example.is_message, "{case}");
    })
    .await;
}
