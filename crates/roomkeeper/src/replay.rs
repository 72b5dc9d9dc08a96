//! `roomkeeper replay`: plays chat logs with `roomkeeper_bench` and prints the report.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use roomkeeper_auth::Peek;
use roomkeeper_bench::replay::{self, Replay, Report};
use roomkeeper_client::types::{Token, UserId};

use crate::cli::trouble::{FINE, NO, NO_ANSWER};
use crate::cli::{ConnectArgs, input, print};

/// Flags of `replay`.
#[derive(Debug, Args)]
pub(crate) struct ReplayArgs {
    /// Chat logs: lines of `[HH:MM] <nick> text`, or with a channel, a date and seconds in front
    #[arg(required = true, value_name = "FILE", value_parser = input::path())]
    files: Vec<PathBuf>,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    options: replay::Options,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

/// Exit code 0: every room matches its log; 1: a room differs; 2: a room could not be played.
pub(crate) async fn run(args: ReplayArgs) -> Result<u8> {
    let sender = args.connect.token.as_ref().and_then(subject_of);
    let replay = Replay::load(&args.files, sender.as_ref(), args.options)?;
    let (_, config) = args.connect.all_nodes().await?;
    if !args.json {
        println!("{}", replay.announcement());
    }
    let report = replay.play(config, !args.json).await?;
    if args.json {
        print::json(&report)?;
    } else {
        let mut table = print::table(Report::HEADS);
        report.rows().for_each(|row| table.add_row(row));
        print::show(&table);
        println!();
        report.summary().for_each(|line| println!("{line}"));
    }
    Ok(match (report.has_errors(), report.equal) {
        (true, _) => NO_ANSWER,
        (false, true) => FINE,
        (false, false) => NO,
    })
}

/// The token's subject, used as the sender. The token is not verified here: the nodes do that.
fn subject_of(token: &Token) -> Option<UserId> {
    Some(Peek::at(token.secret()).ok()?.claims().ok()?.sub)
}
