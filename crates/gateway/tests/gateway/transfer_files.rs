//! Where an import puts the bytes of files, and how an export gets them back.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::Method;
use http_body_util::BodyExt;
use roomkeeper_export::{Part, Reader};
use roomkeeper_host::{Deadline, Owner, Route, View};
use roomkeeper_objects::FileStore;
use roomkeeper_owner::{Attempt, Call, LocalRoom};
use roomkeeper_protocol::Error;
use roomkeeper_relay::{Failure, Relayed};
use roomkeeper_room::row::FileRow;
use roomkeeper_room::transfer::Step;
use roomkeeper_room::{OBJECT_BYTES_MAX, PIECE_BYTES, Piece, PieceContent, read};
use roomkeeper_transfer::StepOutcome;
use roomkeeper_types::{FileId, LifeId, MessageId, RoomName};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::common::{Served, one_node, one_node_with, two_nodes};
use crate::transfer::{export, import, restore};

const FILE: FileId = FileId([1; 16]);

/// The export of a room whose only message has a file of this size.
fn sample(size: usize) -> String {
    let file = FILE;
    let message = MessageId([2; 16]);
    let files = format!(r#"[{{"id":"{file}","name":"a.txt","type":"text/plain","size":{size}}}]"#);
    let mut lines = vec![
        r#"{"export":{"version":3,"room":"elsewhere","created":500,"first":1,"next":2,"options":{"presence":true,"proofs":false,"access":"token"}}}"#
            .to_owned(),
        format!(
            r#"{{"message":{{"offset":1,"epoch":1,"id":"{message}","from":"ann","time":600,"data":1,"attributes":{{"files":{files}}}}}}}"#
        ),
        format!(r#"{{"file":{{"id":"{file}","offset":1,"size":{size}}}}}"#),
    ];
    for position in (0..size).step_by(PIECE_BYTES) {
        let data = STANDARD.encode(vec![(position / PIECE_BYTES) as u8; PIECE_BYTES.min(size - position)]);
        lines.push(format!(r#"{{"piece":{{"file":"{file}","position":{position},"data_b64":"{data}"}}}}"#));
    }
    lines.push(json!({ "end": { "records": lines.len() - 1 } }).to_string());
    lines.join("\n") + "\n"
}

fn find(owner: &Served, room: &str) -> (View, LifeId) {
    let name: RoomName = room.parse().unwrap();
    let host = owner.rooms.host();
    let Route::Owned(owned) = host.route(host.hash_shard(&name)) else { panic!("another node owns {room}") };
    let view = owned.view();
    let life = read::room(&view, &name).unwrap().unwrap().life;
    (view, life)
}

fn stored(owner: &Served, room: &str) -> (FileRow, Vec<Piece>) {
    let (view, life) = find(owner, room);
    let row = read::file(&view, life, FILE).unwrap().unwrap().row;
    let pieces = read::pieces(&view, life, &row, 0, usize::MAX).unwrap();
    (row, pieces)
}

async fn has_the_records_of(node: &Served, room: &str, sample: &str) -> bool {
    export(node, room).await.lines().skip(1).eq(sample.lines().skip(1))
}

fn reason(answer: &Value) -> &str {
    answer["error"]["message"].as_str().unwrap_or_else(|| panic!("{answer}"))
}

#[tokio::test(start_paused = true)]
async fn each_import_copies_a_file_to_s3_under_a_new_key_and_folder() {
    let (_cluster, owner, other) = two_nodes().await;
    let store = FileStore::in_memory();
    owner.rooms.use_file_store(store.clone());
    other.rooms.use_file_store(store);
    let large = sample(OBJECT_BYTES_MAX as usize + 5);
    assert_eq!(import(&other, "a", &large).await["messages"], 1);
    assert_eq!(import(&owner, "b", &sample(5)).await["messages"], 1);
    assert!(has_the_records_of(&other, "a", &large).await);

    let (first, pieces) = stored(&owner, "a");
    let (second, _) = stored(&owner, "b");
    assert_eq!(pieces.iter().map(Piece::size).collect::<Vec<_>>(), [u64::from(OBJECT_BYTES_MAX), 5]);
    assert!(first.folder.is_some() && first.folder != second.folder && first.key != second.key);
}

#[tokio::test(start_paused = true)]
async fn import_to_s3_refuses_pieces_that_do_not_fit_their_file() {
    let (_cluster, node) = one_node().await;
    node.rooms.use_file_store(FileStore::in_memory());
    for (from, to, expected) in [
        (r#""position":0"#, r#""position":1"#, "line 4: position: expected 0"),
        ("AAAAAAA=", "AAAAAAAA", "line 4: the piece ends behind"),
        ("AAAAAAA=", "AAAA", "a file lacks some of its bytes"),
    ] {
        let answer = import(&node, "a", &sample(5).replace(from, to)).await;
        assert!(reason(&answer).contains(expected), "{answer}");
    }
}

#[tokio::test(start_paused = true)]
async fn export_ends_with_the_reason_if_an_object_is_missing() {
    let (_cluster, node) = one_node().await;
    let store = FileStore::in_memory();
    node.rooms.use_file_store(store.clone());
    import(&node, "a", &sample(5)).await;
    let PieceContent::Object { name, .. } = stored(&node, "a").1.remove(0).content else {
        panic!("embedded")
    };
    store.discard(&name).await;

    let rest = node.rest();
    let mut body = rest.begin(Method::GET, "/v1/rooms/a/export", "").await.into_body();
    let mut received = Vec::new();
    while let Ok(frame) = body.frame().await.expect("the export ended without an error") {
        received.extend_from_slice(frame.data_ref().unwrap());
    }
    let last = str::from_utf8(&received).unwrap().lines().last().unwrap();
    assert!(last.starts_with(&format!(r#"{{"error":"file {FILE} is lost"#)), "{last}");
}

#[tokio::test(start_paused = true)]
async fn embedded_files_must_fit_into_the_shard_without_those_of_the_replaced_room() {
    let (_cluster, node) = one_node_with(|config| config.files.shard_max_bytes = 8).await;
    let answer = import(&node, "a", &sample(9)).await;
    assert!(reason(&answer).contains("files.shard_max_bytes"), "{answer}");

    import(&node, "a", &sample(5)).await;
    let (replaced, _) = stored(&node, "a");
    restore(&node, "a", &sample(6)).await;
    assert!(has_the_records_of(&node, "a", &sample(6)).await);
    assert_ne!(stored(&node, "a").0.key, replaced.key);
}

/// Runs a step of an import of the room `a` at its owner.
async fn run_step(owner: &Served, step: &Bytes) -> Result<StepOutcome, Error> {
    let name: RoomName = "a".parse().unwrap();
    let call = Call::new(&name, Deadline::of_command(&owner.rooms.config(), Instant::now()));
    let local = |room: LocalRoom, _: Attempt| async move {
        roomkeeper_transfer::import_step(&room, step.clone()).await
    };
    let remote = |_: Owner, _: Attempt| std::future::pending::<Relayed<StepOutcome>>();
    owner.rooms.call(call, local, remote).await.map_err(|error| Failure::from(error).error)
}

#[tokio::test(start_paused = true)]
async fn repeated_step_does_not_count_its_own_files() {
    let (_cluster, node) = one_node_with(|config| config.files.shard_max_bytes = 8).await;
    let mut reader = Reader::default();
    reader.feed(Some(sample(5).as_bytes()));
    reader.feed(None);
    let Some(Part::Header(header)) = reader.read().unwrap() else { panic!("no header") };
    let mut records = Vec::new();
    while let Some(Part::Record(record)) = reader.read().unwrap() {
        records.push(record);
    }
    let begun = run_step(&node, &Step::Begin { header, replace: false }.encode()).await;
    let Ok(StepOutcome::Staged(life)) = begun else { panic!("{begun:?}") };
    let step = Step::Add { life, before: 0, records }.encode();
    for _ in 0..2 {
        let outcome = run_step(&node, &step).await;
        assert!(matches!(outcome, Ok(StepOutcome::Staged(_))), "{outcome:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn nearly_full_disk_refuses_an_import_only_for_embedded_bytes() {
    let (_cluster, node) = one_node().await;
    *node.node.full_replica.lock() = Some(roomkeeper_types::NodeId(2));
    let answer = import(&node, "a", &sample(5)).await;
    assert!(reason(&answer).contains("nearly full"), "{answer}");
    assert_eq!(import(&node, "a", &sample(0)).await["messages"], 1);
    node.rooms.use_file_store(FileStore::in_memory());
    assert_eq!(import(&node, "b", &sample(5)).await["messages"], 1);
}
