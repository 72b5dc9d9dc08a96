//! `roomkeeper app rows`: prints the state that an app keeps in a room.

use anyhow::Result;
use clap::Args;
use roomkeeper_client::types::RoomName;

use crate::cli::trouble::FINE;
use crate::cli::{ConnectArgs, print};

/// Flags of `app rows`.
#[derive(Debug, Args)]
pub(super) struct RowsArgs {
    /// The room, such as clock:ann
    room: RoomName,
    /// Show only this table or value
    #[arg(long)]
    table: Option<String>,
    /// Print one JSON object per row
    #[arg(long)]
    json: bool,
}

pub(super) async fn rows(connect: &ConnectArgs, RowsArgs { room, table, json }: RowsArgs) -> Result<u8> {
    let client = connect.client("cli").await?;
    let (mut after, mut count) = (None, 0);
    loop {
        let page = client.app_rows(&room, table.as_deref(), after.as_deref()).await?;
        count += page.rows.len() as u64;
        for row in page.rows {
            match (json, row.key.is_empty()) {
                (true, _) => println!("{}", serde_json::to_string(&row)?),
                (false, true) => println!("{} = {}", row.table, row.value),
                (false, false) => println!("{}[{:?}] = {}", row.table, row.key, row.value),
            }
        }
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    if !json {
        println!("{}", print::count(count, "row"));
    }
    Ok(FINE)
}
