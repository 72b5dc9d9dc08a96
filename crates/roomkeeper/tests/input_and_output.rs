//! Commands that need no cluster: paths and values as people write them, and other people's text in what is printed.

#![allow(clippy::unwrap_used, reason = "allowed in tests; clippy knows only functions with #[test] as such")]

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

const SECRET: &str = "0123456789abcdef0123456789abcdef";

/// A user's home folder, with the working folder `work` in it.
struct Home(tempfile::TempDir);

impl Home {
    fn new() -> Self {
        let home = Self(tempfile::tempdir().unwrap());
        std::fs::create_dir(home.path("work")).unwrap();
        home
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        std::fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        std::fs::write(self.path(name), bytes).unwrap();
    }

    /// Expects this exit code, and returns all output.
    fn run(&self, args: &[&str], code: i32) -> String {
        let mut command = Command::new(env!("CARGO_BIN_EXE_roomkeeper"));
        command.env_clear().env("HOME", self.0.path()).current_dir(self.path("work"));
        let output = command.args(args).output().unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{args:?}: {said}");
        said
    }

    fn token(&self, key: &str) -> String {
        self.run(&["token", "create", "--key", key, "--kid", "main", "--sub", "ann"], 0)
    }
}

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").replace('\n', "\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn full_disk_under_standard_output_is_an_error() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_roomkeeper"));
    command.env_clear().args(["config", "check"]).stdout(std::fs::File::create("/dev/full").unwrap());
    let output = command.output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.code() == Some(2) && said.contains("cannot write to standard output"), "{said}");
}

#[test]
fn closed_output_does_not_stop_a_command_between_its_changes() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (sender, requests) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        // The refusal goes to standard error.
        for status in ["200 OK", "409 Conflict", "200 OK"] {
            let (mut socket, _) = listener.accept().unwrap();
            let mut request = Vec::new();
            let mut reader = BufReader::new(&socket);
            while !request.ends_with(b"\r\n\r\nnull") {
                assert_ne!(reader.read_until(b'l', &mut request).unwrap(), 0);
            }
            sender.send(request).unwrap();
            write!(socket, "HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n").unwrap();
        }
    });
    let (reader, closed) = std::io::pipe().unwrap();
    drop(reader);
    let mut command = Command::new(env!("CARGO_BIN_EXE_roomkeeper"));
    command.env_clear().args(["user", "cancel-erasure", "u1", "u2", "u3", "--admin", &address]);
    command.args(["--url", &format!("http://{address}")]).stdout(closed.try_clone().unwrap()).stderr(closed);
    assert!(!command.status().unwrap().success());
    assert_eq!(requests.try_iter().count(), 3);
}

#[test]
fn configuration_and_key_saved_on_windows_are_found_at_home_in_a_folder_with_a_blank() {
    let home = Home::new();
    home.write("my keys/clean", SECRET);
    home.write("my keys/secret", utf16(&format!("{SECRET}\n")));
    home.write("node.toml", utf16("[auth]\nkeys = ['main HS256 file:~/my keys/secret']\n"));
    let token = home.token("$HOME/my keys/clean");
    let (start, end) = token.trim().split_at(40);
    for token in [&token, &format!("\u{feff}{start}{end}\r"), &format!("\"Bearer {start}\n{end}\"")] {
        home.run(&["token", "explain", token, "--config=~/node.toml"], 0);
    }
}

#[test]
fn data_stays_in_the_folder_named_tilde_that_an_earlier_release_made() {
    let home = Home::new();
    home.write("node.toml", "data_dir = '~/rk'\n");
    let check = ["config", "check", "--config", "../node.toml"];
    let folder =
        |said: &str| said.lines().find_map(|line| line.strip_prefix("Its data is in ")).map(PathBuf::from);
    let said = home.run(&check, 0);
    assert_eq!(folder(&said), Some(home.path("rk")), "{said}");
    assert!(!said.contains("warning"), "{said}");

    home.write("work/~/rk/LOCK", "");
    home.write("rk/LOCK", "");
    let said = home.run(&check, 0);
    assert_eq!(folder(&said), Some(home.path("work").canonicalize().unwrap().join("~/rk")), "{said}");
    assert!(said.contains("warning"), "{said}");
}

#[test]
fn input_that_cannot_be_understood_is_refused_with_its_cause() {
    let home = Home::new();
    home.write("work/latin.toml", b"weight = 1\r\n\r\nzone = 'caf\xe9'\r\n");
    assert!(home.run(&["config", "check", "--config", "latin.toml"], 3).contains("line 3 is not UTF-8"));
    for (line, cause) in [("zone =\u{a0}'a'", "no-break space"), ("zone = “a”", "typographic quotes")] {
        home.write("work/copied.toml", line);
        assert!(home.run(&["config", "check", "--config", "copied.toml"], 3).contains(cause), "{line}");
    }
    let said = home.run(&["config", "check", "--data-dir", "$STATE/rk"], 3);
    assert!(said.contains("data_dir: $STATE/rk: variables other than $HOME"), "{said}");
    home.write("work/binary", [0x80; 32]);
    let said = home.run(&["token", "create", "--key", "binary", "--kid", "main", "--sub", "ann"], 2);
    assert!(said.contains("file:binary is not text"), "{said}");
}

#[test]
fn text_of_others_stays_in_its_line_and_cannot_steer_the_terminal() {
    let (home, hostile) = (Home::new(), "\u{1b}[31m\u{9b}2J\u{202e}\r\nFORGED");
    let part = |json: Value| URL_SAFE_NO_PAD.encode(json.to_string());
    let claims = json!({ "sub": "ann", "exp": 1, "note": hostile });
    let token = format!("{}.{}.AAAA", part(json!({ "alg": "HS256", "kid": hostile })), part(claims.clone()));
    let inspected = home.run(&["token", "inspect", &token], 1);
    let shown = inspected.lines().find_map(|line| line.strip_prefix("claims")).unwrap();
    assert_eq!(serde_json::from_str::<Value>(shown).unwrap(), claims);
    let error = home.run(&["app", "deploy", hostile], 2);
    let usage = home.run(&["room", "info", hostile], 2);
    for said in [inspected, error, usage] {
        assert!(said.contains(r"\u001b[31m\u009b2J\u202e\u000d\u000aFORGED"), "{said}");
        assert!(
            !said.contains(['\u{1b}', '\u{9b}', '\u{202e}', '\r']) && !said.contains("\nFORGED"),
            "{said:?}"
        );
    }
}
