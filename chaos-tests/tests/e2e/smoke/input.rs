//! `room publish` reads standard input. The claims: every form of a file stores the messages of the clean one; an error names its line
//! after the lines before it are stored; an app's refusal is printed as text.

use std::process::Stdio;

use chaos_tests::cluster::Cluster;
use chaos_tests::scratch::Scratch;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;

/// Standard output and standard error of `room publish`.
pub(super) async fn publish(cluster: &Cluster, args: &[&str], input: &[u8]) -> [String; 2] {
    let mut command = tokio::process::Command::new(chaos_tests::binary::roomkeeper().unwrap());
    command.args(["room", "publish"]).args(args).env("ROOMKEEPER_URL", format!("{}\r", cluster.url(0)));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).await.unwrap();
    let output = child.wait_with_output().await.unwrap();
    assert_eq!(output.status.success(), output.stderr.is_empty(), "{output:?}");
    [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn publish_reads_files_as_people_save_them_and_names_the_line_of_an_error() {
    let cluster = Cluster::start(1).await.unwrap();
    let text: Vec<u8> = "\u{feff}é\r\n\r\n b\r\n\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(publish(&cluster, &["a"], &text).await, ["1\n2\n3\n", ""]);
    let lines = "\u{feff}{\"n\":1} \r\n\r\n\"\u{202e}\"\r\n{n:3}\r\n4\r\n";
    let [offsets, error] = publish(&cluster, &["a", "--data"], lines.as_bytes()).await;
    assert_eq!(offsets, "4\n5\n");
    assert!(error.starts_with("error: line 4 of standard input") && !error.contains("line 1"), "{error}");
    let tail = ["room", "tail", "a", "--from", "beginning", "--count", "5", "--json"];
    let (_, said) = cluster.roomkeeper(&tail).await.unwrap();
    let data = said.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["data"].take());
    assert_eq!(data.collect::<Value>(), json!(["é", "", " b", { "n": 1 }, "\u{202e}"]));

    let folder = Scratch::new().unwrap();
    let app = "import { app, refuse } from 'roomkeeper:app';\nexport default app({ on: { say({ t }) { refuse(t) } } });";
    std::fs::write(folder.path().join("echo.js"), format!("\u{feff}{app}")).unwrap();
    let (code, said) = cluster.roomkeeper(&["app", "deploy", folder.path().to_str().unwrap()]).await.unwrap();
    assert_eq!(code, 0, "{said}");
    let event = br#"{"type":"say","t":"\u001b[31mR\nFORGED"}"#;
    let [_, error] = publish(&cluster, &["echo:a", "--data"], event).await;
    assert!(error.contains(r"\u001b[31mR\u000aFORGED"), "{error}");
}
