//! `roomkeeper import`: brings in the export of another chat system, as many rooms.

mod slack;
mod slack_files;
mod summary;

use anyhow::Result;
use clap::Subcommand;

/// The systems whose exports the command reads.
#[derive(Debug, Subcommand)]
pub(crate) enum ImportCommand {
    /// Import the export of a Slack workspace, or add what a later export has
    Slack(slack::SlackArgs),
}

/// Runs `roomkeeper import`, and returns its exit code.
pub(crate) async fn run(command: ImportCommand) -> Result<u8> {
    match command {
        ImportCommand::Slack(args) => slack::run(args).await,
    }
}
