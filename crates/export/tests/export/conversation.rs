//! Descriptions, mentions, notification settings and restrictions in an export.

use roomkeeper_export::removals::{AsOf, Erased, Filter};
use roomkeeper_export::{Part, Writer};
use roomkeeper_room::transfer::Record;
use roomkeeper_room::{Rules, read};
use roomkeeper_types::{MessageId, Timestamp};

use crate::shard::{Shard, parse};

const SAMPLE: &str = include_str!("conversation.jsonl");

#[test]
fn sample_is_imported_and_exported_unchanged() {
    let with_line_break = SAMPLE.replace(r#""meta":{"title": "Bike"}"#, r#""meta_text":"{\"title\":\n1}""#);
    for (sample, meta) in [(SAMPLE, r#"{"title": "Bike"}"#), (with_line_break.as_str(), "{\"title\":\n1}")] {
        let mut shard = Shard::new();
        shard.import("team", sample, false).unwrap();
        assert_eq!(shard.export("team"), sample);
        assert_eq!(read::meta(&shard.rows, &shard.room("team").unwrap()).unwrap().unwrap(), meta);
    }
}

#[test]
fn imported_restriction_ends_at_its_time() {
    let mut shard = Shard::new();
    shard.import("team", SAMPLE, false).unwrap();
    shard.sweep_after(1_000);
    shard.import("late", SAMPLE, false).unwrap();
    assert_eq!(["team", "late"].map(|name| shard.room(name).unwrap().restrictions), [0, 0]);
}

#[test]
fn error_names_the_line_and_the_fault() {
    for (from, to, expected) in [
        (r#"{"title": "Bike"}"#, "[]", "line 2: meta: expected a JSON object"),
        (r#""access":"granted""#, r#""access":"token""#, "line 2: receipts: only a room"),
        (r#"{"mentions""#, r#"{"unread":false,"mentions""#, "line 3: attributes: "),
        (r#""bob","level""#, r#""ann","level""#, "line 7: the user has a notification setting already"),
        (r#""until":2000"#, r#""until":9007199254740992"#, "line 8: a time is not below"),
    ] {
        assert_eq!(SAMPLE.matches(from).count(), 1, "{from}");
        let error = Shard::new().import("team", &SAMPLE.replace(from, to), false).unwrap_err();
        assert!(error.starts_with(expected), "{from}: {error}");
    }
}

/// A new node may send such a step to an owner of the last release, whose replicas cannot decode it.
#[test]
fn entry_of_format_4_stages_nothing_of_a_conversation() {
    let mut shard = Shard::new();
    shard.rules = Rules::Format4;
    let error = shard.import("team", SAMPLE, false).unwrap_err();
    assert!(error.ends_with("`roomkeeper upgrade finish`") && !error.starts_with("line"), "{error}");
}

#[test]
fn erased_user_loses_settings_and_mentions() {
    let mut parts = parse(SAMPLE).unwrap().into_iter().map(|(_, part)| part);
    let Some(Part::Header(header)) = parts.next() else { panic!("no header") };
    let erased = Erased { user: "ann".parse().unwrap(), id: MessageId([9; 16]), finished: None, alias: None };
    let mut filter = Filter::new(&"team".parse().unwrap(), header, None, vec![erased]).unwrap();
    let mut users = Vec::new();
    for part in parts {
        let Part::Record(record) = part else { panic!("no record") };
        match filter.pass(record).unwrap() {
            Some(Record::Notify(user, _) | Record::Restriction(user, _)) => users.push(user.to_string()),
            Some(Record::Message(item)) => assert_eq!(item.attributes().mentions, None),
            Some(_) | None => {}
        }
    }
    assert_eq!(users, ["bob"]);
}

#[test]
fn export_with_settings_is_dated_so_that_those_made_after_an_erasure_stay() {
    let room = "team".parse().unwrap();
    let mut shard = Shard::new();
    shard.import("team", SAMPLE, false).unwrap();
    assert!(Writer::open(&shard.rows, &room).unwrap().unwrap().needs_date());

    // The erasure is newer than every item.
    let erased = Erased {
        user: "ann".parse().unwrap(),
        id: MessageId([9; 16]),
        finished: Some(Timestamp(700)),
        alias: None,
    };
    let settings_kept = |time| {
        let mut parts = parse(SAMPLE).unwrap().into_iter().map(|(_, part)| part);
        let Some(Part::Header(header)) = parts.next() else { panic!("no header") };
        let as_of = AsOf::new(Timestamp(time));
        let mut filter = Filter::new(&room, header, Some(&as_of), vec![erased.clone()]).unwrap();
        let kept = parts.filter_map(|part| {
            let Part::Record(record) = part else { panic!("no record") };
            filter.pass(record).unwrap()
        });
        kept.filter(|record| matches!(record, Record::Notify(..) | Record::Restriction(..))).count()
    };
    assert_eq!([650, 750].map(settings_kept), [1, 3]);
}
