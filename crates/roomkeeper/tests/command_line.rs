//! The program as a shell starts it.

#![allow(clippy::unwrap_used, reason = "allowed in tests; clippy knows only functions with #[test] as such")]

use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};

/// `roomkeeper … | head`, where `head` has ended.
#[test]
fn closed_pipe_ends_a_command_without_a_word() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let child = Command::new(env!("CARGO_BIN_EXE_roomkeeper"))
        .args(["config", "default"])
        .stdout(writer)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let output = child.wait_with_output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    assert_eq!(output.status.signal(), Some(13), "{}", output.status);
}

#[test]
fn version_names_the_commit_and_the_format() {
    let output = Command::new(env!("CARGO_BIN_EXE_roomkeeper")).arg("--version").output().unwrap();
    let (version, commit) = (env!("CARGO_PKG_VERSION"), env!("BUILD_COMMIT"));
    let format = roomkeeper_cluster::NEWEST_FORMAT;
    let expected = format!("roomkeeper {version} (commit {commit}, format {format})\n");
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
}

/// What the README does before it starts three machines.
#[test]
fn small_authority_issues_certificates_that_a_node_takes_and_renews_them() {
    let folder = tempfile::tempdir().unwrap();
    let run = |args: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_roomkeeper"));
        command.current_dir(folder.path()).env("KEY", "0123456789abcdef0123456789abcdef");
        command.env("ROOMKEEPER_AUTH_KEYS", "main HS256 env:KEY");
        command.env("ROOMKEEPER_TLS_CERTIFICATE", "node1.example.crt");
        command.env("ROOMKEEPER_TLS_KEY", "node1.example.key").env("ROOMKEEPER_TLS_CA", "ca.crt");
        let output = command.args(args).output().unwrap();
        let said = [output.stdout, output.stderr].concat();
        (output.status.success(), String::from_utf8(said).unwrap())
    };
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
    let (done, said) = run(&["cert", "issue", "node1.example"]);
    assert!(!done && said.contains("roomkeeper cert init"), "{said}");
    for args in [&["cert", "init"][..], &["cert", "issue", "node1.example", "10.0.0.1"]] {
        let (done, said) = run(args);
        assert!(done, "{said}");
    }
    for key in ["ca.key", "node1.example.key"] {
        let mode = folder.path().join(key).metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{key}");
    }
    let check = ["config", "check", "--listen", "0.0.0.0:7700", "--advertise", "https://node1.example:7700"];
    let (done, said) = run(&check);
    assert!(done && said.contains("https://node1.example:7700, with a token"), "{said}");

    let (before, authority) = (read("node1.example.crt"), read("ca.key"));
    assert!(!run(&["cert", "init"]).0, "the authority is not lost");
    assert_eq!(read("ca.key"), authority);
    let (done, said) = run(&["cert", "renew", "node1.example.crt"]);
    assert!(done && said.contains("for node1.example, 10.0.0.1"), "{said}");
    assert_ne!(read("node1.example.crt"), before);
    let (done, said) = run(&["cert", "issue", "ann", "--role", "operator"]);
    assert!(done && said.contains("let ann in as operator"), "{said}");
    let (done, said) = run(&["cert", "renew", "ann.crt"]);
    assert!(done && said.contains("for ann as operator"), "{said}");
    let (done, said) = run(&check);
    assert!(done, "{said}");
}
