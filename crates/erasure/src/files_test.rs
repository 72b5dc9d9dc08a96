//! Exports and erases a user's files.

use bytes::Bytes;
use roomkeeper_room::{
    Command, FileKey, MemRows, NewMessage, NewUpload, PIECE_BYTES, Payload, PayloadKind, Piece, PieceContent,
    Publish, RoomOptions, Table, Upload, UploadLimits, UploadStep,
};
use roomkeeper_types::{Attachment, Attributes, FileId, MessageId, Via};
use serde_json::{Value, json};

use crate::lines::Collector;
use crate::settings_test::{apply, eve, exported};
use crate::steps::Step;
use crate::survey::Survey;
use crate::walk::{self, PAGE_BYTES, Position};

const KEY: FileKey = FileKey([7; 32]);

fn id(number: u8) -> FileId {
    FileId([number; 16])
}

fn step(room: &str, from: &str, number: u8, step: UploadStep) -> Command {
    let room = room.parse().unwrap();
    let from = from.parse().unwrap();
    Command::Upload(Box::new(Upload { room, life: None, from, is_exempt: false, id: id(number), step }))
}

fn begin(size: u64, folder: Option<&str>) -> UploadStep {
    let limits = UploadLimits {
        file_bytes: 1 << 30,
        uploads_per_user: 100,
        embedded_bytes_per_user: 1 << 30,
        embedded_bytes_per_shard: 1 << 30,
    };
    let folder = folder.map(str::to_owned);
    let create = Some(RoomOptions::default());
    UploadStep::Begin(NewUpload { size, key: KEY, folder, limits, create, placed: false, app: None })
}

fn upload(room: &str, from: &str, number: u8, bytes: &[u8]) -> Vec<Command> {
    let piece = Piece { position: 0, content: PieceContent::Embedded(Bytes::copy_from_slice(bytes)) };
    let steps = [begin(bytes.len() as u64, None), UploadStep::Append(piece)];
    steps.into_iter().map(|it| step(room, from, number, it)).collect()
}

/// Uploads "photo", and attaches it to a message in the room `a`.
fn send(from: &str, number: u8) -> Vec<Command> {
    let file = Attachment {
        id: id(number),
        name: format!("{from}.png"),
        media_type: "image/png".to_owned(),
        size: 5,
        width: None,
        height: None,
        thumbnail: None,
    };
    let content = Payload { kind: PayloadKind::Json, bytes: "{}".into() };
    let payload = Payload::with(&Attributes::default().with_files(vec![file]), content);
    let mut commands = upload("a", from, number, b"photo");
    commands.push(Command::Publish(Publish {
        room: "a".parse().unwrap(),
        life: None,
        from: from.parse().unwrap(),
        messages: vec![NewMessage { id: MessageId([number; 16]), sent: None, payload }],
        expect: None,
        create: None,
        placed: false,
        via: Via::Client,
        ran: None,
        is_exempt: false,
    }));
    commands
}

/// Eve and Bob have each sent a file in `a`. In `b`, Eve has only a complete upload and an unfinished one.
fn rows() -> MemRows {
    let unfinished = vec![step("b", "eve", 4, begin(9, None))];
    let mut rows = MemRows::default();
    apply(
        &mut rows,
        1,
        [send("eve", 1), send("bob", 2), upload("b", "eve", 3, b"draft"), unfinished].concat(),
    );
    rows
}

fn parse(lines: &[u8]) -> Vec<Value> {
    str::from_utf8(lines).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn export_has_the_users_complete_files_and_no_others() {
    let mut lines = parse(exported(&rows()).as_bytes());
    let files = json!([{ "id": id(1), "name": "eve.png", "type": "image/png", "size": 5 }]);
    assert_eq!(lines.remove(2)["item"]["files"], files);
    let expected = [
        json!({ "file": { "room": "a", "id": id(1), "offset": 1, "size": 5 } }),
        json!({ "piece": { "room": "a", "file": id(1), "position": 0, "data_b64": "cGhvdG8=" } }),
        json!({ "file": { "room": "b", "id": id(3), "size": 5 } }),
        json!({ "piece": { "room": "b", "file": id(3), "position": 0, "data_b64": "ZHJhZnQ=" } }),
    ];
    assert_eq!(lines, expected);
}

#[test]
fn each_object_has_a_page_to_itself() {
    let object = |position: u64| {
        let content = PieceContent::Object { name: format!("folder/{position}"), size: 3 };
        UploadStep::Append(Piece { position, content })
    };
    let steps = [begin(6, Some("folder")), object(0), object(3)];
    let mut rows = MemRows::default();
    apply(&mut rows, 1, steps.into_iter().map(|it| step("a", "eve", 1, it)).collect());
    let mut positions = Vec::new();
    let mut next = Some(Position::default());
    while let Some(from) = next {
        let mut collector = Collector::new(eve());
        next = walk::page(&rows, from, PAGE_BYTES, &mut collector).unwrap();
        if let Some((_, piece)) = collector.objects.pop() {
            assert!(collector.lines.is_empty() && collector.objects.is_empty());
            assert_eq!((piece.key, piece.name), (KEY, format!("folder/{}", piece.position)));
            positions.push(piece.position);
        }
    }
    assert_eq!(positions, [0, 3]);
}

#[test]
fn file_that_is_replaced_between_two_pages_is_reported_as_removed() {
    let bytes = vec![1; 2 * PIECE_BYTES];
    let mut rows = MemRows::default();
    apply(&mut rows, 1, upload("a", "eve", 1, &bytes));
    let next = walk::page(&rows, Position::default(), PIECE_BYTES, &mut Collector::new(eve())).unwrap();
    apply(
        &mut rows,
        2,
        [vec![step("a", "eve", 1, UploadStep::Drop)], upload("a", "eve", 1, &bytes)].concat(),
    );
    let mut collector = Collector::new(eve());
    walk::page(&rows, next.unwrap(), PAGE_BYTES, &mut collector).unwrap();
    assert_eq!(parse(&collector.lines), [json!({ "removed_file": { "room": "a", "id": id(1) } })]);
}

#[test]
fn erasure_removes_attached_files_and_uploads_of_only_that_user() {
    let mut rows = rows();
    let mut survey = Survey::new(vec![eve()], true);
    walk::page(&rows, Position::default(), PAGE_BYTES, &mut survey).unwrap();
    let work = survey.take_work();
    let steps = work.iter().flat_map(|((life, room, _), work)| work.steps(room, *life, &eve()));
    let command = |step| match step {
        Step::Erase(erase) => Command::Erase(erase),
        other => panic!("{other:?}"),
    };
    apply(&mut rows, 2, steps.map(command).collect());
    let count = |table: Table| rows.iter().filter(|(key, _)| key[0] == table.byte()).count();
    assert_eq!([Table::File, Table::Piece, Table::Uploads].map(count), [1, 1, 0]);
    assert!(!exported(&rows).contains("file"));
}
