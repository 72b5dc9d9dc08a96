//! Measures Roomkeeper, NATS JetStream and Redis in turns. docs/benchmarks.md describes the method.
//!
//! [`rows`] lists what is measured. [`turns`] alternates between the [`systems`], and each [`run`] starts new [`servers`] and puts
//! a [`load`] on them, whose clients speak the protocols in [`wire`]. [`table`] presents the [`figures`]. [`growth`] measures Roomkeeper
//! alone, at several sizes of a load, and the [`trials`] its [`recovery`], its [`scale`] and a noisy [`neighbour`].
//! [`real_users`] measures the load of a chat, through the TypeScript SDK. Further trials measure [`failures`], [`files`], and the [`search`] and
//! the [`commands`] of a cluster with [`stored`] messages. Each finished measurement goes into the [`results`].

// The futures of the trials nest deeply.
#![recursion_limit = "256"]

mod args;
mod commands;
mod failures;
mod figures;
mod files;
mod growth;
mod load;
mod machine;
mod neighbour;
mod perf;
mod real_users;
mod recovery;
mod results;
mod rows;
mod run;
mod scale;
mod search;
mod servers;
mod stored;
mod systems;
mod table;
mod text;
mod trials;
mod turns;
mod wire;

use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use clap::Parser;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tokio::signal::unix::{SignalKind, signal};

use crate::args::Args;

#[tokio::main]
async fn main() -> ExitCode {
    match compare_until_interrupted(&Args::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// A signal drops the comparison, which ends the servers and removes their data.
async fn compare_until_interrupted(args: &Args) -> Result<()> {
    // Thousands of connections need more files than the usual soft limit. The servers inherit the new one.
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, hard, hard).context("cannot raise the limit of open files")?;
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    tokio::select! {
        biased;
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
        result = turns::compare(args) => return result,
    }
    if args.hold.is_none() {
        bail!("interrupted");
    }
    Ok(())
}
