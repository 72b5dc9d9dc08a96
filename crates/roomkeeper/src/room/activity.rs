//! `roomkeeper room top` for operators: the nodes count all rooms and users, and the clients that reach a limit.

use std::time::Duration;

use anyhow::Result;
use futures::{StreamExt, stream};
use roomkeeper_client::Client;
use roomkeeper_client::protocol::Rooms;
use roomkeeper_limits::customers::{Activity, Tally};
use serde_json::{Value, json};

use super::top::TopArgs;
use crate::cli::admin::percent_encode;
use crate::cli::{ConnectArgs, print};

/// Rooms whose members are looked up at once.
const CONCURRENT_LISTS: usize = 4;

/// Has the nodes count for the whole time, in as many requests as that takes.
pub(super) async fn measure(connect: &ConnectArgs, args: &TopArgs) -> Result<Activity> {
    let prefix = percent_encode(args.prefix.as_deref().unwrap_or_default());
    let mut activity = Activity::default();
    let mut left = period(args);
    while !left.is_zero() {
        let part = left.min(Activity::DURING_MAX);
        let path = format!("/v1/cluster/activity?during_ms={}&prefix={prefix}", part.as_millis().max(1));
        activity.merge(args.admin.get(connect, &path).await?);
        left -= part;
    }
    for list in [&mut activity.rooms, &mut activity.users, &mut activity.limited] {
        list.truncate(args.limit);
    }
    Ok(activity)
}

fn period(args: &TopArgs) -> Duration {
    args.during.max(Duration::from_millis(1))
}

pub(super) async fn show(client: &Client, activity: &Activity, args: &TopArgs, json: bool) -> Result<()> {
    let seconds = period(args).as_secs_f64();
    let lookups = stream::iter(&activity.rooms).map(|room| members(client, &room.name));
    let members: Vec<Option<u64>> = lookups.buffered(CONCURRENT_LISTS).collect().await;
    if json {
        print::json(&to_json(activity, &members, seconds))?;
    } else {
        show_tables(activity, &members, seconds);
    }
    activity.errors.iter().for_each(|error| eprintln!("warning: {error}"));
    Ok(())
}

/// `None` unless the token can list the room, and the room has presence.
async fn members(client: &Client, room: &str) -> Option<u64> {
    let query = Rooms { prefix: Some(room.to_owned()), limit: Some(1), ..Rooms::default() };
    let page = client.rooms(&query).await.ok()?;
    page.rooms.into_iter().find(|listed| listed.room.as_str() == room)?.members
}

fn to_json(activity: &Activity, members: &[Option<u64>], seconds: f64) -> Value {
    let rate = |count: u64| count as f64 / seconds;
    let room = |(room, members): (&Tally, &Option<u64>)| {
        json!({
            "room": room.name, "messages_per_second": rate(room.count), "bytes_per_second": rate(room.bytes),
            "members": members, "owner": room.node,
        })
    };
    let user = |user: &Tally| json!({ "user": user.name, "messages_per_second": rate(user.count), "bytes_per_second": rate(user.bytes) });
    let limited = |client: &Tally| json!({ "client": client.name, "refused_per_second": rate(client.count), "reason": client.reason });
    json!({
        "rooms": activity.rooms.iter().zip(members).map(room).collect::<Value>(),
        "users": activity.users.iter().map(user).collect::<Value>(),
        "limited": activity.limited.iter().map(limited).collect::<Value>(),
    })
}

fn show_tables(activity: &Activity, members: &[Option<u64>], seconds: f64) {
    let rate = |tally: &Tally| format!("{:.1}", tally.count as f64 / seconds);
    let bytes = |tally: &Tally| print::number((tally.bytes as f64 / seconds).round() as u64);
    if activity.rooms.is_empty() {
        println!("No room stored a message in {seconds:.1} s");
    } else {
        let mut table = print::table(["ROOM", ">MSG/S", ">BYTES/S", ">MEMBERS", "OWNER"]);
        for (room, members) in activity.rooms.iter().zip(members) {
            let members = members.map_or("-".to_owned(), print::number);
            table.add_row([room.name.clone(), rate(room), bytes(room), members, room.node.to_string()]);
        }
        print::show(&table);
        let mut table = print::table(["USER", ">MSG/S", ">BYTES/S"]);
        for user in &activity.users {
            table.add_row([user.name.clone(), rate(user), bytes(user)]);
        }
        println!();
        print::show(&table);
    }
    if !activity.limited.is_empty() {
        let mut table = print::table(["LIMITED", ">REFUSED/S", "REASON"]);
        for client in &activity.limited {
            table.add_row([client.name.clone(), rate(client), client.reason.clone().unwrap_or_default()]);
        }
        println!();
        print::show(&table);
    }
}
