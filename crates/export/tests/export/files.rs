//! Files in an export.

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use roomkeeper_export::removals::{Erased, Filter};
use roomkeeper_export::{Part, Segment, Spool, Writer, error_line};
use roomkeeper_room::transfer::{Header, Record, Step};
use roomkeeper_room::{FileKey, MemRows, Outcome, PieceContent, Rows, RowsError, Visitor, read};
use roomkeeper_types::{FileId, MessageId, Timestamp};

use crate::shard::{Shard, command, parse};

const SAMPLE: &str = include_str!("files.jsonl");
const PHOTO: &str = "00000000-0000-7000-8000-0000000000a1";
const THUMBNAIL: &str = "00000000-0000-7000-8000-0000000000a2";
const EMPTY: &str = "00000000-0000-7000-8000-0000000000b1";
const KEY: FileKey = FileKey([7; 32]);

/// Rows whose holders can be counted.
struct View(Arc<MemRows>);

impl Rows for View {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, RowsError> {
        self.0.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.0.scan(from, to, visit)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: Visitor<'_>) -> Result<(), RowsError> {
        self.0.scan_back(from, to, visit)
    }
}

fn records(export: &str) -> (Header, Vec<Record>) {
    let mut parts = parse(export).unwrap().into_iter().map(|(_, part)| part);
    let Some(Part::Header(header)) = parts.next() else { panic!("no header") };
    let record = |part| match part {
        Part::Record(record) => record,
        other => panic!("{other:?}"),
    };
    (header, parts.map(record).collect())
}

fn shard_with(header: Header, records: Vec<Record>) -> Shard {
    let mut shard = Shard::new();
    let life = shard.next_life();
    for step in [
        Step::Begin { header, replace: false },
        Step::Add { life, before: 0, records },
        Step::Finish { life, replace: false },
    ] {
        let outcome = shard.apply(command("team", step.encode()));
        assert!(matches!(outcome, Outcome::Staged { .. }), "{outcome:?}");
    }
    shard
}

/// Which of the photo, its thumbnail and the empty file can be read.
fn readable(shard: &Shard) -> [bool; 3] {
    let life = shard.room("team").unwrap().life;
    [PHOTO, THUMBNAIL, EMPTY].map(|id| read::file(&shard.rows, life, id.parse().unwrap()).unwrap().is_some())
}

/// The sample with its files in S3. Each object is named after its content.
fn shard_with_objects() -> Shard {
    let (header, mut records) = records(SAMPLE);
    for record in &mut records {
        if let Record::File(file) = record {
            file.key = KEY;
            file.folder = Some("folder".to_owned());
        } else if let Record::Piece(_, piece) = record {
            let PieceContent::Embedded(bytes) = &piece.content else { panic!("{piece:?}") };
            let name = format!("folder/{}", str::from_utf8(bytes).unwrap());
            piece.content = PieceContent::Object { name, size: bytes.len() as u32 };
        }
    }
    shard_with(header, records)
}

fn export_from_objects(left_out: HashSet<FileId>) -> String {
    let shard = shard_with_objects();
    let mut writer = Writer::open(&shard.rows, &"team".parse().unwrap()).unwrap().unwrap();
    writer.leave_out(left_out);
    let lines = |segment| match segment {
        Segment::Lines(lines) => lines,
        Segment::Object(piece) => {
            assert_eq!(piece.key, KEY);
            assert!(piece.lines(b"another size").is_err());
            piece.lines(piece.name.strip_prefix("folder/").unwrap().as_bytes()).unwrap()
        }
    };
    let pages: Vec<_> =
        std::iter::from_fn(|| writer.page(&shard.rows, 1 << 20).unwrap()).map(lines).collect();
    crate::shard::without_lineage(&String::from_utf8(pages.concat()).unwrap())
}

#[test]
fn sample_is_imported_and_exported_unchanged() {
    let mut shard = Shard::new();
    shard.import("team", SAMPLE, false).unwrap();
    assert_eq!(readable(&shard), [true; 3]);
    assert_eq!(shard.export("team"), SAMPLE);
}

#[test]
fn files_in_objects_are_exported_like_embedded_ones() {
    assert_eq!(export_from_objects(HashSet::new()), SAMPLE);
}

#[test]
fn spool_drops_its_view_before_the_first_object_if_the_rest_fits() {
    let shard = shard_with_objects();
    let open = || Writer::open(&shard.rows, &"team".parse().unwrap()).unwrap().unwrap();
    let mut writer = open();
    let expected: Vec<Segment> = std::iter::from_fn(|| writer.page(&shard.rows, 0).unwrap()).collect();
    for (bytes_max, keeps_view) in [(1 << 20, false), (1, true)] {
        let view = Arc::new(shard.rows.clone());
        let mut spool = Spool::new(open(), View(view.clone()), bytes_max);
        let mut segments = Vec::new();
        loop {
            while spool.needs_read() {
                spool.read(0).unwrap();
            }
            let Some(segment) = spool.pop() else { break };
            if matches!(segment, Segment::Object(_)) {
                assert_eq!(Arc::strong_count(&view) > 1, keeps_view);
            }
            segments.push(segment);
        }
        assert_eq!(segments, expected);
    }
}

#[test]
fn file_that_is_left_out_keeps_its_description() {
    let export = export_from_objects(HashSet::from([PHOTO.parse().unwrap()]));
    let mut shard = Shard::new();
    shard.import("team", &export, false).unwrap();
    assert_eq!(readable(&shard), [false, true, true]);
    assert!(shard.export("team").contains("image/png"));
}

#[test]
fn erased_or_redacted_message_loses_its_files() {
    let (header, records) = records(SAMPLE);
    let Record::Message(first) = &records[0] else { panic!("no message") };
    let ann = Erased {
        user: first.from.clone(),
        id: MessageId([9; 16]),
        finished: Some(Timestamp(700)),
        alias: None,
    };
    for (erasures, redactions) in [(vec![ann], Vec::new()), (Vec::new(), vec![first.id])] {
        let mut filter = Filter::new(&"team".parse().unwrap(), header.clone(), None, erasures).unwrap();
        filter.add_redactions(redactions).unwrap();
        let left = records.iter().filter_map(|record| filter.pass(record.clone()).unwrap()).collect();
        let shard = shard_with(header.clone(), left);
        assert_eq!(readable(&shard), [false, false, true]);
        assert!(!shard.export("team").contains("png"));
    }
}

#[test]
fn error_names_the_line_and_the_fault() {
    for (from, to, expected) in [
        (r#""name":"empty""#, r#""name":"../empty""#, "line 7: attributes: name must not be a path"),
        ("cGhvdG8=", "?", "line 4: data_b64 is not base64"),
        ("cGhvdG8=", "cGhv", "line 5: a file lacks some of its bytes"),
        (r#""offset":2,"size":0"#, r#""offset":1,"size":0"#, "line 8: no earlier message"),
        (r#""offset":2,"size":0"#, r#""offset":2,"size":0,"folder":"a""#, "line 8: unknown field `folder`"),
    ] {
        assert_eq!(SAMPLE.matches(from).count(), 1, "{from}");
        let error = Shard::new().import("team", &SAMPLE.replace(from, to), false).unwrap_err();
        assert!(error.starts_with(expected), "{from}: {error}");
    }
}

#[test]
fn export_that_failed_is_refused_with_its_reason() {
    let header = SAMPLE.split_inclusive('\n').next().unwrap();
    let export = [header.as_bytes(), &error_line("S3 is down")[..]].concat();
    assert_eq!(parse(export).unwrap_err(), "line 2: the export failed here: S3 is down");
}
