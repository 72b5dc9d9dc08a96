//! Search queries, the messages that they are matched against, and cursors.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use roomkeeper_search::{FilterBuilder, Position, Probe, Query, Text};
use roomkeeper_types::{LifeId, Offset, Timestamp, UserId};

use crate::Target;

/// The target.
pub const TARGET: Target = Target { name: "search", parse, seeds };

/// The 200 characters that `docs/search.md` promises, and an ellipsis at each end.
const SNIPPET_CHARS_MAX: usize = 202;

const SEARCHES: [&str; 4] = [
    "deploy \"on friday\" -test\n\n{\"text\": \"We redeployed on  Friday\"}",
    "strasse cafe\n/title /cards/0/a~1b\n{\"title\": \"Straße\", \"cards\": [{\"a/b\": \"Caf\\u00e9 \\ud83d\"}]}",
    "ガス 上海 👍\n\n\"ﬃ 都市ｶﾞｽ, 我在上海 กินข้าว e\u{301}\u{200b} \u{1112}\u{1161}\u{11ab} 👍🏽\"",
    "c++ deploy\n\n\"in C++20\"\n{\"text\": \"dep\"}\n{\"text\": \"loy\"}",
];

fn parse(input: &Bytes) -> bool {
    let text = String::from_utf8_lossy(input);
    [run_search(&text), read_cursor(&text), read_cursor(&URL_SAFE_NO_PAD.encode(input))].contains(&true)
}

/// The lines are a query, its fields, a message's data, and any number of parts. Each part is also a file's name. Returns whether the message matches.
fn run_search(input: &str) -> bool {
    let mut lines = input.lines();
    let typed = lines.next().unwrap_or_default();
    let fields: Vec<String> =
        lines.next().unwrap_or_default().split_whitespace().map(str::to_owned).collect();
    let Ok(query) = Query::parse(typed, &fields) else { return false };
    let mut text = Text::default();
    text.add(lines.next().unwrap_or_default().as_bytes());
    lines.clone().for_each(|name| text.add_file(name));
    text.add_parts(lines.map(str::as_bytes));
    if !query.matches(&text) {
        return false;
    }

    let snippet = query.snippet(&text);
    assert!(snippet.len() > 1, "the snippet of a hit marks nothing");
    assert!(snippet.concat().chars().count() <= SNIPPET_CHARS_MAX, "the snippet is too long");

    let author: UserId = "ann".parse().unwrap();
    let mut builder = FilterBuilder::default();
    builder.add(&author, &text);
    let probe = Probe::new(&query, Some(&author));
    assert!(builder.build().is_none_or(|filter| !filter.rules_out(&probe)), "a filter rules out a hit");
    true
}

fn read_cursor(cursor: &str) -> bool {
    let Ok(position) = cursor.parse::<Position>() else { return false };
    assert_eq!(position.to_string().parse::<Position>(), Ok(position), "a cursor is not read back");
    true
}

/// The cursor is there twice, so that the fuzzer also changes the bytes behind its base64.
fn seeds() -> Vec<Bytes> {
    let position =
        Position { time: Timestamp(7), room: "team".parse().unwrap(), life: LifeId::NONE, offset: Offset(9) };
    let cursor = position.to_string();
    let decoded = URL_SAFE_NO_PAD.decode(&cursor).unwrap();
    SEARCHES.into_iter().map(Bytes::from).chain([Bytes::from(cursor), Bytes::from(decoded)]).collect()
}
