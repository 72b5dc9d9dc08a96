//! `roomkeeper user export` and `erase` on real nodes. The claims: **an export has everything that the user stored, an erasure removes
//! it and nothing else, and after the next scrub the user's text is in no node's files**, also of a node that was killed meanwhile.

use std::path::{Path, PathBuf};
use std::time::Duration;

use chaos_tests::cluster::{Cluster, Setup};
use chaos_tests::probe::{Http, Socket, http, socket_url};
use chaos_tests::scratch::Scratch;
use roomkeeper_types::MessageId;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

/// An erasure first waits for `gateway.hold`. The tests' sockets answer no pings while a command runs.
pub(crate) const ONE_NODE: [(&str, &str); 2] =
    [("ROOMKEEPER_GATEWAY_HOLD", "2s"), ("ROOMKEEPER_GATEWAY_PING_INTERVAL", "5m")];
/// Repetitive, so that only a search that decompresses finds them in a table.
pub(crate) const SECRET: &str = "secret-of-ann-secret-of-ann-secret-of-ann-secret-of-ann";
pub(crate) const OTHER: &str = "words-of-bob-words-of-bob-words-of-bob-words-of-bob";

const ROSTER: &str = r#"
import { app, table } from "roomkeeper:app";
const members = table("members");
export default app({
  on: { add: ({ user }) => void members.set(user, true) },
  told: {
    erased({ user }, { room }) {
      if (room.name === "roster:broken") throw new Error("a bug");
      members.delete(user);
    },
  },
  views: { members: () => members.list().map(([user]) => user) },
});"#;
const DEAF: &str = r#"import { app } from "roomkeeper:app"; export default app({ on: { add() {} } });"#;

pub(crate) async fn run(cluster: &Cluster, args: &[&str]) -> String {
    let (code, said) = cluster.roomkeeper(args).await.unwrap();
    assert_eq!(code, 0, "{args:?}: {said}");
    said
}

pub(crate) async fn connect(cluster: &Cluster, user: &str) -> Socket {
    let mut socket = Socket::open(&socket_url(&cluster.url(0), "/v1/ws"), &[]).await.unwrap();
    socket.ok("hello", json!({ "user": user })).await.unwrap();
    socket
}

pub(crate) async fn publish(socket: &mut Socket, room: &str, data: Value) -> MessageId {
    let id = MessageId::generate();
    socket.ok("publish", json!({ "room": room, "messages": [{ "id": id, "data": data }] })).await.unwrap();
    id
}

pub(crate) async fn history(socket: &mut Socket, room: &str) -> Vec<Value> {
    let page = socket.ok("history", json!({ "room": room, "from": "beginning" })).await.unwrap();
    page["items"].as_array().unwrap().clone()
}

/// The lines between an export's first and last one.
async fn export(cluster: &Cluster, user: &str) -> Vec<Value> {
    let scratch = Scratch::new().unwrap();
    let file = scratch.path().join("export");
    run(cluster, &["user", "export", user, file.to_str().unwrap()]).await;
    let text = std::fs::read_to_string(file).unwrap();
    let mut lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(lines.remove(0)["export"]["user"], user);
    assert_eq!(lines.pop().unwrap()["end"]["lines"], lines.len());
    lines
}

/// What erasing each of the users would remove.
pub(crate) async fn previews(cluster: &Cluster, users: &[&str]) -> Value {
    let url = format!("http://{}/v1/erasure-previews", cluster.addresses(0).admin);
    let request = http().build().unwrap().post(url).header("roomkeeper-admin", "test");
    let lines = request.json(&json!({ "users": users })).send().await.unwrap().text().await.unwrap();
    let last: Value = serde_json::from_str(lines.lines().last().unwrap()).unwrap();
    last.get("previews").unwrap_or_else(|| panic!("{lines}")).clone()
}

fn count(lines: &[Value], kind: &str) -> usize {
    lines.iter().filter(|line| line.get(kind).is_some()).count()
}

