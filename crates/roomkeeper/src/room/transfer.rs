//! `roomkeeper room export` and `import`. The nodes write and read the format.

use std::io::{self, IsTerminal};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, bail};
use bytes::{Bytes, BytesMut};
use clap::{Args, ValueEnum};
use futures::{Stream, TryStreamExt, stream};
use roomkeeper_client::protocol::ErrorCode;
use roomkeeper_client::types::RoomName;
use roomkeeper_client::{Client, Error, GrantSource, Imported};
use roomkeeper_erasure::Download;
use serde_json::Value;
use tokio::fs::File;
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::cli::{input, print};

/// Bytes that are read from a file at a time.
const READ_BYTES: usize = 256 << 10;
/// As milliseconds these times end in 1973; as seconds they begin there.
const TIMES_IN_SECONDS: Range<u64> = 100_000_000..100_000_000_000;
/// As microseconds this time is in 1973; as milliseconds it is in the year 5138.
const TIME_IN_MICROSECONDS_MIN: u64 = 100_000_000_000_000;
/// Lines of each piece of an import whose times are checked.
const SAMPLED_LINES: usize = 8;

/// Flags of `room export`.
#[derive(Debug, Args)]
pub(super) struct ExportArgs {
    /// The room
    room: RoomName,
    /// The file to write, once the export is complete [default: standard output]
    #[arg(value_parser = input::path())]
    file: Option<PathBuf>,
}

/// Flags of `room import`.
#[derive(Debug, Args)]
pub(super) struct ImportArgs {
    /// The room to create, replace or append to
    room: RoomName,
    /// The output of `roomkeeper room export` [default: standard input]
    #[arg(value_parser = input::path())]
    file: Option<PathBuf>,
    /// Delete an existing room of this name, once the import is complete
    #[arg(long)]
    replace: bool,
    /// Add the messages that an existing room lacks, and apply the file's members, edits and deletions
    #[arg(long, conflicts_with = "replace")]
    append: bool,
    /// The grants that the room gets [default: saved for a copy under a new name or a file from another system, otherwise current]
    #[arg(long, value_name = "WHICH")]
    grants: Option<Grants>,
}

/// The values of `--grants`.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum Grants {
    /// Those of the original room today; if it is deleted, the saved ones that it did not revoke
    Current,
    /// Those in the backup or file, even if they were revoked since
    Saved,
}

/// What an import does with an existing room.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Mode {
    /// It replaces the room, or fails.
    Create { replace: bool },
    /// It adds to the room.
    Append,
}

fn named(file: Option<PathBuf>) -> Option<PathBuf> {
    file.filter(|file| file != Path::new("-"))
}

pub(super) async fn export(client: &Client, ExportArgs { room, file }: ExportArgs) -> Result<()> {
    let export = client.export_room(&room).await?;
    let Some(path) = named(file) else {
        return match save(export, None).await {
            // A reader such as `head` has seen enough.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
            saved => Ok(saved?),
        };
    };
    let saved = save(export, Some(path.as_path())).await;
    saved.with_context(|| format!("cannot export {room} to {}", path.display()))?;
    eprintln!("Exported {room} to {}.", path.display());
    Ok(())
}

async fn save(export: impl Stream<Item = Result<Bytes, Error>>, path: Option<&Path>) -> io::Result<()> {
    let mut download = Download::to(path)?;
    let mut export = pin!(export);
    // `finish` reports a broken connection, with the node's reason if there is one.
    while let Ok(Some(piece)) = export.try_next().await {
        download.write(&piece)?;
    }
    download.finish()
}

pub(super) async fn import(
    client: &Client,
    ImportArgs { room, file, replace, append, grants }: ImportArgs,
    json: bool,
) -> Result<()> {
    let (source, name): (Box<dyn AsyncRead + Send + Unpin>, _) = match named(file) {
        Some(path) => {
            let name = path.display().to_string();
            (Box::new(File::open(&path).await.with_context(|| format!("cannot read {name}"))?), name)
        }
        None if io::stdin().is_terminal() => {
            bail!("name the file to import, or pipe an export into this command")
        }
        None => (Box::new(tokio::io::stdin()), "standard input".to_owned()),
    };
    let pieces = stream::try_unfold(source, async |mut source| {
        let mut piece = BytesMut::with_capacity(READ_BYTES);
        anyhow::Ok((source.read_buf(&mut piece).await? > 0).then(|| (piece.freeze(), source)))
    });
    // Nodes refuse such times only in a file that no release can have written.
    let has_other_unit = Arc::new(AtomicBool::new(false));
    let noticed = has_other_unit.clone();
    let pieces = pieces.inspect_ok(move |piece: &Bytes| {
        noticed.fetch_or(has_times_in_other_unit(piece), Ordering::Relaxed);
    });
    let mode = if append { Mode::Append } else { Mode::Create { replace } };
    let imported =
        upload(client, &room, pieces, mode, grants).await.with_context(|| format!("cannot import {name}"))?;
    if has_other_unit.load(Ordering::Relaxed) {
        eprintln!(
            "warning: the input's times look like seconds or microseconds, but were read as milliseconds. Convert them, and import \
             again with --replace"
        );
    }
    if let Some(line) = imported.unsorted_line {
        eprintln!(
            "warning: line {line}: the message is older than the one before it, so jumps to a date may miss messages, and retention \
             may delete some late. If you generated the file, sort it by time, and import again with --replace"
        );
    }
    note_changes(&imported);
    if json {
        return print::json(&imported);
    }
    println!("Imported {} into {room}.", print::count(imported.messages, "message"));
    if imported.known > 0 {
        println!("Skipped {} that it had already.", print::count(imported.known, "message"));
    }
    if imported.changed_grants > 0 {
        println!("Changed {}.", print::count(imported.changed_grants, "grant"));
    }
    Ok(())
}

