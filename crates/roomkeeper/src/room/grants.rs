//! `roomkeeper room grant`, `revoke`, `grants` and `list --granted`.

use anyhow::{Result, ensure};
use clap::Args;
use roomkeeper_client::protocol::Rooms;
use roomkeeper_client::types::{Action, Actions, Offset, ReadMark, RoomName, Since, UserId};
use roomkeeper_client::{Client, Grant, ListedRoom, NewGrant};
use serde_json::json;

use super::PAGE;
use super::tail::{item_json, text};
use crate::cli::print;

/// Flags of `room grant`.
#[derive(Debug, Args)]
pub(super) struct GrantArgs {
    /// The room
    room: RoomName,
    /// The user who gets the grant
    member: UserId,
    /// What the user may do, from publish, subscribe, history, presence, delete and manage
    #[arg(long, value_delimiter = ',', default_value = "publish,subscribe,history,presence")]
    actions: Vec<Action>,
    /// `now` hides all earlier messages from a new member; `beginning` shows them again
    #[arg(long, value_parser = ["now", "beginning"])]
    since: Option<String>,
    /// A new member starts with nothing unread
    #[arg(long)]
    no_unread: bool,
}

pub(super) async fn grant(client: &Client, args: GrantArgs, json: bool) -> Result<()> {
    let mut grant = NewGrant::to(args.member).actions(args.actions);
    if let Some(since) = args.since {
        grant = grant.since(if since == "now" { Since::Now } else { Since::Beginning });
    }
    if args.no_unread {
        grant = grant.without_unread();
    }
    show_change("granted", client.grant(&args.room, grant).await?, json);
    Ok(())
}

/// The protocol accepts the revocation of a missing grant, which here would hide a mistyped name.
pub(super) async fn revoke(client: &Client, room: &RoomName, member: UserId, json: bool) -> Result<()> {
    let has_grant = client.grants(room).await?.iter().any(|grant| grant.user == member);
    ensure!(has_grant, "{member} has no grant in {room}: `roomkeeper room grants {room}` lists them");
    show_change("revoked", client.revoke(room, Some(member)).await?, json);
    Ok(())
}

pub(super) fn show_change(what: &str, offset: Offset, json: bool) {
    let words = format!("{what} as of offset {}", offset.get());
    println!("{}", if json { json!({ "offset": offset }).to_string() } else { words });
}

pub(super) async fn grants(client: &Client, room: &RoomName, json: bool) -> Result<()> {
    let mut table = print::table(["USER", "ACTIONS", ">SINCE"]);
    for Grant { user, actions, since, restricted_until, .. } in client.grants(room).await? {
        let mut object = json!({ "user": user, "actions": actions, "since": since });
        let mut allowed = names(actions);
        if let Some(until) = restricted_until {
            object["restricted_until"] = until.millis().into();
            allowed = format!("{allowed} (restricted until {})", print::time(until.millis()));
        }
        match json {
            true => println!("{object}"),
            false => table.add_row([user.to_string(), allowed, since.get().to_string()]),
        }
    }
    if !json {
        print::show(&table);
    }
    Ok(())
}

pub(super) async fn list(client: &Client, prefix: Option<String>, limit: usize, json: bool) -> Result<()> {
    let mut table = print::table(["ROOM", ">UNREAD", "ACTIONS", "LAST MESSAGE"]);
    let consumer = Some(ReadMark::Room.consumer());
    let mut query = Rooms { prefix, granted: true, consumer, last: true, ..Rooms::default() };
    let mut listed = 0;
    while listed < limit {
        query.limit = Some(u32::try_from(limit - listed).unwrap_or(PAGE).min(PAGE));
        let page = client.rooms(&query).await?;
        listed += page.rooms.len();
        for ListedRoom { room, actions, unread, last, .. } in page.rooms {
            if json {
                let last = last.as_ref().map_or_else(|| "null".to_owned(), item_json);
                println!(
                    r#"{{"actions":{},"last":{},"room":{},"unread":{}}}"#,
                    json!(actions),
                    last,
                    json!(room),
                    json!(unread)
                );
            } else {
                let last = last.map_or(String::new(), |last| format!("<{}> {:.60}", last.from, text(&last)));
                let unread = unread.map_or("-".to_owned(), print::number);
                table.add_row([room.to_string(), unread, actions.map_or_default(names), last]);
            }
        }
        query.after = page.next.map(String::from);
        if query.after.is_none() {
            break;
        }
    }
    if !json {
        super::show_rooms(&table, listed, query.after.is_some());
    }
    Ok(())
}

pub(super) fn names(actions: Actions) -> String {
    actions.iter().map(Action::name).collect::<Vec<_>>().join(",")
}
