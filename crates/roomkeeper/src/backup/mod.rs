//! `roomkeeper backup …`: creates, lists, verifies and prunes backups, and restores single rooms (`docs/backup.md`).

mod files;
mod remote;

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use futures::TryStreamExt;
use indicatif::HumanBytes;
use roomkeeper_backup::{
    BackupId, Created, Credentials, Error, Listed, Manifest, Place, Pruned, Repository, Selection, Sharing,
};
use roomkeeper_client::protocol::ErrorCode;
use roomkeeper_client::types::RoomName;
use roomkeeper_cluster::has_identity;
use roomkeeper_datadir::LOCK;
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

pub(crate) use self::files::restore_warnings;
use self::files::{FilesArgs, Verdict};
use self::remote::Remote;
use crate::cli::admin::AdminArgs;
use crate::cli::backups::{Bar, open, place};
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, input, print};
use crate::room::transfer::{Grants, Mode, note_changes, upload};

/// A removal during the restore of a room can make it start over.
const RESTORE_ATTEMPTS: u32 = 5;

/// As in the default schedule.
const REPACK_AFTER: Duration = Duration::from_secs(7 * 24 * 3_600);

/// `roomkeeper backup`.
#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Back up a running cluster, copying only what has changed since its last backup in PLACE
    Create {
        #[command(flatten)]
        place: PlaceArgs,
        /// Copy everything, and share nothing with earlier backups
        #[arg(long)]
        full: bool,
        #[command(flatten)]
        connect: Box<ConnectArgs>,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// List the backups in PLACE, oldest first
    List {
        #[command(flatten)]
        place: PlaceArgs,
        /// Print one JSON object
        #[arg(long)]
        json: bool,
    },
    /// Read the newest backup in PLACE, and check every checksum, and that S3 has its files
    Verify {
        #[command(flatten)]
        place: PlaceArgs,
        /// Verify this backup instead
        #[arg(long, value_name = "ID", value_parser = input::value::<BackupId>)]
        backup: Option<BackupId>,
        /// Verify every backup
        #[arg(long, conflicts_with = "backup")]
        all: bool,
        #[command(flatten)]
        files: FilesArgs,
    },
    /// Restore one room into a running cluster. `serve --bootstrap --restore` restores a whole cluster
    Restore(Box<RestoreArgs>),
    /// Delete old backups in PLACE, and the data that no other backup needs
    Prune {
        #[command(flatten)]
        place: PlaceArgs,
        /// Keep this many newest backups of each cluster
        #[arg(long, value_name = "N", required_unless_present = "delete", value_parser = count)]
        keep: Option<NonZeroUsize>,
        /// Delete these backups, comma-separated
        #[arg(long, value_name = "ID,…", value_delimiter = ',', value_parser = input::value::<BackupId>)]
        delete: Vec<BackupId>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct PlaceArgs {
    /// A folder, or s3://BUCKET/PREFIX with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION or AWS_ENDPOINT_URL
    #[arg(value_parser = place)]
    place: Place,
    /// File with the key that encrypts the backups, from `openssl rand -hex 32`
    #[arg(long, env = "ROOMKEEPER_BACKUP_KEY_FILE", value_name = "FILE", value_parser = input::path())]
    key_file: Option<PathBuf>,
    /// Source of the credentials for S3: keys, web-identity or instance
    #[arg(long, env = "ROOMKEEPER_BACKUP_CREDENTIALS", value_name = "SOURCE", default_value = "keys", value_parser = input::value::<Credentials>)]
    s3_credentials: Credentials,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    #[command(flatten)]
    place: PlaceArgs,
    /// The room, as the backup names it
    #[arg(long)]
    room: RoomName,
    /// Restore from this backup instead of the newest
    #[arg(long, value_name = "ID", value_parser = input::value::<BackupId>)]
    backup: Option<BackupId>,
    /// Give the restored room this name
    #[arg(long = "as", value_name = "NAME")]
    name: Option<RoomName>,
    /// Delete an existing room of that name, once the restored one is complete
    #[arg(long)]
    replace: bool,
    /// The grants that the room gets [default: current]
    #[arg(long, value_name = "WHICH")]
    grants: Option<Grants>,
    #[command(flatten)]
    files: FilesArgs,
    /// Restore the room even if S3 no longer has some of its files. Their messages keep only the descriptions
    #[arg(long)]
    skip_lost_files: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

impl PlaceArgs {
    fn open(&self) -> Result<Repository, Error> {
        open(&self.place, self.key_file.as_deref(), self.s3_credentials, false)
    }
}

/// Refuses a folder inside a node's data directory, which the first step of a restore empties.
fn check_outside_data_dir(place: &Place) -> Result<()> {
    let Place::Folder(folder) = place else { return Ok(()) };
    let existing = std::path::absolute(folder)?.ancestors().find_map(|path| path.canonicalize().ok());
    if let Some(dir) = existing.iter().flat_map(|path| path.ancestors()).find(|dir| is_data_dir(dir)) {
        bail!(
            "{place} is inside a node's data directory, {}: choose a folder on another disk",
            dir.display()
        );
    }
    Ok(())
}

fn is_data_dir(dir: &Path) -> bool {
    has_identity(dir) && dir.join(LOCK).exists()
}

fn count(text: &str) -> Result<NonZeroUsize, &'static str> {
    input::value(text).map_err(|_| "expected 1 or more; to delete the last backup, name it with --delete")
}

/// Runs it. Exit code 1: a backup is damaged, or names a lost file.
pub(crate) async fn run(command: BackupCommand) -> Result<u8> {
    match command {
        BackupCommand::Create { place, full, connect, admin } => {
            check_outside_data_dir(&place.place)?;
            let repository = open(&place.place, place.key_file.as_deref(), place.s3_credentials, true)?;
            let (source, bar, stop) = (Remote::new(*connect, admin), Bar::default(), stop_on_signal()?);
            let sharing =
                if full { Sharing::Nothing } else { Sharing::Unchanged { repack_after: REPACK_AFTER } };
            let Created { id, manifest, damaged } =
                repository.create(&source, sharing, &|at| bar.show(at), &stop).await?;
            drop(bar);
            if let Some((previous, error)) = damaged {
                eprintln!(
                    "warning: backup {previous} cannot be restored, so its damaged rows were copied again: {error}"
                );
            }
            let (bytes, added) = (HumanBytes(manifest.bytes()), HumanBytes(manifest.added_bytes));
            println!("Created backup {id} in {}: {bytes} of data, {added} newly stored.", place.place);
            let files = FilesArgs::default();
            let verdict =
                stop.run_until_cancelled(files.check(&repository, &manifest, place.s3_credentials)).await;
            Ok(report(&source, &manifest, verdict.ok_or(Error::Interrupted)??).await)
        }
        BackupCommand::List { place, json } => list(&place.open()?, json).await,
        BackupCommand::Verify { place, backup, all, files } => {
            verify(&place.open()?, backup, all, &files, place.s3_credentials).await
        }
        BackupCommand::Restore(args) => restore(*args).await,
        BackupCommand::Prune { place, keep, delete } => {
            let selection = Selection { keep, delete };
            let repository = place.open()?;
            let Pruned { deleted, kept, freed_bytes } =
                repository.prune(&selection, &stop_on_signal()?).await?;
            deleted.iter().for_each(|id| println!("Deleted backup {id}."));
            println!(
                "Kept {kept} of {} backups, and freed {}.",
                kept + deleted.len(),
                HumanBytes(freed_bytes)
            );
            if repository.keeps_versions() {
                eprintln!(
                    "note: the bucket keeps deleted files as versions, until a lifecycle rule expires them"
                );
            }
            Ok(FINE)
        }
    }
}

/// Tells the cluster of a new backup, if it counts as verified. Returns the exit code.
async fn report(source: &Remote, manifest: &Manifest, verdict: Verdict) -> u8 {
    match &verdict {
        Verdict::Lost(line) => {
            eprintln!("warning: `roomkeeper status` will not count this backup, or older ones. {line}");
            if let Err(error) = source.report_lost_files(manifest).await {
                eprintln!(
                    "warning: `roomkeeper status` may still show an older backup as verified: {error:#}"
                );
            }
        }
        Verdict::Unopened(line) | Verdict::Unreadable(line) => {
            eprintln!("warning: `roomkeeper status` will not count this backup. {line}");
        }
        Verdict::NoFiles | Verdict::Complete(_) | Verdict::NoPlace(_) => {
            if let Err(error) = source.report(manifest).await {
                eprintln!(
                    "warning: the backup is complete, but `roomkeeper status` will not show it: {error:#}"
                );
            }
        }
    }
    if matches!(verdict, Verdict::Lost(_)) { NO } else { FINE }
}

async fn restore(
    RestoreArgs { place, room, backup, name, replace, grants, files, skip_lost_files, connect }: RestoreArgs,
) -> Result<u8> {
    let (repository, client) = (place.open()?, connect.client("cli").await?);
    let (id, manifest) = repository.choose_to_restore(backup).await?;
    // Only for a copy does the nodes' default differ.
    let grants = grants.or(name.as_ref().map(|_| Grants::Current));
    let name = name.as_ref().unwrap_or(&room);
    let as_of = repository.later_removals_in_room(id, &manifest, &room).await?;
    let (checked, store) = files.check_room(&repository, &manifest, &room, place.s3_credentials).await?;
    let files =
        files::source(checked, store, skip_lost_files).with_context(|| format!("cannot restore {room}"))?;
    let mut attempt = 1;
    let imported = loop {
        let export = repository.export_room(&manifest, &room, as_of.clone(), files.clone()).await?;
        let export = export.with_context(|| {
            format!("backup {id} has no room {room}: choose another one with --backup ID")
        })?;
        match upload(&client, name, export.err_into(), Mode::Create { replace }, grants).await {
            Err(error) if is_overtaken(&error) && attempt < RESTORE_ATTEMPTS => attempt += 1,
            ended => break ended.with_context(|| format!("cannot restore {room}"))?,
        }
    };
    println!("Restored {name} from backup {id}, with {}.", print::count(imported.messages, "message"));
    note_changes(&imported);
    // Only a missing room can be restored under its own name without --replace.
    if !replace && *name == room {
        eprintln!("warning: {room} has the backup's restrictions and mutes: repeat any later ones");
    }
    Ok(FINE)
}

fn is_overtaken(error: &anyhow::Error) -> bool {
    let Some(roomkeeper_client::Error::Server(refusal)) = error.downcast_ref() else { return false };
    refusal.code == ErrorCode::Conflict
}

/// The first SIGINT or SIGTERM lets the command release its lock. The second one ends the process.
fn stop_on_signal() -> Result<CancellationToken> {
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let stop = CancellationToken::new();
    let stopping = stop.clone();
    tokio::spawn(async move {
        loop {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
            if stopping.is_cancelled() {
                std::process::exit(130);
            }
            stopping.cancel();
        }
    });
    Ok(stop)
}

async fn list(repository: &Repository, as_json: bool) -> Result<u8> {
    let listed = repository.list().await?;
    let code = if listed.iter().all(|listed| listed.manifest.is_ok()) { FINE } else { NO };
    if as_json {
        let show = |Listed { id, manifest }: &Listed| match manifest {
            Ok(manifest @ Manifest { cluster, time, added_bytes, .. }) => {
                json!({ "id": id.to_string(), "cluster": cluster, "time": time, "bytes": manifest.bytes(), "added_bytes": added_bytes })
            }
            Err(error) => json!({ "id": id.to_string(), "error": error.to_string() }),
        };
        print::json(&json!({ "backups": listed.iter().map(show).collect::<Vec<_>>() }))?;
    } else if listed.is_empty() {
        println!("{} holds no backup.", repository.name());
    } else {
        let mut table = print::table(["BACKUP", ">AGE", ">DATA", ">NEWLY STORED", "CLUSTER"]);
        for Listed { id, manifest } in &listed {
            table.add_row(match manifest {
                Ok(manifest) => [
                    id.to_string(),
                    age(manifest),
                    HumanBytes(manifest.bytes()).to_string(),
                    HumanBytes(manifest.added_bytes).to_string(),
                    manifest.cluster.to_string(),
                ],
                Err(_) => [&id.to_string(), "-", "-", "-", "damaged"].map(str::to_owned),
            });
        }
        print::show(&table);
    }
    Ok(code)
}

fn age(manifest: &Manifest) -> String {
    let age = (UNIX_EPOCH + Duration::from_millis(manifest.time.millis())).elapsed().unwrap_or_default();
    indicatif::HumanDuration(age).to_string()
}

async fn verify(
    repository: &Repository,
    id: Option<BackupId>,
    all: bool,
    files: &FilesArgs,
    credentials: Credentials,
) -> Result<u8> {
    let mut ids = vec![id];
    if all && let listed @ [_, ..] = &repository.list().await?[..] {
        ids = listed.iter().map(|listed| Some(listed.id)).collect();
    }
    let mut code = FINE;
    let mut has_failed_files = false;
    for id in ids {
        let (id, verified) = match repository.choose(id).await {
            Ok((id, manifest)) => {
                let bar = Bar::default();
                (Some(id), repository.verify(&manifest, &|at| bar.show(at)).await.map(|()| manifest))
            }
            Err(error) => (id, Err(error)),
        };
        let name = id.map_or("The newest backup".to_owned(), |id| format!("Backup {id}"));
        match verified {
            Ok(manifest) => {
                println!("{name} is intact: {} of data.", HumanBytes(manifest.bytes()));
                let verdict = files.check(repository, &manifest, credentials).await?;
                has_failed_files |= matches!(verdict, Verdict::Lost(_) | Verdict::Unreadable(_));
                match verdict {
                    Verdict::NoFiles => {}
                    Verdict::Complete(line)
                    | Verdict::Lost(line)
                    | Verdict::NoPlace(line)
                    | Verdict::Unopened(line)
                    | Verdict::Unreadable(line) => println!("{line}"),
                }
            }
            Err(error @ Error::Damaged { .. }) => {
                println!("{name} cannot be restored: {error}.");
                code = NO;
            }
            Err(error) => return Err(error.into()),
        }
    }
    if code == NO {
        println!("Other backups may share the damage. The next one that is created will not.");
    }
    match repository.verify_journals().await {
        Ok(()) => {}
        Err(error @ Error::Damaged { .. }) => {
            println!("{error}.");
            code = NO;
        }
        Err(error) => return Err(error.into()),
    }
    Ok(if has_failed_files { NO } else { code })
}
