//! `roomkeeper audit enable-proofs|key|rotate-key|export|verify`: messages that can be proven.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use reqwest::Method;
use roomkeeper_auth::{Checkpoint, Note, NoteKey};
use roomkeeper_client::Client;
use roomkeeper_client::types::{LifeId, Offset, RoomName};

use super::file::{self, Evidence, Head, Line, Proof};
use super::witness::cosign;
use crate::cli::admin::{AdminArgs, AdminReply};
use crate::cli::trouble::{FINE, NO};
use crate::cli::{ConnectArgs, input, print};

#[derive(Debug, Subcommand)]
pub(super) enum ProofCommand {
    /// Let clients create rooms with proofs. Versions of roomkeeper that cannot read such rooms can then no longer join the
    /// cluster
    EnableProofs {
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Print the public keys that sign room checkpoints, the current key last
    Key,
    /// Add a new checkpoint signing key. The previous key also keeps signing until the next rotation
    RotateKey {
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Export a room's messages with proofs that anyone can verify. The room must have been created with --proofs
    Export(ExportArgs),
    /// Verify an exported file offline, and print what it proves
    Verify(VerifyArgs),
}

/// Flags of `audit export`.
#[derive(Debug, Args)]
pub(super) struct ExportArgs {
    /// The room
    room: RoomName,
    /// The file to write
    #[arg(long, value_name = "FILE", value_parser = input::path())]
    out: PathBuf,
    /// Offset of the first message; defaults to the oldest retained message
    #[arg(long, value_name = "OFFSET")]
    from: Option<u64>,
    /// Offset of the last message; defaults to the newest message
    #[arg(long, value_name = "OFFSET")]
    to: Option<u64>,
    /// An earlier export; proves that no message has been changed or removed since then
    #[arg(long, value_name = "FILE", value_parser = input::path())]
    since: Option<PathBuf>,
    /// URL of a witness to cosign the checkpoint, without /add-checkpoint (C2SP tlog-witness). The witness must know the
    /// cluster's key
    #[arg(long = "witness", value_name = "URL")]
    witnesses: Vec<String>,
}

/// Flags of `audit verify`.
#[derive(Debug, Args)]
pub(super) struct VerifyArgs {
    /// A file written by `audit export`
    #[arg(value_parser = input::path())]
    file: PathBuf,
    /// The cluster's public key, as printed by `audit key`. Get it from the operator, not from the person who gave you the file.
    /// Repeat the flag if the key was rotated
    #[arg(long = "key", value_name = "KEY", required = true, value_parser = input::value::<NoteKey>)]
    keys: Vec<NoteKey>,
    /// Public key of a witness whose signature is also required
    #[arg(long = "witness", value_name = "KEY", value_parser = input::value::<NoteKey>)]
    witnesses: Vec<NoteKey>,
}

pub(super) async fn run(command: ProofCommand, connect: &ConnectArgs) -> Result<u8> {
    match command {
        ProofCommand::Key => {
            let keys = connect.client("cli").await?.proof_keys().await?;
            if keys.is_empty() {
                eprintln!("There is no key yet: `roomkeeper audit enable-proofs` creates the first one");
                return Ok(NO);
            }
            keys.iter().for_each(|key| println!("{key}"));
            Ok(FINE)
        }
        ProofCommand::EnableProofs { admin } => {
            let done =
                "Clients can create rooms with proofs. Publish the key that `roomkeeper audit key` prints";
            draw_key(connect, &admin, Method::PUT, done).await
        }
        ProofCommand::RotateKey { admin } => {
            let done = "Checkpoints are signed with a new key, and with the one before: `roomkeeper audit key` prints both";
            draw_key(connect, &admin, Method::POST, done).await
        }
        ProofCommand::Export(args) => export(&connect.client("cli").await?, connect, &args).await,
        ProofCommand::Verify(args) => verify(&args),
    }
}

/// `PUT`: the first key; `POST`: another one.
async fn draw_key(connect: &ConnectArgs, admin: &AdminArgs, method: Method, done: &str) -> Result<u8> {
    match admin.ask(connect, method, "/v1/proof-key").await? {
        AdminReply::Done => {
            println!("{done}");
            Ok(FINE)
        }
        AdminReply::Refused(why) => {
            eprintln!("refused: {why}");
            Ok(NO)
        }
    }
}

async fn export(client: &Client, connect: &ConnectArgs, args: &ExportArgs) -> Result<u8> {
    let room = &args.room;
    let mut note = client.checkpoint(room).await?;
    let checkpoint = Note::read(&note)?.checkpoint()?;
    let life: LifeId = checkpoint.origin.rsplit('/').next().unwrap_or_default().parse()?;
    let log = Log { client, room, life, checkpoint: &checkpoint };
    let signed = note.clone();
    for witness in &args.witnesses {
        note.push_str(&cosign(connect, witness, &log, &signed).await?);
    }
    // Nobody is to take half of it for all.
    let unfinished = args.out.with_added_extension("part");
    let create = || format!("{} cannot be written", unfinished.display());
    let mut out = BufWriter::new(File::create(&unfinished).with_context(create)?);
    Line::Head(Head { checkpoint: note }).write(&mut out)?;
    if let Some(since) = &args.since {
        let earlier = file::checkpoint_of(&input::read(since)?).with_context(|| {
            format!("--since {}: not a file of `roomkeeper audit export`", since.display())
        })?;
        let before = Note::read(&earlier)?.checkpoint()?;
        let proof = log.since(&before).await.with_context(|| format!("--since {}", since.display()))?;
        Line::Earlier(file::Earlier { earlier, proof }).write(&mut out)?;
    }
    let to = args.to.unwrap_or(u64::MAX).min(checkpoint.size);
    let (mut from, mut written, mut removed) = (args.from.map(Offset), 0_u64, 0_u64);
    while from.is_none_or(|from| from.get() <= to) && to > 0 {
        let page = client.proofs(room, (life, checkpoint.size), from).await?;
        let Some(last) = page.last() else { break };
        from = Some(last.offset.next());
        for proven in page.into_iter().filter(|proven| proven.offset.get() <= to) {
            match proven.message {
                Some(message) => {
                    writeln!(out, "{message}")?;
                    Line::Proof(Proof { proof: proven.proof }).write(&mut out)?;
                    written += 1;
                }
                None => removed += 1,
            }
        }
    }
    out.into_inner()?.sync_all()?;
    std::fs::rename(&unfinished, &args.out)?;
    println!("wrote {} of {room} to {}, with proofs", print::count(written, "message"), args.out.display());
    if removed > 0 {
        println!("left out {}, trimmed or redacted", print::count(removed, "message"));
    }
    Ok(FINE)
}

/// A room's log as a checkpoint has it.
pub(super) struct Log<'a> {
    client: &'a Client,
    room: &'a RoomName,
    life: LifeId,
    checkpoint: &'a Checkpoint,
}

impl Log<'_> {
    /// Messages in it.
    pub(super) fn size(&self) -> u64 {
        self.checkpoint.size
    }

