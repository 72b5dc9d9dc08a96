//! `roomkeeper room tail`: prints messages and other events of a room.

use std::io::Write;

use anyhow::{Context, Result};
use clap::{Args, ValueEnum};
use futures::StreamExt;
use roomkeeper_client::protocol::{self, Data, Member};
use roomkeeper_client::types::{ConsumerId, ItemKind, Offset, RoomName, StreamStep, Timestamp};
use roomkeeper_client::{Client, Event, LogItem, Presence, SubscribeOptions};
use serde_json::{Value, json};

use super::files::file_lines;
use crate::cli::print::{self, harmless};

/// Flags of `room tail`.
#[derive(Debug, Args)]
pub(super) struct TailArgs {
    /// The room
    room: RoomName,
    /// Where to start: latest, beginning, committed (with --consumer), or an offset
    /// [default: latest, or committed with --consumer]
    #[arg(long, value_name = "FROM", value_parser = parse_from)]
    from: Option<protocol::From>,
    /// Stop after this many messages
    #[arg(long, value_name = "N")]
    count: Option<u64>,
    /// Remember printed messages under this consumer name, and continue after them next time
    #[arg(long, value_name = "NAME")]
    consumer: Option<ConsumerId>,
    /// Receive at most this many messages beyond the last committed (or printed) one
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    credit: Option<u64>,
    /// Also show members joining and leaving
    #[arg(long)]
    presence: bool,
    /// Whether to show open holds as well as stored messages
    #[arg(long, value_enum, default_value = "committed")]
    isolation: IsolationArg,
}

/// Which messages a reader sees.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum IsolationArg {
    /// Only messages that have an offset
    Committed,
    /// Open holds too
    Uncommitted,
}

impl From<IsolationArg> for protocol::Isolation {
    fn from(arg: IsolationArg) -> Self {
        match arg {
            IsolationArg::Committed => Self::Committed,
            IsolationArg::Uncommitted => Self::Uncommitted,
        }
    }
}

impl TailArgs {
    fn options(&self) -> SubscribeOptions {
        let usual = if self.consumer.is_some() { protocol::From::Committed } else { protocol::From::Latest };
        SubscribeOptions {
            from: self.from.unwrap_or(usual),
            consumer: self.consumer.clone(),
            credit: self.credit,
            isolation: self.isolation.into(),
            presence: self.presence.then_some(true),
        }
    }
}

/// Prints messages to standard output, and what else happens to standard error; as JSON all to standard output.
pub(super) async fn tail(client: &Client, args: TailArgs, json: bool) -> Result<()> {
    let room = client.room(args.room.clone());
    let mut subscription = room.subscribe(args.options()).await?;
    let mut left = args.count.unwrap_or(u64::MAX);
    while left > 0 {
        let Some(event) = subscription.next().await else { break };
        let event = event?;
        let Event::Items(items) = event else {
            if json {
                event_json(&event).map_or(Ok(()), print)?;
            } else {
                event_lines(&event).iter().for_each(|line| eprintln!("-- {line}"));
            }
            continue;
        };
        for item in items.iter().take(usize::try_from(left).unwrap_or(usize::MAX)) {
            if json {
                print(item_json(item))?;
            } else {
                print(item_line(item))?;
                file_lines(item).into_iter().try_for_each(print)?;
            }
            if args.consumer.is_some() {
                subscription.commit(item.offset).await?;
            }
            left -= 1;
        }
    }
    Ok(())
}

/// What could not be printed must not be committed.
fn print(line: String) -> Result<()> {
    writeln!(std::io::stdout(), "{}", harmless(&line)).context("writing to standard output")
}

fn item_line(item: &LogItem) -> String {
    let (from, attributes) = (&item.from, &item.attributes);
    let target = attributes.reference.map_or(String::new(), |id| id.to_string());
    let user = attributes.user.as_ref().map_or("", |user| user.as_str());
    // Only messages begin with `<`, so that none can pose as another kind.
    let what = match attributes.kind {
        ItemKind::Message => match attributes.stream {
            None => format!("<{from}> {}", text(item)),
            Some(StreamStep::Open) => format!("* {from} opened stream {}: {}", item.id, text(item)),
            Some(StreamStep::Part) => format!("* {from} continued {target}: {}", text(item)),
            Some(StreamStep::End) => format!("* {from} ended {target}: {}", text(item)),
        },
        ItemKind::Edit => format!("* {from} edited {target}: {}", text(item)),
        ItemKind::Redaction => format!("* {from} redacted {target}"),
        ItemKind::Grant => format!("* {from} granted {user} {}", super::grants::names(attributes.actions)),
        ItemKind::Revocation => format!("* {from} revoked the grant of {user}"),
        ItemKind::Erasure => format!("* the messages of {user} were erased"),
        _ => "* an item of a later version".to_owned(),
    };
    format!("{} {} {what}", item.offset.get(), time(item.time))
}

