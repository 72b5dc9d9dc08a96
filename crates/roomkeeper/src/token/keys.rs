//! `roomkeeper token keys`: lists the cluster's token keys.

use anyhow::Result;
use clap::Args;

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
    let mut table = print::table(["KEY", "STATE"]);
    for listed in &listing.keys {
        let state = if listed.key.is_retired {
            "retired"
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
