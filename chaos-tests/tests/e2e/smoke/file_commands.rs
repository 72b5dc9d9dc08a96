//! Files on the command line. The claims: a file that is published through one node comes back whole from another; a download
//! overwrites nothing unless told to; a redaction removes the file and its name.

use std::fs;
use std::path::Path;
use std::process::{Output, Stdio};

use chaos_tests::cluster::Cluster;
use chaos_tests::scratch::Scratch;
use serde_json::{Value, json};

/// `roomkeeper room` in a folder, connected to one node.
struct Shell<'a> {
    folder: &'a Path,
    url: String,
}

impl Shell<'_> {
    /// The line's arguments have no blanks.
    async fn output(&self, line: &str) -> Output {
        let mut command = tokio::process::Command::new(chaos_tests::binary::roomkeeper().unwrap());
        command.arg("room").args(line.split(' ')).current_dir(self.folder).env("ROOMKEEPER_URL", &self.url);
        command.stdin(Stdio::null()).kill_on_drop(true).output().await.unwrap()
    }

    async fn run(&self, line: &str) -> String {
        let output = self.output(line).await;
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    async fn fail(&self, line: &str) -> String {
        let output = self.output(line).await;
        assert!(!output.status.success(), "{line}");
        String::from_utf8(output.stderr).unwrap()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn file_is_published_found_downloaded_and_redacted() {
    let cluster = Cluster::start(3).await.unwrap();
    let outgoing = Scratch::new().unwrap();
    let incoming = Scratch::new().unwrap();
    let sender = Shell { folder: outgoing.path(), url: cluster.url(0) };
    let reader = Shell { folder: incoming.path(), url: cluster.url(1) };
    let report: String = (0..100_000).map(|line: u32| line.to_string() + "\n").collect();
    fs::write(outgoing.path().join("résumé.txt"), &report).unwrap();
    fs::write(outgoing.path().join(".empty"), "").unwrap();

    assert_eq!(sender.run("publish team hello").await, "1\n");
    assert!(sender.fail("publish team --file .empty --file missing").await.contains("cannot read missing"));
    assert_eq!(sender.run("publish team --file résumé.txt --file .empty").await, "2\n");

    // One object: the first message has no file.
    let hit: Value = serde_json::from_str(&reader.run("search --has file --json").await).unwrap();
    let files = &hit["message"]["files"];
    let id = files[0]["id"].as_str().unwrap();
    assert_eq!(
        files[0],
        json!({ "id": id, "name": "résumé.txt", "type": "text/plain", "size": report.len() })
    );
    for line in ["read team", "tail team --from 2 --count 1"] {
        let shown = reader.run(line).await;
        assert!(shown.contains(&format!("\n  file {id}  ")) && shown.contains("résumé.txt\n"), "{shown}");
    }

    let download = format!("download team {id}");
    let saved = incoming.path().join("résumé.txt");
    fs::write(&saved, "mine").unwrap();
    assert!(reader.fail(&download).await.contains("it exists"));
    assert_eq!(fs::read_to_string(&saved).unwrap(), "mine");
    reader.run(&format!("{download} --output résumé.txt --force")).await;
    let copies = [fs::read_to_string(&saved).unwrap(), reader.run(&format!("{download} --output -")).await];
    assert!(copies.iter().all(|copy| *copy == report));
    reader.run(&format!("download team {}", files[1]["id"].as_str().unwrap())).await;
    assert_eq!(fs::read_to_string(incoming.path().join("_.empty")).unwrap(), "");

    sender.run("redact team 2").await;
    assert!(reader.fail(&format!("{download} --output again")).await.contains("no file"));
    assert!(!incoming.path().join("again").exists());
    assert!(!reader.run("read team --json").await.contains("résumé"));
}
