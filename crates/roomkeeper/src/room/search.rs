//! `roomkeeper room search`: prints the messages that match a query, newest first.

use std::io::{IsTerminal, Write};

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use roomkeeper_client::types::{RoomName, Timestamp, UserId};
use roomkeeper_client::{Client, Hit, SearchQuery};
use serde_json::json;

use super::files::file_lines;
use super::read::{message_json, parse_time};
use super::tail::time;
use crate::cli::print::harmless;

/// Most hits that the server returns at once.
const PAGE: u32 = 100;
/// What a terminal needs before and after a match, to show it in bold red.
const HIGHLIGHT: [&str; 2] = ["\u{1b}[1;31m", "\u{1b}[0m"];

/// Flags of `room search`.
#[derive(Debug, Args)]
#[command(allow_missing_positional = true)]
pub(super) struct SearchArgs {
    /// The room, directly before the query; defaults to all rooms whose history you may read
    room: Option<RoomName>,
    /// Words or their parts, "phrases" and -exclusions, as one argument. With --has it may be left out, or be '' after a room. Put --
    /// before a query that begins with a hyphen
    #[arg(required_unless_present = "has")]
    query: Option<String>,
    /// Find only the messages that have this
    #[arg(long, value_enum, value_name = "WHAT")]
    has: Option<Has>,
    /// Search only the rooms whose names have this prefix
    #[arg(long, conflicts_with = "room")]
    prefix: Option<String>,
    /// Search only the rooms in which you have a grant
    #[arg(long, conflicts_with = "room")]
    granted: bool,
    /// Find only this user's messages
    #[arg(long, value_name = "USER")]
    author: Option<UserId>,
    /// Search from this time on, in UTC: 2026-12-20 or 2026-12-20T18:30:00Z
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    since: Option<Timestamp>,
    /// Search up to and including this time, in UTC. A date includes that whole day
    #[arg(long, value_name = "TIME", value_parser = parse_until)]
    until: Option<Timestamp>,
    /// Search this string within each message, such as /title; repeat it for more [default: the message itself, and /text]
    #[arg(long = "field", value_name = "POINTER")]
    fields: Vec<String>,
    /// Print at most this many messages
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
}

/// The values of `--has`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Has {
    /// At least one file
    File,
}

/// A bare date means the last millisecond of that day.
fn parse_until(text: &str) -> Result<Timestamp, String> {
    let is_date = text.len() == "2026-12-20".len();
    if is_date { parse_time(&format!("{text}T23:59:59.999Z")) } else { parse_time(text) }
}

impl From<SearchArgs> for SearchQuery {
    fn from(args: SearchArgs) -> Self {
        let mut query = Self::new(args.query.unwrap_or_default());
        query.has_file = args.has == Some(Has::File);
        query.partial = args.room.is_none();
        query.room = args.room;
        query.prefix = args.prefix;
        query.granted = args.granted;
        query.author = args.author;
        query.from_time = args.since;
        query.to_time = args.until;
        query.fields = args.fields;
        query.limit = Some(args.limit.min(PAGE));
        query
    }
}

/// Prints the hits to standard output as they are found, and for people whether more may follow to standard error.
pub(super) async fn search(client: &Client, args: SearchArgs, json: bool) -> Result<()> {
    let has_colour =
        std::io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let marks = if has_colour { HIGHLIGHT } else { [""; 2] };
    let limit = args.limit as usize;
    let may_have_meant_room = args.has.is_some() && args.room.is_none() && args.query.is_some();
    let mut search = client.search(args.into());
    let mut found = 0;
    while found < limit
        && let Some(hits) = search.next_page().await?
    {
        for hit in hits.iter().take(limit - found) {
            let line = if json { harmless(&hit_json(hit)) } else { hit_line(hit, marks) };
            // `println!` would escape the highlights too.
            writeln!(std::io::stdout(), "{line}").context("writing to standard output")?;
            if !json {
                file_lines(&hit.message.item).iter().for_each(|line| println!("{line}"));
            }
        }
        found += hits.len();
    }
    if !json && found == 0 {
        eprintln!("-- no messages");
        if may_have_meant_room {
            eprintln!(
                "-- a single argument is the query. For the files of one room, use: room search ROOM '' --has file"
            );
        }
    } else if !json && (found > limit || search.has_more()) {
        eprintln!("-- older messages may match: raise --limit");
    }
    ensure!(
        !search.is_incomplete(),
        "some rooms were not searched: there are too many (use --prefix), or their owner does not answer (see `roomkeeper status`)"
    );
    Ok(())
}

fn hit_line(hit: &Hit, marks: [&str; 2]) -> String {
    let item = &hit.message.item;
    let head = format!("{} {} {} <{}>", hit.room, item.offset.get(), time(item.time), item.from);
    format!("{} {}", harmless(&head), highlight(&hit.snippet, marks))
}

/// The snippet as one harmless line, with each match between the marks.
fn highlight(snippet: &[String], [before, after]: [&str; 2]) -> String {
    let pieces = snippet.iter().map(|piece| harmless(&piece.replace('\n', " "))).enumerate();
    pieces
        .map(|(index, piece)| if index % 2 == 1 { format!("{before}{piece}{after}") } else { piece })
        .collect()
}

fn hit_json(hit: &Hit) -> String {
    format!(
        r#"{{"life":{},"message":{},"room":{},"snippet":{}}}"#,
        json!(hit.life.to_string()),
        message_json(&hit.message),
        json!(hit.room),
        json!(hit.snippet)
    )
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Cli {
        #[command(subcommand)]
        command: Command,
    }

    #[derive(clap::Subcommand)]
    enum Command {
        Search(SearchArgs),
    }

    #[test]
    fn room_may_be_left_out() {
        for (line, room) in [("tea", None), ("tea --limit 5", None), ("team tea --limit 5", Some("team"))] {
            let cli = Cli::try_parse_from(format!("room search {line}").split(' ')).unwrap();
            let Command::Search(args) = cli.command;
            assert_eq!(
                (args.room.as_ref().map(RoomName::as_str), args.query.as_deref()),
                (room, Some("tea"))
            );
        }
    }

    #[test]
    fn query_may_be_left_out_only_with_has() {
        assert!(Cli::try_parse_from(["room", "search"]).is_err());
        let Command::Search(args) = Cli::try_parse_from(["room", "search", "--has", "file"]).unwrap().command;
        let query = SearchQuery::from(args);
        assert!(query.has_file && query.text.is_empty() && query.room.is_none());
    }

    #[test]
    fn until_includes_the_whole_day_of_a_bare_date() {
        assert_eq!(parse_until("1970-01-01").unwrap().millis(), 86_399_999);
        assert_eq!(parse_until("1970-01-01T00:00:01Z").unwrap().millis(), 1_000);
    }

    #[test]
    fn only_the_marks_steer_the_terminal() {
        let snippet = ["a\u{1b}[2J\n", "te\u{202e}a", "!"].map(str::to_owned);
        assert_eq!(highlight(&snippet, HIGHLIGHT), "a\\u001b[2J \u{1b}[1;31mte\\u202ea\u{1b}[0m!");
    }
}
