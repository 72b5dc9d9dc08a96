//! `roomkeeper room download`: saves a message's file.

use std::fs::Permissions;
use std::io::{self, IsTerminal};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use indicatif::HumanBytes;
use roomkeeper_client::protocol::{Cause, ErrorCode};
use roomkeeper_client::types::{FileId, RoomName, clean_file_name};
use roomkeeper_client::{Client, Download, Error};
use serde_json::json;
use tokio::fs::File;
use tokio::io::{AsyncWrite, AsyncWriteExt};

use super::files::progress_bar;
use crate::cli::input;

/// Flags of `room download`.
#[derive(Debug, Args)]
pub(super) struct DownloadArgs {
    /// The room
    room: RoomName,
    /// The file's id, as `room read` prints it
    #[arg(value_name = "FILE-ID")]
    file: FileId,
    /// The file to write once the download is complete, or - for standard output [default: its name, in the current folder]
    #[arg(long, value_name = "PATH", value_parser = input::path())]
    output: Option<PathBuf>,
    /// Replace the file that --output names, if it exists
    #[arg(long, requires = "output")]
    force: bool,
}

/// Saves the file, and prints where.
pub(super) async fn download(client: &Client, args: DownloadArgs, json: bool) -> Result<()> {
    let DownloadArgs { room, file, output, force } = args;
    let is_piped = output.as_deref() == Some(Path::new("-"));
    ensure!(
        !(is_piped && io::stdout().is_terminal()),
        "--output -: the file could control this terminal. Redirect the output, or name a file"
    );
    let mut download =
        client.download(&room, file).await.map_err(|error| name_missing(error, &room, file))?;
    if is_piped {
        // A reader such as `head` has seen enough.
        let is_closed = |error: &io::Error| error.kind() == io::ErrorKind::BrokenPipe;
        return match copy(&mut download, &mut tokio::io::stdout()).await {
            Err(error) if error.downcast_ref().is_some_and(is_closed) => Ok(()),
            copied => copied.map(drop),
        };
    }
    // A pipe or device cannot be replaced. Only the user may choose one.
    let is_special = output.as_ref().is_some_and(|path| path.metadata().is_ok_and(|it| !it.is_file()));
    let path = output.unwrap_or_else(|| local_name(download.name()));
    let write = async {
        if is_special {
            copy(&mut download, &mut File::create(&path).await?).await
        } else {
            save(&mut download, &path, force).await
        }
    };
    let size = write.await.with_context(|| format!("cannot save {}", path.display()))?;
    if json {
        println!("{}", json!({ "id": file, "path": path.to_string_lossy(), "size": size }));
    } else {
        println!("Saved {}, {}.", path.display(), HumanBytes(size));
    }
    Ok(())
}

/// The server does not say whether the room or the file is missing.
fn name_missing(error: Error, room: &RoomName, file: FileId) -> Error {
    match error {
        Error::Server(refusal) if refusal.code == ErrorCode::NotFound => {
            let text = format!("no file {file} in {room}: its message may be removed, or hidden from you");
            roomkeeper_protocol::Error::caused_by(Cause::NoFile, text).into()
        }
        error => error,
    }
}

/// The sender's name as one entry of the current folder. It is never hidden, because shells and tools run files such as `.profile`,
/// and never looks like a flag.
fn local_name(name: &str) -> PathBuf {
    let name = clean_file_name(name);
    PathBuf::from(if name.starts_with(['.', '-']) { clean_file_name(&format!("_{name}")) } else { name })
}

/// Writes under a temporary name, and renames the complete file. Returns its size.
async fn save(download: &mut Download, path: &Path, replaces: bool) -> Result<u64> {
    ensure!(
        replaces || path.symlink_metadata().is_err(),
        "it exists. Choose another name with --output, or name this one there and add --force"
    );
    let target = match path.canonicalize() {
        Ok(existing) if replaces => existing,
        Ok(_) | Err(_) => std::path::absolute(path)?,
    };
    let folder = target.parent().unwrap_or(&target);
    ensure!(folder.is_dir(), "its folder does not exist");
    // The umask applies, as for any new file.
    let temporary =
        tempfile::Builder::new().permissions(Permissions::from_mode(0o666)).tempfile_in(folder)?;
    let (file, partial) = temporary.into_parts();
    let mut file = File::from_std(file);
    let size = tokio::select! {
        copied = copy(download, &mut file) => copied?,
        // Returning deletes the temporary file.
        Ok(()) = tokio::signal::ctrl_c() => bail!("the download was interrupted"),
    };
    file.sync_all().await?;
    if replaces {
        partial.persist(&target)?;
    } else {
        // Another process may have taken the name meanwhile.
        partial.persist_noclobber(&target)?;
    }
    Ok(size)
}

async fn copy(download: &mut Download, out: &mut (impl AsyncWrite + Unpin)) -> Result<u64> {
    let bar = progress_bar();
    if let Some(size) = download.size() {
        bar.set_length(size);
    }
    let mut written: u64 = 0;
    while let Some(chunk) = download.next_chunk().await.context("the download is incomplete")? {
        out.write_all(&chunk).await?;
        written += chunk.len() as u64;
        bar.set_position(written);
    }
    out.flush().await?;
    Ok(written)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_of_the_sender_is_a_visible_file_in_the_current_folder() {
        for (sent, local) in [
            ("a b.png", "a b.png"),
            ("../../a", "a"),
            ("/b/a", "a"),
            ("..", "file"),
            (".profile", "_.profile"),
            ("-", "_-"),
        ] {
            assert_eq!(local_name(sent), Path::new(local));
        }
    }
}