/// Samples a piece of an export. It may begin or end inside a line, and the node reports bad lines, so unreadable ones are skipped.
fn has_times_in_other_unit(piece: &[u8]) -> bool {
    let lines = roomkeeper_platform::text::Lines::new(piece).take(SAMPLED_LINES);
    let records = lines.filter_map(|line| serde_json::from_slice::<Value>(&line.ok()?.bytes).ok());
    let mut times = records
        .filter_map(|record| record["message"]["time"].as_u64().or(record["export"]["created"].as_u64()));
    times.any(|time| TIMES_IN_SECONDS.contains(&time) || time >= TIME_IN_MICROSECONDS_MIN)
}

/// Names one entry of [`Imported::left_out`], and the possible reasons.
pub(crate) fn describe_left_out(kind: &str, count: u64) -> String {
    const CURRENT: &str = "the room's current state or a later removal decides; see --grants";
    let (noun, reason) = match kind {
        "message" => ("message", "a redaction, an erasure or the room's rules forbid the content"),
        "expired" => ("message", "too old for the room's retention"),
        "grant" | "description" | "restriction" => (kind, CURRENT),
        "notify" => ("notification setting", CURRENT),
        _ => (kind, "its message or user was removed, or the room cannot take it"),
    };
    format!("{} ({reason})", print::count(count, noun))
}

/// Tells the operator how an imported room differs from its file.
pub(crate) fn note_changes(imported: &Imported) {
    for (kind, count) in &imported.left_out {
        eprintln!("note: left out of {}: {}", imported.room, describe_left_out(kind, *count));
    }
    note_changed_options(imported);
}

/// Tells the operator what the cluster's settings have changed in an imported room.
pub(crate) fn note_changed_options(imported: &Imported) {
    let Imported { room, changed_options: changed, .. } = imported;
    if changed.access.is_some() {
        eprintln!(
            "note: gateway.granted_rooms or its app makes {room} private: admit users with `roomkeeper room grant`"
        );
    }
    let limits = [
        changed
            .retain_ms
            .map(|ms| humantime::format_duration(std::time::Duration::from_millis(ms)).to_string()),
        changed.retain_messages.map(|count| print::count(count, "item")),
        changed.retain_bytes.map(|count| print::count(count, "byte")),
    ];
    let limits: Vec<_> = limits.into_iter().flatten().collect();
    if !limits.is_empty() {
        eprintln!(
            "note: {room} gets the cluster's retention of {}, which trims older messages",
            limits.join(" and ")
        );
    }
}

/// Imports an export. If reading it fails, that is the error, and not the broken request.
pub(crate) async fn upload(
    client: &Client,
    room: &RoomName,
    export: impl Stream<Item = Result<Bytes>> + Send + 'static,
    mode: Mode,
    grants: Option<Grants>,
) -> Result<Imported> {
    let grants = grants.map(|grants| match grants {
        Grants::Current => GrantSource::Current,
        Grants::Saved => GrantSource::Saved,
    });
    let (failed, mut failure) = tokio::sync::mpsc::channel(1);
    let export = export.map_err(move |error| {
        // The first error is enough.
        drop(failed.try_send(error));
        io::Error::other("the input failed")
    });
    let imported = match mode {
        Mode::Create { replace } => client.import_room(room, export, replace, grants).await,
        Mode::Append => client.append_to_room(room, export, grants).await,
    };
    if imported.as_ref().is_ok_and(|imported| !imported.kept_removals) {
        eprintln!(
            "A node runs an earlier release, so this undoes later revocations, redactions and erasures in the room: repeat them."
        );
    }
    imported.map_err(|error| match (failure.try_recv(), error) {
        (Ok(unread), _) => unread,
        (Err(_), Error::Server(mut refusal)) if refusal.code == ErrorCode::AlreadyExists => {
            refusal.message = format!("room {room} exists: choose another name, or add --replace");
            Error::Server(refusal).into()
        }
        (Err(_), error) => error.into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_in_other_units_are_noticed_outside_of_the_data() {
        assert!(has_times_in_other_unit(br#"{"message":{"time":1798444853874000}}"#));
        assert!(has_times_in_other_unit(br#"{"export":{"created":1798444853}}"#));
        assert!(has_times_in_other_unit(b"cut}}\n{\"message\":{\"time\":1798444853}}\n{\"mess"));
        assert!(!has_times_in_other_unit(
            br#"{"message":{"time":1798444853874,"data":{"time":1798444853}}}"#
        ));
    }
}
