//! `roomkeeper room largest`: lists the rooms that store the most.

use anyhow::{Result, bail};
use clap::{Args, value_parser};
use roomkeeper_cluster::{LargestRooms, RoomSize};

use crate::cli::admin::AdminArgs;
use crate::cli::{ConnectArgs, print};

/// Flags of `room largest`.
#[derive(Debug, Args)]
pub(super) struct LargestArgs {
    /// List this many rooms, at most 1000
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = value_parser!(u16).range(1..=i64::from(LargestRooms::LIMIT_MAX)))]
    limit: u16,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Prints the largest rooms of the shards that can be read, and then fails if any cannot.
pub(super) async fn largest(
    connect: &ConnectArgs,
    LargestArgs { limit, admin }: LargestArgs,
    json: bool,
) -> Result<()> {
    let path = format!("/v1/cluster/largest-rooms?limit={limit}");
    let mut largest: LargestRooms = admin.get(connect, &path).await?;
    while let Some(from) = largest.next {
        largest.merge(admin.get(connect, &format!("{path}&from={from}")).await?, limit);
    }
    if json {
        for room in &largest.rooms {
            println!("{}", serde_json::to_string(room)?);
        }
    } else {
        show(&largest.rooms);
    }
    if let Some(first) = largest.errors.first() {
        bail!("the rooms of {} are missing: {first}", print::count(largest.errors.len() as u64, "shard"));
    }
    Ok(())
}

fn show(rooms: &[RoomSize]) {
    let mut table = print::table(["ROOM", ">BYTES", ">MESSAGES", "SHARD"]);
    for RoomSize { room, shard, messages, bytes } in rooms {
        table.add_row([room.to_string(), print::number(*bytes), print::number(*messages), shard.to_string()]);
    }
    print::show(&table);
}
