//! `roomkeeper room read`: prints messages as people see them.

use std::time::UNIX_EPOCH;

use anyhow::Result;
use clap::Args;
use roomkeeper_client::protocol::Data;
use roomkeeper_client::types::{
    Direction, Mentions, Offset, Only, Progress, RoomName, Start, Timestamp, Via,
};
use roomkeeper_client::{Client, CurrentMessage, MessagePage, PageQuery, ReactionTotal, Room};
use serde_json::{Value, json};

use super::files::file_lines;
use super::parse_offset;
use super::publish::find_id;
use super::tail::{item_json, text, time};
use crate::cli::print;

/// Flags of `room read`.
#[derive(Debug, Args)]
pub(super) struct ReadArgs {
    /// The room
    room: RoomName,
    /// Read this message and its neighbours; an offset or an id
    #[arg(long, value_name = "MESSAGE", group = "start")]
    around: Option<String>,
    /// Read from this time on, in UTC: 2026-12-20 or 2026-12-20T18:30:00Z
    #[arg(long, value_name = "TIME", group = "start", value_parser = parse_time)]
    at: Option<Timestamp>,
    /// Read from this offset on
    #[arg(long, value_name = "OFFSET", group = "start", value_parser = parse_offset)]
    from: Option<Offset>,
    /// Read up to this offset, inclusive
    #[arg(long, value_name = "OFFSET", group = "start", value_parser = parse_offset)]
    to: Option<Offset>,
    /// Read only the replies to this message; an offset or an id
    #[arg(long, value_name = "MESSAGE")]
    thread: Option<String>,
    /// Leave replies out
    #[arg(long, conflicts_with = "thread")]
    no_replies: bool,
    /// Print at most this many messages
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    limit: u32,
}

impl ReadArgs {
    async fn query(&self, room: &Room) -> Result<PageQuery> {
        let mut query = match (&self.around, self.at, self.from, self.to) {
            (Some(message), ..) => PageQuery::around(find_id(room, "--around", message).await?),
            (_, Some(time), ..) => PageQuery::at(time),
            (_, _, Some(from), _) => PageQuery::new(Start::Offset(from), Direction::Forward),
            (.., Some(to)) => PageQuery::new(Start::Offset(to), Direction::Backward),
            _ => PageQuery::newest(),
        };
        if let Some(root) = &self.thread {
            query.thread = Some(find_id(room, "--thread", root).await?);
        }
        query.only = self.no_replies.then_some(Only::Roots);
        Ok(query.with_limit(self.limit))
    }
}

/// Prints the messages to standard output, and for people how to continue to standard error.
pub(super) async fn read(client: &Client, args: ReadArgs, json: bool) -> Result<()> {
    let room = client.room(args.room.clone());
    let page = read_full_page(&room, args.query(&room).await?).await?;
    if json {
        page.messages.iter().for_each(|message| println!("{}", message_json(message)));
        return Ok(());
    }
    if let Some(previous) = page.previous {
        eprintln!("-- older: --to {}", previous.get());
    }
    page.messages.iter().for_each(show);
    if page.messages.is_empty() {
        eprintln!("-- no messages");
    }
    if page.next < page.head {
        eprintln!("-- newer: --from {}", page.next.get());
    }
    Ok(())
}

/// The server ends a page early after many bytes or hidden items.
async fn read_full_page(room: &Room, query: PageQuery) -> Result<MessagePage> {
    let mut page = room.page(query).await?;
    while page.messages.len() < query.limit as usize {
        let rest = query.with_limit(query.limit - page.messages.len() as u32);
        if query.direction != Direction::Backward && page.next < page.head {
            let newer = room.page(rest.continuing(page.next, Direction::Forward)).await?;
            (page.next, page.head) = (newer.next, newer.head);
            page.messages.extend(newer.messages);
        } else if let Some(previous) = page.previous.filter(|_| query.direction != Direction::Forward) {
            let older = room.page(rest.continuing(previous, Direction::Backward)).await?;
            page.previous = older.previous;
            page.messages.splice(..0, older.messages);
        } else {
            break;
        }
    }
    Ok(page)
}

