//! `roomkeeper token keys`: lists the cluster's token keys.

use std::time::SystemTime;

use anyhow::Result;
use clap::Args;
use roomkeeper_auth::{KeyId, Revocation, Subject};

use super::revoke;
use crate::cli::admin::AdminArgs;
use crate::cli::{ConnectArgs, print};
use crate::token_keys::{Listing, PATH};

/// Flags of `token keys`.
#[derive(Debug, Args)]
pub(super) struct KeysArgs {
    /// Print one JSON object
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    admin: AdminArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn list(args: KeysArgs) -> Result<()> {
    let listing: Listing = args.admin.get(&args.connect, PATH).await?;
    if args.json {
        return print::json(&listing);
    }
    let revocations: Vec<Revocation> = args.admin.get(&args.connect, revoke::PATH).await?;
    let now = revoke::timestamp(SystemTime::now());
    let is_revoked = |id: &KeyId| {
        let subjects = [Subject::Key(id.to_string()), Subject::Key(format!("auth.keys/{id}"))];
        revocations
            .iter()
            .any(|it| subjects.contains(&it.subject) && it.issued_before.is_none() && now < it.until)
    };
    let mut table = print::table(["KEY", "STATE"]);
    for listed in &listing.keys {
        let state = if listed.key.is_retired {
            "retired"
        } else if is_revoked(&listed.key.id) {
            "revoked"
        } else if listed.is_accepted {
            "accepted"
        } else {
            "no longer configured"
        };
        table.add_row([listed.key.id.as_str(), state]);
    }
    print::show(&table);
    Ok(())
}
