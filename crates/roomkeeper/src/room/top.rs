//! `roomkeeper room top`: finds the busiest rooms and users by asking an admin port, or else by listing the rooms twice.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;
use roomkeeper_client::protocol::{ErrorCode, From, Rooms};
use roomkeeper_client::types::{Offset, RoomName, UserId};
use roomkeeper_client::{Client, ListedRoom};
use serde_json::json;
use tokio::time::{Instant, sleep_until};

use super::{PAGE, activity};
use crate::cli::admin::AdminArgs;
use crate::cli::{ConnectArgs, print};

/// Most rooms that are compared.
const ROOMS_MAX: usize = 200_000;
/// A room's senders are estimated from this many of its newest messages.
const SAMPLE: u32 = 500;

/// Flags of `room top`.
#[derive(Debug, Args)]
pub(super) struct TopArgs {
    /// Consider only names with this prefix
    #[arg(long)]
    pub(super) prefix: Option<String>,
    /// How long to measure
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = humantime::parse_duration)]
    pub(super) during: Duration,
    /// Show this many rooms and users
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub(super) limit: usize,
    #[command(flatten)]
    pub(super) admin: AdminArgs,
}

pub(super) async fn top(client: &Client, connect: &ConnectArgs, args: TopArgs, json: bool) -> Result<()> {
    match activity::measure(connect, &args).await {
        Ok(activity) => activity::show(client, &activity, &args, json).await,
        Err(error) => {
            compare_lists(client, args, json).await?;
            eprintln!("note: only an admin port shows users' own rooms and limited clients: {error:#}");
            Ok(())
        }
    }
}

/// Needs no role, and sees only the rooms that the token can list.
async fn compare_lists(client: &Client, args: TopArgs, json: bool) -> Result<()> {
    let begun = Instant::now();
    let before = list(client, args.prefix.as_ref()).await?;
    sleep_until(begun + args.during).await;
    let seconds = begun.elapsed().as_secs_f64();
    let rooms = busiest(&before, list(client, args.prefix.as_ref()).await?, args.limit);
    let mut users = HashMap::<UserId, f64>::new();
    for (room, messages) in &rooms {
        let senders = newest_senders(client, &room.room, *messages).await?;
        let share = *messages as f64 / seconds / senders.len() as f64;
        senders.into_iter().for_each(|user| *users.entry(user).or_default() += share);
    }
    let mut users: Vec<_> = users.into_iter().collect();
    users.sort_by(|one, other| other.1.total_cmp(&one.1).then_with(|| one.0.cmp(&other.0)));
    users.truncate(args.limit);
    let rooms: Vec<_> = rooms.into_iter().map(|(room, messages)| (room, messages as f64 / seconds)).collect();
    if json {
        let room = |(room, rate): &(ListedRoom, f64)| json!({ "room": room.room, "messages_per_second": rate, "members": room.members, "owner": room.owner });
        let user = |(user, rate): &(UserId, f64)| json!({ "user": user, "messages_per_second": rate });
        let (rooms, users): (Vec<_>, Vec<_>) =
            (rooms.iter().map(room).collect(), users.iter().map(user).collect());
        return print::json(&json!({ "rooms": rooms, "users": users }));
    }
    show(&rooms, &users, seconds);
    Ok(())
}

fn show(rooms: &[(ListedRoom, f64)], users: &[(UserId, f64)], seconds: f64) {
    if rooms.is_empty() {
        println!("No room that you can see stored a message in {seconds:.1} s");
        return;
    }
    let mut table = print::table(["ROOM", ">MSG/S", ">MEMBERS", "OWNER"]);
    for (room, rate) in rooms {
        let members = room.members.map_or("-".to_owned(), print::number);
        let owner = room.owner.map_or("-".to_owned(), |owner| owner.to_string());
        table.add_row([room.room.to_string(), format!("{rate:.1}"), members, owner]);
    }
    print::show(&table);
    let mut table = print::table(["USER", ">MSG/S"]);
    for (user, rate) in users {
        table.add_row([user.to_string(), format!("{rate:.1}")]);
    }
    println!();
    print::show(&table);
    println!("Users' rates are estimated from the newest messages of the rooms above");
}

async fn list(client: &Client, prefix: Option<&String>) -> Result<Vec<ListedRoom>> {
    let (mut rooms, mut after) = (Vec::new(), None);
    loop {
        let page = client
            .rooms(&Rooms { prefix: prefix.cloned(), after, limit: Some(PAGE), ..Rooms::default() })
            .await?;
        rooms.extend(page.rooms);
        ensure!(rooms.len() <= ROOMS_MAX, "there are more than {ROOMS_MAX} rooms: select some with --prefix");
        after = page.next.map(String::from);
        if after.is_none() {
            return Ok(rooms);
        }
    }
}

/// The rooms that stored the most messages between two lists, each with that number.
fn busiest(before: &[ListedRoom], after: Vec<ListedRoom>, limit: usize) -> Vec<(ListedRoom, u64)> {
    let next_before: HashMap<_, _> = before.iter().map(|room| (room.life, room.next)).collect();
    let with_count = |room: ListedRoom| {
        let before = next_before.get(&room.life).unwrap_or(&Offset::FIRST);
        let stored = room.next.get().saturating_sub(before.get());
        (stored > 0).then_some((room, stored))
    };
    let mut rooms: Vec<_> = after.into_iter().filter_map(with_count).collect();
    rooms.sort_by_key(|(_, stored)| Reverse(*stored));
    rooms.truncate(limit);
    rooms
}

/// The sender of each of a room's newest messages. Empty if the room was deleted meanwhile.
async fn newest_senders(client: &Client, room: &RoomName, count: u64) -> Result<Vec<UserId>> {
    match client.room(room.clone()).history(From::Last(count.min(SAMPLE.into())), SAMPLE).await {
        Ok(history) => Ok(history.items.into_iter().map(|item| item.from).collect()),
        Err(error) if error.code() == Some(ErrorCode::NotFound) => Ok(Vec::new()),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use roomkeeper_client::types::{LifeId, ShardId};

    use super::*;

    fn room(name: &str, index: u64, next: u64) -> ListedRoom {
        let (room, life) = (name.parse().unwrap(), LifeId { shard: ShardId(0), index, ordinal: 0 });
        let summary = roomkeeper_protocol::RoomSummary {
            room,
            life,
            owner: None,
            messages: 1,
            first: Offset(1),
            next: Offset(next),
            members: None,
            items: Vec::new(),
            actions: None,
            unread: None,
            last: None,
            retain_ms: None,
        };
        summary.into()
    }

    #[test]
    fn new_and_recreated_rooms_count_from_their_first_message() {
        let before =
            [room("idle", 1, 900), room("old", 2, 100), room("recreated", 3, 50), room("slow", 4, 1)];
        let after = vec![
            room("idle", 1, 900),
            room("new", 5, 4),
            room("old", 2, 107),
            room("recreated", 6, 6),
            room("slow", 4, 2),
        ];
        let found = busiest(&before, after, 3);
        let found: Vec<_> = found.iter().map(|(room, stored)| (room.room.as_str(), *stored)).collect();
        assert_eq!(found, [("old", 7), ("recreated", 5), ("new", 3)]);
    }
}