    /// Proves that the log begins with all of an earlier one.
    async fn since(&self, before: &Checkpoint) -> Result<Vec<String>> {
        if before.origin != self.checkpoint.origin {
            bail!("it belongs to another room: {}, not {}", before.origin, self.checkpoint.origin);
        }
        self.since_size(before.size).await
    }

    /// Proves that the log begins with all that it had at this size.
    pub(super) async fn since_size(&self, before: u64) -> Result<Vec<String>> {
        let size = self.checkpoint.size;
        match before {
            0 => Ok(Vec::new()),
            _ if before > size => {
                bail!(
                    "the log had {before} messages then, and has {size}: the cluster has lost messages or was rolled back"
                )
            }
            _ => Ok(self.client.consistency(self.room, self.life, (before, size)).await?),
        }
    }
}

fn verify(args: &VerifyArgs) -> Result<u8> {
    match file::verify(&input::read(&args.file)?, &args.keys, &args.witnesses) {
        Ok(evidence) => {
            in_words(&evidence).iter().for_each(|line| println!("{line}"));
            Ok(FINE)
        }
        Err(wrong) => {
            eprintln!("{}: not proven: {wrong}", args.file.display());
            Ok(NO)
        }
    }
}

fn in_words(evidence: &Evidence) -> Vec<String> {
    let Evidence { checkpoint, signed, messages, offsets, earlier, witnesses } = evidence;
    let size = print::count(checkpoint.size, "message");
    let mut lines =
        vec![format!("The log {} had {size} at {}, says its cluster.", checkpoint.origin, time(*signed))];
    if let Some((first, last)) = offsets {
        let all = match last - first + 1 - messages {
            _ if *messages == checkpoint.size => ". These are all that it ever had".to_owned(),
            0 => ", without a gap".to_owned(),
            missing => format!("; {} between them are not in this file", print::number(missing)),
        };
        let count = print::count(*messages, "message");
        lines.push(format!("This file has {count} of it, unchanged: offsets {first} to {last}{all}."));
    }
    if let Some((before, signed)) = earlier {
        let size = print::count(*before, "message");
        lines.push(format!("Of the {size} that it had at {}, none was changed or removed.", time(*signed)));
    }
    for (name, signed) in witnesses {
        lines.push(format!("{name} saw the same log at {}.", time(*signed)));
    }
    if witnesses.is_empty() {
        lines.push("No witness was asked for (--witness): only the cluster says that it shows everybody the same log.".to_owned());
    }
    lines
}

fn time(seconds: u64) -> String {
    match UNIX_EPOCH.checked_add(Duration::from_secs(seconds)) {
        Some(time) if seconds < 253_402_300_800 => humantime::format_rfc3339_seconds(time).to_string(),
        _ => format!("{seconds} s after 1970"),
    }
}
