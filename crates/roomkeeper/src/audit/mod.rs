//! `roomkeeper audit …`: the audit log, and proofs of messages.

mod acts;
mod file;
mod proofs;
mod witness;

use anyhow::Result;
use clap::{Args, Subcommand};

use self::acts::ShowArgs;
use self::proofs::ProofCommand;
use crate::cli::ConnectArgs;

/// `roomkeeper audit`.
#[derive(Debug, Args)]
pub(crate) struct AuditArgs {
    #[command(subcommand)]
    command: Option<AuditCommand>,
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Debug, Subcommand)]
#[allow(clippy::large_enum_variant, reason = "there is one in a process")]
enum AuditCommand {
    /// Show operators' actions, including refused ones (the default)
    Show(ShowArgs),
    #[command(flatten)]
    Proofs(ProofCommand),
}

/// Runs it. Exit code 1: refused, or something is not proven.
pub(crate) async fn run(AuditArgs { command, connect }: AuditArgs) -> Result<u8> {
    match command.unwrap_or_else(|| AuditCommand::Show(ShowArgs::default())) {
        AuditCommand::Show(args) => acts::run(args, &connect).await,
        AuditCommand::Proofs(command) => proofs::run(command, &connect).await,
    }
}
