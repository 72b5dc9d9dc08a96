//! Measures what searching costs for each message, without reading rows.
//!
//! ```text
//! cargo run --release -p roomkeeper-search --example scan -- FILE…
//! ```
//!
//! Each file is one room, with lines such as `[18:29] <ann> text`. Other lines are skipped. The program runs one thread and prints its
//! fastest round, which is close to CPU time.

#![allow(clippy::disallowed_methods, reason = "it measures real time, and has no runtime")]

use std::error::Error;
use std::hint::black_box;
use std::time::Instant;

use roomkeeper_search::{Filter, FilterBuilder, Probe, Query, SPAN_ITEMS, Text};
use roomkeeper_types::UserId;

const ROUNDS: usize = 15;
/// An absent word, a rare one, a common one, and a phrase.
const QUERIES: [&str; 4] = ["xylophone", "thinkpad", "install", "\"hard drive\""];

struct Message {
    author: UserId,
    json: String,
}

impl Message {
    fn parse(line: &str) -> Option<Self> {
        let (author, text) = line.split_once("] <")?.1.split_once("> ")?;
        let author = author.parse().unwrap_or_else(|_| UserId::anonymous());
        Some(Self { author, json: serde_json::json!({ "text": text }).to_string() })
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut rooms: Vec<Vec<Message>> = Vec::new();
    for path in std::env::args().skip(1) {
        let bytes = std::fs::read(&path).map_err(|error| format!("{path}: {error}"))?;
        rooms.push(String::from_utf8_lossy(&bytes).lines().filter_map(Message::parse).collect());
    }
    let spans: Vec<&[Message]> = rooms.iter().flat_map(|room| room.chunks(SPAN_ITEMS as usize)).collect();
    if spans.is_empty() {
        return Err("expected files with lines such as `[18:29] <ann> text`".into());
    }
    let messages = rooms.iter().map(Vec::len).sum::<usize>() as f64;
    let per_message = |seconds: f64| seconds * 1e9 / messages;

    let absent = Query::parse(QUERIES[0], &[])?;
    let build_all = || spans.iter().map(|span| scan_cold(span, &absent)).collect::<Vec<_>>();
    let filters = build_all();
    let bytes = filters.iter().flatten().map(Filter::bytes).sum::<usize>() as f64;
    println!("{messages} messages; all figures are for one message");
    println!("filters: {:.1} bytes", bytes / messages);
    println!("cold scan, building filters: {:.0} ns", per_message(fastest(build_all)));

    for typed in QUERIES {
        let query = Query::parse(typed, &[])?;
        let probe = Probe::new(&query, None);
        let is_candidate = |index: &usize| !filters[*index].as_ref().is_some_and(|it| it.rules_out(&probe));
        let candidates = || (0..spans.len()).filter(is_candidate);
        let hits = || candidates().map(|index| count_hits(spans[index], &query)).sum::<usize>();
        println!(
            "warm, {typed}: probe {:.2} ns, with the scan {:.1} ns; {:.1} % of the spans scanned, {} hits",
            per_message(fastest(|| candidates().count())),
            per_message(fastest(hits)),
            100.0 * candidates().count() as f64 / spans.len() as f64,
            hits(),
        );
    }
    Ok(())
}

fn text_of(message: &Message) -> Text<'_> {
    let mut text = Text::default();
    text.add(message.json.as_bytes());
    text
}

fn scan_cold(span: &[Message], query: &Query) -> Option<Filter> {
    let mut builder = FilterBuilder::default();
    for message in span {
        let text = text_of(message);
        builder.add(&message.author, &text);
        black_box(query.matches(&text));
    }
    builder.build()
}

fn count_hits(span: &[Message], query: &Query) -> usize {
    span.iter().filter(|message| query.matches(&text_of(message))).count()
}

/// In seconds.
fn fastest<T>(work: impl Fn() -> T) -> f64 {
    let round = |_| {
        let start = Instant::now();
        black_box(work());
        start.elapsed().as_secs_f64()
    };
    (0..ROUNDS).map(round).fold(f64::INFINITY, f64::min)
}