/// Decodes LZ4 sequences into `out`, until it has `size` bytes.
fn decompress(bytes: &[u8], size: usize, out: &mut Vec<u8>) -> Option<()> {
    fn length(input: &mut impl Iterator<Item = usize>, mut length: usize) -> Option<usize> {
        let mut has_more = length == 15;
        while has_more {
            let byte = input.next()?;
            (length, has_more) = (length + byte, byte == 255);
        }
        Some(length)
    }
    let mut input = bytes.iter().map(|byte| usize::from(*byte));
    loop {
        let token = input.next()?;
        for _ in 0..length(&mut input, token >> 4)? {
            out.push(input.next()? as u8);
        }
        if out.len() >= size {
            return (out.len() == size).then_some(());
        }
        let distance = Some(input.next()? | input.next()? << 8).filter(|distance| *distance > 0)?;
        let from = out.len().checked_sub(distance)?;
        for at in from..from + 4 + length(&mut input, token & 15)? {
            out.push(out[at]);
        }
    }
}

/// Decodes a block of a table, if one begins here: its size as a varint, then LZ4 sequences.
fn table_block(bytes: &[u8]) -> Option<Vec<u8>> {
    let digits = 1 + bytes.iter().take(3).position(|byte| *byte < 128)?;
    let size = bytes[..digits].iter().rev().fold(0, |size, byte| size << 7 | usize::from(byte & 127));
    let mut block = Vec::new();
    decompress(&bytes[digits..], size, &mut block).map(|()| block)
}

/// Decodes as much as is left of a compressed block of messages, if one begins here. A log may divide it, or overwrite its end.
fn message_block(bytes: &[u8]) -> Option<Vec<u8>> {
    let [2, 0, 0, high, low, sequences @ ..] = bytes else { return None };
    let mut block = Vec::new();
    let size = usize::from(u16::from_be_bytes([*high, *low]));
    let is_whole = decompress(&sequences[..sequences.len().min(2 * size)], size, &mut block).is_some();
    (is_whole || !block.is_empty()).then_some(block)
}

/// The files below `dir` that have the text, in plain or in a compressed block at any position.
fn files_with(dir: &Path, text: &str) -> Vec<PathBuf> {
    files_where(dir, &mut |bytes| String::from_utf8_lossy(bytes).contains(text))
}

/// The files below `dir` whose bytes, or one of whose compressed blocks, pass the test.
pub(crate) fn files_where(dir: &Path, is_match: &mut dyn FnMut(&[u8]) -> bool) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in dir.read_dir().unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            found.extend(files_where(&path, is_match));
        } else if !path.ends_with("ballast") {
            // A running node may have replaced it with a file that is not listed.
            let Ok(bytes) = std::fs::read(&path) else { return vec![path] };
            let is_table = path.extension().is_some_and(|end| end == "sst");
            let mut blocks = (0..bytes.len()).filter_map(|at| table_block(&bytes[at..]));
            let mut has_match = |bytes: &[u8]| {
                is_match(bytes)
                    || (0..bytes.len()).filter_map(|at| message_block(&bytes[at..])).any(|it| is_match(&it))
            };
            found.extend(
                (has_match(&bytes) || is_table && blocks.any(|block| has_match(&block))).then_some(path),
            );
        }
    }
    found
}

