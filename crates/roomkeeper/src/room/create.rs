//! `roomkeeper room create`.

use std::time::Duration;

use anyhow::{Result, ensure};
use bytes::Bytes;
use clap::Args;
use roomkeeper_client::protocol::{Placement, RoomOptions};
use roomkeeper_client::types::{RoomName, UserId};
use roomkeeper_client::{Client, NewRoom};
use serde_json::json;

use super::conversation::parse_meta;
use super::outage::unless_outage;
use crate::cli::print;

/// Flags of `room create`.
#[derive(Debug, Args)]
pub(super) struct CreateArgs {
    /// The room
    room: RoomName,
    #[command(flatten)]
    options: OptionArgs,
    /// How to choose the room's shard
    #[arg(long, value_enum, default_value = "hash")]
    placement: PlacementArg,
    /// Who may use the room: everybody whose token allows it, or only users who also have a grant
    /// [default: token; granted with --member, or if your token has the manage action and no role]
    #[arg(long, value_parser = ["token", "granted"])]
    access: Option<String>,
    /// Describe the room by a JSON object, such as '{"title": "Lunch"}'
    #[arg(long, value_name = "JSON", value_parser = parse_meta)]
    meta: Option<Bytes>,
    /// Give these users a grant, up to 100, comma-separated or repeated. If your token has the manage action, you get none yourself
    #[arg(long = "member", value_name = "USER,…", value_delimiter = ',')]
    members: Vec<UserId>,
    /// Let members see how far the others have read. The room must be granted
    #[arg(long)]
    receipts: bool,
    /// If the room exists, succeed and change nothing
    #[arg(long)]
    if_missing: bool,
}

/// Options of a new room. Omitted options come from the cluster's configuration.
#[derive(Debug, Args)]
struct OptionArgs {
    /// Trim messages older than this: 7d, 12h, 30m
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    retain: Option<Duration>,
    /// Keep only the newest N items. Messages, edits, reactions and grants are all items
    #[arg(long, value_name = "N")]
    retain_messages: Option<u64>,
    /// Keep only the newest items, up to this much data, such as 10MB
    #[arg(long, value_name = "SIZE", value_parser = roomkeeper_platform::text::parse_size)]
    retain_bytes: Option<u64>,
    /// Refuse new users once this many users are members
    #[arg(long, value_name = "N")]
    max_members: Option<u32>,
    /// Disable presence: members are neither counted nor announced
    #[arg(long)]
    no_presence: bool,
    /// Enable proofs of the room's messages, for `roomkeeper audit export`
    #[arg(long)]
    proofs: bool,
}

impl From<OptionArgs> for RoomOptions {
    fn from(args: OptionArgs) -> Self {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Self {
            retain_ms: args.retain.map(millis),
            retain_messages: args.retain_messages,
            retain_bytes: args.retain_bytes,
            presence: args.no_presence.then_some(false),
            max_members: args.max_members,
            proofs: args.proofs.then_some(true),
            access: None,
        }
    }
}

/// Where a room is put.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum PlacementArg {
    /// On the shard that its name hashes to
    Hash,
    /// On a shard of the least loaded node
    LeastLoaded,
}

impl From<PlacementArg> for Placement {
    fn from(arg: PlacementArg) -> Self {
        match arg {
            PlacementArg::Hash => Self::Hash,
            PlacementArg::LeastLoaded => Self::LeastLoaded,
        }
    }
}

pub(super) async fn create(client: &Client, args: CreateArgs, json: bool) -> Result<()> {
    let CreateArgs { room, options, placement, access, meta, members, receipts, if_missing } = args;
    ensure!(
        members.is_empty() || access.as_deref() != Some("token"),
        "--member: members get grants, so leave out --access token"
    );
    let mut settings = if !members.is_empty() {
        NewRoom::with_members(members)
    } else if access.as_deref() == Some("granted") {
        NewRoom::granted()
    } else if access.is_some() {
        NewRoom::open()
    } else {
        NewRoom::default()
    };
    settings.options = options.into();
    settings.placement = Some(placement.into());
    settings.meta = meta;
    settings.receipts = receipts;
    let handle = client.room(room.clone());
    let ok = if if_missing {
        unless_outage(&handle, handle.create_if_missing(settings)).await?
    } else {
        unless_outage(&handle, handle.create_with(settings)).await?
    };
    if json {
        let mut object =
            json!({ "room": room, "owner": ok.owner, "epoch": ok.epoch, "life": ok.life.to_string() });
        if ok.existed {
            object["existed"] = true.into();
        }
        return print::json(&object);
    }
    let outcome = if ok.existed { "exists, and is unchanged" } else { "created" };
    println!("{room} {outcome}; its owner is {}, epoch {}", ok.owner, ok.epoch.get());
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        args: CreateArgs,
    }

    #[test]
    fn members_are_comma_separated_or_repeated_and_leave_the_room_alone() {
        for line in ["create --member ann,bob lunch", "create --member ann --member bob lunch"] {
            let args = Cli::try_parse_from(line.split(' ')).unwrap().args;
            let members: Vec<&str> = args.members.iter().map(UserId::as_str).collect();
            assert_eq!(members, ["ann", "bob"]);
            assert_eq!(args.room.as_str(), "lunch");
        }
    }
}
