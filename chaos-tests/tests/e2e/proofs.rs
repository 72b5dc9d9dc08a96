//! Messages that can be proven, checked by others: `signed_note` and `tlog_tiles` of Cloudflare, by which public logs of Certificate
//! Transparency run. The claims: **they accept what `roomkeeper audit export` writes, also across a change of owner, and refuse it
//! with any byte changed.** A witness that relies on them signs only logs that keep what they had.

use std::io;
use std::path::Path;

use anyhow::{Context, Result, anyhow, ensure};
use chaos_tests::cluster::Cluster;
use chaos_tests::scratch::Scratch;
use parking_lot::Mutex;
use roomkeeper_auth::{NoteKey, NoteSigner};
use roomkeeper_types::RoomName;
use serde_json::Value;
use signed_note::{Note, StandardVerifier, VerifierList};
use tlog_tiles::{Checkpoint, Hash, check_record, check_tree, record_hash};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use super::documents::python;

/// The checkpoint of a note that this key has signed.
fn read_checkpoint(note: &str, key: &str) -> Result<Checkpoint> {
    let note = Note::from_bytes(note.as_bytes())?;
    note.verify(&VerifierList::new(vec![Box::new(StandardVerifier::new(key)?)]))?;
    Checkpoint::from_bytes(note.text()).map_err(|error| anyhow!("{error}"))
}

fn hashes<'h>(proof: impl IntoIterator<Item = &'h str>) -> Result<Vec<Hash>> {
    proof.into_iter().map(|hash| Ok(Hash::parse_hash(hash)?)).collect()
}

fn proof_of(line: &Value) -> Result<Vec<Hash>> {
    let proof = line["proof"].as_array().context("no proof")?;
    hashes(proof.iter().map(|hash| hash.as_str().unwrap_or_default()))
}

