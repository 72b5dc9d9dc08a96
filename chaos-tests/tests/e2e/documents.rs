//! What `docs/` says is what a server does: the examples, the OpenAPI and the AsyncAPI document are carried out and
//! checked against running nodes, by clients that are not ours.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use chaos_tests::cluster::Cluster;
use chaos_tests::probe::{Socket, socket_url};
use roomkeeper_types::MessageId;
use serde_json::json;
use tokio::process::Command;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

/// Runs a program to its end; what it printed.
async fn run(command: &mut Command) -> String {
    let output = command.current_dir(root()).stdin(Stdio::null()).output().await.unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (out, err) = (text(&output.stdout), text(&output.stderr));
    assert!(output.status.success(), "{command:?}: {}\n{out}\n{err}", output.status);
    out
}

/// A program of the Python environment that tools/python.sh makes.
pub(super) async fn python(program: &str) -> Command {
    let dir = run(&mut Command::new("tools/python.sh")).await;
    Command::new(Path::new(dir.trim()).join("bin").join(program))
}

fn sockets_of(cluster: &Cluster, node: usize) -> String {
    socket_url(&cluster.url(node), "")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn python_script_with_a_plain_websocket_speaks_to_a_room_from_every_node() {
    let cluster = &Cluster::start(3).await.unwrap();
    cluster.wait_owners_settled().await.unwrap();
    for node in 0..3 {
        let base = sockets_of(cluster, node);
        let mut python = python("python").await;
        let script = python.args(["docs/examples/room.py", base.as_str(), "python", "ann", "hello"]);
        let said = run(script).await;
        let offset = node + 1;
        assert!(said.contains(&format!("stored at offset {offset}")), "{said}");
        assert_eq!(said.matches("ann: {'text': 'hello'}").count(), offset, "{said}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn curl_alone_creates_publishes_reads_sees_presence_and_deletes() {
    let cluster = &Cluster::start(3).await.unwrap();
    cluster.wait_owners_settled().await.unwrap();
    for node in 0..3 {
        let room = format!("curl-{node}");
        let path = format!("/v1/rooms/{room}/ws?route=proxy");
        // Somebody to be seen: waits until the room is there, which the script creates, so that it has to exist.
        let base = cluster.url(node);
        let said = run(Command::new("docs/examples/room.sh").args([base.as_str(), room.as_str()])).await;
        let lines: Vec<&str> = said.lines().collect();
        let answer = |name: &str| {
            let at = lines.iter().position(|line| *line == name).unwrap();
            serde_json::from_str::<serde_json::Value>(lines[at + 1]).unwrap()
        };
        assert_eq!(
            (&answer("publish")["offsets"], &answer("publish")["duplicates"]),
            (&json!([1]), &json!([false]))
        );
        assert_eq!(
            (&answer("again")["offsets"], &answer("again")["duplicates"]),
            (&json!([1]), &json!([true]))
        );
        assert_eq!(answer("history")["items"][0]["data"], json!({ "text": "hello" }));
        assert_eq!(answer("presence"), json!({ "members": [] }));
        assert_eq!(answer("commit"), json!({ "committed": 1 }));
        assert_eq!(answer("cursor"), json!({ "committed": 1, "unread": 0 }));
        assert_eq!(answer("delete"), json!({}));

        // With somebody there, `curl` sees who.
        let mut socket = Socket::open(&socket_url(&cluster.url(node), &path), &[]).await.unwrap();
        socket.ok("hello", json!({ "user": "bob", "device": "phone" })).await.unwrap();
        socket.ok("join", json!({ "room": room, "presence": true })).await.unwrap();
        let url = format!("{base}/v1/rooms/{room}/presence?after=ann");
        let seen = run(Command::new("curl").args(["-fsSL", url.as_str()])).await;
        assert!(seen.contains(r#""user":"bob""#) && seen.contains(r#""device":"phone""#), "{seen}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn examples_of_the_protocol_document_are_what_happens() {
    let cluster = &Cluster::start(3).await.unwrap();
    cluster.wait_owners_settled().await.unwrap();
    let (code, said) = cluster.roomkeeper(&["audit", "enable-proofs"]).await.unwrap();
    assert_eq!(code, 0, "{said}");
    let base = sockets_of(cluster, 0);
    let mut python = python("python").await;
    let script = "chaos-tests/tests/e2e/documents/examples.py";
    println!("{}", run(python.args([script, "docs/protocol.md", base.as_str()])).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn asyncapi_document_fits_commands_replies_and_pushes() {
    let cluster = &Cluster::start(3).await.unwrap();
    cluster.wait_owners_settled().await.unwrap();
    let (code, said) = cluster.roomkeeper(&["app", "deploy", "../examples/apps/poll.ts"]).await.unwrap();
    assert_eq!(code, 0, "{said}");
    let base = sockets_of(cluster, 1);
    let mut python = python("python").await;
    let script = "chaos-tests/tests/e2e/documents/asyncapi.py";
    println!("{}", run(python.args([script, "docs/asyncapi.yaml", base.as_str()])).await);
}

#[test]
fn bill_of_materials_has_every_crate_that_the_binary_names() {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut python = python("python").await;
        let binary = chaos_tests::binary::roomkeeper().unwrap();
        println!("{}", run(python.arg("chaos-tests/tests/e2e/documents/sbom.py").arg(binary)).await);
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn openapi_document_has_every_route_and_fits_replies_and_webhooks() {
    let cluster = &Cluster::start(1).await.unwrap();
    cluster.wait_owners_settled().await.unwrap();
    let (url, admin) = (cluster.url(0), format!("http://{}", cluster.addresses(0).admin));
    let mut python = python("python").await;
    let script = "chaos-tests/tests/e2e/documents/openapi.py";
    println!("{}", run(python.args(["-B", script, "docs/openapi.yaml", &url, &admin])).await);
}

/// One node, because schemathesis follows no redirects.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn openapi_document_fits_what_schemathesis_is_answered() {
    let cluster = &Cluster::start(1).await.unwrap();
    let url = cluster.url(0);
    // Not left in the checkout.
    let scratch = std::env::temp_dir().join(format!("schemathesis-{}", MessageId::generate()));
    std::fs::create_dir_all(&scratch).unwrap();
    let document = root().join("docs/openapi.yaml");
    let mut st = python("st").await;
    let st = st.arg("run").arg(&document).args(["--url", url.as_str()]).args([
        "--checks",
        "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance",
        // The admin routes are on another port, and a stream never ends.
        "--exclude-tag",
        "admin",
        "--exclude-tag",
        "streams",
        "--phases",
        "examples,coverage,fuzzing",
        "--max-examples",
        "15",
        "--seed",
        "1",
        "--no-color",
        "--request-timeout",
        "30",
    ]);
    let output = st.current_dir(&scratch).stdin(Stdio::null()).output().await.unwrap();
    std::fs::remove_dir_all(&scratch).unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{said}\n{}", String::from_utf8_lossy(&output.stderr));
    assert!(said.contains("Tested: 57"), "{said}");
}