pub(crate) async fn wait_until_scrubbed(cluster: &Cluster, node: usize) {
    let left = || files_with(&cluster.data_dir(node), SECRET);
    let scrubbed = async {
        while !left().is_empty() {
            sleep(Duration::from_millis(500)).await;
        }
    };
    assert!(timeout(Duration::from_secs(120), scrubbed).await.is_ok(), "{:?}", left());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erased_text_leaves_the_files_of_all_nodes_though_one_is_killed() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let (mut ann, mut bob) = (connect(&cluster, "ann").await, connect(&cluster, "bob").await);
    let rooms: Vec<String> = (0..4).map(|number| format!("chat:{number}")).collect();
    for room in &rooms {
        publish(&mut ann, room, json!(SECRET)).await;
        publish(&mut bob, room, json!(OTHER)).await;
    }
    publish(&mut ann, "~ann:notes", json!(SECRET)).await;
    let short_rooms: Vec<String> = (0..16).map(|number| format!("short:{number}")).collect();
    for room in &short_rooms {
        bob.ok("create", json!({ "room": room, "options": { "retain_messages": 1 } })).await.unwrap();
        publish(&mut ann, room, json!(SECRET)).await;
    }

    // A stopping node flushes its rows.
    cluster.change_settings(&[("ROOMKEEPER_DISK_SCRUB_INTERVAL", "3s")], true);
    for node in 0..3 {
        cluster.stop(node).await.unwrap();
        for folder in ["data", "log"] {
            let files = files_with(&cluster.data_dir(node).join(folder), SECRET);
            assert!(!files.is_empty(), "the search finds nothing in {folder} of node {node}");
        }
        cluster.start_node(node).await.unwrap();
    }
    // No room shows these messages any more, but the tables do.
    let mut bob = connect(&cluster, "bob").await;
    for room in &short_rooms {
        publish(&mut bob, room, json!("trims ann's message")).await;
    }
    assert_eq!(count(&export(&cluster, "ann").await, "item"), 5);
    let preview = &previews(&cluster, &["ann"]).await[0];
    assert_eq!([&preview["messages"], &preview["rooms"], &preview["private_rooms"]], [4, 20, 1]);

    // The node that begins the erasure, and owns one of the rooms, dies.
    let killed = cluster.owner_of(&rooms[0].parse().unwrap()).await.unwrap();
    let admin = Http::new(format!("http://{}", cluster.addresses(killed).admin))
        .unwrap()
        .with("roomkeeper-admin", "test")
        .with("content-type", "application/json");
    let begun = admin.post("/v1/erasures/~ann", &json!({ "revoke_for_ms": 3_600_000 })).await.unwrap();
    assert_eq!(begun.status, 200, "{}", begun.body);
    cluster.kill9(killed).await.unwrap();
    for node in cluster.running() {
        wait_until_scrubbed(&cluster, node).await;
    }
    assert!(!files_with(&cluster.data_dir(killed), SECRET).is_empty());
    cluster.start_node(killed).await.unwrap();
    wait_until_scrubbed(&cluster, killed).await;

    let mut bob = connect(&cluster, "bob").await;
    for room in &rooms {
        let items = history(&mut bob, room).await;
        assert_eq!(
            json!([items[0]["redacted"], items[1]["data"], items[3]["kind"]]),
            json!([true, OTHER, "erasure"])
        );
    }
    for node in 0..3 {
        cluster.stop(node).await.unwrap();
    }
    for node in 0..3 {
        assert_eq!(files_with(&cluster.data_dir(node), SECRET), Vec::<PathBuf>::new());
        assert!(!files_with(&cluster.data_dir(node).join("data"), OTHER).is_empty());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erased_text_leaves_the_compressed_blocks_of_the_log_and_the_heap() {
    let mut cluster = Cluster::start_with_settings(Setup::plain(1), &ONE_NODE).await.unwrap();
    for (user, text) in [("ann", SECRET), ("bob", OTHER)] {
        let message = |_| json!({ "id": MessageId::generate(), "data": text.repeat(20) });
        let publish = json!({ "room": "busy", "messages": Vec::from_iter((0..50).map(message)) });
        connect(&cluster, user).await.ok("publish", publish).await.unwrap();
    }
    cluster.change_settings(&[("ROOMKEEPER_DISK_SCRUB_INTERVAL", "3s")], true);
    cluster.stop(0).await.unwrap();
    for folder in ["data", "log"] {
        let mut is_in_block = |bytes: &[u8]| {
            let mut blocks = (0..bytes.len()).filter_map(|at| message_block(&bytes[at..]));
            blocks.any(|block| String::from_utf8_lossy(&block).contains(SECRET))
        };
        let files = files_where(&cluster.data_dir(0).join(folder), &mut is_in_block);
        assert!(!files.is_empty(), "the search finds no compressed block in {folder}");
    }
    cluster.start_node(0).await.unwrap();

    run(&cluster, &["user", "erase", "ann", "--yes"]).await;
    wait_until_scrubbed(&cluster, 0).await;
    let items = history(&mut connect(&cluster, "bob").await, "busy").await;
    assert!(items[..50].iter().all(|item| item["redacted"] == true));
    assert!(items[50..100].iter().all(|item| item["data"] == OTHER.repeat(20)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_and_erasure_cover_all_that_a_user_has_and_nothing_of_others() {
    let cluster = Cluster::start_with_settings(Setup::plain(1), &ONE_NODE).await.unwrap();
    // A name that paths and private rooms have to escape.
    let (name, private) = ("corp:ann/ä", "~corp%3Aann/ä:notes");
    let (mut ann, mut bob) = (connect(&cluster, name).await, connect(&cluster, "bob").await);
    ann.ok("join", json!({ "room": "~corp%3Aann/ä:grants", "from": "beginning" })).await.unwrap();
    bob.ok("create", json!({ "room": "team", "options": { "access": "granted" } })).await.unwrap();
    bob.ok("grant", json!({ "room": "team", "user": name })).await.unwrap();
    let id = publish(&mut ann, "team", json!("first")).await;
    let edit = json!({ "id": MessageId::generate(), "ref": id, "data": "second" });
    ann.ok("edit", json!({ "room": "team", "messages": [edit] })).await.unwrap();
    publish(&mut bob, "team", json!(OTHER)).await;
    publish(&mut ann, private, json!("note")).await;
    // Several pages of a walk, with several steps each.
    for _ in 0..80 {
        let messages: Vec<Value> =
            (0..100).map(|_| json!({ "id": MessageId::generate(), "data": "many" })).collect();
        ann.ok("publish", json!({ "room": "long", "messages": messages })).await.unwrap();
    }
    for socket in [&mut ann, &mut bob] {
        socket.ok("commit", json!({ "room": "long", "consumer": "phone", "offset": 7 })).await.unwrap();
        let held = json!([{ "id": MessageId::generate(), "data": "held" }]);
        socket.ok("publish", json!({ "room": "long", "messages": held, "hold_ms": 300_000 })).await.unwrap();
    }
    ann.messages("~corp%3Aann/ä:grants", 1).await.unwrap();

    let kinds =
        |lines: &[Value]| ["item", "private_room", "grant", "cursor", "hold"].map(|kind| count(lines, kind));
    let (lines, of_bob) = (export(&cluster, name).await, export(&cluster, "bob").await);
    assert_eq!(kinds(&lines), [8_004, 2, 1, 1, 1]);
    let edit = &lines.iter().find(|line| line["item"]["kind"] == "edit").unwrap()["item"];
    assert_eq!(json!([edit["room"], edit["ref"], edit["data"]]), json!(["team", id, "second"]));

    let figures = |preview: &Value| {
        ["messages", "rooms", "private_rooms", "grants", "cursors", "holds"]
            .map(|it| preview[it].as_u64().unwrap())
    };
    let found = previews(&cluster, &[name, "nobody"]).await;
    assert_eq!([figures(&found[0]), figures(&found[1])], [[8_002, 2, 2, 1, 1, 1], [0; 6]]);

    let (code, said) = cluster.roomkeeper(&["user", "erase", name]).await.unwrap();
    assert!(code != 0 && said.contains("pass --yes"), "{said}");
    let said = run(&cluster, &["user", "erase", name, "--yes"]).await;
    assert!(
        said.contains("8002 messages, 2 private rooms, 0 sessions, 1 grant, 1 cursor, 1 hold."),
        "{said}"
    );
    assert_eq!(export(&cluster, name).await, Vec::<Value>::new());
    let long = run(&cluster, &["room", "export", "long"]).await;
    assert!(!long.contains("many") && !long.contains("corp:ann"));
    assert_eq!(export(&cluster, "bob").await, of_bob);
    assert_eq!(previews(&cluster, &[name]).await[0], found[1]);
    assert!(run(&cluster, &["token", "revocations"]).await.contains(name));
    assert!(run(&cluster, &["user", "erased"]).await.contains(name));

    // What a new owner does that finds a shard half done.
    let before = history(&mut bob, "team").await;
    assert!(run(&cluster, &["user", "erase", name, "--yes"]).await.contains("0 messages, 0 private rooms"));
    assert_eq!(history(&mut bob, "team").await, before);

    bob.ok("join", json!({ "room": "~cluster:audit", "from": "beginning" })).await.unwrap();
    let acts = Value::from(bob.messages("~cluster:audit", 4).await.unwrap()).to_string();
    assert!(
        acts.contains("POST /v1/backup/users/~bob") && acts.contains("POST /v1/erasures/~corp"),
        "{acts}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erased_user_is_succeeded_and_named_by_no_read_also_after_a_restore() {
    const EVE: &str = "eve@example.com";
    let cluster = Cluster::start_with_settings(Setup::plain(1), &ONE_NODE).await.unwrap();
    run(&cluster, &["audit", "enable-proofs"]).await;
    let (mut eve, mut bob) = (connect(&cluster, EVE).await, connect(&cluster, "bob").await);
    let group = json!({ "room": "group", "members": [{ "user": "bob" }], "receipts": true, "options": { "proofs": true } });
    eve.ok("create", group).await.unwrap();
    eve.ok("create", json!({ "room": "solo", "members": [] })).await.unwrap();
    let question = publish(&mut eve, "group", json!(SECRET)).await;
    let answer = json!({ "id": MessageId::generate(), "ref": question, "data": "noted", "mentions": { "users": [EVE] } });
    bob.ok("publish", json!({ "room": "group", "messages": [answer] })).await.unwrap();
    let reaction = json!({ "id": MessageId::generate(), "ref": answer["id"], "data": "+1", "unread": false });
    eve.ok("publish", json!({ "room": "group", "messages": [reaction] })).await.unwrap();
    let as_user = |user| Http::new(cluster.url(0)).unwrap().with("roomkeeper-user", user);
    let direct =
        as_user("backend").post("/v1/direct", &json!({ "user": EVE, "other": "bob" })).await.unwrap();
    let direct = direct.body["room"].as_str().unwrap();
    let scratch = Scratch::new().unwrap();
    let place = scratch.path().join("place").display().to_string();
    run(&cluster, &["backup", "create", &place]).await;

    let reads = async |room: &str| {
        let mut answers = vec![run(&cluster, &["room", "export", room]).await];
        let proofs = (room == "group").then_some("/proofs");
        for path in ["", "/messages", "/messages?current=true", "/grants", "/views/~cluster:summary"]
            .into_iter()
            .chain(proofs)
        {
            let answer = as_user("bob").get(&format!("/v1/rooms/{room}{path}")).await.unwrap();
            assert_eq!(answer.status, 200, "{path}: {}", answer.body);
            answers.push(answer.body.to_string());
        }
        let hits = as_user("bob").post("/v1/search", &json!({ "q": "noted" })).await.unwrap();
        assert_eq!(hits.status, 200, "{}", hits.body);
        answers.push(hits.body.to_string());
        answers
    };
    assert!(reads("group").await[2..].iter().all(|answer| answer.contains(EVE)));

    let admin = Http::new(format!("http://{}", cluster.addresses(0).admin)).unwrap();
    let admin = admin.with("roomkeeper-admin", "test").with("content-type", "application/json");
    let request = json!({ "revoke_for_ms": 3_600_000, "delete_empty_groups": true });
    let begun = admin.post(&format!("/v1/erasures/~{EVE}"), &request).await.unwrap();
    let alias = begun.body["alias"].as_str().unwrap();
    // It waits for the running erasure.
    run(&cluster, &["user", "erase", EVE, "--yes"]).await;
    // The name's next holder learns when, and drops what the device has from before.
    for (user, is_erased) in [(EVE, true), ("bob", false)] {
        let hello = connect(&cluster, user).await.ok("hello", json!({ "user": user })).await.unwrap();
        assert_eq!(
            hello["erased"].as_u64().is_some_and(|erased| Some(erased) <= hello["time"].as_u64()),
            is_erased
        );
    }
    assert_eq!(as_user("bob").get("/v1/rooms/solo").await.unwrap().code(), "not_found");

    for is_restored in [false, true] {
        for room in ["group", direct] {
            if is_restored {
                run(&cluster, &["backup", "restore", &place, "--room", room, "--replace"]).await;
            }
            let answers = reads(room).await.join("\n");
            assert!(answers.contains(alias) && !answers.contains(EVE), "{answers}");
        }
        bob.ok("describe", json!({ "room": "group", "meta": { "title": "Now mine" } })).await.unwrap();
        let shown = as_user("bob").get(&format!("/v1/rooms/{direct}")).await.unwrap();
        assert_eq!(shown.body["meta"], json!({ "direct": true, "erased": true }));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn apps_that_know_an_erased_user_are_told_and_sessions_are_deleted() {
    let cluster = Cluster::start_with_settings(Setup::plain(1), &ONE_NODE).await.unwrap();
    let scratch = Scratch::new().unwrap();
    for (file, code) in [("roster.js", ROSTER), ("deaf.js", DEAF)] {
        let path = scratch.path().join(file);
        std::fs::write(&path, code).unwrap();
        run(&cluster, &["app", "deploy", path.to_str().unwrap()]).await;
    }
    run(&cluster, &["app", "deploy", "../examples/apps/shop.ts"]).await;
    let (mut ann, mut bob) = (connect(&cluster, "ann").await, connect(&cluster, "bob").await);
    for (room, user) in
        [("roster:a", "ann"), ("roster:a", "anna"), ("roster:b", "anna"), ("roster:broken", "ann")]
    {
        publish(&mut bob, room, json!({ "type": "add", "user": user })).await;
    }
    publish(&mut ann, "deaf:a", json!({ "type": "add" })).await;
    let http = Http::new(cluster.url(0)).unwrap();
    let begun = http.post("/v1/sessions/shop", &json!({ "type": "login", "user": "eve" })).await.unwrap();
    let session = begun.body["room"].as_str().unwrap();
    let visitor = history(&mut bob, session).await[0]["from"].as_str().unwrap().to_owned();

    let (code, said) = cluster.roomkeeper(&["user", "erase", "ann", &visitor, "--yes"]).await.unwrap();
    assert_eq!(code, 1, "{said}");
    for part in [
        "handled `erased` in 1 room",
        "refused `erased` in 1 room",
        "1 room, such as roster:broken",
        "1 session",
    ] {
        assert!(said.contains(part), "{said}");
    }
    let members = bob.ok("watch", json!({ "room": "roster:a", "view": "members" })).await.unwrap();
    assert_eq!(members["value"], json!(["anna"]));
    assert_eq!(history(&mut bob, "roster:b").await.len(), 1);
    let told = history(&mut bob, "roster:a").await.pop().unwrap();
    assert_eq!((&told["from"], told.get("data")), (&json!("~cluster:erasure"), None));
    assert_eq!(http.get(&format!("/v1/rooms/{session}")).await.unwrap().code(), "not_found");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_without_a_quorum_fails_and_leaves_no_file() {
    let (mut cluster, scratch) = (Cluster::start(3).await.unwrap(), Scratch::new().unwrap());
    cluster.kill9_at_once(&[1, 2]).await.unwrap();
    let (file, admin) = (scratch.path().join("export"), cluster.addresses(0).admin.to_string());
    let args = ["user", "export", "ann", file.to_str().unwrap(), "--admin", &admin];
    let (code, said) = cluster.roomkeeper(&args).await.unwrap();
    assert!(code != 0 && said.contains("incomplete") && said.contains("shard s0 cannot be read"), "{said}");
    assert_eq!(scratch.path().read_dir().unwrap().count(), 0);
}