/// Checks a file as its description says. Returns the offsets of its messages, and the size of an earlier checkpoint.
fn check(file: &str, key: &str) -> Result<(Vec<u64>, Option<u64>)> {
    let mut lines = file.lines().peekable();
    let head: Value = serde_json::from_str(lines.next().context("no line")?)?;
    let checkpoint = read_checkpoint(head["checkpoint"].as_str().context("not a checkpoint")?, key)?;
    let (size, root) = (checkpoint.size(), *checkpoint.hash());
    let mut earlier = None;
    if let Some(line) = lines.next_if(|line| line.starts_with(r#"{"earlier":"#)) {
        let line: Value = serde_json::from_str(line)?;
        let before = read_checkpoint(line["earlier"].as_str().context("no note")?, key)?;
        ensure!(before.origin() == checkpoint.origin());
        check_tree(&proof_of(&line)?, size, root, before.size(), *before.hash())?;
        earlier = Some(before.size());
    }
    let mut offsets = Vec::new();
    while let Some(message) = lines.next() {
        let offset = serde_json::from_str::<Value>(message)?["offset"].as_u64().context("no offset")?;
        let proof = proof_of(&serde_json::from_str(lines.next().context("no proof")?)?)?;
        let index = offset.checked_sub(1).context("offset 0")?;
        check_record(&proof, size, root, index, record_hash(message.as_bytes()))?;
        offsets.push(offset);
    }
    Ok((offsets, earlier))
}

/// Signs what it has seen of one log (C2SP tlog-witness).
struct Witness {
    signer: NoteSigner,
    /// Of the cluster.
    key: String,
    seen: Mutex<(u64, Hash)>,
}

impl Witness {
    fn add(&self, body: &str) -> Result<(u16, String)> {
        let (request, note) = body.split_once("\n\n").context("not a checkpoint")?;
        let mut lines = request.lines();
        let old: u64 =
            lines.next().and_then(|old| old.strip_prefix("old ")).context("no old size")?.parse()?;
        let checkpoint = read_checkpoint(note, &self.key)?;
        let mut seen = self.seen.lock();
        if old != seen.0 {
            return Ok((409, format!("{}\n", seen.0)));
        }
        if old > 0 {
            check_tree(&hashes(lines)?, checkpoint.size(), *checkpoint.hash(), old, seen.1)?;
        }
        *seen = (checkpoint.size(), *checkpoint.hash());
        let text = note.split_once("\n\n").context("no signatures")?.0.to_owned() + "\n";
        Ok((200, self.signer.cosign(&text, 1_800_000_000)))
    }

    async fn serve(&self, listener: TcpListener) -> io::Result<()> {
        loop {
            let (mut socket, _) = listener.accept().await?;
            let (reader, mut writer) = socket.split();
            let (mut reader, mut line, mut len) = (BufReader::new(reader), String::new(), 0);
            while reader.read_line(&mut line).await? > 2 {
                if let Some(said) = line.to_lowercase().strip_prefix("content-length: ") {
                    len = said.trim().parse().unwrap();
                }
                line.clear();
            }
            let mut body = vec![0; len];
            reader.read_exact(&mut body).await?;
            let answer = self.add(std::str::from_utf8(&body).unwrap());
            let (status, text) = answer.unwrap_or_else(|error| (422, error.to_string()));
            let head =
                format!("HTTP/1.1 {status} -\r\ncontent-length: {}\r\nconnection: close\r\n\r\n", text.len());
            writer.write_all((head + &text).as_bytes()).await?;
        }
    }
}

async fn run(cluster: &Cluster, args: &[&str]) -> String {
    let (code, said) = cluster.roomkeeper(args).await.unwrap();
    assert_eq!(code, 0, "{args:?}: {said}");
    said
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_is_accepted_by_another_implementation_and_refused_with_any_byte_changed() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let room: RoomName = "ledger".parse().unwrap();
    run(&cluster, &["audit", "enable-proofs"]).await;
    run(&cluster, &["room", "create", "ledger", "--proofs"]).await;
    for message in ["one", "two", "three"] {
        run(&cluster, &["room", "publish", "ledger", message]).await;
    }
    let folder = Scratch::new().unwrap();
    let (first, second) = (folder.path().join("first"), folder.path().join("second"));
    run(&cluster, &["audit", "export", "ledger", "--out", text(&first)]).await;
    let key = run(&cluster, &["audit", "key"]).await;

    cluster.kill9(cluster.owner_of(&room).await.unwrap()).await.unwrap();
    for message in ["four", "five"] {
        run(&cluster, &["room", "publish", "ledger", message]).await;
    }
    let signer = NoteSigner::new("witness.example".to_owned(), &[9; 32]);
    let witness_key: NoteKey = signer.witness_key();
    let witness = Witness { signer, key: key.clone(), seen: Mutex::new((0, Hash::default())) };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { witness.serve(listener).await });
    // It sees an earlier state of the log first.
    run(&cluster, &["audit", "export", "ledger", "--out", text(&second), "--witness", &url]).await;
    run(&cluster, &["room", "publish", "ledger", "six"]).await;
    let since = ["--since", text(&first), "--witness", &url];
    run(&cluster, &[&["audit", "export", "ledger", "--out", text(&second)][..], &since].concat()).await;

    let file = std::fs::read_to_string(&second).unwrap();
    assert_eq!(check(&file, &key).unwrap(), (vec![1, 2, 3, 4, 5, 6], Some(3)));
    let verify = ["audit", "verify", text(&second), "--key", &key, "--witness", &witness_key.to_string()];
    let said = run(&cluster, &verify).await;
    for told in [
        "This file has 6 messages of it, unchanged: offsets 1 to 6",
        "all that it ever had",
        "Of the 3 messages",
        "witness.example saw",
    ] {
        assert!(said.contains(told), "{told}: {said}");
    }

    // So does the program of the documents, which needs nothing but SHA-256 and Ed25519.
    let python = |file: &Path| {
        let file = file.to_owned();
        let args = ["../docs/examples/verify.py".to_owned(), text(&file).to_owned(), key.clone()];
        async move { python("python").await.args(args).output().await.unwrap() }
    };
    let said = python(&second).await;
    assert_eq!(String::from_utf8_lossy(&said.stdout), "6 messages are in a log of 6\n", "{said:?}");

    // The checkpoints, in the first two lines, have signatures that others pass over. Our own test changes those.
    let (checkpoints, _) = file.match_indices('\n').nth(1).unwrap();
    for at in checkpoints + 1..file.len() {
        let mut changed = file.clone().into_bytes();
        changed[at] ^= 1;
        if let Ok(changed) = String::from_utf8(changed) {
            assert!(check(&changed, &key).is_err(), "byte {at}: {changed}");
        }
    }
    std::fs::write(&second, file.replacen("four", "flour", 1)).unwrap();
    let (code, said) = cluster.roomkeeper(&verify).await.unwrap();
    assert_eq!(code, 1, "{said}");
    assert!(said.contains("not proven: line 9: the message does not match the log"), "{said}");
    let said = python(&second).await;
    assert!(
        String::from_utf8_lossy(&said.stderr).contains("line 9: this message is not in the log"),
        "{said:?}"
    );
}