pub(super) fn text(item: &LogItem) -> String {
    if item.attributes.is_redacted { "(redacted)".to_owned() } else { data_text(&item.data) }
}

pub(super) fn time(at: Timestamp) -> String {
    print::exact_time(at.millis())
}

fn data_text(data: &Data) -> String {
    match data {
        // A JSON string reads better without its quotes.
        Data::Json(json) => serde_json::from_slice::<String>(json)
            .unwrap_or_else(|_| String::from_utf8_lossy(json).into_owned()),
        Data::Binary(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Data::Withheld => "(for the room's app alone)".to_owned(),
    }
}

/// As in the protocol, only messages have `data`; that of an edit is `content`.
pub(super) fn item_json(item: &LogItem) -> String {
    let mut object = json!({
        "offset": item.offset, "epoch": item.epoch, "id": item.id, "from": item.from, "time": item.time,
    });
    let (attributes, kind) = (&item.attributes, item.attributes.kind);
    let optional = [
        ("kind", json!((kind != ItemKind::Message).then(|| kind.name()))),
        ("ref", json!(attributes.reference)),
        ("stream", json!(attributes.stream)),
        ("unread", json!(attributes.is_quiet.then_some(false))),
        ("mentions", json!(attributes.mentions)),
        ("thread", json!(attributes.in_thread.then_some(true))),
        ("files", json!(attributes.files)),
        ("redacted", json!(attributes.is_redacted.then_some(true))),
        ("user", json!(attributes.user)),
        ("actions", json!((kind == ItemKind::Grant).then_some(attributes.actions))),
    ];
    optional.into_iter().filter(|(_, value)| !value.is_null()).for_each(|(key, value)| object[key] = value);
    with_data(object, if kind == ItemKind::Message { "data" } else { "content" }, &item.data)
}

/// The JSON text of a non-empty object, with the data as one more field.
fn with_data(mut object: Value, key: &str, data: &Data) -> String {
    match data {
        Data::Json(json) => match serde_json::from_slice(json) {
            Ok(value) => object[key] = value,
            // Valid JSON that `Value` cannot hold, such as half a surrogate pair, 1e999 or deep nesting, is printed as stored.
            Err(_) => {
                let stored = String::from_utf8_lossy(json).replace(['\r', '\n'], " ");
                return object.to_string().replacen('{', &format!(r#"{{"{key}":{stored},"#), 1);
            }
        },
        Data::Binary(bytes) => object[format!("{key}_text")] = String::from_utf8_lossy(bytes).into(),
        Data::Withheld => {}
    }
    object.to_string()
}

/// What happened besides messages, in words.
fn event_lines(event: &Event) -> Vec<String> {
    match event {
        Event::Presence(Presence { joined, left, count, .. }) => {
            let line = |what: &str, member: &Member| format!("{} {what}, {count} here", who(member));
            let joined = joined.iter().map(|member| line("came", member));
            joined.chain(left.iter().map(|member| line("went", member))).collect()
        }
        Event::Signal { from, data } => vec![format!("signal of {from}: {}", data_text(data))],
        Event::Held { items, expires } => {
            let until = time(*expires);
            let line = |item: &LogItem| {
                format!("held until {until}: {} <{}> {}", item.id, item.from, data_text(&item.data))
            };
            items.iter().map(line).collect()
        }
        Event::RolledBack(ids) => ids.iter().map(|id| format!("rolled back: {id}")).collect(),
        Event::Moved(hint) => {
            let to = hint.node.map_or("another node".to_owned(), |node| node.to_string());
            vec![format!("the room moves to {to}")]
        }
        Event::Restored { from } => {
            vec![format!("the room was restored; it may differ from offset {} on", from.get())]
        }
        Event::Reconnected(ok) => vec![format!("connected again, to {}, epoch {}", ok.owner, ok.epoch.get())],
        _ => Vec::new(),
    }
}

fn who(member: &Member) -> String {
    match &member.device {
        Some(device) => format!("{} on {device}", member.user),
        None => member.user.to_string(),
    }
}

/// An event other than messages, as one JSON object with one field.
fn event_json(event: &Event) -> Option<String> {
    let object = match event {
        Event::Presence(Presence { joined, left, count, settled, .. }) => json!({"presence": {
            "joined": members_json(joined), "left": members_json(left), "count": count, "settled": settled,
        }}),
        Event::Signal { from, data } => {
            let signal = with_data(json!({ "from": from }), "data", data);
            return Some(format!(r#"{{"signal":{signal}}}"#));
        }
        Event::Held { items, expires } => {
            let items: Vec<String> = items.iter().map(item_json).collect();
            return Some(format!(
                r#"{{"held":{{"expires":{},"items":[{}]}}}}"#,
                json!(expires),
                items.join(",")
            ));
        }
        Event::RolledBack(ids) => json!({"rolled_back": { "ids": ids }}),
        Event::Moved(hint) => json!({"moved": { "node": hint.node, "epoch": hint.epoch }}),
        Event::Restored { from } => json!({"restored": { "from": from }}),
        Event::Reconnected(ok) => json!({"reconnected": { "owner": ok.owner, "epoch": ok.epoch }}),
        _ => return None,
    };
    Some(object.to_string())
}

/// Members as the protocol writes them.
pub(super) fn members_json(members: &[Member]) -> Vec<Value> {
    let member =
        |member: &Member| json!({"user": member.user, "device": member.device, "since": member.since});
    members.iter().map(member).collect()
}

/// A member's time, for people.
pub(super) fn since(member: &Member) -> String {
    time(member.since)
}

fn parse_from(text: &str) -> Result<protocol::From, String> {
    match text {
        "latest" => Ok(protocol::From::Latest),
        "beginning" => Ok(protocol::From::Beginning),
        "committed" => Ok(protocol::From::Committed),
        offset => match offset.trim_start_matches('o').parse() {
            Ok(offset @ 1..) => Ok(protocol::From::Offset(Offset(offset))),
            _ => Err("expected latest, beginning, committed, or an offset from 1 on".to_owned()),
        },
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use roomkeeper_client::protocol::{From, Isolation};

    use super::*;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        tail: TailArgs,
    }

    fn options(line: &str) -> SubscribeOptions {
        Cli::try_parse_from(format!("tail {line}").split(' ')).unwrap().tail.options()
    }

    #[test]
    fn start_of_a_tail_is_a_word_or_an_offset() {
        assert_eq!(parse_from("latest"), Ok(From::Latest));
        assert_eq!(parse_from("committed"), Ok(From::Committed));
        assert_eq!(parse_from("o12"), Ok(From::Offset(Offset(12))));
        assert_eq!(parse_from("7"), Ok(From::Offset(Offset(7))));
        for text in ["", "0", "-1", "first"] {
            assert!(parse_from(text).is_err(), "{text}");
        }
    }

    #[test]
    fn consumer_starts_behind_its_cursor_unless_told_otherwise() {
        assert_eq!(options("general"), From::Latest.into());
        let mailer = SubscribeOptions::consumer("mailer".parse().unwrap());
        assert_eq!(options("general --consumer mailer"), mailer);
        let from_the_beginning = SubscribeOptions { from: From::Beginning, credit: Some(5), ..mailer };
        assert_eq!(options("general --consumer mailer --from beginning --credit 5"), from_the_beginning);
        let all = options("general --presence --isolation uncommitted");
        assert_eq!((all.presence, all.isolation), (Some(true), Isolation::Uncommitted));
        assert!(Cli::try_parse_from(["tail", "general", "--credit", "0"]).is_err());
    }

    #[test]
    fn what_happens_is_told_in_words_and_in_json() {
        let member =
            Member { user: "ann".parse().unwrap(), device: Some("phone".into()), since: Timestamp(5) };
        let presence = Presence {
            joined: vec![member],
            left: Vec::new(),
            count: 3,
            settled: true,
            members: std::sync::Arc::default(),
        };
        let presence = Event::Presence(presence);
        assert_eq!(event_lines(&presence), ["ann on phone came, 3 here"]);
        let json: Value = serde_json::from_str(&event_json(&presence).unwrap()).unwrap();
        assert_eq!(json["presence"]["joined"][0]["device"], "phone");
        let signal = Event::Signal { from: "ann".parse().unwrap(), data: Data::json_string("typing") };
        assert_eq!(event_lines(&signal), ["signal of ann: typing"]);
        assert_eq!(event_json(&signal).unwrap(), r#"{"signal":{"data":"typing","from":"ann"}}"#);
    }

    #[test]
    fn data_that_cannot_be_parsed_is_printed_as_stored_on_one_line() {
        let deep = format!("{}{}", "[".repeat(200), "]".repeat(200));
        for stored in [r#""\ud83d""#, "[1e999,\n1]", deep.as_str()] {
            let printed = with_data(json!({ "offset": 1 }), "data", &Data::json(stored.to_owned()).unwrap());
            assert_eq!(printed, format!(r#"{{"data":{},"offset":1}}"#, stored.replace('\n', " ")));
        }
    }
}
