//! Reading and writing the file.

use crate::shard::{Shard, parse, without_lineage};
use crate::{ROOM, VERSION_1, with_access};
use roomkeeper_room::Table;

#[test]
fn sample_of_version_1_is_imported_and_exported_with_its_access() {
    let mut shard = Shard::new();
    shard.import(ROOM, VERSION_1, false).unwrap();
    assert_eq!(shard.export(ROOM), with_access(VERSION_1));
}

#[test]
fn sample_of_version_2_keeps_its_records_and_lineage() {
    let sample = include_str!("version-2.jsonl");
    let mut shard = Shard::new();
    shard.import(ROOM, sample, false).unwrap();
    assert!(shard.export(ROOM).lines().skip(1).eq(sample.lines().skip(1)));
    let mut reader = roomkeeper_export::Reader::default();
    reader.feed(Some(sample.as_bytes()));
    reader.feed(None);
    reader.read().unwrap();
    assert_eq!(reader.lineage().iter().map(|ancestor| ancestor.next.get()).collect::<Vec<_>>(), [8, 5]);
    assert!(parse(sample.replace(r#""next":5"#, r#""next":0"#)).unwrap_err().starts_with("line 1: lineage"));
}

#[test]
fn sample_of_version_3_keeps_the_origin_of_a_grant() {
    let sample = include_str!("version-3.jsonl");
    let mut shard = Shard::new();
    shard.import("team", sample, false).unwrap();
    assert_eq!(shard.export("team"), sample);
    let error = shard.import("other", &sample.replace(r#""offset":2"#, r#""offset":0"#), false).unwrap_err();
    assert!(error.contains("origin: expected"), "{error}");
}

#[test]
fn missing_access_and_odd_times_are_refused_with_their_line_unless_a_release_may_have_written_them() {
    let exported = include_str!("version-2.jsonl");
    let generated = without_lineage(exported);
    assert!(parse(&generated).unwrap_err().starts_with("line 1: options.access: expected"));
    let generated = with_access(&generated);
    parse(&generated).unwrap();
    for (time, fault) in
        [("599", "is before"), ("1700000000", "like seconds"), ("1700000000000100", "like microseconds")]
    {
        let change = |file: &str| file.replace(r#""time":601"#, &format!(r#""time":{time}"#));
        let error = parse(change(&generated)).unwrap_err();
        assert!(error.starts_with("line 5: time: ") && error.contains(fault), "{error}");
        for released in [VERSION_1, exported] {
            Shard::new().import(ROOM, &change(released), false).unwrap();
        }
    }
}

#[test]
fn first_time_out_of_order_is_reported_and_kept_if_a_release_may_have_written_it() {
    let unsorted_line = |file: &str| {
        let mut reader = roomkeeper_export::Reader::default();
        reader.feed(Some(file.as_bytes()));
        reader.feed(None);
        while let Some(roomkeeper_export::Part::Header(_) | roomkeeper_export::Part::Record(_)) =
            reader.read().unwrap()
        {}
        reader.unsorted_line()
    };
    for sorted in [VERSION_1, include_str!("version-2.jsonl")] {
        assert_eq!(unsorted_line(sorted), None);
        let unsorted =
            sorted.replace(r#""time":601"#, r#""time":599"#).replace(r#""time":602"#, r#""time":598"#);
        assert_eq!(unsorted_line(&unsorted), Some(5));
        let mut shard = Shard::new();
        shard.import(ROOM, &unsorted, false).unwrap();
        assert!(shard.export(ROOM).lines().skip(1).eq(unsorted.lines().skip(1)));
    }
}

#[test]
fn room_of_format_1_keeps_its_cursors_without_users() {
    let old = VERSION_1.replace(r#""creator":"ann","#, "").replace(r#""user":"ann","#, "");
    let mut shard = Shard::new();
    shard.import(ROOM, &old, false).unwrap();
    assert_eq!(shard.export(ROOM), with_access(&old));
}

#[test]
fn file_reads_the_same_as_windows_saves_it() {
    let windows = format!("\u{feff}{}\r\n", VERSION_1.replace('\n', "\r\n"));
    let utf16: Vec<_> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for saved in [windows.as_bytes(), &utf16, VERSION_1.trim_end().as_bytes()] {
        assert_eq!(parse(saved), Ok(parse(VERSION_1).unwrap()));
    }
}

#[test]
fn file_that_is_cut_anywhere_is_refused() {
    for len in 0..VERSION_1.len() - 1 {
        assert!(parse(&VERSION_1.as_bytes()[..len]).is_err(), "{len}");
    }
}

#[test]
fn line_without_an_end_is_refused_before_all_of_it_has_arrived() {
    let (mut reader, mut fed) = (roomkeeper_export::Reader::default(), 0);
    while reader.read() == Ok(None) {
        assert!(fed < 16, "it keeps {fed} MiB");
        reader.feed(Some(&vec![b'a'; 1 << 20]));
        fed += 1;
    }
}

#[test]
fn error_names_the_line_and_the_fault() {
    let cursor = "{\"cursor\":{\"user\":\"ann\",\"consumer\":\"phone\",\"offset\":4}}\n";
    for (from, to, expected) in [
        (r#""version":1"#, r#""version":4"#, "line 1: the export has version 4"),
        (r#""version":1"#, r#""version":1.0"#, "line 1: version: expected an integer from 1 to"),
        (r#"{"export""#, r#"{"room""#, "line 1: it is not the header"),
        (r#""sent":590"#, r#""snet":590"#, "line 4: unknown field `snet`"),
        ("AP8KDQ==", "AP8!", "line 5: data_b64 is not base64"),
        (r#" 2]""#, r#" 2""#, "line 6: data_text is not JSON"),
        (r#","withheld":true"#, "", "line 7: expected exactly one of data"),
        (cursor, "", "line 19: the export should have 18 records, but has 17"),
        (r#""next":8"#, r#""next":9"#, "line 20: 5 messages do not fit"),
        (":18}}\n", ":18}}\n{}", "line 21: the export has ended"),
        // Applying finds these.
        (r#""retain_messages":5"#, r#""retain_messages":0"#, "options: expected limits of 1 or more"),
        (r#""proofs":true"#, r#""proofs":false"#, "line 2: only the trimmed messages"),
        (r#""first":3,"next":8"#, r#""first":4,"next":9"#, "line 4: a room with proofs needs a leaf"),
        (r#"{"offset":4,"#, r#"{"offset":5,"#, "line 5: its offset does not follow"),
        (r#"04","from""#, r#"03","from""#, "line 5: an earlier message has the same id"),
        (r#""time":601"#, r#""time":9007199254740992"#, "line 5: a time is not below"),
        (r#"08","sent""#, r#"07","sent""#, "line 9: an earlier message has the same id"),
        (r#"02","offset":2"#, r#"02","offset":3"#, "line 10: the id and its offset do not fit"),
        (r#""phone","offset":4"#, r#""phone","offset":8"#, "line 17: the cursor is beyond"),
        (r#""user":"ann","#, "", "line 17: the cursor has no user"),
        (r#","app":{"name":"quiz","version":2}"#, "", "line 18: only a room with an app"),
    ] {
        assert_eq!(VERSION_1.matches(from).count(), 1, "{from}");
        let mut shard = Shard::new();
        let error = shard.import(ROOM, &VERSION_1.replace(from, to), false).unwrap_err();
        assert!(error.starts_with(expected), "{from}: {error}");
        // Only dues are left, which find their room gone.
        assert!(shard.rows.iter().all(|(key, _)| key[0] == Table::Due.byte()), "{from}");
    }
}
