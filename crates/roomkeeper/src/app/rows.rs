//! `roomkeeper app rows`: prints the state that an app keeps in a room, and the room's timers.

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
    /// Show only this table or value, and no timers
    #[arg(long)]
    table: Option<String>,
    /// Print one JSON object per row or timer
    #[arg(long)]
    json: bool,
}

pub(super) async fn rows(connect: &ConnectArgs, RowsArgs { room, table, json }: RowsArgs) -> Result<u8> {
    let client = connect.client("cli").await?;
    let (mut after, mut count, mut timers) = (None, 0, None);
    loop {
        let page = client.app_rows(&room, table.as_deref(), after.as_deref()).await?;
        count += page.rows.len() as u64;
        timers.get_or_insert((page.timers, page.more_timers));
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
    let (timers, has_more) = timers.filter(|_| table.is_none()).unwrap_or_default();
    for timer in &timers {
        let at = print::exact_time(timer.at.millis());
        match json {
            true => println!("{}", serde_json::to_string(timer)?),
            false => println!("timer at {at}: {}", timer.event),
        }
    }
    if has_more {
        eprintln!("The room has later timers too: `roomkeeper room export` lists all.");
    }
    match (json, timers.len() as u64) {
        (true, _) => {}
        (false, 0) => println!("{}", print::count(count, "row")),
        (false, timers) => println!("{}, {}", print::count(count, "row"), print::count(timers, "timer")),
    }
    Ok(FINE)
}
