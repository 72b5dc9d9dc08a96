//! Serves the objects of an archive's files in S3, with the program that stored them in the recording.

use std::path::Path;
use std::process::Stdio;

use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

pub(super) struct Bucket {
    pub(super) url: String,
    /// Ends when its input closes.
    _process: Child,
}

impl Bucket {
    pub(super) async fn serve(folder: &Path) -> Self {
        let mut command = Command::new("python3");
        command.arg("tests/record-release/release_bucket.py").arg(folder);
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let url = lines.next_line().await.unwrap().expect("the bucket prints its URL");
        Self { url, _process: process }
    }
}