/// The notes precede the sender, and further lines are indented, so that no text can pose as a note or a message.
fn show(message: &CurrentMessage) {
    let CurrentMessage { item, replies, reactions, .. } = message;
    let notes = [
        item.attributes.reference.map(|_| "reply".to_owned()),
        item.attributes.in_thread.then(|| "thread only".to_owned()),
        item.attributes.mentions.as_ref().map(mentions_note),
        message.edited.map(|_| "edited".to_owned()),
        (*replies > 0).then(|| format!("{} in thread", print::number(*replies))),
        (*reactions > 0).then(|| print::count(*reactions, "reaction")),
        (message.progress == Some(Progress::Streaming)).then(|| "streaming".to_owned()),
        (message.progress == Some(Progress::Abandoned)).then(|| "abandoned".to_owned()),
    ];
    let notes = notes.into_iter().flatten().collect::<Vec<_>>().join(", ");
    let notes = if notes.is_empty() { notes } else { format!("[{notes}] ") };
    let text = message_text(message);
    let mut lines = text.lines();
    let first = lines.next().unwrap_or_default();
    println!("{} {} {notes}<{}> {first}", item.offset.get(), time(item.time), item.from);
    lines.for_each(|line| println!("    {line}"));
    file_lines(item).iter().for_each(|line| println!("{line}"));
}

/// It names no users, because the sender chooses those names.
fn mentions_note(mentions: &Mentions) -> String {
    if mentions.all {
        "mentions all".to_owned()
    } else {
        print::count(mentions.users.len() as u64, "mention")
    }
}

/// The content of a message, followed by its parts.
pub(super) fn message_text(CurrentMessage { item, parts, progress, .. }: &CurrentMessage) -> String {
    let is_answer = item.via != Via::Client;
    let first = match &item.data {
        Data::Json(json) if progress.is_some() => {
            part_text(json, is_answer).trim_start_matches('\n').to_owned()
        }
        _ => text(item),
    };
    parts.iter().fold(first, |text, part| text + &part_text(part, is_answer))
}

/// Text continues the line, and other JSON gets its own. `is_answer`: an app's call wrote the stream.
fn part_text(json: &[u8], is_answer: bool) -> String {
    match serde_json::from_slice(json) {
        Ok(Value::String(text)) => text,
        Ok(Value::Null) => String::new(),
        Ok(delta) if is_answer && delta["type"] == "delta" && delta["events"].is_null() => {
            delta["text"].as_str().unwrap_or_default().to_owned()
        }
        Ok(Value::Object(mut result)) if is_answer => {
            // It repeats the deltas.
            result.remove("text");
            format!("\n{}", Value::Object(result))
        }
        _ => format!("\n{}", String::from_utf8_lossy(json)),
    }
}

/// The object of `room tail --json`, with the fields that a page adds.
pub(super) fn message_json(message: &CurrentMessage) -> String {
    let array = |values: Vec<String>| (!values.is_empty()).then(|| format!("[{}]", values.join(",")));
    let count = |count: u64| (count > 0).then(|| count.to_string());
    let parts = message.parts.iter().map(|part| String::from_utf8_lossy(part).replace(['\r', '\n'], " "));
    let fields = [
        ("edited", message.edited.map(|time| time.millis().to_string())),
        ("replies", count(message.replies)),
        ("reactions", count(message.reactions)),
        ("latest_reactions", array(message.latest_reactions.iter().map(item_json).collect())),
        ("reaction_totals", array(message.reaction_totals.iter().map(total_json).collect())),
        ("parts", array(parts.collect())),
        ("progress", message.progress.map(|progress| json!(progress).to_string())),
    ];
    let added: String =
        fields.into_iter().filter_map(|(key, value)| Some(format!(r#","{key}":{}"#, value?))).collect();
    let mut object = item_json(&message.item);
    object.insert_str(object.len() - 1, &added);
    object
}

fn total_json(total: &ReactionTotal) -> String {
    let data = String::from_utf8_lossy(&total.data).replace(['\r', '\n'], " ");
    let own = if total.own.is_empty() { String::new() } else { format!(r#","own":{}"#, json!(total.own)) };
    format!(r#"{{"data":{data},"users":{}{own}}}"#, total.users)
}

pub(super) fn parse_time(text: &str) -> Result<Timestamp, String> {
    let time = humantime::parse_rfc3339_weak(text)
        .or_else(|_| humantime::parse_rfc3339(&format!("{text}T00:00:00Z")))
        .map_err(|_| "expected a day or a time in UTC, such as 2026-12-20 or 2026-12-20T18:30:00Z")?;
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    Ok(Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_of_a_call_shows_its_text_once_and_how_it_ended() {
        let parts = [r#"{"type":"delta","text":"Hel"}"#, r#"{"ok":false,"text":"Hel"}"#];
        assert_eq!(parts.map(|part| part_text(part.as_bytes(), true)).concat(), "Hel\n{\"ok\":false}");
        assert_eq!(part_text(parts[1].as_bytes(), false), format!("\n{}", parts[1]));
    }
}
