//! Grants, edits, redactions and streams with the command line and the Rust SDK, against a real node.

use chaos_tests::cluster::Cluster;
use chaos_tests::scratch::Scratch;
use futures::StreamExt;
use roomkeeper_client::Notice;
use roomkeeper_client::protocol::Rooms;
use roomkeeper_client::types::{RoomName, UserId};
use serde_json::{Value, json};

use super::input::publish;

/// What a successful command prints. Its arguments have no blanks.
async fn run(cluster: &Cluster, line: &str) -> String {
    let (code, said) = cluster.roomkeeper(&line.split(' ').collect::<Vec<_>>()).await.unwrap();
    assert_eq!(code, 0, "{line}: {said}");
    said
}

/// These fields of each object that a command prints.
async fn fields(cluster: &Cluster, line: &str, names: &[&str]) -> Value {
    let pick = |object: Value| names.iter().map(|name| object[name].clone()).collect::<Value>();
    run(cluster, line).await.lines().map(|line| pick(serde_json::from_str(line).unwrap())).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_is_invited_sees_edits_and_redactions_and_is_removed() {
    let cluster = Cluster::start(1).await.unwrap();
    let (team, bob): (RoomName, UserId) = ("team".parse().unwrap(), "bob".parse().unwrap());
    let client = cluster.client().as_user(bob.clone());
    let mut notices = client.notices(&bob).await.unwrap();

    run(&cluster, "audit enable-proofs").await;
    run(&cluster, "room create team --access granted --proofs").await;
    assert!(run(&cluster, "room show team").await.contains("access    granted"));
    run(&cluster, "room publish team secret").await;
    run(&cluster, "room grant team bob --since now --actions subscribe,history").await;
    assert_eq!(notices.next().await.unwrap().unwrap(), Notice::Granted(team.clone()));
    let grants = fields(&cluster, "room grants team --json", &["user", "actions"]).await;
    assert_eq!((&grants[0], &grants[1][0]), (&json!(["bob", ["subscribe", "history"]]), &json!("cli")));

    assert_eq!(run(&cluster, "room publish team helo").await, "3");
    assert_eq!(run(&cluster, "room edit team 3 hello").await, "4");
    assert_eq!(run(&cluster, "room redact team 1").await, "5");
    let tail = "room tail team --from beginning --count 5 --json";
    let expected = json!([
        [null, null, null, true],
        ["grant", null, null, null],
        [null, "helo", null, null],
        ["edit", null, "hello", null],
        ["redaction", null, null, null],
    ]);
    assert_eq!(fields(&cluster, tail, &["kind", "data", "content", "redacted"]).await, expected);
    let listed = fields(&cluster, "room list --granted --user bob --json", &["room", "unread", "last"]).await;
    assert_eq!(
        [&listed[0][0], &listed[0][1], &listed[0][2]["data"]],
        [&json!("team"), &json!(1), &json!("hello")]
    );

    let folder = Scratch::new().unwrap();
    let file = folder.path().join("team.jsonl").display().to_string();
    assert!(run(&cluster, &format!("audit export team --out {file}")).await.contains("left out 1 message"));
    let key = run(&cluster, "audit key").await;
    let proven = run(&cluster, &format!("audit verify {file} --key {key}")).await;
    assert!(proven.contains("offsets 2 to 5, without a gap"), "{proven}");

    run(&cluster, "room revoke team bob").await;
    assert_eq!(notices.next().await.unwrap().unwrap(), Notice::Revoked(team.clone()));
    assert_eq!(client.rooms(&Rooms { granted: true, ..Rooms::default() }).await.unwrap().rooms, []);
    assert!(client.grants(&team).await.unwrap_err().is_missing_grant());
    let (code, said) = cluster.roomkeeper(&["room", "revoke", "team", "bob"]).await.unwrap();
    assert!(code != 0 && said.contains("bob has no grant in team"), "{said}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_in_a_thread_is_read_and_counted_as_one_message() {
    let cluster = Cluster::start(1).await.unwrap();
    for line in ["create team --access granted", "publish team helo", "edit team 1 hello", "grant team bob"] {
        run(&cluster, &format!("room {line}")).await;
    }
    assert_eq!(publish(&cluster, &["team", "--stream", "--thread", "1"], b"a\nb\x1b\n").await, ["4\n", ""]);
    let [_, error] = publish(&cluster, &["team", "--stream", "--data"], b"1\n2\n{\n").await;
    assert!(error.contains("unfinished") && error.contains("line 3"), "{error}");

    let read =
        fields(&cluster, "room read team --at 2020-01-01 --json", &["data", "replies", "parts", "progress"])
            .await;
    let expected = json!([
        ["hello", 1, null, null],
        ["a", null, ["\nb\u{1b}", ""], "ended"],
        [1, null, [2], "streaming"]
    ]);
    assert_eq!(read, expected);
    let thread = run(&cluster, "room read team --thread 1").await;
    assert!(thread.starts_with("4 ") && thread.ends_with("[reply] <cli> a\n    b\\u001b"), "{thread}");
    let steps = fields(&cluster, "room tail team --from 4 --count 3 --json", &["stream"]).await;
    assert_eq!(steps, json!([["open"], ["part"], ["end"]]));
    assert_eq!(
        fields(&cluster, "room inbox --user bob --json", &["room", "unread"]).await,
        json!([["team", 3]])
    );
}
